#!/usr/bin/env bats
# A subscriber of a plain directory learns of the expiry of each key that it was
# given, whoever writes meanwhile.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/sharing
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
	export KV_DIR=s
	# With this many keys, an on-demand server loads only those that it needs.
	seq -f 'order:%g	1' 60000 | kv-set --bulk
}

poll() {
	kv-watch ban: --once --state seen "$@" | cut -f 2,3
}

# at SECONDS COMMAND... - runs it that much later.
at() {
	FAKETIME_DONT_FAKE_MONOTONIC=1 with_clock "+$1" "${@:2}"
}

later_poll() {
	at "$1" kv-watch ban: --once --state seen | cut -f 2,3
}

has_only_orders() {
	[ "$(kv-get --count)" = 60000 ]
}

give_and_expire() {
	poll
	seq -f 'ban:%g	spam' 600 | kv-set --bulk --ttl 0.1
	eventually has_only_orders
}

count_expiries() { grep '^expire' | sort -u | wc -l; }

@test "a poll reports each expiry once, and leaves the log alone" {
	give_and_expire
	before=$(cksum s/*.log)
	assert_equal "$(poll | count_expiries)" 600
	assert_equal "$(poll)" at
	assert_equal "$(cksum s/*.log)" "$before"
}

@test "so does one beside an on-demand server, which it does not wait for" {
	give_and_expire
	hold true
	kill -STOP "$(owner)"
	poll -t 600 >given
	kill -CONT "$(owner)"
	assert_equal "$(count_expiries <given)" 600
	release
}

# bats test_tags=full
@test "a poll reports the keys that have expired, and none that was renewed" {
	need_faketime
	kv-set ban:always x
	kv-set --ttl 1h ban:first x
	kv-set --ttl 1h ban:renewed x
	kv-set --ttl 3h ban:second x
	kv-set --ttl 1h other x
	poll
	kv-set --touch --ttl 5h ban:renewed
	assert_equal "$(later_poll 7200)" $'set\tban:renewed\nexpire\tban:first\nat'
	assert_equal "$(later_poll 7201)" at
	assert_equal "$(later_poll 14400)" $'expire\tban:second\nat'
	# It stays expired when the clock is set back.
	run -1 kv-get ban:second
}

# bats test_tags=full
@test "a cursor carries the time, also one that began with now" {
	need_faketime
	kv-set --ttl 1h ban:1 x
	cursor=$(kv-watch ban: --once --after now --json | jq -r .cursor)
	run -0 at 7200 kv-watch ban: --once --after "$cursor" --json
	assert_line --index 0 --regexp '"expire".*"ban:1"'
	run -0 at 7200 kv-watch ban: --once --after "$(jq -r '.cursor // empty' <<<"$output")"
	refute_output --partial expire
}

# bats test_tags=full
@test "a state file of 0.8.0, which has no time, misses no expiry" {
	need_faketime
	kv-set --ttl 1h ban:1 x
	poll
	IFS=$'.\t' read -r position origin _ <seen
	printf '%s.%016x\tban:\n' "$position" $((0x$origin | 1)) >seen
	kv-set ban:2 x
	assert_equal "$(later_poll 7200)" $'set\tban:2\nexpire\tban:1\nat'
}

# bats test_tags=full
@test "a writer frees expired keys whoever watches, and the poll resets" {
	need_faketime
	seq -f "ban:%0500g	spam" 20000 | kv-set --bulk --chunk 2000 --ttl 1h
	kv-set ban:always x
	poll >/dev/null
	before=$(du -sk s | cut -f 1)
	at 7200 kv-set order:1 2
	(($(du -sk s | cut -f 1) < before / 2))
	assert_equal "$(later_poll 7201)" $'reset\nset\tban:always'
	assert_equal "$(later_poll 7202)" at
}

# bats test_tags=full
@test "compaction resets no poll whose keys had not expired by then" {
	need_faketime
	kv-set --ttl 1h ban:1 x
	poll
	kv-backup archive # its marker keeps the log
	seq -f "page:%0500g	x" 20000 | kv-set --bulk --chunk 2000
	poll
	kv-backup archive
	kv-del --prefix page:
	compgen -G 's/compacted.*'
	assert_equal "$(later_poll 7200 | grep -v '^at')" $'expire\tban:1'
}

# bats test_tags=full
@test "a server's subscriber resumes with its tombstones, and then on the directory" {
	need_faketime
	kv-serve -b --port none 3>&-
	servers+=("$(owner)")
	kv-set --ttl 1h ban:late x
	poll
	seq -f 'ban:%g	spam' 600 | kv-set --bulk --ttl 0.1
	has_all() { poll >>given && [ "$(count_expiries <given)" = 600 ]; }
	eventually has_all
	kv-serve --stop
	assert_equal "$(later_poll 7200)" $'expire\tban:late\nat'
}

# bats test_tags=full
@test "a poll resets if its keys were freed without any write" {
	need_faketime
	seq -f "ban:%0500g	spam" 20000 | kv-set --bulk --chunk 2000 --ttl 1h
	kv-set ban:always x
	poll >/dev/null
	run -1 at 7200 kv-del nothing
	assert_equal "$(later_poll 7201)" $'reset\nset\tban:always'
}

# bats test_tags=full
@test "a poll from a plain number resets once when keys were freed" {
	need_faketime
	seq -f "ban:%0500g	spam" 20000 | kv-set --bulk --chunk 2000 --ttl 1h
	kv-set ban:always x
	kv-backup archive # its marker keeps the log
	after=$(kv-watch ban: --once | tail -n 1 | cut -f 1)
	at 7200 kv-set order:1 2
	run -0 at 7201 kv-watch ban: --once --after "$after"
	assert_line --index 0 --regexp 'reset$'
	run -0 at 7202 kv-watch ban: --once --after "${lines[-1]%%$'\t'*}"
	refute_output --partial reset
}

# bats test_tags=full
@test "a server that has not loaded a key keeps its time in the cursor" {
	need_faketime
	kv-set --ttl 1h ban:1 x
	poll
	kv-set --ttl 5h ban:2 x
	kv-watch ban: --state seen -n 1
	kv-serve --stop || [ $? = 1 ]
	assert_equal "$(later_poll 7200)" $'expire\tban:1\nat'
}

# bats test_tags=full
@test "a server's compaction resets no subscriber after a restart" {
	kv-serve -b --port none --history 4M 3>&-
	servers+=("$(owner)")
	seq -f "old:%0500g	x" 20000 | kv-set --bulk --chunk 1000
	for _ in {1..8}; do head -c 900000 /dev/urandom | kv-set report -; done
	kv-set --ttl 1h ban:1 x
	poll
	kv-set --touch --ttl 0.1 ban:1
	poll
	has_expired() { ! kv-get ban:1; }
	eventually has_expired
	kv-del --prefix old:
	eventually compgen -G 's/compacted.*'
	kv-serve --stop
	run -0 poll
	refute_line reset
}
