#!/usr/bin/env bats
# Deleting many keys by prefix: one record, which every reader sees as a whole.

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	seq -f $'session:%06g\tmember record' 20000 >sessions
}

@test "every interface sees the keys go, and keys set later survive a kill" {
	start_server
	kv-set --bulk sessions
	kv-set other 'member too'
	run -0 kv-search --count member
	assert_output 20001
	run -0 kv-del --count --prefix session:
	assert_output 20000
	run -0 kv-search --count member
	assert_output 1
	kv-set session:000007 again
	kill_server
	run -1 kv-get -d "$store" session:000008
	run -0 kv-get -d "$store" --keys --prefix ''
	assert_output $'other\nsession:000007'
	run -0 kv-serve --check -d "$store"
}

@test "a subscriber sees each deletion, but none of a key that is replaced" {
	start_server
	kv-set --bulk sessions
	printf 'session:000001\tnew\n' | kv-set --bulk --replace session:
	kv-watch --after 1 -n 20000 >changes
	run -0 grep -c $'^2+\tdel\tsession:' changes
	assert_output 19999
	run -0 tail -n 1 changes
	assert_output $'2\tset\tsession:000001\tnew'
}

@test "FLUSHALL inside MULTI keeps what follows it" {
	start_server
	kv-set --bulk sessions
	run -0 talk 'MULTI' 'SET a 1' 'DBSIZE' 'FLUSHALL' 'SET b 2' 'KEYS *' 'EXEC'
	assert_equal "$(tr -d '\r' <<<"$output" | tail -n 8 | xargs)" \
		"*5 +OK :20001 +OK +OK *1 \$1 b"
	restart_server
	run -0 kv-get --keys --prefix ''
	assert_output b
}

@test "a dump that is under way has all keys of a prefix deleted meanwhile" {
	start_server
	awk '{ printf "%s %0200d\n", $0, NR }' sessions >long
	kv-set --bulk long
	kv-get --prefix session: | {
		IFS= read -r first
		kv-del --prefix session:
		kv-set session:019999 new
		echo "$first"
		cat
	} | cmp - long
}

# bats test_tags=full
@test "each node of a cluster deletes them, also one that was down" {
	start_cluster 3
	await_info n1 protocol "$protocol"
	export KV_ADDR=${members//n[1-3]=/}
	kv-set --bulk sessions
	kill_node n3
	run -0 kv-del --count --prefix session:
	assert_output 20000
	start_node n3
	for node in n1 n2 n3; do
		await_info $node keys 1
	done
}
