# failover.bats - long reads and restores outlive the front end that began them.
# shellcheck disable=SC2154 # the helper sets variables

# Clients use s first, then t. $server is s. The store has no change log.
setup() {
	load ../bats/support/helper
	unset -f kv-set kv-del
	cd "$BATS_TEST_TMPDIR" || exit
	KV_TEST_POOL='' store=t start_server --rados "$pool-s"
	second=127.0.0.1:$port
	KV_TEST_POOL='' start_server --rados "$pool-s"
	first=127.0.0.1:$port
	export KV_ADDR=$first,$second
	# 24 pages of a scan, or pieces of a restore.
	seq -w 12000 | sed "s/.*/k:&\t{\"é\":\"$(printf %02000d 0)\"}/" >records
	kv-set -d local --bulk <records
	kv-get -d local --dump >whole
}

fill() { kv-set --bulk <whole; }
is_idle() { [ "$(KV_ADDR=$first server_info waiting_bytes)" = 0 ]; }
rounds() { KV_ADDR=unix:$PWD/s/kv.sock server_info rounds; }

# read_through SIGNAL ARG... - prints what kv-get does. Its front end gets the
# signal while kv-get waits to print its first page.
read_through() {
	local signal=$1

	shift
	set -o pipefail
	kv-get "$@" | {
		dd bs=1 count=1 status=none
		kill "-$signal" "$server"
		cat
	}
}

# write_through SIGNAL FILE ARG... - runs kv-set --bulk, and sets $status. Its
# front end gets the signal after the first record and before the last. It is
# paused during each check, which can take longer than the rest of the write.
write_through() {
	local signal=$1 file=$2 client

	shift 2
	kv-set --bulk "$@" <"$file" 2>err 3>&- &
	client=$!
	set_deadline
	kill -STOP "$server"
	# Hash tags are written in the order of their hashes.
	until kv-get -d t k:000{01..40} 2>/dev/null | grep -q 0000000; do
		kill -0 $client || fail "$(cat err)"
		check_deadline
		kill -CONT "$server"
		sleep 0.01
		kill -STOP "$server"
	done
	kill "-$signal" "$server"
	status=0
	reap $client || status=$?
}

@test "a dump continues when its front end dies" {
	fill
	read_through KILL --dump >out
	cmp out whole
}

@test "a dump continues when its front end hangs" {
	fill
	read_through STOP --dump >out
	cmp out whole
}

@test "a reverse scan with a limit continues where it was" {
	fill
	read_through KILL --prefix k: --reverse --limit 2000 >out
	tail -n 2000 records | tac | cmp - out
}

@test "a dump without another front end fails, and is not complete" {
	fill
	KV_ADDR=$first run -69 read_through KILL --dump
	refute_output --partial kv_dump_end
}

@test "a full backup continues when its front end dies" {
	fill
	before=$(rounds)
	kv-backup archive 3>&- &
	backup=$!
	set_deadline
	until [ "$(rounds)" -gt $((before + 2)) ]; do check_deadline; done
	kill_server
	reap $backup
	kv-backup --dump archive | cmp - whole
}

@test "a restore continues when its front end dies" {
	write_through KILL whole
	assert_equal "$status $(cat err)" '0 '
	kv-get -d t --dump | cmp - whole
}

@test "a restore continues when its front end is shut down" {
	write_through TERM whole --per-tag
	assert_equal "$status $(cat err)" '0 '
	kv-get -d t --dump | cmp - whole
}

@test "a restore that replaces a prefix continues, and deletes the other keys" {
	seq -f %05g 1 7 12000 | sed 's/.*/k:&-old\tv/' | kv-set --bulk --per-tag
	write_through KILL whole --replace k:
	assert_equal $status 0
	kv-get -d t --dump | cmp - whole
}

@test "a front end that hung during a restore cannot undo later writes" {
	write_through STOP whole
	assert_equal "$status $(cat err)" '0 '
	kv-get -d t --dump | cmp - whole
	kv-del -d t --per-tag --prefix k:
	kill -CONT "$server"
	eventually is_idle
	assert_equal "$(kv-get -d t --count)" 0
}

@test "nor can one that hung during a small replacement" {
	head -n 7000 records | kv-set -d part --bulk
	kv-get -d part --dump >whole
	write_through STOP whole --replace k:
	kv-get -d t --dump | cmp - whole
	assert_equal "$status $(cat err)" '0 '
	kv-del -d t --per-tag --prefix k:
	kv-set -d t k:later 1
	kill -CONT "$server"
	eventually is_idle
	assert_equal "$(kv-get -d t -k -p k:)" k:later
}

@test "a restore without another front end reports an unknown outcome" {
	KV_ADDR=$first write_through KILL whole
	assert_equal $status 75
	assert_regex "$(cat err)" 'may or may not.*run the command again'
}

@test "other writes across tags are not repeated" {
	write_through KILL records --per-tag
	assert_equal $status 75
	assert_regex "$(cat err)" 'unknown|may or may not'
}

@test "a write across tags fences off the client's earlier one" {
	# write ADDRESS NUMBER - sets two keys to the number.
	write() {
		jq -nc --argjson n "$2" '{op: "bulk_set", whole: false, number: $n,
			client: ("ab" * 16), items: [["a", "\($n)"], ["b", "\($n)"]]}' |
			KV_ADDR=$1 talk
	}
	write "$second" 2
	run -0 write "$first" 1
	assert_output --partial USAGE
	assert_equal "$(dump)" $'a\t2\nb\t2'
}
