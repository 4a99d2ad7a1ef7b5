#!/usr/bin/env bats
# kv-lock: commands that run one after the other, on one server.
# shellcheck disable=SC2016,SC2030,SC2031 # for the shells that it starts
# bats file_tags=full,threads

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held alive
}

# hold - a process that has the lock "a" until `let_go`: $holder.
hold() {
	kv-lock --ttl 600 a sh -c 'echo >held; read -r _ <go' &
	holder=$!
	await_fifo held
}

let_go() {
	notify_fifo go
	ended 0 "$holder"
}

# bats test_tags=quick
@test "a command has the lock, and its exit status is that of kv-lock" {
	start_server
	run -7 kv-lock a sh -c 'echo "$KV_LOCK $KV_LOCK_TOKEN"; exit 7'
	assert_output 'a 1'
	run -0 kv-lock a printenv KV_LOCK_TOKEN
	[ "$output" -gt 1 ]
}

# bats test_tags=quick
@test "a command that is killed, missing or no program is told apart" {
	start_server
	run -137 kv-lock a sh -c 'kill -KILL $$'
	run -127 kv-lock a ./nothing
	assert_output --partial "cannot run './nothing': No such file"
	run -126 kv-lock a ./go
	assert_output --partial 'Permission denied'
	run -1 kv-lock --list
}

# bats test_tags=quick
@test "who does not want to wait is told who has the lock" {
	start_server
	hold
	run -1 kv-lock -n a true
	assert_output --regexp \
		"^kv-lock: 'a' has been held by $(hostname), process $holder, for [0-9]+ s$"
	run -9 kv-lock -w 0.1 -E 9 a true
	assert_output --partial 'has been held by'
	run -1 kv-lock -w 0 a true
	run -0 kv-lock -n b true
	eventually has_waiters 0
	let_go
	run -0 kv-lock -n a true
}

# bats test_tags=quick
@test "the list says who holds what since when" {
	start_server
	hold
	run -0 kv-lock --list
	assert_output --regexp \
		"^a	[0-9]+	$(hostname)	$holder	20[0-9-]+T[0-9:]+Z$"
	run -1 kv-lock --list b
	let_go
	run -1 kv-lock --list
}

# bats test_tags=quick
@test "a list of several pages has each lock once" {
	start_server
	seq -f 'n%04.0f' 1999 >names
	sed 's/.*/{"op":"lock","key":"&","value":"me","ttl":3600}/' names |
		nc -N 127.0.0.1 "$port" >replies
	kv-lock --list >list
	cut -f 1 list | cmp - names
}

@test "those who wait are served in their order" {
	start_server
	hold
	for i in 1 2 3 4 5; do
		kv-lock a sh -c "echo $i >>order" &
		waiters[i]=$!
		eventually has_waiters "$i"
	done
	let_go
	ended 0 "${waiters[@]}"
	run -0 paste -s -d ' ' order
	assert_output '1 2 3 4 5'
}

@test "of many that add one to a file under the lock, none is lost" {
	start_server
	echo 0 >sum
	for i in $(seq 20); do
		kv-lock a sh -c 'read -r n <sum; echo $((n + 1)) >sum' &
		pids[i]=$!
	done
	ended 0 "${pids[@]}"
	run -0 cat sum
	assert_output 20
}

# bats test_tags=quick
@test "a signal goes to the command" {
	start_server
	kv-lock a sh -c 'trap "echo got it >got; exit 3" TERM
		(echo >held; exec sleep 1000) & wait' &
	holder=$!
	await_fifo held
	kill -TERM $holder
	ended 3 $holder
	run -0 cat got
	assert_output 'got it'
}

@test "a signal ends who waits, and its place is gone" {
	start_server
	hold
	kv-lock a touch never &
	waiter=$!
	eventually has_waiters 1
	kill -TERM $waiter
	ended 143 $waiter
	eventually has_waiters 0
	let_go
	run -0 kv-lock -n a true
	[ ! -e never ]
}

@test "who closes the connection while he waits does not get the lock" {
	start_server
	hold
	for i in 1 2 3; do
		talk '{"op":"lock","key":"a","value":"'$i'","ttl":1000,"wait_ms":1000000}'
	done >answers
	run -0 grep -c '"error":"CONDITION"' answers
	assert_output 3
	let_go
	run -0 kv-lock -n a true
}

@test "what a killed kv-lock has started ends, and then the lock is free" {
	start_server
	# Whoever is left keeps the pipe open.
	kv-lock --ttl 100 a sh -c 'sleep 1000 & echo >held; sleep 1000' >alive &
	holder=$!
	exec 5<alive
	await_fifo held
	kill -KILL $holder
	# Well within the 100 s after which it would be free in any case.
	run -0 kv-lock -w 60 a true
	# The end of the file: a killed process may take a moment to close it.
	run -1 read -r -t 60 <&5
	exec 5<&-
}

# occupy TTL - a process that has the lock "a" for ever: $holder. What it runs has
# the file "work" as long as any of it is alive. $guard and $group are the others.
occupy() {
	kv-lock --ttl "$1" a flock -n work sh -c 'echo >held; sleep 1000; :' &
	holder=$!
	await_fifo held
	guard=$(pgrep -P $holder -x kv-lock)
	group=$(pgrep -P "$(pgrep -P $holder -x kv-reaper)" -x flock)
}

