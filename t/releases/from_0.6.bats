#!/usr/bin/env bats
# Release 0.6.0 can share a directory with this one, but not a cluster.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded

# bats file_tags=full

setup_file() {
	load older
	build_older c6c0417a
}

setup() {
	load ../bats/support/helper
	load ../bats/support/cluster
	load ../bats/support/pause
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
	await_info n1 protocol 9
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
	protocol=10 refuse_older "$@"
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

@test "programs of both releases share a directory" {
	share_directory
}

@test "a stream that 0.6.0 set below a deleted ID is dumped and loaded" {
	PATH=$OLDER/build:$PATH start_server
	printf '%s\n' 'xadd x 1-1 a b' 'xadd x 5-1 c d' 'xdel x 5-1' 'xsetid x 2-1' |
		redis-cli -s s/kv.sock
	stop_server
	"$OLDER/build/kv-get" -d s --dump >old.dump
	grep '"last_id":"2-1","max_deleted_id":"5-1"' old.dump
	kv-set -d upgraded --bulk old.dump
	kv-get -d s --dump | "$OLDER/build/kv-set" -d downgraded --bulk
	for copy in upgraded downgraded; do
		assert_equal "$(kv-get -d $copy x)" '[["1-1",["a","b"]]]'
	done
}

@test "the next backup corrects the time that one by 0.6.0 claims" {
	export KV_DIR=s
	"$OLDER/build/kv-set" colour blue
	pause_at archive/000000000001.base.tmp "$OLDER/build/kv-backup" archive
	write_during_pause
	# shellcheck disable=SC2154 # write_during_pause sets it
	kv-backup --dump --at "@$written" archive | grep '"value":"blue"'
	kv-backup archive
	kv-backup --dump --at "@$written" archive | grep '"value":"green"'
}
