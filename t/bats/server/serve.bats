# serve.bats - how a server starts, runs and ends.
# bats file_tags=full,threads

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# bats test_tags=quick
@test "port 0 picks a free port and says which on standard error" {
	start_server
	grep -q "listening on 127.0.0.1:$port and " s.log
	[ "$(kv-get -a "127.0.0.1:$port" --count)" -eq 0 ]
}

# bats test_tags=quick
@test "the Unix socket is kv.sock in the store, unless --socket says else" {
	start_server
	[ -S s/kv.sock ]
	stop_server
	start_server --socket "$PWD/elsewhere"
	[ -S elsewhere ]
	[ ! -e s/kv.sock ]
	kv-set -a "unix:$PWD/elsewhere" a 1
	[ "$(kv-get -d s a)" = 1 ]
}

# bats test_tags=quick
@test "SIGTERM and SIGINT end it well and take the socket away" {
	for signal in TERM INT; do
		start_server
		kv-set a $signal
		kill -$signal "$server"
		reap "$server"
		[ ! -e s/kv.sock ]
	done
	[ "$(kv-get -d s a)" = INT ]
}

# bats test_tags=quick
@test "SIGTERM answers what was taken" {
	start_server
	numbers 50000 | kv-set --bulk 3>&- &
	loader=$!
	set_deadline
	until [ "$(server_info connections)" -gt 1 ]; do
		check_deadline
		kill -0 $loader 2>/dev/null || break
	done
	stop_server
	if reap $loader; then
		[ "$(kv-get -d s --count)" -eq 50000 ]
	else
		[ "$(kv-get -d s --count)" -eq 0 ]
	fi
}

# bats test_tags=quick
@test "SIGHUP and SIGPIPE do no harm" {
	start_server
	kv-set a 1
	kill -HUP "$server"
	kill -PIPE "$server"
	[ "$(kv-get a)" = 1 ]
	stop_server
}

# bats test_tags=quick
@test "-b returns when the server is ready, and leaves its pid and a log" {
	run -0 kv-serve -b -d s --port 0 3>&-
	servers+=("$(cat s/kv-serve.pid)")
	kv-set -a "unix:$PWD/s/kv.sock" a 1
	[ "$(kv-get -d s a)" = 1 ]
	pid=$(cat s/kv-serve.pid)
	grep -q 'listening on' s/kv-serve.log
	kill -TERM "$pid"
	# It is nobody's child here; its lock says when it has gone.
	flock s/lock true
	[ ! -e s/kv-serve.pid ]
	[ "$(kv-get -d s a)" = 1 ]
}

