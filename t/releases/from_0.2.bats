#!/usr/bin/env bats
# Release 0.2.0 cannot be in one cluster with this one.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded

# bats file_tags=full

setup_file() {
	load older
	build_older 9ea31c7 rados/librados.h
}

setup() {
	load ../bats/helper
	load ../bats/cluster
	load older
	load rolling
	cd "$BATS_TEST_TMPDIR" || exit
	need_older
}

# upgrade_at_once [OPTION...] - after a try with one node, which is undone.
upgrade_at_once() {
	local node

	plan_cluster 3
	for node in n1 n2 n3; do
		start_older $node "$@"
	done
	await_leader n1
	await_info n1 protocol 4
	start_writer
	await_writes

	stop_node n1
	start_node n1 "$@"
	await_log n1 'release is too old'
	await_log n2 'too new'
	await_writes
	stop_node n1
	start_older n1 "$@"
	await_leader n1

	for node in n1 n2 n3; do
		kill_node $node
	done
	start_node n1 "$@"
	start_node n2 "$@"
	await_writes
	kv-set --db 1 k v
	kv-lock name true
	protocol=6 refuse_older "$@"
	start_node n3 "$@"
	await_info n3 protocol "$protocol"
	check_writes
}

@test "a Raft cluster refuses one upgraded node, and is upgraded at once" {
	upgrade_at_once
}

@test "a masterless cluster refuses one upgraded node, and is upgraded at once" {
	upgrade_at_once --mode masterless
}

@test "an older release refuses a solo store that this one has written" {
	seq -f $'k%g\tv' 5000 | kv-set -d store --bulk
	kv-del -d store --prefix k
	run -65 "$OLDER/build/kv-serve" -d store --check
	assert_output --partial 'format version 3'
}

@test "an older release cannot join a cluster that has left its protocol behind" {
	start_cluster 1
	await_info n1 protocol "$protocol"
	ports[n4]=$("$tests/socket" free 1)
	PATH=$OLDER/build:$PATH spawn_node n4 --secret-file secret \
		--port "${ports[n4]}" --join
	run -75 kv-cluster add -a "127.0.0.1:${ports[n1]}" --timeout 1 \
		"n4=127.0.0.1:${ports[n4]}"
	await_log n4 'too new'
}
