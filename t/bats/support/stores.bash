# stores.bash - points the programs at one kind of store. Load it after the
# helper, in the test's directory.
# shellcheck disable=SC2154 # the helpers set variables

load ../support/cluster

in_directory() {
	unset KV_ADDR
	export KV_DIR=s
}

on_server() {
	unset KV_DIR
	start_server "$@"
}

# Requests go through a follower.
on_raft() {
	unset KV_DIR
	start_cluster 3
	follower=$(printf '%s\n' n1 n2 n3 | grep -vx -m 1 "$(leader_of n1)")
	export KV_ADDR=127.0.0.1:${ports[$follower]}
	kv-del awaited
}

on_masterless() {
	unset KV_DIR
	start_cluster 3 --mode masterless
	export KV_ADDR=127.0.0.1:${ports[n1]}
	kv-del awaited
}

# Everything that the store holds, with types, vectors and expiry times.
contents() { kv-get --json -p '' "$@" | jq -cS 'del(.version) | .ttl |= (. != null)'; }
