# interrupt.bats - every long-running program, under signals and a closed pipe:
# no process or temporary file stays, and nothing partial looks finished.
# bats file_tags=full
# shellcheck disable=SC2016 # the rows are expanded when they run

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	mkdir tmp
	unset KV_DIR VISUAL
	# A command with a child. It prints until its output is closed.
	printf '%s\n' '#!/bin/sh' 'yes | cat || kill -PIPE $$' >busy
	chmod +x busy
}

# Conditions: the program has printed something, has used CPU time, sleeps.
prints='read -t 0'
computes='[ "$(cut -d " " -f 14 /proc/$PID/stat)" -gt 5 ]'
waits='grep -q "(kv-.*) S" /proc/$PID/stat'

# row STATUSES READY COMMAND [CHECK] - STATUSES are those after ^C, SIGTERM,
# SIGHUP and a closed pipe; "-" skips one. $N in COMMAND is an amount of work:
# 1 with the pipe, otherwise a million. CHECK must hold after each.
row() {
	local expected how n

	read -r -a expected <<<"$1"
	for how in ${ways:--INT TERM HUP PIPE}; do
		n=1000000
		[ "$how" != PIPE ] || n=1
		if [ "${expected[0]}" != - ]; then
			echo "$how: $3"
			N=$n TMPDIR=$PWD/tmp run "$tests/interrupt" "$how" "$2" "$3" 3>&-
			cat err
			assert_output "${expected[0]}"
			assert_equal "$(find . -path './tmp/*' -o -name '*.tmp')" ''
			eval "${4:-}"
		fi
		expected=("${expected[@]:1}")
	done
}

is_truncated_dump() {
	[ "$how" != PIPE ] || return 0
	run -65 kv-set -d copy --bulk out
	assert_output --partial truncated
}

has_no_verdict() {
	run -1 grep -i 'pass\|result' out
}

@test "kv-crashtest" {
	row '130 143 129 74' 'test -s history' \
		'kv-crashtest kill -c 1 --rounds $N --history history' \
		'has_no_verdict; [[ $how == PIPE || ! -e history ]]; rm -f history'
	row '130 143 129 74' 'test -s history' \
		'kv-crashtest cluster -c 1 --duration $N --history history' has_no_verdict
	row '- - - 74' : 'kv-crashtest kill --history /dev/stdout'
	row '130 143 129 74' "$computes" 'kv-crashtest sim --steps 100 --seed 1 --seeds $N' has_no_verdict
	row '130 143 129 -' "$computes" 'kv-crashtest power' has_no_verdict
	row '130 143 129 74' 'ls -l /proc/$PID/fd | grep -F "$TMPDIR"' 'kv-crashtest disk -d tmp'
}

# bats test_tags=quick
@test "kv-crashtest while its cluster starts" {
	ways='INT -KILL' row '130 137' 'ls -d tmp/*/*/' 'kv-crashtest cluster' has_no_verdict
}

@test "kv-bench" {
	local warns='[ $how = PIPE ] || grep -q "results are incomplete" err'

	row '130 143 129 -' 'grep -rq bench: tmp' kv-bench "$warns"
	ways=KILL row 137 'grep -rq bench: tmp' kv-bench
	start_server
	row '130 143 129 141' '[ $(kv-get --count) -gt 0 ]' \
		'kv-bench throughput --prepopulate 10 --writes $N' \
		"$warns"'; [ $(kv-get --count) -eq 0 ]'
}

@test "kv-cluster" {
	row '130 143 129 141' "$prints" 'kv-cluster run -n 1 -- ./busy'
	kv_setup -n 1
	row '0 0 0 141' "$prints" 'kv-cluster status --watch'
}

@test "kv-serve" {
	row '0 0 - -' 'grep listening err' 'kv-serve -d s --port 0 --pid-file tmp/pid' \
		'[ ! -e s/kv.sock ]'
	ways=TERM row 0 'test -s tmp/pid && kill -HUP $PID && kv-set -a unix:s/kv.sock k v' \
		'kv-serve -d s --port 0 --pid-file tmp/pid 2> >(:)'
}

