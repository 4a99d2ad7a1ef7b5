#!/usr/bin/env bats
# Locks and queues of a store in Ceph, through several front ends.
# shellcheck disable=SC2016,SC2154 # other shells; the helper sets variables

setup() {
	load ../bats/support/helper
	load ../bats/support/waits
	load front_ends
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
}

# lock NAME HOLDER TTL [MEMBER] - one request; prints the token or the error.
lock() {
	talk "{\"op\":\"lock\",\"key\":\"$1\",\"value\":\"$2\",\"ttl\":$3${4:+,$4}}" |
		jq -r '.version // .error'
}

at_t() { KV_ADDR=unix:t/kv.sock "$@"; }
has_split() { [ "$(server_info splits)$(at_t server_info splits)" != 00 ]; }
system_names() { objects listomapkeys kv.0.0 | grep -ac 'kv:\(lock\|job\):' || true; }
has_no_system_names() { [ "$(system_names)" = 0 ]; }

@test "a lock needs no change log, and excludes clients of other front ends" {
	without_log start_two
	echo 0 >count
	for dir in s t s t; do
		for _ in $(seq 10); do
			kv-lock -d $dir a sh -c 'mkdir inside &&
				echo "$KV_LOCK_TOKEN" >>tokens && rmdir inside' || exit
		done &
		workers+=($!)
	done
	ended 0 "${workers[@]}"
	[ "$(wc -l <tokens)" = 40 ]
	sort -cnu tokens
	run -1 kv-get --prefix ''
}

@test "a lease is renewed through any front end, and keeps its token" {
	start_two
	token=$(lock a me 600)
	[ "$(at_t lock a me 600 "\"token\":\"$token\"")" = "$token" ]
	[ "$(lock a me 600)" = "$token" ]
	[ "$(at_t lock a you 600)" = CONDITION ]
	run -0 kv-lock -d t --list
	assert_output --regexp "^a	$token	me"
}

@test "the TTL of the last renewal counts" {
	start_two
	token=$(lock a me 4)
	[ "$(lock a me 600)" = "$token" ]
	run -1 kv-lock -d t -w 6 a true
}

@test "a holder outlives its TTL while a contender watches" {
	start_two
	kv-lock --ttl 6 a sh -c 'echo >held; read -r _ <go' &
	holder=$!
	await_fifo held
	run -1 kv-lock -d t -w 8 a true
	notify_fifo go
	ended 0 $holder
}

@test "a contender takes over when the holder and its front end are gone" {
	start_two
	token=$(lock '{a}x' me 1)
	kill_server
	run -0 at_t kv-lock -w 60 '{a}x' printenv KV_LOCK_TOKEN
	[ "$output" -gt "$token" ]
	[ "$(at_t lock '{a}x' me 1 "\"token\":\"$token\"")" = CONDITION ]
}

@test "a holder continues at another front end" {
	start_two
	KV_ADDR=$both kv-lock --ttl 6 a sh -c '
		echo >held; read -r _ <go; kv-set --fenced "x{a}" written' &
	holder=$!
	await_fifo held
	kill_server
	run -1 kv-lock -d t -w 8 a true
	notify_fifo go
	ended 0 $holder
	[ "$(kv-get -d t 'x{a}')" = written ]
}

@test "locks and their tokens survive splits and garbage collection" {
	local -A tokens

	start_two --buckets 1 --bucket-keys 24 --sweep 1
	for name in a b c '{d}1' '{e}1'; do
		tokens[$name]=$(kv-lock "free$name" printenv KV_LOCK_TOKEN)
		lock "$name" me 600
	done
	kv-lock --list >before
	numbers 200 | kv-set --bulk --per-tag
	eventually has_split
	await_sweeps
	kv-lock -d t --list | cmp - before
	store=u start_server --rados "$pool-s"
	for name in a b c '{d}1' '{e}1'; do
		[ "$(lock "$name" you 600)" = CONDITION ]
		[ "$(lock "free$name" you 600)" -gt "${tokens[$name]}" ]
	done
}

@test "fenced writes and queues must stay within one hash tag" {
	start_server
	run -2 kv-lock a kv-set --fenced b 1
	assert_output --partial 'put {a} in each key'
	run -2 kv-queue work jobs: true
	assert_output --partial 'a queue must lie within one hash tag'
	run -2 kv-queue work --tries 1 --dead dead: '{q}jobs:' true
	assert_output --partial 'with its dead-letter prefix'
	kv-lock 'a{b}' kv-set --fenced b 1
}

