#!/usr/bin/env bats
# kv-queue run, and the rate of a worker.
# shellcheck disable=SC2016,SC2154 # other shells; the helper sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/stores
	cd "$BATS_TEST_TMPDIR" || exit
	in_directory
	mkfifo go held
	# A line fails while a file has its name and .bad, and waits for one with .slow.
	cat >job <<-'END'
		#!/bin/sh
		echo "$1"
		[ ! -e "$1.slow" ] || { echo >held; read -r _ <go; }
		[ ! -e "$1.bad" ] || exit 3
	END
	chmod +x job
}

clean_up() {
	[ ! -d s ] || kv-serve --stop -d s 2>/dev/null || true
}

# batch STATUS RUN 'LINE...' [OPTION...] - RUN are the lines that it runs, sorted.
batch() {
	run "-$1" --separate-stderr kv-queue run "${@:4}" '{q}:' ./job < <(xargs -n 1 <<<"$3")
	assert_equal "$(sort <<<"$output" | xargs)" "$2"
}

# start_batch 'LINE...' [OPTION...] - returns when a slow line has begun.
start_batch() {
	xargs -n 1 <<<"$1" >input
	kv-queue run "${@:2}" '{q}:' ./job <input >out 2>err 3>&- &
	runner=$!
	servers+=("$runner")
	await_fifo held
}

check_resume() {
	touch b.bad
	batch 1 'a b c' 'a b a c' -P 2
	assert_regex "$stderr" $'failed with status 3: b\n.*1 of 3 lines .*--resume'
	batch 1 'b d' 'a b c d' --resume
	assert_equal "$(kv-get -c -p 'dead:') $(kv-get -c -p 'done:')" '1 4'
	batch 0 'a e' 'a e'
	rm b.bad
	batch 0 b 'a b c d e' --resume
	batch 0 '' 'a b c d e' --resume
	batch 0 'a b c d e' 'a b c d e'
	assert_equal "$(kv-get -c -p 'done:')" 5
	kv-queue wait '{q}:'
}

# bats test_tags=quick
@test "each distinct line runs once, and --resume runs those that have not succeeded" {
	check_resume
}

@test "the same holds in a cluster" {
	on_raft
	check_resume
}

# bats test_tags=quick
@test "empty input succeeds, and placeholders and options are those of add and work" {
	run -0 kv-queue run q: false </dev/null
	assert_output ''
	run -0 kv-queue run -0 q: echo '<{/.}>' < <(printf 'd/a b.raw\0')
	assert_output '<a b>'
	run -0 kv-queue run --stdin --results r: q: cat <<<line
	assert_output line
	assert_equal "$(kv-get -p r: | cut -f 2 | jq -r .job)" line
	run -1 kv-queue run --tries 2 --backoff 0 q: sh -c 'echo "$KV_ATTEMPT"; exit 1' sh <<<x
	assert_line 2
	run -2 kv-queue run q: <<<x
	run -2 kv-queue run -w q: true <<<x
	run -2 kv-queue work --resume q: true
}

@test "an old success does not hide that a line in the queue has failed" {
	batch 0 a a
	kv-queue add '{q}:' a
	touch a.bad
	batch 1 a a --resume
}

@test "a batch refuses a queue that holds other jobs" {
	kv-queue add '{q}:' leftover
	kv-queue add '{q}:inner:' nested
	batch 65 '' 'a b'
	assert_regex "$stderr" 'not in the input.*\(leftover\)'
	batch 0 'a leftover' 'a leftover'
}

@test "the results of other queues are neither skipped nor replaced" {
	kv-queue run '{q}:inner:' true <<<a
	kv-queue run --results 'done:{q}:' '{q}other:' true <<<b
	batch 0 'a b' 'a b' --resume
	batch 0 'a b' 'a b'
	assert_equal "$(kv-get -c -p 'done:')" 4
}

@test "a cancelled or expired line has failed" {
	touch a.slow
	start_batch 'a b c'
	kv-queue cancel '{q}:' "$(kv-queue list '{q}:' | sed -n '2s/\t.*//p')"
	notify_fifo go
	ended 1 "$runner"
	assert_equal "$(xargs <out)" 'a c'
	assert_regex "$(cat err)" 'expired or cancelled: b'
}

@test "after kill -9, both kinds of run do the line that was killed" {
	for option in --resume --lines; do
		touch b.slow
		start_batch 'a b c'
		kill -KILL "$runner"
		eventually kv-queue list 'dead:{q}:'
		rm b.slow
		[ $option = --resume ] && expected='b c' || expected='a b c'
		batch 0 "$expected" 'a b c' $option
	done
}

