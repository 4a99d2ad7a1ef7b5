#!/usr/bin/env bats
# Without -t, a backup that finds no quorum tries once more, briefly.
# shellcheck disable=SC2154 # helper.bash sets variables

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	start_cluster 1
	kv-set -a "127.0.0.1:${ports[n1]}" k v
}

# split_relay elect|stall - refuses the first connection for lack of a quorum,
# after more than half of the default timeout. Relays later ones to n1, or
# ignores them. Prints its address, and then how many seconds each ignored
# client has waited.
split_relay() {
	exec python3 - "${ports[n1]}" "$1" <<-'END'
		import select, socket, sys, threading, time
		listener = socket.create_server(('127.0.0.1', 0))
		print('%s:%d' % listener.getsockname(), flush=True)
		with listener.accept()[0] as client:
		    client.recv(65536)
		    time.sleep(2.6)
		    client.sendall(b'{"ok":false,"error":"UNAVAILABLE","message":"no quorum","final":true}\n')
		def serve(client):
		    began = time.monotonic()
		    if sys.argv[2] == 'stall':
		        client.makefile('rb').read()
		        return print(int(time.monotonic() - began), flush=True)
		    with client, socket.create_connection(('127.0.0.1', sys.argv[1])) as node:
		        while True:
		            source = select.select([client, node], [], [])[0][0]
		            if not (data := source.recv(65536)):
		                return
		            (node if source is client else client).sendall(data)
		while True:
		    threading.Thread(target=serve, args=listener.accept()[:1]).start()
	END
}

start_relay() {
	split_relay "$1" >relay 3>&- &
	servers+=("$!")
	eventually test -s relay
	address=$(head -n 1 relay)
}

@test "a backup waits for the election after a short split" {
	start_relay elect
	kv-backup -a "$address" archive
	compgen -G 'archive/*.base'
}

# bats test_tags=full
@test "its second attempt is shorter than the default timeout" {
	start_relay stall
	run ! kv-backup -a "$address" archive
	waited=$(eventually grep -m 1 -x '[0-9]*' relay)
	[ "$waited" -lt 4 ]
}

# bats test_tags=full
@test "with -t, it makes no attempt that would outlast the timeout" {
	start_relay elect
	run -69 kv-backup -a "$address" -t 5 archive
	assert_output --partial 'no quorum'
}
