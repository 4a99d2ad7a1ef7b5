#!/usr/bin/env bats
# kv-lock --slots and --shared.
# shellcheck disable=SC2016,SC2154 # other shells; the helper sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/stores
	cd "$BATS_TEST_TMPDIR" || exit
	in_directory
	declare -gA holders=()
}

clean_up() {
	[ ! -d s ] || kv-serve --stop -d s 2>/dev/null || true
}

# request WHO OPTION... - asks for the lock l, and keeps it until "leave WHO".
request() {
	mkfifo "$1.go"
	kv-lock "${@:2}" l sh -c 'echo "$KV_LOCK_TOKEN" >"$0.token"; read -r _ <"$0.go"' "$1" 3>&- &
	holders[$1]=$!
	servers+=("$!")
}

hold() {
	request "$@"
	eventually test -s "$1.token"
}

leave() {
	notify_fifo "$1.go"
	ended 0 "${holders[$1]}"
	rm "$1.go" "$1.token"
}

check_limits() {
	hold a --slots 2
	hold b -s
	run -1 kv-lock -n --slots 3 l true
	assert_output --partial "'l' has been held by"
	run -1 kv-lock -n -s l true
	assert_equal "$(kv-lock --list | cut -f 1,2 | sort)" "$(sed 's/^/l\t/' a.token b.token | sort)"
	assert_equal "$(kv-lock --list --json | jq -r .key | xargs)" 'l l'
	leave a
	run -1 kv-lock -n l true
	run -0 kv-lock -n -s l kv-lock -n --slots 3 l sh -c 'echo "$KV_LOCK"'
	assert_output l
	run -1 kv-lock -n -s l kv-lock -n --slots 2 l true
	leave b
	run -1 kv-lock -n l kv-lock -n -s l true
	run -1 kv-lock --list
}

# bats test_tags=quick
@test "a lock has no more holders than any of them tolerates" {
	check_limits
}

@test "nor has it in either kind of cluster" {
	for mode in raft masterless; do
		unset KV_DIR
		kv_setup --nodes 3 --mode $mode
		check_limits
		kv_teardown
	done
}

# bats test_tags=quick
@test "nobody joins the holders before an exclusive request that waits" {
	on_server
	hold a -s
	request b
	eventually has_waiters 1
	run -1 kv-lock -n -s l true
	assert_output --partial 'others are waiting'
	request c -s
	eventually has_waiters 2
	leave a
	eventually test -s b.token
	[ ! -e c.token ]
	leave b
	leave c
}

@test "a waiter that gives up lets in those behind it" {
	on_server
	hold a --slots 3
	request b
	eventually has_waiters 1
	request c --slots 3 --ttl 600
	eventually has_waiters 2
	kill "${holders[b]}"
	leave c
	leave a
}

@test "a killed holder frees only its own place" {
	hold a --slots 2 --ttl 600
	hold b --slots 2 --ttl 600
	kill -KILL "${holders[a]}"
	kv-lock -w 60 --slots 2 l true
	run -1 kv-lock -n l true
	leave b
}

@test "a hold keeps its holder's place, and --release ends all holds" {
	hold a -s
	for _ in $(seq 20); do kv-lock --slots 21 --hold 1h l true; done
	kv-lock --hold 1h lm true
	run -1 kv-lock -n -s l true
	assert_output --partial 'on hold'
	kv-lock --release l
	assert_equal "$(kv-lock --list | cut -f 1 | xargs)" 'l lm'
	run -1 kv-lock --release l
	assert_output --partial "'l' has been held by"
	leave a
}

@test "each current holder may make fenced writes, of any size, also after a restart" {
	on_server
	hold a -s --ttl 600
	hold b -s --ttl 600
	first=$(cat a.token) second=$(cat b.token)
	restart_server
	for token in "$first" "$second"; do
		KV_LOCK=l KV_LOCK_TOKEN=$token kv-set --fenced k "$token"
		seq -f $'k%g\t1' 20000 | KV_LOCK=l KV_LOCK_TOKEN=$token kv-set --fenced --bulk
	done
	run -1 kv-lock -n l true
	leave a
	KV_LOCK=l KV_LOCK_TOKEN=$first run -1 kv-set --fenced k late
	leave b
}

@test "the options exclude each other, and have limits" {
	for options in '-s --slots 2' '--slots 0' '--slots 10001' '-s --release' '-s --list'; do
		# shellcheck disable=SC2086 # several words
		run -2 kv-lock $options l true
	done
	run -1 kv-lock --slots 1 l kv-lock -n -s l true
}
