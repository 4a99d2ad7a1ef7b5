#!/usr/bin/env bats
# Release 0.4.0 and this one in one cluster.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded

# bats file_tags=full

older_version=0.4.0
older_protocol=7
bulk=yes

setup_file() {
	load older
	build_older 9cd5e455
}

setup() {
	load ../bats/helper
	load ../bats/cluster
	load older
	load rolling
	cd "$BATS_TEST_TMPDIR" || exit
	need_older
}

@test "a Raft cluster is upgraded under small writes and large batches" {
	upgrade
	refuse_older
	check_writes
}

@test "a masterless cluster is upgraded under small writes and large batches" {
	upgrade --mode masterless
	refuse_older --mode masterless
	check_writes
}

# start_mixed [OPTION...] - n1 is older, and leads. The options are for the others.
start_mixed() {
	type redis-cli curl || skip 'needs redis-cli and curl'
	plan_cluster 3
	start_older n1 --election-timeout 1000
	start_node n2 --election-timeout 1000 "$@"
	start_node n3 --election-timeout 1000 "$@"
	await_cluster
	export KV_ADDR=${members//n[1-3]=/}
	hand_over n1
}

hand_over() {
	local node

	kv-cluster transfer "$1"
	for node in n1 n2 n3; do
		await_info $node leader "$1"
	done
}

@test "Sentinel and /leader follow the leader from one release to the other" {
	start_mixed
	for leader in n2 n1; do
		hand_over $leader
		for node in n1 n2 n3; do
			run -0 redis $node sentinel get-master-addr-by-name mymaster
			assert_line -n 1 "${ports[$leader]}"
			run curl -fs "http://127.0.0.1:${ports[$node]}/leader"
			if [ $node$leader = n2n2 ]; then assert_success; else assert_failure; fi
		done
	done
}

@test "shard channels work once the last node is upgraded" {
	start_mixed
	redis-cli -p "${ports[n3]}" ssubscribe news >heard 3>&- &
	servers+=($!)
	eventually grep -x news heard
	run -0 redis n3 <<<$'multi\nset half 1\nspublish news early\nexec'
	assert_output --regexp 'upgrade every node.*EXECABORT'
	assert_equal "$(redis n3 exists half)" 0
	hand_over n2
	run -0 redis n3 spublish news early
	assert_output --partial 'upgrade every node'
	stop_node n1
	start_node n1
	await_info n1 protocol "$protocol"
	await_info n2 protocol "$protocol"
	redis n1 spublish news late
	eventually grep -x late heard
	run ! grep early heard
}

@test "--redis-cluster forwards to an older leader, and has a map under a newer one" {
	start_mixed --redis-cluster
	run -0 redis n2 cluster slots
	assert_output --partial 'unknown command'
	assert_equal "$(redis n2 incr n)" 1
	hand_over n3
	run -0 redis n2 cluster slots
	assert_line -n 3 "${ports[n3]}"
	assert_equal "$(redis n1 incr n)" 2
}

@test "an empty node is repaired under an older leader, with the older kv-cluster" {
	plan_cluster 3
	start_older n1
	start_older n2
	start_node n3
	await_cluster
	kill_node n3
	rm -r n3
	start_node n3
	await_info n3 state 'lost its data: to be repaired'
	eventually has_run_for n3 4 # it has requested its repair by then
	run -1 grep resynchronising n1.log n2.log
	"$OLDER/build/kv-cluster" repair -a "127.0.0.1:${ports[n1]}" n3
	kv-get -a "127.0.0.1:${ports[n3]}" --stale awaited
}

has_run_for() {
	[ "$(node_info "$1" uptime_seconds)" -ge "$2" ]
}
