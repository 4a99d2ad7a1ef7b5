#!/usr/bin/env bats
# The package and its units.

setup() {
	load ../bats/helper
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
