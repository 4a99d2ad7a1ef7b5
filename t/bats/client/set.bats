# set.bats - kv-set of one key on a store directory, without a server.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	serve_if_in_ceph
}

value_of() {
	kv-get -d s "$1"
}

# bats test_tags=quick
@test "it prints nothing and creates the store" {
	run -0 kv-set -d s k v
	assert_output ''
	[ "$(value_of k)" = v ]
}

# bats test_tags=quick
@test "a later value takes the place of an earlier one" {
	kv-set -d s k first
	kv-set -d s k second
	[ "$(value_of k)" = second ]
	[ "$(kv-get -d s --count)" -eq 1 ]
}

# bats test_tags=quick
@test "a dash takes the exact bytes of standard input" {
	head -c 300000 /dev/urandom >value
	kv-set -d s k - <value
	value_of k | cmp - value
	kv-set -d s k - </dev/null
	[ "$(value_of k | wc -c)" -eq 0 ]
}

# bats test_tags=quick
@test "a value may begin with a dash" {
	kv-set -d s temperature -5
	[ "$(value_of temperature)" = -5 ]
	kv-set -d s -- option --ttl
	[ "$(value_of option)" = --ttl ]
}

# bats test_tags=quick
@test "options may stand behind the value" {
	kv-set -d s k v --if-absent
	run -1 kv-set k w --if-absent -d s
	[ "$(value_of k)" = v ]
}

# bats test_tags=quick
@test "--if-absent stores only a new key" {
	run -0 kv-set -d s --if-absent k 1
	run -1 kv-set -d s --if-absent k 2
	assert_output ''
	[ "$(value_of k)" = 1 ]
}

# bats test_tags=quick
@test "--if-present stores only a known key" {
	run -1 kv-set -d s --if-present k 1
	run -1 kv-get -d s k
	kv-set -d s k 1
	run -0 kv-set -d s --if-present k 2
	[ "$(value_of k)" = 2 ]
}

# bats test_tags=quick
@test "--if-version stores only over that version" {
	first=$(kv-set -d s --print-version k 1)
	second=$(kv-set -d s --if-version "$first" --print-version k 2)
	[ "$second" -gt "$first" ]
	run -1 kv-set -d s --if-version "$first" k 3
	[ "$(value_of k)" = 2 ]
	[ "$(kv-get -d s --print-version k)" -eq "$second" ]
}

# bats test_tags=quick
@test "a value with a time to live goes by itself" {
	kv-set -d s --ttl 0.05 k v
	kv-set -d s --ttl 1000 long v
	for _ in $(seq 1 200); do
		kv-get -d s k >/dev/null || break
	done
	run -1 kv-get -d s k
	run -0 kv-get -d s --keys
	assert_output long
}

# bats test_tags=quick
@test "a value over the limit exits 65 and stores nothing" {
	run -65 bash -c 'head -c 67108865 /dev/zero | kv-set -d s k -'
	assert_output --partial "the limit is 67108864"
	run ! kv-get -d s k
}

# bats test_tags=quick
@test "a key over the limit exits 65" {
	run -65 kv-set -d s "$(head -c 65537 /dev/zero | tr '\0' k)" v
}

@test "an empty key is a usage error" {
	run -2 kv-set -d s '' v
}

@test "what makes no sense is a usage error" {
	run -2 kv-set -d s
	run -2 kv-set -d s k
	assert_output --partial 'missing VALUE'
	run -2 kv-set -d s k v w
	assert_output --partial "'w'"
	run -2 kv-set -d s --json k v
	run -2 kv-set -d s --chunk 5 k v
	run -2 kv-set -d s --if-absent --if-present k v
	run -2 kv-set -d s --if-version soon k v
	run -2 kv-set -d s --ttl 0 k v
	run -2 kv-set -d s --ttl -1 k v
	run -2 kv-set -d s --bulk --if-absent
	for option in --fenced --print-version --vector=-; do
		run -2 kv-set -d s --create "$option"
		assert_output --partial 'no options of a write'
	done
	run -2 kv-set -d s --nonsense k v
	[ ! -e s ]
}

@test "a directory that cannot be written is named" {
	[ "$(id -u)" -ne 0 ] || skip "root writes everywhere"
	mkdir -m 555 locked
	run -77 kv-set -d locked/s k v
	assert_output --partial locked
}

@test "--create names the parent that it cannot create" {
	touch file
	run -74 kv-set -d file/a/s --create
	assert_output --partial "cannot create 'file/a':"
}

@test "--debug-unreliable loses nothing" {
	for i in $(seq 1 50); do
		kv-set -d s --debug-unreliable "k$i" "$i"
	done
	[ "$(kv-get -d s --count)" -eq 50 ]
	[ "$(value_of k37)" = 37 ]
}

@test "--help names each option that the page names" {
	run -0 kv-set --help
	for option in add append touch bulk chunk json null ttl if-absent if-present \
		if-version print-version debug-unreliable addr dir timeout \
		help version; do
		assert_output --partial -- "--$option"
	done
}

@test "--add counts and prints the new number" {
	run -0 kv-set -d s --add 5 n
	assert_output 5
	run -0 kv-set -d s --add -7 n
	assert_output -- -2
	run -0 kv-set -d s --add 9223372036854775807 --if-present n
	assert_output 9223372036854775805
	run -65 kv-set -d s --add 3 n
	run -1 kv-set -d s --if-absent --add 3 n
	kv-set -d s word one
	run -65 kv-set -d s --add 1 word
	assert_output --partial 'not an integer'
	[ "$(value_of word)" = one ]
	run -2 kv-set -d s --add one n
	run -2 kv-set -d s --add 1 n 2
	run -2 kv-set -d s --add 1
	run -2 kv-set -d s --add 1 --append n
}

@test "--append puts bytes behind the value" {
	run -0 kv-set -d s --append log one
	assert_output ''
	head -c 100000 /dev/urandom >rest
	kv-set -d s --append log - <rest
	value_of log | cmp - <(printf one && cat rest)
	run -2 kv-set -d s --append log
}

@test "adding and appending keep a deadline, and give one to a new key" {
	kv-set -d s --ttl 1000 --add 1 n
	kv-set -d s --add 1 n
	kv-set -d s --ttl 5000 --append n 0
	ttl=$(kv-get -d s --print-ttl n)
	[ "$ttl" -gt 0 ]
	[ "$ttl" -le 1000 ]
	[ "$(value_of n)" = 20 ]
}

@test "--touch renews the deadline and leaves the value" {
	run -1 kv-set -d s --ttl 10 --touch nobody
	head -c 100000 /dev/urandom >value
	kv-set -d s --ttl 10 k - <value
	ttl=$(kv-get -d s --print-ttl k)
	[ "$ttl" -gt 0 ]
	[ "$ttl" -le 10 ]
	kv-set -d s --ttl 1000 --touch k
	[ "$(kv-get -d s --print-ttl k)" -gt 10 ]
	kv-set -d s --touch k
	[ "$(kv-get -d s --print-ttl k)" = -1 ]
	kv-get -d s k | cmp - value
	run -1 kv-get -d s --print-ttl nobody
	run -2 kv-set -d s --touch --if-absent k
	run -2 kv-set -d s --touch k v
}
