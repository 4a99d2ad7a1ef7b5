# toolkit.bats - kv-watch, kv-env and kv-queue, and input and output that
# compose. The suites of the options that they stand for cover the rest.
# shellcheck disable=SC2016 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

serve() {
	unset KV_DIR
	start_server
}

# bats test_tags=quick
@test "kv-env layers prefixes, can keep the case, and skips Consul's folders" {
	printf 'app/\t\napp/db/\t\napp/db/Host\tone\napp/port\t1\ntest/db/Host\ttwo\n' |
		kv-set --bulk
	[ "$(kv-env -p app/ -p test/ -p none/ printenv DB_HOST PORT | xargs)" = 'two 1' ]
	[ "$(kv-env -k -p app/ -- printenv db_Host)" = one ]
	run -1 kv-env -p none/ true
	kv-set test/path /tmp
	run -65 kv-env -p test/ true
}

# bats test_tags=quick
@test "kv-env --watch restarts the command when a value changes" {
	serve
	kv-set app:n 1
	kv-env -p app: --watch --interval 50ms --grace 100ms sh -c '
		trap "" TERM
		echo "$N" >>seen
		[ "$N" = 1 ] || exit 7
		kv-set app:n 2
		exec tail -f /dev/null' 3>&- || ended_with=$?
	[ "$ended_with" = 7 ]
	[ "$(xargs <seen)" = '1 2' ]
}

# bats test_tags=quick
@test "a dead letter keeps its last status, and can be retried" {
	serve
	first=$(kv-queue add job: bad)
	echo good | kv-queue add job: -
	run -1 kv-queue work --tries 1 --dead dead: job: \
		sh -c 'grep good || exit 3'
	restart_server
	[ "$(kv-queue list --json dead: | jq .exit_status)" = 3 ]
	run -1 kv-queue retry --dead dead: job: dead:none
	[ "$(kv-queue retry --dead dead: job:)" = "$first" ]
	run -1 kv-queue list dead:
	run -0 kv-queue work job: sh -c 'echo "$KV_ATTEMPT $(cat)"'
	assert_output '1 bad'
}

# bats test_tags=quick
@test "kv-lock --hold keeps the lock after a short command, and does not wait" {
	serve
	kv-lock --hold 1h nightly true
	run -1 kv-lock -n nightly true
	assert_output --partial 'on hold'
	[ "$(kv-lock --list --json | jq -r '.state + .next_try[:2]')" = hold20 ]
	kv-lock --hold 100ms brief true
	kv-lock -w 60 brief true
}

# bats test_tags=quick
@test "a hold outlasts a killed kv-lock, and a masterless node" {
	serve
	run -137 kv-lock --hold 1h killed sh -c \
		'kill -KILL "$(ps -o ppid= -p $PPID)"; exec tail -f /dev/null'
	eventually sh -c 'kv-lock -n killed true 2>&1 | grep "on hold"'
	run -1 kv-cluster run --mode masterless -- sh -ec '
		kv-lock -t 60 --hold 1h nightly true
		kv-cluster down n1 >/dev/null
		kv-queue list job: || echo $?
		kv-lock -t 60 -n nightly true' 3>&-
	assert_line 2
	assert_line --partial 'on hold'
}

# bats test_tags=quick
@test "a collection among the dead letters does not hold up the others" {
	serve
	redis-cli -p "$port" hset dead:1 a 1
	kv-set dead:2 x
	[ "$(kv-queue list dead: | cut -f 1)" = dead:2 ]
	run -1 kv-queue retry --dead dead: job:
	assert_line --partial "'dead:1' holds a collection"
	assert_line job:2
	kv-queue add --delay 1h job: later
	kv-queue list job: | grep -E $'\tdelayed\t0\t-\t20.*Z$'
}

@test "a worker takes a lease, runs jobs in parallel, and has a status for none" {
	serve
	kv-queue add job: x
	run -0 kv-queue work -n --lease 1m --parallel 2 job: sh -c \
		'echo "{\"op\":\"locks\"}" | nc -NU s/kv.sock'
	assert_output --partial '\t60000"'
	run -7 kv-queue work --status 7 job: true
}

@test "kv-get reads keys from a pipe, and prints values or CSV" {
	printf 'a\\tb\tone word\nc\t=1+2\nd\tsay "x",\\n\n' | kv-set --bulk
	[ "$(kv-search word | kv-get --values -)" = 'one word' ]
	kv-get -k -0 | kv-get -0 - | cmp - <(kv-get -0 -p '')
	run -1 kv-get - <<<$'c\nmissing'
	assert_output $'c\t=1+2'
	kv-set -- - dash
	[ "$(kv-get -- - <<<c)" = dash ]
	[ "$(kv-get --csv c)" = $'key,value\nc,\'=1+2' ]
	kv-get --csv --exact -p '' | kv-set -d copy --bulk --format csv
	kv-get -p '' | cmp - <(kv-get -d copy -p '')
}

@test "kv-set --dry-run fails where a condition of the write would" {
	kv-set a 1
	run -1 kv-set --bulk --json --dry-run <<<'{"key":"a","value":"2","if":"absent"}'
	assert_line --partial "condition not met: 'a' exists"
	run -1 kv-set --bulk --json --dry-run <<<'{"key":"a","value":"2","if":"present"}'
	assert_output $'change\ta'
}

@test "kv-set --dry-run lists the differences, and stores nothing" {
	printf 'same\t1\nchanged\t1\ngone\t1\n' | kv-set --bulk
	printf 'same\t1\nchanged\t2\nnew\t1\n' | kv-set -d other --bulk
	kv-get -d other --dump >other.dump
	run -1 kv-set --bulk --replace '' -f --dry-run other.dump
	assert_equal "$(sort <<<"$output")" $'add\tnew\nchange\tchanged\ndelete\tgone'
	[ "$(kv-get changed)" = 1 ]
	run -0 kv-set -d other --bulk --replace '' -f --dry-run other.dump
	assert_output ''
}

@test "kv-set copies a subtree, flattens JSON, and reads bare quotes and backticks" {
	echo '{"db":{"host":"h","pool":{"max":5}},"tags":[1]}' |
		kv-set --bulk --flatten -p app:
	kv-get --dump -p app:db: >db.dump
	run -0 kv-set --bulk --strip-prefix app:db: -p new: --replace new: db.dump
	assert_output ''
	[ "$(kv-get -p '' | xargs)" = \
		'app:db:host h app:db:pool:max 5 app:tags [1] new:host h new:pool:max 5' ]
	printf 'size\t"5 inch\n' | kv-set --bulk --format csv --no-quotes
	[ "$(kv-get size)" = '"5 inch' ]
	echo 'NOTE=`it'\''s "so"`' | kv-set --bulk --format env
	[ "$(kv-get NOTE)" = "it's \"so\"" ]
}

@test "kv-set warns about a repeated key, and names --bulk for several pairs" {
	run -0 kv-set --bulk <<<$'a\t1\nb\t2\na\t3'
	assert_output --partial "'a'"
	[ "$(kv-get a)" = 3 ]
	run -2 kv-set a 1 b 2
	assert_output --partial --bulk
}
