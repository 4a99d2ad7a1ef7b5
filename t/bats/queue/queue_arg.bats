#!/usr/bin/env bats
# kv-queue work: --arg, dead letters by default, --give-up-on and --progress.
# shellcheck disable=SC2016,SC1083,SC2154 # for its shells; placeholders; the helper
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
}

add() { printf '%s\n' "$@" | kv-queue add --lines q: >/dev/null; }

# bats test_tags=quick
@test "--arg replaces its placeholders once, or appends the job" {
	add 'a b/c.tar.gz' d.e/f '{.}$(x).y'
	run -0 kv-queue work --arg q: printf '%s|%s|%s\n' {} {.}.mp3 {/}
	assert_output - <<-'END'
		a b/c.tar.gz|a b/c.tar.mp3|c.tar.gz
		d.e/f|d.e/f.mp3|f
		{.}$(x).y|{.}$(x).mp3|{.}$(x).y
	END
	add a/b.c
	assert_equal "$(kv-queue work --arg q: echo {/.} {..} {.c})" 'b {..} {.c}'
	add 'a b'
	run -0 kv-queue work --arg q: sh -c 'echo "$#:$1:$(cat)"' sh
	assert_output '1:a b:'
}

# refused PART ARGUMENT... - before the first job, with PART in the message.
refused() {
	run -2 kv-queue work -n "${@:2}"
	assert_output --partial -- "$1"
	assert_equal "$(kv-queue list q: | cut -f 2,3)" $'ready\t0'
}

# bats test_tags=quick
@test "a placeholder in a script needs --embed, whatever runs it" {
	add a
	for shell in 'sh -c' '/bin/bash -euo pipefail -c' 'timeout 9 env A=1 dash -ec --' \
		'kv-lock name -c' 'flock -w 9 file --command' 'su app -c' 'perl -e' 'ssh host'; do
		# shellcheck disable=SC2086 # several words
		refused --embed --arg q: $shell 'echo "{/}"'
	done
	refused --embed --arg q: python3 -c 'print({})'
	refused --embed -I % q: sh -c 'echo %'
	run -0 kv-queue work --embed -I % q: sh -c 'echo %'
	assert_output a
	add b
	echo 'echo "$@"' >script
	run -0 kv-queue work --arg q: sh script -c {}
	assert_output '-c b'
}

# bats test_tags=quick
@test "with --arg, -I names the only placeholder" {
	add a.b
	refused -I --arg q: sh -c 'echo "$1" {}' sh {}
	run -2 kv-queue work --arg -I @ q: echo {}
	run -0 kv-queue work --arg -I @ q: sh -c 'echo "$1" {} {.} {#}; cat' sh @
	assert_output 'a.b {} {.} {#}'
}

@test "an unknown placeholder, or a job that a script would not see, is refused" {
	add a
	for word in 'out/{#}.txt' '{%}' '{//}' '{1}' 'x/{1.}' '--in={1}' '{2}' 'x_{2/}'; do
		refused '{' --arg q: true {} "$word"
	done
	refused '$0' --arg q: sh -c 'gzip "$1"'
	refused '$0' --arg q: bash -ce 'gzip "$1"'
	refused '$0' --arg q: sh -c 'for f; do gzip "$f"; done' {}
	refused '-I @' --arg q: find {} -exec rm {} ';'
	refused --arg q: true curl -sI {}
	refused --arg q: true cc -I inc {}
	refused '$0' --arg q: bash -ec 'gzip "${@}"' {}
}

@test "a script is checked also if options stand between it and -c" {
	add a
	refused --embed --arg q: sh -c -- 'true;{}'
	refused '$0' --arg q: sh -c -e 'gzip "$1"'
}

@test "a shell's script is code even if it is one word" {
	add a
	refused --embed --arg q: sh -c './{}'
	refused --embed --arg q: env A=1 /bin/bash -eu -c '{.}'
	refused --embed -I @ q: sh -c bin/@
	run -0 kv-queue work --arg q: true gzip -c 'in/{}'
	add 'echo one'
	run -0 kv-queue work --arg q: sh -c {}
	assert_output one
}

