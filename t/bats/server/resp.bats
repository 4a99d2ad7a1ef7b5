# resp.bats - the protocol of Redis, with the programs that Redis's users have.
# shellcheck disable=SC2016 # the dollars are those of RESP
# bats file_tags=full,threads,sanitize

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
}

# redis WORD... - redis-cli over TCP.
redis() {
	redis-cli -p "$port" "$@"
}

# answers [LINE...] - what the server says to the lines, line ends shown as |.
answers() {
	printf '%s\r\n' "$@" | "$tests/socket" talk "$KV_ADDR" |
		tr '\n' '|' | tr -d '\r'
}

# bats test_tags=quick
@test "redis-cli works over TCP and over the Unix socket" {
	[ "$(redis set greeting 'hello world')" = OK ]
	[ "$(redis get greeting)" = 'hello world' ]
	[ "$(redis-cli -s s/kv.sock strlen greeting)" = 11 ]
	[ "$(redis-cli -3 -p "$port" get nothing)" = '' ]
	run -1 redis-cli -e -p "$port" geopos visitors x
	assert_output --partial "ERR unknown command 'geopos'"
}

# bats test_tags=quick
@test "redis-cli finds its way around" {
	redis mset a 1 b 2 c 3 >/dev/null
	[ "$(redis dbsize)" = 3 ]
	[ "$(redis --scan --pattern '[ab]')" = $'a\nb' ]
	redis info persistence | grep -q '^loading:0'
	redis info keyspace | grep -q '^db0:keys=3,expires=0'
	[ "$(redis config get appendonly | tail -n 1)" = yes ]
	printf 'set x 1\nincr x\nget x\n' | redis | tail -n 1 >last
	[ "$(cat last)" = 2 ]
	printf '*3\r\n$3\r\nSET\r\n$4\r\npipe\r\n$2\r\nok\r\n' |
		redis --pipe | grep -q 'errors: 0, replies: 1'
	[ "$(redis get pipe)" = ok ]
}

# bats test_tags=quick
@test "a client that selects a database out of range reaches nothing" {
	refused='-NOPERM this connection selected a database that does not'
	redis set kept 1 >/dev/null
	run -0 answers 'SELECT 16' 'FLUSHDB' 'MULTI' 'FLUSHALL' 'EXEC' 'GET kept'
	assert_output --partial '-ERR DB index is out of range'
	assert_output --partial "$refused"
	[ "$(tr '|' '\n' <<<"$output" | grep -c -e "$refused")" -eq 5 ]
	run -0 answers MULTI 'SELECT 16' FLUSHDB EXEC
	refute_output --partial QUEUED
	assert_output --partial EXECABORT
	[ "$(redis dbsize)" = 1 ]
	[ "$(answers 'SELECT 17' 'SELECT 0' 'GET kept' | cut -d'|' -f2-)" = \
		'+OK|$1|1|' ]
}

@test "phpredis, which reconnects by itself, does not flush database 0 for 16" {
	php -r 'exit(class_exists("Redis") ? 0 : 1);' 2>/dev/null ||
		skip "php-redis is not installed"
	redis set kept 1 >/dev/null
	cat >flush.php <<-'EOF'
		<?php
		$r = new Redis();
		$r->connect('127.0.0.1', (int)$argv[1]);
		$r->select(16);
		for ($i = 0; $i < 3; $i++)
			try {
				$r->flushDB();
			} catch (RedisException $e) {
				echo $e->getMessage(), "\n";
			}
	EOF
	run -0 php flush.php "$port"
	assert_output --partial "set the client's database to 0"
	[ "$(redis dbsize)" = 1 ]
}

