#!/usr/bin/env bats
# backup_space.bats - an archive's locks, and pruning on a full disk.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	mkdir spool disk
}

clean_up() {
	[ -z "${mounted:-}" ] || umount "$BATS_TEST_TMPDIR/disk"
}

small_disk() {
	mount -t tmpfs -o "size=2m,nr_inodes=32" none disk 2>/dev/null ||
		skip 'mounting a small disk needs root'
	mounted=1
}

need_durable_spool() {
	[ "$(stat -f -c %T spool)" != tmpfs ] || skip "$PWD is in memory"
	export TMPDIR=$PWD/spool
}

fill_disk() {
	run -1 dd if=/dev/zero of=disk/filler bs=4k status=none
}

write_and_back_up() {
	head -c 300000 /dev/urandom | kv-set -d s k -
	kv-backup -d s "$@" disk/archive
}

is_current() {
	kv-backup --verify disk/archive
	cmp <(kv-backup --dump disk/archive) <(kv-get -d s --dump)
}

@test "changes are merged into a new base on a full disk" {
	need_durable_spool
	small_disk
	for _ in 1 2 3; do
		write_and_back_up
	done
	fill_disk
	TMPDIR=disk run -74 kv-backup --prune --keep 0s disk/archive
	assert_output --partial 'set TMPDIR'
	is_current
	run -0 kv-backup --prune --keep 0s disk/archive
	assert_output ''
	[ "$(du -sk disk/archive | cut -f 1)" -lt 400 ]
	[ -z "$(ls spool)" ]
	is_current
}

@test "older bases are removed when not even an empty file can be created" {
	small_disk
	write_and_back_up
	write_and_back_up --base
	# If the second changed meanwhile, an empty file follows, to be merged.
	rm -f disk/archive/{lock,000000000003.changes}
	run -1 touch disk/{1..32}
	kv-backup --prune --keep 0s disk/archive
	[ ! -e disk/archive/000000000001.base ]
	is_current
}

@test "a backup with --keep prunes a full disk and continues" {
	need_durable_spool
	small_disk
	for _ in 1 2 3; do
		write_and_back_up
	done
	fill_disk
	write_and_back_up --keep 0s
	is_current
}

@test "a base that an interrupted pruning left in TMPDIR is read, then fetched" {
	write_and_back_up
	write_and_back_up
	cp -a disk/archive pruned
	kv-backup --prune --keep 0s pruned
	base=$(basename pruned/*.base)
	staged=$PWD/spool/kv-backup.abcdef
	ln -s "$staged/$base" disk/archive
	kv-backup --prune --keep 1d disk/archive
	is_current
	mkdir "$staged"
	cp "pruned/$base" "$staged"
	ln -s "$staged/$base" disk/archive
	is_current
	run -74 prlimit --fsize=100000 env --ignore-signal=XFSZ kv-backup -d s disk/archive
	assert_output --partial "the archive needs '$staged/$base'"
	is_current
	kv-backup -d s disk/archive
	[ ! -e disk/archive/000000000001.base ]
	[ -z "$(ls spool)" ]
	is_current
}

# Another directory with the same lock file stands for another host's view.
# bats test_tags=full
@test "the lock file alone excludes a writer and holds back pruning" {
	start_server
	head -c 1000000 /dev/urandom | kv-set a -
	kv-backup here
	kv-set b 1
	kv-backup here
	cp -al here there
	kv-backup --follow --interval 0.1 here 3>&- &
	backup=$!
	servers+=("$backup")
	kv-set c 1
	eventually kv-backup --log c here
	run -75 kv-backup there
	kill -TERM $backup
	reap $backup

	exec {fd}< <(kv-backup --dump here 3>&-)
	read -r -u "$fd"
	kv-backup --prune --keep 0s there
	[ -e there/000000000001.base ]
	cat <&"$fd" >/dev/null
	wait $!
	kv-backup --prune --keep 0s there
	[ ! -e there/000000000001.base ]
}

@test "a backup that fails gives up no history" {
	overwrite() {
		for _ in {1..12}; do head -c 900000 /dev/urandom | kv-set -d s report -; done
	}
	small_disk
	mount -o remount,size=40m disk
	kv-set -d s price 1
	kv-backup -d s disk/archive
	kv-set -d s price monday
	overwrite
	fill_disk
	truncate -s -200K disk/filler
	run -74 kv-backup -d s disk/archive
	rm disk/filler
	kv-set -d s price tuesday
	overwrite
	run -0 kv-backup -d s disk/archive
	assert_output ''
	assert_equal "$(kv-backup --log price disk/archive | cut -f 4 | xargs)" '1 monday tuesday'
}

@test "each backup that succeeds advances the store's mark" {
	kv-set -d s price 1
	kv-backup -d s archive
	first=$(echo s/backup.*)
	kv-set -d s price 2
	kv-backup -d s archive
	[[ $(echo s/backup.*) > $first ]]
}