@test "clients cannot read or write the entries of locks" {
	start_server
	lock a me 600
	run -1 kv-get --prefix $'\xff\xffkv:'
	run -1 kv-get $'\xff\xffkv:lock:a'
	run -1 kv-del $'\xff\xffkv:lock:a'
	run -2 kv-set $'\xff\xffkv:lock:a' you
	[ "$(lock a you 600)" = CONDITION ]
	run -0 talk '{"op":"set","key":"a","value":"1","number":1,"client":"ffff6b763a6c6f636b3a616161616161"}'
	assert_output --partial 'this client ID is reserved'
	[ "$(kv-watch --once --after 0 | grep -c set)" = 0 ]
}

@test "workers at two front ends do each job once" {
	start_two
	for dir in s t; do
		kv-queue work -d $dir -P 2 --wait '{q}:' sh -c 'cat >>log' 3>&- &
		servers+=($!)
	done
	for i in $(seq 40); do
		echo "$i" | kv-set --unique '{q}:' - >/dev/null
	done
	echo 41 | kv-set '{q}:plain' -
	eventually sh -c '! kv-get --prefix "{q}:" --keys'
	diff <(sort -n log) <(seq 41)
}

@test "a delay ends although the front end that set it is gone" {
	start_two
	kv-set --unique --delay 1 '{q}:' job
	kill_server
	run -0 at_t timeout 60 kv-queue work '{q}:' cat
	assert_output job
}

@test "a take passes many delayed jobs, and then finds one that is freed" {
	start_two
	seq 1500 | sed 's/.*/{"op":"push","prefix":"{q}:","value":"&","delay_ms":3600000}/' |
		"$source_dir/t/rados/lockstep" s/kv.sock
	kv-set --unique '{q}:' last
	run -0 kv-queue work -t 60 -n '{q}:' cat
	assert_output last
	kv-set "$(kv-get --prefix '{q}:' --keys | sed -n 700p)" again
	run -0 kv-queue work -t 60 -n '{q}:' cat
	assert_output again
	kv-set -d t '{q}:!' urgent
	run -0 kv-queue work -t 60 -n '{q}:' cat
	assert_output urgent
}

@test "garbage collection removes what a deleted job has left" {
	start_two --buckets 1 --sweep 1
	kv-set --unique --delay 3600 '{q}:' job
	await_sweeps
	[ "$(system_names)" = 2 ]
	kv-del --prefix '{q}:'
	eventually has_no_system_names
}

