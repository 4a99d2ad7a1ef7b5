#!/usr/bin/env bats
# Several programs on one plain directory. t/unit/store/sharing_test.c has the
# races between a reader and a writer.
# shellcheck disable=SC2016 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/sharing
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held input
	export KV_DIR=s
	kv-set colour blue
}

# ---- readers and writers ----

# bats test_tags=full
@test "a server that starts waits for a writer longer than a client with -t 2" {
	begin_import
	kv-serve -b -d s --port none 2>said 3>&- &
	starting=$!
	run -75 kv-set -t 2 other 1
	end_import
	ended 0 "$starting"
	servers+=("$(head -n 1 s/lock)")
	assert_equal "$(kv-get -a unix:s/kv.sock colour)" blue
}

# bats test_tags=quick
@test "every reader works while a writer has the store open" {
	begin_import
	run -75 kv-set -t 0.1 other 1
	assert_output --partial 'which is writing to it'
	kv-queue list row | grep row
	assert_equal "$(kv-get colour)" blue
	assert_equal "$(kv-search blue)" colour
	assert_equal "$(kv-get --keys --prefix '' | xargs)" 'colour row'
	kv-ls | grep row
	kv-stat
	kv-watch --once | grep row
	kv-get --dump | kv-set -d copy --bulk
	kv-backup archive
	end_import
	kv-backup archive
	kv-backup --dump archive | kv-set -d restored --bulk
	assert_equal "$(dump -d restored)" "$(dump)"
}

@test "a writing libkv handle keeps writers out, and their error says what to do" {
	cat >holder.c <<-'EOT'
		#include <kv.h>
		#include <stdlib.h>
		int main(void)
		{
			kv *db;
			if (kv_open(&db, NULL) != 0)
				return 1;
			(void)!system("echo $PPID; kv-set -t 0.1 colour red; echo $?");
			kv_close(db);
			return 0;
		}
	EOT
	sed -n 's/^Libs: -L[^ ]* -lkv//p' "$source_dir/cmd/install/kv.pc.in" >libs
	! grep -q __asan_init "$BUILD/libkv.a" || echo -fsanitize=address,undefined >>libs
	# shellcheck disable=SC2046,SC2086 # several words each
	${CC:-gcc} -I"$source_dir/common" holder.c "$BUILD/libkv.a" $(cat libs) -o holder
	run -0 ./holder
	assert_line --index 2 75
	assert_line --index 1 --regexp "process ${lines[0]}, .*libkv handle.*kv-serve"
}

# bats test_tags=quick
@test "flock on the directory keeps readers out" {
	run -75 flock s kv-get -t 0.1 colour
	assert_output --partial 'find it with lslocks'
}

# bats test_tags=quick
@test "a reader refuses hard links to a store that is being written" {
	begin_import
	cp -al s copy
	run -69 kv-get -d copy colour
	end_import
}

@test "a user who may only read does so beside an on-demand server" {
	need_other_users
	chmod -R a+rX s
	hold true
	kv-set colour green
	assert_equal "$(as 7001 kv-get colour)" green
	assert_equal "$(as 7001 kv-search green)" colour
	assert_equal "$(as 7001 kv-lock --list | cut -f 1)" a
	as 7001 kv-queue list colour | grep colour
	run -75 as 7001 kv-set -t 0.1 colour red
	assert_output --partial 'no permission'
	release
}

@test "writers get the directory in order of arrival" {
	begin_import
	for i in 1 2 3 4 5; do
		kv-set -t 60 --append order $i >/dev/null 3>&- &
		pids+=($!)
		eventually has_ticket $!
	done
	end_import
	ended 0 "${pids[@]}"
	assert_equal "$(kv-get order)" 12345
}

@test "a writer that is stopped while it waits holds nobody up" {
	begin_import
	kv-set -t 60 stopped 1 3>&- &
	stopped=$!
	eventually has_ticket $stopped
	kill -STOP $stopped
	end_import
	timeout 50 kv-set -t 60 other 1
	kill -CONT $stopped
	ended 0 $stopped
}

