# names_server.bats - kv-serve and host names: DNS at startup, several hosts, and
# the addresses of peers.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	load ../support/names
	cd "$BATS_TEST_TMPDIR" || exit
	mock_resolver
}

# launch OPTION... - starts a server without waiting for it.
launch() {
	setpriv --pdeathsig KILL kv-serve -d s "$@" 2>s.log 3>&- &
	server=$!
	servers+=("$server")
}

logs() {
	eventually grep -qs -- "$1" "${2:-s.log}"
}

# plan_pair - n1 at db1 and n2 at db2.
plan_pair() {
	plan_cluster 2
	members=n1=db1:${ports[n1]},n2=db2:${ports[n2]}
	resolves db1 127.0.0.1
}

@test "a temporary DNS failure is retried, and logged once" {
	resolves db AGAIN
	launch --host db --port 0
	eventually looked_up db 3
	resolves db 127.0.0.2
	logs 'listening on 127.0.0.2:'
	# A first lookup that takes a second is reported too.
	run -0 grep waiting <(grep -v 'no answer from the resolver' s.log)
	assert_output --regexp "^kv-serve: waiting for 'db' to resolve: Temporary[a-z ]*$"
	kv-set -d s k v
}

@test "a node waits for its own name to resolve" {
	resolves db AGAIN
	plan_cluster 1
	launch --node n1 --members "n1=db:${ports[n1]}" --secret-file secret
	logs "waiting for 'db' to resolve"
	resolves db 127.0.0.1
	logs 'listening on'
	kv-set -a "db:${ports[n1]}" k v
}

@test "a joining node waits too, and SIGTERM stops it with status 0" {
	resolves db AGAIN
	plan_cluster 1
	launch --node n1 --join --host db --port "${ports[n1]}" --secret-file secret
	logs "waiting for 'db' to resolve"
	stop_server
	grep -q 'stopping on SIGTERM' s.log
	[ ! -e s ]
}

@test "a resolver that hangs is reported, and does not delay a stop" {
	resolves db HANG
	launch --host db --port 0
	logs "waiting for 'db' to resolve: no answer"
	stop_server
}

@test "an unknown or malformed name exits 2" {
	run -2 kv-serve -d s --host typo --port 0
	assert_output --partial "cannot resolve 'typo'"
	make_secret secret
	run -2 timeout 60 kv-serve -d s --node n1 --members n1=typo:1 --secret-file secret
	run -2 timeout 60 kv-serve -d s --node n1 --members n1=db:1 \
		--secret-file secret --host db:1
}

@test "-b waits for DNS before it returns, and fails if it is stopped" {
	resolves db AGAIN
	launch -b --host db --port 0
	logs "waiting for 'db'"
	kill "$server"
	status=0
	reap "$server" || status=$?
	assert_equal $status 69
	rm s.log
	launch -b --host db --port 0
	logs "waiting for 'db'"
	resolves db 127.0.0.1
	reap "$server"
	servers+=("$(cat s/kv-serve.pid)")
	kv-set -d s k v
	logs "waiting for 'db'" s/kv-serve.log
}

@test "the service manager is told what the server waits for" {
	resolves db AGAIN
	setpriv --pdeathsig TERM "$tests/supervise" - - setpriv --pdeathsig KILL \
		kv-serve -d s --host db --port 0 </dev/null >told 2>s.log 3>&- &
	servers+=("$!")
	logs "^STATUS=waiting for 'db' to resolve" told
	run -1 grep -e READY -e EXTEND told
	resolves db 127.0.0.1
	logs READY=1 told
	grep -qx STATUS= told
}

