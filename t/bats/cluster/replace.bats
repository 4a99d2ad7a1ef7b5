#!/usr/bin/env bats
# Each node of a cluster is replaced in turn while clients write.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	writers=()
}

clean_up() {
	touch enough
	[ ${#writers[@]} -eq 0 ] || reap "${writers[@]}"
}

# One writer lists its acknowledged keys in "written". The other makes garbage,
# so that logs are compacted all the time.
start_writers() {
	head -c 300000 /dev/urandom >blob
	for ((i = 1; ; i++)); do
		[ ! -e enough ] || break
		if kv-set "new:$i" "$i"; then echo "new:$i"; fi
	done >written 2>writers.log 3>&- &
	writers+=("$!")
	until [ -e enough ]; do
		kv-set garbage - <blob || true
	done 2>>writers.log 3>&- &
	writers+=("$!")
}

# check_writes NODE... - each has all that was acknowledged.
check_writes() {
	local node

	clean_up
	writers=()
	[ -s written ]
	kv-set last write
	for node; do
		KV_ADDR=127.0.0.1:${ports[$node]} eventually has_all
	done
}

has_all() {
	[ "$(kv-get --stale-ok --count --prefix key)" = 50000 ] || return
	[ -z "$(kv-get --stale-ok --keys --prefix new: | sort |
		comm -13 - <(sort written))" ]
}

begin() {
	options=(--history 1000000 "$@")
	start_cluster 3 "${options[@]}"
	export KV_ADDR=${members//n[1-3]=/}
	numbers 50000 | kv-set --bulk --chunk 1000
	for _ in $(seq 30); do
		head -c 1000000 /dev/zero | kv-set garbage -
	done
	start_writers
}

# demote NODE HEIR - Raft's leader is neither repaired nor removed.
demote() {
	[ "$(leader_of "$1")" != "$1" ] || kv-cluster transfer -t 120 "$2"
}

# as_follower COMMAND NODE HEIR - the node may be elected again in between.
as_follower() {
	demote "$2" "$3"
	set_deadline
	until kv-cluster "$1" -t 120 "$2"; do
		check_deadline
		[ "$(leader_of "$2")" = "$2" ]
		demote "$2" "$3"
	done
}

repair_each() {
	local i

	for i in 1 2 3; do
		as_follower repair n$i n$((i % 3 + 1))
	done
	check_writes n1 n2 n3
}

swap_each() {
	local i new

	for i in 1 2 3; do
		new=n$((i + 3))
		ports["$new"]=$("$tests/socket" free 1)
		spawn_node "$new" --join --port "${ports[$new]}" \
			--secret-file secret "${options[@]}"
		kv-cluster add -t 120 "$new=127.0.0.1:${ports[$new]}"
		as_follower remove n$i "$new"
		kill_node n$i
		KV_ADDR+=,127.0.0.1:${ports[$new]}
	done
	check_writes n4 n5 n6
}

@test "each node of a Raft cluster is repaired while clients write" {
	begin
	repair_each
	grep 'fetching a snapshot' n?.log
}

@test "each node of a Raft cluster is swapped for a new one while clients write" {
	begin
	swap_each
}

@test "each node of a masterless cluster is repaired while clients write" {
	begin --mode masterless
	repair_each
}

@test "each node of a masterless cluster is swapped for a new one while clients write" {
	begin --mode masterless
	swap_each
}

# begin_slowly RATE [OPTION...] - starts n4, which is to be added as $slow. The
# cluster has 8 MB, and a link to n4 carries RATE bytes a second.
begin_slowly() {
	local port rate=$1

	shift
	start_cluster 3 --history 1000000 "$@"
	export KV_ADDR=${members//n[1-3]=/}
	head -c 1000000 /dev/urandom >blob
	for i in $(seq 40); do
		kv-set "key$((i % 8))" - <blob
	done
	read -r "ports[n4]" port < <("$tests/socket" free 2)
	spawn_node n4 --join --port "${ports[n4]}" --secret-file secret "$@" ||
		fail "$(cat n4.log)"
	setpriv --pdeathsig KILL "$tests/socket" relay \
		"127.0.0.1:${ports[n4]}" "$port" "$rate" 3>&- &
	servers+=("$!")
	slow=n4=127.0.0.1:$port
}

@test "a node behind a slow link is added while a client writes large values" {
	begin_slowly 2000000
	until [ -e enough ]; do
		kv-set key0 - <blob || true
		sleep 1
	done 3>&- &
	writers+=("$!")
	kv-cluster add -t 120 "$slow"
	[ "$(grep -c 'fetching a snapshot' n4.log)" -le 1 ]
}

n4_has_a_key() {
	grep -qrs 'key[0-7]' n4
}

@test "a replica reports 'connected' only once it serves subscribers" {
	local add

	begin_slowly 10000000 --history 1000000000
	kv-cluster add -t 120 "$slow" 3>&- &
	add=$!
	eventually n4_has_a_key
	run -0 redis n4 role
	assert_output --partial sync
	run -0 redis n4 info replication
	assert_output --partial master_link_status:down
	wait "$add"
	run -0 redis n4 role
	assert_output --partial connected
}

@test "add outlasts a leader change" {
	local leader add

	begin_slowly 2000000
	leader=$(leader_of n1)
	kv-cluster add -t 120 "$slow" 3>&- &
	add=$!
	eventually n4_has_a_key
	kill_node "$leader"
	start_node "$leader"
	wait "$add"
}

@test "--survivor refuses, and --salvage warns about, a node that was not synchronised yet" {
	begin_slowly 200000 --mode masterless
	kv-cluster add -t 120 "$slow" 3>&- &
	servers+=("$!")
	eventually n4_has_a_key
	kill_node n4
	run -0 kv-serve --salvage -d n4 --to copy
	assert_output --partial "'n4' was still being synchronised"
	run -1 kv-serve --survivor -d n4
	assert_output --partial "'n4' was still being synchronised"
	kill_node n1
	run -0 kv-serve --survivor -d n1
	refute_output --partial warning
}

@test "--salvage does not warn about a node that has just been added" {
	start_cluster 3
	export KV_ADDR=${members//n[1-3]=/}
	read -r "ports[n4]" < <("$tests/socket" free 1)
	spawn_node n4 --join --port "${ports[n4]}" --secret-file secret
	kv-cluster add "n4=127.0.0.1:${ports[n4]}"
	await_info n4 durable_index "$(node_info "$(leader_of n1)" commit_index)"
	kill_node n4
	run -0 kv-serve --salvage -d n4 --to copy
	refute_output --partial warning
}
