# metrics.bats - what a monitor is told over HTTP, and what it is not.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	umask 077
	unset KV_TOKEN_FILE
}

# body PATH [LINE...] - of the reply to a GET.
body() {
	http "GET $1 HTTP/1.1" "${@:2}" | sed '1,/^\r$/d'
}

# value METRIC - one of them, by its name and labels.
value() {
	"$tests/metrics" "$1" <scrape
}

@test "metrics are what info says, in the format of OpenMetrics" {
	start_server
	kv-set a 1
	kv-set b 2
	redis-cli -p "$port" get a
	talk '{"op":"info"}' >info
	body /metrics >scrape
	[ "$(value kv_keys)" = 2 ]
	[ "$(value kv_sync_failures_total)" = 0 ]
	[ "$(value "kv_program_version_info{program_version=$(
		jq -r .info.program_version info)}")" = 1 ]
	[ "$(value 'kv_connections_by_thread{thread=0}')" -ge 1 ]
	# Every line of info is there, but for texts that are empty.
	jq -r '.info | to_entries[] | select(.value != "") | .key' info |
		sort >wanted
	"$tests/metrics" <scrape | sort >families
	[ "$(comm -23 wanted families)" = '' ]
}

@test "requests and syncs are timed" {
	start_server
	kv-set a 1
	for _ in 1 2 3; do echo get a; done | redis-cli -p "$port" >answers
	printf 'get a\nexists a\nget a\n' | sed 's/$/\r/' |
		"$tests/socket" talk "127.0.0.1:$port" >answers
	/usr/bin/python3 -c "
import redis
p = redis.Redis(port=$port).pipeline(transaction=False)
for _ in range(50): p.get('a').exists('a')
p.execute()
redis.Redis(port=$port).set('b', 1)"
	body /metrics >scrape
	local name=kv_request_duration_seconds
	[ "$(value "${name}_count{op=get,protocol=resp}")" = 55 ]
	[ "$(value "${name}_count{op=exists,protocol=resp}")" = 51 ]
	[ "$(value "${name}_count{op=set,protocol=json}")" = 1 ]
	[ "$(value "${name}_count{op=set,protocol=resp}")" = 1 ]
	[ "$(value kv_sync_duration_seconds_count)" = "$(value kv_syncs_total)" ]
}

# shellcheck disable=SC2016 # for the shell that it starts
# bats test_tags=quick
@test "the metrics of cluster nodes have HELP lines" {
	for mode in raft masterless; do
		kv-cluster run --mode $mode -- sh -c \
			'curl -fsS "${KV_ADDR%%,*}/metrics"' >scrape 3>&-
		[ "$(value 'kv_node_info{node=n1}')" = 1 ]
	done
}

# bats test_tags=quick
@test "a WATCH through a follower is timed as WATCH on the leader" {
	load ../support/cluster
	start_cluster 2
	leader=$(leader_of n1)
	[ "$leader" = n1 ] && follower=n2 || follower=n1
	[ "$(redis "$follower" watch a)" = OK ]
	port=${ports[$leader]}
	body /metrics >scrape
	[ "$(value 'kv_request_duration_seconds_count{op=watch,protocol=resp}')" = 1 ]
}

@test "a write is timed until it is on disk" {
	start_server
	kv-set a 1
	body /metrics >scrape
	python3 - "$(value 'kv_request_duration_seconds_sum{op=set,protocol=json}')" \
		"$(value kv_sync_duration_seconds_sum)" <<-'END'
		import sys
		request, sync = map(float, sys.argv[1:])
		assert 0 < sync <= request < 60, (request, sync)
	END
}

@test "a connection may ask again, and HEAD gives the head" {
	start_server
	printf '%s\r\n' 'HEAD /metrics HTTP/1.1' 'Host: 127.1.1.1' '' \
		'GET /livez HTTP/1.1' '' 'GET /readyz HTTP/1.0' '' \
		'GET /livez HTTP/1.1' '' |
		"$tests/socket" talk "127.0.0.1:$port" >answers
	[ "$(grep -c '^HTTP/1.1 200 OK' answers)" = 3 ]
	run ! grep -q '^kv_' answers
	[ "$(tail -n 1 answers)" = ready ]
}

@test "a query behind the path changes nothing" {
	start_server
	assert_equal "$(http_get '/livez?')" '200 alive'
	assert_equal "$(http_get '/readyz?verbose&x=1')" '200 ready'
	http 'GET /metrics?x=1 HTTP/1.1' | grep -q '^kv_'
}

# status_for HOST - what a request with that Host header is answered.
status_for() {
	http 'GET /metrics HTTP/1.1' "Host: $1" | sed -n '1s/^[^ ]* \([0-9]*\) .*/\1/p'
}

@test "a page whose name was made to lead here reads nothing" {
	start_server
	for host in "localhost:$port" "127.0.0.1:$port" '[::1]' "$(hostname)" 10.1.2.3; do
		assert_equal "$(status_for "$host")" 200
	done
	for host in evil.example "evil.example:$port" localhost.evil.example \
		127.0.0.1.evil.example; do
		assert_equal "$(status_for "$host")" 403
	done
}

