# tls.bats - connections that are encrypted.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	"$tests/certificate" ca
	"$tests/certificate" server ca DNS:localhost,IP:127.0.0.1
	export KV_CA=$PWD/ca.pem
}

# start_encrypted [OPTION...] - clients find it through KV_ADDR, encrypted.
start_encrypted() {
	start_server --tls-cert server.pem --tls-key server.key "$@"
	export KV_ADDR=tls:127.0.0.1:$port
}

# await_log TEXT - until the server says so.
await_log() {
	eventually grep -q "$1" s.log
}

@test "every program works over TLS, by a number and by a name" {
	start_encrypted
	kv-set colour blue
	[ "$(kv-get colour)" = blue ]
	[ "$(kv-get -a "tls:localhost:$port" colour)" = blue ]
	numbers 1000 | kv-set --bulk
	[ "$(kv-get --count)" -eq 1001 ]
	kv-search --count value
	kv-del colour
	run -1 kv-get colour
	for protocol in json resp; do
		kv-bench load --protocol $protocol --clients 4 --pipeline 8 \
			--duration 0.2 --keys 100
	done
	[ "$(kv-get --count)" -gt 1000 ]
}

# bats test_tags=quick
@test "the same port takes connections that are not encrypted" {
	start_encrypted
	kv-set -a "127.0.0.1:$port" colour blue
	[ "$(kv-get colour)" = blue ]
}

@test "large values come through whole, in both directions" {
	start_encrypted
	head -c 40000000 /dev/urandom | base64 -w 0 >large
	kv-set --timeout 60 whole - <large
	kv-get --timeout 60 whole | cmp - large
}

@test "who reads late gets everything" {
	start_encrypted
	head -c 30000 /dev/zero | tr '\0' v | kv-set large -
	echo '{"op":"get","key":"large"}' >request
	"$tests/socket" flood "$KV_ADDR" 1 <request | xargs >counts
	read -r _ requests answers <counts
	[ "$requests" -gt 2000 ]
	[ "$answers" -eq "$requests" ]
}

# bats test_tags=quick
@test "a certificate for another name is refused" {
	"$tests/certificate" other ca DNS:db.example,IP:127.0.0.2
	start_server --tls-cert other.pem --tls-key other.key
	for host in 127.0.0.1 localhost; do
		run -69 kv-get -a "tls:$host:$port" colour
		assert_output --partial "does not match the host name '$host'"
	done
}

# bats test_tags=quick
@test "KV_CA may hold an intermediate CA, which vouches only for its own" {
	for name in middle other; do
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
			-nodes -subj /CN=$name -CA ca.pem -CAkey ca.key \
			-addext basicConstraints=critical,CA:TRUE \
			-keyout $name.key -out $name.pem 2>/dev/null
	done
	"$tests/certificate" server middle IP:127.0.0.1
	cat middle.pem >>server.pem
	start_encrypted
	kv-set colour blue
	[ "$(KV_CA=middle.pem kv-get colour)" = blue ]
	KV_CA=other.pem run -69 kv-get colour
	assert_output --partial 'not signed by a trusted CA'
	KV_CA=middle.pem run -69 kv-get -a "tls:localhost:$port" colour
	assert_output --partial 'does not match the host name'
}

@test "a certificate that has expired is refused" {
	"$tests/certificate" old ca IP:127.0.0.1 0
	start_server --tls-cert old.pem --tls-key old.key
	# For OpenSSL 4, it is still valid during its last second.
	eventually sh -c "[ \$(date +%s) -gt $(date +%s) ]"
	run -69 kv-get -a "tls:127.0.0.1:$port" colour
	assert_output --partial expired
	[ "$(server_info certificate_ends)" -le "$(date +%s)" ]
	grep -q "certificate in 'old.pem' has expired" "$store.log"
}

@test "an authority that is not trusted is refused, and KV_CA has to be one" {
	start_encrypted
	"$tests/certificate" stranger
	KV_CA=stranger.pem run -69 kv-get colour
	assert_output --partial KV_CA
	KV_CA='' run -69 kv-get colour
	assert_output --partial KV_CA
	KV_CA=nosuch run -74 kv-get colour
	assert_output --partial nosuch
	KV_CA=ca.key run -65 kv-get colour
	assert_output --partial ca.key
}

@test "a server without a certificate says so; one that says nothing is given up" {
	start_server
	run -69 kv-get -a "tls:127.0.0.1:$port" colour
	assert_output --partial -- --tls-cert
	read -r free < <("$tests/socket" free 1)
	nc -l 127.0.0.1 "$free" >/dev/null 3>&- &
	servers+=("$!")
	set_deadline
	until run -69 kv-get --timeout 0.5 -a "tls:127.0.0.1:$free" colour &&
		[[ $output != *refused* ]]; do check_deadline; done
	assert_output --partial 'is TLS enabled on the server'
}

