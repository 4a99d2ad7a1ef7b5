# names_client.bats - clients and host names: several addresses, silent ones, and
# a resolver that does not answer.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/names
	cd "$BATS_TEST_TMPDIR" || exit
	mock_resolver
}

@test "every client gets past a silent and a refusing address of a name" {
	start_server
	silent 127.0.0.2 "$port"
	resolves db 127.0.0.2 127.0.0.3 127.0.0.1
	export KV_ADDR=db:$port
	kv-set k v
	run -0 kv-get k
	assert_output v
	kv-lock job true
	kv-del k
	kv-cluster status -a "$KV_ADDR" --json | jq -en 'input | .mode == "solo"'
}

@test "a client gets past an address of a name that accepts but does not answer" {
	local stopped
	store=stopped start_server --host 127.0.0.2 --port "$("$tests/socket" free 1)"
	stopped=$server
	kill -STOP "$stopped"
	start_server --port "$port"
	resolves db 127.0.0.2 127.0.0.1
	kv-set -a "db:$port" --timeout 20 k v
	assert_equal "$(kv-get k)" v
}

@test "kv-bench resolves once, and keeps to the address that answered" {
	start_server
	silent 127.0.0.2 "$port"
	resolves db 127.0.0.2 127.0.0.1
	resolves slow HANG
	run -0 kv-bench load -a "slow:$port,db:$port" -c 8 -n 80 --keys 10 --warmup 0
	assert_equal "$(sort lookups | paste -s)" $'db\tslow'
}

@test "a subscriber gets past a name that hangs and a silent address" {
	start_server
	silent 127.0.0.2 "$port"
	resolves db 127.0.0.2 127.0.0.1
	resolves slow HANG
	kv-watch -a "slow:$port,db:$port" --prefix '' >changes 3>&- &
	servers+=("$!")
	set_deadline
	until grep -q news changes; do
		check_deadline
		kv-set k news
	done
}

@test "the timeout ends a lookup that hangs" {
	resolves slow HANG
	run -69 timeout 60 kv-get -a slow:1 --timeout 0.2 k
	assert_output --partial "cannot connect to 'slow:1': name resolution timed out"
	run -69 timeout 60 kv-bench -a slow:1 --timeout 0.2
}

@test "names that hang or fail do not keep a client from the next server" {
	start_server
	resolves a HANG
	resolves b AGAIN
	timeout 60 kv-set -a "a:$port,b:$port,c:$port,127.0.0.1:$port" k v
	assert_equal "$(kv-get k)" v
}

@test "a slow lookup still counts after the other servers have failed" {
	start_server
	resolves a HANG
	kv-set -a "a:$port,b:$port" --timeout 60 k v 3>&- &
	local client=$!

	eventually looked_up b 1
	resolves a 127.0.0.1
	reap $client
	assert_equal "$(kv-get k)" v
}

@test "a server that failed is tried again while another is silent" {
	start_server
	silent 127.0.0.2 "$port"
	resolves a AGAIN
	kv-set -a "a:$port,127.0.0.2:$port" --timeout 60 k v 3>&- &
	local client=$!

	eventually looked_up a 2
	resolves a 127.0.0.1
	reap $client
	assert_equal "$(kv-get k)" v
}

@test "a certificate error is reported rather than another address's refusal" {
	"$tests/certificate" ca
	"$tests/certificate" server ca DNS:db
	start_server --tls-cert server.pem --tls-key server.key
	resolves db 127.0.0.2 127.0.0.1
	resolves other 127.0.0.1 127.0.0.2
	export KV_CA=$PWD/ca.pem
	kv-set -a "tls:db:$port" k v
	run -69 kv-get -a "tls:other:$port" k
	assert_output --partial certificate
}

@test "an address whose TLS handshake hangs does not take the timeout" {
	"$tests/certificate" ca
	"$tests/certificate" server ca DNS:db
	store=hung start_server --host 127.0.0.2 --port "$("$tests/socket" free 1)"
	kill -STOP "$server"
	start_server --port "$port" --tls-cert server.pem --tls-key server.key
	resolves db 127.0.0.2 127.0.0.1
	KV_CA=$PWD/ca.pem kv-set -a "tls:db:$port" k v
	assert_equal "$(kv-get k)" v
}

@test "a numeric address, localhost and a Unix socket start no thread" {
	! sanitized || skip 'the sanitizer starts threads'
	strace -o trace true || skip 'cannot trace here'
	start_server
	resolves localhost 127.0.0.1
	resolves db 127.0.0.1
	for address in "127.0.0.1:$port" "localhost:$port" "$KV_ADDR"; do
		strace -o trace kv-set -a "$address" k v
		run -1 grep ^clone trace
	done
	strace -o trace kv-set -a "db:$port" k v
	grep -q ^clone trace
}
