# network.bash - hosts joined by links with a delay, a rate and loss.
#
#	start_network 4          hosts 1 to 4, at 192.0.2.1 and so on
#	start_nodes 3            a cluster of n1 to n3, on hosts 1 to 3
#	shape 80 100 1           80 ms round trip, 100 Mbit/s, 1 % loss
#	on 4 kv-set a b
#
# Each pair of hosts has its own link, and no packet can leave them.

start_network() {
	local host

	{ unshare -n true && [ -w /dev/net/tun ]; } 2>/dev/null ||
		skip 'needs root, network namespaces and /dev/net/tun'
	mkfifo wire.in wire.out
	setpriv --pdeathsig KILL "$BUILD/t/wire" "$1" <wire.in >wire.out 3>&- &
	servers+=($!)
	exec {wire_in}>wire.in {wire_out}<wire.out
	read -r -u "$wire_out" -a namespaces
	hosts=$(seq "$1")
	for host in $hosts; do
		on "$host" ip -batch - <<-END
			link set lo up
			address add 192.0.2.$host/32 dev wire
			link set wire txqueuelen 10000 up
			route add 192.0.2.0/24 dev wire congctl cubic
		END
	done
}

# on HOST COMMAND...
on() {
	nsenter --net="${namespaces[$1 - 1]}" "${@:2}"
}

# each_link HOST COMMAND [ARGUMENT...] - sends a command to wire.c for both
# directions of that host's links, or of all links if HOST is empty.
each_link() {
	local from to answer

	for from in $hosts; do
		for to in $hosts; do
			[[ -z $1 || $1 == "$from" || $1 == "$to" ]] || continue
			echo "$2 $from $to ${*:3}" >&"$wire_in"
			read -r -u "$wire_out" answer || return
			echo "$answer"
		done
	done
}

# shape ROUND_TRIP_MS MBIT LOSS_PERCENT [HOST] - of all links, or those of a host.
shape() {
	each_link "${4:-}" link "$(($1 * 5))e-1" "$2" "$3" >/dev/null
}

# lose_large_packets HOST - of those that it sends, as in an MTU black hole.
lose_large_packets() {
	local to

	for to in $hosts; do
		echo "mtu $1 $to 1400" >&"$wire_in"
		read -r -u "$wire_out"
	done
}

# text BYTES - that do not compress.
text() {
	head -c "$1" /dev/urandom | base64 -w 0 | head -c "$1"
}

# bytes_carried [HOST], packets_dropped [HOST] - so far, in both directions.
bytes_carried() {
	each_link "${1:-}" count | awk '{ n += $1 } END { printf "%.0f\n", n }'
}

packets_dropped() {
	each_link "${1:-}" count | awk '{ n += $2 } END { printf "%.0f\n", n }'
}

# start_member N [OPTION...] - its process ID is then member_pids[N].
start_member() {
	setpriv --pdeathsig KILL nsenter --net="${namespaces[$1 - 1]}" \
		kv-serve -d "n$1" --node "n$1" --members "$members" \
		--secret-file conf/secret --users conf/users \
		--tls-cert "conf/n$1/server.pem" --tls-key "conf/n$1/server.key" \
		"${@:2}" 2>>"n$1.log" 3>&- &
	servers+=($!)
	# shellcheck disable=SC2034 # for the caller
	member_pids[$1]=$!
}

# forget HOST - as a firewall may, drops the packets of its open connections.
forget() {
	local port

	for port in $(on "$1" ss -Htn state established | awk '{ sub(/.*:/, "", $3); print $3 }'); do
		each_link "$1" forget "$port" >/dev/null
	done
}

# start_nodes N [OPTION...] - with TLS and users, as in a deployment. Clients
# reach the cluster through KV_ADDR, on any host.
start_nodes() {
	local n

	members=$(seq "$1" | sed 's/.*/n&=192.0.2.&:7400/' | paste -s -d ,)
	# shellcheck disable=SC2086 # a word for each member
	kv-cluster init -d conf ${members//,/ } >/dev/null
	export KV_ADDR=${members//n?=/tls:} KV_CA=$PWD/conf/ca.pem \
		KV_TOKEN_FILE=$PWD/conf/admin.token
	for n in $(seq "$1"); do
		start_member "$n" "${@:2}"
	done
	eventually on 1 kv-set started yes
	for n in $(seq "$1"); do
		eventually kv-get -a "unix:n$n/kv.sock" --stale-ok started
	done
}
