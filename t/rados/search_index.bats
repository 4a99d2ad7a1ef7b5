# search_index.bats - what is different about search when the keys are in Ceph.
# shellcheck disable=SC2154 # the helper sets variables

setup() {
	load ../bats/support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# start_writer [OPTION...] - a front end of the same store, without an index, in
# the directory w.
start_writer() {
	store=w start_server --rados "$pool-s" "$@"
}

start_indexer() { start_server --search "${1:-all}" "${@:2}"; }
found() { kv-search "$@" | sort | paste -sd ' '; }
info_is() { [ "$(server_info "$1")" = "$2" ]; }

# The index is there, and the server is stopped.
make_index() {
	start_writer
	numbers 300 | kv-set -d w --bulk
	start_indexer
	assert_equal "$(kv-search -c value)" 300
	stop_server
}

# rebuilds [PREFIX] COUNT - a new server copies again, and finds that many.
rebuilds() {
	start_indexer "${@:1:$#-1}"
	assert_equal "$(kv-search -c value)" "${!#}"
	assert_equal "$(server_info search_builds)" 1
	stop_server
}

@test "a search finds what was just written through another front end" {
	start_writer
	start_indexer
	for i in $(seq 20); do
		kv-set -d w "k$i" "Straße number $i"
		assert_equal "$(kv-search -c number)" "$i"
		assert_equal "$(redis-cli -p "$port" kv.search "$i")" "k$i"
	done
	kv-del -d w k7
	run -1 kv-search 7
	kv-set -d w k8 'something else'
	run -1 kv-search 8
}

@test "the index follows the changes without being searched" {
	start_writer
	start_indexer
	eventually info_is search_building 0
	kv-set -d w k word
	finds() { [ "$(kv-search --stale-ok word)" = k ]; }
	eventually finds
	eventually info_is search_lag_ms 0
	run -0 talk '{"op":"search_full_text","query":"word","stale":true}'
	jq -en 'input | .stale and .lag == 0 and .lag_ms == 0 and .total == 1' <<<"$output"
	run -0 talk '{"op":"search_full_text","query":"word"}'
	refute_output --partial stale
	run -0 http_get /metrics
	assert_output --partial 'kv_search_lag 0'
	assert_output --partial 'kv_search_builds_total 1'
	assert_equal "$(grep -o '# HELP' <<<"$output" | wc -l)" \
		"$(grep -o '# TYPE' <<<"$output" | wc -l)"
}

@test "no search returns a deleted or overwritten value, however stale it is" {
	start_writer
	start_indexer
	for i in $(seq 15); do
		printf '{t}%s\tapple %s\n' gone "$i" changed "$i" kept "$i" |
			kv-set -d w --bulk
		assert_equal "$(kv-search -c apple)" 3
		kill -STOP "$server"
		kv-del -d w '{t}gone'
		kv-set -d w '{t}changed' pear
		kv-search --stale-ok --values apple >hits 2>/dev/null 3>&- &
		kill -CONT "$server"
		reap $!
		assert_equal "$(cat hits)" "{t}kept	apple $i"
	done
}

@test "a key that is overwritten all the time is always found" {
	start_indexer
	kv-set hot 'apple 0'
	redis-benchmark -p "$port" -c 2 -l -r 1000000 -q \
		set hot 'apple __rand_int__' >/dev/null 3>&- &
	servers+=($!)
	for i in $(seq 30); do
		assert_equal "$(kv-search apple)" hot
	done
}

@test "expiry times are copied, also when they change" {
	start_indexer
	kv-set --ttl 5 extended word
	redis-cli -p "$port" persist extended
	kv-set shortened word
	assert_equal "$(found word)" 'extended shortened'
	redis-cli -p "$port" pexpire shortened 5000
	eventually run -1 kv-get shortened
	assert_equal "$(found word)" extended
	assert_equal "$(kv-search -c word)" 1
}

@test "large values, and more hits than one check takes" {
	start_indexer
	for i in 1 2 3; do
		{ echo "value large$i" && seq 100000; } | kv-set "large$i" -
	done
	numbers 2000 | kv-set --bulk
	assert_equal "$(kv-search value | wc -l)" 2003
	assert_equal "$(kv-search --stale-ok --snippet value 2>/dev/null | wc -l)" 2003
	assert_equal "$(found --stale-ok 99999 2>/dev/null)" 'large1 large2 large3'
	assert_equal "$(kv-search --json --values large2 | jq -r .value | wc -l)" \
		"$(($(kv-get large2 | grep -c .) + 1))"
}

@test "front ends index different prefixes" {
	store=t start_server --rados "$pool-s" --search note:
	start_indexer doc: --search text:
	printf '%s\t%s\n' doc:1 'red apple' text:1 'red cherry' note:1 'red apple pie' \
		other 'red' | kv-set --bulk
	assert_equal "$(found red)" 'doc:1 text:1'
	assert_equal "$(found -d t red)" note:1
	run -2 kv-search --prefix d red
	assert_output --partial "does not index all keys under 'd'"
	run -2 kv-search --prefix note: red
	assert_output --partial "does not index keys that begin with 'note:'"
	assert_equal "$(kv-search --like note:1 -n 1 | cut -f 1)" doc:1
	run -1 kv-search --like note:2
	stop_server
	assert_equal "$(kv-get -d s/kv.index --keys | xargs)" 'doc:1 text:1'
}

@test "a user finds only what the user may read" {
	umask 077
	echo 'a token of the user called app' >token
	echo "app $(kv-serve --hash-token <token) r:app:" >users
	start_writer
	printf '%s\tapple\n' app:1 secret:1 other | kv-set -d w --bulk
	start_indexer app: --search secret: --users users
	export KV_TOKEN_FILE=token KV_ADDR=127.0.0.1:$port
	assert_equal "$(found apple)" app:1
	assert_equal "$(found --stale-ok apple 2>/dev/null)" app:1
	assert_equal "$(kv-search -c apple)" 1
	run -0 redis-cli -p "$port" <<<"auth app '$(cat token)'"$'\nkv.similar apple'
	assert_output $'OK\napp:1'
	run -77 kv-search --like other
}

@test "the index resumes after a stop and after kill -9" {
	make_index
	kv-del -d w key1
	kv-set -d w new value
	start_indexer
	assert_equal "$(kv-search -c value)" 300
	run -1 kv-search 1
	kill_server
	kv-del -d w key2
	start_indexer
	assert_equal "$(kv-search -c value)" 299
	assert_equal "$(server_info search_builds)" 0
}

@test "kill -9 during a load and its bucket splits loses no change" {
	start_writer --buckets 2 --bucket-keys 2000
	numbers 20000 | kv-set -d w --bulk --chunk 200 3>&- &
	load=$!
	for i in 1 2 3 4; do
		start_indexer
		kv-search -c value
		kill_server
	done
	start_indexer
	reap "$load"
	kv-search --values value | sort | cmp - <(numbers 20000 | sort)
}

@test "an index that is deleted or damaged is rebuilt" {
	make_index
	rm -r s/kv.index
	rebuilds 300
	echo garbage >s/kv.index/kv.format
	rebuilds 300
	grep -q 'discarding the search index' s.log
	rm s/kv.index/*.log
	rebuilds 300
}

@test "a damaged value in the index is copied again" {
	make_index
	flip_text s/kv.index 'value 123'
	start_indexer all --scrub-rate 100000000
	repaired() { [ "$(kv-search --values 123)" = $'key123\tvalue 123' ]; }
	eventually repaired
	grep -q 'discarding the search index' s.log
	assert_equal "$(kv-search -c value)" 300
}

@test "an index of other prefixes, or of another store, is rebuilt" {
	make_index
	rebuilds key1 111
	rebuilds all 300
	rebuilds all --rados "$pool-other" 0
}

@test "an index that the change log has left behind is rebuilt" {
	make_index
	store=t start_server --rados "$pool-s" --history 0
	position=$(server_info log_position)
	kv-del key1 key2
	is_trimmed() {
		kv-set padding "$RANDOM"
		[ "$(server_info log_trimmed)" -gt "$position" ]
	}
	eventually is_trimmed
	rebuilds 298
}

@test "the directory is no store" {
	make_index
	run -69 kv-get -d s key1
	assert_output --partial "the keys of 's' are in Ceph"
	run -69 kv-search -d s value
	run -69 kv-serve -d s --port 0
	assert_output --partial "the keys of 's' are in Ceph"
}

@test "what cannot work says what to do" {
	run -2 kv-serve --rados "$pool-s" --port 0 --search all
	assert_output --partial '--search requires --dir'
	run -2 kv-serve --rados "$pool-s" -d s --port 0 --stem english
	assert_output --partial 'require --search all'
	run -2 timeout 60 kv-serve --rados "$pool-s" -d s --port 0 --search all
	assert_output --partial '--change-log'

	start_writer
	run -2 kv-search word
	assert_output --partial '--search all'
	run -0 redis-cli -p "$port" kv.search word
	assert_output --partial '--search all'

	start_indexer
	run -2 kv-set --vector - k v <<<'[1, 2]'
	assert_output --partial 'vectors are not supported'
	run -2 kv-search --near - <<<'[1, 2]'
	assert_output --partial 'vectors are not supported'
	run -0 redis-cli -p "$port" <<<$'multi\nkv.search word\nset k v\nexec\nget k\nping'
	assert_output --regexp $'a search cannot be part of a transaction[^\n]*\n+PONG'
}

@test "an index that outgrows its memory refuses searches, and nothing else" {
	! sanitized || skip 'the sanitizer has memory of its own'
	start_indexer all --max-memory 128M
	for i in $(seq 2500); do printf '%s%060000d\tword\n' "$i" 0; done >records
	store=w start_server --rados "$pool-s"
	kv-set -d w --bulk --chunk 100 <records
	export KV_ADDR=unix:$PWD/s/kv.sock
	eventually info_is search_failed 1
	run -0 talk '{"op":"search_full_text","query":"word"}'
	assert_output --regexp 'UNAVAILABLE.*--max-memory'
	kv-set k v
	assert_equal "$(kv-get k)" v
}
