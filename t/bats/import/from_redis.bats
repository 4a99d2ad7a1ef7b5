#!/usr/bin/env bats
# from_redis.bats - kv-set --bulk --from-redis and kv-get --dump --redis,
# against Redis itself.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/collections
	cd "$BATS_TEST_TMPDIR" || exit
	unset REDISCLI_AUTH KV_REDIS_PASSWORD_FILE KV_REDIS_USER
	# One program with redis-check-rdb; the name that it is called by decides.
	ln -s "$(command -v redis-check-rdb)" redis-server
	start_redis r --save '' --databases 20 --enable-debug-command yes
}

# start_redis NAME [OPTION...] - a Redis on NAME.sock, which may still load.
start_redis() {
	local name=$1

	shift
	touch "$name.conf"
	setpriv --pdeathsig KILL ./redis-server "$name.conf" --port 0 \
		--unixsocket "$PWD/$name.sock" "$@" >"$name.log" 3>&- &
	servers+=("$!")
	eventually redis-cli -s "$name.sock" -e info server >/dev/null
}

redis() {
	redis-cli -s r.sock "$@"
}

copy() {
	kv-set -d s --bulk --from-redis unix:r.sock "$@"
}

# copy_through QUIRK [ARGUMENT...] - copies through a new redis_proxy.
copy_through() {
	local proxy status=0

	rm -f proxy.sock
	"$tests/redis_proxy" proxy.sock r.sock "$@" 3>&- &
	proxy=$!
	eventually test -S proxy.sock || return
	kv-set -d s -t 60 --bulk --from-redis unix:proxy.sock || status=$?
	kill "$proxy"
	return $status
}

# The store holds what Redis holds. It then replaces the contents of Redis.
assert_copied() {
	local digest

	digest=$(redis debug digest)
	redis flushall
	kv-get -d s --dump --redis | redis --pipe
	assert_equal "$(redis debug digest)" "$digest"
}

