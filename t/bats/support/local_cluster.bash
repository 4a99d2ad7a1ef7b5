# local_cluster.bash - for suites that need a cluster on consecutive ports, in
# cluster_data of the test's directory. Other tests use kv_setup.
#
#	load ../support/helper
#	load ../support/local_cluster
# shellcheck disable=SC2154 # helper.bash sets variables

# plan_local_cluster - chooses $port, the first of eight that are free.
plan_local_cluster() {
	read -r port _ <<<"$("$tests/socket" free 8)"
}

# Of a cluster that a failed test leaves behind, too.
clean_up() {
	local file

	kv-cluster stop --timeout 10 >/dev/null 2>&1 || true
	for file in cluster_data/*/kv-serve.pid; do
		[ ! -e "$file" ] || kill_own "$(cat "$file")" || true
	done
}

# start_local_cluster [OPTION...] - with KV_ADDR naming all nodes.
start_local_cluster() {
	run -0 kv-cluster start --port "$port" "${cluster_options[@]}" "$@"
	KV_ADDR=$(kv_status '[.nodes[].address] | join(",")')
	export KV_ADDR
}

# avoid_elections - later clusters outlast a short stall without an election.
avoid_elections() {
	cluster_options=(--option --election-timeout=2s)
}
