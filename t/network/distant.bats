#!/usr/bin/env bats
# Slow is not dead: default options on long links.

setup() {
	load ../bats/helper
	load network
	cd "$BATS_TEST_TMPDIR" || exit
	start_network 4
}

use_from_afar() {
	shape 300 10 0
	on 4 kv-set colour blue
	run -0 on 4 kv-get colour
	assert_output blue
	run -0 on 4 kv-search blue
	assert_output --partial colour
	on 4 kv-del colour
	run -0 on 4 kv-cluster status
	assert_output --partial '3 of 3'
	on 4 kv-stat
}

@test "the tools work on a Raft cluster at 300 ms" {
	start_nodes 3
	use_from_afar
}

@test "the tools work on a masterless cluster at 300 ms" {
	start_nodes 3 --mode masterless
	use_from_afar
}

@test "a distant client keeps a lease of twelve round trips" {
	start_nodes 3
	shape 250 100 0 4
	on 4 kv-lock --ttl 3 deploy sleep 4
}
