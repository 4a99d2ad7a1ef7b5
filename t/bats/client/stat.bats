# stat.bats - kv-stat, and the slow log that servers keep for it.
# shellcheck disable=SC2016 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	unset NO_COLOR
	export TERM=xterm
}

# slow_request PREFIX - a write that takes over 10 ms anywhere.
slow_request() {
	seq 100000 | sed "s/.*/$1&\tv/" | kv-set --bulk
}

# bats test_tags=quick
@test "it reports on a directory without a server" {
	kv-set -d s a 1
	run -0 kv-stat -d s
	assert_line --partial 'healthy: no server is running'
	kv-stat -d s --json | jq -en 'input | .nodes[0] | .keys == 1 and .disk_free_bytes > 0'
	run -69 kv-stat -d nothing
}

is_unhealthy() {
	! kv-stat >report
}

# bats test_tags=quick
@test "a value that is too large to index is a problem" {
	! sanitized || skip 'a sanitizer has its own allocator'
	start_server --search all --max-memory 32M --max-line 16M
	kv-set small hello
	seq 1000000 | kv-set huge -
	eventually is_unhealthy
	grep 'no memory or disk space to index' report
	kv-del huge
	assert_equal "$(kv-search hello)" small
	kv-stat
}

@test "it shows rates, percentiles and the slowest requests in 80 columns" {
	start_server --threads 2
	kv-set a 1
	redis-cli -p "$port" -r 50 get a >/dev/null
	slow_request "$(printf '%090d' 0)"
	kv-stat --json >report
	jq -en 'input | .healthy and .nodes[0].syncs.count > 0' report
	jq -en 'input | .operations[0] | .op == "resp get" and .count == 50 and
		.p50_ms <= .p99_ms' report
	jq -en 'input | any(.slowest[]; .op == "json bulk_set" and .ms >= 10 and
		.client != null and .key == "0" * 60 + "...")' report
	run -0 kv-stat
	assert_line --regexp ' bulk_set .* 0000'
	[ "$(wc -L <<<"$output")" -le 80 ]
	[ "$(kv-stat --interval 100ms --json | jq -c .operations)" = '[]' ]
}

# bats test_tags=quick
@test "a request that waits on purpose is not slow" {
	start_server
	redis-cli -p "$port" blpop list 0.1
	kv-lock l sh -c '! kv-lock -w 0.1 l true'
	kv-stat --json | jq -en 'input | all(.slowest[]; .op | test("blpop| lock") | not)'
}

@test "a user sees only readable keys in the slow log, and no clients" {
	umask 077
	for user in 'root admin rw:' 'app r:app:'; do
		head -c 32 /dev/urandom | base64 >"${user%% *}.token"
		echo "${user%% *} $(kv-serve --hash-token <"${user%% *}.token") ${user#* }"
	done >users
	start_server --users users
	export KV_ADDR=127.0.0.1:$port
	run -77 kv-stat
	export KV_TOKEN_FILE=root.token
	slow_request app:
	slow_request secret:
	kv-stat --json | jq -en 'input | any(.slowest[]; .key == "secret:1")'
	KV_TOKEN_FILE=app.token kv-stat --json >report
	jq -en 'input | any(.slowest[]; .key == "app:1") and all(.slowest[]; .client == null)' report
	run ! grep secret report
}

# bats test_tags=quick
@test "it connects once to each node of a list" {
	sanitized && skip 'a sanitizer does not go with strace'
	strace -o /dev/null true || skip 'strace cannot trace here'
	run kv-cluster run -- strace -f -o trace -e trace=connect kv-stat -t 60 3>&-
	assert_output --partial n3
	assert_equal "$(grep -c 'connect(.*AF_INET' trace)" 3
}

@test "it finds all nodes of a cluster, and names one that is down" {
	for mode in raft masterless; do
		kv-cluster run --mode $mode -- sh -ec '
			kv-stat -t 60 -a "${KV_ADDR%%,*}" --json
			kv-cluster down n2 --isolate >/dev/null
			until kv-stat -t 60 | grep -q "^n2: .*quorum"; do :; done
			kv-cluster down n2 >/dev/null
			kv-stat -t 60 --json || echo $?
			kv-cluster down n3 >/dev/null
			until kv-stat -t 60 | grep -q "^no quorum"; do :; done' >report 3>&-
		run ! grep -e 'use -a' report
		jq -se --arg mode $mode '.[0].mode == $mode and
			[.[0].nodes[] | .name, .up] == ["n1", true, "n2", true, "n3", true] and
			any(.[1].problems[]; startswith("n2: ")) and .[2] == 1' report
	done
}

@test "--watch redraws a terminal, with colour unless NO_COLOR is set" {
	start_server
	run -0 "$tests/terminal" 24 80 requests/s q kv-stat -w -i 0.1
	assert_output --partial '\x1b[32mhealthy'
	assert_output --partial '\xe2\x96\x81'
	assert_line 'settings kept'
	NO_COLOR=1 LC_ALL=C run -0 "$tests/terminal" 24 80 requests/s SIGINT \
		kv-stat -w -i 0.1
	refute_output --regexp 'x1b\[[0-9;]*m|xe2'
	assert_line 'settings kept'
	[ "$(kv-stat -w -i 0.1 --json | head -n 2 | jq -s length)" = 2 ]
}

disk_bytes() {
	kv-stat -d s --json | jq '.nodes[0].disk_bytes'
}

counts_data_files() {
	(($(disk_bytes) == $(cat s/*000* | wc -c)))
}

@test "DISK includes the search index, with and without a server" {
	numbers 50000 | kv-set -d s --bulk
	kv-search -d s -t 60 --count value
	ls s/search.*
	assert_equal "$(disk_bytes)" "$(cat s/* | wc -c)"
	start_server
	eventually counts_data_files
}
