#!/usr/bin/env bats
# The package and its units.

setup() {
	load ../bats/support/helper
	load machine
	cd "$BATS_TEST_TMPDIR" || exit
	boot m1
	install_package m1
}

@test "installing starts nothing, and an enabled service survives a crash of its machine" {
	# That file would keep the maintainer scripts from starting or stopping units.
	on m1 test ! -e /usr/sbin/policy-rc.d
	run -3 on m1 systemctl is-active kv-serve
	on m1 systemctl enable --now kv-serve
	on m1 kv-set colour blue
	crash m1
	boot m1
	assert_equal "$(on m1 kv-get colour)" blue
}

@test "systemd restarts a killed server" {
	on m1 systemctl start kv-serve
	on m1 kv-set colour blue
	on m1 systemctl kill --signal KILL kv-serve
	eventually on m1 kv-get colour
	assert_equal "$(on m1 systemctl show --value -p NRestarts kv-serve)" 1
}

# start_two - the service, its socket and an instance, each store with a key.
start_two() {
	put m1 /etc/default/kv-serve-other <<<'KV_OPTIONS="--port 7000"'
	on m1 systemctl enable --now kv-serve.socket kv-serve kv-serve@other
	on m1 kv-set colour blue
	on m1 kv-set -a localhost:7000 colour red
}

# check_two - both run the program that is installed now.
check_two() {
	local unit

	for unit in kv-serve kv-serve@other; do
		run -0 on m1 readlink "/proc/$(on m1 systemctl show --value -p MainPID $unit)/exe"
		assert_output /usr/bin/kv-serve
	done
	on m1 systemctl is-active kv-serve.socket
	assert_equal "$(on m1 kv-get colour) $(on m1 kv-get -a localhost:7000 colour)" 'blue red'
}

@test "an upgrade restarts what runs, a removal stops it, and a purge keeps the stores" {
	start_two
	install_package m1
	check_two
	on m1 dpkg --remove kv
	run -3 on m1 systemctl is-active kv-serve.socket kv-serve kv-serve@other
	on m1 dpkg --purge kv
	assert_equal "$(on m1 find /etc/systemd -name 'kv-*')" ''
	install_package m1
	run -1 on m1 pgrep kv-serve
	on m1 systemctl start kv-serve.socket kv-serve kv-serve@other
	check_two
}

# bats test_tags=full
@test "an upgrade leaves a stopped service alone" {
	on m1 systemctl enable kv-serve
	install_package m1
	run -3 on m1 systemctl is-active kv-serve
}

# bats test_tags=full
@test "the servers of the last release's package are restarted by the upgrade" {
	[ -e "${KV_TEST_LAST_PACKAGE:-}" ] || skip 'the repository lacks the last release'
	on m1 dpkg --purge kv
	install_package m1 "$KV_TEST_LAST_PACKAGE"
	start_two
	install_package m1
	check_two
}

has_logged() {
	on m1 journalctl -u kv-serve | grep -F "$1"
}

# make_node HOST - m1 is a cluster's only node, with the socket unit.
make_node() {
	kv-cluster init -d prod "n1=$1:65432" --san 10.0.0.1
	on m1 mkdir /etc/kv
	tar -c -C prod/n1 . | on m1 tar -x -C /etc/kv
	eval "$(cat prod/env)"
	on m1 systemctl start kv-serve.socket
	on m1 systemctl --no-block start kv-serve
}

check_node() {
	eventually at_switch kv-set -a tls:10.0.0.1:65432 colour blue
	assert_equal "$(on m1 kv-get -a unix:/run/kv-serve.sock colour)" blue
	run -77 on m1 kv-get -a 127.0.0.1:65432 colour
}

@test "a node waits for its address, and listens there beside the socket unit" {
	make_node 10.0.0.1
	eventually has_logged "waiting for '10.0.0.1'"
	connect m1 10.0.0.1
	check_node
	assert_equal "$(on m1 systemctl show --value -p NRestarts kv-serve)" 0
}

@test "a start fails if the address is much later, and the service tries again" {
	make_node 10.0.0.1
	eventually has_logged 'Cannot assign requested address'
	connect m1 10.0.0.1
	check_node
}

@test "a service whose port is taken becomes failed" {
	on m1 systemd-run -p Type=notify kv-serve -d /srv/other
	run ! on m1 systemctl start kv-serve
	eventually has_logged 'Start request repeated too quickly'
	on m1 systemctl is-failed kv-serve
	has_logged 'Address already in use'
}

# bats test_tags=full
@test "six quick starts fail the socket too, until both units are reset" {
	on m1 systemctl start kv-serve.socket kv-serve
	run ! on m1 sh -ec 'for i in 1 2 3 4 5 6; do systemctl restart kv-serve; done'
	on m1 systemctl is-failed kv-serve
	eventually on m1 systemctl is-failed kv-serve.socket
	on m1 systemctl reset-failed
	on m1 systemctl start kv-serve.socket kv-serve
	on m1 kv-set colour blue
}

@test "a node waits for its name, and its wildcard makes room for the socket unit" {
	put m1 /etc/nsswitch.conf <<<$'passwd: files\ngroup: files\nhosts: files'
	put m1 /etc/hosts <<<'127.0.0.1 localhost'
	make_node db.example
	eventually has_logged "waiting for 'db.example'"
	put m1 /etc/hosts <<<'127.0.1.1 db.example'
	eventually has_logged 'listening on'
	connect m1 10.0.0.1
	check_node
}

@test "the service does not start without its volume" {
	on m1 sh -ec "$(example volume | sed 's|LABEL=kv|/volume|')"
	run ! on m1 systemctl start kv-serve
	on m1 test ! -e /var/lib/kv-serve/kv.format
	on m1 sh -ec 'mkdir -p /volume/lost+found; sed -i s/nofail/bind/ /etc/fstab
		systemctl daemon-reload; systemctl start kv-serve'
	on m1 kv-set colour blue
	on m1 test -e /volume/kv.format
}

@test "a salvaged store is served from another directory" {
	on m1 sh -ec 'systemctl start kv-serve; kv-set colour blue; systemctl stop kv-serve'
	on m1 sh -ec "$(example salvage); chown -R kv-serve /var/lib/kv-salvaged"
	put m1 /etc/default/kv-serve <<<'KV_OPTIONS="--dir /var/lib/kv-salvaged"'
	run ! on m1 systemctl start kv-serve
	eventually has_logged 'A store on its own volume'
	on m1 systemctl stop kv-serve
	on m1 rm -r /var/lib/kv-serve /etc/default/kv-serve
	on m1 chown -R root /var/lib/kv-salvaged
	on m1 sh -ec "$(example elsewhere | sed 's|/srv/kv|/var/lib/kv-salvaged|')"
	assert_equal "$(on m1 kv-get colour)" blue
	on m1 systemctl reload kv-serve
	assert_equal "$(on m1 stat -c %a /var/lib/kv-salvaged)" 770
}
