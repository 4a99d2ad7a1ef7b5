#!/usr/bin/env bats
# The server that kv-lock, kv-queue and kv-watch start on a plain directory.
# shellcheck disable=SC2016,SC2030,SC2031 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/sharing
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held
}

await_exit() { flock -w 60 s true; }

# bats test_tags=quick
@test "a lock needs no server or environment, and leaves no process or log" {
	run -7 env -i "$(command -v kv-lock)" -d s a /bin/sh -c 'exit 7'
	assert_output ''
	await_exit
	[ ! -e s/kv.sock ]
	[ ! -e s/kv-serve.log ]
	kv-serve --check -d s
}

# bats test_tags=quick
@test "the server keeps none of its client's files" {
	hold true >mine 2>&1 8>mine
	run -0 ls -l "/proc/$(owner)/fd"
	refute_output --partial mine
	assert_equal "$(readlink "/proc/$(owner)/cwd")" /
	notify_fifo go
	ended 0 "$holder"
}

# bats test_tags=quick
@test "a queue works in a directory whose path is too long for a socket" {
	dir=$(printf '%0200d' 0)
	kv-queue add -d "$dir" job: one
	run -0 kv-queue work -d "$dir" job: cat
	assert_output one
}

# bats test_tags=quick
@test "commands that only read create no directory" {
	run -69 kv-lock -t 0.1 -d typo --list
	run -69 kv-queue list -t 0.1 -d typo job:
	run -69 kv-watch --once -d typo
	[ ! -e typo ]
}

# bats test_tags=quick
@test "a directory of a node, a front end or other files is not served" {
	for file in kv.raft kv.rados secret notes.txt; do
		mkdir "with-$file"
		touch "with-$file/$file"
		run -69 kv-lock -t 0.1 -d "with-$file" a true
		assert_equal "$(ls "with-$file")" $file
	done
	assert_output --partial 'contains other files'
}

# bats test_tags=quick
@test "a holder keeps its lock and writes fenced when the server is killed" {
	hold 'kv-set --fenced x 1' --ttl 600
	kill -KILL "$(owner)"
	await_exit
	run -1 kv-lock -d s -n a true
	kill -KILL "$(owner)"
	await_exit
	notify_fifo go
	ended 0 "$holder"
	kv-lock -d s -n a kv-get x
}

@test "the lease of a dead holder ends although no client stays" {
	hold true --ttl 2
	kv-lock -d s --list
	kill -STOP "$(owner)"
	cp -r s copy
	kill -CONT "$(owner)"
	notify_fifo go
	reap "$holder" || true
	run -0 kv-lock -d copy --list
	flock -w 60 copy true
	kv-lock -d copy -n a true
}

@test "clients carry on when an explicit server takes over, and when it ends" {
	hold true --ttl 600
	kv-watch -d s -t 60 --after 0 -n 2 >changes 3>&- &
	watcher=$!
	kv-set -d s x 1
	eventually grep -q x changes
	start_server
	assert_equal "$(owner)" "$server"
	run -1 kv-lock -n a true
	notify_fifo go
	ended 0 "$holder"
	stop_server
	kv-set -d s y 2
	ended 0 $watcher
	grep -q y changes
}

# bats test_tags=quick
@test "a client that began with an explicit server starts no other" {
	start_server
	kv-watch -d s -t 1 >changes 3>&- &
	watcher=$!
	eventually test -s changes
	stop_server
	ended 69 $watcher
}

@test "a store can be salvaged, stopped and removed right after a lock" {
	kv-lock -d s a kv-set x 1
	kv-serve --salvage -d s --to new
	kv-lock -d s a true
	kv-serve --stop -d s
	flock -n s true
	kv-lock -d s a true
	rm -r s
	run -1 kv-lock -d s a kv-get x
}

@test "a client in the backlog is served although the server is leaving" {
	hold true --ttl 600
	pid=$(owner)
	kill -STOP "$pid"
	kill -TERM "$pid"
	kv-set -d s -t 60 x 1 3>&- &
	writer=$!
	eventually sh -c "ls -l /proc/$writer/fd | grep -q socket"
	kill -CONT "$pid"
	notify_fifo go
	ended 0 $writer "$holder"
}

