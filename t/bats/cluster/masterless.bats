# masterless.bats - a cluster without a leader, as its users see it: any node
# takes any request, a majority decides, and nobody waits for an election.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/local_cluster
	cd "$BATS_TEST_TMPDIR" || exit
	plan_local_cluster
}

# redis NODE COMMAND... - in the protocol of Redis, through that node.
redis() {
	redis-cli -h 127.0.0.1 -p "$((port + ${1#n} - 1))" "${@:2}"
}

repaired() {
	kv_await '.up == 3 and all(.nodes[]; .state == "ok" and
		.keys_to_repair == 0 and .keys == '"$1"')'
}

# has_copy NODE KEY VALUE - on its own disk, which a stale read waits for.
has_copy() {
	[ "$(kv-get -a "$(kv_address "$1")" --stale-ok "$2" 2>/dev/null)" = "$3" ]
}

@test "one of three may be lost without a pause, two may not, and all come back" {
	start_local_cluster --mode masterless
	assert_line --regexp '^NODE +ADDRESS +PID +ROLE +REACHES +KEYS'
	assert_line --regexp '^n1 .* equal +n2,n3 '
	assert_line 'masterless; quorum; 3 of 3 nodes up'
	kv-set key1 value1
	run -0 kv-get key1
	assert_output value1

	kv-cluster down n1
	kv-set key2 value2
	run -0 kv-get key1 key2
	assert_output $'key1\tvalue1\nkey2\tvalue2'

	kv-cluster down n2
	run -69 kv-set key2 other
	assert_output 'kv-set: no quorum: 1 of 3 nodes are reachable, 2 are needed'
	run -69 kv-get key2
	assert_output 'kv-get: no quorum: 1 of 3 nodes are reachable, 2 are needed'
	run -0 redis n3 get key2
	assert_output --partial \
		'CLUSTERDOWN no quorum: 1 of 3 nodes are reachable, 2 are needed'
	run -0 --separate-stderr kv-get --stale-ok key2
	assert_output value2
	assert_equal "$stderr" 'kv-get: lag unknown: one node answered without a quorum'
	run -69 kv-cluster status
	assert_line 'masterless; no quorum; 1 of 3 nodes up'
	assert_equal "$(kv_status '[.nodes[] | keys] | unique | length')" 1

	kv-cluster up n1
	kv-set key3 value3
	run -0 kv-get --keys
	assert_output $'key1\nkey2\nkey3'
	kv-cluster up n2
	repaired 3
	for node in n1 n2 n3; do
		run -0 --separate-stderr kv-get -a "$(kv_address $node)" \
			--stale-ok --prefix key
		assert_output $'key1\tvalue1\nkey2\tvalue2\nkey3\tvalue3'
	done
	run -0 kv-cluster stop
	assert_output $'n1 stopped\nn2 stopped\nn3 stopped'
}

@test "a node that missed many keys is repaired to the last one" {
	kv_setup --mode masterless
	kv-set old 1
	kv-cluster down n2
	numbers 20000 | kv-set --bulk
	numbers 1000 | kv-set --bulk
	kv-del old
	kv-cluster up n2
	# Keys of one batch come once, not each with all of them.
	mapfile -t keys < <(seq -f 'key%.0f' 1000)
	run -0 kv-get -a "$(kv_address n2)" "${keys[@]}"
	assert_line --index 999 --partial key1000
	repaired 20000
	run -0 --separate-stderr kv-get -a "$(kv_address n2)" --stale-ok --count
	assert_output 20000
	run -1 --separate-stderr kv-get -a "$(kv_address n2)" --stale-ok old
}

@test "what was deleted is forgotten once all nodes know, and stays deleted" {
	kv_setup --mode masterless
	numbers 100 | kv-set --bulk
	kv-cluster down n3
	kv-del --prefix key
	kv_await '.nodes[0].deleted_keys == 100'
	kv-cluster up n3
	kv_await '.up == 3 and all(.nodes[]; .deleted_keys == 0 and .keys == 0)'
	run -0 kv-get --count
	assert_output 0
}

@test "any node takes any request, in both protocols" {
	start_local_cluster --mode masterless
	for node in n1 n2 n3; do
		kv-set -a "$(kv_address $node)" "$node" "through $node"
	done
	for node in n1 n2 n3; do
		run -0 kv-get -a "$(kv_address $node)" --prefix n
		assert_output $'n1\tthrough n1\nn2\tthrough n2\nn3\tthrough n3'
		run -0 redis $node get n1
		assert_output 'through n1'
		run -0 redis $node role
		assert_line --index 0 master
	done
	run -0 redis n1 set n2 changed
	run -0 redis n2 get n2
	assert_output changed
	kv-del -a "$(kv_address n3)" n2
	run -1 kv-get -a "$(kv_address n1)" n2
	run -0 kv-get -a "$(kv_address n2)" --count
	assert_output 2
}

