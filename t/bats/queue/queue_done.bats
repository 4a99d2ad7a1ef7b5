#!/usr/bin/env bats
# When a queue is done, and that no job is left behind in silence.
# shellcheck disable=SC2016,SC2154 # other shells; the helper sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/stores
	cd "$BATS_TEST_TMPDIR" || exit
	in_directory
	mkfifo go held
}

clean_up() {
	[ ! -d s ] || kv-serve --stop -d s 2>/dev/null || true
}

# check_queue QUEUE KEY [OPTION...] - all commands agree about a job with that key
# that is given up.
check_queue() {
	local queue=$1 key=$2 dead=("${@:3}") letter

	kv-set "$key" job
	run -1 kv-queue work --tries 1 "${dead[@]}" "$queue" false
	letter=$(sed -n "s/.*moved to '\(.*\)' after.*/\1/p" <<<"$output")
	for command in "wait ${dead[*]} $queue" "work -E 0 ${dead[*]} $queue true"; do
		# shellcheck disable=SC2086 # several words
		run -1 kv-queue $command
		assert_output --regexp '^kv-queue: 1 job was given up: .*kv-queue retry'
	done
	kv-queue wait -n "${dead[@]}" "$queue"
	kv-queue wait --ignore-dead "${dead[@]}" "$queue"
	kv-queue work --ignore-dead -E 0 "${dead[@]}" "$queue" true
	run -0 kv-queue list "${dead[1]:-dead:$queue}"
	assert_output "$letter"$'\tready\t0\t1\t-'
	run -0 kv-queue add --new "${dead[@]}" "$queue" job
	assert_output ''
	run -0 kv-queue retry "${dead[@]}" "$queue"
	assert_output "$key"
	kv-queue work "${dead[@]}" "$queue" true
	kv-queue wait "${dead[@]}" "$queue"
}

check_names() {
	kv-set failed-config kept
	kv-set jobs-config kept
	check_queue mail: mail:17
	check_queue mail: 'mail:!0000000000000003'
	check_queue jobs jobs17
	check_queue jobs jobs17 --dead failed
	for key in mail:17 'mail:!urgent' mail:-17 mail:ada; do
		check_queue mail: "$key" --dead failed
	done
	assert_equal "$(kv-get -k | xargs)" 'failed-config jobs-config'
}

# bats test_tags=quick
@test "a queue with a dead letter is not done" {
	check_queue mail: mail:17
}

@test "every command finds each dead letter that a worker makes, and nothing else" {
	check_names
	on_raft
	check_names
}

@test "wait finds dead letters without a server" {
	kv-set dead:q:1 x
	run -1 kv-queue wait q:
	assert_output --partial '1 job was given up'
}

@test "neither --ignore-dead nor -E hides a job that this worker gave up" {
	for options in --ignore-dead '-E 0' -n '-P 2 --ignore-dead'; do
		kv-set q:1 x
		# shellcheck disable=SC2086 # several words
		run -1 kv-queue work --tries 1 $options q: false
		assert_output --partial "'kv-queue retry q:'"
	done
}

@test "wait counts the dead letters of nested queues, and a worker does not" {
	kv-queue add q:inner: x
	run -1 kv-queue work --tries 1 q:inner: false
	run -1 kv-queue wait q:
	kv-queue work -E 0 q: true
	run -1 kv-queue work -E 0 --nested q: true
}

@test "wait never succeeds while a job goes back and forth" {
	on_server
	kv-set q:1 x
	kv-queue work -w --tries 1 q: false 2>/dev/null 3>&- &
	servers+=("$!")
	while :; do kv-queue retry q: >/dev/null || true; done 3>&- &
	servers+=("$!")
	for _ in $(seq 100); do
		run -1 kv-queue wait -w 0.01 q:
	done
}

@test "a user who may not read dead letters learns only whether there are any" {
	unset KV_DIR
	(umask 077 && head -c 32 /dev/urandom | base64 >token &&
		echo "worker $(kv-serve --hash-token <token) rw:q: w:dead:" >users)
	start_server --users users
	as_worker() { KV_TOKEN_FILE=token kv-queue "$1" -a "127.0.0.1:$port" "${@:2}"; }
	as_worker wait q:
	run -77 as_worker wait --dead secret: q:
	kv-set dead:q:1 x
	run -77 as_worker wait q:
	assert_output --partial --ignore-dead
	kv-set q:2 x
	as_worker work --tries 1 q: true
	kv-set q:3 x
	run -1 as_worker work --tries 1 q: false
	assert_output --partial '1 job was given up'
}

