#!/usr/bin/env bats
# kv-queue work and retry: many jobs share their syncs.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # for its shells; the helper
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	load ../support/faulty_disk
	cd "$BATS_TEST_TMPDIR" || exit
}

# numbered PREFIX N - records whose values are their numbers.
numbered() {
	seq "$2" | awk -v prefix="$1" '{ printf "%s%04d\t%d\n", prefix, $1, $1 }'
}

syncs() {
	kv-stat --json | jq '[.nodes[].syncs.count] | max'
}

# syncs_at_most N COMMAND... - runs it, as "run" does.
syncs_at_most() {
	local before

	before=$(syncs)
	run "${@:2}"
	assert [ $(($(syncs) - before)) -le "$1" ]
}

attempts() {
	kv-queue list q: | cut -f 1,3 | xargs
}

# bats test_tags=quick
@test "the end of a job and the start of the next share a sync" {
	start_server
	numbered q: 40 | kv-set --bulk
	syncs_at_most 50 -0 kv-queue work --arg q: echo
	assert_output "$(seq 40)"
	# A failure is logged before the next job is taken.
	numbered q: 40 | kv-set --bulk
	syncs_at_most 90 -1 kv-queue work --tries 1 q: false
	assert_equal "$(kv-get -c -p dead:q:)" 40
}

@test "retry and work share their syncs through each node of a Raft cluster" {
	start_cluster 3
	for node in n1 n2 n3; do
		export KV_ADDR=127.0.0.1:${ports[$node]}
		numbered dead:q: 30 | kv-set --bulk
		syncs_at_most 10 -0 kv-queue retry -t 60 q:
		syncs_at_most 45 -0 kv-queue work -t 60 --arg q: echo
		assert_output "$(seq 30)"
	done
}

# bats test_tags=quick
@test "a command starts when its attempt and the last job's end are durable" {
	start_server
	numbered q: 3 | kv-set --bulk
	run -69 kv-queue work -t 0.2 q: sh -c "[ \$(cat) = 1 ] || kill -9 $server"
	ended 137 "$server"
	start_server
	assert_equal "$(attempts)" 'q:0002 1 q:0003 0'
}

@test "a worker that drains or stops takes no further job" {
	start_server
	numbered q: 3 | kv-set --bulk
	run -0 kv-queue work q: sh -c 'kill -URG $PPID'
	assert_equal "$(attempts)" 'q:0002 0 q:0003 0'
	run -143 kv-queue work q: sh -c 'trap "" TERM; kill -TERM $PPID'
	assert_equal "$(attempts)" 'q:0003 0'
}

# bats test_tags=quick
@test "the last job ends while its worker waits for another" {
	start_server
	numbered q: 1 | kv-set --bulk
	kv-queue work --lease 1000 -t 1000 --wait q: true 3>&- &
	kv-queue wait -w 60 q:
	kill -URG $!
	ended 0 $!
}

@test "a job that was taken with a report that failed does not run" {
	build_faulty_disk
	on_disk disk start_server
	numbered q: 3 | kv-set --bulk
	run ! kv-queue work -t 1 q: sh -c 'cat >>ran; : >disk.broken'
	assert_output --partial "'q:0001' succeeded, but may run again"
	assert_equal "$(cat ran)" 1
}

@test "a worker holds no next job while it logs a failure" {
	start_server
	numbered q: 2 | kv-set --bulk
	mkfifo log
	kv-queue work --tries 1 q: sh -c 'head -c 65536 /dev/zero >&2; exit 1' 2>log 3>&- &
	servers+=("$!")
	exec 8<log
	eventually kv-get dead:q:0001
	run -0 kv-queue list q:
	assert_output --regexp $'^q:0002\tready\t0'
	exec 8<&-
}

@test "retry shares its syncs, and leaves a job whose name is taken" {
	start_server
	numbered dead:q: 2500 | kv-set --bulk
	kv-set q:1200 newer
	syncs_at_most 20 -1 --separate-stderr kv-queue retry q:
	assert_output "$(seq -f q:%04g 2500 | grep -v 1200)"
	[[ $stderr = *"cannot retry 'dead:q:1200'"* ]]
	assert_equal "$(kv-get -p dead:)" $'dead:q:1200\t1200'
	assert_equal "$(kv-get -p q:)" "$(numbered q: 2500 | sed 's/\t1200/\tnewer/')"
}

@test "retry shares its syncs among jobs that workers have given up" {
	start_server
	numbered q: 200 | kv-set --bulk
	run -1 kv-queue work -P 2 --tries 1 q: false
	# The server deletes their states meanwhile.
	syncs_at_most 10 -0 sh -c 'kv-queue retry q: && kv-set a 1 && kv-set b 1'
	assert_equal "$(kv-queue list q: | cut -f 2,3 | uniq -c | xargs)" '200 ready 0'
}

@test "retry shares its syncs among named keys, and moves each once" {
	start_server
	numbered dead:q: 50 | kv-set --bulk
	mapfile -t keys < <(seq -f dead:q:%04g 50 -1 2)
	syncs_at_most 3 -1 --separate-stderr kv-queue retry q: "${keys[@]}" dead:q:0007
	assert_output "$(seq -f q:%04g 50 -1 2)"
	[[ $stderr = *"'dead:q:0007': there is no such key" ]]
}

@test "retry keeps expiry times and large values, within a server's limit" {
	for i in {1..9}; do
		head -c 300000 /dev/urandom | kv-set -d "$store" --ttl 1h "dead:q:$i" -
	done
	kv-get -d "$store" --dump | sed 's/"dead:q:/"q:/' | grep -F '"q:' >before
	start_server --max-line 500000
	run -0 kv-queue retry q:
	members='[.key, .value64, .expires_ms]'
	kv-get --dump | grep -F '"q:' | jq -c "$members" | cmp - <(jq -c "$members" before)
	grep -c expires_ms before
}

@test "retry keeps the vector of a job, whether it is named or not" {
	start_server
	echo '[1,0]' >first
	echo '[0,1]' >second
	kv-set --vector first dead:q:1 a
	kv-set --vector second dead:q:2 b
	kv-queue retry q: dead:q:1
	kv-queue retry q:
	run -0 kv-search --near first -n 1
	assert_output --regexp '^q:1\s'
	run -0 kv-search --near second -n 1
	assert_output --regexp '^q:2\s'
}

@test "beside other retries and workers, each dead letter runs once" {
	start_server
	numbered dead:q: 100 | kv-set --bulk
	kv-queue work -P 2 --wait --arg q: echo >>ran 3>&- &
	worker=$!
	for i in 1 2 3; do
		{ kv-queue retry q: || [ $? = 1 ]; } >>moved 3>&- &
		retries+=($!)
	done
	ended 0 "${retries[@]}"
	kv-queue wait -w 60 q:
	kill -URG $worker
	ended 0 $worker
	assert_equal "$(sort moved)" "$(seq -f q:%04g 100)"
	assert_equal "$(sort -n ran)" "$(seq 100)"
}
