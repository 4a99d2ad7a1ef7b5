# cluster.bats - kv-cluster: a cluster is started, survives its leader, is
# looked at, and told what to do.
# shellcheck disable=SC2016 # the dollars are those of RESP
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/local_cluster
	cd "$BATS_TEST_TMPDIR" || exit
	plan_local_cluster
}

# await_applied - until all three nodes have applied what the leader committed.
await_applied() {
	kv_await '.quorum and .up == 3 and ([.nodes[].lag] | max) == 0'
}

# status_has TEXT [OPTION...] - there is a quorum, and $output has the text.
# Tests wait for it: a node that is slow for half a second is shown as silent.
status_has() {
	run kv-cluster status "${@:2}"
	[[ $status == 0 && $output == *"$1"* ]]
}

# bats test_tags=quick
@test "a cluster of three takes writes when start returns" {
	start_local_cluster
	assert_line --regexp '^NODE +ADDRESS +PID +ROLE'
	assert_line --regexp "^n1 +127.0.0.1:$port +[0-9]+ +(leader|follower)"
	assert_line --regexp '^leader n[123] in term [0-9]+; quorum; 3 of 3 nodes up$'
	kv-set key value
	run -0 kv-get key
	assert_output value
	run -0 kv-cluster stop
	assert_output $'n1 stopped\nn2 stopped\nn3 stopped'
	run -69 kv-get key
}

@test "the leader is killed, another one leads, and the killed one catches up" {
	kv_setup
	kv-set key1 value1
	run -0 kv-get key1
	assert_output value1
	old=$(kv_leader)
	kv-cluster down "$old"
	kv-set key2 value2
	[ "$(kv_leader)" != "$old" ]
	run -0 kv-get key1 key2
	assert_output $'key1\tvalue1\nkey2\tvalue2'
	kv-cluster up "$old"
	await_applied
	run -0 kv-get -a "$(kv_address "$old")" --stale-ok key2
	assert_output value2
	kv-cluster stop
}

@test "any node takes any request" {
	kv_setup
	for node in n1 n2 n3; do
		KV_ADDR=$(kv_address "$node") kv-set "$node" "through $node"
	done
	for node in n1 n2 n3; do
		run -0 env KV_ADDR="$(kv_address "$node")" kv-get --prefix n
		assert_output $'n1\tthrough n1\nn2\tthrough n2\nn3\tthrough n3'
	done
}

@test "a paused leader is replaced, and follows when it goes on" {
	kv_setup
	old=$(kv_leader)
	kv-cluster down "$old" --pause
	kv-set k v
	[ "$(kv_leader)" != "$old" ]
	kv-cluster up "$old"
	kv_await ".up == 3 and .leader != \"$old\""
	run -0 kv-get -a "$(kv_address "$old")" k
	assert_output v
}

@test "the minority of a partition answers 69, the majority goes on" {
	kv_setup
	kv-set k old
	await_applied
	old=$(kv_leader)
	others=$(kv_status "[.nodes[].node | select(. != \"$old\")] | join(\",\")")
	run -0 kv-cluster partition "$old/$others"
	# Until then it would take the write and not know.
	kv_await ".nodes[] | select(.node == \"$old\") | .role != \"leader\""
	run -69 kv-set -a "$(kv_address "$old")" --timeout 2 k lost
	run -69 kv-get -a "$(kv_address "$old")" --timeout 2 k
	run -0 --separate-stderr kv-get -a "$(kv_address "$old")" --stale-ok k
	assert_output old
	kv-set -a "$(kv_address "${others%,*}")" --timeout 10 k new
	run -0 kv-cluster heal
	await_applied
	run -0 kv-get -a "$(kv_address "$old")" k
	assert_output new
}

@test "without a majority writes and reads are refused with 69 in time" {
	start_local_cluster
	kv-set k v
	await_applied
	kv-cluster down n1
	kv-cluster down n2
	# Until then n3, if it led, would take the write and not know.
	kv_await '.up == 1 and .leader == null'
	run -69 kv-set --timeout 12 k w
	run -69 kv-get --timeout 12 k
	run -0 --separate-stderr kv-get -a "$(kv_address n3)" --stale-ok k
	assert_output v
	run -0 redis-cli -h 127.0.0.1 -p $((port + 2)) set k w
	assert_output --partial CLUSTERDOWN
	kv-cluster up n1
	kv-cluster up n2
	kv-set k w
}

