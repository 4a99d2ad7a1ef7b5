#!/usr/bin/env bats
# "make coverage", in a tree with one small program and one test.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export DEPS=no
	command -v git llvm-cov-22 ld.lld-22 clang-22 >found || true
	[ "$(wc -l <found)" = 4 ] || skip 'git, or clang, lld or llvm 22, is not installed'
	clang-22 -fprofile-instr-generate -x c - <<<'int main(void) { return 0; }' ||
		skip 'libclang-rt-22-dev is not installed'
	mkdir -p tree/{cmd/kv-{toy,same},common/base,t/bats}
	cd "$source_dir" || exit
	cp --parents Makefile cmd/install/libraries common/base/banned.h t/{coverage,deps,run} \
		"$BATS_TEST_TMPDIR/tree"
	cd "$BATS_TEST_TMPDIR/tree" || exit
}

# coverage COMMAND - that is the test. Prints the report.
coverage() {
	printf '#!/bin/sh\n%s\necho ok 1; echo 1..1\n' "$1" >t/toy || return
	chmod +x t/toy || return
	env -i PATH="$PATH" DEPS=no make -s coverage SINCE=HEAD TESTS=t/toy LIB= >log 2>&1 ||
		fail "$(cat log)" || return
	sed -n 's|^cmd/kv-toy/toy.c:||p; /LLVM/p' log
}

@test "each half of a changed condition is listed until a test takes it" {
	cat >cmd/kv-toy/toy.c <<-'END'
		#include <assert.h>
		#include <errno.h>
		#include <signal.h>
		#include <stdlib.h>
		#include <sys/param.h>
		int main(int argc, char **argv)
		{
		if (argc == 8)
		return 8;
		if (argc == 9)
		return 0;
		return argv == NULL;
		}
	END
	echo 'int main(void) { return 0; }' >cmd/kv-same/same.c
	git init -q .
	git add .
	git -c user.name=kv -c user.email=kv@example.org commit -qm old
	sed -i '11s/0/9/; 11r /dev/stdin' cmd/kv-toy/toy.c <<-'END'
		assert(argc > 0);
		if (malloc(1) == NULL)
		return ENOMEM;
		if (argc == 3 && argv[1][0] == 'k')
		raise(SIGKILL);
		argc = MIN(argc, 5);
	END
	run -0 coverage 'kv-toy 1 2'
	assert_output - <<-'END'
		11:1: never run: return 9
		15:18: never true: argv[1][0] == 'k'
		17:8: never false: MIN(argc, 5);
	END
	# It adds to the first run, and counts a process that is killed.
	run -0 coverage 'kv-toy k 2'
	refute_line --partial 15:
	sed -i "s/'k'/'j'/" cmd/kv-toy/toy.c
	run -0 coverage 'kv-toy k 2'
	assert_line "15:18: never true: argv[1][0] == 'j'"
}
