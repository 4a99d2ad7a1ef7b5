#!/usr/bin/env bats
# Large writes in a Raft cluster: they travel in pieces and are applied in
# steps, and keep their place among the requests of their connection.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	start_cluster 3 --election-timeout 2000
	leader=$(leader_of n1)
	follower=$(printf '%s\n' n1 n2 n3 | grep -vx "$leader" | head -n 1)
	await_info "$follower" protocol "$protocol"
}

# records - 6 MB: more than one frame or one step takes.
records() {
	seq 1 20000 | awk '{ printf "key%d\t%0300d\n", $1, $1 }'
}

@test "a large batch through a follower reaches every node whole" {
	before=$(kv-get -a "127.0.0.1:${ports[$leader]}" --count)
	records | kv-set -a "127.0.0.1:${ports[$follower]}" --bulk
	for node in n1 n2 n3; do
		await_info $node keys $((before + 20000))
		kv-get -a "127.0.0.1:${ports[$node]}" --stale-ok --prefix key |
			sort | cmp - <(records | sort)
	done
}

@test "requests before and after a large one keep their order" {
	head -c 6000000 /dev/zero | tr '\0' v >value
	for node in "$follower" "$leader"; do
		{
			echo '{"op":"set","key":"k","value":"first"}'
			printf '{"op":"set","key":"k","value":"%s"}\n' "$(<value)"
			echo '{"op":"append","key":"k","value":"+"}'
			echo '{"op":"delete","key":"k"}'
			printf '{"op":"set","key":"l","value":"%s"}\n' "$(<value)"
			echo '{"op":"get","key":"l"}'
			echo '{"op":"delete","key":"l"}'
		} | "$tests/socket" talk "127.0.0.1:${ports[$node]}" >replies
		[ "$(grep -c '"ok":true' replies)" -eq 7 ]
		sed -n 3p replies | grep -q 6000001
		[ "$(sed -n 6p replies | wc -c)" -gt 6000000 ]
	done
}

@test "a long MSET and DEL are seen by the commands after them" {
	seq 1 5000 | awk '{ printf " k%d %d", $1, $1 }' >pairs
	seq 1 5001 | awk '{ printf " k%d", $1 }' >keys
	for node in "$follower" "$leader"; do
		printf 'MSET%s\r\nGET k5000\r\nDEL%s\r\nGET k1\r\n' \
			"$(<pairs)" "$(<keys)" |
			"$tests/socket" talk "127.0.0.1:${ports[$node]}" |
			tr -d '\r' | paste -sd ' ' >replies
		# shellcheck disable=SC2016
		assert_equal "$(<replies)" '+OK $4 5000 :5000 $-1'
	done
}

@test "a command with too many arguments is refused, and stores nothing" {
	kv-set -a "127.0.0.1:${ports[$leader]}" k v
	awk 'BEGIN {
		printf "*2000002\r\n$3\r\nDEL\r\n"
		for (i = 0; i <= 2000000; i++)
			printf "$1\r\nk\r\n"
	}' | "$tests/socket" talk "127.0.0.1:${ports[$follower]}" >reply
	grep -q "the limit is 2000000.*kv-set --chunk" reply
	assert_equal "$(redis "$leader" get k)" v
}

@test "every node reports which item's condition has failed" {
	for name in n1 n2 n3; do
		run -0 send_lines "127.0.0.1:${ports[$name]}" \
			'{"op":"bulk_set","items":[{"key":"a","value":"1"},{"key":"b","if":"present"}]}'
		assert_output --partial '"item":1}'
	done
}
