# follow_cluster.bats - kv-watch on the nodes of a cluster.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# address NODE... - of several, in this order.
address() {
	local node list=

	for node; do
		list+=${list:+,}127.0.0.1:${ports[$node]}
	done
	echo "$list"
}

# bats test_tags=quick
@test "every node shows the same changes, at the same positions" {
	start_cluster 3
	KV_ADDR=$(address n1 n2 n3)
	export KV_ADDR
	kv-set first 1
	# A node that lags gives a cursor for its empty listing first.
	cursor=$(timeout 60 kv-watch --json -p first -n 1 |
		jq -r 'select(.cursor).cursor' | tail -n 1)
	for i in $(seq 20); do
		kv-set "k$i" "$i"
	done
	printf 'a\t1\nb\t2\n' | kv-set --bulk
	kv-del a
	for node in n1 n2 n3; do
		KV_ADDR=$(address "$node") kv-watch --after "$cursor" \
			-n 23 >"$node.changes"
	done
	cmp n1.changes n2.changes
	cmp n1.changes n3.changes
	[ "$(cut -f 2- n1.changes | tail -n 3)" = \
		$'set\ta\t1\nset\tb\t2\ndel\ta' ]
	run -1 grep reset n1.changes
	KV_ADDR=$(address n3) run -0 timeout 60 kv-watch -p k1 -n 11
	assert_line --regexp $'^[0-9]+\\+\treset$'
	assert_line --regexp $'^[0-9]+\tset\tk19\t19$'
}

@test "a follower misses nothing while nodes are killed, one after the other" {
	start_cluster 3
	KV_ADDR=$(address n1 n2 n3)
	export KV_ADDR
	kv-set k 0
	# It begins at another node than who is killed first, and ends there.
	KV_ADDR=$(address n2 n3 n1) kv-watch --timeout 60 -p k \
		>changes 3>&- &
	follower=$!
	servers+=("$follower")
	# A listing that overlaps writes may report a value twice.
	eventually grep -q $'^[0-9]*\tset\tk\t0$' changes
	for ((i = 1; i <= 150; i++)); do
		kv-set --timeout 60 k $i
		case $i in
		30 | 60 | 90 | 120)
			node=n$((i / 30 % 3 + 1))
			kill_node "$node"
			;;
		45 | 75 | 105 | 135) start_node "$node" ;;
		esac
	done
	eventually grep -q $'\tset\tk\t150$' changes
	kill "$follower"
	# An election moves the position, which an "at" may report.
	cut -f 2- changes | grep -vx at >events
	[ "$(head -n 1 events)" = reset ]
	[ "$(grep -c reset events)" -eq 1 ]
	tail -n +2 events | cmp - <(seq 0 150 | sed 's/^/set\tk\t/')
}

@test "a node that was just started tells nothing old as new" {
	start_cluster 3
	for i in $(seq 20); do
		ask n1 '{"op":"set","key":"k","value":"old"}' >answer
	done
	for node in n1 n2 n3; do
		kill_node "$node"
	done
	start_node n1
	KV_ADDR=$(address n1) kv-watch --timeout 60 --after now -p k \
		-n 1 >changes 3>&- &
	follower=$!
	servers+=("$follower")
	await_info n1 connections 3
	start_node n2
	start_node n3
	await_leader n2
	# Its first line shows that "now" has been fixed.
	eventually test -s changes
	kv-set -a "$(address n2 n3)" --timeout 60 k new
	ended 0 "$follower"
	[ "$(grep -c old changes)" -eq 0 ]
	grep -q new changes
}

@test "a follower leaves a node that hangs" {
	start_cluster 3
	node=$(leader_of n1)
	mapfile -t others < <(printf '%s\n' n1 n2 n3 | grep -vx "$node")
	kv-set -a "$(address "$node")" k 1
	kv-watch -a "$(address "${others[@]}")" -p k -n 2 >changes 3>&- &
	follower=$!
	servers+=("$follower")
	eventually grep -q $'set\tk\t1' changes
	kill -STOP "${pids[${others[0]}]}"
	kv-set -a "$(address "$node")" k last
	ended 0 "$follower"
	grep -q $'set\tk\tlast' changes
	# One that begins does not stay there either.
	run -0 timeout 60 kv-watch -a "$(address "${others[@]}")" -p k -n 1
	assert_line --regexp $'set\tk\tlast$'
	kill -CONT "${pids[${others[0]}]}"
}

@test "a node without a leader ends what it shows after 3 seconds" {
	start_cluster 3
	kv-set -a "$(address n1)" k 1
	kill_node n2
	kill_node n3
	run -69 timeout 60 kv-watch -a "$(address n1)" --timeout 3 --after now
	assert_output --partial 'has had no leader for 3 s'
}

# bats test_tags=quick
@test "a masterless cluster cannot be followed, and says what can" {
	start_cluster 3 --mode masterless
	run -2 kv-watch -a "$(address n1)"
	assert_output --partial 'does not support change streams; use a solo server or a Raft'
	run redis-cli -u "redis://$(address n1)" subscribe '__keyevent@0__:set'
	assert_output --partial 'does not support change streams; use a solo server or a Raft'
}