# bats test_tags=quick
@test "tls: stands before all addresses or none" {
	run -2 kv-get -a tls:a:1,b:2 colour
	assert_output --partial "'b:2'"
	run -2 kv-get -a tls:a colour
}

@test "other machines have to encrypt, unless --allow-plain" {
	need_own_network
	"$tests/certificate" far ca IP:10.0.0.1
	cat >script <<-'EOT'
		ip link set lo up
		ip address add 10.0.0.1/24 dev lo
		ip address add 10.0.0.2/24 dev lo
		kv-serve -b -d far --host 10.0.0.1 --port 7000 --allow-anyone \
			--tls-cert far.pem --tls-key far.key "$@" 3>&-
		echo '{"op":"ping"}' | nc -N -s 10.0.0.2 10.0.0.1 7000
		echo '{"op":"ping"}' | KV_FROM=10.0.0.2 "$SOCKET" talk tls:10.0.0.1:7000
		kv-get -a 10.0.0.1:7000 --count
		kill "$(cat far/kv-serve.pid)"
		flock far/lock true
	EOT
	export SOCKET=$tests/socket
	run -0 unshare "$own_network" bash script
	assert_output --partial '"error":"PERM"'
	assert_output --partial -- --allow-plain
	assert_line '{"ok":true}'
	assert_line 0
	run -0 unshare "$own_network" bash script --allow-plain
	refute_output --partial PERM
}

@test "SIGHUP reads the certificate again; a bad file is logged and changes nothing" {
	start_encrypted
	kv-set colour blue
	cp server.pem before
	echo nonsense >server.pem
	kill -HUP "$server"
	await_log 'cannot reload the certificate'
	grep -q "'server.pem'" s.log
	[ "$(kv-get colour)" = blue ]
	# Another authority: who trusts the old one only is served no more.
	"$tests/certificate" next
	"$tests/certificate" server next IP:127.0.0.1
	kill -HUP "$server"
	await_log 'reloaded the certificate'
	run -69 kv-get colour
	[ "$(KV_CA=next.pem kv-get colour)" = blue ]
}

@test "a certificate that cannot be used ends the start: 65, or 77 if others can read the key" {
	chmod 604 server.key
	run -77 kv-serve -d s --port 0 --tls-cert server.pem --tls-key server.key
	assert_output --partial 'chmod 600'
	run -65 kv-serve -d s --port 0 --tls-cert server.pem --tls-key ca.key
	assert_output --partial ca.key
	run -65 kv-serve -d s --port 0 --tls-cert ca.key --tls-key ca.key
	openssl ec -in ca.key -aes128 -passout pass:secret -out locked.key 2>/dev/null
	run -65 kv-serve -d s --port 0 --tls-cert ca.pem --tls-key locked.key
	assert_output --partial 'encrypted with a passphrase'
	openssl pkey -in ca.key -aes256 -passout pass:secret -out locked.key
	run -65 kv-serve -d s --port 0 --tls-cert ca.pem --tls-key locked.key
	assert_output --partial 'encrypted with a passphrase'
	run -2 kv-serve -d s --port 0 --tls-cert server.pem
}

@test "a handshake that is left half-done ends like a request" {
	start_encrypted --stall-timeout 3
	# One that is done may be silent for ever.
	coproc quiet {
		openssl s_client -quiet -connect "127.0.0.1:$port" 2>log 3>&-
	}
	echo '{"op":"ping"}' >&"${quiet[1]}"
	read -r -t 60 answer <&"${quiet[0]}"
	exec {half}<>"/dev/tcp/127.0.0.1/$port" {begun}<>"/dev/tcp/127.0.0.1/$port"
	printf '\026\003\001\002\000' >&"$half"
	printf '\026' >&"$begun"
	cat <&"$half" >answer
	cat <&"$begun" >answer
	[ "$(server_info connections_timed_out)" -eq 2 ]
	echo '{"op":"ping"}' >&"${quiet[1]}"
	read -r -t 60 answer <&"${quiet[0]}"
	[ "$answer" = '{"ok":true}' ]
	kill "$quiet_PID"
}

@test "users give their tokens over TLS as well" {
	umask 077
	head -c 32 /dev/urandom | base64 >deploy.token
	echo "deploy $(kv-serve --hash-token <deploy.token) rw:app:" >users
	start_encrypted --users users
	run -77 kv-get app:1
	export KV_TOKEN_FILE=deploy.token
	kv-set app:1 1
	[ "$(kv-get app:1)" = 1 ]
	run -77 kv-get other
}

@test "kv-cluster asks all nodes over TLS if the first was" {
	load ../support/cluster
	plan_cluster 2
	for name in n1 n2; do
		start_node $name --tls-cert server.pem --tls-key server.key
	done
	export KV_ADDR=tls:127.0.0.1:${ports[n1]},tls:127.0.0.1:${ports[n2]}
	kv-set colour blue
	[ "$(kv-get colour)" = blue ]
	# A node has only half a second to answer.
	set_deadline
	until kv-cluster status -a "tls:127.0.0.1:${ports[n1]}" >table &&
		grep -q '2 of 2 nodes up' table; do check_deadline; done
	grep -q "^n2 *tls:127.0.0.1:${ports[n2]}" table
	KV_CA=server.key run ! kv-cluster status -a "tls:127.0.0.1:${ports[n1]}"
}

