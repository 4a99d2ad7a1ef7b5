#!/usr/bin/env bats
# Clusters on hosts 1 to 3, and their client on host 4.

setup() {
	load ../bats/support/helper
	load network
	cd "$BATS_TEST_TMPDIR" || exit
	start_network 4
}

@test "a value crosses each lossy link of a Raft cluster once" {
	start_nodes 3
	head -c 500000 /dev/urandom >value
	shape 10 100 1
	before=$(bytes_carried)
	on 4 kv-set -t 60 large - <value
	for n in 1 2 3; do
		eventually kv-get -a "unix:n$n/kv.sock" --stale-ok --print-version large
	done
	# In base64 to a node, perhaps on to the leader, and to two followers.
	sent=$(($(bytes_carried) - before))
	assert [ $sent -gt 1500000 ]
	assert [ $sent -lt 3000000 ]
	[ "$(packets_dropped)" -gt 0 ]
	on 4 kv-get -t 60 large | cmp -n 500000 - value
}

@test "a masterless node catches up after its links were cut" {
	start_nodes 3 --mode masterless
	shape 4 100 0
	shape 4 100 100 3
	on 4 kv-set -a tls:192.0.2.1:7400 colour blue
	run -1 kv-get -a unix:n3/kv.sock --stale-ok colour
	shape 4 100 0
	eventually kv-get -a unix:n3/kv.sock --stale-ok colour
}

@test "a waiting worker connects again when a firewall forgets it" {
	start_nodes 1
	on 1 kv-queue add mail: first
	nsenter --net="${namespaces[3]:?}" kv-queue work -t 2 --wait mail: cat >sent 3>&- &
	servers+=($!)
	is_done() { [ "$(on 1 kv-get --count --prefix mail:)" = 0 ]; }
	eventually is_done
	forget 4
	on 1 kv-queue add mail: second
	eventually grep -q second sent
}

# bats test_tags=full
@test "a server closes the connection of a watcher that has vanished" {
	start_nodes 1
	nsenter --net="${namespaces[3]:?}" kv-watch start >seen 3>&- &
	servers+=($!)
	eventually grep -q started seen
	shape 0 100 100 4
	for _ in $(seq 100); do
		[ -n "$(on 1 ss -Htn state established)" ] || return 0
		sleep 1
	done
	false
}
