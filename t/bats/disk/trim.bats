#!/usr/bin/env bats
# trim.bats - a segment takes the disk space that it needs.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	(($(df -k --output=avail . | tail -n 1) > 2 << 20)) ||
		skip 'less than 2 GiB are free'
	fallocate -l 1M probe || skip 'no preallocation here'
	(($(kib probe) >= 1024)) || skip 'preallocation takes no space here'
	fallocate -p -l 1M probe || skip 'no holes here'
}

kib() { du -skc "$@" | awk 'END { print $1 }'; }

# Records of 100 KiB.
records() {
	seq "$1" | awk -v v="$(printf '%0102400d' 7)" '{ printf "k%03d\t%s\n", $1, v }'
}

# The next segment gets a file of 8 MiB.
leave_spare() {
	kv-set -d s --create
	truncate -s 8M s/spare.0000000000000009
}

@test "a large record gets a segment of its size, which the next writer leaves" {
	records 45 | kv-set -d s --bulk
	(($(kib --apparent-size s/*.log) < 4700))
	kv-set -d s a b
	logs=(s/*.log)
	[ "${#logs[@]}" = 2 ]
}

@test "a sealed segment gives back its unused end" {
	leave_spare
	records 90 | kv-set -d s --bulk --chunk 45
	(($(kib --apparent-size s/*.log) > 12000))
	(($(kib s/*.log) < 9400))
	cmp <(kv-get -d s -p k) <(records 90)
	kv-serve --check -d s
}

@test "so does a large segment that its writer leaves, and kv-stat knows" {
	leave_spare
	records 11 | kv-set -d s --bulk
	(($(kib s) < 2000))
	(($(kv-stat -d s --json | grep -oP '"disk_bytes":\K\d+') < 2000000))
	kv-set -d s a b
	cmp <(kv-get -d s -p k) <(records 11)
	kv-serve --check -d s
}

@test "an import leaves the ballast that its indexed segments need" {
	records 90 | kv-set -d s --bulk --chunk 45
	(($(kib s/kv.ballast.*) > 256))
	(($(kib s/kv.ballast.*) < 1000))
}

@test "a program without a server leaves no large spare" {
	kv-set -d s a b
	leave_spare
	kv-set -d s a c
	[ ! -e s/spare.0000000000000009 ]
}

@test "a spare with a hole gets its blocks" {
	kv-set -d s a b
	truncate -s 1M s/spare.0000000000000009
	kv-set -d s a c
	(($(kib s/spare.0000000000000009) >= 1024))
}