@test "kv-cluster add speaks TLS with the new node as well" {
	load ../support/cluster
	plan_cluster 2
	new=n2=127.0.0.1:${ports[n2]}
	members=${members%,n2=*}
	start_node n1 --tls-cert server.pem --tls-key server.key
	await_leader n1
	"$tests/certificate" stranger
	spawn_node n2 --join --secret-file secret --port "${ports[n2]}" \
		--tls-cert stranger.pem --tls-key stranger.key
	# In plain text it would answer.
	run ! kv-cluster add "$new" -a "tls:127.0.0.1:${ports[n1]}" --timeout 2
	refute_output --partial 'n2 added'
	"$tests/certificate" stranger ca IP:127.0.0.1
	kill -HUP "${pids[n2]}"
	eventually grep -q 'reloaded the certificate' n2.log
	run -0 kv-cluster add "$new" -a "tls:127.0.0.1:${ports[n1]}"
	assert_output 'n2 added'
}

@test "nodes on different machines encrypt what they say to each other" {
	need_own_network
	load ../support/cluster
	make_secret secret
	make_secret other
	declare -f eventually kv_eventually _kv_fail >script
	cat >>script <<-'EOT'
		fail() { echo "$1" && exit 1; }
		members=n1=10.0.0.1:7000,n2=10.0.0.2:7000,n3=10.0.0.3:7000
		ip link set lo up
		for i in 1 2 3; do
			ip address add 10.0.0.$i/24 dev lo
		done
		trap 'kill -KILL %1 $(cat n?/kv-serve.pid)' EXIT
		"$SOCKET" sniff lo >seen &
		eventually grep -q ready seen
		for i in 1 2 3; do
			kv-serve -b -d n$i --node n$i --members $members \
				--secret-file secret "$@" 3>&-
		done
		for i in 1 2 3; do
			kv-set --timeout 60 -a "unix:n$i/kv.sock" key$i hush-hush-$i
			kv-get --timeout 60 -a unix:n1/kv.sock key$i
		done
		# What is not encrypted can be seen.
		kv-set --timeout 60 -a 10.0.0.1:7000 colour blue-as-the-sky
		eventually grep -q blue-as-the-sky seen
		echo; echo "times seen: $(grep -c hush-hush seen)"
		for i in 1 2 3; do
			kill "$(cat n$i/kv-serve.pid)"
			flock n$i/lock true
		done
		kv-serve -b -d n4 --node n4 --host 10.0.0.1 --port 7004 \
			--members n4=10.0.0.1:7004,n5=10.0.0.2:7005 --secret-file secret
		kv-serve -b -d n5 --node n5 \
			--members n4=10.0.0.1:7004,n5=10.0.0.2:7005 --secret-file other
		eventually grep 'the cluster secrets differ' n4/kv-serve.log
	EOT
	export SOCKET=$tests/socket
	for options in '--mode raft' \
		'--mode masterless --tls-cert server.pem --tls-key server.key'; do
		rm -rf n? seen
		# shellcheck disable=SC2086 # words
		run -0 timeout 300 unshare "$own_network" bash script $options
		for i in 1 2 3; do
			assert_output --partial "hush-hush-$i"
		done
		assert_line 'times seen: 0'
	done
}

@test "redis-cli and redis-benchmark speak TLS with it" {
	start_encrypted
	redis() {
		"redis-$1" -p "$port" --tls --cacert ca.pem "${@:2}"
	}
	[ "$(redis cli set colour blue)" = OK ]
	[ "$(redis cli get colour)" = blue ]
	redis benchmark -t set,get -n 10000 -P 16 -q >speed
	grep -q GET speed
	# Whoever distrusts the server learns why from TLS itself.
	run ! redis-cli -p "$port" --tls --cacert server.key get colour
}

@test "monitors may ask over TLS as well" {
	start_encrypted
	[ "$(curl -sS --cacert ca.pem "https://localhost:$port/livez" \
		"https://localhost:$port/readyz")" = $'alive\nready' ]
}

# Python verifies strictly by default from 3.13 on.
verify_strictly() {
	openssl verify -x509_strict -purpose sslserver -CAfile ca.pem server.pem
}

@test "the certificates of the tests pass strict verification" {
	verify_strictly
}

@test "the log says if a reload finds the same certificate" {
	start_encrypted
	kill -HUP "$server"
	await_log "certificate 'server.pem' is unchanged, valid until 2"
	run ! grep reloaded s.log
	cat ca.pem >>server.pem
	kill -HUP "$server"
	await_log "reloaded the certificate 'server.pem', valid until 2"
}
