#!/usr/bin/env bats
# On a terminal, the programs that run commands behave like flock, xargs and env.
# bats file_tags=full
# shellcheck disable=SC2016,SC2154 # for its shells; the helper sets variables

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
	echo 'kv-set q:job 1' >prepare
}

# same_as REFERENCE PREFIX [KEY...]
same_as() {
	"$tests/job_control" "$1" "${@:3}" >expected 3>&-
	run ! grep 'script ^C: .' expected
	grep -x 'background key: other-gottwo finished next' expected
	run "$tests/job_control" "${@:2}" 3>&-
	assert_output "$(<expected)"
}

@test "kv-lock" { same_as 'flock file' 'kv-lock --ttl 100 name' all; }
@test "kv-lock: a command that catches SIGTTIN, and kill %1" {
	same_as 'flock file' 'kv-lock --ttl 100 name' key ^C top kill
}
@test "kv-lock: a prompt that any signal ends, and a status after ^C" {
	same_as 'flock file' 'kv-lock --ttl 100 name' all key password caught
}
@test "kv-lock: a wrapper that ignores SIGTTIN" {
	same_as 'flock file timeout --foreground 99' 'kv-lock --ttl 100 name timeout --foreground 99' key answer
}
@test "kv-lock in kv-lock" { same_as 'flock file' 'kv-lock --ttl 100 a kv-lock --ttl 100 b'; }
@test "kv-queue work" { same_as 'xargs -a ../prepare' 'kv-queue work --lease 100 --backoff 0 q:' all; }
@test "kv-queue work -P" { same_as 'xargs -P 2 -a ../prepare' 'kv-queue work -P 2 --backoff 0 q:' key ^C; }
@test "kv-env" { same_as env 'kv-env -p q:'; }
@test "kv-env --watch" { same_as env 'kv-env --watch -p q:'; }
@test "kv-watch --exec" { same_as env 'kv-watch -n 1 -p q: --exec'; }
@test "kv-edit" { same_as env 'kv-edit q:job'; }
@test "kv-cluster run" { same_as env 'kv-cluster run -n 1 --'; }

@test "^C ends a worker whose command catches it, and keeps the job" {
	sh prepare
	run -254 env --default-signal "$tests/terminal" 24 80 ready $'\3' kv-queue work --tries 1 q: \
		sh -c 'trap "exit 255" INT; echo ready ready; read -r _ </dev/tty' 3>&-
	kv-get q:job
}

@test "^C ends a worker whose command catches it and succeeds" {
	printf 'q:%s\t1\n' a b | kv-set --bulk
	run -254 env --default-signal "$tests/terminal" 24 80 ready $'\3' kv-queue work q: \
		sh -c 'trap "exit 0" INT; echo ready ready; read -r _ </dev/tty' 3>&-
	assert_equal "$(kv-get -k -p q:)" q:b
}

@test "kv-lock forwards a hangup to the command of a session leader" {
	echo 'trap ": >hung-up; exit" HUP; echo ready; while :; do sleep 0.01; done' >job
	python3 - <<-'END' 3>&-
		import os, pty, signal
		signal.signal(signal.SIGHUP, signal.SIG_DFL)
		pid, master = pty.fork()
		if pid == 0:
		    os.execlp("kv-lock", "kv-lock", "name", "sh", "job")
		os.read(master, 1)
		os.close(master)
		os.waitpid(pid, 0)
	END
	[ -e hung-up ]
}

@test "a parallel job that needs the terminal says so, and ^C ends it" {
	kv-set q:a 1
	kv-set q:b 1
	for job in 'read -r _' 'stty sane'; do
		run -254 env --default-signal "$tests/terminal" 24 80 'cannot use the terminal' $'\3' \
			kv-queue work -P 2 --lease 600 q: sh -c "$job </dev/tty" 3>&-
	done
}

@test "a command in a pipeline can set the terminal's modes" {
	TERM=vt100 run -0 env --default-signal "$tests/terminal" 24 80 never x \
		sh -c 'kv-lock name top -n 1 | cat'
	assert_output --partial 'load average'
}

# like_flock STATUS TEXT KEYS COMMAND... - with flock and with kv-lock as $lock,
# COMMAND ends so and prints TEXT. KEYS are typed after "ready ready".
like_flock() {
	for lock in 'flock file' 'kv-lock name'; do
		run "-$1" env --default-signal lock="$lock" HISTFILE= \
			"$tests/terminal" 24 80 ready "${@:3}" 3>&-
		assert_output --partial "$2"
	done
}

