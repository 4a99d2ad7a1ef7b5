#!/usr/bin/env bats
# volumes.bats - stores on volumes of their own: fresh ones, ones under a parent
# that cannot be read, full copy-on-write ones, and full ones with damage.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

disks=()

clean_up() {
	local disk end=$((SECONDS + 10))

	[ ! -d up ] || chmod 755 up
	for disk in "${disks[@]}"; do
		until umount "$disk"; do # a server may not be quite gone
			[ $SECONDS -lt $end ] || return
		done
	done
}

# mount_at DIR ARGUMENT... - until the test ends.
mount_at() {
	mkdir "$1"
	mount "${@:2}" "$1" 2>/dev/null || skip "cannot mount that here"
	disks+=("$PWD/$1")
}

# volume TYPE [MKFS_OPTION...] - a new file system at disk/.
volume() {
	truncate -s 320M image
	"mkfs.$1" -q "${@:2}" image >/dev/null 2>&1 || skip "needs mkfs.$1"
	mount_at disk -o loop image
}

# fill_up DIR
fill_up() {
	local size

	for size in 64M 1M 4K; do
		while fallocate -l $size "$1/junk.$((++junk))" 2>/dev/null; do :; done
	done
	cat /dev/zero >>"$1/junk.1" 2>/dev/null || true
}

# Runs a command that file permissions apply to, also as root.
unprivileged() {
	if [ "$(id -u)" = 0 ]; then
		setpriv --bounding-set -dac_override,-dac_read_search "$@"
	else
		"$@"
	fi
}

@test "a fresh volume counts as an empty directory" {
	unprivileged true || skip "cannot drop capabilities"
	mkdir -p {a,b}/{lost+found,.snapshot}
	touch a/aquota.user
	chmod 0 a/lost+found
	unprivileged kv-set -d a k v
	chmod 700 a/lost+found
	kv-serve --salvage -d a --to b
	[ "$(kv-get -d b k)" = v ]
}

@test "a file that is in the way is named, as text" {
	mkdir -p a/lost+found
	touch a/$'notes\e'
	run -69 kv-set -d a k v
	assert_output --partial "such as 'notes\\033'"
	plan_cluster 1
	run -2 kv-cluster start -d a -n 1 --port "${ports[n1]}"
	assert_output --partial "it contains 'notes\\033'"
}

@test "a store is created under a parent that cannot be read" {
	unprivileged true || skip "cannot drop capabilities"
	mkdir -p up/store
	chmod 311 up
	unprivileged kv-set -d up/store k v
	unprivileged kv-set -d up/new k v
	[ "$(kv-get -d up/store k)" = v ]
}

@test "a new store on btrfs is NOCOW" {
	volume btrfs
	kv-set -d disk/s k v
	run -0 lsattr disk/s/0000000000000001.log
	assert_output --regexp '^[^ ]*C'
}

@test "a full XFS with a reflink copy takes deletions, and recovers" {
	volume xfs
	store=disk/s start_server
	kv-set a 1
	set_deadline
	until [ -e disk/s/kv.ballast.9 ]; do check_deadline; done
	cp -a --reflink=always disk/s disk/copy || skip "no reflinks"
	fill_up disk
	run -74 kv-set b - < <(head -c 900000 /dev/urandom)
	[ "$(server_info full)" = 1 ]
	[ "$(server_info read_only)" = 0 ]
	kv-del a
	rm disk/junk.*
	set_deadline
	until kv-set c 1; do check_deadline; done
	store=disk/s restart_server
	[ "$(kv-get --count)" = 1 ]
}

# put PREFIX N - values of 1000 bytes.
put() {
	seq "$2" | awk -v p="$1" '{ printf "%s%d\t%01000d\n", p, $1, $1 }' |
		kv-set --bulk --chunk 200
}

@test "root writes again after deleting on an ext4 without reserved blocks left" {
	volume ext4 -m 20
	store=disk/s start_server
	put a 12000
	fill_up disk
	run -74 put ab 99999
	kv-del --prefix a
	eventually put c 3000
}

@test "btrfs gets back the blocks that are cut off the ballast" {
	volume btrfs
	store=disk/s start_server
	put a 3000
	eventually test -e disk/s/kv.ballast.9
	store=disk/s stop_server
	truncate -s 128K disk/s/kv.ballast.0
	sync -f disk
	used=$(btrfs filesystem df -b disk | sed -n 's/^Data.*used=//p')
	[ $((used / 1024 - $(du -sk disk | cut -f 1))) -lt 256 ]
}

@test "a server starts on a full XFS, and leaves no stale pid file" {
	volume xfs
	store=disk/s start_server
	kv-set a 1
	kv-set b - < <(head -c 2000000 /dev/urandom)
	set_deadline
	until compgen -G 'disk/s/*spare*'; do check_deadline; done
	store=disk/s stop_server
	echo 1 >disk/s/kv-serve.pid
	fill_up disk
	kv-serve -b -d disk/s --port none
	servers+=("$(head -n 1 disk/s/lock)")
	[ "$(kv-get -d disk/s a)" = 1 ]
	run ! grep -qsx 1 disk/s/kv-serve.pid
}

# starts_damaged [OPTION...] - of the cluster.
starts_damaged() {
	mount_at n1 -t tmpfs -o size=8m none
	start_cluster 3 "$@"
	KV_ADDR=127.0.0.1:${ports[n1]} kv-set --timeout 20 k v
	set_deadline
	until [ -e n1/0000000000000001.log ]; do check_deadline; done
	kill_node n1
	printf XXXXXXXX | dd of=n1/kv.format conv=notrunc seek=14 bs=1
	fill_up n1
	start_node n1 "$@"
	[ -e n1/damaged-1/0000000000000001.log ]
	mount -o remount,size=32m n1
	await_info n1 state ok
	[ "$(KV_ADDR=127.0.0.1:${ports[n1]} kv-get --timeout 20 k)" = v ]
}

@test "a Raft node with damage starts on a full disk" {
	starts_damaged
}

@test "a masterless node with damage starts on a full disk" {
	starts_damaged --mode masterless
}

@test "a solo server with a damaged value starts on a full disk" {
	mount_at disk -t tmpfs -o size=8m none
	kv-set -d disk/s bad precious
	kv-set -d disk/s good 1
	file=disk/s/0000000000000001.log
	at=$(grep -abo precious $file | cut -d: -f1)
	printf X | dd of=$file conv=notrunc seek="$at" bs=1
	fill_up disk
	kv-serve -b -d disk/s --port none
	servers+=("$(head -n 1 disk/s/lock)")
	[ "$(kv-get -d disk/s good)" = 1 ]
	kv-del -d disk/s bad
}
