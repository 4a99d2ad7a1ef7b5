#!/usr/bin/env bats
# Release 0.4.0 and this one in one cluster.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded

older_version=0.4.0
older_protocol=7

setup_file() {
	load older
	build_older 9cd5e455
}

setup() {
	load ../bats/helper
	load ../bats/cluster
	load older
	load rolling
	cd "$BATS_TEST_TMPDIR" || exit
	need_older
}

@test "a Raft cluster is upgraded while it is written to" {
	upgrade
	refuse_older
	check_writes
}

@test "a masterless cluster is upgraded while it is written to" {
	upgrade --mode masterless
	refuse_older --mode masterless
	check_writes
}
