#!/usr/bin/env bats
# Release 0.6.0 and this one in one cluster, and on one directory.
# shellcheck disable=SC2034 # shared with the files that are loaded

# bats file_tags=full

older_version=0.6.0
older_protocol=9
bulk=yes

setup_file() {
	load older
	build_older c6c0417a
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
