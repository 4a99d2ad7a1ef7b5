# nested_queues.bats - queues whose prefixes begin with one another.
# shellcheck disable=SC2016,SC2030,SC2031 # for its shells; each test has its own
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

@test "a cluster adds no job to a nested queue" {
	kv_setup
	jobs_stay_apart
}

# bats test_tags=quick
@test "no job is added to a nested queue, with or without a server" {
	KV_DIR=direct jobs_stay_apart
	start_server
	jobs_stay_apart
}

jobs_stay_apart() {
	local inner

	for inner in 2 2026: :eu: s /é; do
		kv-queue add "mail$inner" inner
		[[ $(kv-queue add mail outer) =~ ^mail[0-9]{16}$ ]]
		[[ $(kv-set --unique --delay 1h mail outer) =~ ^mail[0-9]{16}$ ]]
	done
}

# bats test_tags=quick
@test "a time in a job's key is not taken for a nested queue's serial number" {
	start_server
	for _ in fresh restored; do
		kv-set "mail:ada:$(date -d tomorrow +%s%6N)" micro
		kv-set job1798562729000000000 nano
		kv-queue add mail:bulk: inner
		kv-queue add job1 other
		assert_equal "$(kv-queue list job | cut -f 1)" job1798562729000000000
		run -1 kv-queue wait -n job
		assert_equal "$(kv-queue work --arg mail: echo)" micro
		assert_equal "$(kv-queue work --arg job echo)" nano
		kv-get --dump | kv-set --bulk --format dump
	done
}

# bats test_tags=quick
@test "a dead letter with a time in its key is retried" {
	export KV_DIR=s
	kv-set dead:job1798562729000000000 nano
	assert_equal "$(kv-queue retry job)" job1798562729000000000
}

# bats test_tags=quick
@test "a job goes after named jobs without extending their names" {
	export KV_DIR=s
	kv-set q:17 named
	kv-set q:sub:x inner
	[[ $(kv-queue add q: first) =~ ^q:~[0-9]{16}$ ]]
	kv-del q:sub:x
	kv-queue add q: second
	assert_equal "$(kv-get -v -p q: | xargs)" 'named first second'
}

# bats test_tags=quick
@test "imported jobs are not overtaken or overwritten" {
	export KV_DIR=s
	seq -f $'q:%016.0f\told' 50 | kv-set --bulk
	kv-queue add q:sub: inner
	kv-queue add q: first
	kv-queue add q: second
	assert_equal "$(kv-get -v -p q: | uniq | xargs)" 'old first second inner'
	kv-queue add q:7: inner
	kv-queue add q: third
	assert_equal "$(kv-get -v -p q: | grep -c old)" 50
	assert_equal "$(kv-get -v -p q:7)" inner
}

@test "a new job never overtakes a waiting one, whatever its name" {
	local name n=0

	start_server
	for name in mail 17 170000000000000002 first0000000000000002 0000000000900000 \
		job-1798562729000000 1798562729000000000 '~home' été; do
		queue="{q$((++n))}:"
		kv-set "$queue$name" 1
		kv-queue add "${queue}zz:" nested
		kv-queue add "$queue" 2
		kv-queue add "${queue}7:" nested
		kv-queue add "$queue" 3
		assert_equal "$name $(kv-get -p "$queue" --values | grep -v nested | xargs)" "$name 1 2 3"
		assert_equal "$(kv-get -p "${queue}zz:" --count) $(kv-get -p "${queue}7:" --count)" '1 1'
	done
}

# bats test_tags=quick
@test "a bare name leaves its neighbours alone" {
	export KV_DIR=s
	printf '%s\tkeep\n' jobs-config jobs.bak jobsite dead:jobs-old | kv-set --bulk
	kv-queue add jobs2 keep
	kv-set jobs7 numbered
	kv-queue add jobs added
	assert_equal "$(kv-queue list -v jobs | cut -f 6 | xargs)" 'numbered added'
	run -1 kv-queue wait -n jobs
	run -1 kv-queue work --tries 1 jobs false
	assert_equal "$(kv-queue retry jobs | wc -l)" 2
	run -0 kv-queue work --progress --arg jobs echo
	assert_output --regexp $'^numbered\nadded\nkv-queue: 2 done, 0 failed, 0 left'
	kv-queue wait -n jobs
	run -1 kv-queue wait -n --nested jobs
	assert_equal "$(kv-get -v -p '' | xargs)" 'keep keep keep keep keep'
	assert_equal "$(kv-queue list --nested jobs | wc -l)" 4
	assert_equal "$(kv-queue retry --nested jobs)" jobs-old
}

