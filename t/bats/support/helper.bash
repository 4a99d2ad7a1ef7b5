# helper.bash - what every suite loads: the programs on the path, assertions,
# and real servers that are waited for and always ended.
#
#	setup() {
#		load ../support/helper
#		cd "$BATS_TEST_TMPDIR" || exit
#	}
#
# $tests is this folder, and $source_dir the top of the tree.
#
# A test runs in a directory of its own. `run -N` demands exit status N exactly,
# so that death by a signal (128 and more) is never taken for a failure that
# the test expects.
# shellcheck disable=SC2034,SC2154 # bats reads and sets them

# Bats runs a trap before every command, to know the line of a failure. Limiting
# that to the suite's functions and bats's traps saves a quarter of the time.
set +T
# shellcheck disable=SC2046 # names of functions
declare -ft $(shopt -s extglob; compgen -A function -X '@(bats_!(*_trap)|run|load)')

# A function, so that the trap does not run for its commands either.
load_libraries() {
	local directory file

	bats_require_minimum_version 1.8.0
	# Their load.bash forks twice for each of these files, in every test.
	for directory in ${BATS_LIB_PATH//:/ }; do
		for file in "$directory"/bats-{support,assert}/src/*.bash; do
			# shellcheck disable=SC1090 # not ours
			[ ! -e "$file" ] || source "$file"
		done
	done

	tests=${BASH_SOURCE[0]%/*}
	source_dir=$tests/../../..
	[[ ${BUILD:-} == /* ]] || BUILD=$(realpath "${BUILD:-$source_dir/build}")
	export PATH=$BUILD:$PATH LC_ALL=C.UTF-8
	unset KV_ADDR KV_CLUSTER

	# The library of this tree, not an installed one.
	export BATS_LIB_PATH=$source_dir/cmd/install/bats:$BATS_LIB_PATH
	bats_load_library kv
}
load_libraries

servers=() # process numbers of all that were started
server=    # of the last one
store=s    # the directory that start_server serves

# Under t/ceph every server is a front end, and each test has a namespace.
if [ -n "${KV_TEST_POOL:-}" ]; then
	namespace=$(cksum <<<"$BATS_TEST_TMPDIR" | tr -d ' ')
	pool=$KV_TEST_POOL/$namespace
	! grep -qxF -- "$BATS_TEST_DESCRIPTION" "$source_dir/t/rados/refused" ||
		skip 'not over Ceph'
	# What suites fill their stores with has no tags.
	kv-set() {
		[[ " $* " != *' --bulk '* ]] || set -- --per-tag "$@"
		command kv-set "$@"
	}
	kv-del() { command kv-del --per-tag "$@"; }
fi

# in_ceph - whether servers are front ends of a store in Ceph.
in_ceph() { [ -n "${KV_TEST_POOL:-}" ]; }

# serve_if_in_ceph - then "-d s" leads there, in suites without a server.
serve_if_in_ceph() {
	[ -z "${KV_TEST_POOL:-}" ] || start_server
}

# start_server [OPTION...] - serves $store and returns when it is ready. The
# clients find it through KV_ADDR; $port is its TCP port, $server its process.
# KV_SERVE_OPTIONS has options for every server of a run, as t/run sets it.
# Its messages are in $store.log. It cannot outlive the test, whatever happens.
start_server() {
	spawn_server "$@" || fail "kv-serve does not start: $(cat "$store.log")"
}

# The same, but only returns false if the server ends instead.
spawn_server() {
	local ready extra

	read -r -a extra <<<"${KV_SERVE_OPTIONS:-}"
	[[ -z ${KV_TEST_POOL:-} || " $* " == *' --rados '* ]] || extra+=(--rados "$pool-$store")
	[[ -z ${KV_TEST_POOL:-} || -n ${no_change_log:-} ]] || extra+=(--change-log)
	rm -f "$store.ready"
	mkfifo "$store.ready"
	setpriv --pdeathsig KILL kv-serve -d "$store" --port 0 --ready-fd 9 \
		"${extra[@]}" "$@" 9>"$store.ready" 2>"$store.log" 3>&- &
	server=$!
	servers+=("$server")
	IFS= read -r -t 180 ready <"$store.ready" || return 1
	port=$(sed -n 's/.*listening on .*:\([0-9]*\) and .*/\1/p' "$store.log")
	export KV_ADDR=unix:$PWD/$store/kv.sock
}

# stop_server - asks it to end, waits, and demands that it ended well.
stop_server() {
	local status=0

	kill -TERM "$server"
	reap "$server" || status=$?
	[ $status -eq 0 ] ||
		fail "kv-serve ended with $status: $(cat "$store.log")"
}

# kill_server - ends it as a power cut of the process would, and waits.
kill_server() {
	local status=0

	kill -KILL "$server"
	reap "$server" || status=$?
	assert_equal $status 137
}

restart_server() {
	kill_server
	start_server "$@"
}

# send_lines ADDRESS LINE... - as "socket talk", which takes 30 times as long to
# start as nc.
send_lines() {
	case ${KV_FROM:+from:}$1 in
	unix:*) printf '%s\n' "${@:2}" | nc -N -w 120 -U "${1#unix:}" ;;
	127.*) printf '%s\n' "${@:2}" | nc -N -w 120 "${1%:*}" "${1##*:}" ;;
	*) printf '%s\n' "${@:2}" | "$tests/socket" talk "$1" ;;
	esac
}

