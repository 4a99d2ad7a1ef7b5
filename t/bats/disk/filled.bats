#!/usr/bin/env bats
# filled.bats - large disks that another program fills at once, with blocks or
# with inodes.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	disks=()
}

large_disks() {
	local dir

	for dir; do
		mkdir "$dir"
		mount -t tmpfs -o size=4g,nr_inodes=1000 none "$dir" 2>/dev/null ||
			skip "mounting a disk needs more rights than this has"
		disks+=("$PWD/$dir")
	done
}

clean_up() {
	[ ${#disks[@]} -eq 0 ] || umount --lazy "${disks[@]}"
}

used() {
	df -B1 --output="${2:-used}" "$1" | tr -dc 0-9
}

shrink() {
	case $1 in
	blocks) mount -o "remount,size=$(used "$2")" "$2" ;;
	inodes) mount -o "remount,nr_inodes=$(used "$2" iused)" "$2" ;;
	esac
}

# exhaust blocks|inodes - leaves none free on any disk.
exhaust() {
	local disk

	for disk in "${disks[@]}"; do
		eventually shrink "$1" "$disk"
	done
}

# put PREFIX N [OPTION...] - N values of 1000 bytes, under PREFIX0: and PREFIX1:
# in turn.
put() {
	awk -v p="$1" -v n="$2" 'BEGIN {
		for (i = 0; i < n; i++) printf "%s%d:%d\t%01000d\n", p, i % 2, i, i
	}' | kv-set --bulk "${@:3}"
}

# Writes until that is refused, and takes what it has left free.
overfill() {
	exhaust "$1"
	run ! put "$2" 99999 --chunk 20
	exhaust "$1"
}

# has_reserve MIB - the blocks are taken first, and the inodes last.
has_reserve() {
	[ -e s/kv.ballast.9 ] && [ "$(du -k s/kv.ballast.0 | cut -f 1)" -gt $(($1 * 1024)) ]
}

solo_recovers() {
	large_disks s
	start_server
	kv-set kept 1
	put a 12000 --chunk 200
	overfill "$1" ab
	kill_server
	exhaust "$1"
	start_server
	exhaust "$1"
	kv-del --prefix a
	eventually put c 3000 --chunk 200
	[ "$(kv-get kept)" = 1 ]
	stop_server
	kv-serve --check -d s
}

# cluster_recovers blocks|inodes MODE
cluster_recovers() {
	local node stored

	large_disks n1 n2 n3
	start_cluster 3 --mode "$2"
	export KV_ADDR=127.0.0.1:${ports[n1]}
	kv-set kept 1
	put a 12000 --chunk 200
	overfill "$1" ab
	stored=$(sed -n 's/.*the first \([0-9]*\) records.*/\1/p' <<<"$output")
	touch unknown
	# A masterless write of unknown outcome may take effect at any time.
	[ "$2/$status" != masterless/75 ] ||
		seq "${stored:?}" $((stored + 19)) |
		awk '{ print "ab" $1 % 2 ":" $1 }' >unknown
	for node in n1 n2 n3; do
		kill_node $node
	done
	exhaust "$1"
	for node in n1 n2 n3; do
		start_node $node --mode "$2"
	done
	eventually kv-get kept
	exhaust "$1"
	eventually kv-del --chunk 1000 --prefix a
	eventually put c 2000 --chunk 200
	kv-get --prefix a >left || [ $? = 1 ]
	run -1 grep -vxFf unknown <(cut -f 1 left)
}

@test "solo: restarts without free blocks, and deleting frees some" {
	solo_recovers blocks
}

@test "solo: restarts without free inodes, and deleting frees some" {
	solo_recovers inodes
}

@test "Raft: restarts without free blocks, and deleting frees some" {
	cluster_recovers blocks raft
}

@test "Raft: restarts without free inodes, and deleting frees some" {
	cluster_recovers inodes raft
}

@test "masterless: restarts without free blocks, and deleting frees some" {
	cluster_recovers blocks masterless
}

@test "masterless: restarts without free inodes, and deleting frees some" {
	cluster_recovers inodes masterless
}

@test "small segments are merged when inodes run out" {
	large_disks s
	start_server
	put a 700
	eventually has_reserve 8
	mount -o "remount,nr_inodes=$(($(used s iused) + 10))" s
	for i in {1..40}; do
		eventually put "kept$i:" 10
		eventually put a 700
	done
	[ "$(kv-get --count --prefix kept)" = 400 ]
}

# has_deleted NODE KEY
has_deleted() {
	kv-get -a "127.0.0.1:${ports[$1]}" --stale-ok "$2" >/dev/null
	[ $? = 1 ]
}

@test "a small cluster elects one leader after another on full disks" {
	large_disks n1 n2 n3
	start_cluster 3
	export KV_ADDR=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]}
	put a 8
	for i in 0 2 4 6; do
		leader=$(leader_of n1)
		kill_node "$leader"
		exhaust blocks
		eventually kv-get "a0:$i"
		kv-del "a0:$i"
		start_node "$leader"
		eventually has_deleted "$leader" "a0:$i"
	done
}

@test "deleting half of the active segment frees its space" {
	large_disks s
	start_server
	put a 24000
	eventually has_reserve 30
	overfill blocks a0:b
	kv-del --prefix a0:
	eventually put c 3000 --chunk 200
	[ "$(kv-get --count --prefix a1:)" = 12000 ]
}

@test "a store of one segment takes writes again after it was emptied" {
	large_disks s
	start_server
	put a 700 --chunk 10
	eventually has_reserve 8
	overfill blocks ab
	kv-del --prefix a
	eventually put c 700 --chunk 10
}

@test "deleting frees space without a server" {
	large_disks s
	put a 12000 --chunk 200 -d s
	exhaust blocks
	kv-del -d s --prefix a
	put c 3000 --chunk 200 -d s
}

@test "a store that no server has opened is served without free inodes" {
	large_disks s
	put a 3000 --chunk 200 -d s
	exhaust inodes
	kv-serve -b -d s --port 0 3>&-
	servers+=("$(head -n 1 s/lock)")
	kv-del -d s a0:0
	kv-serve --stop -d s
}

@test "a small store stays small, and one write makes no ballast" {
	large_disks s
	kv-set -d s k v
	[ ! -e s/kv.ballast.0 ]
	start_server
	eventually test -e s/kv.ballast.9
	[ "$(used s)" -lt 1500000 ]
}