accepted() {
	add a
	run -0 kv-queue work --arg q: true "$@"
	assert_output ''
}

@test "ordinary commands are accepted" {
	accepted grep -E 'a{1}| {2}' {}
	accepted rsync -e ssh 'host:{}' 'out/{/}'
	accepted sh -c 'awk "{print \$1}" "${0}"'
	accepted sh -c 'echo ${#} "${1}"' sh
	accepted sh -c 'gzip "$0"'
	accepted sh -c 'cp "$0" "$1"' from
	accepted su app -c 'gzip "$0"' {}
	accepted runuser -u app -- gzip -c {}
	accepted ssh -i key -v root@{} uptime
	accepted ssh -p
}

# bats test_tags=quick
@test "a repetition in a regular expression is no placeholder" {
	add a--b
	assert_equal "$(kv-queue work q: sed -E 's/-{2}/x/')" axb
	accepted sed -E 's/_{2}|={3}|/{2}//' {}
}

@test "-I implies --arg, so the job is not on standard input" {
	add a
	run -0 kv-queue work -I {} q: sh -c 'echo "$1:$(cat)"' sh {}
	assert_output a:
}

@test "dead letters have a default prefix, and a failure shows the job" {
	add $'a\e[2J'
	run -1 kv-queue work --tries 2 --backoff 0 --arg q: false
	assert_line --regexp "job 'q:[0-9]+' \(a.033\[2J\) failed .* moved to 'dead:q:[0-9]+' after attempt 2"
	kv-queue retry q:
	run -1 kv-queue work --tries 1 q: false
	refute_output --partial 2J
}

@test "on a terminal, a failure shows the job also without --arg" {
	add text
	run -1 script -qec 'kv-queue work --tries 1 q: false' /dev/null </dev/null
	assert_output --partial '(text) failed'
}

@test "retry explains a key or a prefix that is not the right one" {
	kv-set dead:q:1 job
	kv-set other:q:1 job
	run -1 kv-queue retry q: other:q:1
	assert_output --partial "does not begin with the --dead prefix 'dead:q:'"
	run -1 kv-queue retry dead:q:
	assert_output --partial "without 'dead:'"
	run -1 kv-queue retry none:
	assert_output ''
	kill -STOP "$server"
	run -75 kv-queue retry -t 0.1 dead:q:
	refute_output --partial "without 'dead:'"
}

@test "a job whose key has a NUL fails, and the command does not run" {
	printf '{"key64":"%s","value":"job"}\n' "$(printf 'q:a\0b' | base64)" | kv-set --bulk --json
	run -1 kv-queue work --tries 1 --arg q: touch
	assert_line --partial 'cannot pass a key that contains a NUL'
	[ ! -e job ]
}

@test "--give-up-on ends only the jobs with that status" {
	add 3 4 5
	run -1 kv-queue work --give-up-on 3 --give-up-on 5 --backoff 0 --arg q: \
		sh -c '[ "$KV_ATTEMPT" = 3 ] || exit "$1"' sh
	assert_equal "$(kv-get --values --prefix dead:q: | xargs)" '3 5'
	run -2 kv-queue work --give-up-on 0 q: true
}

@test "--tries still counts beside --give-up-on" {
	add 3 4
	run -1 kv-queue work --give-up-on 3 --tries 2 --backoff 0 --arg q: \
		sh -c 'echo "$1" >>ran; [ "$KV_ATTEMPT" = 3 ] || exit "$1"' sh
	assert_equal "$(sort ran | xargs)" '3 4 4'
	assert_equal "$(kv-get --values --prefix dead:q: | xargs)" '3 4'
}

@test "--progress ends with a summary" {
	add 0 0 3 4
	run -1 kv-queue work -n --progress --give-up-on 3 --backoff 1h --arg q: sh -c 'exit "$1"' sh
	assert_line --regexp '^kv-queue: 2 done, 2 failed attempts \(1 given up\), 1 left, in [0-9]'
	refute_output --partial $'\r'
	kv-set one:1 job
	run -1 kv-queue work --progress --tries 1 one: false
	assert_line --partial '0 done, 1 failed attempt (1 given up), 0 left'
}

