# layers.bats - t/lint/layers, on a small tree of its own.
# bats file_tags=full

setup() {
	load ../support/helper
	layers=$(realpath "$source_dir/t/lint/layers")
	cd "$BATS_TEST_TMPDIR" || exit
	printf '%s\n' base raft low 'high/* low' >table
	define base/clock 'int now(void) { return 0; }'
	define low/low 'int low(void) { return 0; }'
	define high/part/high 'int low(void); int high(void) { return low(); }'
}

# define NAME CODE - common/NAME.c, its object and an empty header.
define() {
	mkdir -p "common/${1%/*}" "build/common/${1%/*}"
	echo "$2" >"common/$1.c"
	touch "common/$1.h"
	${CC:-gcc} -Icommon -c "common/$1.c" -o "build/common/$1.o"
}

@test "edges that point down are accepted" {
	echo '#include "low/low.h"' >common/high/part/high.h
	run -0 "$layers" build table
	assert_output ''
}

@test "an upward include is reported" {
	echo '#include "high/part/high.h"' >common/low/low.h
	run -1 "$layers" build table
	assert_output 'common/low/low.h:1: includes high/part/high.h: low may not use high/part'
}

@test "an upward link edge is reported" {
	define low/up 'int high(void); int up(void) { return high(); }'
	run -1 "$layers" build table
	assert_output 'common/low/up.c: links to high in common/high/part/high.c: low may not use high/part'
}

@test "an object without a source is ignored" {
	define low/up 'int high(void); int up(void) { return high(); }'
	rm common/low/up.c
	run -0 "$layers" build table
}

@test "a row of its own separates a subfolder from its layer" {
	define high/top 'int high(void); int top(void) { return high(); }'
	run -0 "$layers" build table
	echo 'high/part low high/*' >>table
	run -1 "$layers" build table
	assert_output --partial 'high/* may not use high/part'
}

@test "the Raft core may not read a clock" {
	define raft/raft '#include <time.h>
		int now(void); int tick(void) { return now(); }'
	run -1 "$layers" build table
	assert_line --partial 'includes time.h: not for a deterministic core'
	assert_line --partial 'links to now in common/base/clock.c: not for a deterministic core'
}

@test "a folder must be in the table" {
	define other/other 'int other;'
	run -1 "$layers" build table
	assert_output 'common/other: not in the table of layers'
}

@test "the table cannot name a later row" {
	printf '%s\n' base 'low high/*' 'high/* low' >table
	run -1 "$layers" build table
	assert_output 'table: low: high/* is not an earlier row'
}

@test "exec/ may not use a field of the store" {
	printf '%s\n' store 'exec store' >>table
	mkdir common/store common/exec
	printf 'struct store {\n\tint keys;\n};\n' >common/store/store_internal.h
	echo 'struct run { struct store *db; int keys; };
		int own(struct run *r) { return r->keys; }
		int peek(struct run *r) { return r->db->keys; }' >common/exec/run.h
	run -1 "$layers" build table
	assert_output 'common/exec/run.h:3: store.keys is private to store/'
}
