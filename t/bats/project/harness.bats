#!/usr/bin/env bats
# harness.bats - t/run, and the linters.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# suite FILE - standard input, where "test" stands for bats's keyword.
suite() {
	sed 's/^test /@test /; s/^tags /# bats test_tags=/' >"$1"
}

# run_files TIER FILE... - without a timeout: after a test that ends at once, bats
# may fail to stop its timer, and then waits for it.
run_files() {
	env -i PATH="${PATH//"$BATS_LIBEXEC:"/}" BUILD="$PWD" TMPDIR="$PWD" JOBS=1 \
		BATS_TEST_TIMEOUT='' KV_TEST_TIER="$1" "$source_dir/t/run" "${@:2}" 3>&-
}

# program NAME LINE - a test program that prints this result.
program() {
	printf '#!/bin/sh\necho 1..1; echo "%s"\n' "$2" >"$1"
	chmod +x "$1"
}

@test "the quick tier leaves out the tests tagged full, unless they are quick too" {
	suite a.bats <<-'END'
		test plain { true; }
		tags full
		test slow { true; }
		tags full,quick
		test exception { true; }
	END
	run -0 run_files quick ./a.bats
	assert_line '2 passed, 0 failed'
	refute_output --partial slow
	run -0 run_files full ./a.bats
	assert_line '3 passed, 0 failed'
}

@test "under a sanitizer, the quick tier runs a suite with the tag sanitize whole" {
	for tags in full full,threads,sanitize; do
		suite "${tags##*,}.bats" <<<'test slow { true; }'
		sed -i "1i # bats file_tags=$tags" "${tags##*,}.bats"
	done
	program plain 'ok 1'
	echo 'gcc -O2' >flags
	run -0 run_files quick ./plain ./full.bats ./sanitize.bats
	assert_line '1 passed, 0 failed'
	echo 'clang -fsanitize=address' >flags
	run -0 run_files quick ./plain ./full.bats ./sanitize.bats
	assert_line '2 passed, 0 failed'
	assert_line --partial 'sanitize: ok 1 slow'
}

@test "a quick run and the rest run each test once, and again what was skipped or sampled" {
	for name in plain skips; do
		suite $name.bats <<-END
			test first { [ $name = plain ] || [ -e installed ] || skip; }
			tags full
			test second { true; }
			tags full,quick
			test third { true; }
		END
	done
	# shellcheck disable=SC2016 # for that program
	program whole 'ok 1 $KV_TEST_TIER'
	# shellcheck disable=SC2016
	program sampled $'# sample\nok 1 $KV_TEST_TIER'
	run -0 run_files quick ./plain.bats ./skips.bats ./whole ./sampled
	touch installed
	run -0 run_files rest ./plain.bats ./skips.bats ./whole ./sampled
	assert_equal "$(sed -n 's/^\.*\(.*\): ok [0-9] /\1=/p' <<<"$output" | sort | xargs)" \
		'plain=second sampled=full skips=first skips=second skips=third whole=rest'
}

# bats test_tags=quick
@test "a unit test runs in the quick tier or in the rest, and reports a sample" {
	cat >tiers.c <<-'END'
		#include "test.h"
		static void plain(void) {}
		static void slow(void) {}
		static void seeded(void) { printf("# %u\n", test_rounds(8)); }
		TEST_MAIN(T(plain), T_FULL(slow), T(seeded))
	END
	${CC:-gcc} -std=gnu23 -I"$source_dir/t/unit" tiers.c -o tiers
	assert_equal "$(KV_TEST_TIER=quick ./tiers | xargs)" 'ok 1 plain # 2 ok 2 seeded # sample 1..2'
	assert_equal "$(KV_TEST_TIER=quick ./tiers plain | xargs)" 'ok 1 plain 1..1'
	assert_equal "$(KV_TEST_TIER=rest ./tiers | xargs)" 'ok 1 slow 1..1'
	assert_equal "$(KV_TEST_TIER=full ./tiers | xargs)" 'ok 1 plain ok 2 slow # 8 ok 3 seeded 1..3'
}

@test "a quick file over its budget is reported, and passes" {
	suite large.bats <<-'END'
		test busy { (ulimit -t 2 && exec sha256sum /dev/zero) || true; }
	END
	sed '1i # cpu_budget=600' large.bats >allowed.bats
	run -0 run_files quick ./large.bats ./allowed.bats
	assert_line --regexp '^OVER BUDGET: ./large.bats took [0-9.]+ s of CPU, and may take 1.5$'
	refute_line --regexp '^OVER BUDGET: ./allowed'
	run -0 run_files full ./large.bats
	refute_output --partial 'OVER BUDGET'
}

# bats test_tags=quick
@test "the file that took longest starts first, and a skip has its reason" {
	mkdir t
	program t/short 'ok 1 a'
	program t/long 'ok 1 b # skip no such device'
	printf '%s\n' '1.0 0 0 t/short' '9.0 0 0 t/long' >t/times.full
	run -0 run_files full t/short t/long
	assert_line -n 0 --partial long:
	assert_line --regexp '^ +[0-9.]+ s, CPU +[0-9.]+ s  t/short$'
	assert_line 'SKIPPED 1: no such device'
	assert_line '1 passed, 0 failed, 1 skipped'
}

