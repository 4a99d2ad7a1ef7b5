#!/usr/bin/env bats
# kv-queue work: a prefix is a queue of jobs.
# shellcheck disable=SC2016,SC2030,SC2031 # for the shells that it starts
# bats file_tags=full,threads

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
	mkdir running
	# A worker's command: says so if another one has the same job.
	cat >work <<-'END'
		#!/bin/bash
		exec 9>"running/$KV_KEY"
		flock -n 9 || echo "$KV_KEY" >>twice
		echo "$KV_KEY" >>log
	END
	chmod +x work
}

# jobs_of N - so many in the queue jobs:, of which each value is its number.
jobs_of() {
	seq "$1" | awk '{ printf "jobs:%05d\t%d\n", $1, $1 }' | kv-set --bulk
}

# job_count OPERATOR N - compares the length of the queue, as test(1) does.
job_count() {
	test "$(kv-get --count --prefix jobs:)" "$@"
}

# all_done N - each of them was, and none by two at once.
all_done() {
	[ ! -e twice ] || fail "by two at once: $(sort -u twice)"
	run -0 diff <(seq -f 'jobs:%05g' "$1") <(sort -u log)
	run -1 kv-get --prefix jobs: --keys
	run -1 kv-lock --list jobs:
}

# attempted N - the first N jobs were taken eight times, so that the pause after
# a failure lasts minutes instead of a second.
attempted() {
	local i round=()

	for i in $(seq "$1"); do
		round+=("{\"op\":\"take\",\"prefix\":\"jobs:0000$i\",\"value\":\"w\",\"ttl\":600}"
			"{\"op\":\"unlock\",\"key\":\"jobs:0000$i\",\"value\":\"w\"}")
	done
	for i in {1..8}; do
		talk "${round[@]}" >answers
	done
	assert_equal "$(grep -c '"count":7' answers)" "$1"
}

# bats test_tags=quick
@test "each job is done, the first key first, and then there is nothing to do" {
	start_server
	jobs_of 3
	kv-set job 'no job of this queue'
	run -0 timeout 60 kv-queue work jobs: sh -c 'echo "$KV_KEY=$(cat) $KV_LOCK"'
	assert_output 'jobs:00001=1 jobs:00001
jobs:00002=2 jobs:00002
jobs:00003=3 jobs:00003'
	run -1 timeout 60 kv-queue work jobs: touch never
	assert_output ''
	run -7 kv-queue work -E 7 jobs: touch never
	[ ! -e never ]
	kv-get job
}

@test "a job that fails is tried again after a pause" {
	start_server
	jobs_of 1
	run -0 timeout 60 kv-queue work jobs: sh -c '
		echo "$(cat)" >>tries; [ "$(wc -l <tries)" -gt 2 ]'
	assert_output "kv-queue: job 'jobs:00001' failed with status 1: retrying in 1 s
kv-queue: job 'jobs:00001' failed with status 1: retrying in 2 s"
	run -0 cat tries
	assert_output $'1\n1\n1'
}

# bats test_tags=quick
@test "who does not want to wait leaves jobs that failed" {
	start_server
	jobs_of 2
	attempted 1
	run -3 kv-queue work -n jobs: sh -c '[ "$(cat)" = 2 ] || exit 3'
	run -0 kv-lock --list jobs:
	assert_output --regexp '^jobs:00001	[0-9]+	-	-	20[0-9TZ:-]+$'
	run -1 kv-queue work -n jobs: touch never
	assert_output --partial "all jobs with prefix 'jobs:' are held"
	run -1 kv-lock -n jobs:00001 touch never
	assert_output --partial "job 'jobs:00001' failed and is waiting"
	[ ! -e never ]
	run -0 kv-get --prefix jobs:
	assert_output 'jobs:00001	1'
}

# bats test_tags=quick
@test "a job that failed does not rest when its key is set again" {
	start_server
	jobs_of 2
	attempted 2
	run -1 kv-queue work -n jobs: false
	run -1 kv-queue work -n jobs: touch never
	kv-set jobs:00002 repaired
	run -0 kv-queue work -n jobs: cat
	assert_output repaired
	run -0 kv-get --prefix jobs:
	assert_output 'jobs:00001	1'
	[ ! -e never ]
}

