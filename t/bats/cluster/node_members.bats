#!/usr/bin/env bats
# Nodes that come, go, lose their data and hand leadership over, as real
# processes. The finer points are tested in simulated clusters.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# order NAME LINE - an order to a node; it takes its time.
order() {
	run -0 ask "$1" "$2"
	assert_output '{"ok":true}'
}

# follower_of - any node but the one that leads.
follower_of() {
	[ "$(leader_of n1)" = n1 ] && echo n2 || echo n1
}

@test "a node is added, filled and votes; another one is removed" {
	plan_cluster 4
	members=${members%,n4=*}
	for i in 1 2 3; do
		start_node "n$i" --election-timeout 2000
	done
	await_cluster
	numbers 2000 | kv-set -a "127.0.0.1:${ports[n1]}" --bulk
	spawn_node n4 --join --secret-file secret --port "${ports[n4]}" \
		--election-timeout 2000 || fail "$(cat n4.log)"
	order n1 "{\"op\":\"cluster_add\",\"node\":\"n4\",\"address\":\"127.0.0.1:${ports[n4]}\"}"
	await_info n4 state ok
	run -0 ask n4 '{"op":"get","key":"key2000"}'
	assert_output --partial '"value":"value 2000"'
	gone=$(follower_of)
	order n4 "{\"op\":\"cluster_remove\",\"node\":\"$gone\"}"
	set_deadline
	while run -0 node_info n4 members && [[ $output == *"$gone="* ]]; do
		check_deadline
	done
}

@test "leadership is handed over without a request that fails" {
	start_cluster 3 --election-timeout 2000
	first=$(leader_of n1)
	heir=$(follower_of)
	order n3 "{\"op\":\"cluster_transfer\",\"node\":\"$heir\"}"
	assert_equal "$(leader_of "$heir")" "$heir"
	assert_not_equal "$first" "$heir"
}

@test "a node whose store is damaged says so, and is repaired" {
	start_cluster 3 --election-timeout 2000
	hurt=$(follower_of)
	numbers 2000 | kv-set -a "127.0.0.1:${ports[n1]}" --bulk
	await_info "$hurt" keys 2001
	last=$(node_info "$hurt" last_index)
	set_deadline
	until [ "$(node_info "$hurt" durable_index)" -ge "$last" ]; do check_deadline; done
	# What comes later vouches for what it follows.
	for i in 1 2 3 4 5; do
		kv-set -a "127.0.0.1:${ports[n1]}" "later$i" "$i"
	done
	await_info "$hurt" keys 2006
	kill_node "$hurt"
	# In the middle of what is surely on disk.
	dd if=/dev/urandom of="$hurt/0000000000000001.log" bs=64 count=1 \
		seek=200 conv=notrunc status=none
	start_node "$hurt"
	await_log "$hurt" "the store was moved to '$hurt/damaged-1'"
	await_info "$hurt" state ok
	order "$(leader_of n3)" "{\"op\":\"cluster_repair\",\"node\":\"$hurt\"}"
	await_info "$hurt" state ok
	await_info "$hurt" keys 2006
	run -0 ask "$hurt" '{"op":"get","key":"key2000","stale":true}'
	assert_output --partial '"value":"value 2000"'
}

@test "a removed node learns it, serves no stale read, and can be added again" {
	local mode gone leader

	for mode in raft masterless; do
		mkdir $mode
		cd $mode || exit
		start_cluster 3 --mode $mode
		gone=n3
		[ "$(leader_of n1)" != n3 ] || gone=n2
		leader=127.0.0.1:${ports[n1]}
		eventually kv-cluster remove -a "$leader" $gone
		await_info $gone state removed
		run -69 kv-get -a "127.0.0.1:${ports[$gone]}" -t 1 --stale-ok awaited
		assert_output --partial 'this node was removed from the cluster'
		kill_node $gone
		start_node $gone --mode $mode
		await_info $gone state removed
		kv-set -a "$leader" later 2
		kv-cluster add -a "$leader" "$gone=127.0.0.1:${ports[$gone]}"
		await_info $gone state ok
		[ "$(kv-get -a "127.0.0.1:${ports[$gone]}" later)" = 2 ]
		cd .. || exit
	done
}
