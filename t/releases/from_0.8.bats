#!/usr/bin/env bats
# Release 0.8.0 and this one in one cluster, and on one directory.
# shellcheck disable=SC2034 # shared with the files that are loaded

older_version=0.8.0
older_protocol=10
bulk=yes

setup_file() {
	load older
	build_older 4256d8bc
}

setup() {
	load ../bats/helper
	load ../bats/cluster
	load ../bats/pause
	load older
	load rolling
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

@test "programs of both releases share a directory" {
	share_directory
}
