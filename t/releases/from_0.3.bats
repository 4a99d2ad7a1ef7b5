#!/usr/bin/env bats
# Release 0.3.0 and this one in one cluster.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded

older_version=0.3.0
older_protocol=6

setup_file() {
	load older
	build_older 6b95993c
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

@test "a snapshot from an older leader arrives while clients write" {
	plan_cluster 3
	start_older n1 --history 1000000
	start_older n2 --history 1000000
	start_node n3 --election-timeout 10000
	await_cluster
	start_writer
	stop_node n3
	for _ in $(seq 30); do
		head -c 1000000 /dev/zero | kv-set garbage -
	done
	start_node n3 --election-timeout 10000
	kv-set last there
	eventually kv-get -a "127.0.0.1:${ports[n3]}" --stale-ok last
	grep 'fetching a snapshot' n3.log
	await_writes
	await_writes
	await_writes
	await_writes
	check_writes
}
