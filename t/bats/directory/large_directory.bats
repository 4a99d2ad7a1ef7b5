#!/usr/bin/env bats
# On a large directory, programs and the on-demand server load only the keys that
# they touch.
# shellcheck disable=SC2016,SC2154 # for the shells that it starts; the helper
# bats file_tags=full

setup_file() {
	seq -f 'row:%06.0f	v' 150000 | kv-set -d "$BATS_FILE_TMPDIR/s" --bulk --chunk 40000
}

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/sharing
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
	cp -R "$BATS_FILE_TMPDIR/s" s
	export KV_DIR=s
}

# info NAME - of the server.
info() {
	"$tests/socket" talk unix:s/kv.sock <<<'{"op":"info"}' | jq -en "input | .. | .$1? // empty"
}

@test "a reverse scan mirrors a forward one, also past a damaged index block" {
	kv-del --prefix row:07
	kv-del row:150000
	kv-set row:000005 new
	kv-get --prefix row: | tac >expected
	kv-get --prefix row: --reverse | cmp - expected
	for index in s/*.idx; do
		printf damage | dd of="$index" bs=1 seek=500000 conv=notrunc
	done
	kv-get --prefix '' --reverse | cmp - expected
}

@test "locks, queues and statistics leave the other keys on disk" {
	kv-queue add q: first
	kv-set --ttl 0.001 gone 1
	run -1 kv-get gone
	kv-stat --json | grep '"keys":150001\b'
	hold true
	kv-queue add q: second
	run -0 kv-queue work q: cat
	assert_output firstsecond
	kv-lock other kv-del --fenced row:000001
	run -1 kv-set --if-absent row:000002 new
	assert_equal "$(info keys)" 149999
	partial=$(info index_bytes)
	seq -f 'row:%06.0f	w' 140001 160000 | kv-set --bulk
	assert_equal "$(info keys)" 159999
	[ "$(info index_bytes)" -gt $((partial + 1000000)) ]
	release
}

@test "a subscriber sees the expiry of a key that nobody has read" {
	kv-set --ttl 1 row:soon 1
	run -0 timeout 60 kv-watch --prefix row: --after 4 -n 2
	assert_line -n 1 --regexp 'expire.*row:soon'
}

@test "a subscriber gets a chunked string that nobody has read" {
	start_server
	redis-cli -p "$port" SETRANGE chunked 20000 end
	stop_server
	run -0 timeout 60 kv-watch -d s --prefix chunked --after 4 -n 1
	assert_output --regexp 'set.*chunked.*end$'
}

@test "the server's scrub finds damage in a key that nobody has read" {
	logs=(s/*.log)
	at=$(grep -abo -m 1 row:000500 "${logs[0]}")
	printf X | dd of="${logs[0]}" bs=1 seek=$((${at%%:*} + 10)) conv=notrunc
	hold true
	has_damage() { [ "$(info damaged_items)" = 1 ]; }
	eventually has_damage
	release
}

@test "the server frees the space of a large deletion while it runs" {
	head -c 20000000 /dev/zero | kv-set large -
	before=$(du -sm --exclude 'kv.ballast.*' s | cut -f 1)
	hold true
	kv-del large
	has_shrunk() { [ "$(du -sm --exclude 'kv.ballast.*' s | cut -f 1)" -lt $((before - 10)) ]; }
	eventually has_shrunk
	release
}

@test "a listing goes on across steps that load no live key" {
	seq -f 'row:%06.0f' 5 40000 | kv-del --keys-from -
	kv-watch row: --once | tail -n +2 | cut -f 3- | cmp - <(kv-get --prefix row:)
}