@test "who cannot tell that a job is done says so" {
	start_server
	jobs_of 1
	run -69 kv-queue work -t 3 jobs: sh -c "kill -STOP $server"
	assert_output --partial "'jobs:00001' succeeded, but may run again"
	kill -CONT "$server"
}

# bats test_tags=quick
@test "a job is not done again when the leader hangs as it ends" {
	start_cluster 3 --election-timeout 500
	KV_ADDR=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]},127.0.0.1:${ports[n3]}
	export KV_ADDR
	jobs_of 1
	kv-queue work --lease 10 -t 30 jobs: sh -c '
		echo >held; read -r _ <go; exec ./work' &
	worker=$!
	await_fifo held
	old=$(leader_of n1)
	kill -STOP "${pids[$old]}"
	notify_fifo go
	run kv-queue work --lease 10 -t 30 jobs: ./work
	kill -CONT "${pids[$old]}"
	assert_equal "$status" 1
	ended 0 $worker
	run -0 wc -l <log
	assert_output 1
}

@test "a worker waits for more if it is told to" {
	start_server
	kv-queue work --wait jobs: sh -c 'echo "$(cat)" >held' &
	worker=$!
	for i in 1 2; do
		kv-set "jobs:$i" "job $i"
		line=$(await_fifo held)
		assert_equal "$line" "job $i"
	done
	eventually has_waiters 1
	kill $worker
	ended 143 $worker
	run -1 kv-queue work -w 0.1 jobs: true
	run -1 timeout 60 kv-queue work --wait 0.1 jobs: true
}

@test "a worker ends when the last job of another is done" {
	start_server
	jobs_of 1
	kv-queue work jobs: sh -c 'echo >held; read -r _ <go' &
	busy=$!
	await_fifo held
	kv-queue work jobs: touch never &
	idle=$!
	eventually has_waiters 1
	notify_fifo go
	ended 0 $busy
	ended 1 $idle
	[ ! -e never ]
}

@test "a job that is set again while it runs is done again" {
	start_server
	jobs_of 1
	run -0 timeout 60 kv-queue work jobs: sh -c '
		read -r job; echo "$job"
		[ "$job" != 1 ] || kv-set "$KV_KEY" another'
	assert_output $'1\nanother'
}

@test "a job of many megabytes reaches its command" {
	start_server
	head -c 5000000 /dev/urandom >big
	kv-set jobs:big - <big
	run -0 timeout 60 kv-queue work jobs: cmp - big
}

@test "what a worker writes is fenced by its job" {
	start_server
	jobs_of 1
	run -0 timeout 60 kv-queue work jobs: sh -c 'kv-set --fenced "result:$KV_KEY" -'
	run -0 kv-get result:jobs:00001
	assert_output 1
}

@test "a signal ends the command, and then the worker, and the job is left" {
	start_server
	jobs_of 2
	kv-queue work jobs: sh -c 'echo >held; exec sleep 1000' &
	worker=$!
	await_fifo held
	kill -TERM $worker
	ended 143 $worker
	run -0 kv-get --count --prefix jobs:
	assert_output 2
	# It is free at once: it was stopped, and has not failed.
	run -0 kv-queue work -n jobs: ./work
	all_done 2
}

@test "a command that cannot be run takes no job" {
	start_server
	jobs_of 1
	run -127 timeout 60 kv-queue work jobs: ./nothing
	run -126 timeout 60 kv-queue work jobs: ./go
	run -0 kv-queue work -n jobs: ./work
	all_done 1
}

@test "when a worker is killed, another does its job before the lease ends" {
	start_server
	jobs_of 2
	kv-queue work --lease 100 jobs: sh -c 'echo >held; sleep 1000' &
	worker=$!
	await_fifo held
	kill -KILL $worker
	run -0 timeout 60 kv-queue work jobs: ./work
	all_done 2
}

@test "a job outlives the restart of its server" {
	start_server
	jobs_of 2
	kv-queue work -t 60 jobs: sh -c 'echo >held; read -r _ <go; exec ./work' &
	worker=$!
	await_fifo held
	kill_server
	notify_fifo go
	eventually test -e log
	start_server
	await_fifo held
	notify_fifo go
	ended 0 $worker
	all_done 2
	run -0 wc -l <log
	assert_output 2
}

