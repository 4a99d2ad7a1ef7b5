# service.bats - a server and the one that starts it: readiness, sockets that are
# passed on, the log file.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# supervise TCP UNIX [OPTION...] - a server on these sockets; what it tells comes
# from descriptor 8, and a line to descriptor 7 starts it again.
supervise() {
	mkfifo told again
	setpriv --pdeathsig TERM "$tests/supervise" "$1" "$2" \
		setpriv --pdeathsig KILL kv-serve -d s "${@:3}" \
		<again >told 2>s.log 3>&- &
	server=$!
	servers+=("$server")
	exec 7>again 8<told
}

# hears TEXT - the next thing that is told.
hears() {
	local line

	IFS= read -r -t 60 line <&8
	assert_equal "$line" "$1"
}

@test "whoever started a server is told when it is ready, and when it stops" {
	supervise - - --port none
	hears EXTEND_TIMEOUT_USEC=60000000
	hears READY=1
	[ "$(kv-get -a "unix:$PWD/s/kv.sock" --count)" = 0 ]
	kill "$server"
	hears STOPPING=1
	hears 'ended 0'
}

@test "a server that cannot start never says that it is ready" {
	mkdir s
	echo other >s/file
	supervise - - --port none
	hears EXTEND_TIMEOUT_USEC=60000000
	hears 'ended 69'
}

@test "nobody is refused while a server with passed sockets is away" {
	port=$("$tests/socket" free 1)
	supervise "127.0.0.1:$port" "$PWD/passed" --port none
	hears EXTEND_TIMEOUT_USEC=60000000
	hears READY=1
	kv-set -a "127.0.0.1:$port" a 1
	[ "$(kv-get -a "unix:$PWD/passed" a)" = 1 ]
	# Who has the directory finds it there, too.
	[ "$(kv-get -d s a)" = 1 ]
	grep -q "listening on 127.0.0.1:$port and $PWD/passed" s.log
	kill "$server"
	hears STOPPING=1
	hears 'ended 0'
	[ -S passed ]
	kv-get -a "127.0.0.1:$port" a >first 3>&- &
	first=$!
	kv-get -a "unix:$PWD/passed" a >second 3>&- &
	second=$!
	echo >&7
	hears EXTEND_TIMEOUT_USEC=60000000
	hears READY=1
	reap $first
	reap $second
	[ "$(cat first second)" = 11 ]
}

# bats test_tags=full
@test "beside a passed socket, only the Sentinel port is opened" {
	read -r port sentinel < <("$tests/socket" free 2 | xargs)
	supervise "127.0.0.1:$port" - --port "$port" --sentinel-port "$sentinel"
	hears EXTEND_TIMEOUT_USEC=60000000
	hears READY=1
	run -0 nc -N 127.0.0.1 "$sentinel" <<<'sentinel get-master-addr-by-name mymaster'
	assert_line "$port"$'\r'
}

# bats test_tags=full
@test "SIGTERM ends the wait for an address with status 0" {
	supervise - - --host 203.0.113.9 --port 0
	read -r -t 60 line <&8
	assert_regex "$line" "^STATUS=waiting for '203.0.113.9' to appear"
	kill "$server"
	hears STOPPING=1
	hears STATUS=
	hears 'ended 0'
}

@test "sockets that cannot be served are wrong usage" {
	mkfifo pipe
	run -2 bash -c 'LISTEN_PID=$$ LISTEN_FDS=1 exec kv-serve -d s 3<>pipe'
	assert_output --partial 'descriptor 3'
	# They are another process's.
	run -0 env LISTEN_PID=1 LISTEN_FDS=1 kv-serve -b -d s --port 0 3>&-
	kill "$(cat s/kv-serve.pid)"
	flock s/lock true
}

@test "after SIGHUP the log goes to a new file" {
	kv-serve -b -d s --port 0 3>&-
	server=$(cat s/kv-serve.pid)
	servers+=("$server")
	mv s/kv-serve.log s/kv-serve.log.1
	kill -HUP "$server"
	local end=$((SECONDS + 60))
	until [ -s s/kv-serve.log ]; do
		[ $SECONDS -lt $end ]
	done
	kill "$server"
	flock s/lock true
	grep -q 'stopping on SIGTERM' s/kv-serve.log
	run ! grep -q stopping s/kv-serve.log.1
}
