#!/usr/bin/env bats
# kv-queue as a batch tool: results, time limits, groups, halt, cancel, add --new.
# shellcheck disable=SC2016,SC2030,SC2031 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
	mkfifo go held
}

clean_up() {
	[ ! -d s ] || kv-serve --stop -d s 2>/dev/null || true
}

# has KEY EXPRESSION - the result of that name satisfies it.
has() {
	kv-get "$1" | jq -en "input | $2" >/dev/null || fail "$(kv-get "$1" | head -c 600)"
}

# worker ARGUMENT... - starts one, whose process is $worker.
worker() {
	kv-queue work "$@" >out 2>err 3>&- &
	worker=$!
	servers+=("$worker")
}

exists() { kv-get "$1" >/dev/null; }

# bats test_tags=quick
@test "a success and a dead letter each get one result, and output is passed on" {
	printf 'q:%s\t%s\n' a 0 b 3 | kv-set --bulk
	run -1 --separate-stderr kv-queue work --arg --tries 2 --backoff 0 --results done: q: \
		sh -c 'echo "out $KV_ATTEMPT"; echo one >&2; echo two >/dev/stderr; exit "$1"' sh
	assert_output $'out 1\nout 1\nout 2'
	assert_equal "$(grep -c '^two$' <<<"$stderr")" 3
	assert_equal "$(kv-get -k)" $'dead:q:b\ndone:a\ndone:b'
	has done:a 'keys == ["attempts", "host", "job", "key", "seconds", "started", "status", "stderr", "stdout"]'
	has done:a '.key == "q:a" and .job == "0" and .status == 0 and .attempts == 1'
	has done:a '(.started | fromdate) - now | fabs < 600'
	has done:a ".host == \"$(uname -n)\" and .seconds >= 0 and .seconds < 600"
	has done:b '.status == 3 and .attempts == 2 and .stdout == "out 2\n" and .stderr == "one\ntwo\n"'
	run -0 kv-search -p done: -w 'status!=0' --columns job,stderr
	assert_output $'3\tone\\ntwo\\n'
}

@test "a job that is still in the queue has no result" {
	kv-set q:a x
	run -3 kv-queue work -n --backoff 1h --results done: q: sh -c 'exit 3'
	run -1 kv-get done:a
	kv-set r:a first
	kv-queue work --results done: r: sh -c \
		'[ "$(cat)" = first ] && kv-set r:a second || ! kv-get done:a'
	has done:a '.job == "second" and .attempts == 1'
}

@test "retry deletes the results of the jobs that it moves, and no others" {
	seq -f $'q:%04g\tx' 1200 | kv-set --bulk
	kv-set q:good y
	run -1 kv-queue work -P 2 --tries 1 --results done: q: grep -q y
	kv-set q:0007 newer
	run -1 kv-queue retry q: dead:q:0900 dead:q:0003 dead:q:0007 dead:q:0004
	assert_equal "$(kv-get -c -p done:)" 1198
	run -1 kv-get done:0003
	run -1 kv-queue retry q:
	assert_equal "$(kv-get -k -p done:)" $'done:0007\ndone:good'
}

@test "after a restore, retry is told where the results are" {
	kv-set q:a x
	run -1 kv-queue work --tries 1 --results done: q: false
	kv-get --dump | kv-set -d copy --bulk
	kv-queue retry -d copy --results done: q:
	assert_equal "$(kv-get -d copy -k)" q:a
}

@test "a result keeps the end of long output, and is JSON whatever the bytes" {
	printf 'a\xff\0b' | kv-set q:a -
	kv-set q:b x
	kv-queue work --results done: q: sh -c \
		'[ "$KV_KEY" = q:a ] && exec cat; yes é | head -c 300000; printf end; head -c 65536 /dev/zero >&2' >out 2>err
	assert_equal "$(wc -c <out)" 300007
	has done:a '.stdout == "a\ufffd\u0000b" and .job == .stdout and (has("truncated") | not)'
	has done:b '.truncated and (.stdout | startswith("\né") and endswith("é\nend") and utf8bytelength == 65536)'
	has done:b '.stderr | length == 65536'
	kv-set q:c x
	kv-queue work --results done: q: sh -c 'yes é | head -c 300000; printf ends' >out
	has done:c '.stdout | startswith("é") or startswith("\n")'
	kv-set q:d x
	kv-queue work --results done: q: sh -c 'yes é | head -c 300000; printf en' >out
	has done:d '.stdout | startswith("é") or startswith("\n")'
}

@test "a job that cannot be passed to its command has the reason in its result" {
	printf 'a\0b' | kv-set q:a -
	run -1 kv-queue work --arg --tries 1 --results done: q: echo
	has done:a '.status == 126 and (.stderr | contains("NUL"))'
}

