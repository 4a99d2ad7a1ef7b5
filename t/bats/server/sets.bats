# sets.bats - sets and sorted sets, where t/redis/differential cannot compare
# them with Redis: long replies, random picks, limits and stated differences.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

redis() {
	redis-cli -p "$port" "$@"
}

# fill_zset KEY N - the members 1 to N, each its own score.
fill_zset() {
	seq "$2" | sed p | xargs -n 4000 redis-cli -p "$port" zadd "$1" >/dev/null
}

# fill_set KEY N - the members 1 to N.
fill_set() {
	seq "$2" | xargs -n 4000 redis-cli -p "$port" sadd "$1" >/dev/null
}

# bats test_tags=quick
@test "ranges that take several steps are complete in both directions" {
	start_server
	fill_zset z 9000
	fill_set s 9000
	restart_server
	diff <(seq 9000 | sed p) <(redis zrange z 0 -1 withscores)
	diff <(seq 8990 -1 11) <(redis zrevrange z 10 -11)
	diff <(seq 7900 -1 2901) <(redis zrevrangebyscore z '(8001' 5 limit 100 5000)
	diff <(seq 9000) <(redis smembers s | sort -n)
}

# bats test_tags=quick
@test "ranks and counts are right after a mass delete" {
	start_server
	fill_zset z 9000
	[ "$(redis zremrangebyscore z 3 3000)" = 2998 ]
	[ "$(redis zremrangebyscore z 3 8000)" = 5000 ]
	[ "$(redis zrank z 8001)" = 2 ]
	[ "$(redis zcount z 2 '(8500')" = 500 ]
	[ "$(redis zrange z 1 2)" = $'2\n8001' ]
	[ "$(redis zremrangebyrank z 0 -1)" = 1002 ]
	[ "$(redis exists z)" = 0 ]
}

# bats test_tags=quick
@test "SPOP removes exactly the members that it returns" {
	start_server
	fill_set s 3000
	{
		redis spop s
		redis spop s 100
		redis spop s 2000
		redis -r 100 spop s
		redis smembers s
	} >seen
	diff <(seq 3000) <(sort -n seen)
}

@test "an intersection stops at its limit, or at its end" {
	start_server
	fill_set s 3000
	fill_zset z 2000
	[ "$(redis zintercard 2 s z limit 700)" = 700 ]
	[ "$(redis zintercard 2 s z limit 2500)" = 2000 ]
	[ "$(redis sintercard 2 s s limit 2999)" = 2999 ]
}

@test "members that agree in score and 1,024 bytes stay distinct" {
	start_server
	prefix=$(printf '%01024d' 0)
	redis zadd z 1 "${prefix}a" >/dev/null
	redis zadd z 1 "${prefix}b" 1 "$prefix" 0 "${prefix}c" 1 1 >/dev/null
	redis zrange z 0 -1 | sed "s/^$prefix/p/" >members
	[ "$(sed -n '1,2p;$p' members)" = $'pc\np\n1' ]
	[ "$(sed '1,2d;$d' members | sort)" = $'pa\npb' ]
	rank=$(redis zrank z "${prefix}a")
	[ "$(redis zrange z "$rank" "$rank")" = "${prefix}a" ]
	[ "$(redis zrem z "${prefix}c")" = 1 ]
	[ "$(redis zrangebylex z "[${prefix}b" "[${prefix}b")" = "${prefix}b" ]
}

@test "a pop whose reply would be too large loses nothing" {
	start_server --max-memory 256M
	for i in {1..40}; do
		head -c 2000000 /dev/zero | tr '\0' x | sed "s/^/$i/" >member
		redis -x zadd z "$i" <member >/dev/null
		redis -x sadd s <member >/dev/null
	done
	for command in 'zpopmin z 40' 'zmpop 1 z max count 39' 'spop s 40'; do
		run -0 redis <<<"$command"
		assert_output --partial 'exceed the reply limit'
	done
	[ "$(redis zcard z)" = 40 ]
	[ "$(redis scard s)" = 40 ]
}

@test "SMOVE to a key that cannot be stored keeps the member" {
	start_server
	fill_set s 100
	run -0 redis smove s '' 7
	assert_output --partial 'must not be empty'
	[ "$(redis sismember s 7)" = 1 ]
}

@test "a follower runs commands on several keys in a numbered database" {
	kv_setup
	address=$(kv_address "$(kv_follower)")
	port=${address##*:}
	fill_zset z 100
	redis -n 3 zadd z 1 a 2 b >/dev/null
	redis -n 3 sadd s b c >/dev/null
	[ "$(redis -n 3 zunionstore u 2 z s weights 1 10)" = 3 ]
	[ "$(redis -n 3 zmpop 2 none u max)" = $'u\nb\n12' ]
	[ "$(redis -n 3 bzpopmin none u 0)" = $'u\na\n1' ]
	[ "$(redis zrevrank z 90)" = 10 ]
	[ "$(redis exists u s)" = 0 ]
}

@test "a script's blocking pop returns at once, with the score in its shortest form" {
	need_lua
	start_server
	pop='redis.call("wait", 1, 0) return redis.call("bzpopmin", KEYS[1], 0)'
	for score in 19.99 -0.000001 1e-7 1e+30 5e-324 1000000000000000000; do
		redis zadd z "$score" m
		[ "$(redis eval "$pop" 1 z | tail -n 1)" = "$score" ]
	done
	[ "$(redis --no-raw eval "$pop" 1 z)" = '(nil)' ]
}
