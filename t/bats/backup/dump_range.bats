#!/usr/bin/env bats
# dump_range.bats - a dump of part of a store records its range.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	printf 'web:a:1\t1\nweb:b:1\t2\n' | kv-set -d s --bulk
	kv-set -d s --db 2 web:a:1 3
}

# replace DUMP_OPTION... -- LOAD_OPTION...
replace() {
	local options=()

	while [ "$1" != -- ]; do
		options+=("$1")
		shift
	done
	kv-get -d s --dump "${options[@]}" >dump
	run "${expected:--0}" kv-set -d t --bulk --force "${@:2}" dump
}

@test "only a partial dump has version 3, also from an archive" {
	[ "$(kv-get -d s --dump -p '' | sed -n 1p)" = '{"kv_dump":1}' ]
	[ "$(kv-get -d s --dump -p web: -R a z | sed -n 1p)" = \
		'{"kv_dump":3,"floor":"1000000000000","prefix":"web:","from":"a","to":"z"}' ]
	kv-backup -d s archive
	for options in '-p web:a' '--db 0' '--db 2' '--db 2 -p web:'; do
		read -r -a words <<<"$options"
		cmp <(kv-backup --dump "${words[@]}" archive) \
			<(kv-get -d s --dump "${words[@]}")
	done
	kv-get -d s --dump -p web:a | sed '1s/web:a/web:/' >changed
	run -65 kv-set -d t --bulk changed
}

@test "a --replace that is wider than the dump is refused" {
	local expected=-2

	replace -p web:a: -- --replace web:
	assert_output --partial "only the keys with the prefix 'web:a:'"
	replace -p web:a: -- --replace web: --check-only
	assert_output --partial 'the dump has only'
	replace -R web: web:b -- --replace web:
	assert_output --partial "from 'web:' before 'web:b'"
	replace -R web:b x -- --replace web:
	assert_output --partial "from 'web:b'"
	replace --db 0 -- --replace ''
	assert_output --partial 'of database 0'
	replace --db 2 -- --replace ''
	assert_output --partial 'of database 2'
	replace --db 2 -p web:a -- --db 3 -p new: --replace new:web:
	assert_output --partial "of database 2 with the prefix 'web:a'"
	replace -p $'none"\xff' -- --replace none
	assert_output --partial 'the dump has only'
}

@test "a --replace within the dump's range is silent" {
	replace -- --replace ''
	assert_output ''
	replace -p web: -- --replace web:
	assert_output ''
	replace -R web: 'web;' -- --replace web:
	assert_output ''
	replace --db 0 -- --replace web:
	assert_output ''
	replace --db 0 -- --db 3 --replace ''
	assert_output ''
	replace --db 2 -p web: -- --db 2 --replace web:
	assert_output ''
	replace --db 2 -p web: -- --db 0 -p new: --replace new:web:
	assert_output ''
}
