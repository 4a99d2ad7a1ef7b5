# search_sum.bats - alternatives, further sort keys, sums and quoted names in
# both protocols.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/search_helper
}

orders() {
	printf '{x}%s\t{"city":"%s","total":%s,"tags":{"a.b":"%s"}}\n' \
		1 York 0.1 paid 2 York 0.2 open 3 Leeds 7 void 4 '' '"n/a"' paid |
		kv-set "$@" --bulk
}

json() { talk "{\"op\":\"search_full_text\",$1}"; }
resp_search() { redis-cli -p "$port" kv.search "$@" | paste -sd ' '; }

check_json() {
	run json '"sum":"total"'
	assert_output '{"ok":true,"total":4,"results":[{"count":4,"sum":7.3,"summed":3,"skipped":1}]}'
	run json '"sum":"total","count_by":"city","offset":2,"limit":1'
	assert_output --partial '[{"value":"","count":1,"sum":0,"summed":0,"skipped":1}]'
	run json '"where":[["tags.\"a.b\"=paid","city=York"],"total>0"],"sort":"city,-total"'
	assert_output --partial '[{"key":"{x}2","score":0},{"key":"{x}1","score":0}]'
}

@test "a server answers in both protocols" {
	start_server
	orders
	check_json
	assert_equal "$(resp_search york sum total)" '2 0.3 2 0'
	assert_equal "$(resp_search nowhere sum total)" '0 0 0 0'
	assert_equal "$(resp_search '*' countby city sum total limit 0 1)" 'York 2 0.3 2 0'
	assert_equal "$(resp_search '*' where city=York or 'total>5' sortby city,-total)" '{x}3 {x}2 {x}1'
}

@test "mistakes are refused" {
	start_server
	for wrong in '"where":[[]]' '"where":[[["a"]]]' '"sort":"a,"' '"sum":""' \
		'"sum":"a,b"' '"sum":"a","sort":"a"' "\"sort\":\"$(seq -s, 33)\"" \
		"\"where\":[[$(seq -s, -f '"%g"' 33)]]"; do
		run json "$wrong"
		assert_output --partial '"ok":false'
	done
	run resp_search '*' or a=1
	assert_output --partial 'an alternative must follow a condition'
}

@test "a damaged value fails a sum or a sort, unless it may be skipped" {
	in_ceph && skip 'it damages a local file'
	orders -d s
	seq -f 'z%g' 3000 | sed 's/$/\tx/' | kv-set -d s --bulk
	start_server
	ours=(prefix '{x}')
	assert_equal "$(resp_search '*' "${ours[@]}" sum total)" '4 7.3 3 1'
	flip_text s Leeds
	run resp_search '*' "${ours[@]}" sum total
	assert_output --partial "'{x}3' is damaged"
	run resp_search '*' "${ours[@]}" sortby city,total
	assert_output --partial "'{x}3' is damaged"
	run resp_search '*' "${ours[@]}" sum total skipdamaged
	assert_output --partial ' 0.3 2 1'
	assert_equal "$(resp_search '*' "${ours[@]}" sortby city,-total skipdamaged)" '{x}2 {x}1 {x}4'
}

# bats test_tags=full
@test "every node of a cluster answers" {
	in_ceph && skip 'these are clusters without Ceph'
	for mode in raft masterless; do
		kv_setup --nodes 3 --mode $mode
		orders
		for node in n1 n2 n3; do
			KV_ADDR=$(kv_address $node) check_json
		done
		kv_teardown
	done
}
