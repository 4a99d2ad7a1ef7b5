#!/usr/bin/env bats
# kv-get --default covers a missing key and nothing else.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

@test "the default is printed exactly, and only for a missing key" {
	kv-set -d s empty ''
	for value in '' - $'a\\n\t\377\n'; do
		kv-get -d s --default "$value" missing >out
		printf %s "$value" | cmp - out
	done
	run -0 kv-get -d s --default x empty
	assert_output ''
	run -1 kv-get -d s missing
}

@test "the default hides no error" {
	run -69 --separate-stderr kv-get -d nowhere --default 0 k
	assert_output ''
	start_server
	run -0 kv-get --default 0 k
	assert_output 0
	run -74 sh -c 'kv-get --default 0 k >/dev/full'
	kill -STOP "$server"
	run -75 --separate-stderr kv-get -t 0.1 --default 0 k
	assert_output ''
	kill_server
	run -69 --separate-stderr kv-get -t 0.1 --default 0 k
	assert_output ''
}

@test "the default applies to the plain value of one key" {
	for words in 'a b' '-p a' '-j a' '-H a' '--print-ttl a' \
		'--print-version a' --count --dump; do
		# shellcheck disable=SC2086 # several words
		run -2 kv-get -d s --default 0 $words
		assert_output --partial 'exactly one KEY'
	done
}
