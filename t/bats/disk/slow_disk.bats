#!/usr/bin/env bats
# On a slow disk syncs overlap, and still no acknowledged write is lost.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	load ../support/faulty_disk
	cd "$BATS_TEST_TMPDIR" || exit
	case $(stat -f -c %T .) in
	ext2/ext3 | xfs | btrfs) ;;
	*) skip 'syncs do not overlap on this file system' ;;
	esac
	build_faulty_disk
	loads=0
}

clean_up() {
	! mountpoint -q m || umount -l m
}

# Stores 2000 new keys through $port, and fails unless all are acknowledged.
load_keys() {
	loads=$((loads + 1))
	seq 2000 | awk -v n=$loads '{ printf "SET %d:%d %01000d\r\n", n, $1, $1 }' |
		redis-cli -p "$port" --pipe >pipe.out
	grep -q 'errors: 0, replies: 2000' pipe.out
}

load_overlaps() {
	load_keys || exit
	[ -e "$1.overlap" ]
}

assert_all_keys() {
	assert_equal "$(kv-get --count)" $((loads * 2000))
	assert_equal "$(kv-get "$loads:2000")" "$(printf %01000d 2000)"
}

overlap_fail_and_crash() {
	printf '%5s' '' >s.slow
	on_disk s start_server "$@"
	eventually load_overlaps s
	touch s.lost
	load_keys
	[ ! -e s.lost ]
	kill_server
	start_server
	assert_all_keys
}

@test "overlapping syncs survive a failed one, and a crash" {
	overlap_fail_and_crash
}

@test "so they do with two event loops" {
	overlap_fail_and_crash --threads 2
}

@test "they survive a power cut on ext4" {
	[ "$(id -u)" -eq 0 ] || skip "only root can mount"
	command -v mkfs.ext4 || skip "mkfs.ext4 is not installed"
	truncate -s 2G image # with less, the disk is tight and nothing overlaps
	mkfs.ext4 -q image
	mkdir m
	mount -o loop image m || skip "cannot mount ext4 on a loop device"
	mkdir m/store
	ln -s m/store "$store"
	printf '%5s' '' >s.slow
	on_disk s start_server
	eventually load_overlaps s
	kill_server
	cp --sparse=always image crashed # lacks what is only in the page cache
	eventually umount m
	mount -o loop crashed m
	start_server
	assert_all_keys
}

@test "with --sync-thread always, one sync runs at a time" {
	printf '%5s' '' >s.slow
	on_disk s start_server --sync-thread always
	load_keys
	load_keys
	[ ! -e s.overlap ]
	assert_all_keys
}

@test "they overlap on Raft nodes, which keep all writes when the leader dies" {
	local leader

	printf '%5s' '' | tee n1.slow n2.slow >n3.slow
	start_faulty_cluster
	leader=$(leader_of n1)
	port=${ports[$leader]}
	eventually load_overlaps "$leader"
	kill_node "$leader"
	export KV_ADDR=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]},127.0.0.1:${ports[n3]}
	eventually kv-set awaited 2
	kv-del awaited
	assert_all_keys
}

@test "a Raft write that begins a segment outlasts its several slow syncs" {
	start_faulty_cluster
	export KV_ADDR=${members//n[1-9]=/}
	seq -f 'row:%050g	v' 30000 >rows
	for node in n1 n2 n3; do printf '%2500s' '' >$node.slow; done
	kv-set --bulk rows
	rm n?.slow
	assert_equal "$(kv-get --count --prefix row:)" 30000
}
