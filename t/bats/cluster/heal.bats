#!/usr/bin/env bats
# Disks that damage what is on them, under three real nodes: what is read is
# right, and the nodes make each other whole. t/unit/coord/primary_heal_test.c and the
# simulated clusters have the finer points.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# start_three [OPTION...] - nodes that take part in what follows.
start_three() {
	start_cluster 3 "$@"
	all=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]},127.0.0.1:${ports[n3]}
}

# await_whole NODE - until the node says that nothing is damaged.
await_whole() {
	await_info "$1" state ok
	await_info "$1" damaged_items 0
}

# all_have_all - until each node has applied and synced what is committed. A
# node's own "lag" is 0 as long as it has not heard of a write.
all_have_all() {
	local node index last

	last=$(for node in n1 n2 n3; do
		node_info "$node" commit_index
	done | sort -n | tail -n 1)
	set_deadline
	for node in n1 n2 n3; do
		for index in applied_index durable_index; do
			until [ "$(node_info "$node" $index)" -ge "$last" ]; do
				check_deadline
			done
		done
	done
}

# bats test_tags=quick
@test "a value that the leader's disk has damaged is right through every node" {
	start_three --scrub-rate 0
	kv-set -a "$all" key 'the right value'
	all_have_all
	lead=$(leader_of n1)
	flip_text "$lead" 'the right value'
	for node in n1 n2 n3; do
		run -0 kv-get -a "127.0.0.1:${ports[$node]}" key
		assert_output 'the right value'
		run -0 kv-get -a "127.0.0.1:${ports[$node]}" --stale-ok key
		assert_output 'the right value'
	done
	await_whole "$lead"
	await_log "$lead" "restored from other nodes"
	# It is on the disk again, too.
	grep -q 'the right value' "$lead"/*.log
}

@test "damage heals that nobody asks for" {
	start_three --scrub-period 1s
	kv-set -a "$all" key 'the right value'
	all_have_all
	flip_text n3 'the right value'
	await_log n3 "restored from other nodes"
	grep -q 'the right value' n3/*.log
}

@test "damage in many places heals, on each node in turn" {
	start_three
	numbers 20000 | kv-set -a "$all" --bulk
	numbers 20000 | sed 's/value/another/' | kv-set -a "$all" --bulk
	kv-get -a "$all" --prefix '' >before
	for node in n1 n2 n3; do
		all_have_all
		for file in "$node"/*.log; do
			size=$(grep -abo 'key20000' "$file" | tail -n 1 | cut -d : -f 1)
			for i in $(seq 1 20); do
				flip "$file" $((4096 + (i * 7919 * 131) % (${size:-8192} - 4096)))
			done
		done
		kv-get -a "127.0.0.1:${ports[$node]}" --prefix '' | cmp - before
		kv-get -a "127.0.0.1:${ports[$node]}" --stale-ok --prefix '' | cmp - before
		await_whole "$node"
	done
}

@test "a node that lost a file is filled anew without an order" {
	start_three
	for i in 1 2 3; do
		head -c 900000 /dev/urandom | base64 -w 0 | kv-set -a "$all" "key$i" -
	done
	hurt=$([ "$(leader_of n1)" = n1 ] && echo n2 || echo n1)
	all_have_all
	kill_node "$hurt"
	rm "$hurt/0000000000000001.log"
	start_node "$hurt"
	await_log "$hurt" "the store was moved to '$hurt/damaged-1'"
	await_whole "$hurt"
	kv-get -a "$all" key2 >value
	kv-get -a "127.0.0.1:${ports[$hurt]}" --stale-ok key2 | cmp - value
	run -0 kv-get -a "127.0.0.1:${ports[$hurt]}" --stale-ok --count
	assert_output 4
}

# await_replaced FILE - until the node that has it has made others of it.
await_replaced() {
	local end=$((SECONDS + 60))

	while [ -e "$1" ]; do
		[ $SECONDS -lt $end ] || fail "'$1' is still there"
		sleep 0.05
	done
}

# await_sound NODE - until nothing that it has on disk is damaged.
await_sound() {
	local end=$((SECONDS + 60))

	until kv-serve --check -d "$1" >check.out 2>&1; do
		[ $SECONDS -lt $end ] || fail "$1: $(cat check.out)"
		sleep 0.2
	done
}

@test "what has healed on all nodes opens when all of them start again" {
	start_three --scrub-period 3s
	for i in 1 2 3 4 5 6; do
		numbers 10000 | sed "s/^/$i-/; s/$/$(printf %0300d 0)/" | kv-set -a "$all" --bulk
	done
	kv-get -a "$all" --prefix '' >before
	all_have_all
	for node in n1 n2 n3; do
		logs=("$node"/*.log)
		[ ${#logs[@]} -gt 3 ]
		truncate -s 500000 "${logs[0]}"
		await_replaced "${logs[0]}"
		await_whole "$node"
		dd if=/dev/zero of="${logs[1]}" bs=500000 count=1 conv=notrunc status=none
		await_sound "$node"
		await_whole "$node"
		rm "${logs[2]}"
		await_replaced "${logs[2]%log}idx"
		await_whole "$node"
	done
	for node in n1 n2 n3; do
		kill_node "$node"
	done
	for node in n1 n2 n3; do
		start_node "$node"
	done
	await_cluster
	kv-get -a "$all" --prefix '' | grep -v awaited | cmp - <(grep -v awaited before)
}

@test "a damaged source does not fill a node with it" {
	# Otherwise they would heal while they are damaged.
	start_three --scrub-rate 0
	numbers 100 | kv-set -a "$all" --bulk
	kv-set -a "$all" key 'the right value'
	all_have_all
	lead=$(leader_of n1)
	other=$([ "$lead" = n1 ] && echo n2 || echo n1)
	flip_text "$lead" 'the right value'
	run -0 kv-cluster repair "$other" -a "$all"
	assert_output "$other repaired"
	run -0 kv-get -a "127.0.0.1:${ports[$other]}" --stale-ok key
	assert_output 'the right value'

	# What no node has whole cannot be sent, and is named. (The leader keeps
	# in memory what it sent last.)
	kv-set -a "$all" last 1
	all_have_all
	for node in n1 n2 n3; do
		await_whole "$node"
		flip_text "$node" 'the right value'
	done
	run -65 kv-cluster repair "$other" -a "$all"
	assert_output --partial "the value of 'key' is damaged"
	kv-set -a "$all" key 'a new value'
	await_whole "$other"
	run -0 kv-get -a "127.0.0.1:${ports[$other]}" --stale-ok key
	assert_output 'a new value'
}

@test "what is left of a cluster goes on although its log has lost its end" {
	start_three --scrub-rate 0
	kv-set -a "$all" first 1
	kv-set -a "$all" needle 2
	all_have_all
	for node in n1 n2 n3; do
		kill_node "$node"
	done
	flip_text n1 needle
	run -65 kv-serve --check -d n1
	assert_output --partial 'synced records are missing'
	run -1 kv-serve --survivor -d n1
	run -65 kv-serve --check -d n1
	run -0 kv-serve --survivor --force -d n1
	start_node n1
	await_leader n1
	run -0 kv-get -a "127.0.0.1:${ports[n1]}" first
	assert_output 1
}

@test "a subscriber on a follower waits for the repair of a value or a chunk" {
	local node=n1 text

	start_three --scrub-rate 0 --search none
	[ "$(leader_of n1)" != n1 ] || node=n2
	redis n1 SET plain old-value
	redis n1 SET plain new-value
	redis n1 SETRANGE string 40000 end
	redis n1 SETRANGE string 100 old-chunk
	redis n1 SETRANGE string 100 new-chunk
	all_have_all
	export KV_ADDR=127.0.0.1:${ports[$node]}
	kv-watch -n 3 >listing
	kv-watch --after 1 -n 6 >changes
	for text in new-chunk new-value; do
		flip_text $node "$text"
		timeout 60 kv-watch -n 3 | cmp - listing
	done
	for text in {new,old}-{chunk,value}; do
		flip_text $node "$text"
		timeout 60 kv-watch --after 1 -n 6 | cmp - changes
	done
	for node in n1 n2 n3; do
		flip_text $node new-chunk
	done
	run -65 timeout 60 kv-watch -n 3
	assert_output --partial $'damaged\tstring'
}
