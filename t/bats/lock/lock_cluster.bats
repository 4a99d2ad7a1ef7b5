#!/usr/bin/env bats
# kv-lock with a cluster: locks outlive their leader.

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
}

# await_waiters NODE N - until so many wait at that node, or at its successor as
# the leader.
await_waiters() {
	eventually leader_has_waiters "$@"
}

leader_has_waiters() {
	[ "$(node_info "$(leader_of "$1")" lock_waiters)" = "$2" ]
}

@test "who has a lock and who waits for it do not notice that the leader is lost" {
	start_cluster 3 --election-timeout 800
	old=$(leader_of n1)
	mapfile -t others < <(printf '%s\n' n1 n2 n3 | grep -vx "$old")
	# One of them has to find another node, the other asks through one.
	all=127.0.0.1:${ports[$old]},127.0.0.1:${ports[${others[0]}]},127.0.0.1:${ports[${others[1]}]}

	kv-lock -a "$all" a sh -c "echo \$KV_LOCK_TOKEN >first; echo >held
		read -r _ <go; kv-set -a $all --fenced x 1" &
	holder=$!
	await_fifo held
	kv-lock -a "127.0.0.1:${ports[${others[0]}]}" a \
		sh -c "echo \$KV_LOCK_TOKEN >second" &
	waiter=$!
	await_waiters "$old" 1
	kill_node "$old"
	await_leader "${others[0]}"
	new=$(leader_of "${others[0]}")
	await_waiters "$new" 1
	run -1 kv-lock -n -a "$all" a true
	assert_output --partial "has been held by $(hostname), process $holder,"

	notify_fifo go
	ended 0 $holder
	ended 0 $waiter
	run -0 kv-get -a "127.0.0.1:${ports[$new]}" x
	assert_output 1
	[ "$(cat second)" -gt "$(cat first)" ]
	run -1 kv-lock --list -a "127.0.0.1:${ports[$new]}"
}

# bats test_tags=full
@test "a node that is told to end hands those who wait to the next leader" {
	start_cluster 3 --election-timeout 800
	old=$(leader_of n1)
	near=$(printf '%s\n' n1 n2 n3 | grep -vx "$old" | head -n 1)
	export KV_ADDR=127.0.0.1:${ports[$near]}
	kv-lock a sh -c 'echo >held; read -r _ <go' &
	holder=$!
	await_fifo held
	kv-lock a true &
	waiter=$!
	await_waiters "$old" 1
	kill -TERM "${pids[$old]}"
	ended 0 "${pids[$old]}"
	run ! grep 'are not reading their replies' "$old.log"
	await_leader "$near"
	notify_fifo go
	ended 0 $holder
	ended 0 $waiter
}

# bats test_tags=full
@test "who waits for a lock is handed from leader to leader" {
	start_cluster 3
	export KV_ADDR=127.0.0.1:${ports[n1]}
	kv-lock a sh -c 'echo >held; read -r _ <go' &
	await_fifo held
	waiters=()
	for node in n1 n2 n3; do
		kv-lock -a "127.0.0.1:${ports[$node]}" a true &
		waiters+=($!)
	done
	await_waiters "$(leader_of n1)" 3
	for node in n1 n2 n3 n1 n2 n3 n1 n2 n3; do
		kv-cluster transfer "$node" -a "$KV_ADDR"
		await_waiters "$node" 3
	done
	kill -0 "${pids[@]}"
	notify_fifo go
	for waiter in "${waiters[@]}"; do
		ended 0 "$waiter"
	done
}

# bats test_tags=full
@test "a node that hangs costs no lock, old or new" {
	start_cluster 3
	leader=$(leader_of n1)
	mapfile -t others < <(printf '%s\n' n1 n2 n3 | grep -vx "$leader")
	hung=${others[0]}
	export KV_ADDR=127.0.0.1:${ports[$hung]},127.0.0.1:${ports[$leader]}
	# Each runs for longer than a lock lasts that is not renewed.
	kv-lock --ttl 9 a sh -c 'echo >held; sleep 10' &
	holder=$!
	await_fifo held
	kill -STOP "${pids[$hung]}"
	run -0 kv-lock --ttl 9 b sleep 10
	ended 0 $holder
	kill -CONT "${pids[$hung]}"
}

# bats test_tags=full
@test "without a majority no lock is given, and the reason is told" {
	start_cluster 3 --election-timeout 500
	KV_ADDR=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]},127.0.0.1:${ports[n3]}
	export KV_ADDR
	kv-lock a true
	old=$(leader_of n1)
	for node in n1 n2 n3; do
		[ "$node" = "$old" ] || kill_node "$node"
	done
	run -69 kv-lock a touch never
	assert_output --partial 'a majority of the nodes are unreachable'
	[ ! -e never ]
}

# regain_quorum [REPLY] - a mock that takes over half of "-t 10" to refuse a
# request. It answers the next with REPLY, or grants it.
regain_quorum() {
	local grant='{"ok":true,"version":"7"}'

	FIRST_DELAY=5.1 "$tests/scripted_server" sock \
		'{"ok":false,"error":"UNAVAILABLE","message":"no quorum","final":true}' \
		"${1:-$grant}" >requests 3>&- &
	servers+=($!)
	eventually test -S sock
}

# bats test_tags=full
@test "without a quorum, no retry begins that would outlast the timeout" {
	regain_quorum
	run -69 kv-lock -a unix:sock -t 10 a true
	assert_output --partial 'no quorum'
}

# bats test_tags=full
@test "with --wait, a retry may outlast the timeout" {
	regain_quorum
	run -0 kv-lock -a unix:sock -t 10 -w 60 a printenv KV_LOCK_TOKEN
	assert_output 7
}

# bats test_tags=full
@test "the retry of a worker with an endless --wait may outlast the timeout too" {
	regain_quorum '{"ok":false,"error":"BADREQUEST","message":"second attempt"}'
	run -65 kv-queue work -a unix:sock -t 10 --wait q: true
	assert_output --partial 'second attempt'
}