@test "the job of a killed worker gets a result from the server" {
	kv-set q:a x
	worker --tries 1 --results done: q: sh -c 'echo >held; exec sleep 600'
	await_fifo held
	kill -KILL "$worker"
	eventually exists dead:q:a
	has done:a '.worker_died and .status == 137 and .attempts == 1 and .job == "x"'
	has done:a ".host == \"$(uname -n)\" and .stdout == \"\""
	kv-queue retry q:
	run -1 kv-get done:a
}

@test "the results prefix may not overlap, and needs the right to write" {
	unset KV_DIR
	for prefix in q q:x '' dead: dead:q:x; do
		run -2 kv-queue work -d s --tries 1 --results "$prefix" q: true
		run -2 kv-queue add -d s --new --results "$prefix" q: x
	done
	run -2 kv-queue add -d s --results done: q: x
	[ ! -e s ]
	umask 077
	head -c 32 /dev/urandom | base64 >token
	token=$(cat token)
	echo "worker $(kv-serve --hash-token <token) rw:job:" >users
	start_server --users users
	kv-set job:1 x
	talk '{"op":"take","prefix":"job:","value":"w","ttl":60,"results":"other:"}' >/dev/null
	run -0 send_lines "127.0.0.1:$port" "{\"op\":\"auth\",\"token\":\"$token\"}" \
		'{"op":"unlock","key":"job:1","value":"w","if_version":"1","result":"forged"}'
	assert_line --index 1 --partial PERM
	KV_TOKEN_FILE=token run -77 kv-queue work -a "127.0.0.1:$port" --results other: job: true
	kv-set other:1 x
	KV_TOKEN_FILE=token run -1 kv-queue cancel -a "127.0.0.1:$port" other: other:1
	run -0 send_lines "127.0.0.1:$port" "{\"op\":\"auth\",\"token\":\"$token\"}" \
		'{"op":"delete","key":"other:1","cancel":true}'
	assert_line --index 1 --partial PERM
	exists other:1
}

@test "output that cannot be delivered leaves the job in the queue" {
	kv-set q:a x
	for option in --group '--results=done:'; do
		run bash -c "kv-queue work --tries 1 $option q: cat >/dev/full"
		assert_failure
		assert_output --partial 'No space left'
	done
	run -141 bash -c 'set -o pipefail; kv-queue work --tries 1 --results done: q: yes | head -n 1'
	assert_equal "$(kv-get -k)" q:a
}

@test "the lines of jobs that run at once stay whole" {
	seq 4 | kv-queue add --lines q:
	kv-queue work -P 4 --arg --results done: q: \
		awk 'BEGIN { while (i++ < 20000) { print "job", ARGV[1], "wrote", i; fflush() } }' |
		dd bs=200 status=none >out
	assert_equal "$(grep -cE '^job [1-4] wrote [0-9]+$' out)" 80000
}

@test "a server with a low limit gets less of the output" {
	unset KV_DIR
	start_server --max-line 32K
	printf 'q:%s\t%s\n' a 0 b 3 | kv-set --bulk
	run -1 kv-queue work --arg --tries 1 --results done: q: sh -c 'seq 30000; exit "$1"' sh
	has done:a '.truncated and .attempts == 1 and (.stdout | endswith("\n30000\n"))'
	has done:b '.truncated and .status == 3'
}

@test "a long job is known by its hash" {
	head -c 70000 /dev/zero | tr '\0' a >job
	kv-queue add q: - <job
	kv-queue work --results done: q: true
	has "$(kv-get -k)" '(.job | length) == 65536 and (.job_xxh128 | length) == 32'
	assert_equal "$(kv-queue add --new --results done: q: - <job)" ''
	head -c 65536 job | kv-queue add --new --results done: q: - | grep -q q:
}

@test "what a stalled reader has left in the pipe is in the result" {
	kv-set q:a x
	kv-queue work --results done: q: sh -c 'sleep 600 3>&- & echo $! >daemon; head -c 120000 /dev/zero; echo end; echo >held' 3>&- |
		(read -r _ <go; wc -c >count) 3>&- &
	reader=$!
	await_fifo held
	run -1 kv-queue wait -w 1.5 q:
	notify_fifo go
	eventually exists done:a
	kill "$(cat daemon)"
	ended 0 "$reader"
	has done:a '.stdout | endswith("end\n")'
}

@test "a stopped job runs out of time, and not out of its lease" {
	kv-set q:a x
	run -1 kv-queue work --lease 3 --time-limit 4 --tries 1 --results done: q: sh -c 'kill -STOP $$'
	has done:a '.status == 124'
}

