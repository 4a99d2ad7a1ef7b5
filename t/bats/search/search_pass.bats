#!/usr/bin/env bats
# A filter on a large directory reads the log until its members have an index,
# and prints as it goes.
# bats file_tags=full,tsan

setup() {
	load ../support/helper
	load ../support/sharing
	cd "$BATS_TEST_TMPDIR" || exit
	need_attributes
	export KV_DIR=s
	awk 'BEGIN { for (i = 0; i < 3000; i++)
		printf "o:%d\t{\"n\":%d,\"a.b\":%d,\"u\":{\"c\":[\"c%d\"]},\"x\":\"row%d.%3000s\"}\n",
			i, i % 97, i % 3, i % 5, i, "" }' | kv-set --bulk
	kv-del o:96
	kv-del --prefix o:11
	kv-set o:110 '{"n":"96","u":{"c":["c1","c1",null]}}'
	kv-set o:111 $'{"n":96,"x":"\xff"}'
	kv-set --ttl 9000 o:112 '{"n":96}'
	kv-set o:193 'not JSON'
	kv-set --ttl 0.001 o:290 '{"n":96}'
	kv-set few:1 '{"n":96}'
	printf '{"n":96,"x":"%2000000s"}' '' | kv-set long:1 -
}

has_index() { [ -n "$(find s -name 'search.*')" ]; }

first_filter() {
	set_attribute s user.kv.members 0
	kv-search "$@" 2>&1 || echo "status $?"
}

questions() {
	first_filter -w n=96
	first_filter -w '"a.b"=1' --or u.c=c2 --sort -n --then u.c -n 200
	first_filter -w '!n' --values
	first_filter -p o: --count-by u.c --sum n
	first_filter -p o: --count-by u.c --sum n --offset 1 -n 2
	first_filter -p o: --count-by u.c --sum n --offset 1
	first_filter -p o: --count-by u.c --sum '"n'
	first_filter -p o:11 --sum n
	first_filter -p few: --count-by n
	first_filter -p o:29 --columns n,u.c --sort n
	first_filter -w 'n>95' -w 'u.c!=c1' --sum n
	first_filter -w 'u."c"=c1' --count
	first_filter -w N=1
	first_filter --sort -x --offset 5 -n 3
	first_filter -p long: -w 'n>1'
	first_filter -p few: -w 'n>96'
}

@test "a repeated filter builds its index in steps, which gives the same answers" {
	questions >answers
	first_filter -w n=1
	for _ in 1 2; do
		kv-search --columns n >/dev/null
		kv-search -p o: --sum n
	done
	run ! has_index
	kv-search -c -w n=2
	has_index
	first=$(cat s/search.* | wc -c)
	kv-search -c -w n=3
	(($(cat s/search.* | wc -c) > first))
	[ ! -e s/kv.search ]
	run ! grep -a row2 s/search.*
	questions | diff answers -
	kv-search -w n=7 row7
	questions | diff answers -
}

index_files() { find s -name 'search.*' | sort; }

@test "filters and searches for words keep each other's index" {
	questions >answers
	assert_equal "$(kv-search row7)" o:7
	index_files >words
	[ -s words ]
	for _ in {1..14}; do
		kv-search -c -w n=2
	done
	assert_equal "$(kv-search row8)" o:8
	index_files >both
	assert_equal "$(comm -12 words both)" "$(<words)"
	run ! cmp words both
	assert_equal "$(kv-search -c -w n=2)" 30
	assert_equal "$(kv-search row9)" o:9
	index_files | diff both -
	questions | diff answers -
	# An index of words with all members replaces both.
	assert_equal "$(kv-search -w n=7 row7)" o:7
	assert_equal "$(index_files | comm -12 both -)" ''
	questions | diff answers -
}

# bats test_tags=quick
@test "an import leaves what the first filter needs" {
	kv-get --dump | kv-set -d copy --bulk
	before=$(stat -c %i copy/kv.live)
	assert_equal "$(kv-search -d copy -c -w n=5)" "$(kv-search -c -w n=5)"
	assert_equal "$(stat -c %i copy/kv.live)" "$before"
}

@test "rows that are printed as they are read are those of a server" {
	seq -f 'p:%04g	{"n":1,"dense":1}' 300 | kv-set --bulk
	seq -f 'p:%04g	{"n":1}' 301 6000 | kv-set --bulk
	kv-set p:9999 '{"dense":1,"last":1}'
	printf '\0\377' | kv-set p:0100x -
	kv-set --db 1 p:0101 '{"n":1}'
	echo '{"key":"p:0100h","type":"hash","value":{"n":"1"}}' | kv-set --bulk --json
	streams() {
		for options in '' '-n 7' '-n 5 --offset 298' '--offset 299'; do
			for question in '--columns @key,n' '-w n>3' '-w !dense -v' '-p p: -w dense=1' \
				'-p p: --csv --columns last' '-w n>0 --or dence=1' '--columns nn' '-w n=1.5'; do
				# shellcheck disable=SC2086 # lists of words
				kv-search $question $options 2>&1 | cksum
				echo "$question $options: ${PIPESTATUS[0]}"
			done
		done
	}
	streams >direct
	unset KV_DIR
	start_server
	streams | diff direct -
}

# bats test_tags=quick
@test "a value that cannot be compared fails a stream that reaches it" {
	kv-set o:2 '{"n":"three"}'
	run -0 kv-search -w 'n>=0' -p o: -n 2
	assert_output $'o:0\no:1'
	run -65 kv-search -w 'n>=0' -p o:
	assert_line --partial "cannot decide 'n>=0': 'o:2'"
}

@test "a number that cannot be summed is an error in any group" {
	printf 'g:%s\t%s\n' 1 '{"t":"a","n":1}' 2 '{"n":1e9999}' | kv-set --bulk
	run -65 kv-search -p g: --count-by t --sum n
	assert_output --partial "cannot sum 'g:2'"
	run -65 kv-search -p g: --sum n
}

@test "a filter under a small prefix never builds the index" {
	for _ in 1 2 3 4; do
		assert_equal "$(kv-search -p few: -w n=96)" few:1
	done
	# More keys are read this way if all would have to be loaded otherwise.
	seq -f 'some:%g	{"n":1}' 200 | kv-set --bulk
	rm s/kv.live
	for _ in 1 2 3; do
		assert_equal "$(kv-search -p some: -c -w n=1)" 200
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

@test "a first filter holds neither the keys nor the matches in memory" {
	! sanitized || skip 'a sanitizer needs more memory'
	export KV_DIR=large
	seq 270000 | awk '{ printf "o:%d\t{\"id\":%d,\"g\":1}\n", $1, $1 }' |
		kv-set --bulk
	limited() {
		set_attribute large user.kv.members 0
		prlimit --data=$((12 << 20)) kv-search "$@"
	}
	assert_equal "$(limited --sort -id -n 1)" o:270000
	assert_equal "$(limited --columns id | wc -l)" 270000
	assert_equal "$(limited -w g=1 | wc -l)" 270000
	for n in 262144 262145; do
		run -0 limited -w "id<=$n" --count-by g --sum g
		assert_output "$(printf '1\t%d\t%d' $n $n)"
	done
}
