#!/usr/bin/env bats
# A filter on a large directory reads the log or its column caches, and prints as
# it goes.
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

has_caches() { [ -n "$(find s -name '*.col')" ]; }

@test "a repeated filter caches its members, which gives the same answers" {
	questions >cached
	rm s/*.col
	questions >answers
	diff answers cached
	first_filter -w n=1
	run ! has_caches
	kv-search -c -w n=2
	has_caches
	run ! grep -a row2 s/*.col
	questions | diff answers -
	for _ in 1 2; do
		kv-search -w 'x~row*' --count-by u.c
	done
	questions | diff answers -
	run ! has_index
}

# Each thread needs 32 MiB of cached log.
@test "threads that share a cache take each of its rows once" {
	export KV_DIR=large
	awk 'BEGIN { for (i = 0; i < 24000; i++)
		printf "o:%d\t{\"n\":%d,\"x\":\"%s%3000s\"}\n",
			i, i % 4, i % 3 ? "elm" : "oak", "" }' | kv-set --bulk
	[ -n "$(find large -name '*.col')" ]
	assert_equal "$(kv-search -c -w 'n>=0')" 24000
	assert_equal "$(kv-search --sum n)" 36000
	assert_equal "$(kv-search -c -w n=1 oak)" 2000
	assert_equal "$(kv-search --sum n oak)" 12000
}

index_files() { find s -name 'search.*' | sort; }

@test "a filter never has the words indexed again" {
	questions >answers
	assert_equal "$(kv-search row7)" o:7
	index_files >words
	[ -s words ]
	for _ in 1 2 3; do
		assert_equal "$(kv-search -c -w n=2)" 30
		assert_equal "$(kv-search -w n=7 row7)" o:7
		assert_equal "$(kv-search --sum n 'row7 OR row8')" 15
		assert_equal "$(kv-search --sort -n 'row7 OR row8')" $'o:8\no:7'
	done
	run -1 kv-search -w n=8 row7
	index_files | diff words -
	questions | diff answers -
}

@test "a search for words under a small prefix indexes nothing else" {
	assert_equal "$(kv-search -p o:7 -c 'row7*')" 111
	assert_equal "$(kv-search -p o:7 -w n=70 'row7*')" $'o:70\no:749'
	assert_equal "$(kv-search -p o:7 --sum n 'row7 OR row8 OR row70')" 77
	run -1 kv-search -p none: row7
	run ! has_index
	[ ! -e s/kv.search ]
	# These are few keys too, but indexing them each time would take long.
	assert_equal "$(kv-search -p o: -c 'row*')" 2886
	has_index
}

@test "counts and statistics from the liveness file follow every write" {
	export KV_DIR=large
	seq 200000 | awk '{ printf "o:%d\t{\"id\":%d}\n", $1, $1 }' | kv-set --bulk
	report() {
		kv-get -c
		kv-get -c -p o:
		kv-get -c --range o:11 o:99
		kv-stat --json | jq -en 'input | .nodes[0].keys'
	}
	check() {
		report >saved
		assert_equal "$(head -n 3 saved)" "$(kv-get -k | wc -l
			kv-get -k -p o: | wc -l
			kv-get -k --range o:11 o:99 | wc -l)"
		rm large/kv.live
		report | diff saved -
	}
	check
	kv-set o:5 longer-than-it-was
	kv-set a 1
	kv-set --ttl 9000 z 1
	kv-del o:6
	check
	kv-set o:6 back
	kv-set --ttl 0.001 o:7 brief
	kv-set --db 1 o:8 other
	echo '{"key":"o:h","type":"hash","value":{"n":"1"}}' | kv-set --bulk --json
	check
	kv-del --prefix o:12
	check
}

# bats test_tags=quick
@test "an import leaves what the first filter needs" {
	kv-get --dump | kv-set -d copy --bulk
	before=$(stat -c %i copy/kv.live)
	assert_equal "$(kv-search -d copy -c -w n=5)" "$(kv-search -c -w n=5)"
	assert_equal "$(stat -c %i copy/kv.live)" "$before"
	[ -n "$(find copy -name '*.col')" ]
}

# bats test_tags=quick
@test "an import of few but large rows is seen beside many small ones" {
	export KV_DIR=two
	seq 60000 | awk '{ printf "a:%d\t{\"v\":1}\n", $1 }' | kv-set --bulk
	seq 2500 | awk '{ printf "b:%d\t{\"v\":1,\"x\":\"oak%4000s\"}\n", $1, "" }' |
		kv-set --bulk
	assert_equal "$(kv-get -c)" 62500
	assert_equal "$(kv-search -c -w v=1)" 62500
	assert_equal "$(kv-search -c oak)" 2500
}

@test "a repeated filter under a prefix does not cache other sheets" {
	kv-get --dump -p o: | kv-set -d two --bulk
	export KV_DIR=two
	seq 200000 | awk '{ printf "p:%d\t{\"g\":%d}\n", $1, $1 % 2 }' | kv-set --bulk
	before=$(ls -i two/*.col)
	for _ in 1 2 3; do
		assert_equal "$(kv-search -p p: -c -w g=1)" 100000
	done
	assert_equal "$(ls -i two/*.col)" "$before"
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

@test "a filter under a small prefix caches nothing" {
	rm s/*.col
	for _ in 1 2 3 4; do
		assert_equal "$(kv-search -p few: -w n=96)" few:1
	done
	seq -f 'some:%g	{"n":1}' 200 | kv-set --bulk
	for _ in 1 2 3; do
		assert_equal "$(kv-search -p some: -c -w n=1)" 200
	done
	run -1 kv-search -p few: -w other=1
	run -1 kv-search -p none: -w n=1
	run ! has_caches
	assert_equal "$(kv-search row7)" o:7
}

@test "a damaged value is reported without the index too" {
	rm s/*.col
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
