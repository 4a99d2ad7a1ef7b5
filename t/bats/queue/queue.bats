#!/usr/bin/env bats
# Queues that give up: attempts, dead letters, delays, parallel workers,
# draining and the states of jobs.
# shellcheck disable=SC2016,SC2030,SC2031 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
}

# states PREFIX - key, state, attempts, failures, exit status and death of each.
states() {
	kv-lock --list --json "$1" | jq -r '[.key, .state, .attempts, .failures,
		.exit_status, .worker_died] | map(tostring) | join(" ")'
}

has_states() {
	[ "$(states "$1")" = "$2" ]
}

# running N - the commands of so many jobs of start_gated have started.
running() {
	[ "$(find . -name 'started?' | wc -l)" = "$1" ] || return
	[ "$(states job: | grep -c running)" = "$1" ]
}

no_locks() {
	! kv-lock --list
}

# fail_job SECONDS - takes a job and reports status 3, with that backoff.
fail_job() {
	local key

	key=$(talk '{"op":"take","prefix":"job:","value":"me","ttl":600}' | jq .key)
	talk "{\"op\":\"unlock\",\"key\":$key,\"value\":\"me\",\"status\":3,\"ttl\":$1}"
}

# start_gated OPTION... - a $worker whose job N waits for a line in the FIFO goN.
start_gated() {
	for i in 1 2 3 4; do
		mkfifo "go$i"
		kv-set "job:$i" "$i"
	done
	kv-queue work "$@" job: sh -c 'n=$(cat); : >"started$n"; read -r _ <"go$n"' &
	worker=$!
	servers+=("$worker")
}

# bats test_tags=quick
@test "a job that kills its worker backs off, and is dead after its last try" {
	start_server
	kv-set job:1 '{"an":"Zoë 李雷"}'
	kv-set job:2 good
	work='echo "$KV_KEY $KV_ATTEMPT" >>log; [ "$(cat)" = good ] || kill -9 $PPID'
	began=${EPOCHREALTIME/./}
	run -137 kv-queue work --tries 2 --dead dead: job: sh -c "$work"
	run -137 kv-queue work --tries 2 --dead dead: job: sh -c "$work"
	[ $((${EPOCHREALTIME/./} - began)) -ge 1000000 ]
	# job:2 is left if the backoff ended before the second worker asked.
	kv-queue work -E 0 job:2 sh -c "$work"
	eventually has_states job: ''
	run -0 sort log
	assert_output $'job:1 1\njob:1 2\njob:2 1'
	run -0 kv-get --prefix ''
	assert_output $'dead:1\t{"an":"Zoë 李雷"}'
	run -1 kv-lock --list --json
}

# bats test_tags=quick
@test "only a take with a limit of tries asks for a renewal" {
	! in_ceph || skip 'in Ceph, a renewal is a write'
	start_server
	kv-set job:1 x
	kv-set job:2 x
	take='"op":"take","prefix":"job:","value":"me","ttl":600'
	talk "{$take,\"tries\":1,\"dead\":\"dead:\"}" | jq -en 'input | .renew'
	talk "{$take}" | jq -en 'input | .key and .renew == null'
}

# bats test_tags=quick
@test "the last failure moves a job, and overwrites no earlier one" {
	start_server
	kv-set job:1 first
	run -1 kv-queue work --tries 1 --dead dead: job: false
	assert_line -n 0 "kv-queue: job 'job:1' failed with status 1: moved to 'dead:1' after attempt 1"
	kv-set job:1 second
	run -1 kv-queue work --tries 1 --dead dead: job: false
	run -0 kv-get --prefix ''
	assert_output --regexp $'^dead:1\tfirst\ndead:1\\.[0-9]{16}\tsecond$'
	run -0 kv-queue work dead: printenv KV_ATTEMPT
	assert_output $'1\n1'
}

# bats test_tags=quick
@test "an unlock cannot give up on a job that was taken without a limit" {
	start_server
	kv-set job:1 x
	talk '{"op":"take","prefix":"job:","value":"me","ttl":600}' \
		'{"op":"unlock","key":"job:1","value":"me","status":3,"tries":1,"ttl":600}'
	assert_equal "$(kv-get --keys)" job:1
	assert_equal "$(states job:)" 'job:1 backoff 1 1 3 false'
}

@test "attempts and delays survive a restart, and are listed" {
	start_server
	kv-set job:1 x
	fail_job 3600
	kv-set job:2 x
	fail_job 0.001
	late=$(kv-set --unique --delay 3600 job: later)
	restart_server
	eventually has_states job: "job:1 backoff 1 1 3 false
job:2 ready 1 1 3 false
$late delayed 0 0 null false"
	run -0 kv-queue work -n job: sh -c 'echo "$KV_KEY $KV_ATTEMPT"
		kv-lock --list --json job: |
			jq -r "select(.token == env.KV_LOCK_TOKEN) | .state"'
	assert_output $'job:2 2\nrunning'
	run -0 jq '.next_try | fromdate - now | . > 3000 and . <= 3601' \
		< <(kv-lock --list --json)
	assert_output $'true\ntrue'
	run -1 kv-lock -n "$late" true
	assert_output --partial 'waiting for its delay of 3600 s'
}

