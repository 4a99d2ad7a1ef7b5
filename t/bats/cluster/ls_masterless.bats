#!/usr/bin/env bats
# ls_masterless.bats - range reads over large values in a masterless cluster.
# shellcheck disable=SC2154 # the helpers set them
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# received NODE - the bytes that its open TCP connections have received.
received() {
	ss -HOtinp | grep "pid=${pids[$1]}," | grep -o 'bytes_received:[0-9]*' |
		awk -F : '{ sum += $2 } END { print sum + 0 }'
}

@test "a page of sizes fetches no values from other nodes" {
	start_cluster 3 --mode masterless
	export KV_ADDR=127.0.0.1:${ports[n1]}
	for i in {10..29}; do
		head -c 1000000 /dev/zero | kv-set "k$i" -
	done
	ask n1 '{"op":"scan","prefix":"k","sizes":true}' >page
	[ "$(grep -o '"bytes":1000000,' page | wc -l)" = 20 ]
	[ "$(kv-ls | grep -o 'k[0-9][0-9]')" = "$(seq -f k%g 10 29)" ]
	(($(received n1) < 10000000))
	kv-get --prefix k >/dev/null
	(($(received n1) < 10000000 && $(received n2) + $(received n3) > 20000000))
}

@test "many scans of large values take turns" {
	local readers=()

	start_cluster 3 --mode masterless --max-memory 64M
	export KV_ADDR=127.0.0.1:${ports[n1]}
	for i in {1..4}; do
		printf '%01000000d' 0 | kv-set "k$i" -
	done
	for i in {1..60}; do
		kv-get --timeout 60 --prefix k >/dev/null 3>&- &
		readers+=($!)
	done
	reap "${readers[@]}"
}
