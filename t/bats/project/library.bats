# library.bats - the bats library, and the examples of kv-bats(7).
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	mkdir tmp
}

# run_suite STATUS - runs standard input as a user would, outside this bats.
run_suite() {
	cat >suite.bats
	run "-$1" env -i PATH="${PATH//"$BATS_LIBEXEC:"/}" TMPDIR="$PWD/tmp" \
		BATS_LIB_PATH="$BATS_LIB_PATH" ASAN_OPTIONS="${ASAN_OPTIONS:-}" \
		bats --tap suite.bats 3>&-
}

no_cluster_is_left() {
	! compgen -G 'tmp/kv-cluster.*' && ! pgrep -f -- "-d $PWD/tmp/"
}

# example N - the Nth displayed block of the page.
example() {
	awk -v n="$1" '/^\.Ed/ { on = 0 } on && seen == n { print }
		/^\.Bd -literal/ { on = 1; seen++ }' \
		"$source_dir/man/kv-bats.7" | sed "s/\\\\(aq/'/g; s/\\\\e/\\\\/g"
}

# bats test_tags=quick
@test "the failover suite of kv-bats(7) passes" {
	run_suite 0 < <(example 1)
	assert_line 'ok 1 a write survives the loss of the leader'
	no_cluster_is_left
}

# bats test_tags=quick
@test "the tests of a file can share a server, as in kv-bats(7)" {
	run_suite 0 < <(example 2)
	assert_line --index 0 1..2
	no_cluster_is_left
}

@test "a failed test shows the logs, and one without teardown leaves nothing" {
	run_suite 1 < <(printf '%s\n' 'bats_load_library kv' \
		'setup() { kv_setup --mode solo; }' \
		'teardown() { ((BATS_TEST_NUMBER == 2)) || kv_teardown; }' \
		'@test fails { kv_assert_exists k; }' '@test forgets { wait; }')
	assert_line "# kv: key 'k' does not exist"
	assert_line --partial 'kv-serve: listening on'
	assert_line 'ok 2 forgets'
	eventually no_cluster_is_left
}

@test "kv_teardown works after a test has narrowed PATH" {
	local path=$PATH dir cluster result=0

	kv_setup --mode solo
	cluster=$KV_CLUSTER
	kv_setup --directory
	dir=$KV_DIR
	PATH=$PWD/tmp kv_teardown || result=$?
	assert_equal "$result $PATH" "0 $path"
	[ ! -e "$cluster" ]
	[ ! -e "$dir" ]
}

# bats test_tags=quick
@test "the setting of kv-bats(7) adds to BATS_LIB_PATH" {
	line=$(sed -n 's/^\.Ql \(export BATS_LIB_PATH.*\) \.$/\1/p' "$source_dir/man/kv-bats.7")
	run -0 env BATS_LIB_PATH=/mine sh -c "$line; printenv BATS_LIB_PATH"
	assert_output /usr/local/lib/bats:/mine
	run -0 env -u BATS_LIB_PATH sh -c "$line; printenv BATS_LIB_PATH"
	assert_output /usr/local/lib/bats:/usr/lib/bats
}

@test "kv_setup reports why a cluster does not start" {
	run -1 kv_setup --mode sideways
	assert_output --partial "invalid --mode 'sideways'"
}

@test "kv_assert_value compares exact bytes" {
	kv_setup --mode solo
	kv-set -- -k $'a *\n'
	kv_assert_value -k $'a *\n'
	run -1 kv_assert_value -k 'a *'
	assert_line "  expected: 'a *'"
	assert_line "  actual:   \$'a *\\n'"
	printf 'a\0b' | kv-set nul -
	run -1 kv_assert_value nul ab
	assert_line "  actual:   'a\\0b'"
	kv-set empty ''
	kv_assert_value empty ''
	run -1 kv_assert_value empty x
	run -1 kv_assert_value missing ''
	assert_output "kv: key 'missing' does not exist"
	run -1 kv_assert_value empty
}

@test "the assertions tell a missing key from an unreachable store" {
	kv_setup --mode solo
	kv-set p:1 v
	kv_assert_exists p:1
	kv_assert_missing p:2
	kv_assert_count p: 1
	kv_assert_count '' 1
	kv_assert_count q: 0
	run -1 kv_assert_exists p:2
	run -1 kv_assert_missing p:1
	run -1 kv_assert_count p: 2
	assert_output "kv: expected 2 keys with prefix 'p:', found 1"
	kv-cluster down n1
	run -1 kv_assert_missing p:2
	assert_output --partial 'status 69'
	run -1 kv_assert_count q: 0
	run -1 kv_assert_value p:1 ''
}

@test "waits and lookups fail with a reason" {
	kv_setup --mode solo
	assert_equal "$(kv_address n1)" "$KV_ADDR"
	run -1 kv_address n2
	run -1 kv_leader
	assert_output --partial 'only --mode raft'
	KV_BATS_TIMEOUT=0 run -1 kv_await '.up == 2'
	assert_output --partial 'no success within 0 seconds'
	assert_line 'solo; quorum; 1 of 1 nodes up'
	kv_teardown
	run -1 kv_status .up
	assert_output --partial 'no cluster'
}

@test "kv_setup --directory makes a store, and kv_teardown stops its server" {
	export KV_ADDR=unix:other
	run -1 kv_setup --directory --nodes 3
	kv_setup --directory
	dir=$KV_DIR
	kv_assert_missing k
	kv-lock name kv-set k v
	kv_assert_value k v
	kv-serve -b --port 0 3>&- # unlike one on demand, it never ends by itself
	exec {lock}<"$dir"
	kv_teardown
	flock -n "$lock"
	[ ! -e "$dir" ]
	[ -z "${KV_DIR-}" ]
}