@test "attempts, limits and delays survive the loss of the leader" {
	start_cluster 3 --election-timeout 500
	export KV_ADDR=${members//n[1-3]=/}
	for node in n1 n2 n3; do
		await_info $node protocol "$protocol"
	done
	kv-set job:0 x
	late=$(kv-set --unique --delay 3600 job: later)
	# The worker is drained, or it could try again after the backoff of 1 s.
	run -0 sh -c 'exec kv-queue work -n job: sh -c "kill -URG $$; exit 3"'
	assert_output --partial "job 'job:0' failed with status 3"
	kill_node "$(leader_of n1)"
	run -137 kv-queue work -t 60 --tries 2 --dead dead: job: \
		sh -c 'echo "$KV_KEY $KV_ATTEMPT"; kill -9 $PPID'
	assert_output 'job:0 2'
	eventually kv-get dead:0
	has_states job: "$late delayed 0 0 null false"
}

@test "a delay can be set without a server, and survives a restore" {
	! in_ceph || skip 'a store in Ceph has no directory'
	soon=$(kv-set -d "$store" --unique --delay 0.2 job: soon)
	late=$(kv-set -d "$store" --unique --delay 3600 job: late)
	kv-get -d "$store" --dump >dump
	start_server
	run -0 kv-queue work job: sh -c 'echo "$KV_KEY"; kill -URG $PPID'
	assert_output "$soon"
	kv-set --bulk dump
	assert_equal "$(kv-queue list job: | cut -f 1,2 | xargs)" "$soon ready $late delayed"
}

@test "deleted and expired jobs are not listed, and leave no lock" {
	start_server
	kv-set job:1 x
	fail_job 3600
	gone=$(kv-set --unique --delay 3600 job: x)
	kv-set --unique --delay 3600 other: x
	kv-del job:1 "$gone"
	kv-del --prefix other:
	talk '{"op":"push","prefix":"job:","value":"x","delay_ms":3600000,"ttl":0.001}'
	eventually has_states '' ''
	eventually no_locks
	kv-set job:1 x
	run -0 kv-queue work job: sh -c 'kv-del job:1; ! kv-lock --list --json'
	assert_output ''
}

@test "a long list has each job once, and its keys stay text" {
	start_server
	seq -f $'job:%04.0f\tx' 2500 | kv-set --bulk
	kv-set $'job:\xff' x
	kv-set $'job:\xc2\x9b"\n' x
	kv-lock job:0999x kv-lock --list --json job: >list
	run -0 jq -s 'length, (map(.key // .key64) | unique | length),
		map(select(.state == "held"))[].key' list
	assert_output $'2503\n2503\n"job:0999x"'
	grep -F '"key":"job:\u009b\"\n"' list
	grep -F '"key64":"am9iOv8="' list
}

# Only a worker that has seen the signal starts no other job.
drain() {
	kill "-$1" "$worker"
	eventually grep -q '^ShdPnd:[[:space:]]*0*$' "/proc/$worker/status"
	eventually grep -q '^State:.S' "/proc/$worker/status"
}

@test "-P runs so many jobs at once, and a drain lets them finish" {
	start_server
	start_gated -P 3
	eventually running 3
	drain URG
	for i in 1 2 3; do
		notify_fifo go$i
	done
	ended 0 "$worker"
	has_states job: 'job:4 ready 0 0 null false'
}

@test "the drain signal can be chosen, and ends an idle worker at once" {
	start_server
	start_gated --drain TERM
	eventually running 1
	drain TERM
	notify_fifo go1
	ended 0 "$worker"
	run -0 kv-get --count --prefix job:
	assert_output 3
	for n in 1 3; do
		kv-queue work --lease 1000 --wait -P $n none: true &
		eventually has_waiters $n
		kill -URG $!
		ended 0 $!
		eventually has_waiters 0
	done
}

@test "SIGUSR1 and SIGUSR2 go to the job, and the worker goes on" {
	start_server
	for signal in USR1 USR2; do
		kv-set job:1 "$signal"
		kv-set job:2 "$signal"
		run -0 --separate-stderr timeout 60 sh -c 'WORKER=$$ exec "$@"' sh kv-queue work job: sh -c '
			read -r signal; trap "echo $KV_KEY; exit 0" "$signal"
			kill -"$signal" "$WORKER"
			while :; do sleep 0.01 & wait; done'
		assert_output $'job:1\njob:2'
	done
}

@test "with -P, SIGTERM interrupts all jobs, and none has failed" {
	start_server
	start_gated -P 2 --tries 1 --dead dead:
	eventually running 2
	kill -TERM "$worker"
	ended 143 "$worker"
	run -0 states job:
	assert_line --index 0 'job:1 ready 1 0 null false'
	assert_line --index 1 'job:2 ready 1 0 null false'
	assert_line --index 2 'job:3 ready 0 0 null false'
}

@test "with -P, SIGKILL ends all jobs, and each has failed" {
	start_server
	start_gated -P 2 --tries 1 --dead dead:
	eventually running 2
	kill -KILL "$worker"
	eventually has_states dead: 'dead:1 ready 0 0 null true
dead:2 ready 0 0 null true'
}

@test "with -P, a killed worker is replaced, and the status is that of one worker" {
	start_server
	seq -f $'job:%02.0f\tx' 20 | kv-set --bulk
	run -127 kv-queue work -P 3 --tries 1 --dead dead: job: ./nothing
	run -1 kv-queue work -P 2 --tries 1 --dead dead: job: sh -c '
		case $KV_KEY in job:0[1-4]) kill -9 $PPID;; *) echo "$KV_KEY" >>log; esac'
	assert_output --partial 'killed by signal 9 during a job'
	run -0 diff <(seq -f 'job:%02.0f' 5 20) <(sort log)
	run -0 diff <(seq -f 'dead:%02.0f' 4) <(kv-get --keys --prefix '')
	run -7 kv-queue work -P 3 -E 7 job: true
	kv-set --unique --delay 3600 job: x
	run -1 kv-queue work -n -P 3 job: true
	assert_equal "${#lines[@]}" 1
	run -69 kv-queue work -t 0.1 -P 3 -d nowhere job: true
	assert_equal "${#lines[@]}" 1
}