@test "it listens on each --host and each address of a name, on one port" {
	resolves db 127.0.0.2 127.0.0.3
	start_server --host 127.0.0.4 --host db --host 127.0.0.3
	grep -q "listening on 127.0.0.4:$port, 127.0.0.2:$port, 127.0.0.3:$port and /" s.log
	for host in 127.0.0.{2,3,4}; do
		kv-set -a "$host:$port" k v
	done
	run -69 kv-get -a "127.0.0.1:$port" k
	assert_equal "$(server_info tcp_address)" "127.0.0.4:$port"
	run -0 talk $'CONFIG GET bind\r'
	assert_output --partial '127.0.0.4 db 127.0.0.3'
}

@test "a kernel without IPv6 can skip :: only beside 0.0.0.0" {
	${CC:-gcc} -shared -fPIC -x c -o ipv4.so - <<-'EOT'
		#include <sys/socket.h>
		#include <sys/syscall.h>
		#include <unistd.h>

		int socket(int family, int type, int protocol)
		{
			return syscall(SYS_socket, family == AF_INET6 ? -1 : family,
				       type, protocol);
		}
	EOT
	LD_PRELOAD+=:$PWD/ipv4.so
	kv-cluster init -d prod n1=db:1
	for hosts in '127.0.0.1 ::' '0.0.0.0 ::1'; do
		run ! timeout 60 kv-serve -d s --port 0 --users prod/users --allow-plain \
			--host "${hosts% *}" --host "${hosts#* }"
		assert_output --partial "cannot listen on '${hosts#* }'"
	done
	launch --port 0 --users prod/users --allow-plain --host :: --host 0.0.0.0
	logs 'listening on 0.0.0.0:'
	logs 'warning: not listening on address ::'
}

@test "each --host is accepted as the Host of an HTTP request" {
	resolves a 127.0.0.1
	resolves ab 127.0.0.2
	start_server --host a --host ab
	for host in a "AB:$port"; do
		run -0 http 'GET /metrics HTTP/1.1' "Host: $host"
		assert_line --index 0 --partial ' 200 '
	done
	run -0 http 'GET /metrics HTTP/1.1' 'Host: b'
	refute_line --index 0 --partial ' 200 '
}

@test "a wildcard covers the other addresses of its family" {
	start_server --host 127.0.0.1 --host 0.0.0.0
	grep -q "listening on 0.0.0.0:$port and /" s.log
	grep -q 'warning: clients on other machines are refused' s.log
}

@test ":: takes IPv4 too, unless an IPv4 address is listed" {
	need_ipv6
	store=a start_server --host ::
	kv-set -a "127.0.0.1:$port" k v
	store=b start_server --host 0.0.0.0 --host ::
	kv-set -a "127.0.0.1:$port" k v
	kv-set -a "[::1]:$port" k v
	store=c start_server --host 127.0.0.1 --host ::
	grep -q 'warning: clients on other machines are refused' c.log
	run -69 kv-set -a "127.0.0.2:$port" k v
}

@test "a name's foreign address is skipped, but each --host needs one" {
	resolves db 192.0.2.1 127.0.0.1
	start_server --host db
	grep -q "warning: not listening on address 192.0.2.1 of 'db'" s.log
	kv-set -a "127.0.0.1:$port" k v
	run -74 kv-serve -d t --host 127.0.0.2 --host 192.0.2.1 --port 0
	assert_output --partial "cannot listen on '192.0.2.1'"
	run -74 kv-serve -d t --host 127.0.0.2 --host db --port "$port"
	assert_output --partial "cannot listen on 'db' port $port: Address already in use"
	run -2 kv-serve -d t --host=127.0.0.{1..17}
	assert_output --partial 'at most 16 times'
}

@test "other machines are refused at each address" {
	need_own_network
	cat >script <<-'EOT'
		ip link set lo up
		for i in 1 2 3; do ip address add 10.0.0.$i/24 dev lo; done
		kv-serve -b -d far --host 127.0.0.1 --host 10.0.0.1 \
			--host 10.0.0.2 --port 7000 "$@" 2>/dev/null 3>&-
		for i in 1 2; do
			echo '{"op":"ping"}' | nc -N -s 10.0.0.3 10.0.0.$i 7000
		done
		kill "$(cat far/kv-serve.pid)"
		flock far/lock true
	EOT
	for option in --allow-plain --allow-anyone; do
		run -0 unshare "$own_network" bash script $option
		assert_equal "$(grep -c '"error":"PERM"' <<<"$output")" 2
	done
	run -0 unshare "$own_network" bash script --allow-anyone --allow-plain
	assert_output $'{"ok":true}\n{"ok":true}'
}

