#!/usr/bin/env bats
# The tools as an operator runs them on one node: by its directory or socket,
# and without credentials for the others.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

clean_up() {
	[ ! -d local ] || kv-cluster stop -d local
}

# says STATUS PATTERN COMMAND...
says() {
	run "${@:3}"
	echo "$status: $output"
	[[ $status = "$1" && $output == *$2* ]]
}

# deploy MODE - three nodes with users. The certificate fits only "localhost".
deploy() {
	make_secret token
	echo "admin $(kv-serve --hash-token <token) rw: admin" >users
	openssl req -x509 -nodes -subj /CN=kv -addext subjectAltName=DNS:localhost \
		-newkey ed25519 -keyout key -out cert
	options=(--mode "$1" --users users --tls-cert cert --tls-key key)
	plan_cluster 3
	for node in n1 n2 n3; do
		start_node $node "${options[@]}"
	done
	for node in n1 n2 n3; do
		eventually says 0 '"failures_tolerated":1' kv-stat -d $node --json
	done
}

reports_the_others() {
	deploy "$1"
	for place in --dir=n1 --addr=unix:n1/kv.sock; do
		eventually says 0 '; quorum; 3 of 3 nodes up*n2, n3: as reported by n1*KV_TOKEN_FILE' kv-cluster status $place
		eventually says 0 'n3 *as reported by n1' kv-stat $place
	done
	kill_node n3
	eventually says 0 'cannot survive another failure*; quorum; 2 of 3 nodes up' kv-cluster status -d n1
	eventually says 1 'cannot survive another failure*n3 *down' kv-stat -d n1
	says 1 "the node in 'n3' is not running" kv-cluster status -d n3
	kill_node n2
	eventually says 69 'no quorum; 1 of 3 nodes up' kv-cluster status -d n1
	eventually says 1 'no quorum' kv-stat -d n1
}

# bats test_tags=quick
@test "Raft: a node reports on the others" {
	reports_the_others raft
}

@test "masterless: a node reports on the others" {
	reports_the_others masterless
}

@test "with a token, the others answer for themselves" {
	deploy raft
	export KV_TOKEN_FILE=token
	eventually says 0 '3 of 3 nodes up' kv-cluster status -d n1
	refute_output --partial reported
	eventually says 0 healthy kv-stat -d n1
	refute_output --partial reported
}

@test "one address suffices if the members' own cannot be used" {
	deploy raft
	export KV_TOKEN_FILE=token KV_CA=cert KV_ADDR=tls:localhost:${ports[n2]}
	eventually says 0 '3 of 3 nodes up*n1, n3: as reported by n2*certificate' kv-cluster status
	eventually says 0 'as reported by n2' kv-stat
	kv-cluster transfer n3
}

@test "a node that is cut off does not declare the cluster down" {
	deploy raft
	kill_node n1
	start_node n1 "${options[@]}" --allow-faults
	send_lines unix:n1/kv.sock '{"op":"cluster_cut","nodes":"n2,n3"}' | grep '"ok":true'
	eventually says 69 'n2 *unknown*quorum unknown' kv-cluster status -d n1
	eventually says 1 'n1: not in contact*n2: state unknown' kv-stat -d n1
	refute_output --partial 'cannot accept writes'
}

@test "from a node's directory, other machines are asked over TLS" {
	need_own_network
	unshare "$own_network" ip link add type veth || skip 'cannot create a veth pair'
	kv-cluster init -d etc n1=10.0.0.1:7000 n2=10.0.0.2:7000
	declare -f eventually kv_eventually _kv_fail >script
	cat >>script <<-'EOT'
		serve() {
			ip link set lo up
			ip address add "10.0.0.$1/24" dev "kv$1"
			ip link set "kv$1" up
			kv-serve -b -d "n$1" --node "n$1" \
				--members n1=10.0.0.1:7000,n2=10.0.0.2:7000 \
				--secret-file etc/secret --users etc/users \
				--tls-cert "etc/n$1/server.pem" --tls-key "etc/n$1/server.key"
		}
		shows() { "${@:2}" -d n1 | grep -E "$1"; }
		export -f serve
		trap 'kill -KILL $(cat n?/kv-serve.pid)' EXIT
		unshare -n bash -ec "ip link add kv2 type veth peer name kv1 netns $$; serve 2"
		serve 1
		eventually shows '^n2: as reported by n1' kv-cluster status
		kv-cluster transfer n1 -d n1
		. etc/env
		kv-cluster transfer n2 -d n1
		eventually shows '^n2 +10.0.0.2:7000 +[0-9]+ ' kv-cluster status
		eventually shows '^n2 +[a-z]+ +0 ' kv-stat
	EOT
	timeout 300 unshare "$own_network" bash -e script 3>&-
}

