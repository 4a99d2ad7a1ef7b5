#!/usr/bin/env bats
# A healthy majority serves a client that knows all addresses, whatever state
# the first node in its list is in.
# shellcheck disable=SC2154 # network.bash sets variables

setup() {
	load ../bats/support/helper
	load network
	cd "$BATS_TEST_TMPDIR" || exit
	start_network 4
	text 20000 >value
}

start_raft() {
	start_nodes 3
	eventually on 4 kv-cluster transfer "$1"
	on 4 kv-set document - <value
}

is_served() {
	on 4 timeout 60 kv-set colour blue
	assert_equal "$(on 4 timeout 60 kv-get colour)" blue
	on 4 timeout 60 kv-get --prefix col | grep blue
	on 4 timeout 60 kv-lock name true
}

@test "a Raft leader whose entries are lost is replaced" {
	start_raft n1
	lose_large_packets 1
	on 4 timeout 60 kv-set -t 20 other - <value
	is_served
}

@test "so is one whose own firewall drops them" {
	start_raft n1
	on 1 nft -f - <<-END
		add table ip test
		add chain ip test out { type filter hook output priority 0; }
		add rule ip test out meta length > 1400 drop
	END
	on 4 timeout 60 kv-set -t 20 other - <value
	is_served
}

@test "so is one whose replies are lost" {
	start_raft n1
	lose_large_packets 1
	on 4 timeout 60 kv-get -t 20 document | cmp - value
	is_served
}

@test "a Raft follower that cannot forward a write does not keep it" {
	start_raft n2
	lose_large_packets 1
	on 4 timeout 60 kv-set -t 20 other - <value
	is_served
}

@test "a masterless node whose large packets are lost ends its write" {
	start_nodes 3 --mode masterless
	lose_large_packets 1
	run -75 timeout 60 kv-set -a unix:n1/kv.sock document - <value
	is_served
}

# It would take n1 minutes to receive the load.
is_served_beside_a_backlog() {
	shape 40 1 0 1
	for node in n2 n3; do
		text 20000000 | fold -w 50000 | sed "=" | sed "N; s/\n/$node\t/" |
			kv-set -a unix:$node/kv.sock --bulk --chunk 10
	done
	is_served
	on 4 timeout 60 kv-get 400n3 >/dev/null
}

@test "a masterless node behind a thin link does not hold its clients" {
	start_nodes 3 --mode masterless
	is_served_beside_a_backlog
}

@test "but it serves a client that can reach no other" {
	start_nodes 3 --mode masterless
	shape 40 4 0 1
	for node in n2 n3; do
		text 4000000 | fold -w 50000 | sed "=" | sed "N; s/\n/$node\t/" |
			kv-set -a unix:$node/kv.sock --bulk --chunk 10
	done
	on 1 timeout 100 kv-set -a tls:192.0.2.1:7400,tls:192.0.2.1:1 colour blue
}

@test "a Raft follower behind a thin link does not hold its clients" {
	start_raft n2
	is_served_beside_a_backlog
}