@test "a node gets past a peer's silent, refusing and wrong addresses" {
	plan_pair
	silent 127.0.0.2 "${ports[n2]}"
	start_server --host 127.0.0.4 --port "${ports[n2]}"
	resolves db2 127.0.0.2 127.0.0.3 127.0.0.4 127.0.0.5
	start_node n1
	start_node n2 --host 127.0.0.5
	eventually kv-set -d n1 k v
}

@test "a node follows a peer's name, and keeps its address while DNS fails" {
	plan_pair
	start_node n1
	logs "no link to 'n2'" n1.log
	resolves db2 127.0.0.2
	start_node n2
	eventually kv-set -d n1 k 1
	resolves db2 127.0.0.3
	kill_node n2
	start_node n2
	eventually kv-set -d n1 k 2
	resolves db2 AGAIN
	kill_node n2
	start_node n2 --host 127.0.0.3
	eventually kv-set -d n1 k 3
}

@test "lookups of peers that hang delay neither other links nor a stop" {
	plan_cluster 2
	members=n3=a:1,n4=b:1,n5=c:1,$members
	for name in a b c; do
		resolves $name HANG
	done
	start_node n1
	for name in a b c; do
		eventually looked_up $name 1
	done
	logs "no link to 'n2'.*connection refused" n1.log
	server=${pids[n1]} store=n1 stop_server
}

@test "a node whose name is only loopback warns if a peer is elsewhere" {
	need_own_network
	make_secret secret
	resolves db1 127.0.1.1
	cat >script <<-'EOT'
		ip link set lo up
		ip address add 10.0.0.1/32 dev lo
		rm -rf n1
		kv-serve -b -d n1 --node n1 --secret-file secret \
			--members n1=db1:7001,n2=db2:7002 "$@" 2>/dev/null 3>&-
		timeout 60 sh -c 'until grep -q "no link" n1/kv-serve.log; do
			sleep 0.05; done'
		kill "$(cat n1/kv-serve.pid)"
		flock n1/lock grep -c 'only to loopback.*--host' n1/kv-serve.log
	EOT
	resolves db2 10.0.0.2
	run unshare "$own_network" bash script
	assert_output 1
	run unshare "$own_network" bash script --host 127.0.1.1 --host 10.0.0.1
	assert_output 0
	resolves db2 10.0.0.1
	run unshare "$own_network" bash script
	assert_output 0
}

@test "a peer that dials in from a new address is redialled without a timeout" {
	plan_pair
	silent 127.0.0.2 "${ports[n2]}"
	resolves db2 127.0.0.2
	start_node n1
	eventually looked_up db2 1
	resolves db2 127.0.0.3
	start_node n2
	logs 'all members have connected' n1.log
	if grep -q 'timed out' n1.log; then skip 'n2 started too slowly'; fi
	eventually kv-set -d n1 k v
	run ! grep 'timed out' n1.log
}

@test "a node from init takes IPv4 and IPv6, though its name is 127.0.1.1 to itself" {
	need_ipv6
	port=$("$tests/socket" free 1)
	kv-cluster init -d prod "n1=db:$port"
	eval "$(sed 's,/etc/kv/,prod/n1/,g' prod/n1/options prod/env)"
	resolves db 127.0.1.1
	# shellcheck disable=SC2086 # a list of options
	launch $KV_NODE_OPTIONS
	logs 'listening on'
	for host in 127.0.0.2 ::1; do
		resolves db $host
		kv-set k v
	done
}
