#!/usr/bin/env bats
# kv-queue work: --arg, dead letters by default, --give-up-on and --progress.
# shellcheck disable=SC2016,SC1083,SC2154 # for its shells; placeholders; the helper

setup() {
	load helper
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
}

add() { printf '%s\n' "$@" | kv-queue add --lines --raw q: >/dev/null; }

@test "--arg replaces its placeholders once, or appends the job" {
	add 'a b/c.tar.gz' d.e/f '{.}$(x).y'
	run -0 kv-queue work --arg q: printf '%s|%s|%s\n' {} {.}.mp3 {/}
	assert_output - <<-'END'
		a b/c.tar.gz|a b/c.tar.mp3|c.tar.gz
		d.e/f|d.e/f.mp3|f
		{.}$(x).y|{.}$(x).mp3|{.}$(x).y
	END
	add a/b.c
	assert_equal "$(kv-queue work --arg q: echo {/.} {..})" 'b {..}'
	add 'a b'
	run -0 kv-queue work --arg q: sh -c 'echo "$#:$1:$(cat)"' sh
	assert_output '1:a b:'
}

@test "a placeholder in a shell's script is refused with --arg, and -I warns of it" {
	add a
	for shell in 'sh -c' '/bin/bash -euo pipefail -c' 'timeout 9 env A=1 dash -ec --' \
		'kv-lock name -c' 'flock -w 9 file --command'; do
		# shellcheck disable=SC2086 # several words
		run -2 kv-queue work --arg q: $shell 'echo "{/}"'
		assert_output --partial "sh -c '... \"\$1\"' sh {}"
	done
	run -2 kv-queue work --arg q: sh -c
	run -2 kv-queue work --arg -I % q: echo %
	run -0 kv-queue work -I % q: sh -c 'echo %'
	assert_line --partial 'would run as code'
	assert_line a
	add b
	echo 'echo "$@"' >script
	run -0 kv-queue work --arg q: sh script -c {}
	assert_output '-c b'
}

@test "-I warns once if commands read the job from their input" {
	add a b c
	run -0 --separate-stderr kv-queue work -P 2 -I {} q: sh -c 'cat; echo' sh {}
	assert_equal "$(grep -c -e --arg <<<"$stderr")" 1
	assert_output --partial c
}

@test "dead letters have a default prefix, and a failure shows the job" {
	add $'a\e[2J'
	run -0 kv-queue work --tries 2 --backoff 0 --arg q: false
	assert_line --regexp "job 'q:[0-9]+' \(a.033\[2J\) failed .* moved to 'dead:q:[0-9]+' after attempt 2"
	kv-queue retry q:
	run -0 kv-queue work --tries 1 q: false
	refute_output --partial 2J
}

@test "--give-up-on ends only the jobs with that status" {
	add 3 4 5
	run -1 kv-queue work --give-up-on 3 --give-up-on 5 --strict --backoff 0 --arg q: \
		sh -c '[ "$KV_ATTEMPT" = 3 ] || exit "$1"' sh
	assert_equal "$(kv-get --values --prefix dead:q: | xargs)" '3 5'
	run -2 kv-queue work --give-up-on 0 q: true
}

@test "--tries still counts beside --give-up-on" {
	add 3 4
	kv-queue work --give-up-on 3 --tries 2 --backoff 0 --arg q: \
		sh -c 'echo "$1" >>ran; [ "$KV_ATTEMPT" = 3 ] || exit "$1"' sh
	assert_equal "$(sort ran | xargs)" '3 4 4'
	assert_equal "$(kv-get --values --prefix dead:q: | xargs)" '3 4'
}

@test "--progress ends with a summary" {
	add 0 0 3 4
	run -4 kv-queue work -n --progress --give-up-on 3 --backoff 1h --arg q: sh -c 'exit "$1"' sh
	assert_line --regexp '^kv-queue: 2 done, 2 failed attempts \(1 given up\), 1 left, in [0-9]'
	refute_output --partial $'\r'
}

# bats test_tags=full
@test "--progress keeps a line up to date on a terminal, and ^C still gets the summary" {
	add 0 600 600 600
	run env --default-signal "$tests/terminal" 24 80 '1 done, 0 failed, 2 running, 1 left, ' $'\3' \
		kv-queue work -P 2 --progress --arg q: sleep 3>&-
	assert_output --partial 's remaining'
	assert_output --partial 'kv-queue: 1 done, 0 failed, 3 left'
}

# bats test_tags=full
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
	run -0 kv-queue work --arg q: flock file grep -c '[a ]b{}' 'a file'
	assert_output 1
}
