#!/usr/bin/env bats
# memory_collections.bats - collections that grow until --max-memory is reached.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	start_server --max-memory 32M --search none
}

cli() {
	redis-cli -p "$port" "$@"
}

# Long members fill the key directory quickly.
member() {
	printf '%06d%0900d' "$1" 0
}

# fill - adds members to the sorted set z until not even one more is accepted.
# $added is how many were acknowledged.
fill() {
	local chunk

	added=0
	for chunk in 100 10 1; do
		awk -v from="$added" -v n=$((chunk * 300)) 'BEGIN {
			for (i = from; i < from + n; i++)
				printf "{\"key\":\"z\",\"type\":\"zset\",\"continued\":true," \
					"\"value\":[[\"%06d%0900d\",%d]]}\n", i, 0, i }' >records
		run -74 kv-set --timeout 600 --bulk --json --chunk $chunk records
		[[ $output =~ 'raise --max-memory; the first '([0-9]+) ]]
		added=$((added + BASH_REMATCH[1]))
	done
}

# bats test_tags=full
@test "a full store refuses new elements, loses none, and takes more after a delete" {
	fill
	[ "$added" -gt 3000 ]
	run cli zadd z -1 "$(member 0)" 1 "a$(member 1)" 2 "b$(member 2)" 3 "c$(member 3)"
	assert_output --regexp '^OOM '
	[ "$(cli zscore z "$(member 0)")" = 0 ]
	[ "$(cli zadd z ch -1 "$(member 1)")" = 1 ]
	[ "$(cli zrem z "$(member 2)")" = 1 ]
	[ "$(cli zremrangebyrank z 0 99)" = 100 ]
	restart_server --max-memory 32M --search none
	[ "$(kv-get z | jq length)" = $((added - 101)) ]
	kv-del z
	eventually kv-set --bulk --json --chunk 300 records
	[ "$(cli zcard z)" = 300 ]
}

# bats test_tags=full
@test "a full store lets a trim rewrite the few elements that it keeps" {
	seq 2000 | xargs redis-cli -p "$port" rpush l
	seq 20000 | xargs -n 5000 redis-cli -p "$port" rpush long
	fill
	assert_equal "$(cli ltrim l -300 -1)" OK
	[ "$(cli llen l) $(cli lindex l 0)" = '300 1701' ]
	# This one runs in steps.
	assert_equal "$(cli ltrim long 0 4999)" OK
	[ "$(cli llen long) $(cli lindex long -1)" = '5000 5000' ]
}
