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
	seq -f 'order:%g	1' 60000 | kv-set --bulk
}

poll() {
	kv-watch ban: --once --state seen "$@" | cut -f 2,3
}

# The watcher gets 600 keys, which then expire unread.
give_and_expire() {
	poll
	seq -f 'ban:%g	spam' 600 | kv-set --bulk --ttl 0.1
	poll >given
	eventually has_only_orders
}

has_only_orders() {
	[ "$(kv-get --count)" = 60000 ]
}

reports_all() {
	poll >>given
	[ "$(grep -c '^expire' given)" = 600 ]
}

@test "an on-demand server logs the expiries that a poll needs" {
	give_and_expire
	hold true
	eventually reports_all
	release
}

@test "so does one that started before the first poll, which does not wait for it" {
	poll
	seq -f 'ban:%g	spam' 600 | kv-set --bulk --ttl 0.1
	hold true
	kill -STOP "$(owner)"
	poll -t 600 >given
	kill -CONT "$(owner)"
	eventually reports_all
	release
}

@test "a poll leaves the log alone" {
	give_and_expire
	before=$(cksum s/*.log)
	assert_equal "$(poll)" at
	assert_equal "$(cksum s/*.log)" "$before"
}

# bats test_tags=full
@test "a writer that frees many expired keys resets no poll that had caught up" {
	seq -f "ban:%0500g	spam" 20000 | kv-set --bulk --chunk 2000 --ttl 2
	[ "$(poll | grep -c '^set')" = 20000 ] || skip 'the keys expired before the poll'
	eventually has_only_orders
	eventually is_freed
	for n in 1 2 3; do kv-set order:$n 4; done
	poll | cut -f 1 | sort -u >events
	run -1 grep reset events
	grep expire events
}

# bats test_tags=full
@test "nor does it leave a gap in a backup, and its tombstones go later" {
	kv-set --ttl 1h ban:first x
	poll
	seq -f "page:%04000g	v" 18000 | kv-set --bulk --chunk 6000 --ttl 0.1
	kv-del ban:first
	kv-backup archive
	eventually is_freed
	for n in 1 2 3; do kv-set order:$n 4; done
	run -0 kv-backup archive
	assert_output ''
	for n in 1 2 3 4 5 6; do
		head -c 3000000 /dev/urandom | kv-set order:1 -
		kv-backup archive
	done
	(($(du -sm s | cut -f 1) < 40))
}

# bats test_tags=full
@test "a backup of the expiries resets no poll, and the log is not kept for ever" {
	value=$(printf %04000d 0)
	kv-set --ttl 1h ban:first x
	poll
	kv-backup archive
	for n in 1 2 3; do
		seq -f "ban:$n:%g	$value" 1200 | kv-set --bulk --ttl 1
		poll >>events
		eventually has_only_first
		eventually is_freed
		kv-backup archive
	done
	run -1 grep ^reset events
	for n in {1..12}; do
		seq -f "ban:%g	$value" 1200 | kv-set --bulk --ttl 1h
		kv-backup archive
	done
	(($(du -sm s | cut -f 1) < 40))
}

has_only_first() {
	[ "$(kv-get --count)" = 60001 ]
}

is_freed() {
	kv-set order:1 3 || return
	! compgen -G 's/survey.*'
}
