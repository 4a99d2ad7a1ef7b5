#!/usr/bin/env bats
# A program that only reads a plain directory has a snapshot, whether or not an
# on-demand server runs. It uses nothing newer, and stops no writer.
# shellcheck disable=SC2016,SC2154 # for the shells that it starts; the helper
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/sharing
	load ../support/pause
	cd "$BATS_TEST_TMPDIR" || exit
	mkfifo go held pipe
	export KV_DIR=s
	kv-set colour blue
}

clean_up() {
	[ ! -e c/nodes ] || kv-cluster stop -d c
}

# orders N STATUS
orders() {
	seq -f "order:%g	{\"city\":\"York\",\"status\":\"$2\"}" "$1"
}

# ---- nothing newer than the snapshot ----

@test "a backup does not claim the seconds in which it ran" {
	pause_at archive/000000000001.base.tmp kv-backup archive
	write_during_pause
	run ! kv-backup --dump --at "@$written" archive
	kv-backup archive
	kv-backup --dump --at "@$written" archive | grep '"value":"green"'
}

@test "nor does a base from a follower that is cut off after the barrier" {
	kv-cluster start -d c --port 0 3>&-
	kv-set -d c -t 60 colour blue
	read -r node address < <(kv-cluster status -d c --json |
		jq -ern 'first(input.nodes[] | select(.role == "follower")) |
			"\(.node) \(.address)"')
	kv-search -a "$address" -t 60 blue
	pause -e inject=connect:signal=STOP:when=2 kv-backup -a "$address" -t 60 archive
	kv-cluster partition -d c "$node/$(printf 'n%d\n' 1 2 3 | grep -vx "$node" | paste -sd ,)"
	write_during_pause -d c -t 60
	kv-cluster heal -d c
	kv-backup -d c -t 60 archive
	kv-backup --dump --at "@$written" archive | grep '"value":"green"'
}

@test "a search ignores an index that a later one has saved" {
	orders 30000 open | kv-set --bulk --chunk 20000
	pause_at kv.search kv-search --count york
	orders 10000 paid | kv-set --bulk
	assert_equal "$(kv-search --count york)" 30000
	resume
	assert_equal "$(cat paused)" 30000
}

@test "a key that was renewed does not expire in an older snapshot" {
	kv-set --ttl 15 session york
	expired=$((EPOCHSECONDS + 15))
	pause_at kv.search kv-search york
	kv-set --ttl 600 session york
	eventually has_passed $expired
	resume
	assert_equal "$(cat paused)" session
}

# bats test_tags=quick
@test "kv-stat and --check count no expired key" {
	kv-set --ttl 0.001 gone x
	eventually sh -c '! kv-get gone'
	kv-stat --json | grep '"keys":1,'
	kv-serve --check | grep -x 'live 1'
}

# ---- beside an on-demand server ----

# bats test_tags=quick
@test "readers do not wait for an on-demand server" {
	hold true
	servers+=("$(owner)")
	kv-set size 7
	kill -STOP "$(owner)"
	assert_equal "$(timeout 50 kv-get -t 60 --prefix s -n 1)" $'size\t7'
	assert_equal "$(timeout 50 kv-search -t 60 blue)" colour
	timeout 50 kv-ls -t 60 | grep size
	timeout 50 kv-backup -t 60 archive
	kv-serve --check | grep -x 'live 2'
	kill -CONT "$(owner)"
	release
}

@test "kv-stat counts a reader's search index beside an on-demand server" {
	orders 30000 new | kv-set --bulk
	hold true
	before=$(kv-stat --json | jq -en 'input.nodes[0].disk_bytes')
	kv-search -c York
	kv-stat --json | jq -en "input.nodes[0].disk_bytes >= $before + $(cat s/search.0* | wc -c)"
	release
}

@test "a reader that lacks memory asks the on-demand server" {
	prlimit --data=12000000 kv-get colour || skip 'a sanitizer needs more memory'
	seq -f 'key:%.0f	v' 900000 | kv-set --bulk --chunk 100000
	run -0 prlimit --data=12000000 kv-get --prefix key: -r -n 1
	assert_output $'key:99999\tv'
	run -74 prlimit --data=12000000 kv-search blue
	hold true
	run -0 prlimit --data=12000000 kv-search blue
	assert_output --partial colour
	release
}

is_stopped() { ! grep -qv '^[0-9]* ([^)]*) T' "/proc/$1/task/"*/stat; }

# A running server would notice, and replace the file by a copy of the open one.
check_without() {
	kill -STOP "$(owner)"
	eventually is_stopped "$(owner)"
	mv "$1" aside
	run kv-serve --check
	mv aside "$1"
	kill -CONT "$(owner)"
	assert_failure 65
	assert_output --partial 'is missing the file'
}

@test "--check finds a missing segment beside any server" {
	for i in 1 2 3; do head -c 900000 /dev/urandom | kv-set "report$i" -; done
	segments=(s/*.log)
	hold true
	check_without "${segments[0]}"
	release
	kv-serve -b --port 0 3>&-
	servers+=("$(owner)")
	kv-serve --check
	check_without "${segments[0]}"
}

# bats test_tags=quick
@test "damage beside a server is named by --check, and a reader asks the server" {
	hold true
	flip s/0000000000000001.log 20
	assert_equal "$(kv-get colour)" blue
	release
	flip s/0000000000000001.log 20
	store=s start_server
	kill -STOP "$server"
	for file in 0000000000000001.log kv.format; do
		flip "s/$file" 20
		run -65 kv-serve --check -d s
		assert_output --partial "$file"
	done
	kill -CONT "$server"
}

@test "a backup under a lock leaves no gap, whoever writes next" {
	head -c 200000 /dev/urandom >report
	for writer in env 'kv-lock a'; do
		kv-lock nightly kv-backup archive
		kv-serve --stop
		kv-set price "$writer"
		$writer sh -ec 'for _ in $(seq 40); do kv-set report - <report; done'
		kv-set price mistake
	done
	run -0 kv-lock nightly kv-backup archive
	assert_output ''
	assert_equal "$(kv-backup --log price archive | cut -f 4 | grep . | xargs)" \
		'env mistake kv-lock a mistake'
}

# on_view COMMAND... - runs it with s mounted read-only on view.
on_view() {
	unshare -m sh -c 'mount --bind -o ro s view && KV_DIR=view exec "$@"' sh "$@"
}

# bats test_tags=quick
@test "a reader on a read-only mount has an on-demand server keep its history" {
	unshare -m true 2>/dev/null || skip 'needs root, to mount'
	mkdir view
	for reader in 'kv-backup archive' 'kv-watch --once'; do
		hold true
		kill -STOP "$(owner)"
		# shellcheck disable=SC2086 # several words
		on_view $reader -t 600
		kill -CONT "$(owner)"
		# shellcheck disable=SC2086
		on_view $reader
		eventually test -e s/followed.0000000000000000
		release
		kv-serve --stop
		rm s/followed.*
	done
}

@test "without a server, it starts none" {
	unshare -m true 2>/dev/null || skip 'needs root, to mount'
	mkdir view
	run -0 on_view kv-watch --once colour
	assert_output --partial $'set\tcolour\tblue'
	[ ! -e s/kv.sock ]
}

@test "it gets all data although that server does not answer" {
	unshare -m true 2>/dev/null || skip 'needs root, to mount'
	mkdir view
	hold true
	servers+=("$(owner)")
	kill -STOP "$(owner)"
	run -0 on_view timeout 60 kv-watch -t 600 --once colour
	assert_output --partial $'set\tcolour\tblue'
	run -0 on_view timeout 60 kv-backup -t 600 archive
	assert_output ''
	kill -CONT "$(owner)"
	kv-backup --dump archive | grep '"value":"blue"'
	release
}

@test "a read-only mount refuses writes beside an on-demand server" {
	unshare -m true 2>/dev/null || skip 'needs root, to mount'
	mkdir view
	hold true
	run -77 unshare -m sh -c 'mount --bind -o ro s view &&
		kv-get -d view colour && kv-set -d view colour red'
	assert_output --regexp '^blue.*Read-only'
	assert_equal "$(kv-get colour)" blue
	release
}

@test "a user who may only read sees dead holders as gone, and others not" {
	need_other_users
	need_containers
	kv-queue add job: one
	chmod -R a+rX s
	contained kv-lock --ttl 600 b kv-queue work --lease 600 --backoff 0 job: \
		sh -c 'echo >held; exec sleep 600'
	await_fifo held
	as 7001 kv-lock --list b
	assert_equal "$(as 7001 kv-queue list job: | cut -f 2)" running
	end_container
	run -1 as 7001 kv-lock --list
	run -1 as 7001 kv-lock --list --json b
	assert_equal "$(as 7001 kv-queue list job: | cut -f 2)" ready
}

# ---- writers go on ----

@test "a dump into a pipe needs no temporary file, and stops no writer" {
	numbers 20000 | kv-set --bulk
	TMPDIR=missing kv-get --keys --prefix '' >pipe 3>&- &
	exec 8<pipe
	read -r _ <&8
	kv-del --force --prefix ''
	assert_equal "$(wc -l <&8)" 20000
	ended 0 $!
}

# Without the lock file it gets no snapshot, and has to lock the directory.
@test "a reader without a snapshot does not wait for its pipe while it locks" {
	numbers 30000 >rows
	kv-set --bulk rows
	sed 's/$/0/' rows >changed
	for reader in kv-ls 'kv-del --dry-run --prefix key' \
		'kv-set --bulk --dry-run changed' 'kv-watch --once --prefix key'; do
		rm s/lock
		$reader >pipe 3>&- &
		exec 8<pipe
		read -r _ <&8
		kv-set colour green
		(($(wc -l <&8) >= 29999))
		reap $! || [ $? = 1 ] # kv-set found differences
	done
}

@test "writers go on while kv-del waits for an answer" {
	kv-set old:1 x
	script -qefc 'kv-del --prefix old:' /dev/null <pipe >asked 3>&- &
	servers+=($!)
	exec 8>pipe
	eventually grep -q y/N asked
	kv-set colour green
	kv-lock -n a true
	echo y >&8
	ended 0 $!
	run -1 kv-get old:1
}

@test "writers go on beside --check" {
	pause_at kv.mark kv-serve --check
	kv-set colour green
	resume
	grep -x sound paused
}

@test "writers go on beside a reader that first found the directory locked" {
	pause -e inject=flock:error=EAGAIN:when=2 \
		-e inject=getdents64:signal=STOP:when=1 kv-get colour
	grep INJECTED trace
	kv-set colour green
	resume
}

@test "under a lock, a key from a pipe shows the write that came before it" {
	# The first keys exceed the pipe, so kv-get has answered some by then.
	run -0 kv-lock a sh -c '{
		yes colour | head -n 100000
		kv-set colour green
		echo colour
	} 2>/dev/null | kv-get - | tail -n 1' 3>&-
	assert_output $'colour\tgreen'
}
