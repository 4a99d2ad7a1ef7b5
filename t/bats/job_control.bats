#!/usr/bin/env bats
# On a terminal, the programs that run commands behave like flock, xargs and env.
# bats file_tags=full
# shellcheck disable=SC2154 # the helper sets variables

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

@test "a parallel job that needs the terminal says so, and ^C ends it" {
	kv-set q:a 1
	kv-set q:b 1
	run -254 env --default-signal "$tests/terminal" 24 80 'cannot use the terminal' $'\3' \
		kv-queue work -P 2 --lease 600 q: sh -c 'read -r _ </dev/tty' 3>&-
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