# on_terminal SCRIPT
on_terminal() { "$tests/terminal" 24 80 never x bash -c "$1" 3>&-; }

@test "--progress leaves out the jobs that it cannot count" {
	run -69 on_terminal 'kv-queue work --progress -t 0.3 -a unix:absent q: true'
	assert_output --partial 'kv-queue: 0 done, 0 failed, in '
	refute_output --partial left
	kill -STOP "$server"
	run kv-queue work --progress -t 0.1 q: true
	assert_line --partial 'kv-queue: 0 done, 0 failed, in '
}

@test "--progress leaves redirected output alone, and ends an open line" {
	add a
	run -0 on_terminal 'kv-queue work --progress q: sh -c "cat; printf open >&2" >out'
	assert_equal "$(cat out)" a
	assert_output --regexp 'open.r.n(.r|.x1b.K)*kv-queue: 1 done'
	add a
	run -0 on_terminal 'kv-queue work --progress q: printf "50%%\r"'
	assert_output --partial '50%\r'
	refute_output --partial '50%\r\r\n'
}

@test "--progress prints whole lines if a pipe may lead to the terminal" {
	add 0.3
	run -0 on_terminal 'kv-queue work --progress --arg q: sh -c "sleep \$1; echo result" sh | tee log'
	assert_output --regexp 'running[^\\]*.r.n'
	assert_output --partial '\nresult\r\n'
}

@test "--progress prints at most one such line a second" {
	add 0.1 0.1 0.1 0.1 0.1 0.1
	began=$SECONDS
	run -0 on_terminal 'kv-queue work --progress --arg q: sleep | cat'
	assert [ "$(grep -o running <<<"$output" | wc -l)" -le $((SECONDS - began + 1)) ]
}

@test "--progress draws no line from the background" {
	add 0.3
	run -0 on_terminal 'set -m; kv-queue work --progress --arg q: sleep & wait $!'
	assert_output --partial 'kv-queue: 1 done'
	refute_output --partial running
}

@test "--progress keeps a line up to date on a terminal, and ^C still gets the summary" {
	add 0 600 600 600
	run env --default-signal "$tests/terminal" 24 80 '1 done, 0 failed, 2 running, 1 left, ' $'\3' \
		kv-queue work -P 2 --progress --arg q: sleep 3>&-
	assert_output --partial 's remaining'
	assert_output --partial 'kv-queue: 1 done, 0 failed, 3 left'
}

@test "--progress passes on all output, and draws its line only between lines" {
	add 20000
	run -0 "$tests/terminal" 24 80 never x kv-queue work --progress --arg q: seq 3>&-
	assert_equal "$(grep -o '[0-9]\\r\\n' <<<"$output" | wc -l)" 20000
	refute_output --regexp 'left.x1b.K[0-9]|[0-9].r[0-9] done'
}

@test "the -c of a command under a lock is not taken for a script" {
	echo abc >'a file'
	add 'a file'
	run -0 kv-queue work --arg q: flock file wc -c {}
	assert_output '4 a file'
	add c
	run -0 kv-queue work --arg --embed q: flock file grep -c '[a ]b{}' 'a file'
	assert_output 1
}

@test "a command under a lock is accepted with its own -c" {
	echo 'a b' >text
	add text
	assert_equal "$(kv-queue work --arg --embed q: flock file echo 'a {}')" 'a text'
	add text
	assert_equal "$(kv-queue work --arg q: flock file wc -c)" '4 text'
	add text
	assert_equal "$(kv-queue work --arg q: flock file grep -c 'a b')" 1
}

@test "a later --wait, --backoff or --drain overrides an earlier one" {
	add a
	run -3 kv-queue work -w 1h -w 0 --backoff 5 --backoff 1h --drain HUP --drain TERM q: sh -c 'exit 3'
	assert_output --partial 'retrying in 3600 s'
	run -1 kv-queue wait -w 1h -w 0 q:
	run -1 kv-lock name kv-lock -w 1h -w 0 name true
}
