# get_pipe.bats - keys that expire while "kv-get -" reads a pipe.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
	kv-set colour blue
}

is_missing() { ! kv-get "$1"; }

# More than a pipe holds, so kv-get has answered the earlier keys by the end.
padding() { yes "$(printf 'x%.0s' {1..100})" | head -n 4000; }

# bats test_tags=full
@test "a key that expires meanwhile is missing, unless it was renewed" {
	kv-set --ttl 1 renewed old
	kv-set --ttl 1 ended old
	{
		echo renewed
		padding
		kv-set --ttl 600 renewed new
		kv-set colour green
		eventually is_missing ended >/dev/null
		printf '%s\n' ended renewed colour
	} | kv-get - | cat >got
	[ "$(head -n 1 got)" = $'renewed\told' ] || skip 'the keys expired before kv-get began'
	# Other keys still come from the first snapshot.
	assert_equal "$(tail -n +2 got)" $'renewed\tnew\ncolour\tblue'
}

# bats test_tags=full
@test "a renewed key is missing once it has expired again" {
	kv-set --ttl 1 session old
	kv-set --ttl 1 clock 1
	{
		padding
		kv-set --ttl 2.5 session new
		eventually is_missing clock >/dev/null
		echo session
		padding
		eventually is_missing session >/dev/null
		printf '%s\n' colour session
	} | kv-get - | cat >got
	assert_equal "$(tail -n 1 got)" $'colour\tblue'
}

# bats test_tags=full
@test "without a later snapshot, the first one answers" {
	kv-set --ttl 1 session old
	{
		echo session
		padding
		eventually is_missing session >/dev/null
		mv s moved
		printf '%s\n' session colour
	} | kv-get - | cat >got
	[ "$(head -n 1 got)" = $'session\told' ] || skip 'the key expired before kv-get began'
	assert_equal "$(tail -n +2 got)" $'session\told\ncolour\tblue'
}

# set_list TTL FIRST - a list that takes more than one part.
set_list() {
	printf '{"key":"list","type":"list","ttl":%s,"value":[%s]}\n' "$1" \
		"$(seq -s , -f '"%g"' "$2" 2500)" | kv-set --bulk --json
}

# bats test_tags=full
@test "all of a large collection that was renewed comes from the later snapshot" {
	set_list 1 1
	kv-set --ttl 1 clock 1
	{
		echo list
		padding
		set_list 600 2
		eventually is_missing clock >/dev/null
		echo list
	} | kv-get - | cat >got
	[ "$(wc -l <got)" = 2 ] || skip 'the list expired before kv-get began'
	assert_equal "$(tail -n 1 got)" "$(kv-get --with-key list)"
}

# bats test_tags=full
@test "a batch of keys that expire one after another takes one later snapshot" {
	strace -o trace true || skip 'cannot trace here'
	! sanitized || skip 'a sanitizer does not work under strace'
	seq 900 | awk '{ printf "{\"key\":\"k%d\",\"value\":\"v\",\"ttl\":%.3f}\n", $1, 1 + $1 / 1000 }' |
		kv-set --bulk --json
	{
		padding
		eventually is_missing k1 >/dev/null
		seq -f k%g 900
	} | strace -o trace -e openat kv-get - | cat >got
	[ "$(grep -c kv.format trace)" -le 2 ]
}
