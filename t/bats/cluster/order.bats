#!/usr/bin/env bats
# order.bats - a connection's pipelined requests take effect in the order sent.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# nodes NAME... - as the program "ordered" wants them.
nodes() {
	local name

	for name; do
		echo "${pids[$name]}:${ports[$name]}"
	done
}

@test "a write that a stalled leader refuses is not overtaken" {
	start_cluster 3 --search none
	leader=$(leader_of n1)
	mapfile -t followers < <(printf '%s\n' n1 n2 n3 | grep -vx "$leader")
	mapfile -t all < <(nodes "$leader" "${followers[@]}")
	run -0 "$tests/ordered" stall "${all[@]}"
}

@test "pipelines keep their order while the nodes of a Raft cluster stall" {
	start_cluster 3 --search none
	mapfile -t all < <(nodes n1 n2 n3)
	run -0 "$tests/ordered" stress "${KV_ORDER_SEED:-1}" "${all[@]}"
}

@test "so they do for each key of a masterless cluster" {
	start_cluster 3 --search none --mode masterless
	mapfile -t all < <(nodes n1 n2 n3)
	run -0 "$tests/ordered" stress "${KV_ORDER_SEED:-1}" "${all[@]}"
}

# bats test_tags=quick
@test "so they do on a server with two event loops" {
	start_server --search none --threads 2
	run -0 "$tests/ordered" stress "${KV_ORDER_SEED:-1}" "$server:$port"
}

# json PORT LINE
json() {
	"$tests/socket" talk "127.0.0.1:$1" <<<"$2"
}

# expect_reply FILTER - of the next reply on descriptor 7.
expect_reply() {
	local reply

	read -r -t 60 reply <&7
	jq -en "input | $1" <<<"$reply" >/dev/null || fail "not $1: $reply"
}

# use_lock PORT - pipelines a lock, a listing and an unlock while another
# client has the lock. Its lease expires, since nobody renews it.
use_lock() {
	run -0 json "$1" '{"op":"lock","key":"l","value":"other","ttl":0.5}'
	assert_output --partial '"ok":true'
	exec 7<>"/dev/tcp/127.0.0.1/$1"
	printf '%s\n' \
		'{"op":"lock","key":"l","value":"me","ttl":600,"wait_ms":50000}' \
		'{"op":"locks"}' \
		'{"op":"unlock","key":"l","value":"me"}' >&7
	expect_reply .ok
	expect_reply '.items[0].value | startswith("me")'
	expect_reply '.deleted == 1'
	exec 7>&-
}

@test "requests wait for an earlier one that waits for a lock" {
	start_server --search none --threads 2
	use_lock "$port"
	start_cluster 3 --search none --election-timeout 2000
	for name in n1 n2 n3; do
		use_lock "${ports[$name]}"
	done
}

# bats test_tags=quick
@test "a pipelined unlock ends that wait" {
	start_server --search none
	run -0 json "$port" '{"op":"lock","key":"l","value":"other","ttl":600}'
	exec 7<>"/dev/tcp/127.0.0.1/$port"
	printf '%s\n' \
		'{"op":"lock","key":"l","value":"me","ttl":600,"wait_ms":600000}' \
		'{"op":"unlock","key":"l","value":"me"}' >&7
	expect_reply '.ok | not'
	expect_reply '.deleted == 0'
	exec 7>&-
}
