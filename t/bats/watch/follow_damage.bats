#!/usr/bin/env bats
# follow_damage.bats - change streams report a corrupt value and continue.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
	kv-set a 1
	kv-set b precious
	kv-set c 3
	local file=s/0000000000000001.log

	printf X | dd of=$file conv=notrunc bs=1 \
		seek="$(grep -abo precious $file | cut -d: -f1)"
}

@test "the listing reports a damaged value and continues" {
	run -65 --separate-stderr kv-watch -n 3
	assert_output $'3+\treset\n3+\tset\ta\t1\n3+\tdamaged\tb\n3\tset\tc\t3'
	[[ $stderr == *"the value of 'b' is damaged"* ]]
}

@test "the log reports a damaged value without a reset" {
	run -65 --separate-stderr kv-watch --after 1 -n 2 -j
	assert_line -n 0 --regexp \
		'^\{"at":"2","change":"damaged","key":"b","cursor":"[^"]*"\}$'
	assert_line -n 1 --partial '"change":"set","key":"c"'
}

@test "a damaged value is named as it is known in its database" {
	kv-set --db 3 k fragile
	flip_text s fragile
	run -65 --separate-stderr kv-watch --db 3 -n 1
	[[ $stderr == *"the value of 'k' is damaged"* ]] || fail "$stderr"
}

@test "--exec sees a damaged value, and --state moves past it" {
	run -65 --separate-stderr kv-watch -n 3 --state state --exec cat
	assert_line $'3+\tdamaged\tb'
	kv-set b 2
	run -0 kv-watch -n 1 --state state
	assert_output $'4\tset\tb\t2'
}

@test "a client that does not ask for damaged values gets the error" {
	run -0 talk <<<'{"op":"follow"}'
	assert_output --partial '"error":"DAMAGED"'
	refute_output --partial '"change":"damaged"'
}