@test "a worker leaves nested jobs, unless it has --nested" {
	export KV_DIR=s
	seq 500 | kv-queue add --lines print:colour:
	kv-queue add print: plain
	kv-set print:user:17 named
	assert_equal "$(kv-queue work --arg print: echo | sort | xargs)" 'named plain'
	for options in -n '-E 0' '-P 2' '-w 0.01'; do
		# shellcheck disable=SC2086 # several words
		run -2 kv-queue work $options print: false
		assert_output --regexp "^kv-queue: 'print:' has only .* 'print:colour:[0-9]+'.* --nested to run them all$"
	done
	assert_equal "$(kv-queue list print: | wc -l)" 500
	kv-del -f -p print:colour:
	kv-queue add print:colour: red
	assert_equal "$(kv-queue work --nested print: cat)" red
}

# bats test_tags=quick
@test "a service that finds only nested jobs says so, and waits for its own" {
	load ../support/waits
	start_server
	kv-queue add print:colour: red
	kv-queue work -w --arg print: touch 2>err 3>&- &
	servers+=("$!")
	eventually grep -q -- --nested err
	kv-queue add print: plain
	eventually test -e plain
	[ ! -e red ]
}

@test "a service mentions nested jobs only once, even if the server restarts" {
	load ../support/waits
	start_server
	kv-queue add print:colour: red
	kv-queue work -w -t 60 print: true 2>err 3>&- &
	servers+=("$!")
	eventually has_waiters 1
	kill_server
	start_server
	eventually has_waiters 1
	assert_equal "$(grep -c -- --nested err)" 1
}

@test "a worker waits for a delayed job that lies behind nested ones" {
	export KV_DIR=s
	seq 500 | kv-queue add --lines q:a:
	kv-set q:b x
	run -1 kv-queue work -n --backoff 1h q: false
	run -1 kv-queue work -n q: true
	assert_output --partial 'held or in retry backoff'
}

@test "workers with and without --nested wait side by side" {
	load ../support/waits
	start_server
	mkfifo got
	kv-queue work -w --arg q: sh -c 'echo "plain $1" >got' sh 3>&- &
	servers+=("$!")
	eventually has_waiters 1
	kv-queue work -w --nested --arg q: sh -c 'echo "nested $1" >got' sh 3>&- &
	nested=$!
	eventually has_waiters 2
	kv-queue add q:sub: a
	assert_equal "$(await_fifo got)" 'nested a'
	kill -URG "$nested"
	ended 0 "$nested"
	eventually has_waiters 1
	kv-queue add q: b
	assert_equal "$(await_fifo got)" 'plain b'
}

@test "a name whose separator was forgotten is refused" {
	export KV_DIR=s
	kv-queue add mail: job
	for command in 'wait -n mail' 'list mail' 'work mail cat'; do
		# shellcheck disable=SC2086 # several words
		run -2 kv-queue $command
		assert_output --partial "'mail:'"
	done
	printf '%s\tx\n' post:ada spool/a.txt task_1 | kv-set --bulk
	for queue in sms/ img- print:colour:; do kv-queue add $queue x; done
	for name in post spool task sms img print; do
		run -2 kv-queue wait -n $name
		assert_output --partial 'write the separator'
	done
	kv-set doc-2026.txt x
	kv-queue wait -n doc
	kv-queue add fax-eu: x
	kv-queue wait -n fax
}

@test "a bare name that has jobs is accepted beside keys with a separator" {
	export KV_DIR=s
	kv-set jobs:config keep
	seq -f $'jobs-%03g\tkeep' 600 | kv-set --bulk
	kv-queue add jobs: keep
	kv-queue add jobs one
	key=$(kv-queue add jobs two)
	kv-queue cancel jobs "$key"
	assert_equal "$(kv-queue list -v jobs | cut -f 6)" one
	run -1 kv-queue wait -n jobs
	run -1 kv-queue work --tries 1 jobs false
	kv-queue retry jobs
	assert_equal "$(kv-queue work jobs cat)" one
	assert_equal "$(kv-get -v -p '' | uniq -c | xargs)" '602 keep'
}

@test "a collection beside a bare name is a job of neither queue" {
	export KV_DIR=s
	printf '{"key":"%s","type":"set","value":["a"]}\n' jobs:seen jobs7 | kv-set --bulk --json
	kv-queue wait -n jobs
	kv-queue add jobs: x
	run -2 kv-queue wait -n jobs
}

@test "retry refuses a name whose separator was forgotten" {
	export KV_DIR=s
	kv-set dead:mail:17 x
	run -2 kv-queue retry mail
	assert_output --partial 'write the separator'
}
