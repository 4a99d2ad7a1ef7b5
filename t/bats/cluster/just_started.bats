# just_started.bats - admin commands wait for nodes that run but are not
# connected yet. Isolation keeps a node in that state for as long as needed.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	load ../support/local_cluster
	cd "$BATS_TEST_TMPDIR" || exit
	avoid_elections # the node to be removed could win one
	plan_local_cluster
	start_local_cluster
	lead=$(kv_leader)
	read -r node other < <(kv_status '[.nodes[] | select(.role != "leader").node] | join(" ")')
}

# in_background ARGUMENT... - runs kv-cluster; finished waits for its success.
in_background() {
	kv-cluster "$@" --timeout 120 >said 2>&1 3>&- &
	command=$!
	servers+=("$command")
}

finished() {
	reap "$command" || fail "$(cat said)"
}

# failures - how many admin commands the nodes have refused.
failures() {
	cat cluster_data/n*/kv-serve.log | grep -c 'admin command failed' || true
}

has_failed() {
	[ "$(failures)" -gt 0 ]
}

# bats test_tags=full
@test "transfer waits for a node that has just been started" {
	kv-cluster down "$node"
	kv-set k v
	kv-cluster up "$node"
	run -0 kv-cluster transfer "$node"
	[ "$(kv_leader)" = "$node" ]
}

# bats test_tags=full
@test "transfer does not stop writes while it waits for the node" {
	kv-cluster down --isolate "$node"
	kv-set -a "$(kv_address "$lead")" k v
	in_background transfer "$node"
	run -69 kv-cluster transfer "$node" --timeout 2
	assert_output --regexp "cannot transfer leadership to '$node': it (is not connected|has not caught up)"
	[ "$(failures)" -eq 0 ]
	kv-cluster up "$node"
	finished
	[ "$(kv_leader)" = "$node" ]
}

# bats test_tags=full
@test "remove waits for the other nodes to connect to the leader" {
	kv-cluster down --isolate "$other"
	in_background remove "$node"
	eventually has_failed
	kv-cluster up "$other"
	finished
	[ "$(<said)" = "$node removed" ]
}

# bats test_tags=full
@test "remove asks again when the leader is deposed meanwhile" {
	kv-cluster down --isolate "$other"
	in_background remove "$node"
	eventually grep -q "remove.*$node" "cluster_data/$lead/kv-serve.log"
	kv-cluster partition n1/n2/n3
	eventually has_failed
	kv_await '.leader == null'
	# The node that is to go must not be elected.
	kv-cluster partition "$lead,$other/$node"
	finished
	[ "$(<said)" = "$node removed" ]
}

# bats test_tags=full
@test "add waits for an election while a majority runs" {
	kv-cluster partition n1/n2/n3
	kv_await '.leader == null'
	in_background add "n4=127.0.0.1:$((port + 3))"
	eventually has_failed
	kv-cluster heal
	finished
	[ "$(<said)" = 'n4 added' ]
}

# bats test_tags=full
@test "nothing waits for a majority that is down" {
	kv-cluster down "$other"
	kv-cluster down "$lead"
	run -69 timeout 60 kv-cluster transfer "$node" --timeout 3600
	run -69 timeout 60 kv-cluster remove "$other" --timeout 3600
}
