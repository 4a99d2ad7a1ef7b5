# search_incomplete.bats - a search that could not index a value says so.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	printf 'a:1\tword first\na:2\tword second\nb:1\tword third\n' | kv-set -d s --bulk
	seq -f 'z%g' 3000 | sed 's/$/\tx/' | kv-set -d s --bulk
}

# is_incomplete_until_overwritten [OPTION...]
is_incomplete_until_overwritten() {
	for _ in 1 2; do
		run -65 --separate-stderr kv-search "$@" word
		assert_output $'a:1\nb:1'
		# shellcheck disable=SC2154
		[[ $stderr == *"incomplete: the value of 'a:2' is damaged"* ]]
	done
	run -65 --separate-stderr kv-search "$@" --count word
	assert_output ''
	run -0 kv-search "$@" --prefix b: word
	assert_output b:1
	kv-set "$@" a:2 word
	run -0 kv-search "$@" --count word
	assert_output 3
}

@test "without a server, the other hits are printed, and the status is 65" {
	flip_text s second
	is_incomplete_until_overwritten -d s
}

@test "a server fails the search, unless it is asked to skip damaged values" {
	start_server
	flip_text s second
	run talk '{"op":"search_full_text","query":"word"}'
	assert_output --partial '"ok":false'
	run talk '{"op":"search_full_text","query":"word","skip_damaged":true}'
	assert_output --partial '"total":2'
	run redis-cli -p "$port" KV.SEARCH word
	assert_output --partial 'the search is incomplete'
	run redis-cli -p "$port" KV.SEARCH word SKIPDAMAGED
	assert_line b:1
	is_incomplete_until_overwritten
}

# bats test_tags=full
@test "in a cluster, a search waits for the value to heal" {
	for mode in raft masterless; do
		kv_setup --nodes 3 --mode $mode
		kv-set a 'word second'
		eventually kv-get -a "$(kv_address n2)" --stale-ok a
		eventually flip_text "$KV_CLUSTER/n2" second
		run -0 kv-search -a "$(kv_address n2)" word
		assert_output a
		kv_teardown
	done
}
