#!/usr/bin/env bats
# A disk that hangs is reported, and a Raft cluster goes on without its node.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	load ../support/faulty_disk
	cd "$BATS_TEST_TMPDIR" || exit
	build_faulty_disk
}

is_ready() {
	[ "$(http_get /readyz)" = '200 ready' ]
}

# assert_stalled NAME - the server on $port reports it in every way.
assert_stalled() {
	eventually grep -q 'the disk is stalled: a sync or write has been hanging for' "$1.log"
	[[ $(http_get /readyz) == '503 the disk is stalled: '* ]]
	assert_equal "$(http_get /livez)" '200 alive'
	run -0 http 'GET /metrics HTTP/1.1'
	assert_line 'kv_disk_stalled 1'
	assert_line --regexp '^kv_disk_stalls_total [1-9]'
	assert_line --regexp '^kv_disk_wait_ms [0-9]{4,}$'
}

assert_recovers() {
	eventually grep -q 'the disk is responding again after' "$1.log"
	eventually is_ready
}

# Sets $old to the leader, and $others to the rest.
find_leader() {
	old=$(leader_of n1)
	mapfile -t others < <(printf 'n%s\n' 1 2 3 | grep -vx "$old")
}

@test "a solo server reports a sync that hangs on its event loop, and serves reads" {
	local writer

	on_disk s start_server --sync-thread never
	kv-set colour blue
	touch s.hang
	kv-set -t 60 shape round 3>&- &
	writer=$!
	assert_stalled s
	assert_equal "$(kv-get colour)" blue
	kill -0 $writer
	rm s.hang
	wait $writer
	assert_recovers s
	assert_equal "$(kv-get shape)" round
	stop_server
}

@test "a masterless node reports a write that hangs, and bounds its backlog" {
	local i

	start_faulty_cluster --mode masterless --max-memory 32M
	head -c 2000000 /dev/urandom >blob
	touch n1.freeze
	for i in $(seq 14); do
		kv-set -a "127.0.0.1:${ports[n2]}" "large$i" - <blob
	done
	port=${ports[n1]}
	assert_stalled n1
	run -0 kv-cluster status -a "127.0.0.1:${ports[n2]}"
	assert_output --partial 'disk stalled'
	[ "$(node_info n1 memory_writes_bytes)" -lt 20000000 ]
	rm n1.freeze
	assert_recovers n1
	await_info n1 keys 15 # with that of await_leader
}

@test "a leader whose disk hangs hands over, forwards, and rejoins later" {
	local new term

	# An election before the stall is detected would block it on kv.raft.
	start_faulty_cluster --max-memory 64M --election-timeout 2000
	find_leader
	port=${ports[$old]}
	head -c 3000000 /dev/urandom >blob
	touch "$old.freeze"
	# The second exceeds the bytes that may wait for a node's disk.
	kv-set -a "127.0.0.1:$port" -t 60 first - <blob
	kv-set -a "127.0.0.1:$port" -t 60 second - <blob
	await_info "$old" state 'disk stalled'
	grep -q "disk is stalled: transferring leadership to" "$old.log"
	assert_equal "$(redis "$old" set colour blue)" OK
	assert_stalled "$old"
	run -0 kv-cluster status --json -a "127.0.0.1:$port"
	new=$(jq -r .leader <<<"$output")
	[[ " ${others[*]} " == *" $new "* ]]

	# It neither votes nor campaigns, even if no other can be elected.
	term=$(node_info "$new" term)
	kill_node "$new"
	await_info "$old" leader ''
	assert_equal "$(node_info "$old" role) $(node_info "$old" term)" "follower $term"

	rm "$old.freeze"
	assert_recovers "$old"
	await_leader "$old"
	assert_equal "$(redis "$old" get colour)" blue
	kv-get -a "127.0.0.1:$port" second | cmp -n 3000000 - blob
}

@test "one small write is enough to replace a leader whose sync hangs" {
	start_faulty_cluster --sync-thread never --election-timeout 2000
	find_leader
	touch "$old.hang"
	assert_equal "$(redis "$old" set colour blue)" OK
	eventually grep -q 'leadership transferred to' "$old.log"
	assert_equal "$(redis "$old" get colour)" blue
}

@test "a follower whose disk hangs stays responsive through an election" {
	start_faulty_cluster --election-timeout 2000
	find_leader
	touch "${others[0]}.hang"
	assert_equal "$(redis "${others[0]}" set colour blue)" OK
	port=${ports[${others[0]}]}
	assert_stalled "${others[0]}"
	kv-cluster transfer -a "127.0.0.1:${ports[$old]}" "${others[1]}"
	await_info "${others[0]}" leader "${others[1]}"
	assert_equal "$(redis "${others[0]}" set shape round)" OK
	rm "${others[0]}.hang"
	await_info "${others[0]}" state ok
	await_info "${others[0]}" lag 0
}

@test "equally slow disks cause no election" {
	local term

	# A sync still outlasts the longest wait for a leader, twice this.
	start_faulty_cluster --election-timeout 1200
	find_leader
	term=$(node_info "$old" term)
	truncate -s 2500 n1.slow n2.slow n3.slow
	assert_equal "$(redis "$old" set colour blue)" OK
	rm n1.slow n2.slow n3.slow
	assert_equal "$(redis "$old" set shape round)" OK
	assert_equal "$(node_info "$old" term)" "$term"
	run -1 grep -e 'transferring' -e 'will not vote' n1.log n2.log n3.log
}

@test "an election ends although saving a vote outlasts the election timeout" {
	start_faulty_cluster
	find_leader
	truncate -s 600 n1.slow n2.slow n3.slow
	kill_node "$old"
	await_leader "${others[0]}"
}
