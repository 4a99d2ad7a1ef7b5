# memory.bats - --max-memory: what is refused near the limit, what goes on, and
# what the server reports.
# shellcheck disable=SC2154 # helper.bash and cluster.bash set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# cli WORD... - redis-cli to the server of start_server.
cli() {
	redis-cli -p "$port" "$@"
}

# long_keys FROM TO [LENGTH] - records whose keys fill memory quickly.
long_keys() {
	awk -v from="$1" -v to="$2" -v len="${3:-1000}" 'BEGIN {
		for (i = from; i <= to; i++) printf "k%06d%0" len "d\tv\n", i, 0 }'
}

key() {
	long_keys "$1" "$1" | cut -f 1
}

# fill - writes keys until not even one more is accepted.
fill() {
	local chunk

	for chunk in 500 20 1; do
		long_keys "$(kv-get --count --prefix k)" 40000 >records
		run -74 kv-set --timeout 600 --bulk --chunk "$chunk" <records
		assert_output --partial 'raise --max-memory'
	done
	filled=$(kv-get --count --prefix k)
}

is() {
	[ "$(server_info "$1")" = "$2" ]
}

# peak_below KIB - of the server's memory; file pages count too.
peak_below() {
	sanitized ||
		[ "$(awk '/^VmHWM/ { print $2 }' "/proc/$server/status")" -lt "$1" ]
}

holds_less_than() {
	[ "$(anonymous_memory)" -lt "$1" ]
}

@test "the limit, the uses and the longest iteration are shown everywhere" {
	start_server --max-memory 64M
	long_keys 1 2000 | kv-set --bulk --ttl 1000
	is memory_max 67108864
	is memory_full 0
	is buffers_max 12582912
	[ "$(server_info memory_keys_bytes)" -gt 2000000 ]
	[ "$(server_info memory_expiries_bytes)" -gt 20000 ]
	talk '{"op":"info"}' | jq -en 'input | .info | .memory_bytes == ([to_entries[] |
		select(.key | test("^memory_.+_bytes$")).value] | add)'
	[ "$(cli config get maxmemory | tail -n 1)" = 67108864 ]
	# The 2 MB above have kept the loop busy for a millisecond at least.
	run cli info
	assert_line $'maxmemory:67108864\r'
	assert_line --regexp '^used_memory_keys:[1-9]'
	assert_line --regexp '^loop_longest_ms:[1-9]'
	run http 'GET /metrics HTTP/1.1'
	assert_line 'kv_memory_max 67108864'
	assert_line --regexp '^kv_loop_longest_recent_ms [1-9]'
}

# bats test_tags=quick
@test "the default limit is below the machine's memory, and a bad one is refused" {
	start_server
	[ "$(server_info memory_max)" -ge 16777216 ]
	[ "$(server_info memory_max)" -le \
		$(($(awk '/^MemTotal/ { print $2 }' /proc/meminfo) * 768)) ]
	run -2 timeout 60 kv-serve -d t --port 0 --max-memory 1M
	assert_output --partial "--max-memory '1M' is not a valid size"
}

@test "a full store refuses only new keys, restarts, and clears after deletes" {
	start_server --max-memory 32M --search none
	fill
	[ "$filled" -gt 15000 ]
	sanitized || holds_less_than 32768
	is memory_full 1
	eventually grep -q 'new keys are refused' s.log
	run cli set "$(key 999999)" v
	assert_output --regexp '^OOM .*--max-memory is 32 MiB'
	kv-set "$(key 1)" other
	[ "$(kv-get "$(key 1)")" = other ]
	[ "$(cli expire "$(key 2)" 1000)" = 1 ]
	[ "$(cli rename "$(key 3)" "$(key 999998)")" = OK ]
	kv-lock name true
	# A batch with a new key changes nothing.
	run cli mset "$(key 1)" lost "$(key 999999)" v "$(key 999997)" v
	assert_output --regexp '^OOM '
	[ "$(kv-get "$(key 1)")" = other ]

	restart_server --max-memory 32M --search none
	[ "$(kv-get --count --prefix k)" -eq "$filled" ]
	kv-del --prefix k000
	eventually kv-set "$(key 999999)" v
	eventually is memory_full 0
}

