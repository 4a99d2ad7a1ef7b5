# dump.bats - kv-get --dump and back: whole or not at all.
# shellcheck disable=SC2154 # the helper sets variables

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	serve_if_in_ceph
	printf 'a\t1\nb\t2\n' | kv-set -d s --bulk
	kv-set -d s --ttl 1000 c $'\xff 3'
	kv-get -d s --dump >dump
}

@test "a dump is the same store again, with its deadlines" {
	[ "$(head -n 1 dump)" = '{"kv_dump":1}' ]
	[ "$(wc -l <dump)" -eq 5 ]
	jq -se '.[3].expires_ms > 1000000000000 and .[4].kv_dump_end == 3' dump
	kv-set -d t --bulk dump
	kv-get -d t --dump | cmp - dump
	kv-get -d s --dump | kv-set -d u --bulk --json
	kv-get -d u --dump | cmp - dump
}

# bats test_tags=full
@test "a dump that is paused does not delay the server's stop" {
	store=t start_server
	awk 'BEGIN { for (i = 0; i < 30000; i++) printf "%d\t%0300d\n", i, i }' | kv-set --bulk
	kv-get --dump >file
	kv-get --dump | cmp - file
	mkfifo pipe
	kv-get --dump >pipe 3>&- &
	exec 8<pipe
	head -n 9000 <&8 >/dev/null
	store=t stop_server
	exec 8<&-
	run ! grep 'not reading their replies' t.log
}

@test "a dump goes through servers, with its deadlines" {
	kv_dir=$PWD
	store=t start_server
	kv-set --bulk dump
	kv-get --dump | cmp - dump
	[ "$(kv-get -d "$kv_dir/t" --print-ttl c)" -gt 900 ]
}

@test "a dump that was cut at any byte is refused, and nothing of it stored" {
	size=$(stat -c %s dump)
	for n in $(seq 14 7 $((size - 2))); do
		head -c "$n" dump >short
		run -65 kv-set -d t --bulk short
		run -65 kv-set -d t --bulk <short
	done
	assert_output --partial 'line 5 of standard input'
	head -n 3 dump >short
	run -65 kv-set -d t --bulk short
	assert_output --partial 'the dump is truncated'
	[ ! -e t ]
}

@test "a dump that was changed is refused" {
	sed 's/"1"/"7"/' dump >changed
	run -65 kv-set -d t --bulk changed
	assert_output --partial 'checksum mismatch'
	sed 2d dump >changed
	run -65 kv-set -d t --bulk changed
	cat dump dump >changed
	run -65 kv-set -d t --bulk changed
	assert_output --partial 'after the end of the dump'
	sed '1s/1/3/' dump >changed
	run -65 kv-set -d t --bulk changed
	assert_output --partial 'unsupported dump version'
	[ ! -e t ]
}

@test "--check-only looks and stores nothing" {
	run -0 --separate-stderr kv-set -d t --bulk --check-only dump
	assert_output ''
	run -65 kv-set -d t --bulk --check-only <<<'no tab'
	run -0 kv-set -d t --bulk --check-only --json <<<'{"key":"a","value":"b"}'
	run -2 kv-set -d t --check-only a b
	[ ! -e t ]
}

@test "what a failing kv-get has dumped is refused" {
	numbers 20000 | kv-set -d s --bulk
	kv-get -d s --dump 2>/dev/null | head -c 100000 >short
	run -65 kv-set -d t --bulk short
	assert_output --partial 'the dump is truncated'
}

@test "an empty store has a dump, and a part of a store" {
	kv-del -d s a b c
	kv-get -d s --dump >empty
	[ "$(wc -l <empty)" -eq 2 ]
	kv-set -d t --bulk empty
	kv-set -d t --bulk dump
	kv-get -d t --dump --prefix b | kv-set -d u --bulk
	[ "$(kv-get -d u --keys)" = b ]
	run -2 kv-get -d t --dump --keys
	run -2 kv-get -d t --dump -0
}

# bats test_tags=full
@test "a dump larger than one write is stored in pieces" {
	[ -n "$server" ] || start_server
	yes "$(printf 'v%.0s' {1..1000})" | head -n 30000 | cat -n |
		sed 's/^ *//' | kv-set --bulk
	kv-get --dump >large
	kv-set -d t --bulk <large
	kv-get -d t --dump | cmp - large
}

@test "kv-get --json shows how long a record lives, and kv-set reads it" {
	kv-get -d s --json c | jq -en 'input | .ttl > 900 and .ttl <= 1000'
	kv-get -d s --json --prefix '' | kv-set -d t --bulk --json
	[ "$(kv-get -d t --print-ttl c)" -gt 900 ]
	[ "$(kv-get -d t --print-ttl a)" = -1 ]
}

@test "a deadline in the far future is no obstacle" {
	[ -n "$server" ] || start_server
	redis-cli -s s/kv.sock set far 1 pxat 9007199254740999 >/dev/null
	[ "$(kv-get far)" = 1 ]
	[ "$(kv-get --print-ttl far)" -gt 1000000000 ]
	kv-get --dump | kv-set -d t --bulk
	[ "$(kv-get -d t far)" = 1 ]
	kv-get -d t --dump | kv-set -d u --bulk
	[ "$(kv-get -d u far)" = 1 ]
}

@test "a dump that could not even begin is refused" {
	run -65 kv-set -d copy --bulk < <(kv-get -d nosuch --dump)
	assert_output --partial 'the dump is truncated'
}