# bats test_tags=quick
@test "redis-benchmark runs its tests of strings" {
	redis-benchmark -p "$port" -t ping,set,get,incr,mset -n 2000 -c 20 \
		-P 8 -r 1000 -d 100 --csv >report
	[ "$(grep -c '^"' report)" -ge 6 ]
	run -1 grep -qi error report
	[ "$(redis dbsize)" -gt 500 ]
}

@test "the first byte chooses the protocol" {
	[ "$(answers 'SET a 1' 'GET a')" = '+OK|$1|1|' ]
	[ "$(talk '{"op":"get","key":"a"}' | jq -r .value)" = 1 ]
	[ "$(answers '' '' 'PING')" = '+PONG|' ]
	[ "$(talk '' '{"op":"ping"}' | jq -r .ok)" = true ]
	[ "$(answers '*1' '$4' 'PING')" = '+PONG|' ]
	[ "$(talk '[1]' | jq -r .error)" = BADREQUEST ]
}

@test "both protocols see the same store" {
	redis set from-redis 1 >/dev/null
	kv-set from-json 2
	[ "$(kv-get from-redis)" = 1 ]
	[ "$(redis get from-json)" = 2 ]
	redis set both 1 >/dev/null
	redis pexpire both 100000000 >/dev/null
	talk '{"op":"get","key":"both"}' | jq -en 'input | .ttl > 99000'
	kv-set --ttl 1000 both 2
	[ "$(redis ttl both)" -gt 990 ]
}

@test "what was answered is there after a kill" {
	for i in $(seq 20); do
		printf 'SET key:%s value\r\n' "$i"
	done | "$tests/socket" talk "$KV_ADDR" >answer
	[ "$(grep -c OK answer)" -eq 20 ]
	restart_server
	[ "$(redis dbsize)" = 20 ]
}

@test "a transaction is there as a whole or not at all after a kill" {
	printf 'MULTI\nINCR a\nINCR b\nINCR c\nINCR d\nEXEC\n%.0s' {1..20000} >commands
	for round in 1 2 3 4 5; do
		from=$((round * 100000))
		redis mset a $from b $from c $from d $from >/dev/null
		"$tests/socket" talk "$KV_ADDR" <commands >answer 3>&- &
		writer=$!
		set_deadline
		until [ "$(redis get a)" -gt $from ]; do check_deadline; done
		restart_server
		reap $writer || true
		[ "$(redis mget a b c d | sort -u | wc -l)" -eq 1 ]
	done
}

@test "expiry survives a restart and brings nothing back" {
	redis set long x ex 1000 >/dev/null
	redis set short x px 200 >/dev/null
	redis set kept x ex 1000 >/dev/null
	redis persist kept >/dev/null
	kill_server
	start_server
	set_deadline
	until [ "$(redis exists short)" = 0 ]; do check_deadline; done
	restart_server
	[ "$(redis exists short)" = 0 ]
	[ "$(redis get kept)" = x ]
	[ "$(redis ttl kept)" = -1 ]
	[ "$(redis ttl long)" -gt 900 ]
}

@test "replies keep the order of the commands, whatever they wait for" {
	n=5000
	[ -z "${KV_TEST_POOL:-}" ] || n=300 # each is a round trip there
	seq $n | sed 's/.*/SET k &\r\nGET k\r\nECHO &\r\nNOSUCH\r/' >commands
	"$tests/socket" talk "$KV_ADDR" <commands | tr -d '\r' >answer
	for i in $(seq $n); do
		printf '+OK\n$%s\n%s\n$%s\n%s\n' ${#i} "$i" ${#i} "$i"
		printf -- "-ERR unknown command 'NOSUCH', with args beginning with: \n"
	done | cmp answer -
}

@test "broken framing is told and ends the connection" {
	[ "$(answers '*x' 'PING')" = \
		'-ERR Protocol error: invalid multibulk length|' ]
	[ "$(answers 'PING' '*1' '$-5' 'PING')" = \
		'+PONG|-ERR Protocol error: invalid bulk length|' ]
	[ "$(answers 'SET a "b' 'PING')" = \
		'-ERR Protocol error: unbalanced quotes in request|' ]
	[ "$(answers 'PING' 'QUIT' 'PING')" = '+PONG|+OK|' ]
	[ "$(redis dbsize)" = 0 ]
}

@test "what a browser sends is not answered" {
	[ "$(answers 'GET / HTTP/1.1' 'SET a 1')" = '' ]
	[ "$(answers 'POST / HTTP/1.1' 'SET a 1')" = '' ]
	[ "$(answers 'PUT / HTTP/1.1' 'Host: localhost' 'SET a 1')" != '+OK|' ]
	[ "$(answers 'SET /a HTTP/1.1' 'Host: localhost')" = '' ]
	[ "$(redis dbsize)" = 0 ]
	[ "$(redis set version HTTP/1.1)" = OK ]
}

# bats test_tags=quick
@test "connections can be named, listed and closed" {
	mkfifo to
	redis <to >answer &
	cli=$!
	exec 8>to
	echo 'client setname victim' >&8
	set_deadline
	until redis client list | grep -q ' name=victim '; do
		check_deadline
		kill -0 $cli
	done
	id=$(redis client list | sed -n 's/^id=\([0-9]*\) .* name=victim .*/\1/p')
	[ "$(redis client kill id "$id")" = 1 ]
	set_deadline
	until ! redis client list | grep -q ' name=victim '; do check_deadline; done
	[ "$(redis client kill id "$id")" = 0 ]
	exec 8>&-
	reap $cli || true
	redis client list | grep -q " laddr=127.0.0.1:$port .* cmd=client|list "
}

@test "limits are answered by errors" {
	head -c 65537 /dev/zero | tr '\0' k >key
	head -c 67108865 /dev/zero | tr '\0' v >value
	run -0 redis -x set short <value
	assert_output 'ERR value too large: 67108865 bytes, the limit is 67108864'
	run -0 redis set "$(cat key)" x
	assert_output 'ERR key too long: 65537 bytes, the limit is 65536'
	run -0 redis set '' x
	assert_output 'ERR a key must not be empty'
	run -0 redis setrange short 67108864 x
	assert_output \
		'ERR string exceeds maximum allowed size (proto-max-bulk-len)'
	[ "$(redis dbsize)" = 0 ]
	head -c 67108864 value | redis -x set large | grep -q OK
	[ "$(redis strlen large)" = 67108864 ]
}

@test "a command over --max-line is refused" {
	stop_server
	start_server --max-line 10000
	head -c 20000 /dev/zero | tr '\0' v >value
	run -0 redis -x set a <value
	assert_output --partial 'ERR Protocol error: invalid bulk length'
	[ "$(redis dbsize)" = 0 ]
}

@test "what clients look for is there" {
	redis info server | grep -q '^redis_git_sha1:0'
	redis command list | grep -qx 'client|getname'
	redis client list | grep -q ' qbuf=26 .* argv-mem=10 '
}

@test "keyspace notifications have limits" {
	mapfile -t patterns < <(seq -f '__key*%g' 101)
	run redis psubscribe "${patterns[@]}"
	assert_output --partial 'the limit is 100 patterns'
	[ "$(redis config set notify-keyspace-events Ex)" = OK ]
	run redis config set notify-keyspace-events m
	assert_output --partial "can't set immutable config"
}

@test "a caching client whose write fails to sync flushes its cache" {
	[ -z "${KV_TEST_POOL:-}" ] || skip 'a front end has no disk'
	load ../support/faulty_disk
	build_faulty_disk
	stop_server
	on_disk disk start_server
	redis set k 1
	touch disk.broken
	exec 7<>"/dev/tcp/127.0.0.1/$port"
	printf '%s\r\n' 'hello 3' 'client tracking on' 'get k' 'set k 2' >&7
	run -0 timeout 60 sed -n '/^-UNKNOWN/,/^_/ { p; /^_/q; }' <&7
	assert_line $'invalidate\r'
}
