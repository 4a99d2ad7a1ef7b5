#!/usr/bin/env bats
# paused.bats - requests that pause, for the disk or because they are long, keep
# their place among the requests of their connection.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# evict DIR... - drops their files from the page cache, where the file system
# has one.
evict() {
	find "$@" -type f -exec dd if={} iflag=nocache count=0 status=none \;
}

@test "pipelines keep their order on a cold store, with one loop and with two" {
	for threads in 1 2; do
		start_server --search none
		run -0 "$tests/pipelines" load "$port"
		stop_server
		evict "$store"
		start_server --search none --threads $threads
		run -0 "$tests/pipelines" check "$port"
		stop_server
	done
}

@test "so they do on a leader, through a follower, and as stale reads" {
	start_cluster 3 --search none --election-timeout 2000
	run -0 "$tests/pipelines" load "${ports[n1]}"
	for name in n1 n2 n3; do
		kill_node $name
	done
	evict n1 n2 n3
	for name in n1 n2 n3; do
		start_node $name --search none --election-timeout 2000
	done
	await_cluster
	for name in n1 n2 n3; do
		await_info $name keys 24001
	done
	run -0 "$tests/pipelines" check "${ports[n1]}" "${ports[n2]}" "${ports[n3]}"
}

@test "a transaction that is bound to fail has no effect on a cold store" {
	start_server --search none
	head -c 9000000 /dev/urandom | kv-set cold -
	stop_server
	evict "$store"
	start_server --search none
	run -0 talk MULTI 'APPEND cold x' 'SET made 1' NOSUCH EXEC
	assert_line --partial EXECABORT
	run -1 kv-get made
}

@test "a read that has paused waits for buffer space" {
	start_server --search none
	for i in $(seq 12); do
		head -c 1000000 /dev/urandom | kv-set "cold$i" -
	done
	stop_server
	evict "$store"
	start_server --search none --max-line 1100000 --max-buffers 1100000 \
		--threads 1
	python3 - "$store/kv.sock" "$server" <<-'END'
		import json, os, select, signal, socket, sys
		def connect():
		    c = socket.socket(socket.AF_UNIX)
		    c.connect(sys.argv[1])
		    return open(c.detach(), 'rb')
		def send(c, line):
		    os.write(c.fileno(), line + b'\r\n')
		    return c
		monitor, *clients = [connect() for _ in range(13)]
		for c in clients:
		    send(c, b'PING').readline()
		os.kill(int(sys.argv[2]), signal.SIGSTOP)
		for i, c in enumerate(clients, 1):
		    send(c, b'GET cold%d' % i)
		os.kill(int(sys.argv[2]), signal.SIGCONT)
		while clients:
		    c = select.select(clients, [], [], 60)[0][0]
		    info = json.loads(send(monitor, b'{"op":"info"}').readline())
		    assert info['info']['unread_bytes'] < 2200000, info
		    assert c.readline() == b'$1000000\r\n'
		    c.read(1000002)
		    clients.remove(c)
	END
}

@test "an endless KEYS holds up nobody, and ends when its client goes away" {
	start_server --search none
	run -0 "$tests/pipelines" abandon "$store/kv.sock" "$port"
	eventually is_alone
}

is_alone() {
	[ "$(server_info connections)" -eq 1 ]
}

@test "an endless KEYS through a follower holds up none of its other clients" {
	start_cluster 3 --search none --election-timeout 2000
	for name in n1 n2 n3; do
		"$tests/pipelines" abandon "$name/kv.sock" "${ports[$name]}"
	done
}

@test "an aborted EXEC of cold keys leaves its connection unchanged" {
	start_server --search none
	for i in $(seq 12); do
		head -c 9000000 /dev/urandom | kv-set "cold$i" -
	done
	stop_server
	evict "$store"
	start_server --search none
	run -0 redis-cli -p "$port" <<-END
		CLIENT SETNAME before
		WATCH w
		SET w 1
		MULTI
		CLIENT SETNAME after
		MGET cold1 cold3 cold5
		EXEC
		CLIENT GETNAME
	END
	[ "${lines[-1]}" = before ]
}

@test "a pop that has waited for a script does not overtake a blocked client" {
	need_lua
	start_server --search none --threads 1
	python3 - "$port" <<-'END'
		import socket, sys
		def send(line):
		    c = socket.create_connection(('127.0.0.1', int(sys.argv[1])), 60)
		    c.sendall(b'PING\r\n' + line + b'\r\n')
		    f = c.makefile('rb')
		    assert f.readline() == b'+PONG\r\n'
		    return f
		blocked = send(b'BLPOP q 0')
		script = send(b'EVAL "while true do end" 1 q')
		push, pop = send(b'RPUSH q job'), send(b'LPOP q')
		send(b'SCRIPT KILL').readline()
		assert push.readline() == b':1\r\n'
		assert pop.readline() == b'$-1\r\n'
		assert blocked.readline() == b'*2\r\n'
	END
}
