#!/usr/bin/env bats
# Release 0.5.0 and this one in one cluster.
# shellcheck disable=SC2034 # shared with the files that are loaded

# bats file_tags=full

older_version=0.5.0
older_protocol=8
bulk=yes

setup_file() {
	load older
	build_older c8bf3ac1
}

setup() {
	load ../bats/helper
	load ../bats/cluster
	load older
	load rolling
	load ../bats/founding
	cd "$BATS_TEST_TMPDIR" || exit
	need_older
}

@test "a Raft cluster is upgraded under small writes and large batches" {
	upgrade
	check_writes
}

@test "a masterless cluster is upgraded under small writes and large batches" {
	upgrade --mode masterless
	check_writes
}

# older FUNCTION... - with the programs of that release.
older() {
	PATH=$OLDER/build:$PATH "$@"
}

# upgrade_all - the cluster draws an identity, and keeps its ID.
upgrade_all() {
	local id node

	id=$(node_info n1 cluster_id)
	for node in n1 n2 n3; do
		kill_node $node
		up $node
	done
	for node in n1 n2 n3; do
		eventually grep -raq --include=kv.raft '^founding ' $node
		assert_equal "$(node_info $node cluster_id)" "$id"
	done
}

old_volume_meets_new_founding() {
	older found_as first
	unmount n1 n2 n3
	found_as second
	remount n1
	await_stopped "${second:?}"
	remount n2 n3
	check_first
}

@test "a Raft volume of that release stops a second founding" {
	old_volume_meets_new_founding
}

@test "a masterless volume of that release stops a second founding" {
	mode=masterless
	old_volume_meets_new_founding
}

# two_old_foundings COMMAND - which is run on the first.
two_old_foundings() {
	older found_as first
	"$1"
	unmount n1 n2 n3
	older found_as second
	upgrade_all
	remount n1
	await_stopped 'claimed by two clusters: see its log'
	remount n2 n3
	check_first
}

@test "of two Raft foundings by that release, neither serves while both run" {
	two_old_foundings true
}

@test "nor does either in masterless mode" {
	mode=masterless
	two_old_foundings true
}

@test "nor does either if both have been upgraded" {
	two_old_foundings upgrade_all
}

@test "a second founding by that release does not pass for the older one" {
	found_as first
	unmount n1 n2 n3
	older found_as second
	upgrade_all
	remount n1
	await_stopped 'claimed by two clusters: see its log'
	remount n2 n3
	check_first
}

@test "an upgraded node refuses a second founding that runs that release" {
	older found_as first
	unmount n1 n2 n3
	older found_as second
	remount n1
	await_info n1 state 'claimed by two clusters: see its log'
	remount n2 n3
	check_first
}

@test "programs of both releases share a directory" {
	share_directory
	run -0 kv-lock a "$OLDER/build/kv-lock" --list
	assert_equal "$(awk -F '\t' '{ print NF }' <<<"$output")" 5
}
