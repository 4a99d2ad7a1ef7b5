#!/usr/bin/env bats
# Release 0.2.0 and this one in one cluster.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded

older_version=0.2.0
older_protocol=4

setup_file() {
	load older
	build_older 9ea31c7 rados/librados.h
}

setup() {
	load ../bats/helper
	load ../bats/cluster
	load older
	load rolling
	cd "$BATS_TEST_TMPDIR" || exit
	need_older
}

# transfer_to NAME - fails if that node stalls for an election timeout.
transfer_to() {
	[ "$(ask n1 "{\"op\":\"cluster_transfer\",\"node\":\"$1\"}")" = '{"ok":true}' ]
}

@test "a cluster is upgraded while it is written to, and loses its leader meanwhile" {
	upgrade
	refuse_older
	check_writes
}

@test "a follower forwards no new command to an older leader" {
	plan_cluster 2
	start_node n1 --election-timeout 10000
	start_older n2
	await_leader n1
	assert_equal "$(leader_of n1)" n2
	run -0 redis-cli -p "${ports[n1]}" <<-'END'
		hset h f v
		blpop q 0
		select 1
		set k one
		select 0
		multi
		set k queued
		publish c m
		exec
		setnx k zero
	END
	assert_equal "$(grep -c 'the leader runs an older release' <<<"$output")" 4
	assert_equal "$(redis-cli -p "${ports[n2]}" get k)" zero
	run -0 redis-cli -p "${ports[n1]}" config set notify-keyspace-events Ex
	assert_output OK
	run -0 redis-cli -p "${ports[n1]}" config get notify-keyspace-events
	assert_line AKE
}

@test "a masterless cluster is upgraded while it is written to" {
	upgrade --mode masterless
	refuse_older --mode masterless
	check_writes
}

@test "a masterless cluster refuses locks until its last node is upgraded" {
	plan_cluster 3
	start_node n1 --mode masterless
	start_node n2 --mode masterless
	start_older n3 --mode masterless
	await_cluster
	export KV_ADDR=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]}
	run -69 kv-lock name touch never
	assert_output "kv-lock: cannot use locks in this masterless cluster: 'n3' runs an older release; upgrade every node"
	run -2 kv-lock -a "127.0.0.1:${ports[n3]}" name touch never
	assert_output --partial 'has no locks'
	kv-get --dump >dump
	run -0 kv-set --bulk dump
	assert_output --partial 'warning: cannot raise the token floor'

	# After a restart they cannot know what n3 runs.
	for node in n3 n1 n2; do
		stop_node $node
	done
	start_node n1 --mode masterless
	start_node n2 --mode masterless
	run -69 kv-lock name touch never
	assert_output --partial 'a member may run an older release'
	[ ! -e never ]

	start_node n3 --mode masterless
	for node in n1 n2 n3; do
		await_info $node protocol "$protocol"
	done
	kv-lock name true
}

@test "a masterless cluster refuses databases and messages until it is upgraded" {
	plan_cluster 3
	start_node n1 --mode masterless
	start_node n2 --mode masterless
	start_older n3 --mode masterless
	await_cluster
	export KV_ADDR=127.0.0.1:${ports[n1]}
	kv-set k 0
	for words in 'set k 1' 'publish c text'; do
		# shellcheck disable=SC2086 # several words
		run redis-cli -p "${ports[n1]}" -n 1 $words
		assert_output --partial 'a member may run an older release'
	done
	stop_node n2
	run -1 kv-get --db 1 k
	assert_equal "$(redis-cli -p "${ports[n1]}" dbsize)" "$(kv-get --count)"

	start_node n2 --mode masterless
	stop_node n3
	start_node n3 --mode masterless
	for node in n1 n2 n3; do
		await_info $node protocol "$protocol"
	done
	kv-set --db 1 k 1
	[ "$(redis-cli -p "${ports[n3]}" -n 1 get k)" = 1 ]
}

@test "the token floor is not raised while an older node could become leader" {
	plan_cluster 3
	start_node n1
	start_node n2
	start_older n3
	await_cluster
	export KV_ADDR=127.0.0.1:${ports[n1]}
	last=0
	for node in n1 n3; do
		eventually transfer_to "$node"
		kv-get --dump >dump
		run -0 kv-set --bulk dump
		assert_output --partial 'warning: cannot raise the token floor'
		token=$(kv-lock name printenv KV_LOCK_TOKEN)
		[ "$token" -gt "$last" ]
		last=$token
	done
}

@test "a prefix is deleted key by key while an older node must apply it" {
	plan_cluster 3
	start_node n1
	start_node n2
	start_older n3
	await_cluster
	export KV_ADDR=127.0.0.1:${ports[n1]}
	run -0 ask n1 '{"op":"cluster_transfer","node":"n1"}'
	seq -f $'k%g\tv' 5000 | kv-set --bulk
	run -0 kv-del --count --prefix k
	assert_output 5000
	run -0 ask n1 '{"op":"cluster_transfer","node":"n3"}'
	run -0 kv-get --count --prefix k
	assert_output 0
}

@test "an older release refuses a solo store that this one has written" {
	seq -f $'k%g\tv' 5000 | kv-set -d store --bulk
	kv-del -d store --prefix k
	run -65 "$OLDER/build/kv-serve" -d store --check
	assert_output --partial 'format version 3'
}

@test "an older release cannot join a cluster that has left its protocol behind" {
	start_cluster 1
	await_info n1 protocol "$protocol"
	ports[n4]=$("$tests/socket" free 1)
	PATH=$OLDER/build:$PATH spawn_node n4 --secret-file secret \
		--port "${ports[n4]}" --join
	run -75 kv-cluster add -a "127.0.0.1:${ports[n1]}" --timeout 1 \
		"n4=127.0.0.1:${ports[n4]}"
	await_log n4 'runs a release that is too old'
}

@test "a queue works with an older member, and keeps no job state until it is upgraded" {
	plan_cluster 3
	start_node n1
	start_node n2
	start_older n3
	await_cluster
	export KV_ADDR=127.0.0.1:${ports[n1]}
	for node in n3 n1; do
		eventually transfer_to "$node"
		run -69 kv-set --unique --delay 1 job: x
		assert_output --partial 'older release'
		kv-set job:1 x
		run -69 kv-lock --each job: --tries 1 --dead dead: true
		assert_output --partial 'older release'
		run -3 kv-lock -n --each job: sh -c 'exit 3'
		assert_output --partial 'retrying in'
	done
	run -0 jq .attempts < <(kv-lock --list --json job:)
	assert_output 0
	stop_node n3
	start_node n3
	await_info n1 protocol "$protocol"
	run -0 kv-lock --each job: --tries 1 --dead dead: false
	kv-get dead:1
}
