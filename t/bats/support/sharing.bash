# sharing.bash - holders, writers and containers on the directory s. A suite
# makes the FIFOs "go" and "held".
# shellcheck disable=SC2016 # for the shells that it starts

owner() { head -n 1 s/lock; }

set_attribute() { python3 -c "import os; os.setxattr('$1', '$2', b'$3')"; }
need_attributes() { set_attribute . user.a 1 || skip "cannot set extended attributes"; }

# hold COMMAND [OPTION...] - $holder has the lock "a", and runs COMMAND after "go".
hold() {
	kv-lock -d "${KV_DIR:-s}" --ttl 600 "${@:2}" a sh -c "echo >held; read -r _ <go; $1" 3>&- &
	holder=$!
	servers+=("$holder")
	await_fifo held
}

release() {
	notify_fifo go
	ended 0 "$holder"
}

kill_owner() {
	kill -KILL "$(owner)"
	flock -w 60 s true
}

# signal_server SIGNAL - fails if the owner is not a server.
signal_server() {
	pkill "-$1" -x -F s/lock kv-serve
}

# begin_import - a writer has the store open, and is stopped in the middle.
begin_import() {
	yes $'row\t1' | head -n 2000000 >import
	kv-set -d s --bulk --chunk 1 import 2>/dev/null 3>&- &
	importer=$!
	servers+=("$importer")
	eventually kv-get -d s row
	kill -STOP "$importer"
}

end_import() {
	kill -KILL "$importer"
	ended 137 "$importer"
}

has_ticket() {
	grep -qs 'OFDLCK.* [0-9]\{17,\}$' "/proc/$1/fdinfo/"*
}

awaits_reply() {
	grep -q 'poll' "/proc/$1/wchan"
}

has_more_lines() {
	[ "$(wc -l <"$1")" -gt "$2" ]
}

need_containers() {
	unshare -pf --mount-proc true 2>/dev/null || skip 'cannot create a PID namespace here'
}

# contained COMMAND... - all that it starts is killed at once by end_container.
contained() {
	unshare -pf --mount-proc --kill-child sh -c '"$@"; exit' sh "$@" 3>&- &
	container=$!
	servers+=("$container")
}

end_container() {
	pkill -KILL -P "$container"
	reap "$container" || true
}

need_other_users() {
	[ "$(id -u)" -eq 0 ] || skip 'needs root, to act as other users'
	chmod 755 "$BATS_RUN_TMPDIR" "$BATS_FILE_TMPDIR" "$BATS_TEST_TMPDIR" "$BATS_SUITE_TMPDIR"
	chmod a+rw go held
	as 7001 kv-get --version || skip 'others cannot reach the programs'
}

as() {
	setpriv --reuid "$1" --regid "$1" --clear-groups -- "${@:2}"
}
