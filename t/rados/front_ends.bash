# front_ends.bash - for suites about several front ends of one store. Load it
# after ../bats/support/helper.
# shellcheck disable=SC2034,SC2154 # the helper sets and reads variables

unset -f kv-set kv-del

# start_two [OPTION...] - front ends in the directories t and s. Clients use s,
# whose process is $server; $both has the addresses of s and t.
start_two() {
	store=t start_server --rados "$pool-s" "$@"
	both=127.0.0.1:$port
	start_server "$@"
	both=127.0.0.1:$port,$both
}

# without_log COMMAND... - the front ends that it starts get no --change-log.
without_log() { no_change_log=1 "$@"; }

objects() { rados -p kv -N "$namespace-s" "$@"; }
large_objects() { objects ls | grep -c '^kv\.value\.' || true; }
large_objects_are() { test "$(large_objects)" "$@"; }

sweeps() {
	local dir sum=0

	for dir in s t; do
		sum=$((sum + $(KV_ADDR=unix:$dir/kv.sock server_info sweeps)))
	done
	echo $sum
}

has_swept() { [ "$(sweeps)" -ge "$1" ]; }

# await_sweeps - until a whole pass of garbage collection has run.
await_sweeps() { eventually has_swept $(($(sweeps) + 2)); }
