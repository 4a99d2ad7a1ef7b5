#!/usr/bin/env bats
# ls_masterless.bats - a masterless node fetches values to measure them.
# shellcheck disable=SC2154 # the helpers set them
# bats file_tags=full

setup() {
	load helper
	load cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

@test "a page of sizes holds few large values, and kv-ls still lists all" {
	start_cluster 3 --mode masterless
	export KV_ADDR=127.0.0.1:${ports[n1]}
	for i in {10..29}; do
		head -c 1000000 /dev/zero | kv-set "k$i" -
	done
	ask n1 '{"op":"scan","prefix":"k","sizes":true}' >page
	[ "$(grep -o '"key"' page | wc -l)" = 3 ]
	[ "$(kv-ls | grep -o 'k[0-9][0-9]')" = "$(seq -f k%g 10 29)" ]
}
