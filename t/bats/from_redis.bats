#!/usr/bin/env bats
# from_redis.bats - kv-set --bulk --from-redis and kv-get --dump --redis,
# against Redis itself.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell

setup() {
	load helper
	load collections
	cd "$BATS_TEST_TMPDIR" || exit
	unset REDISCLI_AUTH KV_REDIS_PASSWORD_FILE KV_REDIS_USER
	# One program with redis-check-rdb; the name that it is called by decides.
	ln -s "$(command -v redis-check-rdb)" redis-server
	setpriv --pdeathsig KILL ./redis-server --port 0 --unixsocket r.sock \
		--save '' --databases 20 --enable-debug-command yes >r.log 3>&- &
	servers+=("$!")
	eventually redis -e ping
}

redis() {
	redis-cli -s r.sock "$@"
}

copy() {
	kv-set -d s --bulk --from-redis unix:r.sock "$@"
}

@test "all types and databases go from Redis to kv and back" {
	local digest stream expiry

	fill_small
	fill_large 1100
	redis -n 15 debug populate 1000
	digest=$(redis debug digest)
	stream=$(redis xinfo stream x | sed -n 7,12p)
	run -0 copy
	assert_output ''
	[ "$(kv-get -d s --count)" = 1014 ]
	[ "$(kv-get -d s --db 3 h)" = '{"in":"three"}' ]
	redis flushall
	redis rpush big:l stale
	kv-get -d s --dump --redis | redis --pipe
	assert_equal "$(redis debug digest)" "$digest"
	assert_equal "$(redis xinfo stream x | sed -n 7,12p)" "$stream"
	expiry=$(redis pexpiretime big:l)
	[ $(((expiry - 4102444800000) / 600000)) = 0 ]
}

@test "what kv cannot hold is reported, and the rest is copied" {
	redis xadd x 1-1 f v
	redis xgroup create x workers 0
	redis set '' nameless
	redis -n 17 set far away
	redis function load $'#!lua name=l\nredis.register_function("f", function() end)'
	redis set k v
	run -65 copy
	assert_line --partial 'libraries of FUNCTION LOAD are not copied'
	assert_line --partial "'x' in database 0 is copied without its consumer groups"
	assert_line --partial 'its name is empty'
	assert_line --partial 'database 17 is not copied'
	assert_line --partial '(4 cases)'
	[ "$(kv-get -d s -k | xargs)" = 'k x' ]
}

@test "TTLs of hash fields and module types are reported" {
	fill_large 1100
	redis hset big:h volatile 1
	redis hset plain f 1
	redis hset small f 1 volatile 2
	redis set doc '{}'
	"$BATS_TEST_DIRNAME/newer_redis" newer.sock r.sock 3>&- &
	servers+=("$!")
	eventually test -S newer.sock
	run -65 kv-set -d s --bulk --from-redis unix:newer.sock
	assert_line --partial "'big:h' in database 0 is copied without the TTLs of its fields"
	assert_line --partial "'small' in database 0 is copied without the TTLs of its fields"
	assert_line --partial "'doc' in database 0 is not copied: kv has no type ReJSON-RL"
	assert_line --partial "'big:x' in database 0 is copied without its idempotency IDs"
	assert_line --partial '(4 cases)'
	[ "$(kv-get -d s -j big:h big:l plain small | jq '.value | length' | xargs)" = '1101 1100 1 2' ]
}

@test "a Redis that is down is named as such, and options that do not apply are refused" {
	run -69 kv-set -d s --bulk --from-redis unix:none.sock
	assert_output --regexp 'none.sock.*; is Redis running there\?$'
	run -2 copy --db 1
	run -2 copy --replace p:
	[ ! -e s ]
}

@test "a password comes from the environment or a file" {
	redis set k v
	redis acl setuser reader on '>other' '~*' +@read +info +select
	redis config set requirepass 'open sesame'
	run -77 copy
	assert_output --partial 'requires a password'
	REDISCLI_AUTH=wrong run -77 copy
	REDISCLI_AUTH='open sesame' copy --prefix a:
	(umask 077 && echo other >password)
	KV_REDIS_USER=reader KV_REDIS_PASSWORD_FILE=password copy --prefix b:
	[ "$(kv-get -d s -k | xargs)" = 'a:k b:k' ]
	run -2 kv-set -d s --bulk --from-redis redis://:secret@localhost
	refute_output --partial secret
}
