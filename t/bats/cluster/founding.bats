#!/usr/bin/env bats
# All nodes start without their volumes, and found a second cluster.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	load ../support/founding
	cd "$BATS_TEST_TMPDIR" || exit
}

one_volume_stops_it() {
	found_as first
	kv-backup archive
	unmount n1 n2 n3
	found_as second
	run -65 kv-backup archive
	assert_output --partial 'the archive of another store'
	remount n1
	await_stopped "$second"
	assert_output --partial 'mount the volumes'
	remount n2
	assert_equal "$(kv-get -t 60 owner)" first
	remount n3
	check_first
	kv-backup archive
}

# bats test_tags=quick
@test "one volume stops a second Raft cluster, and a majority brings back the first" {
	one_volume_stops_it
}

@test "so it does in masterless mode" {
	mode=masterless
	one_volume_stops_it
}

@test "so it does if all nodes were repaired and --members has changed" {
	found_as first
	for node in n1 n2 n3; do
		eventually kv-cluster transfer "n$((${node#n} % 3 + 1))"
		kv-cluster repair $node
	done
	unmount n1 n2 n3
	members=${members//127.0.0.1/localhost}
	found_as second
	remount n1
	await_stopped "$second"
	remount n2 n3
	check_first
}

@test "a second cluster that has repaired and added nodes stops too" {
	plan_cluster 4
	members=${members%,*}
	found_as first
	unmount n1 n2 n3
	found_as second
	spawn_node n4 --join --port "${ports[n4]}" --secret-file secret
	kv-cluster add "n4=127.0.0.1:${ports[n4]}"
	eventually kv-cluster transfer n4
	kv-cluster repair n2
	remount n1
	await_stopped "$second"
	run ! kv-set -a "127.0.0.1:${ports[n4]}" -t 1 refused 1
	remount n2 n3
	check_first
}

leftover_is_harmless() {
	found_as first
	unmount n1 n2 n3
	found_as second
	remount n1 n2 n3
	remount n1
	await_info n1 state "$second"
	assert_equal "$(kv-get -t 60 owner)" first
	kill_node n1
	rm -r n1
	up n1
	check_first
}

@test "a directory of the second cluster does not stop the first, and can be emptied" {
	leftover_is_harmless
}

@test "nor does it in masterless mode" {
	mode=masterless
	leftover_is_harmless
}

@test "a cluster that was founded afresh on purpose outlasts an old node" {
	found_as second
	unmount n1 n2 n3
	found_as first
	remount n1
	await_stopped "$second"
	remount n1
	check_first
}