@test "other requests over HTTP get no answer" {
	start_server
	for first in 'GET / HTTP/1.1' 'GET /metrics/ HTTP/1.1' 'GET /metrics' \
		'GET /metrics?x' 'GET /metricsx?y HTTP/1.1' 'POST /metrics HTTP/1.1' \
		'PUT /livez HTTP/1.1' 'OPTIONS /metrics HTTP/1.1' \
		'HEAD /key HTTP/1.1' 'GET /livez HTTP/2'; do
		http "$first" 'Host: localhost' >answer
		run ! grep -q HTTP answer
	done
	# Nor is what a page could put behind the head taken for a request.
	http 'GET /livez HTTP/1.1' 'Content-Length: 9' '' 'SET a 1' >answer
	[ ! -s answer ]
	http 'GET /livez HTTP/1.1' '' 'SET a 1' '{"op":"set","key":"a","value":"1"}' \
		>answer
	[ "$(grep -c HTTP answer)" = 1 ]
	[ "$(kv-get --count)" = 0 ]
}

@test "a head that never ends is not kept" {
	start_server
	{
		printf 'GET /metrics HTTP/1.1\r\n'
		yes 'X: y' | head -n 100000
	} | "$tests/socket" talk "127.0.0.1:$port" >answer
	[ ! -s answer ]
	printf 'GET /liv' | "$tests/socket" talk "127.0.0.1:$port" >answer
	[ ! -s answer ]
	[ "$(printf 'GET /livez HTTP/1.1\r\n\r\n' |
		"$tests/socket" drip "127.0.0.1:$port" 0.3)" = 'HTTP/1.1 200 OK' ]
}

@test "a node without a majority is alive, but not ready" {
	load ../support/cluster
	start_cluster 3 --election-timeout 2000
	port=${ports[n1]}
	[ "$(http_get /readyz)" = '200 ready' ]
	body /metrics >scrape
	[ "$(value 'kv_node_info{node=n1}')" = 1 ]
	[ "$(value kv_quorum)" = 1 ]
	port=${ports[$(leader_of n1)]}
	set_deadline
	until body /metrics >scrape && [ "$(value 'kv_matches{node=n2}')" -ge 1 ]; do
		check_deadline
	done
	[ "$(value kv_replication_duration_seconds_count)" -ge 1 ]
	kill_node n2
	kill_node n3
	port=${ports[n1]}
	await_info n1 quorum 0
	[[ $(http_get /readyz) == '503 no quorum: a majority of the nodes is unreachable'* ]]
	[ "$(http_get /livez)" = '200 alive' ]
}

@test "with users, metrics need a token or this machine" {
	head -c 32 /dev/urandom | base64 >token
	echo "watch $(kv-serve --hash-token <token) r:nothing:" >users
	start_server --users users --host 0.0.0.0
	body /metrics >scrape
	[ "$(value kv_keys)" = 0 ]
	http 'GET /metrics HTTP/1.1' 'Authorization: Bearer wrong-wrong-wrong' |
		grep -q '^HTTP/1.1 401 '
	http 'GET /metrics HTTP/1.1' "Authorization: Bearer $(cat token)" |
		grep -q '^HTTP/1.1 200 '
	run -77 env KV_ADDR="127.0.0.1:$port" kv-get a
}

# A disk that takes over a second to sync while the file `slow` is there.
slow_disk() {
	cat >disk.c <<-'END'
		#include <sys/syscall.h>
		#include <unistd.h>
		int fdatasync(int fd)
		{
			if (access("slow", F_OK) == 0)
				usleep(1100000);
			return (int)syscall(SYS_fdatasync, fd);
		}
	END
	${CC:-gcc} -shared -fPIC -o disk.so disk.c
	sanitized && skip "a sanitizer has to be loaded first"
	export LD_PRELOAD=$PWD/disk.so
}

@test "slow requests are logged, with what they waited for and not what they hold" {
	slow_disk
	start_server --slow-ms 1000
	touch slow
	kv-set -t 60 secret-key secret-value
	kv-get secret-key
	redis-cli -p "$port" mset secret-key secret-value b 2
	run -0 cat s.log
	assert_line --regexp \
		'slow: json set from the Unix socket took [0-9]+ ms, [0-9]+ of them waiting for the disk; request [0-9]+ bytes, reply [0-9]+ bytes'
	assert_line --regexp \
		'slow: resp mset from 127.0.0.1:[0-9]+ took [0-9]+ ms, [0-9]+ of them waiting for the disk'
	refute_output --partial secret
	refute_output --partial ' get '
}

# bats test_tags=quick
@test "waiting for a job is not logged as slow" {
	start_server --slow-ms 0
	talk '{"op":"take","prefix":"q:","value":"me","ttl":9,"wait_ms":5}'
	run -1 kv-get missing
	run -0 cat s.log
	refute_output --regexp 'json take'
	assert_output --partial 'slow: json '
}

# logs_write NODE TEXT - a node logs only a few slow requests each second.
logs_write() {
	ask "$1" '{"op":"set","key":"a","value":"1"}'
	grep -q "$2" "$1.log"
}

@test "a slow request in a cluster waits for a majority, or for the leader" {
	load ../support/cluster
	start_cluster 3 --slow-ms 0 --election-timeout 2000
	leader=$(leader_of n1)
	for node in n1 n2 n3; do
		if [ $node = "$leader" ]; then
			eventually logs_write $node 'for a majority'
		else
			eventually logs_write $node 'for the leader'
		fi
	done
}
