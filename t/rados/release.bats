#!/usr/bin/env bats
# Front ends of release 0.2.0 beside this one.
# shellcheck disable=SC2154 # the helper sets variables

setup_file() {
	load ../releases/older
	build_older 9ea31c7
}

setup() {
	load ../bats/support/helper
	load ../releases/older
	load front_ends
	cd "$BATS_TEST_TMPDIR" || exit
	need_older
}

# start_older [OPTION...] - in the directory "old".
start_older() {
	PATH=$OLDER/build:$PATH store=old without_log start_server \
		--rados "$pool-s" "$@"
}

has_split() { [ "$(KV_ADDR=unix:old/kv.sock server_info splits)" -ge 3 ]; }

copies() {
	local object

	for object in $(objects ls | grep '^kv\.[0-9a-f]*\.[01]$'); do
		objects listomapkeys "$object"
	done | grep -ac kv:lock:
}

has_no_strays() { [ "$(copies)" = 8 ]; }

@test "a store of the older release opens whole, and gets a log" {
	start_older
	numbers 100 | kv-set --bulk --per-tag
	head -c 100000 /dev/zero | tr '\0' x | kv-set large -
	dump >before
	stop_server
	start_server
	dump | cmp - before
	kv-watch --once | tail -n +2 | cut -f 3- | cmp - before
}

@test "an older front end cannot write past the log, or start" {
	start_older
	kv-set k old
	start_server
	for key in k $(seq 30); do
		run -65 kv-set -d old "$key" unlogged
	done
	[ "$(dump)" = $'k\told' ]
	PATH=$OLDER/build:$PATH run ! kv-serve --port 0 --rados "$pool-s"
	assert_output --partial 'needs a newer release'
}

@test "numbered databases stay whole while an older front end splits the buckets" {
	start_older --buckets 1 --bucket-keys 24
	without_log start_server
	numbers 20 | kv-set --db 3 --bulk --per-tag
	numbers 200 | kv-set -d old --bulk --per-tag
	eventually has_split
	[ "$(kv-get --db 3 --count)" = 20 ]
	[ "$(redis-cli -p "$port" dbsize)" = 200 ]
}

@test "locks hold while an older front end splits the buckets" {
	start_older --buckets 1 --bucket-keys 24
	without_log start_server
	for name in a b c d '{e}1' '{f}1' '{g}1' '{h}1'; do
		talk "{\"op\":\"lock\",\"key\":\"$name\",\"value\":\"me\",\"ttl\":600}"
	done
	kv-lock --list >before
	numbers 200 | kv-set -d old --bulk --per-tag
	eventually has_split
	[ "$(kv-get -d old --count)" = 200 ]
	kv-lock --list | cmp - before
	while read -r name _; do
		run -1 kv-lock -n "$name" true
	done <before
	talk '{"op":"unlock","key":"a","value":"me"}'
	kv-lock --list | cmp - <(tail -n +2 before)
	talk '{"op":"lock","key":"a","value":"me","ttl":600}'
	store=t without_log start_server --rados "$pool-s" --sweep 1
	eventually has_no_strays
}
