# search_requests.bats - what a search may ask for, and which nodes answer it.

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/search_helper
}

at() { echo "127.0.0.1:${ports[$1]}"; }

# counts NODE N - the node finds that many values.
counts() {
	[ "$(kv-search -a "$(at "$1")" -c apple)" = "$2" ]
}

# refused VECTOR MESSAGE
refused() {
	run -65 kv-search -d s --near - <<<"$1"
	assert_output --partial "$2"
}

@test "a bad vector is refused, with the reason" {
	refused '[0, 0]' 'all zeros'
	refused '[]' 'is empty'
	refused '[1, "2"]' 'element 2 of the vector is not a number'
	refused '[1, 1e39]' 'number 2 of the vector is too large'
	refused '[1, NaN]' 'must not contain NaN'
	refused '[1] [2]' 'standard input: '
	refused '1 2' 'JSON array'
	refused "[$(seq -s , 4097)]" 'more than 4096'
}

@test "--near and --field go only with what they apply to" {
	run -2 kv-search -d s --near v word
	run -2 kv-search -d s --near v --like k
	run -2 kv-search -d s --near v --hybrid
	run -2 kv-search -d s --near - --hybrid -
	run -2 kv-search -d s --field name --similar word
	start_server
	run -2 kv-search --field '' word
	run redis-cli -p "$port" kv.similar word field name
	assert_output --partial 'only to full-text search'
	run redis-cli -p "$port" kv.similar '' vector abcde
	assert_output --partial 'truncated'
}

@test "one word is enough for the word ranking of --hybrid" {
	kv-set -d s k apple
	run -0 kv-search -d s --hybrid apple
	local both=$output
	run -0 kv-search -d s --hybrid apple unheard
	assert_output "$both"
}

# bats test_tags=full
@test "an isolated masterless node refuses, and the client tries the next" {
	start_cluster 3 --mode masterless --allow-faults
	kv-set -a "$(at n1)" k apple
	counts n3 1
	ask n3 '{"op":"cluster_cut","nodes":"n1,n2"}' | grep -q '"ok":true'
	kv-del -a "$(at n1)" k
	run -69 kv-search -a "$(at n3)" apple
	run -1 kv-search -a "$(at n3),$(at n2)" apple
	assert_output ''
	run redis-cli -p "${ports[n3]}" kv.search apple
	assert_output --partial CLUSTERDOWN

	run -0 --separate-stderr kv-search -a "$(at n3)" --stale-ok apple
	assert_output k
	assert_regex "$stderr" 'stale answer'
	run redis-cli -p "${ports[n3]}" <<<$'readonly\nkv.search apple withstale'
	assert_output $'OK\n1\nk'
	run redis-cli -p "${ports[n2]}" kv.search apple withstale total
	assert_output $'0\n0'

	ask n3 '{"op":"cluster_cut","nodes":""}' | grep -q '"ok":true'
	answers() { kv-search -a "$(at n3)" -c apple >count; }
	eventually answers
	assert_equal "$(cat count)" 0
}

@test "a Raft follower reports a stale answer" {
	local node=n1

	start_cluster 3
	[ "$(leader_of n1)" != n1 ] || node=n2
	run -1 kv-search -a "$(at $node)" apple
	assert_output ''
	run -1 kv-search -a "$(at $node)" --stale-ok apple
	assert_output --partial 'stale answer'
}
