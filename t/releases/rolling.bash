# rolling.bash - for suites that upgrade the nodes of a cluster one after the
# other, while clients write. They set $older_version and $older_protocol.
# shellcheck disable=SC2154 # the suites and cluster.bash set variables

# start_older NAME [OPTION...] - that member, of the older release.
start_older() {
	PATH=$OLDER/build:$PATH start_node "$@"
}

stop_node() {
	local status=0

	kill -TERM "${pids[$1]}"
	reap "${pids[$1]}" || status=$?
	assert_equal $status 0
}

# batch N - records that are applied in steps, and replicated in pieces.
batch() {
	seq -f "batch$1:%05g"$'\t'"$(printf %0250d "$1")" 20000
}

# start_writer - sets k1, k2, ... one after the other until the file "enough" is
# there; "written" has those that were acknowledged. With $bulk, a second client
# writes batches, and notes their numbers in "loaded".
start_writer() {
	export KV_ADDR=${members//n[1-3]=/}
	touch written loaded
	for ((i = 1; ; i++)); do
		[ ! -e enough ] || break
		! kv-set "k$i" "$i" 2>>writer.log || printf 'k%d\t%d\n' $i $i
	done >>written 3>&- &
	writers=($!)
	[ -n "${bulk:-}" ] || return 0
	for ((i = 1; ; i++)); do
		[ ! -e enough ] || break
		! batch $i | kv-set --bulk &>>writer.log || echo $i
	done >>loaded 3>&- &
	writers+=($!)
}

# start_users [OPTION...] - beside the writer, two clients take one lock in turn
# and note its tokens. With Raft, a third adds jobs and runs them.
start_users() {
	touch tokens added ran
	for _ in 1 2; do
		until [ -e enough ]; do
			kv-lock -w 10 guard printenv KV_LOCK_TOKEN || true
		done >>tokens 2>>writer.log 3>&- &
		writers+=($!)
	done
	[ $# -eq 0 ] || return 0
	for ((i = 1; ; i++)); do
		[ ! -e enough ] || break
		! kv-queue add jobs: "$i" >/dev/null || echo "$i" >>added
		kv-queue work --ttl 3 --arg jobs: echo || true
	done >>ran 2>>writer.log 3>&- &
	writers+=($!)
}

# check_users - after check_writes: the tokens only grew, and every job has run.
check_users() {
	[ "$(wc -l <tokens)" -gt 20 ]
	sort -cnu tokens
	[ -s added ] || return 0
	kv-queue work --arg jobs: echo >>ran
	assert_equal "$(comm -23 <(sort added) <(sort ran))" ''
}

clean_up() {
	touch enough
}

# await_lines FILE N - until it has N more.
await_lines() {
	local end=$((SECONDS + 60)) before

	before=$(wc -l <"$1")
	until [ "$(wc -l <"$1")" -ge $((before + $2)) ]; do
		[ $SECONDS -lt $end ] || fail "nothing $1: $(tail writer.log n?.log)"
	done
}

# await_writes - until some more were acknowledged. The small ones come last, so
# that the next batch is under way.
await_writes() {
	[ -z "${bulk:-}" ] || await_lines loaded 1
	await_lines written 6
}

# upgrade [OPTION...] - n1, n2 and n3, each of which begins with the older
# release. In between a node is lost: the one that leads, if one does.
upgrade() {
	local node lost

	plan_cluster 3
	for node in n1 n2 n3; do
		start_older $node "$@"
	done
	await_leader n1
	await_info n1 protocol "$older_protocol"
	start_writer
	start_users "$@"
	await_writes

	stop_node n1
	start_node n1 "$@"
	await_writes
	assert_equal "$(node_info n1 protocol)" "$older_protocol"
	stop_node n1
	start_older n1 "$@" # it can still be downgraded
	await_writes
	stop_node n1
	start_node n1 "$@"
	await_writes
	run -0 kv-cluster status
	assert_line "n2: runs release $older_version, others run $(kv-serve --version |
		cut -d ' ' -f 2): upgrade and restart the node"

	lost=$(leader_of n1)
	[ "$lost" != null ] || lost=n2
	kill_node "$lost"
	await_writes
	start_node "$lost" "$@"
	for node in n2 n3; do
		[ $node != "$lost" ] || continue
		stop_node $node
		start_node $node "$@"
		await_writes
	done
	for node in n1 n2 n3; do
		await_info $node protocol "$protocol"
	done
}

# has_writes OPTION... - kv-get with these returns all of "expected".
has_writes() {
	kv-get "$@" --prefix '' >there || return
	! LC_ALL=C sort there | LC_ALL=C comm -23 expected - | grep -m 3 .
}

# check_writes - each that was acknowledged is there, and reaches every node.
check_writes() {
	local i node

	touch enough
	for i in "${writers[@]}"; do
		reap "$i"
	done
	[ "$(wc -l <written)" -gt 20 ]
	while read -r i; do
		batch "$i"
	done <loaded | LC_ALL=C sort - written >expected
	has_writes -a "$KV_ADDR"
	for node in n1 n2 n3; do
		eventually has_writes -a "127.0.0.1:${ports[$node]}" --stale
	done
}