@test "nodes that are gone are no quorum, also before the leader notices" {
	kv_setup
	leader=$(kv_leader)
	for node in n1 n2 n3; do
		[ "$node" = "$leader" ] || kv-cluster down "$node"
	done
	run -69 kv-cluster status
	assert_line --regexp '; no quorum; 1 of 3 nodes up$'
}

@test "leadership is handed over" {
	kv_setup
	to=$(kv_follower)
	run -0 kv-cluster transfer "$to"
	assert_output "$to leads"
	[ "$(kv_leader)" = "$to" ]
	kv-set k v
}

@test "a cluster is steered through any of its addresses" {
	start_local_cluster
	address=$(kv_address "$(kv_follower)")
	eventually status_has 'quorum; 3 of 3 nodes up' -a "$address"
	to=$(kv_follower)
	run -0 kv-cluster transfer "$to" -a "$address"
	[ "$(kv_leader)" = "$to" ]
	# One that lags is a learner for a while.
	kv-cluster add "n4=127.0.0.1:$((port + 3))"
	run -0 kv-cluster status --json -a "$address"
	[ "$(jq '.nodes | length' <<<"$output")" -eq 4 ]
	run -0 kv-cluster remove n4 -a "$address"
	run -0 kv-cluster status --json -a "$address"
	[ "$(jq '.nodes | length' <<<"$output")" -eq 3 ]
}

@test "a stale read says how far behind it is" {
	kv_setup
	kv-set k old
	await_applied
	node=$(kv_follower)
	run -0 --separate-stderr kv-get -a "$(kv_address "$(kv_leader)")" \
		--stale-ok --print-lag k
	assert_equal "$output" old
	assert_equal "$stderr" 'kv-get: no lag: the leader answered'
	kv-cluster down "$node" --isolate
	kv-set k new
	run -0 --separate-stderr kv-get -a "$(kv_address "$node")" \
		--stale-ok --print-lag k
	assert_equal "$output" old
	[[ $stderr =~ ^'kv-get: lag: at least '[0-9]+' entries, last contact with the leader '[0-9]+' ms ago'$ ]]
	run -2 kv-get --print-lag k
	assert_output --partial '--stale-ok'
}

@test "a damaged node says so, and is filled anew" {
	start_local_cluster
	numbers 1000 | kv-set --bulk
	# What comes later vouches for what it follows.
	kv-set later 1
	kv-set later 2
	await_applied
	hurt=$(kv_follower)
	address=$(kv_address "$hurt")
	others=$(kv_status "[.nodes[].node | select(. != \"$hurt\")] | join(\",\")")
	kv-cluster down "$hurt"
	dd if=/dev/urandom of="cluster_data/$hurt/0000000000000001.log" bs=64 \
		count=1 seek=200 conv=notrunc status=none
	# Without the others nobody can fill it.
	kv-cluster down "${others%,*}"
	kv-cluster up "$hurt"
	run -0 cat "cluster_data/$hurt/kv-serve.log"
	assert_output --partial "'0000000000000001.log' is damaged"
	assert_output --partial "the store was moved to 'cluster_data/$hurt/damaged-1'"
	run kv-cluster status
	assert_line "$hurt: has damaged data: to be resynchronised"
	# It would say that there is nothing.
	run -69 kv-get -a "$address" --timeout 3 --stale-ok key1000
	assert_output --partial "'$hurt' has damaged data"
	kv-cluster up "${others%,*}"
	run -0 kv-get -a "$address" key1000
	assert_output 'value 1000'
	kv_await '.up == 3 and all(.nodes[]; .state == "ok")'
	run -0 kv-get -a "$address" --stale-ok --print-lag key1000
	assert_line --partial 'value 1000'
	eventually status_has '3 of 3 nodes up'
	refute_output --partial 'damaged'
}

@test "a node that may not write larger files gives way, and goes on when it may" {
	start_local_cluster
	kv-set k v
	full=$(kv_leader)
	pid=$(cat "cluster_data/$full/kv-serve.pid")
	# No file may grow beyond what the first has. The batch does not fit it.
	prlimit --fsize=1048576: --pid "$pid"
	seq 1 6000 | awk '{ printf "key%d\t%0300d\n", $1, $1 }' |
		kv-set --timeout 20 --bulk
	kv_await ".leader != null and .leader != \"$full\""
	[ "$(kv-get --count)" -eq 6001 ]
	eventually status_has "$full: no room"
	assert_line "$full: no room on its disk"
	eventually grep -q 'File too large' "cluster_data/$full/kv-serve.log"
	# A follower by now, without whose disk the others go on.
	kv-set k w
	prlimit --fsize=unlimited: --pid "$pid"
	await_applied
	run -0 kv-get -a "$(kv_address "$full")" --stale-ok --count
	assert_output 6001
}