# talk [LINE...] - sends the lines, or else standard input as it is, to the
# server, and prints what it answers until it closes.
talk() {
	if [ $# -gt 0 ]; then
		send_lines "$KV_ADDR" "$@"
	else
		"$tests/socket" talk "$KV_ADDR"
	fi
}

# http LINE... - what the server's port answers to these lines of HTTP.
http() {
	printf '%s\r\n' "$@" '' | "$tests/socket" talk "127.0.0.1:$port"
}

# http_get PATH - status and text of the page.
http_get() {
	http "GET $1 HTTP/1.1" | sed -n '1s/^[^ ]* \([0-9]*\) .*/\1/p; 1,/^\r$/d; p' |
		paste -s -d ' '
}

# server_info NAME - one value of what the server tells about itself.
server_info() {
	info_member "$1" "$(talk '{"op":"info"}')"
}

# info_member NAME REPLY - avoids jq, which is slow to start, for a plain value.
info_member() {
	if [[ $2 =~ \"$1\":(\"([^\"\\]*)\"|([0-9]+))[,}] ]]; then
		echo "${BASH_REMATCH[2]}${BASH_REMATCH[3]}"
	else
		jq -r ".info.$1" <<<"$2"
	fi
}

# anonymous_memory - the server's memory that is not file pages, in KiB.
anonymous_memory() {
	awk '/^RssAnon/ { print $2 }' "/proc/$server/status"
}

# numbers N - N records for kv-set --bulk.
numbers() {
	seq 1 "$1" | sed 's/.*/key&\tvalue &/'
}

# dump [OPTION...] - everything that the store holds.
dump() {
	kv-get "$@" --prefix ''
}

# flip FILE OFFSET - changes one byte.
flip() {
	local byte

	byte=$(od -An -tu1 -j "$2" -N 1 "$1" | tr -d ' ')
	printf '%b' "\\0$(printf %o $((byte ^ 85)))" |
		dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

# flip_text DIR TEXT - changes a byte of it wherever it stands on the disk.
flip_text() {
	local file at n=0

	for file in "$1"/*.log; do
		while IFS=: read -r at _; do
			flip "$file" "$((at + 3))"
			n=$((n + 1))
		done < <(grep -abo "$2" "$file")
	done
	[ $n -gt 0 ]
}

eventually() { kv_eventually "$@"; }

# set_deadline, check_deadline - limit a loop to two minutes, where the condition
# is not one command or has to be polled without a pause:
#
#	set_deadline
#	until [ "$(kv-get k)" = v ]; do check_deadline; done
set_deadline() {
	loop_deadline=$((SECONDS + 120))
}

check_deadline() {
	[ $SECONDS -lt "$loop_deadline" ] ||
		fail "timed out in the loop at line $(caller)" || exit
}

# reap PID... - waits, and returns the last status other than 0. Fails the test if a
# process still runs after three minutes, even where the caller ignores the status.
reap() {
	local pid result=0

	for pid; do
		timeout 180 tail --pid="$pid" -s 0.01 -f /dev/null && continue
		kill -KILL "$pid"
		fail "timed out waiting for process $pid at line $(caller)" || exit
	done
	for pid; do
		wait "$pid" || result=$?
	done
	return "$result"
}

# need_own_network - skips the test unless "unshare $own_network" works. Root
# avoids a user namespace, in which it could not read another user's tree.
need_own_network() {
	for own_network in -n -rn; do
		! unshare "$own_network" true 2>/dev/null || return 0
	done
	skip 'cannot create a network namespace here'
}

# sanitized - true if the programs are built with a sanitizer, which needs
# memory and address space of its own.
sanitized() {
	grep -q -e __asan_init -e __tsan_init "$(command -v kv-serve)"
}

need_faketime() {
	! sanitized || skip 'libfaketime cannot be loaded before a sanitizer'
	compgen -G '/usr/lib/*/faketime/libfaketime.so.1' >/dev/null ||
		skip 'libfaketime is not installed'
}

# with_clock FAKETIME PROGRAM... - as "faketime -f", which fails if a killed
# process with the same pid has left its semaphore in /dev/shm.
with_clock() {
	# shellcheck disable=SC2016 # the loader expands it
	env LD_PRELOAD='/usr/$LIB/faketime/libfaketime.so.1' FAKETIME="$1" "${@:2}"
}

need_lua() {
	[ "${KV_TEST_LUA:-}" != none ] || skip 'built without Lua'
}

# kill_own PID - SIGKILL for a process that may have ended long ago. Fails if it
# has, or if a process of another test file has got its number since.
kill_own() {
	local -a environment=()

	{ mapfile -d '' environment <"/proc/$1/environ"; } 2>/dev/null || true
	[[ " ${environment[*]} " != *" TEST_REPORTS="* ||
		" ${environment[*]} " == *" TEST_REPORTS=${TEST_REPORTS-} "* ]] || return 1
	kill -KILL "$1" 2>/dev/null
}

# A suite that has more to clean up defines clean_up().
teardown() {
	local pid socket

	for pid in "${servers[@]}"; do
		kill_own "$pid" || continue
		wait "$pid" 2>/dev/null || true
	done
	kv_teardown
	if declare -F clean_up >/dev/null; then
		clean_up
	fi
	# An on-demand server would write files while bats removes its directory.
	for socket in "$BATS_TEST_TMPDIR"/*/kv.sock; do
		[ ! -S "$socket" ] || kv-serve --stop -d "${socket%/*}" 2>/dev/null || true
	done
}