#!/usr/bin/env bats
# Other accounts on the machine get no more than the directory allows them.
# shellcheck disable=SC2016,SC2154 # for its shells; the helper sets variables

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

others_exist() {
	[ "$(id -u)" -eq 0 ] || skip "only root can become somebody else"
	chmod 755 "$BATS_RUN_TMPDIR" "$BATS_FILE_TMPDIR" "$BATS_TEST_TMPDIR" "$BATS_SUITE_TMPDIR"
	as_nobody ls . || skip "others cannot reach the test's directory"
}

as_nobody() {
	setpriv --reuid 65534 --regid 65534 --clear-groups "$@"
}

# ask PORT REQUEST [HOST] - as nobody, in one write; prints the first line of the reply.
ask() {
	as_nobody bash -c 'exec 4<>"/dev/tcp/${3-127.0.0.1}/$1"; env printf "%b\r\n" "$2" >&4
		head -n 1 <&4' bash "$@"
}

is_admitted() {
	[[ $(ask "$port" PING) == +PONG* ]]
}

@test "a private store's ports refuse another account, but answer its probes" {
	others_exist
	sentinel=$("$tests/socket" free 1)
	start_server --sentinel-port "$sentinel"
	kv-set -a "127.0.0.1:$port" secret swordfish
	for request in 'GET secret' '{"op":"get","key":"secret"}' '*1\r\n$8\r\nFLUSHALL'; do
		assert_regex "$(ask "$port" "$request")" --allow-local
	done
	assert_regex "$(ask "$sentinel" PING)" --allow-local
	assert_regex "$(ask "$port" 'GET /livez HTTP/1.1\r\nHost: localhost\r\n')" ' 200 '
	ask "$port" 'GET /x\r\nFLUSHALL\r\n'
	assert_equal "$(kv-get secret)" swordfish
}

@test "an account gets in if it can write to the directory" {
	others_exist
	start_server
	chmod 755 s
	run ! is_admitted
	chmod 770 s
	run ! is_admitted
	chgrp 65534 s
	is_admitted
	chmod 750 s
	run ! is_admitted
	chown 65534 s
	is_admitted
	chmod 700 .
	run ! is_admitted
}

@test "the mask of an ACL is not taken for the group's permissions" {
	others_exist
	start_server
	chgrp 65534 s
	chmod 770 s
	is_admitted
	# u::rwx,u:4242:rwx,g::-,m::rwx,o::-
	python3 - <<-'END' || skip "the file system has no ACLs"
		import os, struct
		acl = (1, 7, -1), (2, 7, 4242), (4, 0, -1), (16, 7, -1), (32, 0, -1)
		entries = b''.join(struct.pack('<HHi', *entry) for entry in acl)
		os.setxattr('s', 'system.posix_acl_access', struct.pack('<I', 2) + entries)
	END
	assert_equal "$(stat -c %a s)" 770
	run ! as_nobody ls s
	assert_regex "$(ask "$port" PING)" --allow-local
}

@test "--allow-local and --allow-anyone admit every account" {
	others_exist
	for option in --allow-local --allow-anyone; do
		start_server $option
		is_admitted
		stop_server
	done
}

@test "a client that has closed its socket is not taken for root" {
	others_exist
	start_server
	kill -STOP "$server"
	as_nobody bash -c 'echo "SET a 1" >"/dev/tcp/127.0.0.1/$1"' bash "$port"
	kill -CONT "$server"
	run -1 kv-get -a "127.0.0.1:$port" a
}

@test "the owner is recognised over IPv6, and over IPv4 at a dual-stack socket" {
	grep -qs ' lo$' /proc/net/if_inet6 || skip "there is no IPv6"
	start_server --host ::
	kv-set -a "[::1]:$port" a 1
	kv-set -a "127.0.0.1:$port" a 2
}

# bats test_tags=full
@test "the nodes of a local cluster refuse another account" {
	others_exist
	kv_setup
	assert_regex "$(ask "${KV_ADDR##*:}" PING)" --allow-local
}

# mode DIRECTORY UMASK - the modes of the files that a write and a lock create.
modes() {
	mkdir -m "$1" "d$1-$2"
	(umask "$2" && kv-set -d "d$1-$2" a 1 && kv-lock -d "d$1-$2" a true)
	kv-serve --stop -d "d$1-$2" 2>/dev/null || true
	find "d$1-$2" -type f -printf '%m\n' | sort -u | xargs
}

@test "new files honour the umask, unless the directory is set up for sharing" {
	while read -r directory mask expected; do
		assert_equal "$directory $mask $(modes "$directory" "$mask" 3>&-)" "$directory $mask $expected"
	done <<-END
		755 077 600
		755 027 640
		755 022 644
		700 000 600
		2770 077 660
		750 077 640
		775 077 660
		777 022 666
		777 077 600
		1777 022 644
	END
}

@test "a private store in a directory that is open to all admits nobody else" {
	others_exist
	mkdir -m 1777 s
	umask 077
	start_server
	run ! is_admitted
}
