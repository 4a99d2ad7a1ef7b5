# founding.bash - three nodes whose volumes come and go. $mode selects the mode.
# shellcheck disable=SC2154 # cluster.bash sets them

# shellcheck disable=SC2034 # for the suites
second='in the second of two clusters: to be remounted'

# up NAME...
up() {
	local node

	for node; do
		start_node "$node" --mode "${mode:-raft}"
	done
}

# found_as VALUE - starts the nodes, each of which then has "owner" and that key.
found_as() {
	local node

	[ -n "${members:-}" ] || plan_cluster 3
	export KV_ADDR=${members//n[1-9]=/}
	up n1 n2 n3
	kv-set -t 60 owner "$1"
	kv-set -t 60 "$1" 1
	for node in n1 n2 n3; do
		eventually kv-get -a "127.0.0.1:${ports[$node]}" --stale "$1"
		# A follower serves an entry before its own disk has any.
		eventually grep -rqs '^flags.* stored' "$node" --include=kv.raft
	done
}

# unmount NAME... - kills the nodes, and sets their directories aside.
unmount() {
	local node

	for node; do
		kill_node "$node"
		mv "$node" "$node.volume"
	done
}

# remount NAME... - restarts each node with the directory that was set aside.
remount() {
	local node

	for node; do
		kill_node "$node"
		mv "$node" "$node.swap"
		mv "$node.volume" "$node"
		mv "$node.swap" "$node.volume"
		up "$node"
	done
}

# await_stopped STATE - n2 and n3 get that state, and nobody serves.
await_stopped() {
	await_info n2 state "$1"
	await_info n3 state "$1"
	await_log n2 'volume mounted'
	run -69 kv-get -a "127.0.0.1:${ports[n2]}" -t 1 --stale first
	run ! kv-set -t 1 refused 1
	run -69 kv-cluster status
}

# check_first - every node has the keys of the first founding, and no others.
check_first() {
	local node

	eventually kv-set last 1
	for node in n1 n2 n3; do
		eventually kv-get -a "127.0.0.1:${ports[$node]}" --stale last
		kv-get -a "127.0.0.1:${ports[$node]}" --stale --prefix '' >keys
		assert_equal "$(grep -v ^refused keys)" $'first\t1\nlast\t1\nowner\tfirst'
	done
}