@test "programs that print" {
	start_server
	numbers 30000 | kv-set --bulk
	kv-backup archive
	row '130 143 129 141' "$prints" 'kv-get --dump' is_truncated_dump
	row '130 143 129 141' "$prints" 'kv-backup --dump archive' is_truncated_dump
	row '130 143 129 141' "$prints" 'kv-get -p key'
	row '130 143 129 141' "$prints" 'kv-ls'
	row '130 143 129 141' "$prints" 'kv-search -t 60 -n 10000 value'
	row '130 143 129 141' "$prints" 'kv-watch --once --state state' '[ ! -s state ]'
	row '0 0 0 141' "$prints" 'kv-stat --watch'
	row '130 143 129 141' "$prints" 'kv-stat --watch --json'
	stop_server
	row '130 143 129 141' "$prints" 'kv-get -d s --dump' is_truncated_dump
	row '130 143 129 141' "$prints" 'kv-search -d s -t 60 -n 10000 value'
}

@test "programs that run a command" {
	start_server
	kv-set a:k v
	row '130 143 129 141' "$prints" 'kv-lock name ./busy' 'kv-lock -n name true'
	row '130 143 129 141' "$prints" 'kv-env --watch -p a: ./busy'
	row '130 143 129 141' "$prints" 'kv-watch --state state --exec ./busy' '[ ! -s state ]'
	row '130 143 129 141' "$prints" 'kv-queue work --tries 1 --dead d: a: ./busy' 'kv-get a:k'
	row '130 143 129 141' "$prints" 'kv-queue work -P 2 a: ./busy' 'kv-get a:k'
	row '130 143 129 141' "$prints" 'kv-edit a:k sh -c "echo part; ./busy >&4" 4>&1' \
		'[ $(kv-get a:k) = v ]'
	EDITOR=./busy ways='-INT TERM -HUP PIPE' row '130 143 129 141' "$prints" 'kv-edit a:k'
}

@test "a session leader passes the hangup of its terminal on" {
	local command

	start_server
	kv-set a:k v
	for command in 'kv-env --watch -p a:' 'kv-edit a:k' 'kv-lock name'; do
		# shellcheck disable=SC2086 # several words
		run -0 timeout 60 python3 - $command sh -c 'echo >&2; exec sleep 90' 3>&- <<-END
			import os, pty, sys
			pid, terminal = pty.fork()
			pid or os.execvp(sys.argv[1], sys.argv[1:])
			os.read(terminal, 1)
			os.close(terminal)
			print(os.waitstatus_to_exitcode(os.wait()[1]))
		END
		assert_output --regexp '^(129|-1)$'
	done
}

@test "programs that wait for input or a server" {
	start_server
	mkfifo input
	row '130 143 129 -' "$waits && printf 'k\\tv\\n' >input" 'kv-set --bulk <>input' 'run -1 kv-get k'
	talk '{"op":"lock","key":"held","value":"other","ttl":600}'
	row '130 143 129 -' 'pgrep -P $PID' 'kv-lock held true'
	row '130 143 129 -' 'pgrep -P $PID' 'kv-queue work --wait q: true'
	kill -STOP "$server"
	row '130 143 129 -' "$waits" 'kv-del -t 600 -f -p k --chunk 1'
	row '130 143 129 -' "$waits" 'kv-set -t 600 -d import --bulk --from-redis '"127.0.0.1:$port"
	ways='-INT TERM HUP KILL' row '130 143 129 137' "$prints" 'kv-get -t 600 --dump' is_truncated_dump
}

@test "kv-backup" {
	load ../support/faulty_disk
	start_server
	kv-set k v
	row '0 0 129 -' 'kv-backup --list archive' 'kv-backup --follow archive' \
		'kv-backup --verify archive; rm -r archive'
	build_faulty_disk
	# The disk hangs once the archive is open and the server is contacted.
	kill -STOP "$server"
	# shellcheck disable=SC2154 # build_faulty_disk sets it
	row '130 143 129 -' "ls -l /proc/\$PID/fd | grep socket && touch archive.hang &&
		kill -CONT $server; ls archive/*.base.tmp" \
		"env FAULTY_DISK=archive LD_PRELOAD=$faulty_disk kv-backup archive" \
		'run ! kv-backup --verify archive; rm archive.hang; kill -STOP $server'
}

# bats test_tags=quick
@test "kv-set fails after any command line that was refused a dump" {
	local words

	while read -r -a words; do
		run -2 --separate-stderr "${words[@]}"
		run -65 kv-set -d copy --bulk <<<"$output"
		assert_output --partial truncated
	done <<-END
		kv-backup --dump --at teatime archive
		kv-backup --at teatime --du archive
		kv-backup --at --dump archive
		kv-backup --dump
		kv-backup --dump --list archive
		kv-get --bogus --dump
		kv-get --dump --db 99
		kv-get --dump --keys
		kv-get --dump=all
		kv-ls --dump
	END
	run -2 --separate-stderr kv-get --bogus -- --dump
	assert_output ''
}