# bats test_tags=quick
@test "two files cannot share one result" {
	mkdir -p a/t b/t
	program a/t/x 'not ok 1'
	program b/t/x 'ok 1'
	run -2 run_files full a/t/x b/t/x
	assert_output --partial 'several files'
}

# bats test_tags=quick
@test "reap fails if any of the processes failed" {
	false &
	first=$!
	true &
	reap "$first" $! || status=$?
	assert_equal "$status" 1
}

@test "a failure in a function is reported with its line" {
	suite a.bats <<-END
		setup() { load "$tests/helper"; }
		inner() {
			false
			true
		}
		test fails { inner; }
	END
	ln -s "$source_dir/cmd" cmd
	mkdir -p t/bats
	mv a.bats t/bats
	run -1 run_files full t/bats/a.bats
	assert_output --regexp 'inner. in file .*a.bats, line 3'
	assert_line '0 passed, 1 failed'
}

@test "checks that errexit ignores are found" {
	command -v shfmt >/dev/null || skip 'shfmt, which make lint installs, is missing'
	suite a.bats <<-'END'
		both() {
			[ -e a ]
			[ -e b ]
		}
		is_gone() { ! test -e a; }
		test a {
			[ -e a ] && [ -e b ]
			! grep -q a b
			eventually both
			eventually is_gone
			! sanitized || skip
			if [ -e a ] && [ -e b ]; then true; fi
			cmp a b | head
			x=$(echo a | grep -F -q b; echo c)
		}
	END
	run -1 "$source_dir/t/lint/assertions" a.bats
	assert_equal "$(cut -d : -f 2 <<<"$output" | xargs)" '2 7 8 13 14'
}

# bats test_tags=quick
@test "lint refuses a check by jq that passes without input" {
	sed 's/JQ/jq/' >script <<-'END'
		JQ -e .ok # -n
		JQ -en 'input | .ok'; JQ -se '.[0]' file
		x=$(a | JQ -r --arg b "c d" --arg e $(f g) '.a | .b' \
			-e)
		[ "$(JQ .n)" -eq 1 ] && JQ '-e' | grep -e x
		sh -c 'JQ --exit-status .ok'
	END
	run -1 "$source_dir/t/lint/jq" script
	assert_equal "$(cut -d : -f 2 <<<"$output" | xargs)" '1 3 6'
}

@test "lint takes the files that differ from a commit, and for the compilers their includers" {
	command -v git >/dev/null || skip 'git is not installed'
	mkdir -p common/a t/unit
	touch common/a/{low,other}.h
	echo '#include "a/low.h"' >common/a/low.c
	echo '#include "a/low.h"' >common/a/high.h
	echo '#include "a/high.h"' >t/unit/user.c
	echo '#include "a/other.h"' >common/a/other.c
	echo '#include "../a/gone.h"' >common/a/left.c
	echo 'int moved;' >common/a/gone.h
	git init -q
	git add common t
	git -c user.name=test -c user.email=test@example.org commit -qm first
	echo 'int low;' | tee common/a/low.h >t/new.c
	git mv common/a/gone.h t/moved.h
	run -0 "$source_dir/t/lint/files" HEAD
	assert_equal "${lines[*]}" "$(echo common/a/low.{c,h} t/{moved.h,new.c})"
	run -0 "$source_dir/t/lint/files" --includers HEAD
	assert_equal "${lines[*]}" "$(echo common/a/{high.h,left.c,low.c,low.h} t/{moved.h,new.c})"
	run -0 "$source_dir/t/lint/files" 0123abcd
	assert_line common/a/other.c
	touch .clang-tidy
	run -0 "$source_dir/t/lint/files" HEAD
	assert_line common/a/other.c
}

@test "no two tests of a run are given the same port" {
	export KV_TEST_PORTS=$BATS_TEST_TMPDIR/ports
	truncate -s 30000 "$KV_TEST_PORTS"
	for count in 8 2 1 3; do
		"$tests/socket" free $count
	done | xargs -n 1 >"$BATS_TEST_TMPDIR/given"
	assert_equal "$(sort -u "$BATS_TEST_TMPDIR/given" | wc -l)" 14
}

# bats test_tags=quick
@test "lint refuses an unknown top-level entry and a large file" {
	mkdir -p tree/{build,t/releases}
	cd tree
	truncate -s 1M build/object t/releases/0123456.tar.gz
	"$source_dir/t/lint/tree"
	mkdir bench.123456
	truncate -s 1M t/store.log
	run -1 "$source_dir/t/lint/tree"
	assert_line 'bench.123456: does not belong at the top level'
	assert_line 't/store.log: is larger than 256 KiB'
}

@test "a teardown spares a process of another test file that has reused a pid" {
	TEST_REPORTS=elsewhere tail -f /dev/null 3>&- &
	stranger=$!
	eventually grep -qa TEST_REPORTS=elsewhere "/proc/$stranger/environ"
	run -1 kill_own "$stranger"
	TEST_REPORTS=elsewhere kill_own "$stranger"
	wait "$stranger" || [ $? -eq 137 ]
}
