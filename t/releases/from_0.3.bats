#!/usr/bin/env bats
# Release 0.3.0 and this one in one cluster.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded

# bats file_tags=full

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

@test "consumer groups wait for all nodes, and then shut the older release out" {
	plan_cluster 3
	start_node n1
	start_node n2
	start_older n3 --election-timeout 10000
	await_cluster
	run -0 redis-cli -p "${ports[n1]}" xgroup create s g 0 mkstream
	assert_output --partial 'a member may run an older release'

	kv-serve -d solo -b --port none
	redis-cli -s solo/kv.sock xadd s 1 f v
	grep -qx 'kv-store 3' solo/kv.format
	redis-cli -s solo/kv.sock xgroup create s g 0
	kv-serve -d solo --stop
	run -65 "$OLDER/build/kv-serve" -d solo --port none
	assert_output --partial 'format version 4'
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

@test "the older kv-backup fails rather than archive a chunked string" {
	start_server
	seq 9000 | kv-set log -
	"$OLDER/build/kv-backup" archive
	kv-set --append log end
	for archive in archive another; do
		run -69 "$OLDER/build/kv-backup" "$archive"
		assert_output --partial 'log stream is invalid'
	done
	run -0 kv-backup archive
	assert_output ''
	kv-backup --dump archive | cmp - <(kv-get --dump)
}
