# cluster_start.bats - kv-cluster start and stop: free ports, concurrent and
# failed starts, deep directories.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

clean_up() {
	local file

	while read -r file; do
		kv-cluster stop -d "${file%/*}" >/dev/null 2>&1 || true
	done < <(find "$BATS_TEST_TMPDIR" -name cluster -type f)
}

# nodes - how many processes serve a directory of this test.
nodes() {
	pgrep -c -f -- "^kv-serve -b -d $BATS_TEST_TMPDIR/" || true
}

# start_both DIR DIR OPTION... - at once. Prints the exit statuses.
start_both() {
	local first=0 second=0 pid

	kv-cluster start -d "$PWD/$1" "${@:3}" >/dev/null 2>&1 3>&- &
	pid=$!
	kv-cluster start -d "$PWD/$2" "${@:3}" >/dev/null 2>&1 3>&- || second=$?
	reap $pid || first=$?
	echo $first $second
}

# fake_server SCRIPT - bin/kv-cluster starts nodes that run it first.
fake_server() {
	mkdir bin
	cp "$BUILD/kv-cluster" bin/
	printf '#!/bin/bash\n%s\nexec -a kv-serve %q "$@"\n' "$1" "$BUILD/kv-serve" \
		>bin/kv-serve
	chmod +x bin/kv-serve
}

@test "--port 0 chooses ports, which the cluster keeps" {
	run -0 kv-cluster start --port 0
	addresses=${lines[-1]}
	eval "$addresses"
	kv-set k v
	kv-cluster stop
	run -0 kv-cluster start --port 0
	assert_line "$addresses"
	kv_assert_value k v
}

@test "of two starts on the same ports, one succeeds and one leaves nothing" {
	read -r port _ <<<"$("$tests/socket" free 3)"
	for _ in 1 2 3; do
		case $(start_both a b --port "$port") in
		'0 2') winner=a loser=b ;;
		'2 0') winner=b loser=a ;;
		*) fail 'not exactly one winner' ;;
		esac
		[ ! -e "$loser" ]
		assert_equal "$(nodes)" 3
		kv-set -d "$winner" k v
		kv-cluster stop -d "$winner"
		rm -r "$winner"
	done
}

# bats test_tags=quick
@test "two starts in one directory make one cluster" {
	[[ $(start_both c c --port 0) =~ ^(0 0|0 2|2 0)$ ]]
	assert_equal "$(nodes)" 3
	kv-cluster stop -d c
	assert_equal "$(start_both c c)" '0 0'
	assert_equal "$(nodes)" 3
}

@test "a start whose empty directory another start replaces gives way" {
	strace -o /dev/null true || skip 'strace cannot trace here'
	run -2 strace -o /dev/null -P "$PWD/c/secret" -e inject=openat:error=ENOENT \
		kv-cluster start -d "$PWD/c" --port 0
	assert_output --partial 'another process is creating a cluster'
}

@test "a failed start stops its nodes, and removes only a new cluster" {
	fake_server '[[ $* != *"--node n2"* ]] || { echo broken >&2; exit 1; }'
	run -74 bin/kv-cluster start --port 0 -d "$PWD/c"
	assert_output "kv-cluster: node 'n2' failed to start: broken"
	[ ! -e c ]
	assert_equal "$(nodes)" 0

	mkdir c
	run -74 bin/kv-cluster start --port 0 -d "$PWD/c"
	assert_equal "$(ls -A c)" ''

	kv-cluster start --port 0 -d "$PWD/c"
	kv-set -d c k v
	kv-cluster down n2 -d c
	kv-cluster down n3 -d c
	run -74 bin/kv-cluster start -d "$PWD/c"
	assert_equal "$(nodes)" 1
	kv-cluster start -d "$PWD/c"
	KV_DIR=c kv_assert_value k v
}

