#!/usr/bin/env bats
# Administration while a copy is slow.
# shellcheck disable=SC2154 # network.bash sets variables

setup() {
	load ../bats/support/helper
	load network
	cd "$BATS_TEST_TMPDIR" || exit
	start_network 4
}

node_of() {
	on 4 kv-cluster status --json | jq -enr "input | .nodes[] | select(.node == \"$1\") | $2"
}

id_of() {
	send_lines "unix:$1/kv.sock" '{"op":"info"}' | jq -enr 'input | .info.node_id'
}

start_with_data() {
	start_nodes 3 --mode "$1"
	[ "$1" != raft ] || eventually on 4 kv-cluster transfer n1
	text 3000000 | fold -w 10000 | sed '=' | sed 'N; s/\n/\t/' | on 4 kv-set --bulk --chunk 30
	for n in 1 2 3; do eventually kv-get -a unix:n$n/kv.sock --stale-ok 300 >/dev/null; done
	# A masterless cluster's lock leader would first have to hand over.
	lead=$(send_lines unix:n1/kv.sock '{"op":"info"}' | jq -enr 'input | (.info.lock_leader // "n1")[1:]')
	node=$((lead % 3 + 1)) other=$(((lead + 1) % 3 + 1))
}

# thin_links_to HOST KBIT - those of the nodes; clients stay fast.
thin_links_to() {
	shape 2 "$2e-3" 0 "$1"
	shape 2 1000 0 4
}

abandon_and_repeat() {
	start_with_data "$1"
	thin_links_to "$node" 1000
	run -75 on 4 kv-cluster repair -t 3 "n$node"
	assert_output --partial 'keeps trying in the background'
	eventually node_of "n$node" '.copied_bytes > 1000 and .copied_bytes < 2000000'
	id=$(id_of "n$node")
	run -0 on 4 kv-cluster status
	assert_output --regexp "n$node: [0-9.]+[KM] of 29[0-9]{2}K copied"
	[ "$1" != raft ] || assert_equal "$(node_of "n$node" .role)" learner
	run -69 on 4 kv-cluster repair -t 2 "n$other"
	assert_output --partial "'n$node' is being synchronised"
	run -75 on 4 kv-cluster repair -t 1 "n$node"
	shape 2 1000 0
	eventually node_of "n$node" '.copied_bytes == null and .state == "ok"'
	assert_equal "$(id_of "n$node")" "$id"
	run -0 on 4 kv-cluster repair "n$node"
	assert_output "n$node repaired"
	[ "$(id_of "n$node")" != "$id" ]
}

@test "Raft: a repair shows its progress, resumes, and holds up a second one" {
	abandon_and_repeat raft
}

@test "masterless: a repair shows its progress, resumes, and holds up a second one" {
	abandon_and_repeat masterless
}

# bats test_tags=full
@test "a repair outlasts the default timeout while its copy advances" {
	start_with_data raft
	thin_links_to 3 650
	on 4 kv-cluster repair n3
	((SECONDS > 30))
}

# begin_long_repair MODE SECONDS - of a store that takes a moment to erase.
begin_long_repair() {
	start_nodes 3 --mode "$1"
	[ "$1" != raft ] || eventually on 4 kv-cluster transfer n1
	seq 250000 | sed 's/$/\tv/' | on 4 kv-set --bulk --chunk 1000
	eventually node_of n3 '.keys >= 250000'
	thin_links_to 3 2000
	on 4 timeout "$2" kv-cluster repair n3 3>&- &
	repair=$!
	eventually node_of n3 '.copied_bytes > 1000 and .copied_bytes < 5000000'
}

# bats test_tags=full
@test "also if erasing the node takes a moment" {
	begin_long_repair masterless 40
	wait $repair || status=$?
	assert_equal "$status" 124
}

# bats test_tags=full
@test "also if the store grows meanwhile" {
	begin_long_repair raft 40
	text 30000000 | fold -w 10000 | sed '=' | sed 'N; s/\n/x\t/' | on 4 kv-set --bulk --chunk 30
	wait $repair || status=$?
	assert_equal "$status" 124
}

# bats test_tags=full
@test "and fails, with the reason, once it has stopped" {
	start_with_data masterless
	thin_links_to 3 1000
	on 4 timeout 100 kv-cluster repair n3 2>error 3>&- &
	repair=$!
	eventually node_of n3 '.copied_bytes > 1000 and .copied_bytes < 2000000'
	kill -KILL "${member_pids[3]}"
	wait $repair || status=$?
	assert_equal "$status" 75
	grep 'has not advanced for 30 seconds (it does not respond)' error
}

# bats test_tags=full
@test "also if clients' writes still reach the node" {
	start_with_data masterless
	thin_links_to $node 1000
	on 4 timeout 100 kv-cluster repair n$node 3>&- &
	repair=$!
	eventually node_of n$node '.copied_bytes > 1000 and .copied_bytes < 2000000'
	for pair in "$lead $node" "$node $lead"; do
		echo "link $pair 1 1 100" >&"$wire_in"
		read -r -u "$wire_out" _
	done
	while kill -0 $repair 2>/dev/null; do
		kv-set -a unix:n$other/kv.sock "event:$SECONDS" x
	done
	wait $repair || status=$?
	assert_equal "$status" 75
}