@test "so they do if its lease ends only during the run" {
	on_server
	for option in --resume --halt; do
		printf '%s\n' a b | kv-queue add --lines '{q}:'
		talk '{"op":"take","prefix":"{q}:","value":"lost","ttl":600,"tries":1,"dead":"dead:{q}:","results":"done:{q}:"}'
		touch b.slow
		start_batch 'a b' $option
		talk '{"op":"unlock","prefix":"{q}:","value":"lost","died":true}'
		notify_fifo go
		ended 0 "$runner"
		assert_equal "$(xargs <out)" 'b a'
		kv-queue wait '{q}:'
		kv-del -f -p 'done:{q}:'
	done
}

@test "a line is also run if the worker that died with it kept no results" {
	on_server
	printf '%s\n' a b | kv-queue add --lines '{q}:'
	talk '{"op":"take","prefix":"{q}:","value":"lost","ttl":600,"tries":1,"dead":"dead:{q}:"}'
	touch b.slow
	start_batch 'a b' --resume
	talk '{"op":"unlock","prefix":"{q}:","value":"lost","died":true}'
	notify_fifo go
	ended 0 "$runner"
	assert_equal "$(xargs <out)" 'b a'
	kv-queue wait '{q}:'
}

@test "a line that kills its worker is not run for ever" {
	run -1 kv-queue run -P 2 q: sh -c 'echo "$1" >>ran; kill -KILL $PPID' sh <<<x
	assert_output --partial 'failed with status 137: x'
	assert_equal "$(cat ran)" x
}

@test "without progress, a command can read the terminal" {
	cat >ask <<-'END'
		echo x | kv-queue run q: sh -c 'read -r answer </dev/tty; echo "$answer" >got' sh 2>err
	END
	timeout 60 script -qec 'sh ask' /dev/null <<<secret 3>&-
	assert_equal "$(cat got)" secret
}

@test "a batch that is drained while it waits has failed" {
	on_server
	for workers in 1 2; do
		kv-queue run --delay 1h -P $workers q: true <<<x 3>&- &
		eventually has_waiters $workers
		kill -URG $!
		ended 1 $!
		eventually has_waiters 0
	done
}

@test "a second command with --resume shares the work" {
	on_server
	touch a.slow
	start_batch 'a b c'
	kv-queue run --resume '{q}:' ./job <input >second 3>&- &
	helper=$!
	eventually grep -q c second
	notify_fifo go
	ended 0 "$runner" "$helper"
	assert_equal "$(xargs <out) / $(xargs <second)" 'a / b c'
}

@test "--halt leaves the other lines for --resume" {
	touch a.bad
	batch 1 a 'a b' --halt
	assert_regex "$stderr" 'not finished: b'
	rm a.bad
	batch 0 'a b' 'a b' --resume
}

@test "a rerun of many lines replaces all their results in the write that adds them" {
	on_server
	seq 20000 | awk '{ printf "done:q:%s\t{\"key\":\"q:%s\",\"job\":\"%s\",\"status\":0}\n", $1, $1, $1 }' |
		kv-set --bulk
	run -1 kv-queue run --halt q: false < <(seq 20000)
	assert_equal "$(kv-get -c -p q:) $(kv-get -c -p done:)" '19999 1'
}

# Each start is at least an interval after the one before, so the last of n is at
# least n - 1 intervals after the worker began. No upper bound is asserted.
@test "--rate spaces the starts of all workers, also of those that have waited" {
	on_server
	kv-queue work -w -P 4 --rate 10/s q: date +%s%3N >starts 3>&- &
	servers+=("$!")
	eventually has_waiters 1
	began=$(date +%s%3N)
	seq 5 | kv-queue add --lines q:
	kv-queue wait q:
	(($(sort starts | tail -n 1) - began >= 400))
}

@test "a worker with --rate holds no job while it waits, and does not wait after the last" {
	seq 2 | kv-queue add --lines q:
	kv-queue work -P 2 --rate 1/1h q: true 3>&- &
	servers+=("$!")
	has_one() { [ "$(kv-queue list q: | cut -f 2,3)" = $'ready\t0' ]; }
	eventually has_one
	kv-queue work q: true
	ended 0 $!
	kv-queue add q: x
	kv-queue work -w 0.1 --rate 1/1h q: true
	for rate in 5 0/s 5/ /s 5/x 1/2y; do
		run -2 kv-queue work --rate $rate q: true
	done
}
