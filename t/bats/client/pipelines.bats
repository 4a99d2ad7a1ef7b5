# pipelines.bats - kv-del --keys-from and --dry-run, kv-get --wait, and
# kv-watch --key and --times.
# shellcheck disable=SC2154 # the helper and bats set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

serve() {
	start_server "$@"
	unset KV_ADDR
}

keys() {
	printf '%s\tv\n' "$@" | kv-set --bulk
}

history_of() {
	kv-watch --once --after 0 --key "$@"
}

has_sockets() {
	[ "$(find "/proc/$1/fd" -lname 'socket:*' | wc -l)" -ge "$2" ]
}

# start_waiter SOCKETS ARGUMENT... - a subscribed kv-get has two sockets.
start_waiter() {
	kv-get --wait 60s "${@:2}" >got 3>&- &
	waiter=$!
	eventually has_sockets $waiter "$1"
}

# bats test_tags=quick
@test "what kv-get prints is deleted, as records, keys or with NULs" {
	for how in -H -k -k0; do
		keys 'a\tb' 'a\nb' 'a\\b' 'a\377' 'a\r' 'a ' v
		null=()
		[ $how != -k0 ] || null=(-0)
		run -0 kv-del -c "${null[@]}" --keys-from - < <(kv-get $how -p a)
		assert_output 6
		assert_equal "$(kv-get -k)" v
	done
}

# bats test_tags=quick
@test "one-letter items that end with NUL are not taken for UTF-16" {
	keys ab
	for list in 'a\0b\0' '\0a\0b' 'a\0b\0cd\0' 'a\0b\0c\nd\0'; do
		run -65 kv-del --keys-from - < <(printf %b "$list")
		assert_output --partial 'use --null'
		run -65 kv-queue add --lines q: < <(printf %b "$list")
	done
	for encoding in UTF-16 UTF-32; do
		run -0 kv-del --dry-run --keys-from - < <(echo ab | iconv -t $encoding)
		assert_output ab
	done
	for encoding in UTF-16LE UTF-16BE; do
		run -65 kv-set --bulk < <(printf 'a\t1\n' | iconv -t $encoding)
		assert_output --partial "--encoding $encoding"
		printf 'a\t1\n' | iconv -t $encoding | kv-set --bulk --encoding $encoding
		printf 'Łódź\t1\nимя\t2' | iconv -t $encoding >wide
		run -65 kv-set --bulk --format tsv wide
		assert_output --partial 'without a byte order mark'
		run -65 kv-set --bulk --format csv --encoding utf-16 wide
		assert_output --partial 'no byte order mark'
	done
}

# bats test_tags=quick
@test "a key that is missed because of a stray space deletes nothing" {
	keys a b
	run -65 kv-del --keys-from - <<<$'a\nb '
	assert_output --partial "'b '"
	assert_equal "$(kv-get -c)" 2
}

# bats test_tags=quick
@test "keys whose spaces are meant are deleted with -0, or with both spellings" {
	keys a 'a ' b c
	printf '%s\n' 'a ' b >list
	kv-del --keys-from list
	{ seq -f 'none%g ' 1000; cat list; echo c; } >long
	run -65 kv-del --keys-from long
	assert_output --regexp "no key 'a '.* with -0"
	tr '\n' '\0' <long | kv-del -0 --keys-from -
	assert_equal "$(kv-get -k -p '')" a
	printf '%s\n' 'a ' a | kv-del --keys-from -
	run -1 kv-get a
}

# bats test_tags=quick
@test "a stray space is found after keys whose values exceed one reply" {
	serve --max-memory 64M
	for n in 1 2 3 4; do
		head -c 3000000 /dev/zero | kv-set "big$n " -
	done
	keys z
	printf '%s \n' big{1..4} z >list
	run -65 kv-del --keys-from list
	assert_output --partial "no key 'z '"
	assert_equal "$(kv-get -c)" 5
}