@test "an import in chunks lets other writers in, whether it is busy or idle" {
	yes $'key\t1' 3>&- | kv-set --bulk --chunk 10 3>&- &
	servers+=($!)
	eventually kv-get key
	kv-set -t 60 other 1
	kill $!
	kv-set -d idle --bulk --chunk 1000 <input 3>&- &
	exec 8>input
	numbers 10001 >&8
	eventually kv-get -d idle key10000
	kv-set -d idle -t 60 other 1
	exec 8>&-
	ended 0 $!
}

@test "kv-lock waits for an import as long as it would for the lock" {
	begin_import
	kv-lock -t 2 a touch ran 3>&- &
	waiter=$!
	servers+=("$waiter")
	run -69 kv-lock -t 0.1 -w 3 a true
	end_import
	ended 0 $waiter
	[ -e ran ]
}

# ---- dead holders ----

@test "a dead worker's backoff passes while no server runs" {
	need_containers
	kv-queue add job: one
	contained kv-queue work --lease 600 job: sh -c 'echo >held; exec sleep 600'
	await_fifo held
	end_container
	kv-set --ttl 1.5 timer 1
	eventually sh -c '! kv-get timer'
	assert_equal "$(kv-queue work -n job: sh -c 'echo $KV_ATTEMPT')" 2
}

@test "a lock is free for the next run when its holder died with the server" {
	need_containers
	contained kv-lock --ttl 600 --hold 600 a sh -c 'echo >held; exec sleep 600'
	await_fifo held
	run -1 kv-lock -n a true
	end_container
	assert_equal "$(kv-lock -n a echo ran)" ran
}

@test "a lock and a job are free when their holder died, but not the server" {
	need_containers
	hold true
	kv-queue add job: one
	contained kv-lock --ttl 600 b kv-queue work --lease 600 --backoff 0 job: \
		sh -c 'echo >held; exec sleep 600'
	await_fifo held
	end_container
	kv-lock -n b true
	assert_equal "$(timeout 60 kv-queue work job: sh -c 'echo $KV_ATTEMPT')" 2
	release
}

@test "a holder in a container keeps its lock from server to server" {
	need_containers
	hold true
	echo 'another boot' >boot_id
	contained sh -c 'mount --bind boot_id /proc/sys/kernel/random/boot_id &&
		kv-lock --ttl 600 b sh -c "echo >held; exec sleep 600"'
	await_fifo held
	kill_owner
	run -1 kv-lock -n b true
	release
	kv-serve --stop -d s
	end_container
	# After a reboot, the directory may have other numbers.
	cp -r s rebooted
	kv-lock -d rebooted -n b true
}

@test "a lock whose holder lives is not free in a copy of the directory" {
	hold true
	kill -STOP "$(owner)"
	cp -r s copy
	kill -CONT "$(owner)"
	run -1 kv-lock -d copy -n a true
	kv-serve --stop -d copy
	release
}

# A holder that has no flag, like those of 0.5.0.
lock_by_protocol() {
	kv-lock other sh -c 'echo "$1" | nc -NU s/kv.sock' sh \
		'{"op":"lock","key":"a","value":"old","ttl":'"$1"'}' | grep '"ok":true'
}

is_free_for_one_server() {
	kv-serve --stop -d s
	kv-lock -n a true
}

@test "short-lived servers do not renew a lease for ever" {
	lock_by_protocol 1
	eventually is_free_for_one_server
}

@test "a holder without a flag keeps its lock for as long as it renews it" {
	kv-set --ttl 8 timer 1
	while kv-get timer; do
		lock_by_protocol 5
		run -1 is_free_for_one_server
	done
}

@test "a holder keeps its lock while an import keeps the next server out" {
	kv-set --ttl 8 timer 1
	hold true --ttl 5
	kill -STOP "$holder"
	kill_owner
	begin_import
	kill -CONT "$holder"
	eventually sh -c '! kv-get timer'
	end_import
	run -1 kv-lock -n a true
	release
}

# ---- the end of an on-demand server ----

@test "no write fails or is applied twice while servers are killed" {
	kv-queue work --wait job: true 3>&- &
	worker=$!
	servers+=("$worker")
	for i in 1 2 3; do
		sh -ec 'until [ -e enough ]; do
			kv-set -t 60 --add 1 n
			kv-lock -t 60 -n "$1" kv-get -t 60 n >/dev/null
		done' sh "lock$i" >>sums 3>&- &
		pids+=($!)
	done
	for signal in KILL TERM KILL KILL KILL KILL KILL KILL; do
		eventually has_more_lines sums "$(wc -l <sums)"
		eventually signal_server $signal
	done
	touch enough
	ended 0 "${pids[@]}"
	assert_equal "$(sort -n sums)" "$(seq "$(kv-get n)")"
	kill -0 $worker
}

