# machine.bash - Debian machines with a real systemd; see t/systemd/run.
#
#	boot m1
#	install_package m1
#	on m1 systemctl start kv-serve
#
# Each test gets new machines. If it fails, their journals are shown.

declare -gA outer_pid init_pid # load is a function
cgroup=$(findmnt -nft cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/kv-test-$$

# boot MACHINE - returns when its units have started.
boot() {
	setpriv --pdeathsig KILL "$BATS_TEST_DIRNAME/boot" "$KV_TEST_SYSTEM" \
		"$BATS_TEST_TMPDIR/$1" "$cgroup/$1" 3>&- &
	outer_pid[$1]=$!
	set_deadline
	until has_booted "$1" 2>/dev/null; do
		kill -0 "${outer_pid[$1]}" || fail "$1 does not boot"
		check_deadline
		sleep 0.05
	done
}

has_booted() {
	read -r "init_pid[$1]" <"$cgroup/$1/payload/init.scope/cgroup.procs" || return
	[[ $(on "$1" systemctl is-system-running --wait) =~ running|degraded ]]
}

# on MACHINE COMMAND... - as root, outside every unit.
on() {
	nsenter --all --target "${init_pid[$1]}" \
		env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 "${@:2}"
}

# put MACHINE PATH - writes standard input to that file.
put() {
	on "$1" tee "$2" >/dev/null
}

# install_package MACHINE [PACKAGE]
install_package() {
	put "$1" /root/kv.deb <"${2:-$KV_TEST_PACKAGE}"
	on "$1" dpkg --install /root/kv.deb
}

# crash MACHINE - kills all of its processes.
crash() {
	kill -KILL "${outer_pid[$1]}" || true
	wait "${outer_pid[$1]}" 2>/dev/null || true
	unset "outer_pid[$1]"
	eventually grep -qx 'populated 0' "$cgroup/$1/cgroup.events" || return
	find "$cgroup/$1" -depth -type d -delete
}

# connect MACHINE ADDRESS - to a switch at 10.0.0.254, which has a network
# namespace of its own. A new boot needs a new connection.
connect() {
	local port=port$((++connections))

	if [ -z "${switch:-}" ]; then
		mkfifo switch.ready
		unshare --net sh -c 'echo >switch.ready; exec sleep infinity' 3>&- &
		switch=$!
		servers+=("$switch")
		read -r <switch.ready
		printf '%s\n' 'link add lan up address 02:00:00:00:00:fe type bridge' \
			'address add 10.0.0.254/24 dev lan' | at_switch ip -batch -
	fi
	at_switch ip link add "$port" up master lan type veth \
		peer name eth0 address "02:00:00:00:00:${2##*.}" netns "${init_pid[$1]}"
	printf '%s\n' 'link set eth0 up' "address add $2/24 dev eth0" |
		nsenter --net --target "${init_pid[$1]}" ip -batch -
	echo "${init_pid[$1]}" >"$2.pid"
}

# at_switch COMMAND... - with the test's files and programs.
at_switch() {
	nsenter --net --target "$switch" "$@"
}

# example NAME - from kv-admin(7) or kv-troubleshooting(7).
example() {
	"$BATS_TEST_DIRNAME/../example" kv-admin.7 "$1" ||
		"$BATS_TEST_DIRNAME/../example" kv-troubleshooting.7 "$1"
}

clean_up() {
	local machine

	for machine in "${!outer_pid[@]}"; do
		[ -n "${BATS_TEST_COMPLETED:-}" ] || on "$machine" journalctl -n 30 || true
		crash "$machine"
	done
	[ ! -d "$cgroup" ] || rmdir "$cgroup"
}