@test "the output of a child that outlives the command is recorded" {
	kv-set q:a x
	kv-queue work --results done: q: bash -c 'exec > >(tac); echo 1; echo 2' >out
	has done:a '.stdout == "2\n1\n"'
}

@test "a daemon neither holds up its job, nor writes into the next result" {
	printf 'q:%s\tx\n' a b | kv-set --bulk
	kv-queue work --results done: q: sh -c 'case $KV_KEY in
		q:a) (read -r _ <go; echo late; echo >held) & ;;
		q:b) echo >go; read -r _ <held; echo own; until grep -q late out; do sleep 0.01; done ;;
		esac' >out
	has done:a '.stdout == ""'
	has done:b '.stdout == "own\n"'
}

@test "the lease is renewed while the output waits for its reader" {
	kv-set q:a x
	(kv-queue work --lease 1 --group q: head -c 1000000 /dev/zero; echo $? >status) 3>&- |
		(head -c 1 >/dev/null; echo >held; read -r _ <go; wc -c >count) 3>&- &
	await_fifo held
	run -1 kv-queue work -w 2 q: touch twice
	notify_fifo go
	ended 0 $!
	assert_equal "$(cat status count)" $'0\n999999'
}

@test "a time limit ends the descendants, and is a failure even if the command exits 0" {
	printf 'q:%s\t%s\n' a slow b quick | kv-set --bulk
	cat >job <<-'END'
		#!/bin/sh
		[ "$1" = slow ] || exit 0
		trap 'exit 0' TERM
		setsid sleep 600 &
		echo $! >child
		wait
	END
	chmod +x job
	run -1 kv-queue work --arg --time-limit 2 --tries 1 --results done: q: ./job
	assert_output --partial 'ran out of time and failed with status 124'
	is_gone "$(cat child)"
	has done:a '.status == 124 and .seconds >= 2'
	has done:b '.status == 0'
}

@test "a job that ignores SIGTERM is killed after its time limit" {
	kv-set q:a x
	run -1 timeout 120 kv-queue work --time-limit 1 --tries 1 --results done: q: \
		sh -c 'trap "" TERM; sleep 600'
	has done:a '.status == 124 and .seconds >= 6'
}

@test "--group keeps the output of jobs that take turns in one piece each" {
	printf 'q:%s\tx\n' a b | kv-set --bulk
	run -0 kv-queue work -P 2 --group q: sh -c 'case $KV_KEY in
		q:a) echo a1; echo >go; read -r _ <held; echo a3 >&2; echo a2 ;;
		q:b) read -r _ <go; echo b1; echo >held; echo b2 ;;
		esac'
	assert_output --partial $'a1\na2\na3'
	assert_output --partial $'b1\nb2'
	seq 8 | kv-queue add --lines q:
	kv-queue work -P 4 --group --arg q: sh -c 'yes "$1" | head -n 300000' sh | uniq -c >out
	assert_equal "$(sort -k 2 out)" "$(seq -f ' 300000 %g' 8)"
}

@test "--group needs little memory for much output, and fails without a spool" {
	kv-set q:a x
	TMPDIR=$PWD/missing run kv-queue work --tries 1 --group q: head -c 1000000 /dev/zero
	assert_failure
	assert_output --partial 'set TMPDIR'
	! sanitized || skip 'a sanitizer needs memory of its own'
	unset KV_DIR
	start_server
	kv-set q:a x
	assert_equal "$(
		ulimit -v 200000
		TMPDIR=$PWD kv-queue work --group --results done: q: head -c 400M /dev/zero | wc -c
	)" 419430400
}

@test "--halt stops at the first failure, or with --tries at the first dead letter" {
	printf 'q:%s\t%s\n' a 0 b 3 c 0 | kv-set --bulk
	run -1 kv-queue work --halt --backoff 0 --arg q: sh -c 'exit "$1"' sh
	assert_output --partial 'it stays in the queue'
	assert_equal "$(kv-get -k)" $'q:b\nq:c'
	printf 'r:%s\t%s\n' a 3 b 0 | kv-set --bulk
	run -3 kv-queue work -n --halt --tries 2 --backoff 1h --arg r: sh -c 'exit "$1"' sh
	printf 't:%s\t%s\n' a 3 b 0 | kv-set --bulk
	run -1 kv-queue work --halt --tries 1 --arg t: sh -c 'exit "$1"' sh
	assert_equal "$(kv-get -k)" $'dead:t:a\nq:b\nq:c\nr:a\nt:b'
}

