#!/usr/bin/env bats
# A server that has stopped reading is not slow.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# Linux then shrinks its window with data in flight, though not every time.
@test "an upload times out if the server's window has closed" {
	head -c 2000000 /dev/zero >value
	python3 - <<-'END'
		import socket, subprocess
		listener = socket.socket()
		listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1448)
		listener.bind(('127.0.0.1', 0))
		listener.listen()
		for _ in range(4):
		    client = subprocess.Popen(
		        ['timeout', '60', 'kv-set', '-t', '0.5', '-a', '%s:%d' % listener.getsockname(), 'k', '-'],
		        stdin=open('value'))
		    with listener.accept()[0] as server:
		        server.recv(100000)
		        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
		        server.recv(100000)
		        assert client.wait() == 75, client.returncode
	END
}