# bats test_tags=quick
@test "a list may have CRLF, byte order marks, empty lines and duplicates" {
	keys a b c d
	printf '\357\273\277a\r\n\r\n\357\273\277b\r\na\r\nnone\r\nc' >list
	run -0 kv-del --dry-run --keys-from list
	assert_output $'a\nb\nc'
	run -0 kv-del -c --keys-from list
	assert_output 3
}

@test "an empty or invalid list deletes nothing" {
	keys a b
	run -1 kv-del -c --keys-from /dev/null
	assert_output 0
	run -1 kv-del --chunk 5 --keys-from /dev/null
	run -65 kv-del --escapes --keys-from - <<<$'a\nb\\q'
	assert_output --partial 'line 2 of standard input: invalid escape'
	run -65 kv-del --keys-from <(printf 'a\0long\0')
	run -65 kv-del -0 --keys-from <(printf 'a\0b')
	run -65 kv-del --keys-from <(printf 'a\n%0100000d\n' 1)
	run -74 kv-del --keys-from absent
	run -2 kv-del --keys-from /dev/null a
	assert_equal "$(kv-get -c)" 2
}

@test "a list is one write, unless it has --chunk" {
	serve
	seq -f $'%.0f\tv' 6000 | kv-set --bulk
	seq 3000 | kv-del --keys-from -
	assert_equal "$(kv-watch --once --after 1 | grep -vc +)" 1
	assert_equal "$(seq 3001 5500 | kv-del -c --chunk 1000 --keys-from -)" 2500
	assert_equal "$(kv-watch --once --after 2 | grep -vc +)" 3
	assert_equal "$(kv-get -c)" 500
}

# bats test_tags=quick
@test "kv-del deletes the key - only after --" {
	keys - a
	run -2 kv-del - <<<a
	assert_output --partial -- '--keys-from -'
	run -0 kv-del -- - <<<a
	assert_output ''
	assert_equal "$(kv-get -k)" a
}

@test "a dry run has the count and status of the deletion" {
	keys a1 a2 b
	kv-set --bulk --json <<<'{"key":"a3","type":"hash","value":{"f":"1"}}'
	kv-set --db 2 a4 v
	run -0 kv-del --dry-run -p a
	assert_output $'a1\na2\na3'
	assert_equal "$(kv-del --dry-run -c a3 b b none)" 2
	assert_equal "$(kv-del --dry-run --db 2 -p '')" a4
	assert_equal "$(kv-del --dry-run --db 0 --chunk 9 -c -p '')" 4
	run -1 kv-del --dry-run none
	run -1 kv-del --dry-run --if-version 9 b
	run -0 kv-del --dry-run --if-version 1 b
	assert_equal "$(kv-get -c)" 5
	assert_equal "$(printf 'a1\na4\n' | kv-del --db 2 -c --keys-from -)" 1
	kv-get a1
}

@test "a dry run lists a key whose value is damaged" {
	serve
	kv-set a precious-value
	kv-set b v
	file=$(grep -rl precious-value s)
	flip "$file" "$(grep -abo precious-value "$file" | cut -d: -f1)"
	run -65 kv-get a
	run -0 kv-del --dry-run a
	assert_output a
	run -0 kv-del --dry-run -p a
	assert_output a
}

@test "keys that the user has no right to are errors" {
	(umask 077 && head -c 32 /dev/urandom | base64 >token)
	echo "ada $(kv-serve --hash-token <token) rw:a" >users
	serve --users users
	keys a b
	export KV_TOKEN_FILE=token KV_ADDR=127.0.0.1:$port KV_DIR=
	run -77 kv-del --keys-from - <<<$'a\nb'
	run -77 kv-del --dry-run -p ''
	run -77 kv-get --wait 60s b
	run -77 history_of b
	kv-get a
}

@test "a wait ends at its deadline" {
	serve
	keys ready2
	run -1 kv-get --wait 0.1 ready
	assert_output ''
	run -0 kv-get --wait 0 --default no ready
	assert_output no
	run -69 kv-get --wait 0.1 -t 0.1 -a unix:absent ready
	run -2 kv-get --wait 1 -p ready
}