# Takes the server's place, passes one request on, and kills the server once it
# has replied. The server would exit if it saw that its socket is gone.
lose_next_reply() {
	servers+=("$(owner)")
	kill -STOP "$(owner)"
	mv s/kv.sock server.sock
	/usr/bin/python3 -IS - "$(owner)" <<-'END' 3>&- &
		import os, signal, socket, sys
		listener, server = socket.socket(socket.AF_UNIX), socket.socket(socket.AF_UNIX)
		listener.bind("s/kv.sock")
		listener.listen()
		print(file=open("held", "w"), flush=True)
		client = listener.accept()[0]
		os.rename("server.sock", "s/kv.sock")
		os.kill(int(sys.argv[1]), signal.SIGCONT)
		server.connect("s/kv.sock")
		server.sendall(client.makefile("rb").readline())
		open("reply", "wb").write(server.makefile("rb").readline())
		os.kill(int(sys.argv[1]), signal.SIGKILL)
	END
	servers+=($!)
	await_fifo held
}

@test "a write that the server applied is not applied again on the directory" {
	lock_by_protocol 600
	lose_next_reply
	run -0 kv-set -t 60 --add 1 n
	assert_output 1
	grep '"ok":true' reply
	assert_equal "$(kv-get n)" 1
}

@test "a write whose retry fails has an unknown outcome" {
	hold true
	pid=$(owner)
	kill -STOP "$pid"
	kv-set -t 60 --add 1 n 2>error 3>&- &
	writer=$!
	eventually awaits_reply $writer
	mv s away
	kill -KILL "$pid"
	ended 75 $writer
	grep 'may or may not have been applied' error
	mv away s
	release
}

@test "a scan outlives its server, and keeps its snapshot under the next" {
	seq -f $'row:%0200g\tvalue' 20000 | kv-set --bulk
	hold true
	mkfifo rows
	kv-get --prefix row: >rows 3>&- &
	reader=$!
	exec 8<rows
	read -r _ <&8
	kill_owner
	release
	start_server
	kv-del -d s --prefix row:
	assert_equal "$(wc -l <&8)" 19999
	ended 0 $reader
}

@test "the limits of the server's first client fail nobody else" {
	for limit in fsize=2000000:unlimited fsize=2000000 nofile=64; do
		prlimit --$limit kv-lock --ttl 600 a sh -c 'echo >held; read -r _ <go' 3>&- &
		holder=$!
		await_fifo held
		head -c 5000000 /dev/zero | kv-set photo -
		run ! grep -Eq '(size +2000000|files +64) ' "/proc/$(owner)/limits"
		run -1 kv-lock -n a true
		release
		kv-serve --stop -d s
		rm -r s
	done
}

@test "a client with a higher limit than the server's gets its own" {
	prlimit --fsize=2000000 kv-lock --ttl 600 a sh -c 'echo >held; read -r _ <go' 3>&- &
	holder=$!
	await_fifo held
	head -c 5000000 /dev/zero | prlimit --fsize=2000000000 kv-set photo -
	release
}

@test "reads go past a frozen server, and kv-stat reports it" {
	hold true
	servers+=("$(owner)")
	kill -STOP "$(owner)"
	assert_equal "$(kv-get -t 0.2 colour)" blue
	assert_equal "$(kv-search -t 0.2 blue)" colour
	run ! kv-stat -t 0.2
	kill -CONT "$(owner)"
	release
}

@test "a write that is too large for the server goes to the directory" {
	hold true
	for i in {1..9}; do
		printf '%d\t%060000000d\n' "$i" 0
	done | kv-set -t 60 --bulk
	assert_equal "$(kv-get --count)" 10
	run -1 kv-lock -n a true
	release
}

