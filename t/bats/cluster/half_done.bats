#!/usr/bin/env bats
# Administration that was left half done blocks nothing, and splits nothing.
# bats file_tags=full
# shellcheck disable=SC2154 # cluster.bash sets variables

setup() {
	load ../support/helper
	load ../support/cluster
	load ../support/founding
	cd "$BATS_TEST_TMPDIR" || exit
}

abandon_an_addition() {
	plan_cluster 4
	members=${members%,*}
	found_as first
	[ "$mode" != raft ] || eventually kv-cluster transfer n1
	run -75 kv-cluster add -t 1 "n4=127.0.0.1:${ports[n4]}"
}

@test "an abandoned addition blocks no transfer or repair, and still completes" {
	mode=raft
	abandon_an_addition
	kv-cluster repair n3
	kv-cluster transfer n2
	spawn_node n4 --join --port "${ports[n4]}" --secret-file secret
	eventually kv-get -a "127.0.0.1:${ports[n4]}" --stale first
}

@test "nor a repair or removal in masterless mode" {
	mode=masterless
	abandon_an_addition
	kv-cluster repair n3
	kv-cluster remove n4
	check_first
}

old_majority_is_stopped() {
	for node in n2 n3; do
		await_info $node state removed
		run -69 kv-set -a "127.0.0.1:${ports[$node]}" -t 1 refused 1
		assert_output --partial 'removed from the cluster'
	done
}

survive() {
	found_as first
	kill_node n1
	kv-serve --survivor -d n1
	up n1
	old_majority_is_stopped
	eventually kv-cluster status
	for node in n1 n2 n3; do kill_node $node; done
	up n2 n3
	old_majority_is_stopped
	run -69 kv-cluster status
	up n1
	eventually kv-set -a "127.0.0.1:${ports[n1]}" first 1
	for node in n2 n3; do
		kv-cluster add -a "127.0.0.1:${ports[n1]}" "$node=127.0.0.1:${ports[$node]}"
	done
	check_first
}

@test "a majority that a survivor has told of its removal serves nothing until it is added" {
	mode=raft
	survive
}

@test "so it is in masterless mode" {
	mode=masterless
	survive
}

# n1 is down. It becomes the survivor, and n2 later gets its old directory back.
restore_old_member() {
	first=127.0.0.1:${ports[n1]}
	for node in n2 n3; do kill_node $node; done
	mv n2 copy
	rm -r n3
	kv-serve --survivor -d n1
	up n1 n2 n3
	for node in n2 n3; do
		eventually kv-cluster add -a "$first" "$node=127.0.0.1:${ports[$node]}"
	done
	kill_node n2
	rm -r n2
	mv copy n2
	up n2
	await_info n2 state_code removed
}

@test "a member that is restored from before a survivor is to be repaired" {
	mode=raft
	repair_old_member
}

@test "also in masterless mode" {
	mode=masterless
	repair_old_member
}

repair_old_member() {
	found_as first
	kill_node n1
	restore_old_member
	run -0 kv-cluster status -a "$first"
	assert_line 'n2: was copied or restored: to be repaired'
	kv-cluster repair -a "$first" n2
	check_first
}

@test "the status fails if such a member has writes that the survivor lacks" {
	mode=raft
	found_as first
	kill_node n1
	eventually kv-set owner newer
	restore_old_member
	run -69 kv-cluster status -a "$first"
	assert_line 'n2: may have writes that the survivor lacks'
}

@test "a node that a survivor has left out is not called restored while it is being added" {
	mode=raft
	found_as first
	export KV_ADDR=127.0.0.1:${ports[n1]}
	for node in n1 n2 n3; do kill_node $node; done
	kv-serve --survivor -d n1
	up n1 n2
	await_info n2 state_code removed
	kill_node n2
	await_leader n1
	run -75 kv-cluster add -t 1 "n2=127.0.0.1:${ports[n2]}"
	make_secret other # so that the leader cannot erase it
	spawn_node n2 --members "$members" --secret-file other
	run -0 kv-cluster status
	assert_line 'n2: removed'
}

