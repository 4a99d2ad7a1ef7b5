#!/usr/bin/env bats
# All nodes start without their volumes, and found a second cluster.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded
# bats file_tags=full

setup() {
	load helper
	load cluster
	load founding
	cd "$BATS_TEST_TMPDIR" || exit
	lost='lost its data: to be repaired'
}

one_volume_stops_it() {
	found first
	kv-backup archive
	unmount n1 n2 n3
	found second
	run -65 kv-backup archive
	assert_output --partial 'the archive of another store'
	remount n1
	await_stopped "$lost"
	assert_output --partial 'mount the volumes'
	remount n2
	assert_equal "$(kv-get -t 60 owner)" first
	remount n3
	check_first
	kv-backup archive
	run -0 kv-serve --last-write -d n2.volume
	assert_output --partial 'belongs to a second cluster'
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
	found first
	for node in n1 n2 n3; do
		eventually kv-cluster transfer "n$((${node#n} % 3 + 1))"
		kv-cluster repair $node
	done
	unmount n1 n2 n3
	members=${members//127.0.0.1/localhost}
	found second
	remount n1
	await_stopped "$lost"
	remount n2 n3
	check_first
}

@test "a node of the second cluster that was repaired there stops too" {
	found first
	unmount n1 n2 n3
	found second
	eventually kv-cluster transfer n1
	kv-cluster repair n2
	remount n1
	await_stopped 'claimed by two clusters: see its log'
	remount n2 n3
	check_first
}

leftover_is_harmless() {
	found first
	unmount n1 n2 n3
	found second
	remount n1 n2 n3
	remount n1
	await_info n1 state "$lost"
	assert_equal "$(kv-get -t 60 owner)" first
	kv-cluster repair n1
	check_first
}

@test "a directory of the second cluster does not stop the first, and is repaired" {
	leftover_is_harmless
}

@test "nor does it in masterless mode" {
	mode=masterless
	leftover_is_harmless
}
