#!/usr/bin/env bats
# A sole founder that loses its disk, and two clusters behind one address list.
# shellcheck disable=SC2154 # cluster.bash sets them
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	plan_cluster 5
	mode=raft
}

# at NAME... - their address list.
at() {
	local name list=

	for name; do
		list+=,127.0.0.1:${ports[$name]}
	done
	echo "${list#,}"
}

found() {
	members=$1=$(at "$1") start_node "$1" --mode "$mode" --allow-faults
}

start_joiner() {
	spawn_node "$1" --join --allow-faults --port "${ports[$1]}" --mode "$mode" \
		--secret-file secret
}

# add NAME THROUGH
add() {
	start_joiner "$1"
	kv-cluster add -a "$(at "$2")" "$1=$(at "$1")"
}

grow() {
	found n1
	add n2 n1
	add n3 n1
	kv-set -a "$(at n1)" owner first
}

wipe() {
	kill_node "$1"
	rm -r "$1"
}

# cut_links NAMES - n1 refuses those nodes.
cut_links() {
	ask "${2:-n1}" '{"op":"cluster_cut","nodes":"'"$1"'"}' | grep '"ok":true'
}

# n1 founds a second cluster, which the first cannot reach.
split() {
	wipe n1
	kill_node n2
	kill_node n3
	found n1
	cut_links n2,n3
	kv-set -a "$(at n1)" owner second
	start_joiner n2
	start_joiner n3
	await_leader n2
}

await_superseded() {
	await_info n1 state 'lost its data: to be repaired'
}

repair() {
	kv-cluster repair -a "$(at n1 n2 n3)" n1
	run -0 kv-get -a "$(at n1)" --stale owner
	assert_line first
	run -0 kv-cluster status -a "$(at n1 n2 n3)"
	assert_output --partial '3 of 3 nodes up'
}

is_detected_stopped_and_repaired() {
	grow
	split
	run -69 kv-get -a "$(at n1 n2 n3)" owner
	assert_output --partial 'two different clusters'
	run -69 kv-cluster status -a "$(at n2)"
	assert_output --partial 'split brain: n1 and'
	run -69 kv-stat -a "$(at n2)"
	assert_output --partial 'two different clusters'
	run -69 kv-stat -a "$(at n1 n2 n3)"
	assert_output --partial 'two different clusters'
	kv-lock -a "$(at n1)" --ttl 2 door sh -c ': >held; exec sleep 600' 3>&- &
	holder=$!
	eventually test -e held
	cut_links ''
	await_superseded
	run ! grep 'which is automatic' n1.log
	reap "$holder" || lost=$?
	assert_equal "$lost" 75
	kill_node n2
	kill_node n3
	kill_node n1
	found n1
	run -69 kv-get -a "$(at n1)" -t 1.9 owner
	run -69 kv-get -a "$(at n1)" -t 1 --stale owner
	start_joiner n2
	start_joiner n3
	run -0 kv-get -a "$(at n1 n2 n3)" -t 60 owner
	assert_output first
	repair
	wipe n1 # it has another node ID by now
	found n1
	eventually kv-get -a "$(at n1)" --stale owner # nothing had to be erased
	repair
}

@test "a second Raft cluster is detected, stops for good, and is repaired" {
	is_detected_stopped_and_repaired
}

@test "a second masterless cluster is detected, stops for good, and is repaired" {
	mode=masterless
	is_detected_stopped_and_repaired
}

moved_founder_is_superseded() {
	grow
	ports[n1]=${ports[n4]}
	kv-cluster update -a "$(at n2)" "n1=$(at n1)"
	split
	cut_links ''
	await_superseded
	kill_node n1
	found n1
	repair
	wipe n1
	found n1
	eventually kv-get -a "$(at n1)" --stale owner
}

@test "a Raft founder that has moved and lost its disk is stopped" {
	moved_founder_is_superseded
}

@test "a masterless founder that has moved and lost its disk is stopped" {
	mode=masterless
	moved_founder_is_superseded
}

two_founders_are_superseded() {
	local name

	# shellcheck disable=SC2034 # for start_node
	members=n1=$(at n1),n2=$(at n2)
	for name in n1 n2; do start_node $name --mode "$mode"; done
	kv-set -a "$(at n1)" -t 60 owner first
	for name in n3 n4 n5; do add $name n1; done
	for name in n3 n4 n5; do kill_node $name; done
	for name in n1 n2; do wipe $name; done
	for name in n1 n2; do start_node $name --mode "$mode"; done
	kv-set -a "$(at n1)" -t 60 owner second
	for name in n3 n4 n5; do start_joiner $name; done
	for name in n1 n2; do await_info $name state 'lost its data: to be repaired'; done
	run -0 kv-get -a "$(at n1 n2 n3 n4 n5)" -t 60 owner
	assert_output first
	for name in n1 n2; do
		kv-cluster repair -a "$(at n3 n4 n5)" $name
		run -0 kv-get -a "$(at $name)" --stale owner
		assert_line first
	done
}

@test "two Raft founders that both return empty are stopped and repaired" {
	two_founders_are_superseded
}

@test "two masterless founders that both return empty are stopped and repaired" {
	mode=masterless
	two_founders_are_superseded
}

