#!/usr/bin/env bats
# The first filters on a large directory use a temporary index, and give the
# same answers as the real one.

setup() {
	load helper
	load sharing
	cd "$BATS_TEST_TMPDIR" || exit
	need_attributes
	export KV_DIR=s
	awk 'BEGIN { for (i = 0; i < 3000; i++)
		printf "o:%d\t{\"n\":%d,\"a.b\":%d,\"u\":{\"c\":[\"c%d\"]},\"x\":\"row%d.%3000s\"}\n",
			i, i % 97, i % 3, i % 5, i, "" }' | kv-set --bulk
	kv-del o:96
	kv-set o:193 'not JSON'
	kv-set --ttl 0.001 o:290 '{"n":96}'
	kv-set few:1 '{"n":96}'
	printf '{"n":96,"x":"%2000000s"}' '' | kv-set long:1 -
}

has_index() { [ -n "$(find s -name 'search.*')" ]; }

first_filter() {
	set_attribute s user.kv.drafts 0
	kv-search "$@" 2>&1 || echo "status $?"
}

questions() {
	first_filter -w n=96
	first_filter -w '"a.b"=1' --or u.c=c2 --sort -n --then u.c -n 200
	first_filter -w '!n' --values
	first_filter -p o: --count-by u.c --sum n
	first_filter -p o:29 --columns n,u.c --sort n
	first_filter -p long: -w 'n>1'
	first_filter -p few: -w 'n>96'
}

@test "the third filter builds the index, which gives the same answers" {
	questions >drafted
	first_filter -w n=1
	kv-search -c -w n=2
	run ! has_index
	kv-search -c -w n=3
	has_index
	questions | diff drafted -
}

@test "a filter under a small prefix never builds the index" {
	for _ in 1 2 3 4; do
		assert_equal "$(kv-search -p few: -w n=96)" few:1
	done
	run -1 kv-search -p few: -w other=1
	run -1 kv-search -p none: -w n=1
	run ! has_index
	assert_equal "$(kv-search row7)" o:7
}

@test "a damaged value is reported without the index too" {
	flip_text s 'row2999\.'
	for prefix in o: o:299; do
		run first_filter -p $prefix -w n=80
		assert_line o:2990
		assert_output --partial damaged
		assert_line --regexp '^status [0-9]{2}$'
	done
}

# bats test_tags=full
@test "a first filter that does not fit in memory ends" {
	! sanitized || skip 'a sanitizer needs more memory'
	seq 700000 | awk '{ printf "o:%d\t{\"id\":%d,\"mail\":\"user%d.%d@example.org\"}\n",
		$1, $1, $1 * 7919 % 1000003, $1 }' | kv-set -d large --bulk
	run prlimit --data=$((40 << 20)) --cpu=100 \
		kv-search -d large --count -w 'mail>a' -w 'id>5'
	[[ $status = 74 || $status$output = 0699995 ]]
}