# bats test_tags=quick
@test "requests about one key keep their order on a connection" {
	start_local_cluster --mode masterless
	run -0 nc -N 127.0.0.1 "$port" <<-'END'
		{"op":"set","key":"k","value":"1"}
		{"op":"get","key":"k"}
		{"op":"set","key":"k","value":"2"}
		{"op":"set","key":"other","value":"3"}
		{"op":"mget","keys":["k","other"]}
		{"op":"delete","keys":["k","missing"]}
		{"op":"scan","keys_only":true}
	END
	assert_line --index 1 --partial '"value":"1"'
	assert_line --index 4 --regexp '"value":"2".*"value":"3"'
	assert_line --index 5 --partial '"deleted":1'
	assert_line --index 6 --partial '"items":[{"key":"other"'
	refute_line --index 6 --partial '"key":"k"'
}

# bats test_tags=quick
@test "SCAN goes through all pages, also from node to node" {
	start_local_cluster --mode masterless
	numbers 25 | kv-set --bulk
	[ "$(redis n2 --scan | sort -u | wc -l)" -eq 25 ]
	next=$(redis n1 scan 0 count 20 | head -n 1)
	run -0 redis n3 scan "$next" count 20
	assert_line --index 0 0
	[ "${#lines[@]}" -eq 6 ]
}

@test "a node of another mode is not let in" {
	start_local_cluster --mode masterless
	kv-cluster stop
	kv-serve -b -d other --mode raft --node n3 --port $((port + 2)) \
		--secret-file cluster_data/secret \
		--members "$(paste -sd, cluster_data/nodes)"
	kv-cluster up n1
	kv-cluster up n2
	kv_await '.nodes[0].reaches == "n2" and .nodes[1].reaches == "n1"'
	eventually grep -q 'n3.* runs with --mode raft' cluster_data/n?/kv-serve.log
	kill "$(<other/kv-serve.pid)"
}

@test "a key with a deadline ends on all nodes" {
	kv_setup --mode masterless
	kv-set --ttl 100 long 1
	kv-set --ttl 0.2 short 1
	for node in n1 n2 n3; do
		run -0 kv-get -a "$(kv_address $node)" --print-ttl long
	done
	set_deadline
	until run kv-get short && [ "$status" -eq 1 ]; do check_deadline; done
	for node in n1 n2 n3; do
		run -1 kv-get -a "$(kv_address $node)" short
	done
}

@test "what depends on what a key holds is refused, and the other mode named" {
	start_local_cluster --mode masterless
	kv-set k 1
	for words in '--if-absent k 2' '--if-present k 2' '--append k 2' \
		'--add 1 k'; do
		# shellcheck disable=SC2086 # words
		run -2 kv-set $words
		assert_line --partial 'use a Raft cluster (--mode raft)'
	done
	kv-set other 2
	for command in 'incr k' 'append k 2' 'getset k 2' 'getdel k' \
		'rename k other' 'rename k new' 'copy k new' 'watch k'; do
		# shellcheck disable=SC2086 # words
		run -0 redis n1 $command
		assert_output --partial 'use a Raft cluster (--mode raft)'
	done
	# Here there is a way.
	run -2 kv-set --touch --ttl 60 k
	assert_output "kv-set: a masterless cluster does not support writes that depend on a key's current value: set the value again, with or without a TTL; use a Raft cluster (--mode raft) for such writes"
	kv-set --ttl 60 timed 3
	for command in 'expire k 60' 'getex k ex 60' 'set k 2 keepttl' \
		'persist timed'; do
		# shellcheck disable=SC2086 # words
		run -0 redis n1 $command
		assert_output --partial \
			': SET the value again, with or without EX;'
	done
	# Whoever does not heed the reply of WATCH writes nothing either.
	run -0 redis n1 <<<$'watch k\nmulti\nset k 2\nexec\nmulti\nset new 3\nexec'
	assert_line --partial EXECABORT
	run -0 kv-get --prefix ''
	assert_output $'k\t1\nnew\t3\nother\t2\ntimed\t3'
	run -2 kv-cluster transfer n2
	assert_output --partial 'has no leader'
}

