#!/usr/bin/env bats
# The descendants of a command of kv-lock or kv-watch --exec end before the next
# holder starts. Each holds a shared lock on the file "work" while it lives.
# shellcheck disable=SC2016,SC2030,SC2031 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held started
	start_server
	kv-set job:1 x
	# child [TRAP] - a process with that action for SIGTERM.
	cat >child <<-'END'
		trap "${1--}" TERM
		sh -c 'echo >started; exec sleep 100' &
		wait
	END
	# tree [TRAP] - children in its group, in another group, and orphaned in
	# another session.
	cat >tree <<-'END'
		exec 9>work
		flock -s 9
		sh child "$@" & cat started
		timeout 100 sh child "$@" & cat started
		setsid -f sh child "$@"; cat started
		echo $PPID >reaper
		echo ready ready
		[ -t 1 ] || echo >held
		wait
	END
	# Starts a daemon in its group and one in another session.
	cat >daemons <<-'END'
		flock -F near sh -c 'echo $$ >>pids; echo >started; exec sleep 100' &
		cat started
		setsid -f flock -F far sh -c 'echo $$ >>pids; echo >started; exec sleep 100'
		cat started
	END
}

clean_up() {
	[ ! -e pids ] || xargs kill <pids
}

# launch COMMAND... - starts $holder in its own group with default signal
# actions, and waits until its command is ready.
launch() {
	setsid env --default-signal "$@" >out 2>&1 3>&- &
	holder=$!
	servers+=("$holder")
	await_fifo held
}

# next_holder OPTION... - gets the lock and finds no descendant left.
next_holder() {
	run -0 timeout 60 kv-lock "$@" flock -n work true
	assert_output ''
}

next_worker() {
	run -0 timeout 60 kv-queue work job: flock -n work true
	assert_output ''
}

daemons_live() {
	run -1 flock -n near true
	run -1 flock -n far true
}

@test "descendants end before the next holder, whichever signal ends kv-lock" {
	ulimit -c 0
	for signal in TERM INT HUP QUIT USR1 ALRM KILL; do
		launch kv-lock --ttl 100 a sh tree
		kill -"$signal" "$holder"
		next_holder a
		ended $((128 + $(kill -l "$signal"))) "$holder"
	done
}

# bats test_tags=quick
@test "descendants end before the next worker gets the job" {
	for signal in TERM KILL; do
		kv-set job:1 x
		launch kv-queue work --lease 100 job: sh tree
		kill -"$signal" -- "-$holder"
		next_worker
	done
}

# bats test_tags=quick
@test "the lock is held while a descendant cleans up" {
	launch kv-lock a sh -c 'setsid sh child "echo >held; cat go; touch clean" &
		cat started; trap "exit 0" TERM; echo >held; wait'
	kill "$holder"
	await_fifo held
	run -1 kv-lock -n a true
	notify_fifo go
	run -0 kv-lock -w 60 a test -e clean
	ended 0 "$holder"
}

@test "descendants that ignore SIGTERM are killed, with the lease renewed meanwhile" {
	launch kv-lock --ttl 4 a sh tree ''
	kill "$holder"
	next_holder a
	ended 143 "$holder"
}

@test "descendants end when the lease cannot be renewed" {
	# The last tenth of the lease is all the time that they have to exit.
	launch kv-lock --ttl 10 a sh tree ''
	kill -STOP "$server"
	ended 75 "$holder"
	flock -n work true
}

@test "descendants end in time when all processes of kv-lock are stopped" {
	# The last tenth of the lease is all the time that they have to exit.
	launch kv-lock --ttl 10 a sh tree ''
	mapfile -t children < <(pgrep -P "$holder")
	servers+=("${children[@]}")
	kill -STOP "$holder" "${children[@]}"
	next_holder a
	ended 137 "$holder"
}

# bats test_tags=quick
@test "a signal to the command's parent acts on kv-lock" {
	for signal in TERM KILL; do
		launch kv-lock --ttl 100 a sh tree
		kill -"$signal" "$(cat reaper)"
		next_holder a
		ended $((128 + $(kill -l "$signal"))) "$holder"
	done
}

@test "^C ends descendants, even if the command catches it" {
	for program in 'kv-lock a' 'kv-watch --exec'; do
		for action in - 'exit 0'; do
			# shellcheck disable=SC2086 # several words
			run env --default-signal "$tests/terminal" 24 80 ready $'\3' \
				$program sh -c "trap '$action' INT; . ./tree" 3>&-
			# The terminal reports death by SIGINT as 254.
			[[ $status == 0 || $status == 254 ]]
			flock -n work true
		done
	done
}

@test "the command can read the terminal" {
	for program in 'kv-lock a' 'kv-watch -n 1 --exec'; do
		# shellcheck disable=SC2086 # several words
		run -0 "$tests/terminal" 24 80 ready $'yes\n' $program \
			sh -c 'echo ready ready; read -r x </dev/tty; echo "got $x"'
		assert_output --partial 'got yes'
	done
}

@test "daemons survive a normal exit with any status" {
	kv-lock a sh -c '. ./daemons; exit 3' >out 2>&1 3>&- &
	ended 3 $!
	next_holder -n a
	daemons_live
}

@test "daemons survive a signal that kv-lock ignores" {
	launch nohup kv-lock a sh -c '. ./daemons; echo >held; cat go'
	kill -HUP "$holder"
	notify_fifo go
	ended 0 "$holder"
	daemons_live
}

@test "the daemons of an earlier job survive when a later job is ended" {
	for how in 'TERM holder' 'KILL holder' 'KILL reaper'; do
		rm -f near far
		kv-set job:1 daemons
		kv-set job:2 tree
		launch kv-queue work job: sh -c '. "./$(cat)"'
		echo "$holder" >holder
		kill -"${how% *}" "$(cat "${how#* }")"
		next_worker
		daemons_live
	done
}

@test "descendants of kv-watch --exec end before the state file is used again" {
	for how in 'TERM ' 'HUP ' 'KILL ' 'KILL -'; do
		rm -f pos
		launch kv-watch --state pos --exec sh tree
		kill -"${how% *}" -- "${how#* }$holder"
		ended $((128 + $(kill -l "${how% *}"))) "$holder"
		run -0 timeout 60 kv-watch --state pos -n 1 \
			--exec flock -n work true
	done
}

@test "the daemons of an earlier run of kv-watch --exec survive" {
	launch kv-watch --exec sh -c '[ ! -e pids ] || exec sh tree
		. ./daemons; kv-set job:2 x'
	kill "$holder"
	ended 143 "$holder"
	flock -n work true
	daemons_live
}

# bats test_tags=quick
@test "the exit status is reported when SIGCHLD is ignored" {
	run -7 timeout -s KILL 60 env --ignore-signal=CHLD kv-lock a sh -c 'exit 7'
}