@test "--halt lets the running jobs finish" {
	printf 'q:%s\tx\n' a b c d | kv-set --bulk
	worker -P 2 --halt --tries 1 q: sh -c 'case $KV_KEY in
		q:a) echo >held; read -r _ <go ;;
		q:b) read -r _ <held; exit 1 ;;
		esac'
	eventually grep -q 'moved to' err
	notify_fifo go
	ended 1 "$worker"
	assert_equal "$(kv-get -k)" $'dead:q:b\nq:c\nq:d'
}

@test "--halt counts a job that kills its worker" {
	printf 'q:%s\tx\n' a b | kv-set --bulk
	run -1 kv-queue work --progress --halt --tries 1 q: sh -c 'kill -9 $PPID'
	exists q:b
}

@test "cancel removes waiting jobs, and names those that are not there" {
	seq -f $'q:%03g\tx' 600 | kv-set --bulk
	delayed=$(kv-queue add --delay 1h q: x)
	run -2 kv-queue cancel q: q:001 002
	exists q:001
	# shellcheck disable=SC2046 # words
	kv-queue cancel q: $(seq -f 'q:%03g' 2 599) q:599 "$delayed"
	run -1 kv-queue cancel q: q:00 q:001
	assert_output "kv-queue: cannot cancel 'q:00': there is no such job"
	assert_equal "$(kv-queue list q: | cut -f 1)" q:600
}

@test "cancel stops a running job, and its worker goes on" {
	printf 'q:%s\tx\n' a b | kv-set --bulk
	worker --lease 3 --halt --results done: q: sh -c \
		'[ "$KV_KEY" = q:b ] || { trap "" TERM; echo $$ >held; exec sleep 600; }'
	job=$(await_fifo held)
	kv-queue cancel q: q:a
	ended 0 "$worker"
	is_gone "$job"
	assert_equal "$(cat err)" "kv-queue: job 'q:a' was cancelled"
	assert_equal "$(kv-get -k)" done:b
	run -1 kv-queue list q:
}

# bats test_tags=quick
@test "a job that fails after it was cancelled is not retried" {
	kv-set q:a x
	run -0 kv-queue work --halt --backoff 1h q: sh -c 'kv-queue cancel q: q:a; exit 3'
	assert_output --partial 'it is no longer in the queue'
	run -1 kv-queue list q:
}

@test "a job that deletes its own key is not stopped, until it is cancelled" {
	kv-set q:a x
	worker --lease 3 q: sh -c 'kv-del q:a; echo >held; read -r _ <go; echo >held; exec sleep 600'
	await_fifo held
	run -1 kv-lock -w 2.5 q:a true
	notify_fifo go
	await_fifo held
	kv-queue cancel q: q:a
	ended 0 "$worker"
}

has_connections() { [ "$(server_info connections)" = "$1" ]; }

@test "a long job takes one connection to a solo server, and can be cancelled" {
	unset KV_DIR
	start_server
	kv-set q:a x
	worker --lease 3 q: sh -c 'echo >held; exec sleep 600'
	await_fifo held
	run -1 kv-lock -w 2.5 q:a true
	eventually has_connections 2
	kv-queue cancel q: q:a
	ended 0 "$worker"
}

@test "add --new skips what is repeated, waiting, dead or done in this queue" {
	odd=$'b\xff' quoted=$'"c\\\t'
	printf '%s\n' 'done' "$odd" "$quoted" dead failed | kv-queue add --lines q:
	kv-queue add r: elsewhere
	run -1 kv-queue work --arg --tries 1 --results done: q: \
		sh -c '[ "$1" != dead ] && [ "$1" != failed ]' sh
	kv-queue work --results done: r: true
	kv-del "$(kv-get -k -p dead: | tail -n 1)"
	kv-queue add q: waiting
	kv-queue add q:sub: nested
	kv-set done:junk '{"key":"q:1","job":"junk"'
	printf '%s\n' new 'done' "$odd" $'b\xfe' "$quoted" dead failed waiting new elsewhere nested junk |
		kv-queue add --lines --new --results done: q: >keys
	assert_equal "$(wc -l <keys)" 6
	run -0 --separate-stderr kv-queue work --ignore-dead --arg q: echo
	assert_output "$(printf '%s\n' waiting new $'b\xfe' failed elsewhere nested junk)"
	run -0 kv-queue add --new q: 'done'
	assert_output --regexp '^q:'
	run -0 kv-queue add --new q: 'done'
	assert_output ''
}

# add_at_once - eight commands add overlapping values while a worker runs.
add_at_once() {
	local adders=()

	worker -w -P 2 --results done: q: true
	for i in {1..8}; do
		seq "$i" $((i + 92)) | kv-queue add -t 60 --lines --new --results done: q: >"keys$i" 3>&- &
		adders+=($!)
	done
	ended 0 "${adders[@]}"
	kv-queue wait q:
	kill -URG "$worker"
	ended 0 "$worker"
	assert_equal "$(cat keys? | wc -l)" 100
	assert_equal "$(kv-search -p done: --columns job | sort -n)" "$(seq 100)"
}

