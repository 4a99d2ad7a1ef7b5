#!/usr/bin/env bats
# The recipes of kv-admin(7), from top to bottom, on booted machines. Machine mN
# is at 10.0.0.N, and the administrator at the switch.
# shellcheck disable=SC2154 # machine.bash and bats set variables

setup() {
	load ../bats/support/helper
	load machine
	cd "$BATS_TEST_TMPDIR" || exit
	mkdir bin
	cat >bin/ssh <<-'END'
		#!/bin/sh
		[ "$1" != -n ] || { shift; exec </dev/null; }
		read -r pid <"${1#root@}.pid"
		shift
		exec nsenter --all --target "$pid" env -i PATH=/usr/bin:/bin sh -c "$*"
	END
	cat >bin/scp <<-'END'
		#!/bin/sh
		tar -c -C "$2" . | ssh "$(echo "${3%:*}" | tr -d '[]')" \
			"mkdir -p ${3##*:} && tar -x -C ${3##*:}"
	END
	chmod +x bin/*
	PATH=$PWD/bin:$PATH
}

# new_machine N - as the page's first paragraph leaves it.
new_machine() {
	boot "m$1"
	connect "m$1" "10.0.0.$1"
	install_package "m$1"
	on "m$1" sh -ec "$(example solo)"
}

# as_admin NAME [SED-SCRIPT]
as_admin() {
	example "$1" >recipe
	run -0 at_switch bash -ec "$(example push; sed "${2-}" recipe)" 3>&-
	eval "$(cat prod/env)"
}

# Without "input", jq 1.6 succeeds on empty input.
is_healthy() {
	at_switch kv-cluster status --json |
		jq -en 'input | .quorum and [.nodes[].state] == ["ok", "ok", "ok"]'
}

check() {
	eventually is_healthy
	assert_equal "$(at_switch kv-get -t 60 app:colour)" blue
}

deploy() {
	for n in 1 2 3; do new_machine $n; done
	as_admin deploy "s/ init / init --mode $1 /"
	eventually is_healthy
	as_admin connect
	assert_line blue
}

change_credentials() {
	for file in users server.pem secret; do
		put m1 /etc/kv/$file <<<nonsense
		run -1 on m1 systemctl reload kv-serve
		check
		as_admin users
	done
	as_admin renew
	as_admin authority "\$a push"
	as_admin secret
	as_admin metrics
	assert_line 'kv_quorum 1'
}

reboot_all() {
	for n in 1 2 3; do
		on m$n systemctl enable kv-serve.socket
		crash m$n
	done
	for n in 1 2 3; do
		boot m$n
		connect m$n 10.0.0.$n
	done
	check
}

back_up() {
	as_admin backup
	for name in restore one-key; do
		at_switch kv-del app:colour
		as_admin $name
		check
	done
}

# change_members MODE - afterwards n1, n2 and n4 are at 10.0.0.1, .5 and .4.
change_members() {
	[ "$1" != raft ] || at_switch kv-cluster transfer n1
	as_admin repair
	as_admin remove
	crash m3
	new_machine 4
	as_admin add
	check
	crash m2
	boot m2
	connect m2 10.0.0.5
	as_admin move
	check
}

lose_majority() {
	on m1 sh -ec "$(example status)"
	for n in 1 2 4; do on m$n systemctl stop kv-serve.socket kv-serve; done
	on m1 sh -ec "$(example last-write; example survivor)"
	for n in 2 4; do
		on m$n sh -ec 'rm -r /var/lib/kv-serve; systemctl start kv-serve'
		at_switch kv-cluster add "$(grep ^n$n= prod/members)"
	done
	check
}

top_to_bottom() {
	deploy "$1"
	change_credentials
	reboot_all
	back_up
	change_members "$1"
	lose_majority
}

@test "a Raft cluster" {
	top_to_bottom raft
}

# bats test_tags=full
@test "a masterless cluster" {
	top_to_bottom masterless
}
