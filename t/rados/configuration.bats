# configuration.bats - a front end is configured as Ceph's own programs are.
# shellcheck disable=SC2154,SC2030,SC2031 # the helper sets variables

setup() {
	load ../bats/support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	monitor=$(sed -n 's/^mon host = //p' "$CEPH_CONF")
	no_auth='--auth_client_required none'
	# shellcheck disable=SC2016 # Ceph expands it
	admin_socket='--admin-socket $name.asok'
}

clean_up() {
	[ ! -e dns/kv-serve.pid ] || kill "$(cat dns/kv-serve.pid)"
}

forget_file() {
	[ -n "${KV_TEST_OWN_NETWORK:-}" ] || skip 'needs a private network'
	[ ! -e /etc/ceph/ceph.conf ] || skip 'this machine has a ceph.conf'
	file=$CEPH_CONF
	unset CEPH_CONF
	export HOME=$PWD
}

# has USER OPTION VALUE - what librados uses in the front end of that user.
has() {
	printf '{"prefix":"config get","var":"%s"}\0' "$2" |
		python3 -c 'import socket, sys
s = socket.socket(socket.AF_UNIX)
s.connect(sys.argv[1])
s.sendall(sys.stdin.buffer.read())
sys.stdout.buffer.write(s.makefile("rb").read()[4:])' "client.$1.asok" |
		jq -en "input | .$2 | tonumber == $3"
}

# with_dns PORT|none|fail - starts a front end that has only DNS to go by.
with_dns() {
	echo 'nameserver 127.0.0.1' >resolv.conf
	"$source_dir/t/rados/srv_server" "$1" unshare -m sh -c \
		'mount --bind resolv.conf /etc/resolv.conf && exec "$@"' sh \
		kv-serve -b -d dns --port none --rados "$pool" 3>&-
}

@test "CEPH_ARGS is enough without a file, unless an argument names one" {
	forget_file
	export CEPH_ARGS="--mon_host $monitor $no_auth"
	start_server
	kv-set a 1
	stop_server
	CEPH_CONF=nosuch start_server
	[ "$(kv-get a)" = 1 ]
	run -2 kv-serve --rados kv -d refused --port none --ceph-conf nosuch
	assert_output --partial "cannot read Ceph configuration 'nosuch'"
	CEPH_ARGS+=' -c nosuch' run -2 kv-serve --rados kv -d refused --port none
	assert_output --partial "cannot read Ceph configuration 'nosuch'"
}

@test "the monitors are found in DNS, and a temporary failure is not a usage error" {
	forget_file
	unshare -m mount --bind /dev/null /etc/resolv.conf || skip 'cannot mount'
	run -2 with_dns none
	assert_output --partial "no SRV record '_ceph-mon._tcp'; use --ceph-conf"
	run -69 with_dns fail
	assert_output --partial 'DNS did not answer'
	CEPH_CONF=typo run -2 with_dns fail
	assert_output --partial "no configuration file 'typo'"
	CEPH_ARGS='--auth_client_required cephx' run -77 with_dns "${monitor##*:}"
	assert_output --partial keyring
	with_dns "${monitor##*:}"
	kv-set -d dns a 1
}

@test "CEPH_ARGS selects the cluster's file, or none" {
	forget_file
	cp "$file" other.conf
	echo '[broken' >ceph.conf
	CEPH_ARGS='--cluster other' start_server
	stop_server
	CEPH_ARGS="--no-config-file -m $monitor $no_auth" start_server
	CEPH_ARGS="-m $monitor $no_auth" \
		run -2 kv-serve --rados kv -d refused --port none
	assert_output --partial 'cannot read Ceph configuration'
}

@test "CEPH_ARGS selects the user and the file, and options override it" {
	for args in '--id ada' '--id=bob  --user=ada' '-n client.ada'; do
		CEPH_ARGS="$args --auth_client_required cephx" \
			run -77 kv-serve --rados kv -d refused --port none
		assert_output --partial 'as client.ada:'
	done
	CEPH_ARGS='--id ada --auth_client_required cephx' \
		run -77 kv-serve --rados kv -d refused --port none --ceph-user eve
	assert_output --partial 'as client.eve:'
	for args in --id '--name osd.1'; do
		CEPH_ARGS=$args run -2 kv-serve --rados kv -d refused --port none
		assert_output --partial CEPH_ARGS:
	done
	cp "$CEPH_CONF" good.conf
	echo '[broken' >bad.conf
	CEPH_CONF=bad.conf CEPH_ARGS=--conf=good.conf start_server
	stop_server
	CEPH_ARGS=--conf=bad.conf start_server --ceph-conf good.conf
}

@test "timeouts come from CEPH_ARGS, the file, the monitors, and only then from kv" {
	ceph <<-EOF
		config set client.slow rados_osd_op_timeout 600
		config set client.slow rados_mon_op_timeout 33
		config set client.slow objecter_timeout 20
		config set client.local rados_osd_op_timeout 44
		config set client.local rados_mon_op_timeout 44
	EOF
	CEPH_ARGS=$admin_socket start_server --ceph-user slow
	has slow rados_osd_op_timeout 600
	has slow rados_mon_op_timeout 33
	has slow objecter_timeout 20
	ceph config set client.slow rados_osd_op_timeout 15
	eventually has slow rados_osd_op_timeout 15
	eventually has slow objecter_timeout 1.5
	ceph config rm client.slow rados_osd_op_timeout
	eventually has slow rados_osd_op_timeout 10

	cp "$CEPH_CONF" local.conf
	printf '%s\n' '[client]' rados_{osd,mon}_op_timeout=55 >>local.conf
	CEPH_ARGS="$admin_socket --rados-mon-op-timeout 66" store=t \
		start_server --ceph-user local --ceph-conf local.conf
	has local rados_osd_op_timeout 55
	has local rados_mon_op_timeout 66
	has local client_mount_timeout 10
}
