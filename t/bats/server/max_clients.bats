# max_clients.bats - a connection past --max-clients gets an error in its own
# protocol.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	"$tests/certificate" ca
	"$tests/certificate" server ca IP:127.0.0.1
	export KV_CA=$PWD/ca.pem
	full=$'-ERR max number of clients reached\r'
}

# start_full [OPTION...] - a server whose only client is the descriptor $held.
start_full() {
	start_server --max-clients 1 --tls-cert server.pem --tls-key server.key "$@"
	exec {held}<>"/dev/tcp/127.0.0.1/$port"
	[ "$(info connections)" -eq 1 ]
}

info() {
	local line

	echo '{"op":"info"}' >&"$held"
	read -r -t 60 line <&"$held"
	jq -r ".info.$1" <<<"$line"
}

@test "each protocol gets its own error, with and without TLS" {
	start_full
	for KV_ADDR in "$KV_ADDR" "127.0.0.1:$port" "tls:127.0.0.1:$port"; do
		[ "$(talk $'*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r')" = "$full" ]
		[ "$(talk '' 'GET k')" = "$full" ]
		[ "$(talk '{"op":"set","key":"k","value":"v"}' | jq -r .error)" = UNAVAILABLE ]
		run -0 talk 'GET /metrics HTTP/1.1' ''
		assert_line --index 0 $'HTTP/1.1 503 Service Unavailable\r'
		assert_line --partial 'too many connections'
		run -0 talk 'HEAD /livez HTTP/1.1' ''
		assert_line $'Connection: close\r'
		refute_line --partial 'too many connections'
	done
	[ "$(info keys)" -eq 0 ]
	[ "$(info connections_refused)" -eq 15 ]
}

@test "real clients report the cause" {
	start_full
	(umask 077 && echo 0123456789abcdef0123456789abcdef >token)
	KV_TOKEN_FILE=token run -69 kv-get -a "127.0.0.1:$port" k
	assert_output --partial 'too many connections'
	refute_output --partial 'token'
	run redis-cli -p "$port" ping
	assert_output --partial 'ERR max number of clients reached'
	run redis-cli --tls --cacert ca.pem -p "$port" ping
	assert_output --partial 'ERR max number of clients reached'
	for address in "127.0.0.1:$port" "tls:127.0.0.1:$port"; do
		run -69 kv-set -a "$address" -t 3 k v
		assert_output --partial 'too many connections'
	done
}

@test "a client that sends nothing gets the error in JSON" {
	start_full
	[ "$(talk </dev/null | jq -r .error)" = UNAVAILABLE ]
	exec {silent}<>"/dev/tcp/127.0.0.1/$port"
	[ "$(timeout 60 jq -r .error <&"$silent")" = UNAVAILABLE ]
}

@test "a handshake that is left half-done is closed" {
	start_full
	exec {half}<>"/dev/tcp/127.0.0.1/$port"
	printf '\026\003\001\002\000' >&"$half"
	run -0 timeout 60 cat <&"$half"
	assert_output ''
}

sockets() {
	find "/proc/$server/fd" -lname 'socket:*' 2>/dev/null | wc -l
}

has_refused() {
	[ "$(info connections_refused)" -eq "$1" ]
}

@test "refused connections hold few descriptors and are no clients" {
	for threads in 1 2; do
		start_full --threads $threads
		before=$(sockets)
		for _ in $(seq 300); do
			exec {silent}<>"/dev/tcp/127.0.0.1/$port"
		done
		eventually has_refused 300
		# The last one is counted just before the oldest is closed.
		[ "$(sockets)" -le $((before + 128 + 1)) ]
		[ "$(info connections)" -eq 1 ]
		[ "$(talk PING)" = "$full" ]
		exec {held}>&-
		set_deadline
		until [ "$(talk PING)" = $'+PONG\r' ]; do check_deadline; done
		stop_server
	done
}

@test "a burst of Redis clients gets RESP errors, whether read yet or not" {
	local fds=() fd line

	start_full
	kill -STOP "$server"
	for _ in $(seq 200); do
		exec {fd}<>"/dev/tcp/127.0.0.1/$port"
		printf 'PING\r\n' >&"$fd"
		fds+=("$fd")
	done
	kill -CONT "$server"
	for fd in "${fds[@]}"; do
		IFS= read -r -t 60 line <&"$fd"
		[ "$line" = "$full" ]
	done
}

@test "an HTTP client on another machine is refused in HTTP" {
	need_own_network
	cat >script <<-'EOT'
		ip link set lo up
		ip address add 10.0.0.1/24 dev lo
		ip address add 10.0.0.2/24 dev lo
		kv-serve -b -d far --host 10.0.0.1 --port 7000 3>&-
		printf 'GET /livez HTTP/1.1\r\n\r\n' | nc -N -s 10.0.0.2 10.0.0.1 7000
		kill "$(cat far/kv-serve.pid)"
		flock far/lock true
	EOT
	run -0 unshare "$own_network" bash script
	assert_line $'HTTP/1.1 403 Forbidden\r'
}