@test "the dead-letter prefix needs the right to write, and a list shows only what may be seen" {
	umask 077
	head -c 32 /dev/urandom | base64 >token
	echo "worker $(kv-serve --hash-token <token) rw:job: w:dead:" >users
	start_server --users users
	kv-set job:1 x
	kv-set --unique --delay 3600 jobless: x
	export KV_TOKEN_FILE=token KV_ADDR=127.0.0.1:$port
	has_states job 'job:1 ready 0 0 null false'
	run -77 kv-queue work --tries 1 --dead other: job: touch never
	run -77 kv-set --unique --delay 1 other: x
	run -1 kv-queue work --tries 1 --dead dead: job: false
	assert_output --partial "moved to 'dead:1'"
	[ ! -e never ]
}

@test "a masterless cluster refuses delays" {
	plan_cluster 1
	start_node n1 --mode masterless
	await_leader n1
	export KV_ADDR=127.0.0.1:${ports[n1]}
	run -2 kv-set --unique --delay 1 job: x
	assert_output --partial 'a Raft cluster (--mode raft)'
}

@test "options and members that make no sense are refused" {
	start_server
	for options in '--tries 0 --dead d' '-P 0' '-P 1025' \
		'--tries 1 --dead job:dead' '--tries 1 --dead jo' '--drain KILL' --json; do
		# shellcheck disable=SC2086 # several words
		run -2 kv-queue work $options job: true
	done
	run -2 kv-lock -P 2 name true
	run -2 kv-set --delay 1 key x
	run -2 kv-set --unique --delay -1 job: x
	run -2 kv-set --unique --delay 2 --ttl 1 job: x
	run -0 jq -r .error < <(talk \
		'{"op":"take","prefix":"j","value":"me","ttl":1,"tries":1}' \
		'{"op":"take","prefix":"j","value":"me","ttl":1,"tries":1,"dead":"jd"}' \
		'{"op":"unlock","key":"j","value":"me","status":256}' \
		'{"op":"unlock","key":"j","value":"me","status":1,"died":true}' \
		'{"op":"push","prefix":"j","value":"x","delay_ms":9000000000000000}')
	assert_output $'USAGE\nUSAGE\nBADREQUEST\nBADREQUEST\nBADREQUEST'
	run -1 kv-get --prefix ''
}

count_in_state() {
	[ "$(kv-queue list job: | grep -cw "$1")" = "$2" ]
}

@test "many delayed jobs are added beside other writes, and each waits its time" {
	start_server
	export KV_ADDR=127.0.0.1:${port:?}
	sh -c 'while kv-lock -t 60 other kv-set -t 60 a b; do :; done' 3>&- &
	servers+=($!)
	seq 30000 | kv-queue add -t 60 --lines --delay 1h job: >later
	kv-set "$(tail -n 1 later)" again
	seq 3000 | kv-queue add -t 60 --lines --delay 1 job: >/dev/null
	eventually count_in_state ready 3001
	count_in_state delayed 29999
}
