#!/usr/bin/env bats
# An argument is used as it was meant, or refused before anything changes.
# shellcheck disable=SC2016 # for its shells

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
	kv-set --ttl 1h a 1
	kv-set -- - dash
	before=$(kv-get --dump)
}

# refused COMMAND... - with a key on standard input.
refused() {
	run -2 "$@" <<<a
	assert_equal "$(kv-get --dump)" "$before"
}

@test "an option with two values is refused, unless it collects them or is a setting" {
	refused kv-del -d s -d t a
	refused kv-get -p a -p b
	refused kv-get --range a b --range a c
	refused kv-set --add 1 --add 2 a
	refused kv-set --add 1 --add 2 a
	refused kv-set --db 1 --db 2 a 2
	refused kv-serve -d s -d t
	kv-get -d s -d s -t 1 -t 9 a
	run -1 kv-search -w x=1 -w y=2 -p none:
	kv-serve --check-config -d s --max-clients 5 --max-clients 6
}

@test "an option is not taken for a value" {
	for word in --touch --tou --ttl=5 -b; do
		refused kv-set a "$word"
	done
	refused kv-set --append a --touch
	refused kv-queue add q: --lines
	refused kv-queue retry q: --dead d:
	refused kv-set --bulk -p --dry-run
	for word in -5 -0 -O2 -xvf --verbose --; do
		kv-set b "$word"
		assert_equal "$(kv-get b)" "$word"
	done
	kv-set -- b --touch
	assert_equal "$(kv-get b)" --touch
	assert_equal "$(kv-get "$(kv-queue add -- q: --lines)")" --lines
	assert_equal "$(kv-get --default=--json missing)" --json
}

@test "a dash is standard input, or is refused" {
	refused kv-del -
	refused kv-del a -
	refused kv-get a -
	refused kv-get --default 1 -
	refused kv-get --print-ttl -
	refused kv-set --touch -
	refused kv-edit - cat
	refused kv-backup -
	refused kv-watch --once --state - a
	refused kv-set -d - a 1
	[ ! -e ./- ]
	assert_equal "$(kv-get -- - <<<a)" dash
	kv-del -- -
}

@test "a dump takes no key" {
	refused kv-get --dump a
}

@test "kv-env refuses a prefix without its separator" {
	kv-set app:port 80
	run -2 kv-env -p app touch ran
	assert_output --partial "'app:'"
	run -2 kv-env -p app
	[ ! -e ran ]
}

@test "a command keeps the store that the environment names" {
	kv-queue add -d other q: job
	assert_equal "$(kv-lock -d other name kv-get a)" 1
	assert_equal "$(kv-queue work -d other q: kv-get a)" 1
	assert_equal "$(kv-watch -d other --once --exec kv-get a)" 1
	kv-lock -d other name kv-set -d other --fenced a 2
	run -1 kv-lock -d other name kv-set --fenced a 3
	assert_output --partial 'another store'
	assert_equal "$(env -u KV_DIR kv-lock -d other name kv-get a)" 2
	assert_equal "$(env -u KV_DIR kv-lock -d other --keep-env name sh -c 'echo "${KV_DIR-none}"')" none
}

@test "a list of keys is not decoded or matched on a guess" {
	kv-set 'C:\new\table' path
	kv-set $'C:\new\table' decoded
	run -65 kv-del --keys-from - <<<$'a\nC:\\new\\table'
	assert_output --regexp 'line 2 .*--raw .*--escapes'
	run -65 kv-del --keys-from - <<<$'-\na '
	assert_output --partial "'a '"
	assert_equal "$(kv-get -c)" 4
	kv-del --raw --keys-from - <<<'C:\new\table'
	run -1 kv-get 'C:\new\table'
	kv-del --escapes --keys-from - <<<'C:\new\table'
	kv-set 'a ' padded
	kv-del --keys-from - <<<$'a \n gone'
	assert_equal "$(kv-get -k | xargs)" '- a'
}
