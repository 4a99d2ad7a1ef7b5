# old_server.bats - current clients against a mock of an earlier release.
# shellcheck disable=SC2154 # the helper sets variables

setup() {
	load helper
	cd "$BATS_TEST_TMPDIR" || exit
}

@test "a server without a token floor takes no dump" {
	kv-set -d s a 1
	kv-get -d s --dump >dump
	run -69 "$tests/old_server" kv-set --bulk dump
	assert_output --partial 'token floor'
	[ ! -e stored ]
}

@test "kv-ls and a filter say that the server is too old" {
	run -69 "$tests/old_server" kv-ls
	assert_output 'kv-ls: the server is too old: upgrade it'
	run -2 "$tests/old_server" kv-search --where n=1
	assert_output --partial 'the server is too old to filter; upgrade it'
}

@test "a deletion in chunks does without the fields that the server lacks" {
	run -0 "$tests/old_server" kv-del -c -f -p '' --chunk 10
	assert_output 2
	assert_equal "$(cat deleted)" 'lasting session'
}