# bats test_tags=quick
@test "--host and --pid-file say where it listens, and where its number stands" {
	run -0 kv-serve -b -d s --host 127.0.0.2 --port 0 --pid-file here 3>&-
	servers+=("$(cat here)")
	assert_output --partial 'listening on 127.0.0.2:'
	port=${output##*127.0.0.2:}
	kv-set -a "127.0.0.2:${port%% *}" a 1
	[ ! -e s/kv-serve.pid ]
	kill -TERM "$(cat here)"
	flock s/lock true
	[ ! -e here ]
}

@test "-b tells a failure to start" {
	start_server
	run -75 kv-serve -b -d s --port 0 3>&-
	assert_output --partial "$server"
}

@test "a server leaves a pid file that another has written since" {
	start_server --pid-file pid
	echo 1 >pid
	stop_server
	[ "$(cat pid)" = 1 ]
}

@test "a second server on the same store exits 75 and names the first's pid" {
	start_server
	run -75 timeout 20 kv-serve -d s --port 0
	assert_output --partial "process $server"
	kv-set a 1
}

@test "a port that is taken exits with a message that names it" {
	start_server
	run timeout 20 kv-serve -d t --port "$port"
	assert_output --partial "$port"
	[ "$status" -eq 69 ] || [ "$status" -eq 74 ]
}

@test "a directory that cannot be made exits 74 or 77 and is named" {
	touch file
	run timeout 20 kv-serve -d file/store --port 0
	assert_output --partial file/store
	[ "$status" -eq 74 ] || [ "$status" -eq 77 ]
}

@test "two servers on two stores do not disturb each other" {
	start_server
	kv-set who first
	store=t start_server
	kv-set who second
	[ "$(kv-get -d s who)" = first ]
	[ "$(kv-get -d t who)" = second ]
}

@test "info tells what an administrator asks for" {
	start_server
	kv-set a 1
	# Another loop may not have closed the connection of kv-set yet.
	set_deadline
	until talk '{"op":"info"}' >answer &&
		[ "$(jq -r .info.connections answer)" -eq 1 ]; do check_deadline; done
	[ "$(jq -r .ok answer)" = true ]
	[ "$(jq -r .info.unix_socket answer)" = "$PWD/s/kv.sock" ] ||
		[ "$(jq -r .info.unix_socket answer)" = s/kv.sock ]
	[ "$(jq -r .info.tcp_address answer)" = "127.0.0.1:$port" ]
}

@test "no server: exit 69 naming the address" {
	run -69 kv-get -a "unix:$PWD/nobody" a
	assert_output --partial nobody
	run -69 kv-set -a 127.0.0.1:1 a 1
	assert_output --partial 127.0.0.1:1
	run -69 kv-del -a 127.0.0.1:1 a
}

@test "of several addresses the first that answers is taken" {
	start_server
	kv-set a 1
	[ "$(kv-get -a "127.0.0.1:1,127.0.0.1:$port" a)" = 1 ]
}

@test "a server that says nothing: exit 75 after --timeout" {
	start_server
	kill -STOP "$server"
	run -75 kv-get --timeout 0.3 a
	run -75 kv-set --timeout 0.3 a 1
	kill -CONT "$server"
	run -0 kv-get --count
}

@test "a server that dies under a write leaves the outcome unknown: 75" {
	start_server
	kill -STOP "$server"
	kv-set a 1 2>err 3>&- &
	setter=$!
	until [ -n "$(ss -xH src "*kv.sock" 2>/dev/null)" ] || ! kill -0 $setter; do
		break
	done
	kill -KILL "$server"
	status=0
	reap $setter || status=$?
	[ $status -eq 75 ] || [ $status -eq 69 ]
	[ -s err ]
}

# long_line - a request of 5 MB that sets 'long', without the end of its line.
long_line() {
	printf '{"op":"bulk_set","items":[["long","1"],["x","'
	head -c 5000000 /dev/zero | tr '\0' x
	printf '"]]}'
}

@test "others are answered while a long request is read" {
	start_server --threads 1
	exec {long}<>"/dev/tcp/127.0.0.1/$port" {short}<>"/dev/tcp/127.0.0.1/$port"
	long_line >&"$long"
	# The end of the line comes first, and both at once.
	kill -STOP "$server"
	echo >&"$long"
	echo '{"op":"get","key":"long"}' >&"$short"
	kill -CONT "$server"
	read -r -t 60 answer <&"$short"
	[ "$(jq .found <<<"$answer")" = false ]
	# What comes behind it waits for it.
	echo '{"op":"get","key":"long"}' >&"$long"
	read -r -t 60 answer <&"$long"
	[ "$(jq .stored <<<"$answer")" = 2 ]
	read -r -t 60 answer <&"$long"
	[ "$(jq -r .value <<<"$answer")" = 1 ]
}

@test "a client may leave, and the server stop, while long requests are read" {
	start_server
	for _ in 1 2 3 4; do
		exec {long}<>"/dev/tcp/127.0.0.1/$port"
		{ long_line; echo; } >&"$long"
		exec {long}>&-
	done
	exec {long}<>"/dev/tcp/127.0.0.1/$port"
	{ long_line; echo; } >&"$long"
	stop_server
}

@test "a long request that is wrong is refused like any other" {
	start_server
	{ long_line && printf ' x\n{"op":"ping"}\n'; } | talk >answers
	[ "$(jq -r .error answers | head -n 1)" = BADREQUEST ]
	jq -r .message answers | grep 'not valid JSON'
	[ "$(jq .ok answers | tail -n 1)" = true ]
}

@test "--sync-thread never and always serve alike" {
	for mode in never always auto; do
		start_server --sync-thread $mode
		numbers 500 | kv-set --bulk
		kv-set mode $mode
		restart_server --sync-thread $mode
		[ "$(kv-get mode)" = $mode ]
		[ "$(kv-get --count)" -eq 501 ]
		stop_server
	done
}

@test "an open file limit that is low is told, not died of" {
	start_server
	stop_server
	(
		ulimit -n 40
		start_server
		"$tests/socket" drop "$KV_ADDR" 200
		[ "$(kv-get --count)" -eq 0 ]
	)
}

@test "-b returns only when the log has the startup messages" {
	strace -o /dev/null true || skip 'strace cannot run'
	ASAN_OPTIONS=detect_leaks=0 strace -f -o /dev/null -e trace=write \
		-e inject=write:delay_exit=100000 sh -c 'kv-serve -b -d s --port none
			cp s/kv-serve.log seen; kv-serve --stop -d s' 3>&-
	grep 'listening on' seen
}