@test "scattered deletes make room for as many keys" {
	start_server --max-memory 16M --search none
	long_keys 0 400000 60 >records
	run -74 kv-set --bulk --chunk 2000 <records
	sed -n '1~100p' records | head -n 500 | sed 's/\t.*//; s/^/DEL /' | cli >/dev/null
	tail -n 500 records | kv-set --bulk
}

@test "a full store takes keys at once after a prefix delete, and its own dump" {
	start_server --max-memory 16M --search none
	fill
	kv-get --dump >full.dump
	run -0 talk 'FLUSHALL' 'SET new key'
	assert_output $'+OK\r\n+OK\r'
	stop_server
	store=other start_server --max-memory 20M --search none
	kv-set --bulk full.dump
	[ "$(kv-get --count)" -eq "$filled" ]
}

@test "a store of small records is dumped under the smallest limit" {
	start_server --max-memory 16M --search none
	seq -f $'key:%012g\tx' 195000 | kv-set --bulk --chunk 2000
	[ "$(kv-get --keys --prefix key: | wc -l)" -eq 195000 ]
}

@test "an open scan does not keep a full store from using deleted keys' memory" {
	start_server --max-memory 16M --search none
	fill
	cursor=$(talk '{"op":"scan"}' | jq -r .cursor)
	kv-del --prefix k
	long_keys 0 "$((filled * 3 / 4))" >records
	set_deadline
	until kv-set --bulk --chunk 500 <records; do
		talk "{\"op\":\"scan\",\"cursor\":\"$cursor\"}" >page
		check_deadline
	done
	run -0 talk "{\"op\":\"scan\",\"cursor\":\"$cursor\"}"
	assert_output --partial TIMEOUT
}

@test "a store that cannot fit says what it needs, and can be dumped and pruned" {
	long_keys 1 30000 | kv-set -d s --bulk
	run -74 timeout 60 kv-serve -d s --port 0 --max-memory 16M
	assert_output --regexp 'need about 3[0-9] MiB.*kv-get -d.*kv-del -d'
	start_server --max-memory "$(grep -o '[0-9]*M,' <<<"$output" | tr -d ,)"
	kv-set new key
	stop_server
	unset KV_ADDR
	[ "$(kv-get -d s --dump | grep -c k0)" -eq 30000 ]
	kv-del -d s --prefix k01
	kv-del -d s --prefix k02
	start_server --max-memory 16M
	[ "$(kv-get --count --prefix k)" -eq 10000 ]
}

@test "a search index may be larger than the memory limit" {
	start_server --max-memory 24M --history 0
	kv-set kept 'a needle'
	[ "$(kv-search needle)" = kept ]
	awk 'BEGIN { for (i = 0; i < 100000; i++) { printf "w%d\t", i
		for (j = 0; j < 40; j++) printf "w%dx%d ", i, j; print "" } }' |
		kv-set --bulk --chunk 1000
	[ "$(kv-search needle)" = kept ]
	[ "$(kv-search w99999x39)" = w99999 ]
	[ "$(kv-search --count 'w1234*')" -eq 11 ]
	is search_suspended 0
	[ "$(server_info memory_search_bytes)" -le $((4 << 20)) ]
}

# bats test_tags=quick
@test "a transaction of many edits takes memory for its result only" {
	start_server --search none
	{
		echo MULTI
		yes "APPEND log $(printf %0100d 0)" | head -n 10000
		yes 'SETRANGE log 5 x' | head -n 10000
		yes 'INCRBYFLOAT sum 0.5' | head -n 20000
		echo EXEC
	} | talk >replies
	[ "$(cli strlen log) $(cli getrange log 4 6)" = '1000000 0x0' ]
	[ "$(cli get sum)" = 10000 ]
	peak_below 50000
}

