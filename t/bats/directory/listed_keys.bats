#!/usr/bin/env bats
# "kv-get -" looks a short list up key by key, and loads all keys for a long one.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

# bats test_tags=full
@test "a list gives the same values whatever its length, from a file or a pipe" {
	seq 200000 | sed 's/.*/k&\tv&/' | kv-set --bulk
	seq 7 7 200000 | sed 's/^/k/' | kv-del --keys-from - >/dev/null
	for step in 2001 3; do
		seq 200000 -$step 1 | awk '$1 % 7 { print "k" $1 }' >list
		sed 's/^k\(.*\)/&\tv\1/' list >expected
		kv-get - <list | cmp - expected
		tac list | kv-get - | tac | cmp - expected
		echo k7 >>list
		run -1 --separate-stderr kv-get - <list
		assert_equal "${#lines[@]}" "$(wc -l <expected)"
	done
}
