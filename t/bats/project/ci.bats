#!/usr/bin/env bats
# .ci/run, with stubs in place of the commands that it runs.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	mkdir .ci t bin
	cp "$source_dir/.ci/run" .ci
	echo 'LAST_LINTED := 0123abcd' >Makefile
	grep '^CI_SAMPLES := ' "$source_dir/Makefile" >>Makefile
	for command in t/deps t/deb .ci/tools; do
		stub $command true
	done
	stub t/bare 'echo "bare $*" >>calls'
	stub_make ''
}

stub() {
	printf '#!/bin/sh\n%s\n' "$2" >"$1"
	chmod +x "$1"
}

# stub_make CASES - of its arguments. Otherwise a target for tests has one.
stub_make() {
	stub bin/make "echo \"make \$*\" >>calls
		case \$* in $1 *check*) echo '1 passed, 0 failed' ;; esac"
}

ci() {
	env -u SINCE PATH="$PWD/bin:$PATH" .ci/run "$@" 3>&-
}

@test "a change gets make check, the rest of the full tier, and lint since the recorded commit" {
	run -0 ci
	grep 'bare root .* make check ' calls
	grep ' KV_SIM_SEEDS=400 .* check TIER=rest$' calls
	grep ' lint-source SINCE=0123abcd$' calls
	for target in dist rados releases network systemd; do
		grep " check-$target TIER=quick$" calls
	done
	grep '^make -s sanitize ' calls
	grep '^make -s tsan ' calls
	run -1 grep -E 'mutants|fuzz|trixie|arm$' calls
}

@test "a release runs the stages that are named, or all" {
	run -0 ci release mutants network
	assert_line '1 passed, 0 failed'
	assert_equal "$(sed 's/.*-g0 \|make -s //' calls)" $'check-network TIER=full\nmutants'
	run -0 ci release full
	grep ' check TIER=full$' calls
	rm calls
	run -0 ci release
	grep ' lint-source SINCE=$' calls
	grep ' mutants$' calls
	grep ' check-arm$' calls
	grep '^make -s arm$' calls
	run -1 grep -E 'KV_(SIM_SEEDS|CRASHTEST_STATES).* check ' calls
	grep 'bare new .* trixie$' calls
}

@test "an unknown stage is refused before anything runs" {
	for words in fuzz 'release fuzz fuz'; do
		# shellcheck disable=SC2086 # several words
		run -2 ci $words
		assert_line --partial 'stages: lint '
	done
	[ ! -e calls ]
}

@test "a stage that is skipped as a whole is reported, and fails a release" {
	stub_make '*check-rados*) printf "SKIPPED 9: no Ceph\n0 passed, 0 failed, 9 skipped\n" ;;'
	run -0 ci
	assert_line 'rados: SKIPPED, because it cannot run here:'
	assert_line '9 skipped'
	run -1 ci release rados network
	assert_line '1 passed, 1 failed'
	stub t/bare 'echo not root; exit 77'
	run -1 ci release trixie network
	assert_line 'trixie: not root'
	assert_line '1 passed, 1 failed'
}

@test "a full tier without a test fails the run" {
	stub_make '*check?TIER=rest) echo "0 passed, 0 failed" ;;'
	run -1 ci
}

@test "a stage that fails without a count fails the run" {
	stub_make '*lint-source*) exit 2 ;;'
	run -1 ci
	assert_line --regexp '^[0-9]+ passed, 1 failed$'
}
