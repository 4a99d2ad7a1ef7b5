# snapshots.bats - copies of a node that keep its inode numbers, on real file
# systems.
# shellcheck disable=SC2154 # the helper sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	port=$("$tests/socket" free 1)
	(umask 077 && head -c 32 /dev/urandom | base64 >secret)
	mode=raft
}

clean_up() {
	[ ! -e m/n/kv-serve.pid ] || flock -n m/n true || down KILL
	! mountpoint -q m || umount -l m
}

# mount_new TYPE [MKFS_OPTION...] - on m.
mount_new() {
	[ "$(id -u)" -eq 0 ] || skip "only root can mount"
	command -v "mkfs.$1" || skip "mkfs.$1 is not installed"
	truncate -s 320M image
	"mkfs.$1" -q "${@:2}" image
	mkdir m
	mount -o loop image m || skip "cannot mount $1 on a loop device"
}

up() {
	kv-serve -b -d m/n --mode "$mode" --node n1 --secret-file secret \
		--members "n1=127.0.0.1:$port" 2>log 3>&-
}

down() {
	kill "-${1:-TERM}" "$(cat m/n/kv-serve.pid)"
	flock -w 60 m/n true
}

# write VALUE [SIGNAL] - one run of a node that must be sound.
write() {
	up
	kv-set -d m/n --timeout 60 k "$1"
	down "${2:-TERM}"
}

assert_copy() {
	up
	grep 'restored from a backup' log
	down
}

# Continues with only what has reached the disk.
cut_power() {
	cp --sparse=always image crashed
	eventually umount m
	mount -o loop crashed m
}

restore_snapshot() {
	mount_new btrfs
	btrfs subvolume create m/n
	write old
	btrfs subvolume snapshot m/n m/backup
	write new
	mv m/n m/gone
	mv m/backup m/n
	assert_copy
	kv-serve --moved -d m/n
	write accepted
}

@test "a btrfs snapshot of a node is a copy" {
	restore_snapshot
}

@test "a btrfs snapshot of a masterless node is a copy" {
	mode=masterless
	restore_snapshot
}

@test "without birth times, a backup restored over a node is a copy" {
	mount_new ext4 -I 128
	for runs in 1 2 3; do
		rm -rf m/n backup
		write old
		cp -a m/n backup
		for _ in $(seq $runs); do write new; done
		for file in m/n/*; do
			[ -e "backup/${file##*/}" ] || rm "$file"
		done
		cp -a backup/. m/n
		assert_copy
	done
}

@test "on btrfs a node stays sound after a power cut" {
	mount_new btrfs
	write before KILL
	cut_power
	write after
}

@test "without birth times a node stays sound after a power cut" {
	mount_new ext4 -I 128
	write before KILL
	cut_power
	write after
}