# bats test_tags=quick
@test "a worker says what it leaves" {
	kv-queue add mail: own
	kv-queue add 'mail:!' urgent
	kv-queue add mail:bulk: nested
	run -0 --separate-stderr kv-queue work --arg mail: echo
	assert_output $'urgent\nown'
	assert_regex "$stderr" "nested queues, such as 'mail:bulk:"
	kv-queue add mail own
	run -0 kv-queue work mail true
	assert_output --partial "'mail' does not include the keys of 'mail:'"
}

@test "so does one that waits, when such jobs arrive" {
	on_server
	for queue in a:inner: b:; do
		name=${queue%inner:}
		[ $queue = a:inner: ] || name=b
		kv-queue work -w --lease 1 "$name" true 2>"$name.err" 3>&- &
		servers+=("$!")
		kv-queue add "$name" own
		kv-queue wait "$name"
		kv-queue add $queue x
		eventually grep -q "'$queue" "$name.err"
	done
}

# bats test_tags=quick
@test "jobs that are put first keep their own order" {
	seq 2 | kv-queue add --lines q:
	printf '%s\n' a b | kv-queue add --lines --first q:
	kv-queue add --first q: c
	kv-queue add q: 3
	assert_equal "$(kv-queue work --arg q: echo | xargs)" 'a b c 1 2 3'
	run -2 kv-queue add --first q x
	assert_output --partial separator
}

@test "under nohup, a hangup ends neither a worker nor a pool" {
	for workers in 1 2; do
		printf '%s\n' wait 2 3 | kv-queue add --lines q:
		nohup kv-queue work -P $workers --arg q: \
			sh -c '[ "$1" != wait ] || { echo >held; read -r _ <go; }' sh >out 2>&1 3>&- &
		await_fifo held
		kill -HUP $!
		notify_fifo go
		ended 0 $!
		kv-queue wait -n q:
	done
}

check_edits() {
	local keys

	keys=$(printf '{"n":%s}\n' 1 2 3 | kv-queue add --lines --delay 7d '{q}:')
	before=$(kv-queue list '{q}:')
	kv-edit --set n=4 "$(head -n 1 <<<"$keys")"
	kv-edit --set m=5 --keys-from - <<<"$keys"
	run -1 kv-queue work -n '{q}:' cat
	assert_equal "$(kv-queue list '{q}:')" "$before"
	assert_equal "$(kv-get "$(head -n 1 <<<"$keys")")" '{"n":4,"m":5}'
	kv-set "$(tail -n 1 <<<"$keys")" now
	assert_equal "$(kv-queue work -n '{q}:' cat)" now
}

# bats test_tags=quick
@test "an edit keeps a job's delay, and a new value does not" {
	check_edits
	kv-backup archive
	kv-backup -d copy --restore archive
	assert_equal "$(kv-queue list -d copy '{q}:' | cut -f 1,2)" "$(kv-queue list '{q}:' | cut -f 1,2)"
	kv-serve --stop -d copy 2>/dev/null || true
}

@test "so does an edit in a cluster, and one of many jobs" {
	on_raft
	check_edits
	seq -f '{"n":%g}' 20000 | kv-queue add --lines --delay 7d many: >keys
	kv-edit --set m=1 --keys-from keys
	assert_equal "$(kv-queue list many: | cut -f 2 | uniq -c | xargs)" '20000 delayed'
}

# A listing rounds the time to seconds, but the lock's value has milliseconds.
@test "an edit does not start the delay again" {
	on_server
	delay() { talk '{"op":"locks","prefix":"q:"}' | jq -en 'input.items[0].value'; }
	key=$(kv-queue add --delay 7d q: '{"n":1}')
	before=$(delay)
	kv-edit --set n=2 "$key"
	assert_equal "$(delay)" "$before"
}

@test "an edited job still runs when it is due" {
	kv-edit --set n=2 "$(kv-queue add --delay 0.5 q: '{"n":1}')"
	assert_equal "$(kv-queue work q: cat)" '{"n":2}'
}

@test "the refusal of a placeholder begins with the likeliest remedy" {
	run -2 kv-queue work --arg q: cp {} 'out dir/{/}'
	assert_line -n 0 --partial "': add --embed"
	run -2 kv-queue work --arg q: sh -c 'gzip {}'
	assert_line -n 0 --partial "': pass the job as in"
	run -2 kv-queue work --arg q: jq '.a // {}'
	assert_line -n 0 --partial "': add -I @"
}
