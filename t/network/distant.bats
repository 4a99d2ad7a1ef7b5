#!/usr/bin/env bats
# Slow is not dead: default options on long links.

setup() {
	load ../bats/support/helper
	load network
	cd "$BATS_TEST_TMPDIR" || exit
	start_network 4
}

clean_up() {
	touch enough
}

use_from_afar() {
	shape 300 10 0
	on 4 kv-set colour blue
	run -0 on 4 kv-get colour
	assert_output blue
	run -0 on 4 kv-search blue
	assert_output --partial colour
	on 4 kv-del colour
	run -0 on 4 kv-cluster status
	assert_output --partial '3 of 3'
	on 4 kv-stat
}

@test "the tools work on a Raft cluster at 300 ms" {
	start_nodes 3
	use_from_afar
}

@test "the tools work on a masterless cluster at 300 ms" {
	start_nodes 3 --mode masterless
	use_from_afar
}

@test "a distant client keeps a lease of twelve round trips" {
	start_nodes 3
	shape 250 100 0 4
	on 4 kv-lock --ttl 3 deploy sleep 4
}

@test "no write through a distant follower fails when the leader is stopped" {
	start_nodes 3
	on 1 kv-cluster transfer n1
	shape 200 100 0 3
	{
		echo "auth $(<conf/admin.token)"
		until [ -e enough ]; do
			echo "set k$((++i)) 1"
			sleep 0.02
		done
	} 3>&- | socat -t 60 - UNIX:n3/kv.sock >replies 3>&- &
	eventually kv-get -d n2 k50
	kill "${member_pids[1]:?}"
	reap "${member_pids[1]}"
	touch enough
	wait $!
	run -1 grep -v '^+OK' replies
}

# Skips the lines from the coprocess up to that one.
receive_line() {
	local line=

	while [ "$line" != "$1"$'\r' ]; do
		read -r -t 60 -u "${COPROC[0]}" line
	done
}

@test "WAIT and client tracking work through a follower at 300 ms" {
	local follower=1

	start_nodes 3
	[ "$(on 1 kv-cluster status --json | jq -r .leader)" != n1 ] || follower=2
	shape 300 10 0
	coproc socat - "UNIX:n$follower/kv.sock" 3>&-
	printf '%s\r\n' "auth $(<conf/admin.token)" 'set colour red' 'wait 2 0' >&"${COPROC[1]}"
	receive_line :2
	printf '%s\r\n' 'hello 3' 'client tracking on' 'get colour' >&"${COPROC[1]}"
	receive_line red
	on 4 kv-set colour blue
	receive_line colour
}

# Each node is asked for pages in advance.
read_pages_from_afar() {
	local node

	seq -f 'k%06g' 12000 | awk '{ printf "%s\t%0300d\n", $1, NR }' | on 1 kv-set --bulk
	on 1 kv-get -d n1 --prefix '' --json | jq -c 'del(.version)' >near
	on 1 kv-ls -d n1 >listed
	shape 20 1000 0 4
	for node in ${KV_ADDR//,/ }; do
		on 4 kv-get -a "$node" --prefix '' --json | jq -c 'del(.version)' | cmp - near
		on 4 kv-ls -a "$node" | cmp - listed
	done
}

@test "a distant client gets each page once, also when it meets a collection" {
	start_nodes 3
	echo '{"key":"k009000h","type":"hash","value":{"f":"1"}}' | on 1 kv-set -b -j
	read_pages_from_afar
}

# bats test_tags=full
@test "a server with small buffers makes no pages in advance" {
	start_nodes 3 --max-buffers 8M --max-line 6M
	read_pages_from_afar
	run -0 send_lines unix:n1/kv.sock "{\"op\":\"auth\",\"token\":\"$(<conf/admin.token)\"}" \
		'{"op":"scan","limit":1}' '{"op":"scan","cursor":"next"}'
	assert_line -n 2 --partial 'buffers are too short'
}

@test "a distant client gets each page of a masterless cluster once" {
	start_nodes 3 --mode masterless
	read_pages_from_afar
}

# start_proxy HOST TARGET - on port 7401.
start_proxy() {
	setpriv --pdeathsig KILL nsenter --net="${namespaces[$1 - 1]:?}" \
		socat TCP-LISTEN:7401,fork,nodelay "TCP:$2,nodelay" 3>&- &
	servers+=($!)
}

# bats test_tags=full
@test "a client behind a local proxy notices that the server is distant" {
	start_nodes 1
	start_proxy 1 192.0.2.4:7401
	start_proxy 4 192.0.2.1:7400
	KV_ADDR=tls:192.0.2.1:7401
	eventually on 1 kv-get started
	shape 150 10 0
	on 1 kv-cluster status
	on 1 kv-lock --ttl 4 deploy sleep 5
}