@test "tokens and generated keys keep rising from a directory through two pools" {
	kv-serve -b -d solo --port none
	talk_to() { KV_ADDR=unix:$1/kv.sock talk "$2"; }
	talk_to solo '{"op":"raise_floor","value":"5000000000000"}'
	first=$(kv-lock -d solo a printenv KV_LOCK_TOKEN)
	kv-set -d solo k v
	kv-get -d solo --dump >one
	kill "$(cat solo/kv-serve.pid)"
	start_server
	kv-set --bulk <one
	kv-get --dump | cmp - one
	second=$(kv-lock a printenv KV_LOCK_TOKEN)
	[ "$second" -gt "$first" ]
	key=$(kv-set --unique '{q}' job)
	[ $((10#${key#'{q}'})) -gt "$first" ]
	kv-get --dump >two
	store=other start_server
	kv-set --bulk <two
	[ "$(kv-lock a printenv KV_LOCK_TOKEN)" -gt "$second" ]
}

@test "a second restore of one dump issues higher tokens than the first" {
	kv-set -d solo k v
	kv-get -d solo --dump >one
	for name in first second; do
		store=$name start_server
		kv-set --bulk <one
		kv-lock a printenv KV_LOCK_TOKEN >>tokens
	done
	sort -cnu tokens
}

@test "a holder that repeats its request does not queue behind a waiter" {
	start_server
	token=$(lock '{a}' me 600)
	kv-lock '{a}' true &
	servers+=($!)
	eventually has_waiters 1
	for _ in $(seq 50); do
		echo '{"op":"set","key":"{a}","value":""}'
		echo '{"op":"lock","key":"{a}","value":"me","ttl":600,"wait_ms":100}'
	done | "$source_dir/t/rados/lockstep" s/kv.sock
	[ "$(lock '{a}' me 600)" = "$token" ]
}

@test "a hold is ended through any front end, but a held lock is not" {
	start_two
	run -1 kv-lock --hold 1h a kv-lock -d t --release a
	assert_output --partial 'has been held by'
	kv-lock -d t --release a
	kv-lock -n a true
	run -1 kv-lock --release a
}

@test "lines become jobs in one write, with a delay and a backoff" {
	start_two
	seq 500 | kv-queue add --lines --delay 1h '{q}:' >keys
	kv-queue list -d t '{q}:' | grep delayed | cut -f1 | cmp - keys
	seq 3 | kv-queue add --lines '{r}:'
	seq 4 6 | kv-queue add -d t --lines --delay 10ms '{r}:'
	[ "$(kv-queue work '{r}:' awk 1 | sort)" = "$(seq 6)" ]
	kv-queue add '{r}:' x
	run -1 kv-queue work -n --backoff 1h '{r}:' false
	run -1 kv-lock -d t -n "$(kv-queue list '{r}:' | cut -f1)" true
	assert_output --partial 'backoff of 3600 s'
}

# die_in JOB - a worker at the second front end is killed while it runs it.
die_in() {
	kv-set "$1" x
	kv-queue work -d t --lease 1 --tries 1 '{q}:' sh -c 'echo >held; exec sleep 600' 3>&- &
	servers+=("$!")
	await_fifo held
	kill -KILL "${servers[-1]}"
	eventually kv-get "dead:$1"
}

@test "a worker reports a death at another front end, but no earlier one" {
	start_two
	for _ in 1 2 3 4 5; do
		seq 201 | kv-queue add --lines --delay 1h 'dead:{q}:' >/dev/null
	done
	die_in '{q}:old'
	kv-set '{q}:a' x
	kv-queue work --halt --ignore-dead --tries 1 '{q}:' sh -c 'echo >held; read -r _ <go' 2>err 3>&- &
	worker=$!
	servers+=("$worker")
	await_fifo held
	die_in '{q}:new'
	notify_fifo go
	ended 1 "$worker"
	assert_equal "$(cat err)" "kv-queue: a job's worker died: moved to 'dead:{q}:new'"

	# Without a later death, no dead letter is examined.
	list='"op":"locks","prefix":"dead:{q}:","died":true'
	version=$(talk "{$list}" | jq -r .version)
	kv-set '{q}:b' x
	run -1 kv-queue work --tries 1 '{q}:' false
	assert_output --partial "moved to 'dead:{q}:b'"
	refute_output --partial died
	assert_equal "$(talk "{$list,\"after\":\"$version\"}" | jq .count)" 0
	assert_equal "$(talk '{"op":"locks","from":"dead:{q}:n","died":true}' | jq -c '[.items[].value]')" '["{q}:new","{q}:old"]'
}

@test "batches, delays and caches work within a hash tag, and locks are not shared" {
	start_two
	run -1 kv-queue run '{q}:' test 2 != < <(seq 3)
	run -1 at_t kv-queue wait '{q}:'
	assert_output --partial '1 job was given up'
	run -0 at_t kv-queue run --resume '{q}:' echo < <(seq 3)
	assert_output 2
	kv-queue wait '{q}:'

	kv-edit --set n=2 "$(kv-queue add --delay 1h '{q}:' '{"n":1}')"
	kv-queue add '{q}:' second
	kv-queue add --first '{q}:' first
	assert_equal "$(at_t kv-queue work -n --arg '{q}:' echo | xargs)" 'first second'

	for deletion in '{c}:1' '-f -p {c}:' '{c}:other'; do
		kv-cache '{c}:1' sh -c 'echo >held; read -r _ <go; echo old' 3>&- &
		await_fifo held
		# shellcheck disable=SC2086 # several words
		run -1 at_t kv-del $deletion
		notify_fifo go
		ended 0 $!
		[ "$deletion" = '{c}:other' ] || run -1 kv-get '{c}:1'
	done
	assert_equal "$(kv-get '{c}:1')" old

	run -2 kv-lock --slots 2 '{l}' true
	assert_output --partial 'not supported in Ceph'
}