survive_by_mistake() {
	local order

	found_as first
	kill_node n1
	eventually kv-set owner newer
	kv-serve --survivor -d n1
	up n1
	old_majority_is_stopped
	eventually kv-get -a "127.0.0.1:${ports[n1]}" owner
	for order in 'n1 n2 n3' 'n3 n2 n1'; do
		run -69 kv-cluster status -a "$(for node in $order; do
			echo "127.0.0.1:${ports[$node]}"
		done | paste -sd ,)"
		assert_output --regexp "(${ports[n2]}|${ports[n3]})' may have writes"
	done
	await_log n1 'keep its directory'
	await_log n2 'keep its directory'
	run -1 grep 'kv-cluster add' n?.log
	for node in n2 n3; do kill_node $node; done
	up n2
	run -69 kv-cluster status
	assert_output --partial 'may have writes'
	run -69 kv-cluster add -a "127.0.0.1:${ports[n1]}" "n2=127.0.0.1:${ports[n2]}"
	assert_output --partial 'keep its directory'
	[[ $(node_info n1 members) != *n2* ]]
	# The node refuses too, if the order bypasses kv-cluster.
	run -0 ask n1 '{"op":"cluster_add","node":"n2","address":"127.0.0.1:'"${ports[n2]}"'"}'
	assert_output --partial 'was not erased'
	await_info n2 state_code newer
	kill_node n2
	mv n2 kept
	kv-serve --salvage -d kept --to salvaged
	assert_equal "$(kv-get -d salvaged owner)" newer
	up n2
	eventually kv-cluster add -a "127.0.0.1:${ports[n1]}" "n2=127.0.0.1:${ports[n2]}"
	kv-cluster status -a "127.0.0.1:${ports[n2]},127.0.0.1:${ports[n1]}"
	# A node that is removed later has all that the survivor had.
	kv-set -a "127.0.0.1:${ports[n1]}" later 1
	kv-cluster remove -a "127.0.0.1:${ports[n1]}" n2
	await_info n2 state removed
	kv-cluster status -a "127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]}"
}

@test "the status fails if a survivor lacks the writes of nodes that it left out" {
	mode=raft
	survive_by_mistake
}

@test "and in masterless mode" {
	mode=masterless
	survive_by_mistake
}

@test "a masterless node is not erased for a survivor that has missed an older write" {
	mode=masterless
	found_as first
	kill_node n1
	eventually kv-set owner missed
	for node in n2 n3; do kill_node $node; done
	kv-serve --survivor -d n1
	up n1
	eventually kv-set -a "127.0.0.1:${ports[n1]}" later 1
	kill_node n1
	kv-serve --survivor -d n1 # its last write is now the newest
	up n1 n2
	run ! kv-cluster add -a "127.0.0.1:${ports[n1]}" "n2=127.0.0.1:${ports[n2]}"
	assert_output --partial 'was not erased'
	grep -qa missed n2/*.log
}

# As kv-troubleshooting(7) says. With its directory, n2 would expel the others.
undo_a_survivor() {
	local node

	start_cluster 5 --mode "$mode"
	for node in n1 n2; do kill_node $node; done
	eventually kv-set -a "127.0.0.1:${ports[n3]}" owner newer
	for node in n3 n4 n5; do kill_node $node; done
	kv-serve --survivor -d n1
	rm -r n2
	up n1 n2
	eventually kv-cluster add -a "127.0.0.1:${ports[n1]}" "n2=127.0.0.1:${ports[n2]}"
	up n3 n4 n5
	for node in n3 n4 n5; do
		await_info $node state removed
		kill_node $node
	done
	unmount n1 n2
	rm -f n[345]/removed.* n[345]/members/removed.*
	up n1 n2 n3 n4 n5
	await_cluster
	assert_equal "$(kv-get -a "127.0.0.1:${ports[n2]}" owner)" newer
}

@test "the old majority is brought back after a node was added to the survivor" {
	mode=raft
	undo_a_survivor
}

@test "so is a masterless one" {
	mode=masterless
	undo_a_survivor
}