@test "another user's stale socket in a sticky directory is no obstacle" {
	need_other_users
	mkdir -m 1777 shared
	umask 0
	as 7001 kv-lock -d shared a true
	kv-serve --stop -d shared
	as 7001 /usr/bin/python3 -c 'import socket
socket.socket(socket.AF_UNIX).bind("shared/kv.sock")'
	as 7002 kv-lock -d shared a sh -c 'echo >held; read -r _ <go' 3>&- &
	holder=$!
	await_fifo held
	run -1 as 7001 kv-lock -d shared -n a true
	release
}

# ---- clients that come before their cluster ----

@test "a worker and a watcher move to the cluster that starts after them" {
	need_attributes
	export KV_DIR=cluster
	kv-queue work -t 60 --wait job: cat >worked 3>&- &
	servers+=($!)
	kv-watch -t 60 >changes 3>&- &
	servers+=($!)
	eventually grep -q reset changes
	run -0 kv-cluster start --port 0
	assert_output --partial 'discarding the solo store'
	kv-queue add job: hello
	eventually grep -q hello worked
	# The job may be gone before the watcher lists the new store.
	kv-set greeting welcome
	eventually grep -q welcome changes
}

@test "a holder is told when a cluster discards its store" {
	need_attributes
	export KV_DIR=cluster
	hold true 2>error
	kv-cluster start --port 0 --nodes 1
	ended 75 "$holder"
	grep "the lock 'a' was lost" error
}

@test "kv-cluster start leaves a store with keys alone" {
	kv-lock -d cluster a kv-set -d cluster x 1
	run -2 kv-cluster start -d cluster --port 0
	kv-get -d cluster x
}

clean_up() {
	touch enough
	[ ! -e cluster/nodes ] || kv-cluster stop -d cluster
}

# ---- kv-lock in place of flock ----

@test "kv-lock takes -c and --nonblock" {
	SHELL=/bin/bash run -3 kv-lock a -c 'echo ${BASH_VERSION:+bash} $KV_LOCK; exit 3'
	assert_output 'bash a'
	run -1 env -u SHELL kv-lock a -c 'kv-lock --nonblock a true'
	run -4 kv-lock a --command 'exit 4'
	run -2 kv-lock a -c
	run -2 kv-lock a -c echo two words
}

@test "kv-lock leaves the command's store alone" {
	run -0 kv-lock -d locks a kv-get colour
	assert_output blue
	run -0 kv-lock -d locks --keep-env a -c 'cd / && kv-get colour'
	assert_output blue
	run -0 kv-lock -d "$PWD/s/" a kv-get colour
	assert_output blue
}

@test "a relative KV_DIR survives the command's cd" {
	assert_equal "$(kv-lock a -c 'cd / && kv-get colour')" blue
}

# bats test_tags=quick
@test "the first errors say how to name a store and how to create it" {
	run -69 kv-get -d new colour
	assert_output --partial "create it with a write, such as 'kv-set"
	need_own_network
	KV_DIR='' run -69 unshare "$own_network" kv-get colour
	assert_output --partial 'export KV_DIR='
}

@test "a directory that cannot be created is refused with the reason" {
	touch file
	run -74 kv-set -d file/a/s --create
	assert_output --partial "cannot create 'file/a': Not a directory"
	run -69 kv-lock -d file/s -t 600 a true
	assert_output --regexp "cannot create '.*file/s': Not a directory$"
	KV_DIR=new/s KV_ADDR=unix:none run -2 kv-set --create
	[ ! -e new ]
	run -74 kv-set -d "$(printf './%.0s' {1..2100})s" --create
}

@test "root's restore leaves an archive to its owner, and gives no stranger data" {
	need_other_users
	install -d -o 7001 -g 7001 own
	cd own
	as 7001 kv-set -d s a good
	as 7001 kv-backup -d s archive
	as 7001 kv-set -d s a bad
	kv-backup -d s --restore archive
	assert_equal "$(find archive -type f ! -user 7001)" ''
	as 7001 kv-backup -d s archive
	as 7001 kv-backup --verify archive

	install -d -o 7002 roots
	kv-backup -d s roots
	as 7002 touch roots/000000000002.changes
	kv-backup -d s roots
	as 7002 touch roots/000000000004.changes
	kv-set -d s b 1
	kv-backup -d s --restore --at file:3 roots
	assert_equal "$(find roots -name '0*' -user 7002 ! -empty)" ''
}
