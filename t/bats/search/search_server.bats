# search_server.bats - when a server builds its search index, and searches that
# pause while it does.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=threads

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/search_helper
}

at() { echo "127.0.0.1:${ports[$1]}"; }

# 20 MB, of which a search does not index all by itself.
many_values() {
	seq 2000 | sed "s/.*/k&\t$(printf 'word %.0s' {1..2000})/"
}

has_index() {
	[ "$(server_info search_values)" -gt 0 ]
}

# in_order ADDRESS - a search does not see the write that follows it.
in_order() {
	printf '%s\r\n' 'kv.search word total' 'set later word' \
		'kv.search word total' 'del later' |
		"$tests/socket" talk "$1" | tr -d '\r' | paste -sd ' ' >replies
	assert_equal "$(cat replies)" ':2000 +OK :2001 :1'
}

# bats test_tags=full
@test "only a search or a search option makes an index" {
	start_server
	many_values | kv-set --bulk
	stop_server
	[ -z "$(find "$store" -name '*search*')" ]
	start_server
	assert_equal "$(server_info search_parts)" 0
	stop_server

	start_server --search all
	eventually has_index
	stop_server
	start_server
	eventually has_index
	[ "$(server_info search_disk_bytes)" -gt 0 ]
	http_get /metrics | grep -q 'kv_search_parts [1-9]'
}

# bats test_tags=full
@test "the first searches of many clients wait for the index, and keep their order" {
	if in_ceph; then start_server; else start_server --threads 2; fi
	many_values | kv-set --bulk
	for i in 1 2 3 4 5 6; do
		kv-search -c word >"count$i" 3>&- &
		searches+=($!)
	done
	reap "${searches[@]}"
	assert_equal "$(cat count? | uniq -c | xargs)" '6 2000'
	in_order "$KV_ADDR"
}

@test "a first search inside MULTI runs once, with the rest of the transaction" {
	start_server
	many_values | kv-set --bulk
	run -0 redis-cli -p "$port" <<<$'multi\nkv.search word total\nincr n\nexec\nget n'
	assert_output $'OK\nQUEUED\nQUEUED\n2000\n1\n1'
}

@test "large results are the same as without a server, in both protocols" {
	numbers 3000 | kv-set -d "$store" --bulk
	kv-search -d "$store" --scores --values value >expected
	start_server
	kv-search --scores --values value | cmp - expected
	redis-cli -p "$port" kv.search value limit 0 3000 withscores withvalues |
		paste - - - | cut -f 1,3 | cmp - <(cut -f 1,3 expected)
}

# bats test_tags=full
@test "the server stops while searches wait, and clients may leave before" {
	start_server
	many_values | kv-set --bulk
	for i in 1 2 3; do
		yes $'kv.search word\r' | head -n 1000 |
			"$tests/socket" hold "$KV_ADDR" >"held$i" 3>&- &
		holders+=($!)
		eventually test -s "held$i"
	done
	kill "${holders[0]}"
	stop_server
	kill "${holders[@]:1}"
}

# bats test_tags=full
@test "each Raft node builds its index at its first search, in order" {
	start_cluster 3 --election-timeout 2000
	many_values | kv-set -a "$(at n1)" --bulk
	for name in n1 n2 n3; do
		assert_equal "$(node_info $name search_parts)" 0
		in_order "$(at $name)"
	done
}

# bats test_tags=full
@test "so does a masterless node, also for a stale read" {
	start_cluster 3 --mode masterless
	many_values | kv-set -a "$(at n1)" --bulk
	in_order "$(at n1)"
	assert_equal "$(kv-search -a "$(at n1)" -c word)" 2000
	finds_all() { [ "$(kv-search -a "$(at n2)" --stale-ok -c word)" = 2000 ]; }
	eventually finds_all
}