@test "a transaction past its budget fails and changes nothing" {
	start_server --max-memory 32M --search none
	head -c 1000000 /dev/zero | tr '\0' v | kv-set large -
	for command in 'SETRANGE k& 1000000 x' 'COPY large k&' 'GET large'; do
		run talk MULTI 'SET first 1' "$(seq 200 | sed "s/.*/$command/")" EXEC
		assert_line --regexp '^-OOM .*--max-memory'
		[ "$(cli dbsize)" = 1 ]
	done
	talk MULTI "$(yes "SET k $(printf %01000d 0)" | head -n 5000)" EXEC >replies
	grep -q '^-ERR transaction is over the limit.*--max-memory' replies
	grep -q '^-EXECABORT' replies
	peak_below 60000
}

# bats test_tags=quick
@test "requests and replies of very many parts are refused" {
	start_server --max-memory 32M --search none
	head -c 100000 /dev/zero | tr '\0' v | kv-set k -
	talk "{\"op\":\"mget\",\"keys\":[$(printf '"k",%.0s' {1..100})\"k\"]}" >reply
	grep -q 'exceed the reply limit of 4194304 bytes' reply
	talk "MGET $(printf 'k %.0s' {1..100})" >reply
	grep -q 'exceed the reply limit of 4194304 bytes' reply
	run talk $'*500000\r'
	assert_output --partial 'too many arguments'
}

@test "many clients that read no replies stay within the limit" {
	start_server --max-memory 32M --search none
	head -c 200000 /dev/zero | tr '\0' v | kv-set k -
	kv-set small 1
	for _ in {1..150}; do
		exec {fd}<>"/dev/tcp/127.0.0.1/$port"
		yes 'GET k' | head -n 100 >&"$fd"
	done
	[ "$(cli get small)" = 1 ]
	[ "$(server_info unread_bytes)" -lt 12000000 ]
	peak_below 40000
}

@test "memory goes back to the system after large requests and deletes" {
	! sanitized || skip 'the sanitizer keeps it'
	start_server --search none
	most=$(($(anonymous_memory) + 8000))
	head -c 20000000 /dev/zero | tr '\0' v >value
	kv-set large - <value
	cli -x echo <value >/dev/null
	talk 'SET small 1' 'GET large' 'GET large' >/dev/null
	eventually holds_less_than "$most"
	long_keys 1 30000 | kv-set --bulk
	kv-set "$(key 999999)" 'at the top of the heap'
	kv-del --prefix k0
	eventually holds_less_than "$most"
}

@test "a leader refuses new keys, and followers store what is committed" {
	plan_cluster 3
	start_node n1 --max-memory 32M --search none --election-timeout 2000
	start_node n2 --max-memory 32M --search none --election-timeout 2000
	# It is too patient to become the leader.
	start_node n3 --max-memory 16M --search none --election-timeout 60000
	await_cluster
	export KV_ADDR=127.0.0.1:${ports[n3]}
	fill
	[ "$filled" -gt 15000 ]
	await_info n3 keys $((filled + 1))
	await_info n3 memory_full 1
	kv-set "$(key 1)" other
	kv-del --prefix k000
	eventually kv-set "$(key 999999)" v
}

@test "a masterless node refuses the new keys that it coordinates" {
	plan_cluster 3
	start_node n1 --mode masterless --max-memory 16M --search none
	start_node n2 --mode masterless --search none
	start_node n3 --mode masterless --search none
	await_cluster
	long_keys 1 15000 | kv-set -a "127.0.0.1:${ports[n2]}" --bulk --chunk 500
	await_info n1 keys 15001
	export KV_ADDR=127.0.0.1:${ports[n1]}
	run -74 kv-set --timeout 600 "$(key 999999)" v
	assert_output --partial 'raise --max-memory'
	kv-set "$(key 1)" other
	kv-del "$(key 2)"
}
