#!/usr/bin/env bats
# kv-queue in place of xargs: -I, list --values and wait.
# shellcheck disable=SC2016,SC2154 # jobs for no shell; the helper sets $store
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

values() { kv-queue list --json --values "$1" | jq -r .value; }
is_followed() { grep -q "subscribe.*'jobs:'" "$store.log"; }

# bats test_tags=quick
@test "--lines takes backslashes literally" {
	export KV_DIR=s
	for line in '{"text":"a\nb"}' '{"text":"a \"b\""}' 'C:\temp\new'; do
		kv-queue add --lines q: <<<"$line"
		assert_equal "$(values q: | tail -n 1)" "$line"
	done
	kv-queue add --lines --escapes meant: <<<'a\tb' 2>err
	assert_equal "$(values meant:)$(cat err)" $'a\tb'
}

# bats test_tags=quick
@test "-I puts the job into the arguments, without a shell" {
	export KV_DIR=s
	printf '%s\n' 'a b' '$(touch x); *' '{}' | kv-queue add --lines q:
	echo line | kv-queue add q: -
	run -0 kv-queue work -n -I {} q: printf '[%s][%s]' {} {}.{}
	assert_output '[a b][a b.a b][$(touch x); *][$(touch x); *.$(touch x); *][{}][{}.{}][line][line.line]'
	run -1 kv-queue list q:
}

# bats test_tags=quick
@test "a job that cannot be an argument fails, and the others run" {
	export KV_DIR=s
	printf 'a\0b' | kv-queue add q: -
	head -c 200000 /dev/zero | tr '\0' x | kv-queue add q: -
	kv-queue add q: fine
	run kv-queue work -n -P 2 --tries 1 --dead dead: -I % q: echo %
	assert_line fine
	assert_equal "$(kv-queue list dead: | wc -l)" 2
}

# bats test_tags=quick
@test "a placeholder without --arg is refused, and so is -I without one" {
	export KV_DIR=s
	kv-queue add q: job
	run -2 kv-queue work -n -I {} q: echo
	run -0 kv-queue work -n q: xargs -I {} echo {}
	assert_output job
	kv-queue add q: job
	run -2 kv-queue work -n q: echo {}
	assert_output --partial --arg
	run -0 kv-queue work -n --stdin q: echo {}
	assert_output '{}'
}

@test "list --values prints every job of a long queue, escaped" {
	start_server
	seq -f 'a\t%g' 3000 | tee jobs | kv-queue add --lines --escapes q: >keys
	kv-queue list --values q: >out
	cut -f1 out | cmp - keys
	cut -f6 out | cmp - jobs
}

@test "wait returns when the last job is done, and exits 1 at its deadline" {
	start_server
	kv-queue wait jobs:
	seq 3 | kv-queue add --lines jobs:
	kv-queue add --delay 600 later: job
	run -1 kv-queue wait -n later:
	run -1 kv-queue wait -w 0.1 later:
	kv-queue wait jobs: 3>&- &
	servers+=($!)
	eventually is_followed
	kv-queue work -n jobs: true
	ended 0 $!
}

@test "wait finds a job behind many keys that are no jobs" {
	start_server
	seq -f 'sadd q:!%g member' 3000 | redis-cli -p "$port" >/dev/null
	kv-queue wait -n q:
	kv-queue add q: job
	run -1 kv-queue wait -n q:
}

@test "wait fails if the user cannot see all jobs" {
	(umask 77 && echo secret-of-the-reader >token &&
		echo "reader $(kv-serve --hash-token <token) r:q:x" >users)
	start_server --users users
	KV_TOKEN_FILE=token run -77 kv-queue wait -a "127.0.0.1:$port" q:
	KV_TOKEN_FILE=token kv-queue wait -a "127.0.0.1:$port" q:x
}

@test "wait works on a directory, and a wrong one is an error" {
	run kv-queue wait -d missing q:
	[ "$status" -gt 1 ]
	export KV_DIR=s
	seq 20 | kv-queue add --lines q:
	(kv-queue wait q: && wc -l <ran >seen) 3>&- &
	servers+=($!)
	kv-queue work -n -P 2 -I {} q: echo {} >>ran
	ended 0 $!
	assert_equal "$(cat seen)" 20
}

@test "wait without a limit says once that there is no quorum, and goes on" {
	run -0 kv-cluster run -- sh -ec '
		kv-cluster down n2; kv-cluster down n3
		timeout 120 kv-queue wait -t 2 q: 2>err & waiter=$!
		until grep -s "still waiting: .*\(majority\|quorum\)" err; do
			kill -0 $waiter; sleep 0.05
		done
		if kv-queue wait -t 2 -w 3 q: 2>limited; then exit 1; fi
		kv-cluster up n2
		wait $waiter' 3>&-
	run -1 grep 'still waiting' limited
	assert_equal "$(wc -l <err)" 1
}
