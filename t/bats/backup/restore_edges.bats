#!/usr/bin/env bats
# Differences that a restore could miss, and keys that it must leave alone.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/stores
	in_directory
}

# store_as TYPE COUNT - stores the key "c".
store_as() {
	seq "$2" | jq -cs --arg type "$1" '{key: "c", type: $type, value: map(tostring)}' |
		kv-set --bulk --json
}

check_restored() {
	run -1 kv-backup --restore --dry-run archive
	assert_output $'change\tc'
	kv-backup --restore archive
	contents | cmp - good
}

# The archived list ends where a part does, so all its parts are in the store.
@test "a list that has grown by one part is restored" {
	store_as list 2000
	kv-backup archive
	contents >good
	store_as list 2001
	check_restored
}

@test "a collection with the same elements and another type is restored" {
	store_as list 3
	kv-backup archive
	contents >good
	store_as set 3
	check_restored
}

@test "--key leaves longer keys alone in a masterless cluster" {
	on_masterless
	printf '%s\told\n' k k1 k:x | kv-set --bulk
	kv-backup archive
	printf '%s\tnew\n' k k1 k:x | kv-set --bulk
	kv-backup --restore --key k archive
	assert_equal "$(kv-get -p k | xargs)" 'k old k1 new k:x new'
}
