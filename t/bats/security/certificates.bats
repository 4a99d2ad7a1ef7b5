#!/usr/bin/env bats
# Certificates that expire, and chains.
# shellcheck disable=SC2154 # helper.bash and bats set variables

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	umask 077
}

init() { kv-cluster init -d prod n1=127.0.0.1:7000 "$@"; }
serve() { start_server --tls-cert prod/n1/server.pem --tls-key prod/n1/server.key; }

# new_ca NAME DAYS [ISSUER]
new_ca() {
	mkdir -p prod
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days "$2" \
		-subj "/CN=${1##*/}" -keyout "$1.key" -out "$1.pem" ${3:+-CA "$3.pem" -CAkey "$3.key"}
}

# all_warn TEXT - and succeed.
all_warn() {
	run -0 kv-stat -d "$store"
	assert_line --regexp '^healthy'
	assert_output --partial "$1"
	kv-stat -d "$store" --json | jq -r '.warnings[]' | grep "$1"
	run -0 kv-cluster status -d "$store"
	assert_output --partial "$1"
	grep "$1" "$store.log"
}

@test "a certificate that expires within 30 days gets warnings until it is renewed" {
	init --days 29
	init --renew
	serve
	all_warn 'the TLS certificate expires on'
	init --renew --days 31
	kill -HUP "$server"
	eventually grep -q 'reloaded the certificate' "$store.log"
	run -0 kv-stat -d "$store"
	refute_output --partial certificate
	for days in 0 3651 x; do run -2 init --days $days; done
}

@test "so does its CA, but neither another nor one that was renewed" {
	new_ca prod/ca 10
	init
	serve
	all_warn 'the CA certificate expires on'
	stop_server
	cp prod/ca.pem before.pem
	init --renew
	new_ca other 10
	cat other.pem before.pem prod/ca.pem >prod/n1/ca.pem
	serve
	run -0 kv-stat -d "$store"
	refute_output --partial certificate
}

# bats test_tags=full
@test "the issuer in the chain is watched even if ca.pem is invalid" {
	new_ca prod/ca 10
	init
	cat prod/ca.pem >>prod/n1/server.pem
	echo nonsense >prod/n1/ca.pem
	serve
	all_warn 'the CA certificate expires on'
}

@test "an expired certificate is a problem" {
	init
	"$tests/certificate" prod/n1/server prod/ca IP:127.0.0.1 0
	serve
	run -65 kv-serve --check-config --tls-cert prod/n1/server.pem --tls-key prod/n1/server.key
	run -1 kv-stat -d "$store"
	assert_output --partial 'certificate expired on'
	run -69 kv-cluster status -d "$store"
	assert_output --partial 'certificate expired on'
}

@test "the chain of an intermediate CA is sent, and watched" {
	new_ca root 900
	new_ca division 10 root
	new_ca prod/ca 900 division
	cat division.pem root.pem >>prod/ca.pem
	init
	cp prod/n1/server.pem chain.pem
	openssl x509 -in chain.pem -out prod/n1/server.pem
	init
	run -0 init
	assert_line 'n1: unchanged'
	cmp chain.pem prod/n1/server.pem
	serve
	KV_CA=root.pem kv-set -a "tls:127.0.0.1:$port" colour blue
	all_warn 'the CA certificate expires on'
}

@test "a cross-certificate that clients do not need gets no warning" {
	new_ca old 10
	new_ca root 900
	openssl req -x509 -key root.key -subj /CN=root -days 10 -CA old.pem -CAkey old.key >cross.pem
	new_ca prod/ca 900 root
	cat root.pem >>prod/ca.pem
	init
	for file in n1/server ca; do openssl x509 <prod/$file.pem; done >chain.pem
	cat chain.pem cross.pem >prod/n1/server.pem
	cp root.pem prod/n1/ca.pem
	for store in with-root without-root; do
		serve
		KV_CA=root.pem kv-set -a "tls:127.0.0.1:$port" colour blue
		run -0 kv-stat -d "$store"
		refute_output --partial 'certificate expires'
		rm -f prod/n1/ca.pem
	done
}