changes_members() {
	kv-cluster repair n3 -d n1
	kv-cluster repair n1 -d n1
	read -r "ports[n4]" < <("$tests/socket" free 1)
	spawn_node n4 --join --port "${ports[n4]}" --secret-file secret "${options[@]}"
	says 69 'n4: waiting' kv-cluster status -d n4
	says 1 'waiting to be added: name a member' kv-cluster add "n4=127.0.0.1:${ports[n4]}" -d n4
	kv-cluster add "n4=127.0.0.1:${ports[n4]}" -d n1
	eventually says 0 '4 of 4 nodes up' kv-cluster status -d n4
	kv-cluster update "n4=localhost:${ports[n4]}" -d n1
	kv-cluster remove n4 -d n1
	eventually says 0 '3 of 3 nodes up' kv-cluster status -d n1
}

@test "Raft: a follower's socket takes admin commands" {
	deploy raft
	kv-cluster transfer n1 -d n1
	kv-cluster transfer n2 -d n1
	changes_members
}

@test "masterless: a node's socket takes admin commands" {
	deploy masterless
	changes_members
}

@test "commands for local clusters refuse a node's directory" {
	start_cluster 1
	says 1 "one node's directory" kv-cluster stop -d n1
	says 1 "one node's directory" kv-cluster restart -d n1
	says 2 "one node's directory" kv-cluster start -p 0 -d n1
}

chooses_a_survivor() {
	export KV_DIR=local
	kv-cluster start -p 0 --mode "$1"
	kv-set key early
	[ "$1" != raft ] || kv-cluster transfer n1
	kv-cluster repair n3
	kv-cluster down n2
	kv-set key late
	kv-cluster stop
	cp -a local/n1 copy
	sums() { find local/n2 -name kv.raft -o -name kv.mark -o -name '0*.log' | sort | xargs cksum; }
	before=$(sums)
	says 1 "'local/n2' lacks writes that node" kv-serve --survivor -d local/n2
	assert_equal "$(sums)" "$before"
	says 0 "warning: 'local/n2' lacks writes" kv-serve --survivor --force -d local/n2
	says 0 "warning: 'copy' was copied" kv-serve --survivor -d copy
	run -0 kv-serve --survivor -d local/n3
	refute_output --partial warning
}

@test "Raft: --survivor refuses the stale node, not the repaired one" {
	chooses_a_survivor raft
}

@test "masterless: --survivor refuses the stale node, not the repaired one" {
	chooses_a_survivor masterless
}

# ranks_nodes MODE - n2 has more keys than n3, but older data.
ranks_nodes() {
	start_cluster 3 --mode "$1"
	[ "$1" != raft ] || kv-cluster transfer n1 -d n1
	kv-set -d n1 key early
	await_info n2 keys 2
	kill_node n2
	kv-del -d n1 key
	kill_node n3
	for node in n2 n3; do
		kv-serve --last-write -d $node >$node.last
	done
	cat n2.last n3.last | sort --check --unique --version-sort
	says 0 "compare 'kv-serve --last-write" kv-serve --survivor -d n2
	kv-serve --last-write -d n2 | diff n2.last -
	says 1 "not a node's directory" kv-serve --last-write -d .
	says 2 'takes only' kv-serve --last-write --survivor -d n3
	start_node n3 --mode "$1"
	await_leader n1
}

@test "Raft: --last-write ranks the nodes, and leaves them members" {
	ranks_nodes raft
}

@test "masterless: --last-write ranks the nodes, and leaves them members" {
	ranks_nodes masterless
}

@test "a node is down, not unknown, whatever its host is called" {
	load ../support/names
	mock_resolver
	plan_cluster 2
	members=${members/n2=127.0.0.1/n2=certificates}
	resolves certificates 127.0.0.1
	start_node n1 --allow-anyone
	says 69 'n2 * down ' kv-cluster status -d n1
}

@test "a reload warns of a secret that the other nodes would reject" {
	start_cluster 1
	make_secret secret.alt
	kill -HUP "${pids[n1]}"
	await_log n1 'reloaded the cluster secret'
	kv-set -d n1 reload finished
	run -1 grep 'previous secret' n1.log
	truncate -s 20 secret
	kill -HUP "${pids[n1]}"
	await_log n1 'previous secret cannot reconnect'
}
