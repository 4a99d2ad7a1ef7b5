#!/usr/bin/env bats
# backup_clock.bats - retention and restores when the backup host's clock is wrong.
# t/unit/backup/clocks_test.c has the other combinations.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	need_faketime
}

keeps_history() {
	kv-set k first
	kv-backup archive
	kv-set k second
	export FAKETIME_DONT_FAKE_MONOTONIC=1
	with_clock +365d kv-backup --base --keep 7d archive
	with_clock +400d kv-backup --prune --keep 7d archive
	[ "$(kv-backup --log k archive | cut -f 4 | grep . | xargs)" = 'first second' ]
}

@test "a host that is a year ahead of the server prunes nothing" {
	start_server
	keeps_history
}

@test "the same holds for the full backups of a masterless cluster" {
	kv_setup --mode masterless
	keeps_history
}

is_after() {
	[ "$EPOCHSECONDS" -gt "$1" ]
}

@test "one backup with a clock that is ahead does not hide later times" {
	local moment

	kv-set -d s k old
	kv-backup -d s archive
	FAKETIME_DONT_FAKE_MONOTONIC=1 with_clock +365d kv-backup -d s archive
	kv-set -d s k wanted
	moment=$((EPOCHSECONDS + 3))
	eventually is_after $moment
	kv-set -d s k later
	kv-backup -d s archive
	kv-backup --dump --at @$moment archive | grep '"value":"wanted"'
}

@test "--choice selects one of the states that a position has had" {
	kv-set -d s k first
	cp -a s older
	kv-set -d s k second
	kv-backup -d s archive
	rm -r s
	mv older s
	kv-set -d s k other
	kv-backup -d s --base archive
	run -2 kv-backup --dump --at 2 archive
	assert_output --regexp 'choice 1 .*choice 2 '
	kv-backup --dump --at 2 --choice 1 archive | grep '"value":"second"'
	kv-backup --dump --at 2 --choice 2 archive | grep '"value":"other"'
}
