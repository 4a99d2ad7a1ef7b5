#!/usr/bin/env bats
# kv-lock in a cron job: ending holds, and what it reports.
# shellcheck disable=SC2016,SC2154 # other shells; the helper sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
}

has_waiter() { [ "$(server_info lock_waiters)" = 1 ]; }

# bats test_tags=quick
@test "--release ends that hold alone, and a waiter gets the lock" {
	start_server
	kv-lock --hold 1h a true
	kv-lock --hold 1h ab true
	kv-lock a true 2>err &
	waiter=$!
	eventually has_waiter
	kv-lock --release a
	ended 0 $waiter
	[ ! -s err ]
	run -1 kv-lock --release a
	assert_output "kv-lock: 'a' is not on hold"
	run -1 kv-lock -n ab true
}

# bats test_tags=quick
@test "--release leaves a running command its lock, and a job its delay" {
	start_server
	run -1 kv-lock --hold 1h a sh -c 'kv-lock --release a || kv-lock -qn a true'
	assert_output --partial "'a' has been held by"
	run -1 kv-lock -n a true
	run -1 kv-lock --release "$(kv-queue add --delay 1h job: x)"
	assert_output --partial 'waiting for its delay'
}

# bats test_tags=quick
@test "a hold is no job, even if a key has its name" {
	start_server
	kv-set a 1
	kv-lock --hold 1h a true
	run -1 kv-lock -n a true
	assert_output --partial 'is on hold'
	assert_equal "$(kv-lock --list --json | jq -r .state)" hold
	kv-set a 2
	assert_equal "$(kv-lock --list --json | jq -r .state)" hold
	kv-lock --release a
}

# bats test_tags=quick
@test "a repeated release does not end a later hold" {
	start_server
	kv-lock --hold 1h a true
	request=$(kv-lock --list | cut -f2 |
		jq -Rc '{op: "unlock", key: "a", value: "me", hold: true, token: .}')
	[ "$(talk "$request" | jq .deleted)" = 1 ]
	kv-lock --hold 1h a true
	[ "$(talk "$request" | jq .deleted)" = 0 ]
}

# bats test_tags=quick
@test "--release needs the right to write" {
	umask 077
	head -c 32 /dev/urandom | base64 >token
	echo "cron $(kv-serve --hash-token <token) w:mine r:seen" >users
	start_server --users users
	for name in mine seen hidden; do kv-lock --hold 1h $name true; done
	export KV_TOKEN_FILE=token KV_ADDR=127.0.0.1:$port
	kv-lock --release mine
	run -77 kv-lock --release seen
	run -77 kv-lock -q --release hidden
	assert_output --partial 'permission denied'
}

# bats test_tags=quick
@test "only a command that has started leaves a hold" {
	start_server
	touch plain
	run -127 kv-lock -n --hold 1h a ./missing
	run -126 kv-lock -n --hold 1h a ./plain
	run -127 kv-lock -n --hold 1h a sh -c 'exit 127'
	run -1 kv-lock -n a true
}

@test "--quiet silences the refusal, but not the command" {
	start_server
	run -0 kv-lock -q --hold 1h a sh -c 'echo out; echo err >&2'
	assert_output $'out\nerr'
	run -9 kv-lock -qn -E 9 a true
	assert_output ''
}

@test "-- may separate the name from the command" {
	start_server
	run -0 kv-lock a -- echo -- x
	assert_output -- '-- x'
	run -2 kv-lock a --
	run -2 kv-lock --release a -- true
}

@test "on a terminal, a waiter says once for whom it waits" {
	command -v script || skip 'script is not installed'
	start_server
	kv-lock a sh -c 'echo >held; read -r _ <go' &
	holder=$!
	await_fifo held
	script -qefc 'kv-lock a true' /dev/null >seen </dev/null &
	waiter=$!
	eventually has_waiter
	notify_fifo go
	ended 0 $holder $waiter
	[ "$(grep -c "waiting: 'a' .* process $holder," seen)" = 1 ]
}

@test "a hold can be ended after the loss of any node" {
	for mode in raft masterless; do
		kv-cluster run --mode $mode -- sh -ec '
			for node in n1 n2 n3; do
				kv-lock -t 60 -w 60 --hold 1h a true
				kv-cluster down $node
				kv-lock -t 60 --release a
				kv-cluster up $node
			done' 3>&-
	done
}

@test "a list reports a damaged lock, and does not look empty" {
	start_server
	talk '{"op":"lock","key":"name","value":"the holder","ttl":600}'
	flip_text s 'the holder'
	run -65 kv-lock --list
	assert_output --partial damaged
	run -65 kv-lock --list --json
	assert_output --partial damaged
}
