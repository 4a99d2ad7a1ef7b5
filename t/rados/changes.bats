#!/usr/bin/env bats
# The change log of a store in Ceph, through several front ends.
# shellcheck disable=SC2016,SC2154 # other shells; the helper sets variables

setup() {
	load ../bats/support/helper
	load ../bats/support/waits
	load front_ends
	cd "$BATS_TEST_TMPDIR" || exit
}

# catch_up [OPTION...] - what is new since the last call, through front end t.
catch_up() {
	kv-watch -d t --once --state position "$@"
}

# subscribe - appends to the file "lines" what front end t reports from now on.
subscribe() {
	kv-watch -d t --after now >lines 3>&- &
	servers+=($!)
	eventually test -s lines
}

is_trimmed() { [ "$(server_info log_trimmed)" -ge "$1" ]; }
has_split() { [ "$(objects ls | grep -c '^kv\.[0-9a-f]*\.[01]$')" -gt "$1" ]; }
journal_names() { objects listomapkeys kv.journal | tr -dc '\n' | wc -c; }
is_packed() { [ "$(journal_names)" -lt 1100 ] && [ "$(large_objects)" -gt 0 ]; }

@test "the log is turned on for an existing store, and for front ends that run" {
	without_log start_server
	kv-set before 1
	run -2 kv-watch
	assert_output --partial 'start one front end with --change-log'
	run -0 redis-cli -p "$port" subscribe __keyspace@0__:k
	assert_output --partial --change-log
	store=t start_server --rados "$pool-s"
	run -0 catch_up
	assert_output $'0+\treset\n0\tset\tbefore\t1'
	kv-set -d s after 2
	kv-del -d s after
	run -0 catch_up
	assert_output $'1\tset\tafter\t2\n2\tdel\tafter'
}

@test "the log stays on without the option" {
	start_two
	catch_up
	stop_server
	without_log start_server
	kv-set k v
	run -0 catch_up
	assert_output $'1\tset\tk\tv'
	[ "$(server_info change_log)" = 1 ]
}

@test "an atomic write is one position, with the cursor at its end" {
	start_two
	catch_up
	printf '{t}%s\t1\n' a b c | kv-set --bulk
	run -0 catch_up
	assert_output $'1+\tset\t{t}a\t1\n1+\tset\t{t}b\t1\n1\tset\t{t}c\t1'
	printf '{t}%s\t2\n' a b c | kv-set --bulk
	run -0 kv-watch -d t --once --after 1 --prefix '{t}b'
	assert_output $'2\tset\t{t}b\t2'
}

@test "a write of many pieces, and the largest value, arrive whole" {
	start_two --history $((1 << 30))
	catch_up
	head -c $((64 << 20)) /dev/zero | tr '\0' x >largest
	for i in $(seq 40); do
		printf '{t}%02d\t%s\n' "$i" "$(head -c 300000 largest)"
	done >records
	kv-set -t 60 --bulk <records
	kv-set -t 60 k - <largest
	kv-del k
	catch_up -t 60 >lines
	grep -F '{t}' lines >first
	cut -f 3,4 first | cmp - records
	[ "$(cut -f 1 first | grep -vc +)" = 1 ]
	grep -P '\tset\tk\t' lines | cut -f 4 | tr -d '\n' | cmp - largest
	run -0 tail -n 1 lines
	assert_output --regexp $'^[23]\t(del\tk|set\t\\{t\\}40\t)'
}

@test "each key's changes come once and in order, from two writers, across splits" {
	start_two --buckets 1 --bucket-keys 24
	subscribe
	for dir in s t; do
		for i in $(seq 150); do
			echo "{\"op\":\"add\",\"key\":\"n$((i % 3))\",\"by\":1}"
			echo "{\"op\":\"set\",\"key\":\"$dir$i\",\"value\":\"\"}"
		done | "$tests/socket" talk "unix:$dir/kv.sock" >"$dir.replies" &
		writers+=($!)
	done
	ended 0 "${writers[@]}"
	eventually has_split 4
	kv-set n0 last
	kv-watch --once --after 0 >all
	eventually grep -q last lines
	diff <(cut -f 1 all) <(seq 601)
	for n in n1 n2; do
		diff <(awk -v n=$n '$3 == n { print $4 }' all) <(seq 100)
	done
	eventually sh -c 'tail -n +2 lines | cmp -s - all'
}

@test "a listing beside writers never goes back, and ends in the state of its cursor" {
	start_two
	seq 20000 | awk '{ printf "k%05d\t0%0200d\n", $1, 0 }' |
		kv-set --bulk --per-tag
	for ((n = 1; ; n++)); do
		[ ! -e stop ] || break
		seq 1 500 20000 | awk -v n=$n '{ printf "k%05d\t%d\n", $1, n }' |
			kv-set --bulk --per-tag
	done &
	writer=$!
	catch_up >lines
	touch stop
	ended 0 $writer
	catch_up >>lines
	awk -F '\t' '$2 == "set" {
		if ($3 in last && $4 + 0 <= last[$3]) exit 1
		last[$3] = $4 + 0
	}' lines
	awk -F '\t' '$2 == "set" { v[$3] = $4 } END { for (k in v) print k "\t" v[k] }' \
		lines | sort | cmp - <(dump)
}

@test "what a killed front end has acknowledged reaches an idle subscriber" {
	start_two
	subscribe
	seq 300 | sed 's/.*/{"op":"set","key":"k&","value":"v"}/' | talk >replies
	kill_server
	eventually sh -c '[ "$(grep -c set lines)" = 300 ]'
}

