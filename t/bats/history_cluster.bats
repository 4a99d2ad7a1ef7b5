# history_cluster.bats - every node keeps the history that a reader may need.

setup() {
	load helper
	load cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

@test "a node learns of a backup although the node that served it is down" {
	start_cluster 3
	kill_node n3
	eventually kv-set -a "127.0.0.1:${ports[n1]}" k v
	run -1 compgen -G 'n?/followed.*'
	kv-backup -a "127.0.0.1:${ports[n1]}" archive
	eventually compgen -G 'n2/followed.*'
	kill_node n1
	start_node n3
	eventually compgen -G 'n3/followed.*'
}

# base_only PORT VERSION - relays requests to a node, but answers a raw stream
# with an empty base.
base_only() {
	exec python3 - "$@" <<-'END'
		import socket, socketserver, struct, sys
		class Handler(socketserver.StreamRequestHandler):
		    def handle(self):
		        node = socket.create_connection(('127.0.0.1', sys.argv[1]))
		        for line in self.rfile:
		            if b'"raw"' not in line:
		                node.sendall(line)
		                self.wfile.write(node.makefile('rb').readline())
		                continue
		            for flags in 1, 6:
		                self.wfile.write(b'{"ok":true,"count":64}\n'
		                                 + struct.pack('<Q24xQ24x', flags, int(sys.argv[2])))
		server = socketserver.ThreadingTCPServer(('127.0.0.1', 0), Handler)
		print('%s:%d' % server.server_address, flush=True)
		server.serve_forever()
	END
}

takes_no_base() {
	start_cluster 1
	export KV_ADDR=127.0.0.1:${ports[n1]}
	kv-set k 1
	kv-backup archive
	kv-set k 2
	base_only "${ports[n1]}" "$1" >lagging 3>&- &
	servers+=("$!")
	eventually test -s lagging
	run -0 kv-backup -a "$(cat lagging),$KV_ADDR" archive
	assert_output ''
	[ "$(compgen -G 'archive/*.base' | wc -l)" = 1 ]
}

# bats test_tags=full
@test "a backup takes no base from a node that lags behind the archive" {
	takes_no_base 1
	run -69 kv-backup -a "$(cat lagging)" -t 1 archive
}

@test "a backup takes no base while another node has the history" {
	takes_no_base 100
}
