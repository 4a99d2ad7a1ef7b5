# del_chunks.bats - kv-del --chunk, and ranges that are too large for one write.
# shellcheck disable=SC2154 # the helper sets variables

setup() {
	load ../support/helper
	load ../support/local_cluster
	cd "$BATS_TEST_TMPDIR" || exit
	plan_local_cluster
}

@test "--chunk deletes exactly the prefix, whatever the size of the last chunk" {
	for chunk in 1 7 10 11 100000; do
		{ numbers 10; printf 'kex\t1\nkez\t2\n'; } | kv-set -d s --bulk
		run -0 kv-del -d s --count --chunk $chunk --prefix key
		assert_output 10
		run -0 kv-get -d s --keys
		assert_output $'kex\nkez'
	done
	run -1 kv-del -d s --count --chunk 5 --prefix key
	assert_output 0
}

@test "--chunk goes on after keys that end in NUL or have the greatest length" {
	long=$(head -c 65535 /dev/zero | tr '\0' k)
	start_server
	printf '%s\t1\n' k 'k\000' 'k\000\000' "${long}a" "${long}b" | kv-set --bulk
	run -0 kv-del --count --chunk 1 --prefix k
	assert_output 5
}

@test "--chunk deletes a key whose value is damaged" {
	printf 'key1\tprecious\nkey2\t2\n' | kv-set -d s --bulk
	start_server
	flip_text s precious
	run -0 kv-del --count --chunk 1 --prefix key
	assert_output 2
}

@test "--chunk needs a prefix and a number in range" {
	run -2 kv-del -d s --chunk 5 key
	assert_output --partial '--chunk requires --prefix'
	run -2 kv-del -d s --chunk 0 --prefix key
	run -2 kv-del -d s --chunk 100001 --prefix key
	run -2 kv-del -d s --chunk 5 --prefix '' </dev/null
}

@test "--chunk shows its progress on a terminal" {
	numbers 1000 | kv-set -d s --bulk
	run -0 script -qec 'kv-del -d s --chunk 100 --prefix key' /dev/null <<<y
	assert_output --partial '100%'
	assert_output --partial '1000 records'
}

# bats test_tags=full
@test "a masterless cluster lists many keys, and deletes them in one request" {
	start_local_cluster --mode masterless
	numbers 100001 | kv-set --bulk --chunk 5000 --timeout 30
	[ "$(redis-cli -p "$port" keys 'key*' | sort -u | wc -l)" -eq 100001 ]
	[ "$(kv-get --dump | wc -l)" -eq 100003 ]
	run -0 kv-del --count --prefix key --timeout 30
	assert_output 100001
	run -0 kv-get --count
	assert_output 0
}

# long_keys N - stores N keys of 60,000 bytes.
long_keys() {
	seq "$1" | sed "s/.*/key&-$(printf %060000d 0)\t1/" |
		kv-set --bulk --chunk 50 --timeout 30
}

# bats test_tags=full
@test "a masterless cluster deletes over 64 MiB of keys only in chunks" {
	start_local_cluster --mode masterless --nodes 1
	long_keys 1130
	run -65 kv-del --prefix key
	assert_output --partial 'kv-del --chunk'
	run -65 kv-set --bulk --replace '' --force <<<$'key1\t1'
	assert_output --partial 'kv-del --chunk'
	run -0 redis-cli -p "$port" flushall
	assert_output --regexp '^ERR too many keys.*kv-del --chunk'
	run -0 redis-cli -p "$port" dbsize
	assert_output 1130

	run -0 kv-del --count --chunk 5000 --prefix key1
	assert_output 242
	run -0 kv-del --prefix key2 --timeout 30
	run -0 redis-cli -p "$port" flushdb
	assert_output OK
	run -0 kv-get --count
	assert_output 0
}
