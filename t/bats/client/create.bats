# create.bats - kv-set --create on a store that exists. first_minute.bats has
# those that do not.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/sharing
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
	export KV_DIR=s
	kv-set colour blue
}

@test "--create succeeds beside an import" {
	begin_import
	run -0 kv-set -t 0.1 --create
	assert_output ''
	end_import
}

@test "--create succeeds while a store is locked, but not before it exists" {
	run -0 flock s kv-set -t 0.1 --create
	mkdir empty
	run -75 flock empty kv-set -d empty -t 0.1 --create
}

@test "--create succeeds for a user who may only read, with or without a server" {
	need_other_users
	tar -xf "$source_dir/t/releases/ae979d9.tar.gz"
	chmod -R a+rX s solo
	run -0 as 7001 kv-set --create
	run -0 as 7001 kv-set -d solo --create
	start_server
	KV_ADDR='' run -0 as 7001 kv-set -t 0.1 --create
}

@test "--create upgrades a store of format 1" {
	tar -xf "$source_dir/t/releases/ae979d9.tar.gz"
	grep -qx 'kv-store 1' solo/kv.format
	kv-set -d solo --create
	run -1 grep -qx 'kv-store 1' solo/kv.format
}

@test "--create refuses a store that cannot be used" {
	cp -a s newer
	sed -i '1s/.*/kv-store 99/' newer/kv.format
	run ! kv-set -d newer --create
	assert_output --partial 'use a newer release'
	rm s/*.log
	run ! kv-set --create
	assert_output --partial 'missing'
	mkdir other
	touch other/notes
	run -69 kv-set -d other --create
}