# bats test_tags=quick
@test "KV_ADDR names the cluster where there is none in the directory" {
	start_local_cluster --nodes 1
	mkdir elsewhere
	run -0 env -C elsewhere kv-cluster status
	assert_line --regexp '^n1 .* leader '
	run -1 env -C elsewhere kv-cluster stop
	assert_output --partial "none in 'cluster_data': specify its directory with -d"
	KV_ADDR='' run -1 env -C elsewhere kv-cluster restart
	assert_output --partial "create one with 'kv-cluster start'"
	KV_ADDR=127.0.0.1:1 run -69 kv-cluster status -t 1
	mkdir elsewhere/cluster_data
	run -0 env -C elsewhere kv-cluster status
}

@test "nodes join and leave while the cluster works" {
	start_local_cluster
	numbers 2000 | kv-set --bulk
	run -0 kv-cluster add "n4=127.0.0.1:$((port + 3))"
	assert_output 'n4 added'
	run -0 kv-get -a "127.0.0.1:$((port + 3))" --stale-ok --count
	assert_output 2000
	gone=$(kv_follower)
	run -0 kv-cluster remove "$gone"
	assert_output "$gone removed"
	[ "$(kv_status '.nodes | length')" -eq 3 ]
	kv-cluster down "$(kv_leader)"
	kv-set -a "$(kv_status '[.nodes[].address] | join(",")')" after change
}

@test "a rolling restart never loses the quorum" {
	kv_setup
	(
		n=0
		while [ ! -e stop ]; do
			kv-set --timeout 10 "k$n" "$n" || exit
			n=$((n + 1))
		done
		echo "$n" >written
	) 3>&- &
	writer=$!
	run -0 kv-cluster restart
	assert_line 'n1 restarted'
	assert_line 'n2 restarted'
	assert_line 'n3 restarted'
	touch stop
	reap "$writer"
	[ "$(kv-get --count --prefix k)" -eq "$(cat written)" ]
}

@test "everything survives the kill of all nodes at once" {
	start_local_cluster
	numbers 500 | kv-set --bulk
	for node in n1 n2 n3; do
		kv-cluster down "$node"
	done
	run -0 kv-cluster start
	[ "$(kv-get --count)" -eq 500 ]
}

@test "a batch is whole on every node" {
	start_local_cluster
	kv-set --bulk <<-'EOF'
		a	1
		b	2
		c	3
	EOF
	await_applied
	for i in 0 1 2; do
		run -0 kv-get -a "127.0.0.1:$((port + i))" --stale-ok --prefix ''
		assert_output $'a\t1\nb\t2\nc\t3'
	done
}

@test "what kv-cluster is not made for it refuses" {
	run -2 kv-cluster
	run -2 kv-cluster --frobnicate
	assert_output --partial "unrecognized option '--frobnicate'"
	refute_output --partial 'missing command'
	run -2 kv-cluster dance
	assert_output --partial "unknown command 'dance'"
	run -2 kv-cluster down
	run -2 kv-cluster start --mode sideways
	run -2 kv-cluster status --nodes 3
	run -2 kv-cluster status --json --watch
	run -2 kv-cluster start -a localhost:1
	run -1 kv-cluster status
	assert_output --partial 'no cluster'
	mkdir other
	touch other/file
	run -2 kv-cluster start -d other
	assert_output --partial "not a cluster directory"
	run -69 kv-cluster status -a 127.0.0.1:"$port"
}

@test "a kv-serve that cannot be run is named" {
	mkdir bin
	cp "$(command -v kv-cluster)" bin/
	echo '#!/no/such/interpreter' >bin/kv-serve
	chmod +x bin/kv-serve
	run -74 --separate-stderr bin/kv-cluster start
	[[ $stderr == *"cannot run"*"bin/kv-serve"* ]]
}

@test "orders that make no sense are refused and change nothing" {
	kv_setup
	run -2 kv-cluster down n9
	assert_output --partial 'its nodes are: n1, n2, n3'
	run -2 kv-cluster partition n1/n2
	assert_output --partial "'n3' is in no group"
	run -2 kv-cluster partition n1,n1/n2,n3
	run -2 kv-cluster transfer n9
	run -1 kv-cluster remove "$(kv_leader)"
	run -2 kv-cluster add n5
	kv-cluster down n1
	run -1 kv-cluster down n1
	run -69 kv-cluster restart
	[ "$(kv_status '.nodes | length')" -eq 3 ]
}