@test "commands that add the same new values at once add each once" {
	for i in {1..4}; do
		seq 2000 | kv-queue add -t 60 --lines --new r: >/dev/null 3>&- &
		adders+=($!)
	done
	ended 0 "${adders[@]}"
	assert_equal "$(kv-get -c -p r:)" 2000
	add_at_once
}

@test "add --new waits for its turn, which a list does not show" {
	unset KV_DIR
	start_server
	kv-set q:a x
	kv-lock 'q: (adding new jobs)' sh -c 'echo >held; read -r _ <go; kv-set q:b y' 3>&- &
	holder=$!
	await_fifo held
	assert_equal "$(kv-queue list q: | cut -f 1)" q:a
	kv-queue add --new q: y >keys 3>&- &
	adder=$!
	eventually has_waiters 1
	notify_fifo go
	ended 0 "$holder" "$adder"
	[ ! -s keys ]
}

@test "in a Raft cluster, a new leader writes the result of a dead worker's job" {
	unset KV_DIR
	start_cluster 3
	old=$(leader_of n1)
	other=$(printf '%s\n' n1 n2 n3 | grep -vx -m 1 "$old")
	export KV_ADDR=127.0.0.1:${ports[$other]}
	add_at_once
	kv-set r:a x
	send_lines "$KV_ADDR" '{"op":"take","prefix":"r:","value":"w","ttl":2,"tries":1,"dead":"dead:r:","results":"end:"}' \
		'{"op":"lock","key":"r:a","value":"w","ttl":2}' >/dev/null
	kill_node "$old"
	await_leader "$other"
	kv-set r:b x
	worker -t 60 --lease 3 --tries 1 --results end: r: sh -c '[ "$KV_KEY" = r:a ] && kill -9 $PPID; echo >held; exec sleep 600'
	await_fifo held
	kv-queue cancel r: r:b
	eventually grep -q cancelled err
	eventually exists dead:r:a
	has end:a .worker_died
	assert_equal "$(kv-get -k -p end:)" end:a
}

@test "a masterless cluster refuses all of it" {
	unset KV_DIR
	start_cluster 3 --mode masterless
	export KV_ADDR=127.0.0.1:${ports[n1]}
	kv-set q:a x
	for command in 'kv-queue add --new q: x' 'kv-queue cancel q: q:a' \
		'kv-queue work --results done: q: true' 'kv-cache k touch never'; do
		# shellcheck disable=SC2086 # words
		run -2 $command
		assert_output --partial masterless
	done
	run -0 send_lines "127.0.0.1:${ports[n1]}" '{"op":"delete","key":"q:a","cancel":true}'
	assert_output --partial masterless
	exists q:a
	[ ! -e never ]
}

