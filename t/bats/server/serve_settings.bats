#!/usr/bin/env bats
# A server saves --stem and --compress before it reports that it is ready.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	kv-set -d s list 'tomatoes and eggs'
}

# Kills the server at its first wait for events, before any background work.
start_and_die() {
	strace -o trace true || skip 'cannot trace here'
	run -137 timeout 120 strace -o trace -e inject='/^epoll_p?wait':signal=KILL \
		kv-serve -d s --port none --ready-fd 9 "$@" 9>ready
	[ -s ready ]
}

compresses() {
	start_server
	kv-stat --json | jq -r '.. | .compress? // empty'
	stop_server
}

@test "a server that is ready has saved --stem" {
	start_and_die --stem english
	assert_equal "$(kv-search -d s tomato)" list
	start_and_die
	assert_equal "$(kv-search -d s tomato)" list
	start_and_die --stem none
	run -1 kv-search -d s tomato
}

@test "a server that is ready has saved --compress" {
	start_and_die --compress
	compresses >on
	start_and_die --no-compress
	compresses >off
	assert_equal "$(cat on) $(cat off)" '1 0'
}

@test "a server that fails to start changes no setting" {
	run ! kv-serve -d s --port none --socket missing/socket --stem english
	run -1 kv-search -d s tomato
}
