#!/usr/bin/env bats
# Release 0.9.0 and this one in one cluster, and on one directory.
# shellcheck disable=SC2034,SC2154 # shared with the files that are loaded

older_version=0.9.0
older_protocol=11
bulk=yes

setup_file() {
	load older
	build_older
}

setup() {
	load ../bats/support/helper
	load ../bats/support/cluster
	load ../bats/support/pause
	load ../bats/support/waits
	load older
	load rolling
	cd "$BATS_TEST_TMPDIR" || exit
	need_older
}

@test "a Raft cluster is upgraded under writes, locks and jobs" {
	upgrade
	check_writes
	[ "$(wc -l <added)" -gt 5 ]
	check_users
}

@test "a masterless cluster is upgraded under writes and locks" {
	upgrade --mode masterless
	check_writes
	check_users
}

# repair_mixed [OPTION...] - n1 runs this release, and each kind repairs the other.
repair_mixed() {
	local node

	plan_cluster 3
	start_node n1 "$@"
	for node in n2 n3; do start_older $node "$@"; done
	await_leader n1
	export KV_ADDR=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]},127.0.0.1:${ports[n3]}
	eventually kv-set key value
	for node in n1 n2; do
		[ $# -ne 0 ] || eventually kv-cluster transfer "n$((3 - ${node#n}))"
		before=$(node_info $node node_id)
		kv-cluster repair $node
		[ "$(node_info $node node_id)" != "$before" ]
		assert_equal "$(kv-get -d $node --stale-ok key 2>/dev/null)" value
	done
	eventually says 0 '3 of 3 nodes up' kv-cluster status
	eventually says 0 '3 of 3 nodes up' "$OLDER/build/kv-cluster" status
}

says() {
	run "${@:3}"
	[[ $status = "$1" && $output = *"$2"* ]]
}

@test "nodes of a mixed Raft cluster repair each other" {
	repair_mixed
}

@test "nodes of a mixed masterless cluster repair each other" {
	repair_mixed --mode masterless
}

# add_older [OPTION...] - a new node of 0.9.0 begins with protocol 10.
add_older() {
	plan_cluster 3
	start_node n1 "$@"
	start_node n2 "$@"
	start_older n3 "$@"
	await_leader n1
	start_writer
	await_writes
	ports[n4]=$("$tests/socket" free 1)
	PATH=$OLDER/build:$PATH spawn_node n4 --secret-file secret \
		--port "${ports[n4]}" --join "$@"
	assert_equal "$(node_info n4 protocol)" 10
	kv-cluster add "n4=127.0.0.1:${ports[n4]}"
	kv-set -a "127.0.0.1:${ports[n4]}" through n4
	assert_equal "$(kv-get through)" n4
	check_writes
	eventually has_writes -a "127.0.0.1:${ports[n4]}" --stale-ok
}

@test "each job runs once through any node of a mixed Raft cluster" {
	plan_cluster 3
	start_node n1
	for node in n2 n3; do start_older $node; done
	await_cluster
	for leader in n1 n2; do
		eventually kv-cluster transfer -a "127.0.0.1:${ports[n1]}" $leader
		for node in n1 n2 n3; do
			export KV_ADDR=127.0.0.1:${ports[$node]}
			seq 20 | kv-queue add --lines q:
			run -1 kv-queue work -t 60 --tries 1 q: false
			kv-queue retry -t 60 q:
			assert_equal "$(kv-queue work -t 60 --arg q: echo)" "$(seq 20)"
		done
	done
}

@test "a mixed Raft cluster restores delays and records results under either leader" {
	kv-queue add -d s --delay 1h late: job
	kv-backup -d s archive
	plan_cluster 3
	start_node n1
	for node in n2 n3; do start_older $node; done
	await_cluster
	export KV_ADDR=127.0.0.1:${ports[n1]}
	for leader in n2 n1; do
		eventually kv-cluster transfer $leader
		kv-backup -t 60 --restore --force archive
		assert_equal "$(kv-queue list --json late: | jq -r .state)" delayed
		kv-set q:a $leader
		kv-queue work -t 60 --results done: q: cat
		assert_equal "$(kv-get done:a | jq -r .stdout)" $leader
		printf 'p:%s\t1\n' a b | kv-set --bulk --replace p:
		kv-get --dump -p p: >dump
		printf 'p:%s\t1\n' a c | kv-set --bulk --replace p:
		assert_equal "$(kv-get -k -p p: | xargs)" 'p:a p:c'
		kv-set -a "127.0.0.1:${ports[n3]}" --bulk --replace p: dump
		assert_equal "$(kv-get -k -p p: | xargs)" 'p:a p:b'
		kv-del --force --prefix ''
	done
}

@test "a node of 0.9.0 is added to a mixed Raft cluster" {
	bulk='' add_older
}

@test "a node of 0.9.0 is added to a mixed masterless cluster" {
	bulk='' add_older --mode masterless
}

@test "programs of both releases share a directory" {
	share_directory
}

@test "neither release takes the other's search index for damage" {
	export KV_DIR=s
	seq 100000 | sed 's/.*/k&\t{"n":&}/' | kv-set --bulk
	for bin in "$BUILD" "$OLDER/build"; do
		for _ in 1 2 3; do
			assert_equal "$("$bin/kv-search" -w n=5)" k5
		done
		assert_equal "$("$bin/kv-search" -w n=5 5)" k5
		[ -n "$(find s -name 'search.*')" ]
		[ -n "$(find s -name '*.col')" ]
		kv-serve --check
		"$OLDER/build/kv-serve" --check
	done
}

@test "a cluster refuses shared locks and jobs put first until its last node is upgraded" {
	plan_cluster 3
	start_node n1
	for node in n2 n3; do start_older $node; done
	await_cluster
	export KV_ADDR=127.0.0.1:${ports[n1]}
	for leader in n2 n1; do
		eventually kv-cluster transfer $leader
		run ! kv-lock -t 60 --slots 2 name touch ran
		run ! kv-queue add -t 60 --first q: urgent
		[ ! -e ran ]
		run -1 kv-queue list q:
		seq 3 | kv-queue run -t 60 "$leader:" true
		kv-set "$leader:bad" x
		run -1 kv-queue work -t 60 --tries 1 "$leader:" false
		run -1 kv-queue wait -t 60 "$leader:"
		assert_output --partial '1 job was given up'
	done
	for node in n2 n3; do
		stop_node $node
		start_node $node
		await_cluster
	done
	eventually kv-lock --slots 2 name kv-lock -n --slots 2 name true
	kv-queue add --first q: urgent
}