@test "a superseded founder ends its subscriptions" {
	grow
	split
	exec {stream}<>"/dev/tcp/127.0.0.1/${ports[n1]}"
	echo '{"op":"follow"}' >&"$stream"
	read -r -t 60 _ <&"$stream"
	cut_links ''
	run -0 timeout 60 cat <&"$stream"
	assert_output --partial 'needs repair'
}

@test "a superseded founder can be made the survivor" {
	grow
	split
	cut_links ''
	await_superseded
	kill_node n1
	run -1 kv-serve --moved -d n1
	run -0 kv-serve --last-write -d n1
	assert_output --partial 'belongs to a second cluster'
	run -1 kv-serve --survivor -d n1
	kv-serve --survivor --force -d n1
	for node in n2 n3; do cut_links n1 $node; done
	found n1
	run -0 kv-get -a "$(at n1)" -t 60 owner
	assert_output second
	# The others still run, with the same cluster ID.
	run -69 kv-get -a "$(at n1 n2 n3)" owner
	assert_output --partial 'two different clusters'
	run -69 kv-cluster status -a "$(at n2)"
	assert_output --partial 'split brain'
	for node in n2 n3; do cut_links '' $node; done
	await_info n2 state removed
	await_info n3 state removed
	run -0 kv-get -a "$(at n2 n3 n1)" owner
	assert_output second
}

@test "a founder that has lost only kv.raft is repaired" {
	grow
	kill_node n1
	rm n1/kv.raft
	found n1
	repair
}

rejoins_without_founding() {
	grow
	kill_node n1
	start_joiner n1
	await_info n1 state ok
	wipe n1
	kill_node n2
	kill_node n3
	start_joiner n1
	run -69 kv-set -a "$(at n1)" -t 1.9 owner second
	start_joiner n2
	start_joiner n3
	repair
}

@test "a founder that was switched to --join never founds again" {
	rejoins_without_founding
}

@test "a masterless founder that was switched to --join never founds again" {
	mode=masterless
	rejoins_without_founding
}

@test "a former member does not stop the founder" {
	grow
	eventually kv-cluster transfer -a "$(at n1)" n1
	kill_node n3
	kv-cluster remove -a "$(at n1)" n3
	kv-cluster remove -a "$(at n1)" n2
	start_joiner n3
	await_info n3 state removed
	kv-set -a "$(at n1 n2 n3)" owner still
	kv-cluster status -a "$(at n1 n2 n3)"
}

@test "an abandoned cluster does not stop a new one that has grown" {
	grow
	split
	add n4 n1
	cut_links ''
	await_log n1 'belongs to another cluster'
	run -0 kv-get -a "$(at n1 n4)" owner
	assert_output second
}

# bats test_tags=quick
@test "an unrelated cluster that lists a founder does not stop it" {
	found n1
	found n2
	run -69 kv-set -a "$(at n1 n2)" k v
	assert_output --partial 'two different clusters'
	kv-set -a "$(at n2)" k v
	run -75 kv-cluster add -a "$(at n2)" --timeout 0.5 "n1=$(at n1)"
	await_log n1 'belongs to another cluster'
	kv-set -a "$(at n1)" k v
}

@test "clients and status detect two clusters behind aliases" {
	grow
	found n4
	run -69 kv-cluster status -a "localhost:${ports[n1]},localhost:${ports[n4]}"
	assert_output --partial 'two different clusters'
	run -69 kv-get -a "localhost:${ports[n1]},localhost:${ports[n4]}" owner
	assert_output --partial 'two different clusters'
	kv-get -a "localhost:${ports[n1]},localhost:${ports[n2]}" owner
}

@test "status detects a solo server among a cluster's addresses" {
	found n1
	kv-set -a "$(at n1)" k v
	start_joiner n2
	kv-cluster status -a "$(at n1 n2)"
	start_server
	for list in "$(at n1),127.0.0.1:$port" "127.0.0.1:$port,$(at n1)"; do
		run -69 kv-cluster status -a "$list"
		assert_output --partial "'127.0.0.1:$port' is not a node"
	done
}

@test "a client does not fail over to another cluster" {
	found n1
	mkfifo input
	kv-set -a "$(at n1 n2)" --bulk --chunk 500 <input 3>&- &
	writer=$!
	exec 7<>input
	timeout 60 seq -f $'k%g\t'"$(printf '%01000d' 0)" 3000 >&7
	eventually kv-get -a "$(at n1)" k1
	found n2 7>&-
	kill_node n1
	printf 'last\t1\n' >&7
	exec 7>&-
	reap "$writer" || failed=$?
	[ "$failed" -ne 0 ]
	run -0 kv-get -a "$(at n2)" --count
	assert_output 0
}

@test "a subscriber does not fail over to another cluster" {
	found n1
	kv-set -a "$(at n1)" k first
	kv-watch -a "$(at n1 n2)" -t 2 >changes 3>&- &
	watcher=$!
	eventually grep first changes
	found n2
	kv-set -a "$(at n2)" k second
	kill_node n1
	reap "$watcher" || failed=$?
	assert_equal "$failed" 69
	run -1 grep second changes
}