@test "status tells a paused node from a dead one" {
	kv_setup
	kv-cluster down n1
	run kv-cluster status # another leader may yet have to be found
	assert_line --regexp '^n1 +[^ ]+ +- +down '
	kv-cluster down n2 --pause
	run -69 kv-cluster status
	assert_line --regexp '^n2 +[^ ]+ +- +silent '
	assert_line --partial 'no quorum'
}

@test "a restart that times out says that there is no quorum" {
	kv_setup
	kv-cluster down n2 --pause
	kv-cluster down n3 --pause
	kv_await '.quorum == false'
	run -75 kv-cluster restart -t 5 n1
	assert_output --partial "'n1' has not caught up after 5 seconds (the cluster has no quorum)"
}

@test "status exits 69 without a quorum" {
	kv_setup
	eventually kv-cluster status
	kv-cluster down n1
	kv-cluster down n2
	kv_await '.quorum == false' # a leader believes in it for a moment
	run -69 kv-cluster status
	assert_line --partial 'no quorum; 1 of 3 nodes up'
	run -69 --separate-stderr kv-cluster status --json
	jq -en 'input | .quorum == false and .up == 1' <<<"$output"
}

@test "another cluster on the ports is not taken for one's own" {
	start_local_cluster
	mine=$KV_ADDR
	kv-set whose first
	# No second one is made there ...
	run -2 kv-cluster start -d second --port "$port"
	assert_output --partial "port $port is not available"
	[ ! -e second ]
	# ... and one that was made when they were free sees strangers.
	mkdir second
	cp cluster_data/{cluster,nodes,secret} second/
	run -74 kv-cluster start -d second
	assert_output --partial 'Address already in use'
	run -69 kv-cluster status -d second
	assert_line --regexp '^n1 +[^ ]+ +- +other '
	run -69 kv-cluster remove n2 -d second
	run -69 kv-cluster partition n1/n2,n3 -d second
	run -0 kv-cluster stop -d second
	assert_line 'n1 was not running'
	eventually status_has '3 of 3 nodes up'
	[ "$(kv-get -a "$mine" whose)" = first ]
}

@test "start does not ignore a port or a number that an old cluster has not" {
	start_local_cluster
	run -0 kv-cluster start --port "$port" --nodes 3
	run -2 kv-cluster start --port $((port + 3))
	assert_output --partial "was created with 3 nodes starting at 127.0.0.1:$port,"
	run -2 kv-cluster start --nodes 5
	eventually kv-cluster status
}

@test "a transaction through any node may ask about the connection" {
	kv_setup
	for node in "$(kv_leader)" "$(kv_follower)"; do
		at=$(kv_address "$node")
		printf '%s\r\n' MULTI PING 'ECHO x' 'SELECT 0' 'SET k 1' \
			'CLIENT ID' 'COMMAND COUNT' 'WAIT 0 0' READONLY \
			'HELLO 2' 'GET k' EXEC PING |
			"$tests/socket" talk "$at" | tr -d '\r' >answer
		[ "$(grep -c QUEUED answer)" -eq 10 ]
		refute [ "$(grep -c '^-' answer)" -ne 0 ]
		grep -A 5 '^\*10' answer | tr '\n' ' ' |
			grep -q '^\*10 +PONG \$1 x +OK +OK'
		[ "$(tail -n 3 answer | tr '\n' ' ')" = '$1 1 +PONG ' ]
		# The other version would begin in the middle of a reply.
		printf '%s\r\n' MULTI 'HELLO 3' 'SET k 2' EXEC |
			"$tests/socket" talk "$at" >answer
		grep -q 'not allowed inside a transaction' answer
		[ "$(kv-get k)" = 1 ]
	done
}

@test "a dump is the way into a cluster and back, deadlines included" {
	numbers 3000 | kv-set -d alone --bulk
	kv-set -d alone --ttl 1000 short 1
	kv-get -d alone --dump >dump
	kv_setup
	kv-set -a "$(kv_address "$(kv_follower)")" --bulk dump
	kv-get --dump | cmp - dump
	kv-get --dump | kv-set -d again --bulk
	kv-get -d again --dump | cmp - dump
}