@test "the quit key ends kv-lock with its command" {
	ulimit -c 0
	like_flock 253 ready $'\34' sh -c 'exec $lock sh -c "echo ready ready; read -r _"'
}

@test "a command reads the terminal in a substitution, with its input redirected, and after ^Z" {
	echo 'echo ready ready >&2; read -r line </dev/tty; echo "got $line"' >ask
	like_flock 0 'got yes' $'yes\n' bash --norc -ic 'echo "$($lock sh ask)"'
	like_flock 0 'got yes' $'yes\n' sh -c '$lock sh ask </dev/null; exit'
	like_flock 0 'got yes' $'yes\n' sh -c '$lock sh ask <ask; exit'
	# No shell could continue an orphaned group, so the kernel does not stop it.
	like_flock 0 'got yes' $'\32yes\n' sh -c 'exec $lock sh ask'
}

@test "a pipeline in the background is not stopped for the terminal" {
	like_flock 0 'has run' x bash --norc -ic '$lock printf "has %s" run | cat & wait $!'
}

@test "a command learns of a new window size while a pager has the terminal" {
	echo 'trap "echo resized; exit" WINCH; echo; while :; do sleep 0.01; done' >job
	printf '#!/bin/sh\n: >paging; read -r _; stty rows 30 </dev/tty; cat\n' >less
	chmod +x less
	like_flock 0 resized x sh -c 'rm -f paging
		{ until [ -e paging ]; do :; done; exec $lock sh job; } | ./less'
}

@test "^C reaches the script, whatever the command makes of it" {
	echo 'trap "exit $1" INT; echo ready ready; read -r _' >job
	like_flock 3 cancelled $'\3' bash -c 'trap "echo cancelled; exit 3" INT; $lock sh job 0; exit 0'
	run -0 env --default-signal "$tests/terminal" 24 80 ready $'\3' kv-lock name sh job 0 3>&-
}

@test "a suspended command gets SIGTERM when its lease ends, and kv-lock says why" {
	# bash's wait returns at once for a job that it last saw stopped.
	await='tail --pid="$pid" -s 0.1 -f /dev/null'
	mkfifo ended
	echo 'trap "echo terminated >ended; exit" TERM; echo ready ready; read -r _' >job
	run -0 env --default-signal HISTFILE= "$tests/terminal" 24 80 ready $'\32' bash --norc -ic \
		"kv-lock --ttl 3 name sh job; pid=\$(jobs -p); cat ended; $await; jobs" 3>&-
	assert_output --partial terminated
	assert_output --partial 'terminating the command, which was suspended'
	assert_output --partial 'Exit 75'
}

@test "a command and its pager can both set the terminal's modes" {
	mkfifo go
	echo 'stty sane </dev/tty && echo && read -r _ <go && echo both' >job
	echo 'read -r _ && stty sane </dev/tty && echo >go && cat' >pager
	like_flock 0 both x bash --norc -ic '$lock sh job | sh pager'
}

@test "a command that ignores ^Z gets SIGTERM before SIGKILL" {
	mkfifo ended
	echo 'trap "" TSTP; trap "echo terminated >ended; exit" TERM; echo ready ready
		while :; do sleep 0.01; done' >job
	run -0 env --default-signal HISTFILE= "$tests/terminal" 24 80 ready $'\32' bash --norc -ic \
		'kv-lock --ttl 3 name sh job; cat ended' 3>&-
	assert_output --partial terminated
}

@test "^C reaches a command that has made its own process group" {
	run -254 env --default-signal "$tests/terminal" 24 80 ready $'\3' \
		kv-lock name timeout 600 sh -c 'echo ready ready; exec sleep 600' 3>&-
}

@test "--drain INT lets the only job finish after ^C" {
	printf 'q:%s\t1\n' a b | kv-set --bulk
	mkfifo go
	# Only a worker that has seen the signal starts no other job.
	run -0 env --default-signal "$tests/terminal" 24 80 ready $'\3' sh -c '
		await() { until grep -q "$1" /proc/$!/status; do :; done; }
		finish() { await "^ShdPnd:.0*$"; await "^State:.S"; echo >go; }
		trap finish INT
		env --default-signal kv-queue work --drain INT q: sh -c "echo ready ready; cat go" &
		wait; wait $!' 3>&-
	assert_equal "$(kv-get -k -p q:)" q:b
}
