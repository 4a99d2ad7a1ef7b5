#!/usr/bin/env bats
# On a terminal, the programs that run commands behave like flock, xargs and env.
# bats file_tags=full
# shellcheck disable=SC2016,SC2154 # for its shells; the helper sets variables

setup() {
	load helper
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

@test "kv-lock" { same_as 'flock file' 'kv-lock --ttl 100 name'; }
@test "kv-lock: a command that catches SIGTTIN, and kill %1" {
	same_as 'flock file' 'kv-lock --ttl 100 name' key ^C top kill
}
@test "kv-lock: a prompt that any signal ends, and a status after ^C" {
	same_as 'flock file' 'kv-lock --ttl 100 name' key password caught
}
@test "kv-lock --foreground" {
	same_as 'flock file' 'kv-lock --foreground --ttl 100 name' all key answer password ^C caught ^Z kill
}
@test "kv-lock: a wrapper that ignores SIGTTIN" {
	same_as 'flock file timeout --foreground 99' 'kv-lock --ttl 100 name timeout --foreground 99' key answer
}
@test "kv-lock in kv-lock" { same_as 'flock file' 'kv-lock --ttl 100 a kv-lock --ttl 100 b'; }
@test "kv-queue work" { same_as 'xargs -a ../prepare' 'kv-queue work --lease 100 --backoff 0 q:'; }
@test "kv-queue work -P" { same_as 'xargs -P 2 -a ../prepare' 'kv-queue work -P 2 --backoff 0 q:' key ^C; }
@test "kv-env" { same_as env 'kv-env -p q:'; }
@test "kv-env --watch" { same_as env 'kv-env --watch -p q:'; }
@test "kv-watch --exec" { same_as env 'kv-watch -n 1 -p q: --exec'; }
@test "kv-edit" { same_as env 'kv-edit q:job'; }
@test "kv-cluster run" { same_as env 'kv-cluster run -n 1 --'; }

@test "a command's kill 0 spares the script and the pager" {
	run -0 "$tests/terminal" 24 80 never x sh -c \
		'kv-lock name sh -c "kill 0" | cat; kv-lock name sh -c "kill 0"; echo "status $?"'
	assert_output --partial 'status 143'
}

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

@test "--foreground forwards a hangup to the command of a session leader" {
	echo 'trap ": >hung-up; exit" HUP; echo ready; while :; do sleep 0.01; done' >job
	python3 - <<-'END' 3>&-
		import os, pty, signal
		signal.signal(signal.SIGHUP, signal.SIG_DFL)
		pid, master = pty.fork()
		if pid == 0:
		    os.execlp("kv-lock", "kv-lock", "--foreground", "name", "sh", "job")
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
	cat >script <<-'END'
		{
			until pgrep -g 0 -x "$filter" && pgrep -F pid -r S; do :; done >/dev/null
			exec kv-lock name sh -c 'top -n 1; true'
		} | "$filter"
	END
	for filter in cat dd; do
		TERM=vt100 run -0 env --default-signal filter=$filter "$tests/terminal" 24 80 never x \
			sh -c 'echo $$ >pid; . ./script'
		assert_output --partial 'load average'
	done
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

@test "a pager of standard error alone has the terminal first" {
	echo '[ "$(ps -o tpgid= -p $$)" -eq $$ ] || echo "not with the command" >&2' >job
	printf '#!/bin/sh\n: >paging; cat\n' >less
	chmod +x less
	like_flock 0 'not with the command' x sh -c 'rm -f paging
		{ until [ -e paging ]; do :; done; exec $lock sh job 2>&1 >out; } | ./less'
}

@test "a caller that goes on, a worker without input and openssl keep the terminal" {
	echo '[ "$(ps -o tpgid= -p $$)" -eq $$ ] || echo "not with the command"' >job
	cat >caller <<-'END'
		import os, select, subprocess, sys
		child = subprocess.Popen(sys.argv[1:], stdin=subprocess.DEVNULL)
		select.select([os.pidfd_open(child.pid)], [], [])
	END
	printf '#!/bin/sh\n: >asking; cat\n' >openssl
	chmod +x openssl
	sh prepare
	for line in 'python3 caller kv-lock name sh job' 'python3 caller sh -c "kv-lock name sh job; exit"' \
		'kv-queue work q: sh job </dev/null' \
		'{ until [ -e asking ]; do :; done; exec kv-lock name sh job; } | ./openssl'; do
		run -0 env --default-signal "$tests/terminal" 24 80 never x sh -c "$line; exit" 3>&-
		assert_output --partial 'not with the command'
	done
}

@test "openssl and a password prompt before the pipe keep the terminal" {
	echo '[ "$(ps -o tpgid= -p $$)" -eq $$ ] || echo "not with the command"; : >over' >job
	printf '#!/bin/sh\n: >asking; until [ -e over ]; do :; done\n' >openssl
	chmod +x openssl
	run -0 env --default-signal "$tests/terminal" 24 80 never x sh -c \
		'stty -echo; kv-lock name sh job <job | cat; exit' 3>&-
	assert_output --partial 'not with the command'
	for first in ./openssl '{ stty -echo; . ./openssl; }'; do
		rm -f asking over
		run -0 env --default-signal "$tests/terminal" 24 80 never x sh -c \
			"$first | { until [ -e asking ]; do :; done; exec kv-lock name sh job; }; exit" 3>&-
		assert_output --partial 'not with the command'
	done
}

@test "a prompt that is open after the pipe keeps the terminal" {
	echo '[ "$(ps -o tpgid= -p $$)" -eq $$ ] || echo "not with the command" >&2
		kill "$(cat pid)"' >job
	echo 'echo $$ >pid; read -r _ </dev/tty' >ask
	echo 'until [ -s pid ] && grep -q "^State:.S" "/proc/$(cat pid)/status"; do :; done
		exec "$@"' >later
	run -0 env --default-signal "$tests/terminal" 24 80 never x sh -c \
		'sh later kv-lock name sh job | sh ask; exit 0' 3>&-
	assert_output --partial 'not with the command'
	# A filter of typed input is no prompt.
	rm pid
	run -0 env --default-signal "$tests/terminal" 24 80 never x sh -c \
		'sh ask | sh later kv-lock name sh job; exit' 3>&-
	refute_output --partial 'not with the command'
}

@test "echo that is off keeps the terminal from no command that cannot wait" {
	echo '[ "$(ps -o tpgid= -p $$)" -ne $$ ] || echo "with the command"' >job
	for line in 'kv-lock name sh job | cat' "trap '' TTIN; : | kv-lock name sh job"; do
		run -0 env --default-signal "$tests/terminal" 24 80 never x sh -c \
			"stty -echo; $line; exit" 3>&-
		assert_output --partial 'with the command'
	done
}

@test "a command with no input has the terminal if its callers wait for it" {
	echo '[ "$(ps -o tpgid= -p $$)" -ne $$ ] || echo "with the command"' >job
	for line in 'kv-lock name sh job </dev/null' 'echo job | xargs kv-lock name sh' \
		'echo "$(kv-lock name sh job </dev/null)"'; do
		run -0 env --default-signal "$tests/terminal" 24 80 never x sh -c "$line; exit" 3>&-
		assert_output --partial 'with the command'
	done
}

@test "a worker leaves the terminal to an unknown neighbour, which may prompt later" {
	echo '[ "$(ps -o tpgid= -p $$)" -eq $$ ] || echo "not with the command"' >job
	printf '#!/bin/sh\n: >begun; cat\n' >upload
	chmod +x upload
	for rest in ./upload 'cat | ./upload'; do
		rm -f begun
		sh prepare
		run -0 env --default-signal "$tests/terminal" 24 80 never x sh -c \
			"{ until [ -e begun ]; do :; done; exec kv-queue work q: sh job; } | $rest; exit" 3>&-
		assert_output --partial 'not with the command'
	done
}

@test "each job of a worker gets the terminal beside a known filter" {
	echo '[ "$(ps -o tpgid= -p $$)" -ne $$ ] || echo "$KV_KEY" >>had' >job
	printf 'q:%s\t1\n' a b | kv-set --bulk
	env --default-signal "$tests/terminal" 24 80 never x sh -c 'echo $$ >pid
		{
			until pgrep -g 0 -x cat && pgrep -F pid -r S; do :; done >/dev/null
			exec kv-queue work q: sh job
		} | cat' 3>&-
	assert_equal "$(xargs <had)" 'q:a q:b'
}

@test "the caller gets the terminal back when kv-lock is killed" {
	echo 'kill -KILL "$(cat pid)"; read -r _' >job
	echo 'echo $$ >pid; exec kv-lock name sh job' >lock
	run -0 env --default-signal "$tests/terminal" 24 80 never x sh -c \
		'sh lock; until [ "$(ps -o tpgid= -p $$)" -eq $$ ]; do :; done' 3>&-
}

# In its own session, the command could only get a ^C that is forwarded. SIGUSR1
# takes the same way after it.
@test "--foreground does not repeat a ^C to the command" {
	echo 'trap "echo spared; exit" USR1; echo ready ready; while :; do sleep 0.01; done' >job
	run env --default-signal "$tests/terminal" 24 80 ready $'\3' sh -c 'trap "kill -USR1 \$!" INT
		env --default-signal kv-lock --foreground name setsid sh job & wait; wait' 3>&-
	assert_output --partial spared
}

@test "^C reaches the script, whatever the command makes of it" {
	echo 'trap "exit $1" INT; echo ready ready; read -r _' >job
	like_flock 3 cancelled $'\3' bash -c 'trap "echo cancelled; exit 3" INT; $lock sh job 0; exit 0'
	for option in '' --foreground; do
		run -0 env --default-signal "$tests/terminal" 24 80 ready $'\3' \
			kv-lock ${option:+"$option"} name sh job 0 3>&-
	done
}

@test "a suspended command gets SIGTERM when its lease ends, and kv-lock says why" {
	# bash's wait returns at once for a job that it last saw stopped.
	await='tail --pid="$pid" -s 0.1 -f /dev/null'
	mkfifo ended
	echo 'trap "echo terminated >ended; exit" TERM; echo ready ready; read -r _' >job
	for option in '' --foreground; do
		run -0 env --default-signal HISTFILE= "$tests/terminal" 24 80 ready $'\32' bash --norc -ic \
			"kv-lock $option --ttl 3 name sh job; pid=\$(jobs -p); cat ended; $await; jobs" 3>&-
		assert_output --partial terminated
		assert_output --partial 'terminating the command, which was suspended'
		assert_output --partial 'Exit 75'
	done
}

@test "a command and its pager can both set the terminal's modes" {
	mkfifo go
	echo 'stty sane </dev/tty && echo && read -r _ <go && echo both' >job
	echo 'read -r _ && stty sane </dev/tty && echo >go && cat' >pager
	like_flock 0 both x bash --norc -ic '$lock sh job | sh pager'
}