@test "the directory of a cluster is enough to reach it" {
	start_local_cluster --mode masterless
	unset KV_ADDR
	export KV_DIR=shop
	mv cluster_data shop
	run -0 kv-cluster status
	assert_line 'masterless; quorum; 3 of 3 nodes up'
	kv-set k v
	kv-get --dump >all.dump
	kv-cluster down n1
	[ "$(kv-get k)" = v ]
	[ "$(cd shop && kv-get -d . k)" = v ]
	run -0 kv-cluster stop
	run -69 kv-get k
	assert_output --partial "cannot connect to any node of the cluster in 'shop'"
	run -69 kv-set --bulk all.dump
	assert_output --partial \
		'the first 0 records were stored: run the command again to store the rest'
}

@test "a node whose list of members is damaged is filled anew" {
	start_local_cluster --mode masterless
	kv-set k 1
	kv-cluster stop
	truncate -s 1000 cluster_data/n1/members/*1.log
	kv-cluster start
	repaired 1
	run -0 kv-get -a "$(kv_address n1)" k
	assert_output 1
}

@test "the minority of a partition refuses at once, the majority goes on" {
	kv_setup --mode masterless
	kv-set k old
	kv-cluster partition n1/n2,n3
	run -69 kv-set -a "$(kv_address n1)" k lost
	assert_output 'kv-set: no quorum: 1 of 3 nodes are reachable, 2 are needed'
	run -69 kv-get -a "$(kv_address n1)" k
	# It goes on to a node that can.
	kv-set k new
	kv_await '.nodes[1].reaches == "n3"'
	run -0 kv-cluster status
	assert_line --regexp '^n1 .* equal +none '
	assert_line --regexp '^n2 .* equal +n3 '
	kv-cluster heal
	kv_await '.nodes[0].reaches == "n2,n3"'
	run -0 kv-get -a "$(kv_address n1)" k
	assert_output new
}

@test "a write without an answer is unknown, and not repeated elsewhere" {
	# The account of a client that has left cannot be learnt.
	start_local_cluster --mode masterless --option --allow-local
	kv-set k old
	kv-cluster down n1 --pause
	run -75 kv-set -a "$(kv_address n1)" --timeout 1 k new
	assert_output --partial 'may or may not have been applied'
	# Whoever asks elsewhere has to say that it may be the second time.
	run -0 "$tests/socket" talk "$(kv_address n2)" \
		<<<'{"op":"set","key":"k","value":"new","again":true}'
	assert_output --partial 'may or may not have been applied'
	run -0 kv-get -a "$(kv_address n2)" k
	assert_output old
	# Nobody else had seen it, and n1 carries it out when it goes on.
	kv-cluster up n1
	set_deadline
	until run -0 kv-get -a "$(kv_address n2)" k && [ "$output" = new ]; do
		check_deadline
	done
}

@test "nodes are added, removed and repaired" {
	start_local_cluster --mode masterless
	numbers 1000 | kv-set --bulk
	run -0 kv-cluster add "n4=127.0.0.1:$((port + 3))"
	assert_output 'n4 added'
	run -0 kv-cluster remove n1
	assert_output 'n1 removed'
	kv_await '.up == 3 and all(.nodes[]; .keys == 1000)'
	kv-cluster down n2
	rm -r cluster_data/n2
	kv-cluster up n2
	run -0 kv-cluster repair n2
	repaired 1000
	run -0 kv-get -a "$(kv_address n2)" key1000
	assert_output 'value 1000'
}

@test "a node whose disk has damaged its store is filled anew" {
	start_local_cluster --mode masterless
	numbers 1000 | kv-set --bulk
	eventually has_copy n2 key1000 'value 1000'
	# What comes later vouches for what it follows.
	kv-set later 1
	kv-set later 2
	eventually has_copy n2 later 2
	kv-cluster down n2
	dd if=/dev/urandom of=cluster_data/n2/0000000000000001.log bs=64 \
		count=1 seek=200 conv=notrunc status=none
	kv-cluster up n2
	run -0 cat cluster_data/n2/kv-serve.log
	assert_output --partial "the store was moved to 'cluster_data/n2/damaged-1'"
	repaired 1001
	run -0 kv-get -a "$(kv_address n2)" key1000
	assert_output 'value 1000'
}

@test "a copy of a node is not the node, until it is told to be" {
	start_local_cluster --mode masterless
	kv-set k v
	kv-cluster stop
	cp -a cluster_data/n3 copy
	rm -r cluster_data/n3
	mv copy cluster_data/n3
	kv-cluster start
	kv_await '.nodes[2].state == "was copied or restored: to be repaired"'
	kv-cluster stop
	run -0 kv-serve --moved -d cluster_data/n3
	kv-cluster start
	repaired 1
}

@test "a cluster that has lost its majority begins anew with what is left" {
	start_local_cluster --mode masterless
	numbers 100 | kv-set --bulk
	kv-cluster stop
	rm -r cluster_data/n[23]
	run -0 kv-serve --survivor -d cluster_data/n1
	assert_output "the cluster restarts from 'cluster_data/n1', which has 100 keys"
	kv-cluster up n1
	kv-set k v
	for node in n2 n3; do
		kv-cluster up $node
		run -0 kv-cluster repair $node
	done
	repaired 101
}

@test "nodes with data of their own are repaired after a new beginning" {
	start_local_cluster --mode masterless
	assert_line "export KV_ADDR=$KV_ADDR"
	numbers 100 | kv-set --bulk
	repaired 100
	kv-cluster stop
	run -0 kv-serve --survivor -d cluster_data/n3
	kv-cluster up n3
	kv-set k v
	for node in n1 n2; do
		kv-cluster up $node
		run -0 kv-cluster repair $node
		assert_output "$node repaired"
	done
	repaired 101
}

@test "a stopped cluster goes on at another address" {
	start_local_cluster --mode masterless
	kv-set k v
	kv-cluster stop
	kv-serve --survivor -d cluster_data/n1
	run -0 kv-serve -b -d cluster_data/n1 --mode masterless --node n1 \
		--join --secret-file cluster_data/secret --port $((port + 5))
	[ "$(kv-get -a "127.0.0.1:$((port + 5))" k)" = v ]
	run -0 kv-serve -b -d cluster_data/n4 --mode masterless --node n4 --join \
		--secret-file cluster_data/secret --port $((port + 6))
	run -0 kv-cluster add "n4=127.0.0.1:$((port + 6))" \
		-a "127.0.0.1:$((port + 5))"
	[ "$(kv-get -a "127.0.0.1:$((port + 6))" k)" = v ]
}

@test "a process whose directory was emptied is named, and how to end it" {
	start_local_cluster --mode masterless
	pid=$(cat cluster_data/n2/kv-serve.pid)
	mkdir cluster_data/left # for clean_up
	mv cluster_data/n2/kv-serve.pid cluster_data/left/
	find cluster_data/n2 -mindepth 1 -delete
	run -0 kv-cluster status
	assert_line --regexp "^n2: process $pid is listening on .*stop it with 'kill $pid'"
	run -1 kv-cluster stop
	assert_line --partial "node 'n2' is still running"
	assert_line --partial "stop it with 'kill $pid'"
}

# bats test_tags=quick
@test "a directory keeps to the mode that it was made with" {
	start_local_cluster --mode masterless
	kv-cluster stop
	run -2 kv-cluster start --mode raft
	assert_output --partial 'was created with --mode masterless'
	run -65 kv-serve -d cluster_data/n1 --mode raft --node n1 \
		--cluster cluster_data/cluster --secret-file cluster_data/secret
	assert_output --partial 'serve it with --mode masterless'
	run -65 kv-serve -d cluster_data/n1 --port 0
	assert_output --partial 'serve it with --mode masterless'
	kv-set -d alone k v
	run -65 kv-serve -d alone --mode masterless --node n1 \
		--cluster cluster_data/cluster --secret-file cluster_data/secret
	assert_output --partial 'is a solo store'
}

@test "a node with newer writes is repaired only with an empty directory" {
	start_local_cluster --mode masterless
	kv-set a old
	kv-set b old
	repaired 2
	kv-cluster stop
	cp -a cluster_data/n1 copy
	kv-cluster start
	printf 'a\tnew\nc\tnew\nd\tnew\n' | kv-set --bulk
	kv-del b
	repaired 3
	kv-cluster stop
	rm -r cluster_data/n1
	mv copy cluster_data/n1
	kv-serve --survivor --force -d cluster_data/n1
	kv-cluster up n1
	for node in n2 n3; do
		kv-cluster up $node
		run ! kv-cluster repair $node
		kv-cluster down $node
		mv cluster_data/$node $node
		kv-cluster up $node
		kv-cluster repair $node
	done
	assert_equal "$(dump)" $'a\told\nb\told'
	repaired 2
}

@test "a damaged value is healed in its place, and counted" {
	start_local_cluster --mode masterless
	kv-set k precious
	repaired 1
	eventually grep -q precious cluster_data/n2/*.log
	flip_text cluster_data/n2 precious
	[ "$(kv-get -a "$(kv_address n2)" k)" = precious ]
	[ "$(KV_ADDR=$(kv_address n2) server_info healed_items)" -ge 1 ]
	kv-cluster stop
	run -0 kv-serve --check -d cluster_data/n2
	flip_text cluster_data/n2/members 127.0.0.1
	run -65 kv-serve --check -d cluster_data/n2
	assert_output --partial 'in members/: '
}

@test "a value that no node has whole keeps no other out of a scan" {
	start_local_cluster --mode masterless
	printf 'a\t1\nk\tprecious\nz\t2\n' | kv-set --bulk
	repaired 3
	for node in n1 n2 n3; do
		eventually grep -q precious cluster_data/$node/*.log
		kv-cluster down $node --pause
	done
	for node in n1 n2 n3; do
		flip_text cluster_data/$node precious
		kv-cluster up $node
	done
	run -65 --separate-stderr kv-get --prefix ''
	assert_output $'a\t1\nz\t2'
	[[ $stderr == *"'k'"* ]]
	[ "$(kv-get --count)" -eq 3 ]
	run -65 kv-cluster repair n1
	assert_output --partial 'overwrite or delete those keys first'
	eventually grep -q "the value of 'k' is damaged" cluster_data/n2/kv-serve.log
	kv-del --prefix k
	assert_equal "$(dump)" $'a\t1\nz\t2'
	kv-cluster repair n1
}

@test "a large batch with a lost value does not hold up the nodes that have it" {
	start_local_cluster --mode masterless
	kv-cluster down n3
	{ printf 'a\tprecious\n'; numbers 30000; } | kv-set --bulk
	kv-set z 1
	for node in n1 n2; do
		kv-cluster down $node
		flip_text cluster_data/$node precious
	done
	kv-cluster start
	kv_await '.nodes[2].keys == 1'
	kv-set a again
	repaired 30002
}

@test "an EXEC that is refused does not end the transaction behind it" {
	start_local_cluster --mode masterless
	run -0 nc -N 127.0.0.1 "$port" < <(printf '%s\r\n' \
		multi 'get a' 'set a 2' exec multi 'set f 1' 'set g 1' exec)
	assert_line --index 3 --partial 'use a Raft cluster (--mode raft)'
	assert_equal "$(dump)" $'f\t1\ng\t1'
}

@test "hundreds of pipelined stale reads that wait for the disk are all answered" {
	start_local_cluster --mode masterless
	run -0 /usr/bin/python3 - "$port" <<-'END'
		import socket, sys
		def connect():
		    return socket.create_connection(('127.0.0.1', sys.argv[1]), 60)
		writer, reader = connect(), connect()
		written, read = writer.makefile(), reader.makefile()
		for _ in range(100):
		    writer.sendall(b'{"op":"set","key":"k","value":"1"}\n')
		    reader.sendall(b'{"op":"get","key":"k","stale":true}\n' * 300)
		    assert all('"ok":true' in read.readline() for _ in range(300))
		    written.readline()
	END
}

@test "pipelined requests for one key keep their order, while others overlap" {
	start_local_cluster --mode masterless
	run -0 /usr/bin/python3 - "$port" <<-'END'
		import random, socket, sys
		random.seed(1)
		client = socket.create_connection(('127.0.0.1', sys.argv[1]), 60)
		model, sent, expected = {}, '', ''
		for n in range(1000, 1600):
		    key, kind = random.randrange(20), random.choice('SSGGD')
		    if kind == 'S':
		        sent += f'SET {key} {n}\r\n'
		        expected += '+OK\r\n'
		        model[key] = n
		    elif kind == 'G':
		        sent += f'GET {key}\r\n'
		        expected += f'$4\r\n{model[key]}\r\n' if key in model else '$-1\r\n'
		    else:
		        sent += f'DEL {key}\r\n'
		        expected += ':%d\r\n' % bool(model.pop(key, 0))
		client.sendall(sent.encode())
		client.shutdown(socket.SHUT_WR)
		assert client.makefile('rb').read().decode() == expected
	END
}

@test "a disconnect leaves no gap in a pipeline" {
	start_local_cluster --mode masterless --option --allow-local
	/usr/bin/python3 - "$port" <<-'END'
		import socket, sys
		client = socket.create_connection(('127.0.0.1', sys.argv[1]), 60)
		client.sendall(b''.join(b'SET k %d\r\n' % n for n in range(20)) + b'SET last 1\r\n')
		client.close()
	END
	has_all() { [ "$(redis-cli -p "$port" mget k last | xargs)" = '19 1' ]; }
	eventually has_all
}
