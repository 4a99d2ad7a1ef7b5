#!/usr/bin/env bats
# Members that return with an empty directory, or at another address.
# shellcheck disable=SC2154 # cluster.bash sets them
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

at() {
	echo "127.0.0.1:${ports[$1]}"
}

begin() {
	mode=$1
	start_cluster 3 --mode "$mode"
	numbers 1000 | kv-set -a "$(at n1)" --bulk
}

await_copy() {
	eventually kv-get -a "$(at "$1")" --stale key1000
	await_cluster
}

loses_every_disk_in_turn() {
	begin "$1"
	kill_node n1
	rm -r n1
	start_node n1 --mode "$mode"
	await_copy n1
	kill_node n2
	rm -r n2/*
	start_node n2 --mode "$mode"
	await_copy n2
	kill_node n3
	rm -r n3
	spawn_node n3 --join --port "${ports[n3]}" --mode "$mode" --secret-file secret
	await_copy n3
	run -0 ask n3 '{"op":"count","prefix":"key"}'
	assert_output '{"ok":true,"count":1000}'
}

@test "Raft members with empty directories resynchronise themselves" {
	loses_every_disk_in_turn raft
}

@test "masterless members with empty directories resynchronise themselves" {
	loses_every_disk_in_turn masterless
}

@test "repair succeeds on a node that has resynchronised itself and leads" {
	begin raft
	kill_node n1
	rm -r n1
	start_node n1
	await_copy n1
	kv-cluster transfer -a "$(at n2)" n1
	run -0 kv-cluster repair -a "$(at n2)" n1
	assert_output 'n1 repaired'
	await_copy n1
}

# plan_move NAME - gives it a new port, in $members too.
plan_move() {
	local old

	old=$(at "$1")
	ports[$1]=$("$tests/socket" free 1)
	members=${members/$1=$old/$1=$(at "$1")}
}

# update NAME THROUGH
update() {
	run -0 kv-cluster update -a "$(at "$2")" "$1=$(at "$1")"
	assert_output "$1 updated"
}

restart() {
	kill_node "$1"
	start_node "$1" --mode "$mode"
}

all_are_up() {
	kv-cluster status -a "$(at n1)" | grep '3 of 3 nodes up'
}

check_nothing_was_erased() {
	await_cluster
	eventually all_are_up
	run ! grep erasing n1.log n2.log n3.log
	kv-get -a "$(at n3)" key1000
}

moves_one_by_one() {
	begin "$1"
	for name in n1 n2 n3; do # one of them leads
		old=$(at $name)
		plan_move $name
		kv-cluster update -a "$old" "$name=$(at $name)"
		kv-set -a "$old" still here
		restart $name
		await_leader $name
	done
	check_nothing_was_erased
	for name in n1 n2 n3; do
		plan_move $name
		restart $name
		update $name $name
	done
	check_nothing_was_erased
}

@test "Raft members move before or after the update" {
	moves_one_by_one raft
}

@test "masterless members move before or after the update" {
	moves_one_by_one masterless
}

# Lists the acknowledged keys in "written".
write_until_stopped() {
	local i=0

	until [ -e stop ] || [ ! -e addresses ]; do
		i=$((i + 1))
		if kv-set -a "$(tail -n 1 addresses)" -t 2 "load$i" v; then
			echo "load$i" >>written
		fi
	done
}

has_written() {
	[ "$(wc -l <written)" -ge "$1" ]
}

# Each node in turn, so also the leader, is killed during an update.
moves_under_load_and_failover() {
	begin "$1"
	: >written
	echo "$(at n1),$(at n2),$(at n3)" >addresses
	write_until_stopped 3>&- &
	writer=$!
	servers+=("$writer")
	for name in n1 n2 n3; do
		[ "$mode" = masterless ] || kv-cluster transfer -a "$(at $name)" $name
		plan_move $name
		kv-cluster update -a "$(tail -n 1 addresses)" "$name=$(at $name)" 3>&- &
		updater=$!
		restart $name
		reap "$updater"
		echo "$(at n1),$(at n2),$(at n3)" >>addresses
		await_cluster
		eventually has_written $(($(wc -l <written) + 20))
	done
	: >stop
	reap "$writer"
	check_nothing_was_erased
	for name in n1 n2 n3; do
		await_info $name members "${members//,/ }"
		xargs kv-get -a "$(at $name)" <written >/dev/null
	done
}

@test "Raft members move while clients write and the leader is killed" {
	moves_under_load_and_failover raft
}

@test "masterless members move while clients write and nodes are killed" {
	moves_under_load_and_failover masterless
}

@test "two members swap addresses as the refusal advises" {
	begin raft
	kill_node n1
	kill_node n2
	ports=([n1]=${ports[n2]} [n2]=${ports[n1]} [n3]=${ports[n3]})
	members=n1=$(at n1),n2=$(at n2),n3=$(at n3)
	start_node n1
	await_log n1 'or the DNS record, is outdated'
	start_node n2
	run -2 kv-cluster update -a "$(at n3)" "n1=$(at n1)"
	assert_output --regexp "'n2' .* update it first, to any unused address"
	kv-cluster update -a "$(at n3)" "n2=127.0.0.1:$("$tests/socket" free 1)"
	update n1 n3
	update n2 n3
	check_nothing_was_erased
}

all_move_at_once() {
	begin "$1"
	for name in n1 n2 n3; do kill_node $name; done
	plan_cluster 3
	for name in n1 n2 n3; do start_node $name --mode "$mode"; done
	await_cluster
	kv-get -a "$(at n1),$(at n2),$(at n3)" key1000
	for name in n1 n2 n3; do update $name n2; done
	check_nothing_was_erased
	kill_node n2
	rm -r n2
	start_node n2 --mode "$mode"
	await_copy n2
	restart n2
	await_copy n2
}

@test "all Raft members move at once, and one then loses its disk" {
	all_move_at_once raft
}

@test "all masterless members move at once, and one then loses its disk" {
	all_move_at_once masterless
}

@test "a member that knows only the old addresses finds the others" {
	begin raft
	first=$members
	kill_node n3
	for name in n1 n2; do
		plan_move $name
		kill_node $name
		spawn_node $name --join --port "${ports[$name]}" --secret-file secret
		update $name $name
	done
	members=$first start_node n3
	await_leader n3
	kill_node n3
	rm -r n3
	members=$first start_node n3
	await_copy n3
}

@test "a new member may be given the same list as the others" {
	begin raft
	ports[n4]=$("$tests/socket" free 1)
	members+=,n4=$(at n4)
	restart n1
	await_log n1 'differs from the stored member list'
	start_node n4
	kv-cluster add -a "$(at n2)" "n4=$(at n4)"
	await_copy n4
}

# bats test_tags=quick
@test "invalid changes of address are refused" {
	start_cluster 3
	run -1 kv-cluster update -a "$(at n1)" n9=127.0.0.1:1
	assert_output --partial 'not a member'
	run -2 kv-cluster update -a "$(at n1)" "n2=$(at n3)"
	assert_output --partial 'same address'
	run -2 kv-cluster update -a "$(at n1)" n2
	update n2 n1
	kill_node n1
	run -2 kv-serve -d n1 --node n1 --members "n1=$(at n1)" --secret-file secret
	assert_output --partial 'list all current members'
}

@test "a node of a local cluster moves, unless the port is taken" {
	start_server
	taken=$port
	new=127.0.0.1:$("$tests/socket" free 1)
	run -0 kv-cluster run -- sh -ec "
		kv-set k v
		if kv-cluster update n1=127.0.0.1:$taken; then exit 1; fi
		kv-cluster update n1=$new
		kv-cluster restart
		kv-get -a $new k
		kv-cluster status"
	assert_output --partial '3 of 3 nodes up'
}
