# floor.bats - fencing tokens and --unique keys increase across a restore.
# shellcheck disable=SC2034,SC2154 # the helper uses and sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# token - a new fencing token.
token() {
	kv-lock name printenv KV_LOCK_TOKEN
}

# serial [OPTION...] - the number in a new --unique key, which is deleted again.
serial() {
	local key

	key=$(kv-set "$@" --unique q: x) && kv-del "$@" "$key" &&
		echo $((10#${key#q:}))
}

# restored_source - "dump" is of the store "old", which was itself restored and
# has issued $last since.
restored_source() {
	printf 'a\t1\nb\t2\n' | kv-set -d first --bulk
	kv-get -d first --dump | kv-set -d old --bulk
	for _ in {1..10}; do
		last=$(serial -d old)
	done
	kv-get -d old --dump >dump
}

raise() {
	echo "{\"op\":\"raise_floor\",\"value\":\"$1\"}"
}

# hold NAME [MEMBERS] - takes or renews a lock, and prints its token.
hold() {
	talk "{\"op\":\"lock\",\"key\":\"$1\",\"value\":\"me\",\"ttl\":600${2:-}}" |
		jq -enr input.version
}

# bats test_tags=quick
@test "tokens and keys increase through a chain of empty dumps" {
	last=0
	for store in s1 s2 s3 s4; do
		start_server
		[ ! -e dump ] || kv-set --bulk dump
		[ "$(token)" -gt "$last" ]
		[ "$(serial)" -gt "$last" ]
		last=$(token)
		kv-get --dump >dump
		stop_server
	done
}

# bats test_tags=quick
@test "a second restore of one dump continues above the first" {
	kv-set -d first a 1
	kv-get -d first --dump >dump
	kv-set -d s --bulk dump
	for _ in 1 2 3; do
		last=$(serial -d s)
	done
	kv-set -d t --bulk dump
	[ "$(serial -d t)" -gt "$last" ]
}

# bats test_tags=quick
@test "the floor passes through prefix dumps, --chunk and unused stores" {
	restored_source
	kv-get -d old --dump --prefix a | kv-set -d s --bulk --chunk 1
	kv-get -d s --dump | kv-set -d t --bulk
	[ "$(serial -d t)" -gt "$last" ]
}

# bats test_tags=quick
@test "a restored store dumps the same bytes, in version 1 where possible" {
	restored_source
	assert_equal "$(head -n 1 dump)" \
		"{\"kv_dump\":2,\"floor\":\"$((last / 10 ** 9 + 2))000000000\"}"
	kv-set -d s --bulk dump
	kv-get -d s --dump | cmp - dump
	serial -d first
	assert_equal "$(kv-get -d first --dump | sed -n 1p)" '{"kv_dump":1}'
}

@test "the floor survives FLUSHALL, a crash and an older dump" {
	restored_source
	start_server
	kv-set --bulk dump
	assert_equal "$(redis-cli -s s/kv.sock flushall)" OK
	restart_server
	kv-get -d first --dump | kv-set --bulk
	[ "$(token)" -gt "$last" ]
	assert_equal "$(kv-get --keys)" $'a\nb'
}

@test "a salvaged store keeps its floor, and its tokens are valid" {
	restored_source
	kv-serve -d old --salvage --to s
	start_server
	[ "$(token)" -gt "$last" ]
	kv-lock name kv-set --fenced a 3
}

# bats test_tags=quick
@test "generated keys keep increasing after a salvage" {
	for i in 1 2 3 4; do
		key=$(kv-set -d old --unique job: "$i")
		kv-del -d old "$key"
	done
	kv-set -d old a 1
	kv-serve -d old --salvage --to new
	[[ $(kv-set -d new --unique job: 5) > $key ]]
}

@test "held locks keep their tokens while dumps are loaded" {
	start_server
	for i in 0 1 2 3; do
		held[i]=$(hold "l$i")
		for _ in 1 2; do
			kv-get --dump | kv-set --bulk
			[ "$(token)" -gt $((held[i] + 1000000)) ]
		done
	done
	assert_equal "$(kv-lock --list | cut -f 2 | xargs)" "${held[*]}"
	for i in 0 1 2 3; do
		assert_equal "$(hold "l$i" ",\"token\":\"${held[i]}\"")" "${held[i]}"
		KV_LOCK=l$i KV_LOCK_TOKEN=${held[i]} kv-set --fenced a 1
	done
}

@test "a queue worker gets a valid token above the floor" {
	restored_source
	start_server
	kv-lock name kv-set --fenced --bulk dump
	job=$(kv-set --unique q: x)
	take='{"op":"take","prefix":"q:","value":"me","ttl":600}'
	run -0 jq -r .token < <(talk "$take" "$take")
	[ "${lines[0]}" -gt "$last" ]
	assert_equal "${lines[1]}" "${lines[0]}"
	KV_LOCK=$job KV_LOCK_TOKEN=${lines[0]} kv-set --fenced a 1
}

@test "an absurd or altered floor is refused" {
	restored_source
	for floor in 9000000000000001 18446744073709551616 -1 x ''; do
		run -65 kv-set -d s --bulk < <(sed -E "1s/[0-9]{13,}/$floor/" dump)
		assert_output --partial 'token floor is not a number from 0 to'
	done
	run -65 kv-set -d s --bulk < <(sed '1s/0"/1"/' dump)
	[ ! -e s ]
	start_server
	run -0 talk "$(raise 18446744073709551615)"
	assert_output --partial TOOBIG
	assert_equal "$(token)" 1
}

@test "a limited user raises the floor before the records, within a limit" {
	restored_source
	umask 077
	for user in reader=r: writer=rw:a blind=w:; do
		head -c 32 /dev/urandom | base64 >"${user%=*}"
		echo "${user%=*} $(kv-serve --hash-token <"${user%=*}") ${user#*=}"
	done >users
	start_server --users users
	tcp=127.0.0.1:$port
	KV_TOKEN_FILE=reader run -77 kv-set -a "$tcp" --bulk dump
	KV_ADDR=$tcp run -0 talk "{\"op\":\"auth\",\"token\":\"$(cat writer)\"}" \
		"$(raise 1000000000000001)"
	assert_output --partial 'needs the admin right'
	assert_equal "$(token)" 1
	KV_TOKEN_FILE=writer run -77 kv-set -a "$tcp" --bulk --chunk 1 dump
	assert_output --partial 'the first 1 records were stored'
	KV_TOKEN_FILE=writer run -0 kv-get -a "$tcp" --dump --prefix a
	assert_line "$(head -n 1 dump | jq -c '.kv_dump = 3 | .prefix = "a"')"
	[ "$(token)" -gt "$last" ]
	kv-set -d old --unique q: x
	kv-get -d old --dump >dump
	KV_TOKEN_FILE=blind run -77 kv-set -a "$tcp" --bulk dump
	assert_output --partial --force
	KV_TOKEN_FILE=blind run -0 kv-set -a "$tcp" --bulk --force dump
}

@test "a restore overwrites a different job only if forced" {
	key=$(kv-set -d old --unique job: old)
	assert_equal "$(kv-set -d s --unique job: 'Zoë 李雷')" "$key"
	seq -f $'a:%016.0f\tsame' 600 | tee same | kv-set -d old --bulk
	kv-set -d s --bulk same
	kv-set -d old plain old
	kv-set -d s plain new
	kv-get -d old --dump >dump
	run -65 kv-set -d s --bulk dump
	assert_output --partial "'$key'"
	assert_equal "$(kv-get -d s plain)" new
	kv-set -d s --bulk --force dump
	assert_equal "$(kv-get -d s "$key")" old
	run -0 kv-set -d s --bulk dump
	assert_output ''
}

@test "a cluster keeps the floor across a failover and a snapshot" {
	restored_source
	start_cluster 3 --history 1
	export KV_ADDR=${members//n[1-3]=/}
	run -0 kv-set --bulk dump
	assert_output ''
	lost=$(leader_of n1)
	kill_node "$lost"
	[ "$lost" = n1 ] && other=n2 || other=n1
	await_leader "$other"
	[ "$(token)" -gt "$last" ]
	last=$(token)
	# Overwrite a large value until compaction has dropped the floor's entry.
	end=$((SECONDS + 60))
	leader=$(leader_of "$other")
	entry=$(node_info "$leader" last_index)
	until [ "$(node_info "$leader" first_index)" -gt "$entry" ]; do
		[ $SECONDS -lt $end ] || fail 'the log is not compacted'
		printf '%2000000s' '' | kv-set large -
	done
	start_node "$lost"
	run -0 ask "$other" "{\"op\":\"cluster_repair\",\"node\":\"$lost\"}"
	assert_output '{"ok":true}'
	await_log "$lost" 'fetching a snapshot'
	kv-cluster transfer "$lost" -a "$KV_ADDR"
	now=$(token)
	((now > last && now < last + 1000))
}

@test "a masterless cluster keeps a dump's floor, and passes it on" {
	restored_source
	start_cluster 3 --mode masterless
	export KV_ADDR=${members//n[1-3]=/}
	run -0 kv-set --bulk dump
	assert_output ''
	kv-del awaited
	for node in n1 n2 n3; do
		kv-get -a "127.0.0.1:${ports[$node]}" --dump | cmp - dump
	done
	[ "$(token)" -gt "$last" ]
	kill_node "$(node_info n1 lock_leader)"
	last=$(token)
	kv-get --dump | kv-set -d next --bulk
	[ "$(serial -d next)" -gt "$last" ]
}
