#!/usr/bin/env bats
# Every node reports how many more failures the cluster survives.
# shellcheck disable=SC2034,SC2154 # the helpers use and set them

setup() {
	load ../support/helper
	load ../support/cluster
	load ../support/faulty_disk
	cd "$BATS_TEST_TMPDIR" || exit
}

# tolerate N NODE...
tolerate() {
	local node

	for node in "${@:2}"; do
		await_info "$node" failures_tolerated "$1"
	done
}

# readiness_is NODE PATTERN
readiness_is() {
	# shellcheck disable=SC2053 # a pattern
	[[ $(port=${ports[$1]} http_get /readyz) == $2 ]]
}

# warning_is NODE TEXT
warning_is() {
	[ "$(printf 'GET /readyz HTTP/1.0\r\n\r\n' | nc 127.0.0.1 "${ports[$1]}" |
		tr -d '\r' | sed -n 's/^Kv-Warning: //p')" = "$2" ]
}

# reports NODE TEXT
reports() {
	[[ $(node_info "$1" member_states) == *"$2"* ]]
}

loses_a_node() {
	start_cluster 3 --mode "$1"
	tolerate 1 n1 n2 n3
	kill_node n3
	for node in n1 n2; do
		eventually warning_is $node 'the cluster cannot survive another failure'
		eventually readiness_is $node '200 ready'
		port=${ports[$node]} http_get /metrics | grep -F ' kv_failures_tolerated 0 '
	done
	start_node n3 --mode "$1"
	for node in n1 n2 n3; do
		eventually readiness_is $node '200 ready'
		eventually warning_is $node ''
	done
}

@test "Raft: leader and followers count a node that is down" {
	loses_a_node raft
}

# bats test_tags=full
@test "masterless: all nodes count a node that is down" {
	loses_a_node masterless
}

restores_a_node() {
	start_cluster 3 --mode "$1"
	kill_node n3
	mv n3 original
	cp -a original n3
	start_node n3 --mode "$1"
	for node in n1 n2; do
		eventually reports $node 'n3=was copied or restored'
		assert_equal "$(node_info $node failures_tolerated)" 0
	done
	readiness_is n3 '503 not synchronised*was copied or restored*'
	kv-cluster repair n3 -a "127.0.0.1:${ports[n1]}"
	tolerate 1 n1 n2 n3
	eventually readiness_is n3 '200 ready'
}

# bats test_tags=full
@test "Raft: a node that awaits repair is not ready, and does not count" {
	restores_a_node raft
}

# bats test_tags=full
@test "masterless: a node that awaits repair is not ready, and does not count" {
	restores_a_node masterless
}

# bats test_tags=full
@test "nodes that hang or are cut off do not count" {
	start_cluster 5 --allow-faults
	tolerate 2 n1 n2 n3 n4 n5
	kv-cluster partition n1,n2,n3,n4/n5 -a "127.0.0.1:${ports[n1]}"
	tolerate 0 n5
	tolerate 1 n1 n2 n3 n4
	kill -STOP "${pids[n4]}"
	tolerate 0 n1 n2 n3
	kill -CONT "${pids[n4]}"
	tolerate 1 n1 n2 n3 n4
}

# The limit leaves room for an ordinary segment, but not for this value.
fills_a_disk() {
	start_cluster 3 --mode "$1"
	[ "$1" != raft ] || kv-cluster transfer n1 -d n1
	prlimit --pid "${pids[n3]}" --fsize=$((4 << 20)):
	head -c 8M /dev/urandom | kv-set -a "127.0.0.1:${ports[n1]}" large -
	for node in n1 n2; do
		eventually reports $node 'n1=ok|n2=ok|n3=no room'
		tolerate 0 $node
	done
	prlimit --pid "${pids[n3]}" --fsize=unlimited:
	tolerate 1 n1 n2 n3
}

# bats test_tags=full
@test "Raft: a node with a full disk does not count" {
	fills_a_disk raft
}

# bats test_tags=full
@test "masterless: a node with a full disk does not count" {
	fills_a_disk masterless
}

# breaks_a_disk MODE FAULT STATE
breaks_a_disk() {
	build_faulty_disk
	start_faulty_cluster --mode "$1"
	[ "$1" != raft ] || kv-cluster transfer n1 -d n1
	tolerate 1 n1 n2 n3
	touch "n3.$2"
	kv-set -d n1 key value
	for node in n1 n2 n3; do
		eventually reports $node "n1=ok|n2=ok|n3=$3"
		tolerate 0 $node
	done
	eventually status_warns
	run -1 kv-stat -d n1
	rm "n3.$2"
}

status_warns() {
	kv-cluster status -d n1 | grep 'cannot survive another failure'
}

# bats test_tags=full
@test "Raft: a node does not count while its disk is stalled" {
	breaks_a_disk raft hang 'disk stalled'
	tolerate 1 n1 n2 n3
}

# bats test_tags=full
@test "Raft: a node whose disk has failed does not count" {
	breaks_a_disk raft broken 'store failed'
}

# bats test_tags=full
@test "masterless: a node does not count while its disk is stalled" {
	breaks_a_disk masterless hang 'disk stalled'
	tolerate 1 n1 n2 n3
}

# bats test_tags=full
@test "masterless: a node whose disk has failed does not count" {
	breaks_a_disk masterless broken 'store failed'
}

# bats test_tags=full
@test "a member that does not vote yet is part of the cluster's size" {
	start_cluster 2
	run -75 kv-cluster add -t 1 -d n1 "n3=127.0.0.1:$("$tests/socket" free 1)"
	await_info n1 cluster_size 3
	tolerate 0 n1
}
