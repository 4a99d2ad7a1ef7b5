#!/usr/bin/env bats
# kv-lock with a masterless cluster, whose Raft group serves the locks.
# shellcheck disable=SC2154 # cluster.bash sets variables
# bats file_tags=full

declare -gA ports

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
}

# find_leader NODE - takes a lock through it, then sets $leader and $others.
find_leader() {
	kv-lock -a "$(at "$1")" probe true
	leader=$(node_info "$1" lock_leader)
	mapfile -t others < <(printf '%s\n' n1 n2 n3 | grep -vx "$leader")
}

# has_lock_waiters NODE N - so many wait at the leader that this node knows.
has_lock_waiters() {
	local name

	name=$(node_info "$1" lock_leader)
	[ -n "$name" ] && [ "$(node_info "$name" lock_waiters)" = "$2" ]
}

# start_masterless [OPTION...] - three nodes, all in KV_ADDR.
start_masterless() {
	start_cluster 3 --mode masterless "$@"
	export KV_ADDR=${members//n[1-3]=/}
	find_leader n1
}

at() {
	echo "127.0.0.1:${ports[$1]}"
}

# token [OPTION...] - a new fencing token.
token() {
	kv-lock "$@" name printenv KV_LOCK_TOKEN
}

# rises [OPTION...] - a new token exceeds $last, and replaces it.
rises() {
	local next

	next=$(token "$@")
	[ "$next" -gt "${last:-0}" ] || fail "token $next after $last"
	last=$next
}

@test "clients of all nodes exclude each other" {
	start_masterless
	kv-set count 0
	workers=()
	for node in n1 n2 n3 n1 n2 n3; do
		for _ in {1..10}; do
			# shellcheck disable=SC2016 # for the inner shell
			kv-lock -a "$(at $node)" zähler:計数 sh -c '
				echo "$KV_LOCK_TOKEN" >>tokens
				kv-set count $(($(kv-get count) + 1))'
		done &
		workers+=($!)
	done
	ended 0 "${workers[@]}"
	run -0 kv-get count
	assert_output 60
	sort -c -n -u tokens
	run -0 kv-get --keys
	assert_output $'awaited\ncount'
}

@test "the holder and the waiters outlive the leader" {
	start_masterless
	old=$leader
	kv-lock -a "$(at "$old"),$KV_ADDR" a sh -c "echo \$KV_LOCK_TOKEN >>tokens
		echo >held; read -r _ <go" &
	holder=$!
	await_fifo held
	waiters=()
	for address in "$(at "$old"),$KV_ADDR" "$(at "${others[0]}")" "$(at "${others[1]}")"; do
		kv-lock -a "$address" a sh -c "echo \$KV_LOCK_TOKEN >>tokens" &
		waiters+=($!)
	done
	eventually has_lock_waiters "$old" 3
	kill_node "$old"
	find_leader "${others[0]}"
	eventually has_lock_waiters "$leader" 3
	run -1 kv-lock -n a true
	assert_output --partial "has been held by $(hostname), process $holder,"
	run -0 kv-lock --list
	assert_output --regexp "^a	$(cat tokens)	.*	$holder	"
	run -0 jq -r .state < <(kv-lock --list --json)
	assert_output held

	notify_fifo go
	ended 0 $holder "${waiters[@]}"
	assert_equal "$(wc -l <tokens)" 4
	sort -c -n -u tokens
	run -1 kv-lock --list
}

@test "keys are read and written while locks wait for a leader" {
	# n1 and n2 stand for election only after 15 seconds.
	plan_cluster 3
	start_node n1 --mode masterless --election-timeout 15000
	start_node n2 --mode masterless --election-timeout 15000
	start_node n3 --mode masterless
	await_cluster
	export KV_ADDR=${members//n[1-3]=/}
	rises
	kill -STOP "${pids[n3]}" # were it killed, they would not wait
	kv-lock -t 120 name sh -c "echo \$KV_LOCK_TOKEN >token" &
	waiter=$!
	kv-set key value
	run -0 kv-get key
	assert_output value
	run -69 kv-lock -t 1 other touch never
	[ ! -e token ]
	[ ! -e never ]

	kill -CONT "${pids[n3]}"
	ended 0 $waiter
	[ "$(cat token)" -gt "$last" ]
}

@test "a leader that is stopped hands its waiters on" {
	start_masterless
	export KV_ADDR
	KV_ADDR=$(at "${others[0]}")
	kv-lock a sh -c 'echo >held; read -r _ <go' &
	holder=$!
	await_fifo held
	kv-lock a true &
	waiter=$!
	eventually has_lock_waiters "$leader" 1
	kill -TERM "${pids[$leader]}"
	ended 0 "${pids[$leader]}"
	run ! grep 'are not reading their replies' "$leader.log"
	notify_fifo go
	ended 0 $holder $waiter
}

@test "a lease that is not renewed expires, also under the next leader" {
	start_masterless
	last=$(ask n1 '{"op":"lock","key":"name","value":"gone","ttl":2}' |
		jq -enr input.version)
	kill_node "$leader"
	rises --wait 60
}

@test "tokens rise while every member is replaced" {
	start_masterless
	kept=$(ask n1 '{"op":"lock","key":"kept","value":"me","ttl":600}')
	for i in 1 2 3; do
		new=m$i
		ports[$new]=$("$tests/socket" free 1)
		spawn_node $new --mode masterless --join --secret-file secret \
			--port "${ports[$new]}"
		kv-cluster add "$new=$(at $new)" -a "$KV_ADDR"
		KV_ADDR=${KV_ADDR#*,},$(at $new)
		rises -a "$(at $new)"
		kv-cluster remove n$i -a "$KV_ADDR"
		kill_node n$i
		rises
	done
	run -0 ask m1 '{"op":"lock","key":"kept","value":"me","ttl":600}'
	assert_output "$kept"
}

# is_compacted NODE
is_compacted() {
	[ "$(du -sb --exclude 'kv.ballast.*' "$1/members" | cut -f 1)" -lt 1500000 ]
}

@test "the log is compacted, and a node that was away gets a snapshot" {
	start_masterless --election-timeout 2000
	away=${others[0]}
	kill_node "$away"
	# About 6 MB of log.
	holder=$(printf 'x%.0s' {1..500})
	for i in {1..8000}; do
		echo "{\"op\":\"lock\",\"key\":\"l$i\",\"value\":\"$holder\",\"ttl\":600}"
		((i <= 100)) ||
			echo "{\"op\":\"unlock\",\"key\":\"l$((i - 100))\",\"value\":\"$holder\"}"
	done | "$tests/socket" talk "$(at "${others[1]}")" >replies
	assert_equal "$(grep -c '"ok":true' replies)" 15900
	eventually is_compacted "$leader"
	eventually is_compacted "${others[1]}"
	rises

	start_node "$away" --mode masterless
	await_log "$away" 'fetching a snapshot'
	kill_node "$leader"
	rises -t 60
	assert_equal "$(kv-lock --list l | wc -l)" 100
}

# bats test_tags=quick
@test "rights apply through every node" {
	umask 077
	head -c 32 /dev/urandom | base64 >deploy.token
	echo "deploy $(kv-serve --hash-token <deploy.token) rw:app: r:config:" >users
	plan_cluster 3
	for node in n1 n2 n3; do
		start_node $node --mode masterless --users users
	done
	kv-lock -d n1 secret sh -c 'echo >held; read -r _ <go' &
	holder=$!
	await_fifo held
	for node in n1 n2 n3; do
		KV_ADDR=$(at $node)
		export KV_ADDR KV_TOKEN_FILE=deploy.token
		run -0 kv-lock app:l sh -c 'kv-lock --list | cut -f 1'
		assert_output app:l
		run -77 kv-lock config:l touch never
		assert_output "kv-lock: permission denied: 'deploy' may not write 'config:l'"
		unset KV_TOKEN_FILE
		run -77 kv-lock app:l touch never
	done
	[ ! -e never ]
	notify_fifo go
	ended 0 $holder
}

@test "what needs a lock and a key in one transaction is refused" {
	start_masterless
	instead='use a solo server or a Raft cluster (--mode raft)'
	kv-set job:1 x
	for command in 'kv-set --fenced job:1 y' 'kv-del --fenced job:1'; do
		# shellcheck disable=SC2086 # several words
		run -2 kv-lock a $command
		assert_output "${command%% *}: a masterless cluster does not support fenced writes; $instead"
	done
	run -2 kv-queue work job: touch never
	assert_output "kv-queue: a masterless cluster does not support job queues; $instead"
	for members in '"prefix":"job:"' \
		'"key":"job:1","if_version":"1"' '"key":"job:1","died":true'; do
		run -0 ask n1 "{\"op\":\"unlock\",\"value\":\"me\",$members}"
		assert_output --partial "does not support job queues; $instead"
	done
	run -0 kv-get job:1
	assert_output x
	[ ! -e never ]
}

# bats test_tags=quick
@test "a lock name has at most 1024 bytes" {
	start_masterless
	name=$(printf 'x%.0s' {1..1024})
	kv-lock "$name" true
	run ! kv-lock "${name}x" true
	assert_output 'kv-lock: lock name too long: the limit is 1024 bytes in a masterless cluster'
}