@test "a command ends before another has its lock, whoever of kv-lock is stopped" {
	start_server
	for others in '' guard 'guard -group'; do
		occupy 10 # the kill has a tenth of it
		others=${others/guard/$guard}
		# shellcheck disable=SC2086 # none, or several
		kill -STOP -- $holder ${others/group/$group}
		run -0 kv-lock -w 60 a flock -n work true
		# A suspended command is terminated, and kv-lock continued.
		ended "$([[ $others == *group ]] && echo 75 || echo 137)" $holder
		kill -CONT "$guard" || true
	done
}

@test "a command that is stopped does not keep its lock" {
	start_server
	occupy 5
	kill -STOP -- "-$group"
	run -0 kv-lock -w 60 a flock -n work true
	ended 75 $holder
}

@test "a job that is suspended goes on in time or not at all" {
	start_server
	run -0 "$tests/terminal" 24 80 nothing x bash -mc '
		kv-lock a sh -c "kill -TSTP 0; echo goes on"
		echo "stopped: $?"; fg; echo "ended: $?"
		kv-lock --ttl 10 a flock -n work sh -c "kill -TSTP 0; touch never"
		echo "stopped: $?"; kv-lock a flock -n work echo next'
	assert_output --regexp \
		'stopped: 148.*goes on.*ended: 0.*stopped: 148.*next'
	[ ! -e never ]
}

@test "the token of an expired lease cannot write any more" {
	start_server
	kv-set "{a}" before
	kv-lock --ttl 5 a sh -c 'kv-set --fenced "{a}" first || exit
		echo "$KV_LOCK_TOKEN" >held; read -r _ <go' &
	holder=$!
	token=$(await_fifo held)
	run -0 kv-get "{a}"
	assert_output first
	kill -STOP $holder
	run -0 kv-lock -w 60 a kv-set --fenced "{a}" second
	ended 137 $holder
	export KV_LOCK=a KV_LOCK_TOKEN=$token
	run -1 kv-set --fenced "{a}" late
	run -1 kv-del --fenced "{a}"
	run -1 kv-set --fenced --bulk <<<$'{a}\ty'
	run -0 kv-get "{a}"
	assert_output second
}

@test "a command ends before its lock does when no server answers" {
	start_server
	kv-lock --ttl 5 a sh -c 'trap "echo told >told; exit 0" TERM
		(echo >held; exec sleep 1000) & wait' 2>message &
	holder=$!
	await_fifo held
	kill -STOP "$server"
	ended 75 $holder
	kill -CONT "$server"
	run -0 cat told message
	assert_output --partial told
	assert_output --partial 'could not be renewed in time'
}

@test "without its server a lock is not lost at once, by whatever way it is asked" {
	start_server
	unset KV_ADDR
	kv-lock -d s --ttl 5 a sh -c 'trap "exit 0" TERM
		(echo >held; exec sleep 1000) & wait' 2>message &
	holder=$!
	await_fifo held
	kill_server
	ended 75 $holder
	run -0 cat message
	assert_output --partial 'could not be renewed in time'
}

@test "who wants a lock waits for a server" {
	kv-lock -d s -t 60 a touch began &
	waiter=$!
	start_server
	ended 0 $waiter
	[ -e began ]
}

@test "where the server hangs nothing is begun, and the status says so" {
	start_server
	kill -STOP "$server"
	run -69 kv-lock -t 0.2 a touch never
	assert_output --partial 'timed out'
	[ ! -e never ]
	kill -CONT "$server"
}

@test "a server that hangs is given up after the time for an answer, not later" {
	local began

	start_server
	kill -STOP "$server"
	for how in '' -n '-w 60'; do
		began=${EPOCHREALTIME/./}
		# shellcheck disable=SC2086 # none, or several
		run -69 kv-lock -t 3 --ttl 60 $how a touch never
		# With what waits for a lock or gives one back it would be 6 s.
		[ $((${EPOCHREALTIME/./} - began)) -lt 5900000 ]
	done
	[ ! -e never ]
	kill -CONT "$server"
}

@test "a lock outlives its server, and so do those who wait" {
	start_server
	hold
	kv-lock -t 60 a touch after &
	waiter=$!
	eventually has_waiters 1
	restart_server
	run -1 kv-lock -n a true
	let_go
	ended 0 $waiter
	[ -e after ]
}

@test "a server that is asked to end does not wait for those who wait" {
	start_server
	hold
	kv-lock -t 3 a true 2>message &
	waiter=$!
	eventually has_waiters 1
	stop_server
	run ! grep 'are not reading their replies' s.log
	ended 69 $waiter
	start_server
	let_go
}

@test "fenced writes are for what kv-lock runs" {
	run -2 kv-set -d s --fenced x 1
	assert_output --partial 'no lock is held'
	run -69 env KV_LOCK=a KV_LOCK_TOKEN=1 kv-set -d s --fenced x 1
	assert_output --partial '--fenced requires a server'
	start_server
	run -1 env KV_LOCK=a KV_LOCK_TOKEN=1 kv-set --fenced x 1
	run -1 kv-get x
}

@test "what makes no sense is refused" {
	run -2 kv-lock
	run -2 kv-lock a
	assert_output --partial 'missing COMMAND'
	run -2 kv-lock a -n true
	assert_output --partial "'-n' is not a command: options must come before NAME"
	run -2 kv-lock -n -w 3 a true
	run -2 kv-lock --ttl 0.5 a true
	assert_output --partial 'at least 1 second'
	run -2 kv-lock --list a b
}
