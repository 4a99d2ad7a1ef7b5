# history_cluster.bats - every node keeps the history that a reader may need.

setup() {
	load ../support/helper
	load ../support/cluster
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

# base_only PORT VERSION [TIME] - relays requests to a node, but answers a raw
# stream with an empty base, whose last commit has that time. The default is now,
# and 0 means unknown.
base_only() {
	exec python3 - "$@" <<-'END'
		import socket, socketserver, struct, sys, time
		second = int(sys.argv[3] if sys.argv[3:] else time.time())
		stamp = second and 1 << 62 | second << 28
		class Handler(socketserver.StreamRequestHandler):
		    def handle(self):
		        node = socket.create_connection(('127.0.0.1', sys.argv[1]))
		        for line in self.rfile:
		            if b'"raw"' not in line:
		                node.sendall(line)
		                self.wfile.write(node.makefile('rb').readline())
		                continue
		            for flags in 1, 6:
		                self.wfile.write(b'{"ok":true,"count":64}\n' + struct.pack(
		                    '<Q16x3Q16x', flags, int(time.time() * 1000), int(sys.argv[2]), stamp))
		server = socketserver.ThreadingTCPServer(('127.0.0.1', 0), Handler)
		print('%s:%d' % server.server_address, flush=True)
		server.serve_forever()
	END
}

# start_lagging VERSION [TIME] - the file "lagging" has its address.
start_lagging() {
	rm -f lagging
	base_only "${ports[n1]}" "$@" >lagging 3>&- &
	servers+=("$!")
	eventually test -s lagging
}

takes_no_base() {
	start_cluster 1
	export KV_ADDR=127.0.0.1:${ports[n1]}
	kv-set k 1
	kv-backup archive
	kv-set k 2
	start_lagging "$1"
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

start_with_two_commits() {
	start_cluster 1
	kv-set -a "127.0.0.1:${ports[n1]}" k 1
	kv-set -a "127.0.0.1:${ports[n1]}" k 2
}

# bats test_tags=full
@test "a backup takes no base that lags and has no known time" {
	start_with_two_commits
	start_lagging 1 0
	run -0 timeout 30 kv-backup -a "$(cat lagging),127.0.0.1:${ports[n1]}" archive
	assert_output ''
	[ "$(compgen -G 'archive/*.base' | wc -l)" = 1 ]
}

has_bases() {
	[ "$(compgen -G 'archive/*.base' | wc -l)" -ge "$1" ]
}

# follow_until_base NUMBER
follow_until_base() {
	kv-backup -a "$(cat lagging)" --follow archive 3>&- &
	servers+=("$!")
	eventually has_bases "$1"
	kill -KILL "$!"
	wait "$!" || true
}

# bats test_tags=full
@test "a lagging base of a store that was rolled back has the backup's time" {
	local before=$((EPOCHSECONDS - 1))

	start_with_two_commits
	start_lagging 100
	follow_until_base 1
	start_lagging 1 $((before - 3600))
	follow_until_base 2
	(($(date -d "$(kv-backup --list archive | tail -n 1 | cut -f 3)" +%s) >= before))
}
