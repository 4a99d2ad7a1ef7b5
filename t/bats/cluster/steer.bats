#!/usr/bin/env bats
# What kv-cluster says and does for those who repeat themselves, interrupt it,
# look at it on a terminal, or read its state with a program.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/local_cluster
	cd "$BATS_TEST_TMPDIR" || exit
	plan_local_cluster
}

# members - as the node at that address has them.
members() {
	"$tests/socket" talk "$1" <<<'{"op":"info"}' | jq -r .info.members
}

# await_members ADDRESS PATTERN
await_members() {
	local end=$((SECONDS + 60))

	until members "$1" | grep -q "$2"; do
		[ $SECONDS -lt $end ] || fail "not $2: $(members "$1")"
	done
}

# status_says TEXT [OPTION...] - with a quorum. A node has only half a second to
# answer, so use it with eventually.
status_says() {
	run kv-cluster status "${@:2}"
	[[ $status -eq 0 && $output == *"$1"* ]]
}

# is_whole - three nodes that take part fully, as soon as all answer.
is_whole() {
	[ "$(eventually kv_status 'select(all(.nodes[]; .up)) |
		[.nodes[] | select(.state == "ok")] | length' -e)" -eq 3 ] ||
		fail "$(kv-cluster status)"
}

# interrupt_repair - $node, a follower of the leader $lead, is emptied, and
# neither filled yet nor is kv-cluster there to see to it.
interrupt_repair() {
	local address repair

	numbers 1000 | kv-set --bulk
	node=$(kv_follower)
	lead=$(kv_leader)
	address=$(kv_address "$lead")
	# So that it cannot end.
	kv-cluster down "$node" --pause
	kv-cluster repair "$node" 3>&- &
	repair=$!
	await_members "$address" "$node=[^ ]*/learner"
	kill -KILL "$repair"
	reap "$repair" || [ $? -eq 137 ]
}

# finish_repair - by asking for it once more.
finish_repair() {
	run -0 kv-cluster repair "$node"
	assert_output "$node repaired"
	is_whole
	run -0 kv-get -a "$(kv_address "$node")" --stale-ok --count
	assert_output 1000
}

# bats test_tags=quick
@test "a node that runs is not said to be brought up" {
	kv_setup
	run -0 kv-cluster up n1
	assert_output 'n1 was already running; none of its links is cut'
	kv-cluster down n1 --pause
	run -0 kv-cluster up n1
	assert_output 'n1 up'
	kv-cluster down n1
	run -0 kv-cluster up n1
	assert_output 'n1 up'
}

@test "a node that cannot start leaves nothing behind" {
	start_local_cluster
	run -2 kv-cluster add "n4=127.0.0.1:$port"
	assert_output --partial "'n1' and 'n4' have the same address"
	# Held by a server that is none of the cluster's.
	kv-serve -b -d cluster_data/other --port $((port + 3))
	run -74 kv-cluster add "n4=127.0.0.1:$((port + 3))"
	assert_output --partial 'Address already in use'
	run -0 cat cluster_data/nodes
	refute_output --partial n4
	run -0 kv-cluster add "n4=127.0.0.1:$((port + 4))"
	# Once more is no mistake; elsewhere is.
	run -0 kv-cluster add "n4=127.0.0.1:$((port + 4))"
	assert_output 'n4 added'
	run -2 kv-cluster add "n4=127.0.0.1:$((port + 5))"
	assert_output --partial "'n4' already exists at 127.0.0.1:$((port + 4))"
}

@test "a node that was removed by address is no member, and forgotten in the end" {
	start_local_cluster
	gone=$(kv_follower)
	run -0 kv-cluster remove -a "$(kv_address "$(kv_leader)")" "$gone"
	eventually status_says 'not a member'
	assert_line "$gone: not a member of the cluster"
	run -0 grep -c . cluster_data/nodes
	assert_output 3
	run -0 kv-cluster remove "$gone"
	assert_output "$gone removed"
	run -0 cat cluster_data/nodes
	refute_output --partial "$gone="
	run -0 kv-cluster start
	refute_output --partial "$gone "
	run -2 kv-cluster up "$gone"
	# A refusal for another reason stays one.
	run -1 kv-cluster remove "$(kv_leader)"
	assert_output --partial 'transfer leadership first'
}

@test "a node that is filled shows how far it is, on a terminal" {
	start_local_cluster
	numbers 1000 | kv-set --bulk --chunk 10
	# The addition cannot end before its progress is shown.
	for address in ${KV_ADDR//,/ }; do
		send_lines "$address" '{"op":"cluster_cut","nodes":"n4"}' | grep '"ok":true'
	done
	script -qec "kv-cluster add n4=127.0.0.1:$((port + 3))" /dev/null >shown 3>&- &
	adder=$!
	eventually grep -q copied shown
	kv-cluster heal
	reap "$adder"
	run -0 cat shown
	assert_output --regexp 'n4: [0-9.]+[BKM] of [0-9.]+[BKM] copied'
	assert_output --partial 'n4 added'
	run -0 kv-cluster remove n4
	run -0 kv-cluster add "n5=127.0.0.1:$((port + 4))"
	assert_output 'n5 added'
}

@test "an order that needs a node which is down says so" {
	kv_setup
	node=$(kv_follower)
	kv-cluster down "$node"
	for order in repair transfer; do
		run -69 kv-cluster "$order" "$node"
		assert_output "kv-cluster: node '$node' is down: start it first"
	done
	kv-cluster up "$node"
	run -0 kv-cluster transfer "$node"
	assert_output "$node leads"
}

@test "links are not said to be healed where nobody answers" {
	kv_setup
	kv-cluster down n1 --pause
	kv-cluster heal --timeout 3
	kv-cluster stop
	run -69 kv-cluster heal
	assert_output --partial 'no node of the cluster is running'
	run -69 kv-cluster status
	assert_output --regexp 'no node of the cluster responds: .*refused'
}

@test "a node that the others cannot do without stays" {
	for mode in raft masterless; do
		kv-cluster start --port "$port" --mode "$mode" -d "$mode"
		# shellcheck disable=SC2016 # a variable of jq
		followers=$(KV_CLUSTER=$mode eventually kv_status 'select(.quorum) |
			.leader as $l | [.nodes[].node | select(. != $l)] | join(" ")' -e)
		node=${followers##* }
		other=${followers%% *}
		kv-cluster down "$node" -d "$mode"
		for order in remove repair; do
			run -1 kv-cluster "$order" "$other" -d "$mode"
			assert_output --regexp "'$other' .* now: .*bring the others back first"
		done
		run -0 kv-cluster remove "$node" -d "$mode"
		eventually status_says '; quorum; 2 of 2 nodes up' -d "$mode"
		kv-cluster stop -d "$mode"
	done
}

@test "a repair that stopped between its halves is finished by another" {
	kv_setup
	numbers 1000 | kv-set --bulk
	node=$(kv_follower)
	run -0 kv-cluster remove -a "$(kv_address "$(kv_leader)")" "$node"
	finish_repair
}

@test "a repair is finished by another when both it and the node were killed" {
	kv_setup
	interrupt_repair
	kv-cluster down "$node"
	kv-cluster up "$node"
	finish_repair
}

@test "a repair is finished by another when the leader was killed, too" {
	kv_setup
	interrupt_repair
	kv-cluster down "$lead"
	kv-cluster up "$lead"
	kv-cluster up "$node"
	finish_repair
	[ "$(kv-get --count)" -eq 1000 ]
}

@test "a repair goes on when the leader changes, and is waited for" {
	start_local_cluster
	numbers 20000 | kv-set --bulk
	for first in leader node; do
		node=$(kv_follower)
		lead=$(kv_leader)
		kv-cluster down "$node" --pause
		kv-cluster repair "$node" >said 3>&- &
		repair=$!
		await_members "$(kv_address "$lead")" "$node=[^ ]*/learner"
		if [ $first = node ]; then
			kv-cluster up "$node"
		fi
		kill -KILL "$(cat "cluster_data/$lead/kv-serve.pid")"
		kv-cluster up "$lead"
		kv-cluster up "$node"
		reap "$repair"
		assert_equal "$(cat said)" "$node repaired"
		is_whole
	done
}

id_of() {
	send_lines "$(kv_address "$1")" '{"op":"info"}' | jq -ren 'input | .info.node_id'
}

@test "a repair after an interrupted one has finished erases the node again" {
	start_local_cluster
	node=$(kv_follower)
	first=$(id_of "$node")
	kv-cluster down "$node" --pause
	run ! kv-cluster repair -t 4 "$node"
	kv-cluster up "$node"
	is_erased() { before=$(id_of "$node") && [ "$before" != "$first" ]; }
	eventually is_erased
	is_voter() { ! kv-cluster status | grep learner; }
	eventually is_voter
	kv-cluster repair "$node"
	[ "$(id_of "$node")" != "$before" ]
}

@test "a repair that outlives its leader erases the node" {
	start_local_cluster --nodes 5
	node=$(kv_follower)
	lead=$(kv_leader)
	before=$(id_of "$node")
	kv-cluster down "$node" --pause
	kv-cluster repair "$node" 3>&- &
	repair=$!
	await_members "$(kv_address "$lead")" "$node=[^ ]*/learner"
	kv-set committed yes
	kv-cluster down "$lead"
	kv-cluster up "$node"
	reap "$repair"
	[ "$(id_of "$node")" != "$before" ]
	kv-cluster up "$lead"
}

@test "a node that was killed a moment ago is started again" {
	start_local_cluster
	# The signal waits, and ends it as soon as it is told to go on.
	kv-cluster down n1 --pause
	kill -ALRM "$(cat cluster_data/n1/kv-serve.pid)"
	run -0 kv-cluster up n1
	assert_output 'n1 up'
	kv_await '.nodes[0].up'
}

@test "the state has the same members whatever is known" {
	kv_setup
	names='[.nodes[] | keys_unsorted | join(" ")] | unique | .[]'
	nodes='node address up role state state_code release pid term leader last_index applied_index lag uptime_seconds disk_bytes keys clock_ahead_ms'
	all='mode quorum up leader term nodes'
	assert_equal "$(kv_status "$names")" "$nodes"
	assert_equal "$(kv_status 'keys_unsorted | join(" ")')" "$all"
	kv-set a 1
	numbers='[.nodes[] | .pid, .term, .last_index, .applied_index, .uptime_seconds, .disk_bytes, .keys] | min'
	end=$((SECONDS + 60))
	until [ "$(kv_status "$numbers")" -gt 0 ]; do
		[ $SECONDS -lt $end ] || fail "$(kv-cluster status --json)"
	done
	kv-cluster down n1
	kv-cluster down n2
	assert_equal "$(kv_status "$names")" "$nodes"
	assert_equal "$(kv_status '.nodes[0] | [.role, .up, .pid] | join(" ")')" \
		'down false '
	kv-cluster down n3
	run -69 --separate-stderr kv-cluster status --json
	assert_equal "$(jq -r 'keys_unsorted | join(" ")' <<<"$output")" "$all"
	assert_equal "$(jq -c '[.leader, .term, .quorum, .up]' <<<"$output")" \
		'[null,null,false,0]'
}

@test "the state is watched in place on a terminal, which is left as it was" {
	kv_setup
	for end in q SIGINT SIGTERM SIGHUP; do
		run -0 "$tests/terminal" 24 80 '3 of 3 nodes up' "$end" \
			kv-cluster status --watch
		assert_line 'settings kept'
		# Nothing is cleared before the new is there.
		assert_equal "$(grep -c '^.x1b.J' <<<"$output")" 1
		assert_line --regexp '^NODE .*3 of 3 nodes up.*x1b\[J$'
	done
}

@test "a terminal that is too small is not written beyond" {
	kv_setup
	run -0 "$tests/terminal" 3 20 ADDRESS q kv-cluster status --watch
	assert_line --regexp \
		'^NODE .{15}\\r\\nn1 .{17}\\r\\nn2 .{17}$'
	assert_line 'settings kept'
}

@test "without a terminal one state follows the other" {
	kv_setup
	kv-cluster status --watch >watched 3>&- &
	watcher=$!
	end=$((SECONDS + 60))
	until [ "$(grep -c '^NODE' watched)" -ge 2 ]; do
		kill -0 $watcher || fail "it has ended"
		[ $SECONDS -lt $end ] || fail "$(cat watched)"
	done
	kill -TERM $watcher
	reap $watcher
	run -1 grep $'\033' watched
	run -0 sed -n '6,8p' watched
	assert_line --index 0 --partial 'nodes up'
	assert_line --index 1 --regexp '^NODE'
}

@test "an error has its cause, also through a follower" {
	start_local_cluster
	kv-set text x
	for node in "$(kv_leader)" "$(kv_follower)"; do
		send_lines "$(kv_address "$node")" '{"op":"add","key":"text","by":1}' \
			'{"op":"set","key":"k","value":"","lock":"l","token":"1"}' \
			'{"op":"scan","cursor":"bad"}' '{"op":"get"}' >replies
		assert_equal "$(jq -r .cause replies | xargs)" 'not_integer lock_lost bad_cursor null'
	done
}
