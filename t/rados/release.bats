#!/usr/bin/env bats
# What earlier releases stored in Ceph opens whole, and front ends of the last
# release work beside those of this one.
# shellcheck disable=SC2034,SC2154 # the helpers set and read variables

setup_file() {
	load ../releases/older
	build_older
}

setup() {
	load ../bats/support/helper
	load ../releases/older
	load front_ends
	cd "$BATS_TEST_TMPDIR" || exit
}

# import_store RELEASE NAME - chooses a store that a front end of that release has
# written. The fixture has "rados export" of it, and its records in NAME.tsv.
import_store() {
	tar -xf "$source_dir/t/releases/$1-ceph.tar.gz"
	namespace=$2 pool=$KV_TEST_POOL/$2
	objects import "$2.rados"
}

copies() {
	local object

	for object in $(objects ls | grep '^kv\.[0-9a-f]*\.[01]$'); do
		objects listomapkeys "$object"
	done | grep -ac kv:lock:
}

has_no_strays() { [ "$(copies)" = 8 ]; }

@test "a store of layout 1 opens whole, and gets a log" {
	import_store 9ea31c7 plain
	start_server
	dump | cmp - plain.tsv
	kv-watch --once | tail -n +2 | cut -f 3- | cmp - plain.tsv
}

# A later front end stored eight locks and 20 keys of database 3. Then the one of
# 0.2.0 split the buckets, which copied each lock to both halves.
@test "locks and numbered databases are whole after splits by 0.2.0" {
	import_store 9ea31c7 split
	[ "$(copies)" -gt 8 ]
	without_log start_server
	dump | cmp - split.tsv
	[ "$(kv-get --db 3 --count)" = 20 ]
	[ "$(redis-cli -p "$port" dbsize)" = 200 ]
	kv-lock --list | cmp - split.locks
	while read -r name _; do
		run -1 kv-lock -n "$name" true
	done <split.locks
	talk '{"op":"unlock","key":"a","value":"me"}'
	kv-lock --list | cmp - <(tail -n +2 split.locks)
	talk '{"op":"lock","key":"a","value":"me","ttl":600}'
	store=t without_log start_server --rados "$pool-s" --sweep 1
	eventually has_no_strays
}

@test "a store of layout 3 opens whole, and its dead letter runs again" {
	import_store 1a280250 jobs
	start_server
	dump | cmp - jobs.tsv
	kv-queue retry '{q}:job:'
	run -0 kv-queue work --results '{q}:done:' --arg '{q}:job:' echo
	assert_output bad
	assert_equal "$(kv-get -v -p '{q}:done:' | jq .status | xargs)" '0 0'
}

@test "front ends of the last release and this one share keys, jobs and results" {
	need_older
	PATH=$OLDER/build:$PATH store=old start_server --rados "$pool-s"
	numbers 100 | kv-set --bulk --per-tag
	head -c 100000 /dev/zero | tr '\0' x | kv-set large -
	printf '%s\n' good bad | kv-queue add --lines '{q}:job:'
	run -1 kv-queue work --tries 1 --results '{q}:done:' '{q}:job:' grep -q good
	dump >before
	start_server
	dump | cmp - before
	kv-queue retry '{q}:job:'
	kv-queue work --results '{q}:done:' '{q}:job:' true
	assert_equal "$(kv-get -d old -v -p '{q}:done:' | jq .status | xargs)" '0 0'
	dump -d old | cmp - <(dump)
}