@test "a wait for a server that hangs ends with a timeout, not as a missing key" {
	start_server
	unset KV_DIR
	kill -STOP "$server"
	run -75 kv-get --wait 0.4 -t 0.1 --default no ready
	assert_output --partial 'timed out'
}

@test "a wait for several keys survives a restart of the server" {
	start_server
	unset KV_DIR
	start_waiter 2 --db 3 a b
	kv-set a other
	kv-set --db 3 b 2
	restart_server
	kv-set --db 3 a 1
	ended 0 $waiter
	assert_equal "$(cat got)" $'a\t1\nb\t2'
}

@test "a wait may begin before the directory exists" {
	start_waiter 2 ready
	kv-set ready yes
	ended 0 $waiter
	assert_equal "$(cat got)" yes
}

@test "a wait and a history survive a failover" {
	kv_setup --nodes 3
	start_waiter 2 ready
	kv-set k 1
	kv-cluster down "$(kv_leader)"
	kv-set -t 60 k 2
	kv-set ready yes
	ended 0 $waiter
	run -0 --separate-stderr history_of k --times
	assert_equal "$(cut -f 3- <<<"$output")" $'set\tk\t1\nset\tk\t2'
	assert_regex "$stderr" '^kv-watch: the history is complete'
}

@test "a masterless cluster has waits, lists and dry runs" {
	kv_setup --mode masterless
	run -1 kv-get --wait 0.2 a
	start_waiter 1 a
	keys a b
	ended 0 $waiter
	assert_equal "$(kv-del --dry-run -c -p '')" 2
	assert_equal "$(kv-get -k | kv-del -c --keys-from -)" 2
}

@test "a history has one key and its times, with and without a server" {
	before=$(date +%s)
	kv-set k 1
	kv-set k2 x
	kv-del k
	kv-set k 2
	kv-set k2 y
	run -0 --separate-stderr history_of k --times
	assert_equal "$(cut -f 1,3- <<<"$output")" $'1\tset\tk\t1\n3\tdel\tk\n4\tset\tk\t2'
	assert_regex "$stderr" 'history is complete'
	time=$(date -d "$(cut -f 2 <<<"${lines[0]}")" +%s)
	[ "$time" -ge $((before - 1)) ]
	[ "$time" -le "$(date +%s)" ]
	serve
	assert_equal "$(history_of k --times)" "$output"
	assert_equal "$(history_of k --times -j -n 1 | jq .committed_ms)" "${time}000"
	history_of k --times -j | kv-set -d copy --bulk
	assert_equal "$(kv-get -d copy k)" 2
}

@test "a longer key can end an atomic write or a run of --key" {
	keys k k2
	run -0 kv-watch --once --key k --state pos
	assert_output $'1+\treset\n1+\tset\tk\tv\n1\tat'
	keys k2
	keys k3
	run -0 kv-watch --once --key k --state pos
	assert_output $'3\tat'
	run -2 kv-watch --once k --state pos
	assert_output --partial "with --key 'k'"
}

is_compacted() {
	kv-watch --once --after 0 old | grep -q reset
}

@test "after compaction, a history has what is left and says where it ends" {
	serve --history 2M
	kv-set old kept
	for _ in {1..40}; do
		head -c 4000000 /dev/urandom | kv-set filler -
	done
	kv-set k 1
	kv-set k 2
	eventually is_compacted
	run -0 --separate-stderr history_of k
	assert_equal "$(cut -f 2- <<<"$output")" $'set\tk\t1\nset\tk\t2'
	assert_regex "$stderr" 'history ends at position [1-9]'
	run -0 --separate-stderr history_of old --times
	assert_equal "$(tail -n 2 <<<"$output" | cut -f 2-)" $'-\treset\n-\tset\told\tkept'
}