@test "fifty commands never overlap, although the server is killed" {
	for i in {1..50}; do
		kv-lock -d s -t 60 a sh -c 'mkdir inside || exit
			[ $(($1 % 10)) != 0 ] || kill -KILL "$(head -n 1 s/lock)"
			echo >>ran; rmdir inside' sh "$i" 3>&- &
		pids+=($!)
	done
	ended 0 "${pids[@]}"
	assert_equal "$(wc -l <ran)" 50
}

@test "a search index with other options is left alone until a search" {
	start_server --search a:
	seq 60000 | sed 's/.*/a:&\tthe dog ran far away from house &/' | kv-set --bulk
	kv-search dog >/dev/null
	stop_server
	cksum s/search.* >before
	kv-lock -d s a true
	await_exit
	cksum s/search.* | cmp - before
	run -0 kv-lock -d s a kv-search 4711
	assert_output a:4711
}

@test "a hold or delay that ended while no server ran refuses nobody" {
	kv-lock -d s --hold 1 a true
	kv-serve --stop -d s
	kv-queue add -d s --delay 1 job: one
	kv-set -d s --ttl 2 timer 1
	eventually sh -c '! kv-get -d s timer'
	cp -r s copy
	kv-lock -d s -n a true
	run -0 kv-queue work -d copy -n job: cat
	assert_output one
}

@test "a watcher may start before the first writer" {
	kv-watch -d s -t 60 --after 0 -n 1 >changes 3>&- &
	watcher=$!
	eventually test -S s/kv.sock
	kv-set -d s x 1
	ended 0 $watcher
	grep -q x changes
}

remembered_history() {
	python3 -c 'import os; print(os.getxattr("s", "user.kv.history").decode())'
}

@test "a directory remembers the last --history but 0" {
	need_attributes
	for case in --history=123456789:123456789 --threads=1:123456789 \
		--history=0:123456789 --history=5000:5000; do
		start_server "${case%:*}"
		stop_server
		assert_equal "$(remembered_history)" "${case#*:}"
	done
}

# earlier_values WRITER MEGABYTES - writes to the file "count" how many of a key's
# two earlier values are left after so much else was written.
earlier_values() {
	case $1 in
	server) kv-serve -b -d s --port none 2>/dev/null 3>&- ;;
	on-demand) hold true ;;
	esac
	for level in info debug; do kv-set -d s "$1/$2" $level; done
	for _ in $(seq "$2"); do kv-set -d s large - <artifact; done
	kv-set -d s "$1/$2" last
	[ "$1" != on-demand ] || release
	kv-serve -d s --stop
	kv-watch -d s --once --after 0 --key "$1/$2" >changes
	kv-serve -d s --stop
	grep -c 'info\|debug' changes >count || true
}

# bats test_tags=full
@test "every writer keeps as much history as the directory was given" {
	need_attributes
	head -c 1000000 /dev/urandom >artifact
	start_server --history 1G
	stop_server
	for writer in program server on-demand; do
		earlier_values $writer 90
		assert_equal "$writer: $(cat count)" "$writer: 2"
	done
	start_server --history 1M
	stop_server
	earlier_values program 30
	assert_equal "$(cat count)" 0
	[ "$(du -sm s | cut -f 1)" -lt 30 ]
}

# Starts an explicit server, and checks that it is kept waiting while the
# on-demand server serves others.
begin_takeover() {
	local before

	before=$(owner)
	kv-serve -d s --port none 2>log 3>&- &
	explicit=$!
	run -1 kv-get -d s --wait 1 missing
	kv-lock -d s other true
	assert_equal "$(owner)" "$before"
}

end_takeover() {
	eventually grep -qx $explicit s/lock
	notify_fifo go
	ended 0 "$holder"
	eventually grep -q 'listening on' log # until then, SIGTERM kills it
	kill $explicit
	ended 0 $explicit
}