@test "each job of a burst gets its own arguments, environment and input" {
	seq 300 | kv-queue add --lines q:
	assert_equal "$(kv-queue work q: sh -c 'echo "$(cat) $((1${KV_KEY#"${KV_KEY%???}"} - 1000))"')" \
		"$(seq 300 | sed 's/.*/& &/')"
	{
		echo a
		head -c 100000 /dev/zero | tr '\0' b
		printf '\nc\n'
	} >list
	kv-queue add --lines q: <list
	kv-queue work --arg q: printf '%s%s\n' '' | cmp - list
}

@test "a later job's time limit spares the daemon of an earlier one" {
	printf 'q:%s\tx\n' a b c | kv-set --bulk
	run -1 kv-queue work --time-limit 2 --tries 1 q: sh -c 'case $KV_KEY in
		q:b) sleep 600 >/dev/null 2>&1 3>&- & echo $! >daemon ;;
		q:c) sleep 600 ;;
		esac'
	kill "$(cat daemon)"
}

@test "a result overwrites neither that of another queue nor other data" {
	kv-set up:a x
	kv-set thumb:a x
	kv-set thumb:b x
	kv-set done:b mine
	kv-queue work --results done: up: true
	run -1 kv-queue work --tries 1 --results done: thumb: false
	assert_equal "$(kv-search -p done: -w 'status!=0' --columns key | xargs)" 'thumb:a thumb:b'
	kv-queue retry thumb:
	assert_equal "$(kv-get -k -p done: | xargs)" 'done:a done:b'
	assert_equal "$(kv-get done:b)" mine
	kv-set up:a again
	kv-queue work --results done: up: true
	has done:a '.job == "again"'
}

@test "a job that failed before there was a limit runs before it is given up" {
	kv-set q:a x
	for _ in 1 2; do run -1 kv-queue work --halt --backoff 0.01,0.01 q: false; done
	run -1 kv-queue work --tries 1 --results done: q: false
	assert_output --partial "moved to 'dead:q:a' after attempt 3"
	has done:a '.status == 1 and .attempts == 3'
}

@test "a worker that is killed in a job's last attempt makes the status 1" {
	printf '%s\n' a b | kv-queue add --lines q:
	run -1 kv-queue work -P 2 --arg --tries 1 q: \
		sh -c '[ "$1" = b ] || kill -9 $(ps -o ppid= -p $PPID)' sh
	eventually kv-queue list dead:q:
}

@test "what a job's child prints after the worker has exited still arrives" {
	kv-set q:a x
	kv-queue work --group --results done: q: sh -c '(read -r _ <go; echo late) &' >out 3>&-
	has done:a .truncated
	echo >go
	eventually grep -x late out
}

@test "a worker inside a lock passes its own store to the jobs" {
	unset KV_DIR
	kv-queue add -d s q: x
	kv-lock -d locks nightly kv-queue work -d s q: kv-set result 1
	kv-get -d s result
	kv-queue add -d s q: x
	KV_DIR=$PWD/chosen kv-lock -d locks nightly kv-queue work -d s q: kv-set result 1
	kv-get -d chosen result
	kv-serve --stop -d locks || true
}

@test "a URL after -c is no script, and the braces of xargs -i are its own" {
	kv-queue add q: a
	assert_equal "$(kv-queue work --arg q: echo -c 'http://h/?f={}&v=2')" '-c http://h/?f=a&v=2'
	kv-queue add q: a
	assert_equal "$(kv-queue work q: xargs -i echo {}.)" a.
	run -2 kv-queue work q: xargs sed -i s/a/b/ {}
	assert_output --partial 'would not be replaced'
}

@test "a job that is given up because another worker died makes the status 1" {
	unset KV_DIR
	start_server
	for n in 1 2; do
		kv-set "q:$n" x
		kv-queue work --tries 1 q: sh -c 'echo >held; exec sleep 600' 3>&- &
		doomed=$!
		servers+=("$doomed")
		await_fifo held
		worker -P $n -E 0 --tries 1 q: true
		eventually has_waiters $n
		kill -KILL "$doomed"
		ended 1 "$worker"
		assert_regex "$(cat err)" "^kv-queue: $n jobs? w.* given up: .*retry q:"
	done
	kv-set q:3 x
	run -0 kv-queue work --halt --ignore-dead --tries 1 q: true
	assert_output ''
}

@test "--halt starts no job after another worker has died in a last attempt" {
	printf 'q:%s\tx\n' a b c | kv-set --bulk
	kv-queue work --tries 1 q: sh -c 'echo >held; exec sleep 600' 3>&- &
	doomed=$!
	servers+=("$doomed")
	await_fifo held
	worker --halt --tries 1 q: sh -c 'echo >held; read -r _ <go'
	await_fifo held
	kill -KILL "$doomed"
	eventually exists dead:q:a
	notify_fifo go
	ended 1 "$worker"
	assert_equal "$(kv-queue list q: | cut -f 1,2)" $'q:c\tready'
}

@test "a worker that has given up on a job exits 1 when it is drained while idle" {
	unset KV_DIR
	start_server
	kv-set q:a x
	worker -w --tries 1 q: false
	eventually exists dead:q:a
	eventually has_waiters 1
	kill -URG "$worker"
	ended 1 "$worker"
}

@test "a worker with --tries and --wait creates its store" {
	run -0 kv-queue work -w 0.01 -E 0 --tries 2 q: true
	assert_output ''
}

# kill_in_job ARGUMENT... - starts a worker, and kills it when it runs a job.
kill_in_job() {
	kv-queue work "$@" sh -c 'echo >held; exec sleep 600' 3>&- &
	servers+=("$!")
	await_fifo held
	kill -KILL "${servers[-1]}"
}

# halting ARGUMENT... - starts a worker that fails only for new deaths.
halting() { worker --halt --ignore-dead "$@"; }

@test "a worker's death is reported only in its queue, though others share --dead" {
	local queue key dead=(--tries 1 --dead failed:)

	for queue in sms: mail:bulk: mail:; do
		kv-set mail:0 x
		halting "${dead[@]}" mail: sh -c 'echo >held; read -r _ <go'
		await_fifo held
		key=$(kv-queue add $queue x)
		kill_in_job "${dead[@]}" $queue
		eventually exists "failed:${key#"$queue"}"
		notify_fifo go
		[ $queue != mail: ] || break
		ended 0 "$worker"
		assert_equal "$(cat err)" ''
	done
	ended 1 "$worker"
	assert_equal "$(cat err)" "kv-queue: a job's worker died: moved to 'failed:${key#mail:}'"
}

@test "a dead letter's former key is listed only for a user who may see that key" {
	local list='{"op":"locks","prefix":"failed:","died":true}'

	unset KV_DIR
	(umask 077 && head -c 32 /dev/urandom | base64 >token &&
		echo "worker $(kv-serve --hash-token <token) r:mail: r:failed:" >users)
	start_server --users users
	printf '%s\tx\n' mail:1 sms:2 mail:3 | kv-set --bulk
	kill_in_job --tries 1 --dead failed: mail:
	kill_in_job --tries 1 --dead failed: sms:
	eventually exists failed:1
	eventually exists failed:2
	run -1 kv-queue work --tries 1 --dead failed: mail: false
	assert_equal "$(talk "$list" | jq -c '[.items[].value]')" '["mail:1","sms:2"]'
	run -0 send_lines "127.0.0.1:$port" "{\"op\":\"auth\",\"token\":\"$(cat token)\"}" "$list"
	assert_equal "$(jq -c '[.items[].value]' <<<"${lines[1]}")" '["mail:1"]'
	run -0 talk '{"op":"locks","jobs":true,"died":true}'
	assert_output --partial 'mutually exclusive'
	run -0 talk '{"op":"locks","after":"1"}'
	assert_output --partial "'after' needs 'died'"
}

# deaths_after VERSION - the first page of the deaths in q:.
deaths_after() {
	talk '{"op":"locks","prefix":"dead:q:","died":true,"after":"'"$1"'"}'
}

@test "old dead letters are examined only after a death, in pages" {
	unset KV_DIR
	start_server
	seq 1001 | kv-queue add --lines --delay 1h dead:q: >/dev/null
	version=$(deaths_after 0 | jq -r .version)
	kv-set q:a x
	run -1 kv-queue work --tries 1 q: false
	assert_equal "$(deaths_after "$version" | jq -c '[.count, .items]')" '[0,[]]'

	kv-set q:b x
	halting --tries 1 q: sh -c 'echo >held; read -r _ <go'
	await_fifo held
	kv-set q:c x
	kill_in_job --tries 1 q:
	eventually exists dead:q:c
	assert_equal "$(deaths_after "$version" | jq -c '[.count, .items, has("from")]')" '[1000,[],true]'
	notify_fifo go
	ended 1 "$worker"
	assert_equal "$(cat err)" "kv-queue: a job's worker died: moved to 'dead:q:c'"
}

@test "a second death is reported although its dead letter has the key of the first" {
	kv-set q:b x
	kill_in_job --tries 1 q:
	eventually kv-queue list dead:q:
	kv-set q:a x
	halting --tries 1 q: sh -c 'echo >held; read -r _ <go'
	await_fifo held
	kv-queue retry q:
	kill_in_job --tries 1 q:
	eventually exists dead:q:b
	notify_fifo go
	ended 1 "$worker"
	assert_equal "$(cat err)" "kv-queue: a job's worker died: moved to 'dead:q:b'"
}

@test "a worker with --tries waits for a server, whose dead letters are not new" {
	unset KV_DIR
	start_server
	kv-set q:a x
	kill_in_job --tries 1 q:
	eventually exists dead:q:a
	kv-set q:b next
	stop_server
	run -69 kv-queue work -t 0.1 --tries 1 q: cat
	halting -t 60 --tries 1 q: cat
	start_server
	ended 0 "$worker"
	assert_equal "$(cat out err)" next
}

has_died() { [ "$(kv-queue list "$1" | cut -f 4)" = died ]; }

@test "the death of a worker on the dead letters does not fail the queue's worker" {
	printf '%s\tx\n' q:a dead:q:old | kv-set --bulk
	halting --tries 1 q: sh -c 'echo >held; read -r _ <go'
	await_fifo held
	kill_in_job dead:q:
	eventually has_died dead:q:
	notify_fifo go
	ended 0 "$worker"
	assert_equal "$(cat err)" ''
}

@test "a worker waits for the cluster of a directory, whose dead letters are not new" {
	unset KV_DIR
	run -0 kv-cluster run --nodes 1 -- sh -ec '
		kv-set q:a x
		kv-queue work --tries 1 q: sh -c "echo >held; exec sleep 600" &
		timeout 60 cat held
		kill -KILL $!
		kv-queue wait --ignore-dead -w 60 q:
		kv-get dead:q:a
		kv-set q:b x
		kv-cluster down n1
		kv-queue work -d "$KV_CLUSTER" -t 60 --halt --ignore-dead --tries 1 q: true &
		kv-cluster up n1
		wait $!' 3>&-
}

@test "a death in a nested queue does not fail the outer queue's worker" {
	kv-set q:a x
	kv-queue add q:inner: x
	halting --tries 1 q: sh -c 'echo >held; read -r _ <go'
	await_fifo held
	kill_in_job --tries 1 q:inner:
	eventually has_died dead:q:inner:
	notify_fifo go
	ended 0 "$worker"
	assert_equal "$(cat err)" ''
}

@test "no earlier death is reported, although a later key has the older one" {
	for key in b a; do
		kv-set "q:$key" x
		kill_in_job --tries 1 q:
		eventually exists "dead:q:$key"
	done
	kv-set q:c x
	run -0 kv-queue work --halt --ignore-dead --tries 1 q: true
	assert_output ''
}

@test "a dead letter that is running, and may go back to its queue, is no death" {
	kv-set q:a x
	halting --tries 1 q: sh -c 'echo >held; read -r _ <go'
	await_fifo held
	kv-set dead:q:old y
	kv-queue work --tries 1 --dead q: dead:q: sh -c 'echo >held; exec sleep 600' 3>&- &
	servers+=("$!")
	await_fifo held
	notify_fifo go
	ended 0 "$worker"
	assert_equal "$(cat err)" ''
}

@test "a death in a nested queue fails a worker that has --nested" {
	kv-set q:a x
	halting --nested --tries 1 q: sh -c 'echo >held; read -r _ <go'
	await_fifo held
	key=$(kv-queue add q:inner: x)
	kill_in_job --tries 1 q:inner:
	eventually exists "dead:$key"
	notify_fifo go
	ended 1 "$worker"
	assert_equal "$(cat err)" "kv-queue: a job's worker died: moved to 'dead:$key'"
}

@test "a death that was the last write before a worker started is not new" {
	unset KV_DIR
	start_server
	printf '%s\tx\n' q:a q:b | kv-set --bulk
	kill_in_job --tries 1 q:
	eventually exists dead:q:a
	halting --tries 1 q: sh -c 'echo >held; read -r _ <go'
	await_fifo held
	# Only a later death makes the server look at the dead letters.
	kv-set q:c x
	kill_in_job --tries 1 q:
	eventually exists dead:q:c
	notify_fifo go
	ended 1 "$worker"
	assert_equal "$(cat err)" "kv-queue: a job's worker died: moved to 'dead:q:c'"
}

@test "a death is found on the second page of dead letters whose keys are not UTF-8" {
	local queue=$'q\200:'

	unset KV_DIR
	start_server
	seq 1001 | kv-queue add --lines --delay 1h "dead:$queue" >/dev/null
	kv-set "${queue}a" x
	halting --tries 1 "$queue" sh -c 'echo >held; read -r _ <go'
	await_fifo held
	kv-set "${queue}b" x
	kill_in_job --tries 1 "$queue"
	eventually exists "dead:${queue}b"
	notify_fifo go
	ended 1 "$worker"
	assert_equal "$(cat err)" "kv-queue: a job's worker died: moved to 'dead:q\\200:b'"
}

@test "a dead letter is neither listed nor counted for a user who may not see it" {
	local list='{"op":"locks","died":true}'

	unset KV_DIR
	(umask 077 && head -c 32 /dev/urandom | base64 >token &&
		echo "worker $(kv-serve --hash-token <token) r:mail: r:failed:" >users)
	start_server --users users
	for dead in failed: secret:; do
		kv-set mail:1 x
		kill_in_job --tries 1 --dead $dead mail:
		eventually exists ${dead}1
	done
	run -0 send_lines "127.0.0.1:$port" "{\"op\":\"auth\",\"token\":\"$(cat token)\"}" "$list"
	assert_equal "$(jq -c '[.count, .items[].key]' <<<"${lines[1]}")" '[1,"failed:1"]'
}

@test "a leader that returns reports a death that another leader has found" {
	unset KV_DIR
	start_cluster 3
	export KV_ADDR=127.0.0.1:${ports[n3]}
	eventually kv-cluster transfer n1
	kv-set q:a x
	halting -t 60 --lease 600 --tries 1 q: sh -c 'echo >held; read -r _ <go'
	await_fifo held
	eventually kv-cluster transfer n2
	kv-set q:b x
	kill_in_job --tries 1 q:
	eventually exists dead:q:b
	eventually kv-cluster transfer n1
	notify_fifo go
	ended 1 "$worker"
	assert_equal "$(cat err)" "kv-queue: a job's worker died: moved to 'dead:q:b'"
}