@test "of many workers, no two have one job" {
	start_server
	jobs_of 500
	for i in 1 2 3 4 5 6 7 8; do
		kv-queue work -E 0 jobs: ./work &
		workers[i]=$!
	done
	ended 0 "${workers[@]}"
	all_done 500
	run -0 wc -l <log
	assert_output 500
}

@test "jobs are done, and none by two at once, while leaders and workers are killed" {
	local n=1200 left worker killed=0

	start_cluster 3 --election-timeout 500
	KV_ADDR=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]},127.0.0.1:${ports[n3]}
	export KV_ADDR
	jobs_of $n
	for i in 1 2 3 4 5 6; do
		kv-queue work -E 0 -t 60 --lease 10 jobs: ./work &
		workers[i]=$!
	done
	for left in 1000 700 400 100; do
		eventually job_count -le $left
		# A worker in the middle of something, then the leader.
		killed=$((killed + 1))
		kill -KILL "${workers[killed]}" || job_count -eq 0
		kv-queue work -E 0 -t 60 --lease 10 jobs: ./work &
		workers+=("$!")
		[ $left -lt 400 ] || continue
		old=$(leader_of n1)
		kill_node "$old"
		start_node "$old" --election-timeout 500
	done
	for worker in "${workers[@]}"; do
		reap "$worker" || [ $? -eq 137 ] || fail 'a worker gave up'
	done
	all_done $n
}

@test "a unique key sorts last, and is never made twice" {
	kv-set -d s other:z 1
	first=$(kv-set -d s --unique jobs: one)
	[[ $first =~ ^jobs:[0-9]{16}$ ]]
	kv-del -d s "$first"
	kv-set -d s jobs:0 zero
	second=$(kv-set -d s --unique jobs: - <<<two)
	[[ $second > $first ]]
	run -0 kv-get -d s "$second"
	assert_output two
	kv-set -d s jobs:zebra 3
	for i in 1 2 3; do
		key=$(kv-set -d s --unique --ttl 1000 jobs: "$i")
		run -0 kv-get -d s --prefix jobs: --keys --reverse --limit 1
		assert_output "$key"
		assert_equal ${#key} 22
	done
	run -2 kv-set -d s --unique jobs:
	run -2 kv-set -d s --unique --if-absent jobs: 1
	run -2 kv-set -d s --unique '' 1
}

@test "many add jobs while leaders are killed: each is there once" {
	start_cluster 3 --election-timeout 500
	KV_ADDR=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]},127.0.0.1:${ports[n3]}
	export KV_ADDR
	for i in 1 2 3 4 5 6; do
		for j in $(seq 40); do
			kv-set -t 30 --unique jobs: "$i.$j" || exit
		done >"made.$i" &
		adders[i]=$!
	done
	for left in 50 150; do
		eventually job_count -ge $left
		old=$(leader_of n1)
		kill_node "$old"
		start_node "$old" --election-timeout 500
	done
	ended 0 "${adders[@]}"
	run -0 diff <(sort made.*) <(kv-get --prefix jobs: --keys)
	run -0 diff <(for i in 1 2 3 4 5 6; do seq -f "$i.%g" 40; done | sort) \
		<(kv-get --prefix jobs: | cut -f 2 | sort)
	for i in 1 2 3 4 5 6; do
		sort -c "made.$i"
	done
}

@test "a masterless cluster says who has queues instead" {
	plan_cluster 1
	start_node n1 --mode masterless
	await_leader n1
	run -2 kv-queue work -a "127.0.0.1:${ports[n1]}" jobs: true
	assert_output --partial 'a Raft cluster (--mode raft)'
	run -2 kv-set -a "127.0.0.1:${ports[n1]}" --unique jobs: 1
	assert_output --partial 'a Raft cluster (--mode raft)'
}

@test "what makes no sense is refused" {
	run -2 timeout 60 kv-queue work jobs:
	assert_output --partial 'missing COMMAND'
	run -2 timeout 60 kv-queue work '' true
	assert_output --partial 'missing PREFIX'
	run -2 kv-queue work --list jobs:
	run -2 kv-lock --wait a true
	assert_output --partial 'requires SECONDS'
	run -69 kv-queue work -t 0.1 -d s jobs: true
}
