#!/usr/bin/env bats
# The archive of "make dist", in a root that has only a static busybox.

isolated=(unshare --map-root-user --mount --net --pid --fork --kill-child)

setup() {
	bats_require_minimum_version 1.5.0
	bats_load_library bats-support
	bats_load_library bats-assert
	"${isolated[@]}" --mount-proc true || skip 'cannot create namespaces'
	prefix=$KV_TEST_DIST_PREFIX
	cd "$BATS_TEST_TMPDIR" || exit
	mkdir -p bin dev etc proc tmp usr/bin
	cp "$(command -v busybox)" bin
	for name in $(busybox --list); do
		[ -e "bin/$name" ] || ln -s busybox "bin/$name"
	done
	busybox tar -xzf "$KV_TEST_DIST"
}

# inside - runs standard input as a script there. Its processes end with it.
inside() {
	cat >script
	# shellcheck disable=SC2016 # for that shell
	"${isolated[@]}" sh -ec 'mount --rbind /dev dev; mount -t proc proc proc
		busybox ip link set lo up
		exec busybox chroot . /bin/env -i PATH="$0/bin:/bin:/usr/bin" \
			BATS_LIB_PATH="$0/lib/bats" sh -e script' "$prefix" </dev/null 3>&-
}

@test "it is at most 20 MB, and has every program, the manual and the notices" {
	[ "$(wc -c <"$KV_TEST_DIST")" -le 20000000 ]
	assert_equal "$(tar -tf "$KV_TEST_DIST" | grep -v "^${prefix#/}/")" ''
	for program in "$BATS_TEST_DIRNAME"/../../cmd/kv-*; do
		inside <<<"${program##*/} --version"
		[ -s ".$prefix/share/man/man1/${program##*/}.1" ]
	done
	for package in glibc openssl libzstd libcsv cjson jq; do
		grep "^==== $package " ".$prefix/share/doc/kv/copyright"
	done
}

@test "under /usr or /usr/local, it has only files and directories of kv's own" {
	# The strongest compression takes 15 s, and only the names matter here.
	mkdir quick
	printf '#!/bin/sh\nexec gzip -1\n' >quick/libdeflate-gzip
	chmod +x quick/libdeflate-gzip
	PATH=$PWD/quick:$PATH
	for place in usr usr/local; do
		"$BATS_TEST_DIRNAME/../../cmd/install/dist" "${KV_TEST_DIST%/dist/*}" "/$place" other.tar.gz
		tar -tf other.tar.gz >names
		grep -x "$place/lib/kv/libc.so.6" names
		run -1 grep -vE "^$place/((lib|lib/bats|share/doc)/kv/|(bin|share/.*)/(_|lib)?kv[-.][^/]*$)" names
	done
}

@test "it has the completions" {
	bash -n ".$prefix/share/bash-completion/completions/kv-get"
	grep '^complete -F' ".$prefix/share/bash-completion/completions/kv-get"
	grep '^#compdef kv-get' ".$prefix/share/zsh/site-functions/_kv-get"
	grep '^complete -c kv-get' ".$prefix/share/fish/vendor_completions.d/kv-get.fish"
}

# with_ca FILE [SETTING] - writes over TLS, with the server's CA in that file.
with_ca() {
	inside <<-END
		rm -rf etc/ssl etc/pki prod
		kv-cluster init -d prod n1=127.0.0.1:7001 >/dev/null 2>&1
		mkdir -p ${1%/*}
		cp prod/ca.pem $1
		kv-serve -b -d s --port 7001 --tls-cert prod/n1/server.pem --tls-key prod/n1/server.key
		${2-} kv-set -t 5 -a tls:127.0.0.1:7001 colour blue
	END
}

@test "it trusts the CAs of Alpine, SUSE and Red Hat" {
	with_ca /etc/ssl/certs/ca-certificates.crt
	with_ca /etc/ssl/ca-bundle.pem
	with_ca /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem
}

@test "SSL_CERT_FILE, SSL_CERT_DIR, KV_CA and OpenSSL's directory replace those CAs" {
	with_ca /etc/ssl/mine.pem SSL_CERT_FILE=/etc/ssl/mine.pem
	inside <<<'kv-cluster init -d other n1=127.0.0.1:7001'
	for setting in SSL_CERT_FILE=/dev/null SSL_CERT_DIR=/tmp KV_CA=other/ca.pem \
		'mkdir -p /usr/lib/ssl;'; do
		run with_ca /etc/ssl/ca-bundle.pem "$setting"
		assert_failure
		assert_output --regexp 'kv-set: .*certificate'
	done
}

@test "a directory, a lock, a backup and --encoding" {
	run inside <<-'END'
		export KV_DIR=s
		printf 'id,fee\nfee,\200 5\n' | kv-set --bulk --format csv --key id --type fee=text --encoding windows-1252
		printf 'sun\t\223\372\n' | kv-lock name kv-set --bulk --encoding shift_jis
		kv-backup archive
		kv-backup --dump archive | kv-set -d copy --bulk --format dump
		kv-get -d copy --prefix ''
		kv-lock name env
	END
	assert_success
	assert_line $'fee\t{"id":"fee","fee":"€ 5"}'
	assert_line $'sun\t日'
	refute_line --regexp '^(LD_|GCONV_)'
}

@test "a cluster with TLS and host names" {
	echo '127.0.0.1 db1 db2 db3' >etc/hosts
	run inside <<-'END'
		kv-cluster init -d prod n1=db1:7001 n2=db2:7002 n3=db3:7003
		for node in n1 n2 n3; do
			. prod/$node/options
			kv-serve -b -d $node $(echo "$KV_NODE_OPTIONS" | sed "s|/etc/kv|/prod/$node|g")
		done
		. prod/env
		kv-set -t 60 colour blue
		kv-get -t 60 colour
	END
	assert_success
	assert_line blue
}

@test "with bash and bats added, the examples of kv-bats(7) pass" {
	cp "$(command -v bash-static)" bin/bash
	cp -R --parents /usr/bin/bats /usr/lib/bats-core /usr/libexec/bats-core .
	ln -s /bin/busybox usr/bin/env
	sed "s/\\\\(aq/'/g" ".$prefix/share/man/man7/kv-bats.7" |
		awk '/^\.Ed/ { on = 0 } /^bats_load/ { on = 1; n++ } on { print >(n ".bats") }'
	run inside <<<'bats --tap 1.bats 2.bats'
	assert_success
	assert_line 1..3
}
