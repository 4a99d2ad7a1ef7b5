#!/usr/bin/env bats
# A node whose log sync fails with ENOSPC recovers without a restart.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	load ../support/cluster
	load ../support/faulty_disk
	cd "$BATS_TEST_TMPDIR" || exit
	build_faulty_disk
}

has_reached() {
	[ "$(node_info "$1" "$2")" -ge "$3" ]
}

# bats test_tags=full
@test "a Raft leader makes way while its syncs find no space, and then recovers" {
	local old other last

	start_faulty_cluster
	old=$(leader_of n1)
	eventually has_reached "$old" durable_index "$(node_info "$old" last_index)"
	touch "$old.full"
	assert_equal "$(redis "$old" set colour blue)" OK
	eventually grep -q 'no longer the leader' "$old.log"
	other=n$((${old#n} % 3 + 1))
	await_leader "$other"
	last=$(node_info "$other" last_index)
	rm "$old.full"
	await_info "$old" state ok
	eventually has_reached "$old" durable_index "$last"
	kill_node "$old"
	start_node "$old"
	eventually has_reached "$old" applied_index "$last"
	assert_equal "$(kv-get -a "127.0.0.1:${ports[$old]}" --stale-ok colour)" blue
}

@test "a masterless cluster grants locks after a sync of each node found no space" {
	local name

	start_faulty_cluster --mode masterless
	export KV_ADDR=127.0.0.1:${ports[n1]}
	kv-lock job true
	touch n1.once n2.once n3.once
	eventually kv-lock job true
	for name in n1 n2 n3; do
		eventually test ! -e $name.once
		await_info $name state ok
	done
	eventually kv-lock job true
	run -1 grep -e 'store failed' -e 'read-only' n1.log n2.log n3.log
}
