#!/usr/bin/env bats
# A subscriber of a plain directory learns of the expiry of each key that it was
# given, whoever writes meanwhile.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load helper
	load waits
	load sharing
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
	export KV_DIR=s
	# With this many keys, an on-demand server loads only those that it needs.
	seq -f 'order:%g	1' 12000 | kv-set --bulk
}

poll() {
	kv-watch ban: --once --state seen "$@" | cut -f 2,3
}

# give_and_expire N - the watcher gets so many keys, which then expire unread.
give_and_expire() {
	poll
	seq -f 'ban:%g	spam' "$1" | kv-set --bulk --ttl 0.3
	poll >given
	assert_equal "$(grep -c '^set' given)" "$1"
	eventually has_only_orders
}

has_only_orders() {
	[ "$(kv-get --count)" = 12000 ]
}

@test "a poll reports each expiry once, without a reset" {
	give_and_expire 600
	poll | cat given - >all
	assert_equal "$(grep -c '^expire' all)" 600
	run -1 grep reset all
	assert_equal "$(poll)" at
}

@test "so it does beside an on-demand server, and does not wait for that" {
	give_and_expire 1
	hold true
	kill -STOP "$(owner)"
	poll -t 600 >>given
	kill -CONT "$(owner)"
	eventually reports_expiry
	release
}

reports_expiry() {
	poll >>given
	grep -q '^expire.ban:1' given
}

@test "a poll does not wait for a writer" {
	give_and_expire 1
	begin_import
	poll -t 600 >>given
	end_import
	reports_expiry
}

# More than a writer logs by itself in one request.
@test "one poll reports thousands of expiries" {
	kv-set --ttl 1h ban:0 spam
	poll
	kv-del ban:0
	seq -f 'ban:%g	spam' 3000 | kv-set --bulk --ttl 0.3
	eventually has_only_orders
	assert_equal "$(poll | grep -c '^expire')" 3000
}
