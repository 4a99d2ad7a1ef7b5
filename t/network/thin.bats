#!/usr/bin/env bats
# Slow is not dead: default options on thin links.

setup() {
	load ../bats/support/helper
	load network
	cd "$BATS_TEST_TMPDIR" || exit
	start_network 4
}

# The command writes through one node, while a lock is held through each.
write_under_locks() {
	text 7000000 >value
	shape 30 10 0
	on 1 kv-lock -a unix:n1/kv.sock --ttl 6 a \
		kv-lock -a unix:n2/kv.sock --ttl 6 b \
		kv-lock -a unix:n3/kv.sock --ttl 6 c \
		kv-set -a "$KV_ADDR" large - <value
	shape 0 1000 0
	on 4 kv-get large | cmp - value
}

@test "a large Raft write on thin links finishes, and costs nobody a lock" {
	start_nodes 3
	write_under_locks
}

@test "a large Raft write on thin links does not end a running job" {
	start_nodes 3
	on 1 kv-queue add video: holiday
	eventually on 1 kv-cluster transfer n1
	text 9000000 >value
	shape 20 10 0
	on 2 kv-queue work -n --keep-env --lease 6 video: \
		sh -c 'exec kv-set -a unix:n1/kv.sock -t 100 large - <value'
}

@test "a large masterless write crosses each thin link once" {
	start_nodes 3 --mode masterless
	write_under_locks
	# To two nodes, and to the reader.
	assert [ "$(bytes_carried)" -lt 26000000 ]
}

@test "an explicit timeout does not yield to another client's write" {
	start_nodes 3
	text 4000000 >value
	shape 30 4 0
	before=$(bytes_carried)
	leader=$(on 1 kv-cluster status | awk '/ leader / && /^n[1-3] / { print $1 }')
	kv-set -a "unix:$leader/kv.sock" large - <value 3>&- &
	is_moving() { [ "$(bytes_carried)" -gt $((before + 500000)) ]; }
	eventually is_moving
	run -75 kv-set -a "unix:$leader/kv.sock" -t 0.5 small 1
	kv-set -a "unix:$leader/kv.sock" small 2
	wait $!
}

@test "an upload that moves through a deep buffer is sent once" {
	start_nodes 3
	text 1500000 >value
	shape 60 1 0 4
	each_link 4 buffer 2000 >/dev/null
	on 4 kv-set large - <value
	assert [ "$(bytes_carried 4)" -lt 2000000 ]
}

@test "a masterless dump takes the values from the node's own copy" {
	start_nodes 3 --mode masterless
	for i in $(seq 8); do text 1000000 | kv-set -a unix:n1/kv.sock "key$i" -; done
	for n in 2 3; do eventually kv-get -a unix:n$n/kv.sock --stale-ok key8 >/dev/null; done
	before=$(bytes_carried)
	assert [ "$(kv-get -a unix:n1/kv.sock --dump | wc -c)" -gt 8000000 ]
	assert [ "$(bytes_carried)" -lt $((before + 4000000)) ]
}
