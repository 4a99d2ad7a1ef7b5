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

@test "a group that is shut out does not get the permissions of the others" {
	others_exist
	start_server
	chown 65534 s
	chmod 705 .
	is_admitted
	chgrp 65534 .
	run ! as_nobody ls "$PWD/s"
	run ! is_admitted
}

# set_acl PATH USER GROUP MASK - the permissions of nobody, of its group and of the
# mask; "-" for no entry. The owner has all, and the others none.
set_acl() {
	python3 - "$@" <<-'END'
		import os, struct, sys
		path, user, group, mask = sys.argv[1:]
		acl = ((1, 7, -1), (2, 7, 4242), (2, user, 65534), (4, 0, -1),
		       (8, group, 65534), (16, mask, -1), (32, 0, -1))
		os.setxattr(path, 'system.posix_acl_access', struct.pack('<I', 2) + b''.join(
		    struct.pack('<HHi', tag, int(bits), id) for tag, bits, id in acl if bits != '-'))
	END
}

# bats test_tags=full
@test "under any ACL, the port admits whom the kernel admits" {
	others_exist
	start_server
	set_acl s - - 7 || skip "the file system has no ACLs"
	for acl in {-,5,7}' '{-,5,7}' '{5,7}; do
		# shellcheck disable=SC2086 # three words
		set_acl s $acl
		as_nobody test -r s -a -w s -a -x s && kernel=yes || kernel=no
		is_admitted && server_says=yes || server_says=no
		assert_equal "$acl: $server_says" "$acl: $kernel"
	done
	set_acl s 7 - 7
	set_acl . - 1 7
	is_admitted
	set_acl . 0 1 7
	run ! is_admitted
}

@test "a refusal says when a group may be missing, and is counted and logged" {
	others_exist
	start_server
	chmod 770 s
	assert_regex "$(ask "$port" PING)" 'cannot tell whether.*Unix socket.*--allow-local'
	chmod 700 s
	assert_regex "$(ask "$port" PING)" 'may not write'
	assert_regex "$(ask "$port" PING)" 'may not write'
	assert_equal "$(server_info connections_denied)" 3
	assert_equal "$(cat ./*log | grep -c 'refused the requests of user ID 65534: cannot tell')" 1
	assert_equal "$(cat ./*log | grep -c 'may not write')" 1
	chmod 600 s/*
	chmod 777 s
	cp "$BUILD/kv-set" .
	run -77 as_nobody ./kv-set -t 0.1 -d s a 1
	assert_output --partial 'chgrp -R'
}

# bats test_tags=full
@test "in a user namespace, unmapped accounts are not taken for the server's" {
	others_exist
	unshare --user --map-user=65534 --map-group=65534 true || skip 'no user namespaces'
	unshare --user --map-user=65534 --map-group=65534 kv-serve -b -d s --port 0 2>said 3>&-
	servers+=("$(head -n 1 s/lock)")
	port=$(sed -n 's/.*127.0.0.1:\([0-9]*\).*/\1/p' said)
	assert_regex "$(ask "$port" PING)" 'user namespace.*Unix socket'
	grep "the server's account looks like all unmapped ones" said s/kv-serve.log
	kv-set -d s a 1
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
	eventually grep -q 'refused the requests of a client.*wait for the reply' ./*log
}

@test "a closed client is refused if one group is shut out of a store that is open to others" {
	others_exist
	start_server
	chmod 777 s
	chmod 666 s/lock
	chmod 705 .
	kill -STOP "$server"
	as_nobody bash -c 'echo "SET a 1" >"/dev/tcp/127.0.0.1/$1"' bash "$port"
	kill -CONT "$server"
	eventually grep -q 'refused the requests of a client' ./*log
	run -1 kv-get -a "127.0.0.1:$port" a
}

has_accepted() { [ "$(server_info connections)" -gt 1 ]; }

# bats test_tags=full
@test "a client that closes at once is served if its account is known, or all are admitted" {
	others_exist
	start_server
	exec 4<>"/dev/tcp/127.0.0.1/$port"
	eventually has_accepted
	kill -STOP "$server"
	echo 'SET a 1' >&4
	exec 4>&-
	kill -CONT "$server"
	eventually kv-get a
	chmod 777 s
	chmod 666 s/lock
	kill -STOP "$server"
	echo 'SET b 1' >"/dev/tcp/127.0.0.1/$port"
	kill -CONT "$server"
	eventually kv-get b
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
	cp "$(command -v kv-get)" "$(command -v kv-set)" .
	run -77 as_nobody ./kv-get a
	assert_output --partial --allow-local
	run -77 as_nobody ./kv-set a 1
	run -77 as_nobody ./kv-set -a "127.0.0.1:1,$KV_ADDR,127.0.0.1:1" a 1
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
