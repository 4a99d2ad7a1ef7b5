#!/usr/bin/env bats
# On a terminal the command shares the caller's process group, and the lock keeps
# its guarantees. Each descendant holds a shared lock on the file "work".
# shellcheck disable=SC2016,SC2154 # for its shells; the helper sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
	mkfifo begun over
	cat >tree <<-'END'
		exec 9>work
		flock -s 9
		sleep 600 &
		setsid -f sleep 600
		echo $PPID >begun
		wait
	END
	# It logs each SIGUSR1, and exits at SIGUSR2, which takes the same way.
	cat >counter <<-'END'
		import os, signal, sys
		both = [signal.SIGUSR1, signal.SIGUSR2]
		signal.pthread_sigmask(signal.SIG_BLOCK, both)
		child = os.fork()
		if not child:
		    with open("begun", "w") as begun:
		        print(os.getpgrp(), file=begun)
		while signal.sigwait(both) == signal.SIGUSR1:
		    with open("log", "a") as log:
		        print("command" if child else "child", file=log)
		if child:
		    os.wait()
	END
}

# on_terminal COMMAND... - a script starts it as $holder, and outlives it.
on_terminal() {
	env --default-signal "$tests/terminal" 24 80 never x sh -c 'trap : USR1 USR2
		sh -c "echo \$\$ >holder; exec \"\$@\"" sh "$@"
		echo $? >over; read -r _' sh "$@" >screen 3>&- &
	servers+=("$!")
	reported=$(await_fifo begun)
	holder=$(<holder)
}

has_lines() {
	[ -e log ] && [ "$(wc -l <log)" -ge "$1" ]
}

# bats test_tags=quick
@test "the command is in the caller's process group only on a terminal" {
	echo '[ "$(ps -o pgid= -p $$)" = "$(ps -o pgid= -p "$1")" ]' >shares
	run -0 "$tests/terminal" 24 80 never x sh -c 'kv-lock a sh shares $$; exit'
	run -1 setsid -w sh -c 'kv-lock a sh shares $$; exit'
	run -0 "$tests/terminal" 24 80 never x sh -c 'kv-queue add q: x; kv-queue work q: sh shares $$'
	for option in '-P 2' --progress '--drain INT'; do
		run -0 "$tests/terminal" 24 80 never x sh -c \
			"kv-queue add q: x; kv-queue work $option q: sh -c '! sh shares \$0' \$\$"
	done
}

# bats test_tags=quick
@test "descendants end before the next holder when kv-lock or its reaper is killed, or both" {
	for victims in holder reaper both; do
		on_terminal kv-lock --ttl 600 a sh tree
		case $victims in
		holder) kill -KILL "$holder" ;;
		reaper) kill -KILL "$reported" ;;
		both)
			kill -STOP "$holder" "$reported"
			kill -KILL "$holder" "$reported"
			;;
		esac
		run -0 timeout 60 kv-lock a flock -n work true
		assert_equal "$(await_fifo over)" 137
	done
}

@test "descendants end when all processes with kv-lock's arguments are killed" {
	on_terminal kv-lock --ttl 600 "a$$" sh tree
	pkill -STOP -f "^kv-lock --ttl 600 a$$"
	pkill -KILL -f "^kv-lock --ttl 600 a$$"
	run -0 timeout 60 flock work true
}

# bats test_tags=quick
@test "SIGTERM for kv-lock ends the descendants, and spares the caller" {
	on_terminal kv-lock --ttl 600 a sh tree
	kill "$holder"
	assert_equal "$(await_fifo over)" 143
	flock -n work true
}

@test "a signal for kv-lock or for its group reaches command and child once" {
	for nested in '' 'kv-lock b'; do
		for target in holder group; do
			rm -f log
			# shellcheck disable=SC2086 # several words
			on_terminal kv-lock a $nested python3 counter
			[ $target = holder ] && pid=$holder || pid=-$reported
			kill -USR1 -- "$pid"
			eventually has_lines 2
			kill -USR2 "$holder"
			assert_equal "$(await_fifo over)" 0
			assert_equal "$(sort log | xargs)" 'child command'
		done
	done
}