@test "all types and databases go from Redis to kv and back" {
	local digest stream expiry

	fill_small
	fill_large 1100
	redis -n 15 debug populate 1000
	digest=$(redis debug digest)
	stream=$(redis xinfo stream x | sed -n 7,12p)
	run -0 copy
	assert_output 'kv-set: 1014 keys copied'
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

# bats test_tags=quick
@test "what kv cannot hold is reported, and the rest is copied" {
	redis xadd x 1-1 f v
	redis set '' nameless
	redis -n 17 set far away
	redis function load $'#!lua name=l\nredis.register_function("f", function() end)'
	redis set k v
	run -65 copy
	assert_line --partial 'libraries of FUNCTION LOAD are not copied'
	assert_line --partial 'its name is empty'
	assert_line --partial 'database 17 is not copied'
	assert_line 'kv-set: 2 keys copied'
	assert_line --partial '(3 cases)'
	[ "$(kv-get -d s -k | xargs)" = 'k x' ]
}

@test "TTLs of hash fields and module types are reported" {
	fill_large 1100
	redis hset big:h volatile 1
	redis hset plain f 1
	redis hset small f 1 volatile 2
	redis set doc '{}'
	run -65 copy_through newer
	assert_line --partial "'big:h' in database 0 is copied without the TTLs of its fields"
	assert_line --partial "'small' in database 0 is copied without the TTLs of its fields"
	assert_line --partial "'doc' in database 0 is not copied: kv has no type ReJSON-RL"
	assert_line --partial "'big:x' in database 0 is copied without its idempotency IDs"
	assert_line --partial '(4 cases)'
	[ "$(kv-get -d s -j big:h big:l plain small | jq '.value | length' | xargs)" = '1101 1100 1 2' ]
}

@test "an entry that XNACK has released can be claimed at once" {
	redis xadd x 1 f v
	redis xgroup create x g 0
	redis xreadgroup group g a streams x '>'
	copy_through nacked
	start_server
	run -0 redis-cli -s s/kv.sock xclaim x g b 86400000 1 justid
	assert_output 1-0
}

# bats test_tags=quick
@test "an error about a key of Redis names no line" {
	redis set k v
	run -65 copy --strip-prefix other:
	assert_output 'kv-set: the key does not begin with the --strip-prefix'
}

# bats test_tags=quick
@test "a Redis that is down is named as such, and options that do not apply are refused" {
	run -69 kv-set -d s --bulk --from-redis unix:none.sock
	assert_output --regexp 'none.sock.*; is Redis running there\?$'
	run -2 copy --db 1
	run -2 copy --replace p:
	[ ! -e s ]
}

@test "a client certificate is presented" {
	local port

	port=$(python3 -c 'import socket
print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
		-subj /CN=test -addext subjectAltName=IP:127.0.0.1 \
		-keyout key -out cert 2>/dev/null
	start_redis t --bind 127.0.0.1 --tls-port "$port" --tls-cert-file cert \
		--tls-key-file key --tls-ca-cert-file cert
	redis-cli -s t.sock set k v
	export KV_CA=cert
	run -69 kv-set -d s -t 1 --bulk --from-redis "tls:127.0.0.1:$port"
	assert_output --partial 'client certificate'
	KV_REDIS_CERT=cert KV_REDIS_KEY=key \
		kv-set -d s --bulk --from-redis "tls:127.0.0.1:$port"
	assert_equal "$(kv-get -d s k)" v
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

@test "databases that INFO does not list are found" {
	fill_small
	run -0 copy_through unlisted
	assert_output 'kv-set: 9 keys copied'
	assert_copied
	redis -n 17 set far away
	run -65 copy_through unlisted
	assert_line --partial 'database 17 is not copied'
	redis acl setuser default -select
	run -77 copy_through unlisted
}

@test "Kvrocks is copied once, whatever its cursors hold" {
	seq -f 'set "a key with spaces and a name longer than any number %g" v' 300 |
		redis >/dev/null
	# The last member of each first page becomes the cursor.
	redis sadd zero $(seq -255 5)
	redis sadd underscore $(seq 255) _z a b
	run -0 copy_through kvrocks
	assert_output 'kv-set: 302 keys copied'
	assert_copied
}

@test "empty pages and duplicates of a scan change neither the copy nor the count" {
	fill_small
	fill_large 600
	run -0 copy_through repeating
	assert_output 'kv-set: 14 keys copied'
	assert_copied
}

@test "temporary errors and lost connections are retried" {
	fill_small
	fill_large 300
	run -0 copy_through flaky
	assert_output 'kv-set: 14 keys copied'
	assert_copied
}

@test "replies that exceed the output buffer limit together are read one by one" {
	redis debug populate 40 key 100000
	redis config set client-output-buffer-limit 'normal 1mb 0 0'
	run -0 copy -t 60
	assert_output 'kv-set: 40 keys copied'
	grep -q 'output buffer limits' r.log
}

@test "a copy does not continue on a restarted server" {
	redis set k v
	run -69 copy_through restarting
	assert_output --partial 'was restarted or replaced during the copy'
}

is_linked() { redis-cli -s replica.sock info replication | grep -q "master_link_status:$1"; }

@test "a replica that has lost its master is copied only with --force" {
	host=127.$((1 + ($$ >> 16))).$(($$ >> 8 & 255)).$(($$ & 255))
	start_redis master --save '' --port 16379 --bind "$host" --repl-diskless-sync-delay 0
	redis-cli -s master.sock set k v
	start_redis replica --save '' --replicaof "$host" 16379
	eventually is_linked up
	redis-cli -s master.sock shutdown nosave
	eventually is_linked down
	run -65 kv-set -d s --bulk --from-redis unix:replica.sock
	assert_output --partial 'lost its master'
	[ ! -e s ]
	kv-set -d s --bulk --force --from-redis unix:replica.sock
	assert_equal "$(kv-get -d s k)" v
}

@test "a Sentinel and a replica that has not synchronised are refused" {
	start_redis sentinel --sentinel
	run -69 kv-set -d s --bulk --from-redis unix:sentinel.sock
	assert_output --partial 'is a Sentinel'
	start_redis replica --replicaof 127.0.0.1 0
	run -69 kv-set -d s -t 1 --bulk --from-redis unix:replica.sock
	assert_output --partial 'is a replica that has not synchronised'
	[ ! -e s ]
}

@test "a server that is loading is waited for" {
	redis debug populate 100 key 1000
	redis config set rdbcompression no
	redis save
	start_redis loading --save '' --key-load-delay 5000 \
		--loading-process-events-interval-bytes 1024
	run -0 kv-set -d s -t 60 --bulk --from-redis unix:loading.sock
	assert_output 'kv-set: 100 keys copied'
}

# bats test_tags=quick
@test "keys that may not be read fail the copy, and the rest is copied" {
	redis mset mine 1 theirs 2
	redis acl setuser default resetkeys '~mine'
	run -77 copy
	assert_line --partial "'theirs' in database 0 could not be read: NOPERM"
	assert_line 'kv-set: 1 key copied'
	assert_line --partial 'the copy is incomplete'
}

@test "writes are noticed across a save, and a save is not taken for one" {
	redis set k v
	redis save
	run -0 copy_through writing GET 1 save
	assert_output 'kv-set: 1 key copied'
	run -0 copy_through writing GET 1 'set other v' save
	assert_line --partial 'may have been written to during the copy'
	run -0 copy_through writing GET 1 'del other'
	assert_line --partial 'was written to during the copy'
}

@test "a key is read again if its list shifts or its type changes" {
	redis rpush list $(seq 1000)
	run -0 copy_through writing LRANGE 2 'lpop list 100'
	assert_line 'kv-set: 1 key copied'
	assert_copied
	run -0 copy_through writing LRANGE 1 'del list' 'hset list f v'
	assert_copied
}

@test "a long list that keeps shifting fails the copy" {
	redis eval "for i = 1, 300 do
		redis.call('rpush', 'list', string.rep('x', 30000) .. i) end" 0
	run -69 copy_through writing LRANGE 0 'lmove list list left right'
	assert_line --partial "'list' in database 0 could not be read: it keeps changing"
}

@test "large elements are stored in small writes" {
	redis eval "for i = 1, 40 do
		local large = string.rep('x', 100000) .. i
		redis.call('rpush', 'list', large)
		redis.call('sadd', 'set', large)
		redis.call('zadd', 'zset', i, large)
		redis.call('hset', 'hash', large, large)
		redis.call('xadd', 'stream', i, 'f', large) end" 0
	kv-serve -d s --port none --socket kv.sock --max-line 2000000 3>&- &
	servers+=("$!")
	eventually redis-cli -s kv.sock -e ping
	copy --chunk 1000
	run -0 copy
	assert_output 'kv-set: 5 keys copied'
	assert_copied
}

@test "the latest expiry time is accepted" {
	redis set k v pxat 9223372036854775807
	run -0 copy
	kv-get -d s --dump | kv-set -d restored --bulk
	[ "$(kv-get -d restored k)" = v ]
}

@test "a dump writes nothing to another database if its own is missing" {
	start_redis two --save '' --databases 2
	kv-set -d s k zero
	kv-set -d s --db 1 k one
	kv-set -d s --db 5 --ttl 1000 k five
	kv-set -d s --db 5 other five
	kv-get -d s --dump --redis >commands
	run -1 redis-cli -s two.sock --pipe <commands
	assert_equal "$(printf '%s\n' 'keys *' 'get k' 'select 1' 'keys *' 'get k' 'ttl k' |
		redis-cli -s two.sock | xargs)" 'k zero OK k one -1'
}

@test "redis-cli fails after a dump that failed" {
	# Redis may close the connection before redis-cli has sent its last command.
	trap '' PIPE
	run -1 sh -c 'kv-get -a unix:none --dump --redis | redis-cli -s r.sock --pipe'
	run -1 sh -c 'kv-get --dump --redis --nonsense | redis-cli -s r.sock --pipe'
	kv-set -d s k v
	run -0 kv-get -d s --dump --redis -p none
	assert_output ''
}

@test "redis-cli fails after a dump that was interrupted" {
	# Commands of 64 bytes end where the pages of a pipe do.
	seq -f $'k%g\t'"$(printf %032d 0)" 10000 29999 | kv-set -d s --bulk
	mkfifo pipe
	for start in : start_server; do
		$start
		for signal in TERM KILL; do
			kv-get -d s --dump --redis >pipe 3>&- &
			{
				head -c 200000
				kill -"$signal" $!
				wait $! || :
				cat
			} <pipe >commands
			run ! redis --pipe <commands
			[ "$(tail -c 1 commands)" = '*' ]
		done
		run -0 redis --pipe < <(kv-get -d s --dump --redis)
		assert_line 'errors: 0, replies: 20000'
	done
}

@test "redis-cli fails after a dump that was interrupted before its first key" {
	run -0 python3 -c '
import socket, subprocess
s = socket.socket(socket.AF_UNIX)
s.bind("silent")
s.listen()
p = subprocess.Popen("kv-get -a unix:silent --dump --redis".split())
connection = s.accept()
p.terminate()
assert p.wait() == -15'
	trap '' PIPE
	run -1 redis --pipe < <(printf %s "$output")
}
