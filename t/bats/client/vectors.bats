# vectors.bats - a vector is stored, copied and dumped with its key.

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	[ -z "${KV_TEST_POOL:-}" ] || skip "Ceph mode has no vectors"
}

# vector_of KEY [OPTION...] - as JSON; null if it has none.
vector_of() {
	kv-get "${@:2}" -j --prefix "$1" | jq -c .vector
}

@test "a vector survives a dump and a restore exactly" {
	echo '[0.1, -3.4028235e38, 1e-45, 16777217]' | kv-set -d s --vector - a 1
	kv-set -d s b 2
	kv-get -d s --dump >first
	grep -F '"vector":[0.100000001,-3.40282347e+38,1.40129846e-45,16777216]' first
	kv-set -d t --bulk first
	kv-get -d t --dump | cmp - first
	[ "$(kv-get -d t a)" = 1 ]
	[ "$(vector_of b -d t)" = null ]
}

@test "salvage keeps vectors and their dimension" {
	echo '[1,2]' | kv-set -d s --vector - a 1
	kv-serve --salvage -d s --to t
	[ "$(vector_of a -d t)" = '[1,2]' ]
	run -65 kv-set -d t --vector - b 2 <<<'[1,2,3]'
}

@test "an invalid vector is refused and nothing is stored" {
	local bad

	echo '[1,2,3]' | kv-set -d s --vector - a 1
	for bad in '[]' '[0,0,-0]' '[1e-60,0,0]' '[1,2,1e39]' '[1,2,NaN]' \
		'[1,"2",3]' '[[1,2,3]]' '3' "[$(seq -s, 4097)]" '[1,2]'; do
		run -65 kv-set -d s --vector - b 2 <<<"$bad"
		run -65 kv-set -d s --bulk -j <<-END
			{"key":"c","value":"3"}
			{"key":"b","value":"2","vector":$bad}
		END
	done
	assert_output --partial "dimension: 2, but the store's vectors have 3"
	[ "$(kv-get -d s --count)" -eq 1 ]
	kv-del -d s a
	echo '[1,2]' | kv-set -d s --vector - b 2
}

@test "commands that keep the value keep the vector" {
	start_server
	talk '{"op":"set","key":"a","value":"1","vector":[1,2]}'
	redis-cli -p "$port" <<-END
		EXPIRE a 1000
		PERSIST a
		GETEX a EX 1000
		RENAME a b
		COPY b c
		COPY b d
		INCR c
		SET d 1
	END
	kv-set --touch b
	[ "$(vector_of b)" = '[1,2]' ]
	[ "$(vector_of c)" = null ]
	[ "$(vector_of d)" = null ]
	[ "$(kv-watch -j -n 1 --prefix b | jq -c 'select(.key).vector')" = '[1,2]' ]
	redis-cli -p "$port" FLUSHALL
	echo '[1,2,3]' | kv-set --vector - a 1
}

# replicates [OPTION...] - through every node of such a cluster.
replicates() {
	local node

	start_cluster 3 "$@"
	for node in n1 n2 n3; do
		await_info "$node" protocol "$protocol"
	done
	for node in n1 n2 n3; do
		echo '[1,2]' | kv-set -d "$node" --vector - "$node" x
		run -65 kv-set -d "$node" --vector - other x <<<'[1,2,3]'
	done
	kill_node n1
	await_leader n2
	[ "$(vector_of n -d n2 | tr -d '\n')" = '[1,2][1,2][1,2]' ]
	ask n3 '{"op":"get","key":"n1"}' | grep -F '"vector":[1,2]'
}

# bats test_tags=full
@test "a Raft cluster replicates vectors" {
	replicates
}

# bats test_tags=full
@test "a masterless cluster replicates vectors" {
	replicates --mode masterless
}