@test "a subscriber continues at another front end" {
	start_two
	kv-watch -a "$both" --after 0 -n 3 >lines &
	subscriber=$!
	kv-set k 1
	eventually test -s lines
	kill_server
	kv-set -d t k 2
	kv-set -d t k 3
	ended 0 $subscriber
	assert_equal "$(cut -f 4 lines | paste -s)" $'1\t2\t3'
}

@test "retention is bounded, and a late subscriber gets a reset" {
	start_two --history 300000
	catch_up
	head -c 100000 /dev/zero | tr '\0' x >value
	for _ in $(seq 20); do
		kv-set k - <value
	done
	kv-set k last
	eventually is_trimmed 17
	[ "$(server_info log_bytes)" -le 410000 ]
	eventually large_objects_are -le 3
	run -0 catch_up
	assert_output $'21+\treset\n21\tset\tk\tlast'
	run -0 kv-watch --once --after 20
	assert_output $'21\tset\tk\tlast'
}

@test "the history is stored, and only --history changes it" {
	start_server --history 123456
	restart_server
	[ "$(server_info log_history)" = 123456 ]
	restart_server --history 654321
	[ "$(server_info log_history)" = 654321 ]
}

@test "many small pieces are packed, and survive garbage collection" {
	start_two --sweep 1 --buckets 1
	for i in $(seq 1200); do
		echo "{\"op\":\"set\",\"key\":\"k\",\"value\":\"$i\"}"
		echo '{"op":"ping","at":true}'
	done | "$source_dir/t/rados/lockstep" s/kv.sock
	eventually is_packed
	await_sweeps
	diff <(kv-watch -d t --once --after 0 | cut -f 4) <(seq 1200)
	diff <(kv-watch -d t --once --after 100 | cut -f 4) <(seq 101 1200)
}

@test "a large value stays in the log after it is overwritten and swept" {
	start_two --sweep 1
	catch_up
	head -c 100000 /dev/zero | tr '\0' x >value
	kv-set k - <value
	kv-set k small
	await_sweeps
	run -0 catch_up
	assert_output $'1\tset\tk\t'"$(cat value)"$'\n2\tset\tk\tsmall'
}

@test "a lost piece of the log is a reset, not a gap" {
	start_two
	catch_up
	head -c 100000 /dev/zero | tr '\0' x | kv-set k -
	kv-set k small
	eventually large_objects_are -eq 1
	objects rm "$(objects ls | grep '^kv\.value\.')"
	run -0 catch_up
	assert_output $'2+\treset\n2\tset\tk\tsmall'
}

@test "garbage collection reports expired keys, and not tombstones" {
	start_two --sweep 1 --buckets 1
	subscribe
	kv-set gone 1
	kv-del gone
	kv-set --ttl 0.1 k v
	eventually grep -q expire lines
	await_sweeps
	run -0 kv-watch --once --after 2
	assert_output $'3\tset\tk\tv\n4\texpire\tk'
}

@test "a cursor of another store, or beyond the log, is a reset" {
	start_two
	kv-set k v
	for after in 1.0123456789abcdef 2; do
		run -0 kv-watch --once --after $after
		assert_output $'1+\treset\n1\tset\tk\tv'
	done
	run -2 kv-watch --after yesterday
}

@test "keyspace notifications come from other front ends" {
	start_two
	redis-cli -p "$port" subscribe __keyspace@0__:k >lines 3>&- &
	servers+=($!)
	eventually grep -q subscribe lines
	kv-set -d t k v
	eventually grep -qx set lines
}

@test "a lost journal ends streams, until the front ends are restarted" {
	start_two
	kv-set k 1
	catch_up
	kv-watch -d t -t 3 --after now >lines 2>message 3>&- &
	eventually test -s lines
	objects rm kv.journal
	ended 69 $!
	kv-set k 2
	run -69 catch_up -t 3
	assert_output --partial "'kv.journal' was removed"
	restart_server
	run -69 catch_up -t 3
	assert_output --partial "'kv.journal' was replaced"
	run -0 kv-watch --once --state position
	assert_output --regexp $'^[12]\\+\treset\n[12]\tset\tk\t2$'
}

@test "a missing bucket does not hold up the changes of the others" {
	start_two --buckets 2
	subscribe
	objects rm kv.0.0
	run -65 kv-watch --once
	for i in $(seq 40); do
		! kv-set "k$i" v || echo "k$i" >>written
	done
	has_no_backlog() { [ "$(server_info log_backlog)" = 0 ]; }
	eventually has_no_backlog
	eventually sh -c 'tail -n +2 lines | cut -f 3 | cmp -s - written'
}

@test "a subscriber is shown only what its user may read" {
	printf 'ada %s r:app:\n' "$(kv-serve --hash-token <<<0123456789abcdef0123)" >users
	(umask 077 && echo 0123456789abcdef0123 >token)
	store=t start_server --rados "$pool-s" --users users
	as_ada() { KV_TOKEN_FILE=token kv-watch -a "127.0.0.1:$1" --once --state position; }
	guarded=$port
	start_server
	printf '%s{t}\t1\n' app: secret: | kv-set --bulk
	run -0 as_ada "$guarded"
	assert_output $'1+\treset\n1\tset\tapp:{t}\t1'
	printf '%s{t}\t2\n' app: secret: | kv-set --bulk
	run -0 as_ada "$guarded"
	assert_output $'2\tset\tapp:{t}\t2'
}