@test "a takeover waits for a request that has begun to arrive" {
	hold true --ttl 600
	mkfifo rest
	python3 -c 'import socket
s = socket.socket(socket.AF_UNIX)
s.connect("s/kv.sock")
s.sendall(b"SET x 1")
print(file=open("held", "w"), flush=True)
s.sendall(open("rest", "rb").read())
assert s.recv(9) == b"+OK\r\n"' 3>&- &
	writer=$!
	await_fifo held
	begin_takeover
	notify_fifo rest
	ended 0 $writer
	end_takeover
	kv-get -d s x
}

@test "a takeover waits for a dump through the socket" {
	seq -f $'%0200g\tvalue' 30000 | kv-set -d s --bulk
	hold true --ttl 600
	mkfifo dump
	kv-get -a unix:s/kv.sock --dump >dump 3>&- &
	reader=$!
	exec 8<dump
	read -r _ <&8
	begin_takeover
	cat <&8 >/dev/null
	ended 0 $reader
	end_takeover
}

@test "a writer outlives the on-demand server that it happened to meet" {
	hold true --ttl 600
	mkfifo changes
	kv-set -d source x 1
	kv-set -d s --bulk --format=changes <changes 3>&- &
	writer=$!
	exec 8>changes
	kv-watch -d source --once --json --state position >&8
	eventually kv-get -d s x
	notify_fifo go
	ended 0 "$holder"
	kv-serve --stop -d s
	kv-set -d source y 2
	kv-watch -d source --once --json --state position >&8
	exec 8>&-
	ended 0 $writer
	kv-get -d s y
}

@test "a new client prefers the explicit server that is taking over" {
	hold true --ttl 600
	pid=$(owner)
	kill -STOP "$pid"
	kv-serve -d s --port none 2>log 3>&- &
	explicit=$!
	run eventually sh -c 'kv-lock -d s -t 0.1 --list 2>&1 | grep "is starting"'
	kill -CONT "$pid"
	assert_success
	end_takeover
}

@test "an explicit server that cannot start leaves no directory" {
	run ! kv-serve -d s --port none --users missing
	[ ! -e s ]
}

@test "a new node starts although a lock came first" {
	need_attributes
	load ../support/cluster
	for mode in raft masterless; do
		plan_cluster 1
		kv-lock -d n1 a true
		start_node n1 --mode $mode
		grep -q 'discarding the solo store' n1.log
		kv-set -d n1 x 1
		kv-serve --stop -d n1
		rm -r n1 n1.log
	done
}

@test "a watcher that came before a new node gets its changes" {
	need_attributes
	load ../support/cluster
	plan_cluster 1
	kv-watch -d n1 -t 60 -n 1 >changes 3>&- &
	watcher=$!
	eventually grep -q reset changes
	start_node n1
	kv-set -d n1 x 1
	ended 0 $watcher
	grep -q $'set\tx\t1' changes
}

@test "a node does not discard a store that is in use" {
	need_attributes
	load ../support/cluster
	plan_cluster 1
	for dir in key database old watched served; do
		kv-lock -d $dir a true
	done
	kv-set -d key x 1
	redis_line='SELECT 3\r\nSADD x 1\r\n'
	kv-lock -d database a sh -c "printf '$redis_line' | nc -NU database/kv.sock"
	set_attribute old user.kv.created 1
	kv-lock -d watched a kv-watch --once
	store=served start_server
	stop_server
	for dir in key database old watched served; do
		run ! spawn_node n1 -d $dir --members "${members:?}" --secret-file secret
		assert_regex "$(cat n1.log)" "'$dir' is a solo store"
	done
	kv-get -d key x
}

@test "a node replaces a solo store that was never written to" {
	load ../support/cluster
	for mode in raft masterless; do
		plan_cluster 1
		store=n1 start_server
		kv-stat -d n1
		run ! spawn_node n1 --members "${members:?}" --secret-file secret
		kv-serve --stop -d n1
		start_node n1 --mode $mode
		kv-set -d n1 x 1
		kv-serve --stop -d n1
		rm -r n1
	done
}