# bats test_tags=quick
@test "a new cluster that does not become ready is removed" {
	# shellcheck disable=SC2016 # for the fake server
	fake_server '[[ $* != *"--node n2"* ]] || set -- "$@" --mode masterless'
	run -69 bin/kv-cluster start --port 0 -d "$PWD/c" --timeout 0.2
	assert_output --partial 'not ready after 0.2 seconds'
	[ ! -e c ]
	assert_equal "$(nodes)" 0
}

@test "a node with a raised election timeout is not the first leader" {
	# shellcheck disable=SC2016 # for the fake server
	fake_server 'case "$*" in *"/n1 "* | *" n1 "*) ;; *) set -- "$@" --election-timeout 60000 ;; esac'
	# The node that campaigns first is chosen at random.
	for round in 1 2 3 4; do
		run -0 bin/kv-cluster start --port 0 -d c$round
		grep -q 'elected leader in term' c$round/n1/*.log
		run -1 grep 'elected leader' c$round/n[23]/*.log
		kv-cluster stop -d c$round
	done
}

# bats test_tags=quick
@test "stop returns when the processes have exited, even without pid files" {
	kv-cluster start --port 0
	pids=$(kv_status '[.nodes[].pid] | join(",")')
	kv-cluster down n2 --pause
	rm cluster_data/n3/kv-serve.pid
	run -0 kv-cluster stop
	assert_output $'n1 stopped\nn2 stopped\nn3 stopped'
	run -1 grep -v ^Z < <(ps -o stat= -p "$pids")
}

# bats test_tags=quick
@test "stop fails while a node that it cannot identify keeps running" {
	kv-cluster start --port 0 -n 2
	pid=$(cat cluster_data/n1/kv-serve.pid)
	servers+=("$pid")
	rm cluster_data/n1/{kv-serve.pid,lock}
	run -1 kv-cluster stop
	assert_line 'n2 stopped'
	assert_line --partial "node 'n1' is still running"
	rm -r cluster_data/n1
	run -1 kv-cluster stop
	assert_line --partial "stop it with 'kill $pid'"
}

@test "stop fails while a node that it may not signal keeps running" {
	[ $EUID -eq 0 ] || skip 'needs root'
	kv-cluster start --port 0 -n 1
	cp "$BUILD/kv-cluster" .
	chmod -R a+rX .
	as_nobody=(setpriv --reuid 65534 --regid 65534 --clear-groups)
	"${as_nobody[@]}" true || skip 'cannot change the user'
	run -77 "${as_nobody[@]}" ./kv-cluster stop
	assert_output "kv-cluster: cannot signal node 'n1': Operation not permitted"
	chmod 700 cluster_data/n1
	run -77 "${as_nobody[@]}" ./kv-cluster stop
	assert_output --partial "cannot inspect node 'n1'"
}

# Beyond a socket address, and beyond what a store's lock file records.
enter_deep_directory() {
	deep=$PWD/$(printf 'a-long-name-of-a-ci-job/%.0s' {1..30})
	mkdir -p "$deep"
	cd "$deep" || exit
}

@test "a cluster runs in a deep directory" {
	enter_deep_directory
	kv-cluster start --port 0 -d c
	kv-set -d c k v
	kv-cluster restart n1 -d c
	assert_equal "$(kv-get -d c/n1 k)" v
	run -0 kv-cluster stop -d c
	assert_line 'n1 stopped'
	TMPDIR=. run -0 kv-cluster run kv-set k v
}

@test "a server and its clients work in a deep directory" {
	enter_deep_directory
	start_server --threads 2
	[ -S s/kv.sock ]
	kv-set k v
	unset KV_ADDR
	assert_equal "$(kv-get -d s k)" v
	assert_equal "$(kv-lock -a unix:s/kv.sock name kv-get k)" v
	run -0 kv-bench load -d s --requests 10
	run -75 kv-serve -d other --port 0 --socket s/kv.sock
	assert_output --partial 'cannot listen'
	restart_server
	stop_server
	[ ! -e s/kv.sock ]
	run -2 kv-serve -d s --port 0 --socket "$(printf 'x%.0s' {1..81})"
	assert_output --partial 'file name of at most 80 bytes'
}
