# follow.bats - kv-watch on one server.
# bats file_tags=full,threads

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
}

followers=()

# follow [OPTION...] - starts kv-watch, whose output next_line reads.
follow() {
	rm -f changes
	mkfifo changes
	setpriv --pdeathsig KILL kv-watch "$@" >changes 2>complaint 3>&- &
	follower=$!
	followers+=("$follower")
	exec 8<changes
}

next_line() {
	IFS= read -r -t 60 line <&8 || fail "no line: $(cat complaint)"
}

# expect LINE... - the next lines that come.
expect() {
	local expected

	for expected; do
		next_line
		assert_equal "$line" "$expected"
	done
}

# await_line LINE - reads until it comes.
await_line() {
	line=
	while [ "$line" != "$1" ]; do
		next_line
	done
}

# set_and_check KEY COMMAND... - writes the key, then runs the check.
set_and_check() {
	kv-set "$1" 1 && "${@:2}"
}

clean_up() {
	local pid

	for pid in "${followers[@]}"; do
		kill -KILL "$pid" 2>/dev/null || continue
		wait "$pid" 2>/dev/null || true
	done
}

# bats test_tags=quick
@test "a follower is shown what there is, and then each change" {
	start_server
	kv-set app:a 1
	kv-set other 1
	kv-set app:b blue
	follow --prefix app:
	expect $'3+\treset' $'3+\tset\tapp:a\t1' $'3\tset\tapp:b\tblue'
	kv-set app:b red
	printf '%s\t%s\n' other 2 app:c 1 more 3 app:d 'a\tb' | kv-set --bulk
	printf '{"key":"app:a","delete":true}\n{"key":"app:c","value":"2"}\n' |
		kv-set --bulk --json
	expect $'4\tset\tapp:b\tred' $'5+\tset\tapp:c\t1' \
		$'5\tset\tapp:d\ta\\tb' $'6+\tdel\tapp:a' $'6\tset\tapp:c\t2'
	kv-set other 3
	kv-set --ttl 0.05 app:c 3
	expect $'8\tset\tapp:c\t3' $'9\texpire\tapp:c'
	kv-del --prefix app:
	expect $'10+\tdel\tapp:b' $'10\tdel\tapp:d'
}

# bats test_tags=quick
@test "an empty store is followed, too" {
	start_server
	follow
	expect $'0\treset'
	kv-set a 1
	expect $'1\tset\ta\t1'
}

@test "a follower that begins while others write gets all of it" {
	start_server
	numbers 3000 | kv-set --bulk
	while kv-set last 0; do
		:
	done &
	writer=$!
	for ((i = 0; i < 20; i++)); do
		timeout 60 kv-watch -n 3001 >lines
		[ "$(wc -l <lines)" -eq 3002 ]
	done
	kill "$writer"
	wait "$writer" || true
}

# bats test_tags=quick
@test "it goes on behind a position, or now, and ends after so many changes" {
	start_server
	for i in 1 2 3 4; do
		kv-set k$i $i
	done
	run -0 timeout 60 kv-watch --after 2 -n 2
	assert_output $'3\tset\tk3\t3\n4\tset\tk4\t4'
	follow --after now
	expect $'4\tat'
	kv-set k5 5
	expect $'5\tset\tk5\t5'
	run -0 timeout 60 kv-watch --after 99 -n 1
	assert_line -n 0 $'5+\treset'
	run -2 timeout 60 kv-watch --after yesterday
	assert_output --partial "invalid change stream position 'yesterday'"
}

# bats test_tags=quick
@test "as JSON each change has a cursor, with which one can go on" {
	start_server
	kv-set a 1
	kv-set --ttl 100 b 2
	timeout 60 kv-watch --json -n 2 >changes
	[ "$(jq -r .change changes | xargs)" = 'reset set set' ]
	[ "$(jq -r 'select(.key == "b") | .ttl > 90' changes)" = true ]
	[ "$(grep -c cursor changes)" -eq 1 ]
	cursor=$(jq -r 'select(.cursor).cursor' changes)
	kv-set a 3
	run -0 timeout 60 kv-watch --after "$cursor" -n 1
	assert_output $'3\tset\ta\t3'
}

@test "a copy that went its own way is not taken for the same store" {
	start_server
	kv-set a 1
	stop_server
	cp -r s backup
	start_server
	kv-set a 2
	kv-set b 2
	cursor=$(timeout 60 kv-watch --json --after 1 -n 2 |
		jq -r 'select(.key == "b").cursor')
	stop_server
	rm -r s
	mv backup s
	start_server
	kv-set a 3
	kv-set b 3
	kv-set c 3
	run -0 timeout 60 kv-watch --after "$cursor" -n 3
	assert_line -n 0 $'4+\treset'
	# What both have in common is still good.
	cursor=$(timeout 60 kv-watch --json --after 0 -n 1 | jq -r .cursor)
	run -0 timeout 60 kv-watch --after "$cursor" -n 1
	assert_output $'2\tset\ta\t3'
}

@test "a follower waits for the server" {
	kv-watch -d s --timeout 60 -n 1 >changes &
	follower=$!
	followers+=("$follower")
	start_server
	kv-set a 1
	ended 0 "$follower"
	grep -q $'set\ta\t1' changes
}

@test "a server that hangs is given up, and the status says so" {
	start_server
	follow --timeout 3
	expect $'0\treset'
	kill -STOP "$server"
	status=0
	reap "$follower" || status=$?
	kill -CONT "$server"
	[ "$status" -eq 75 ]
	grep -q 'stopped responding' complaint
}

@test "a follower that is not read any more ends, also if nothing changes" {
	start_server
	run -0 timeout 60 bash -c 'kv-watch --timeout 60 | head -n 1'
	assert_output $'0\treset'
}

@test "a follower goes on when the server was killed and is back" {
	start_server
	follow --timeout 60
	expect $'0\treset'
	for i in 1 2 3; do
		kv-set k $i
		restart_server
		kv-set l $i
	done
	expect $'1\tset\tk\t1' $'2\tset\tl\t1' $'3\tset\tk\t2' \
		$'4\tset\tl\t2' $'5\tset\tk\t3' $'6\tset\tl\t3'
}

@test "when the server does not come back, it ends with 69" {
	start_server
	follow --timeout 3
	expect $'0\treset'
	kill_server
	status=0
	reap "$follower" || status=$?
	[ "$status" -eq 69 ]
	grep -q "kv-watch: .*kv.sock" complaint
}

@test "what is no longer in the history is listed anew" {
	start_server --history 0
	kv-set first 1
	head -c 100000 /dev/zero | tr '\0' x >large
	# Compaction comes when it sees fit.
	for ((i = 0; i < 2000; i++)); do
		kv-set k - <large
		timeout 60 kv-watch --after 1 -n 1 | head -n 1 | cut -c 1-20 >line
		if grep -q reset line; then
			return
		fi
	done
	fail "the server still knows everything"
}

@test "a history of so many bytes is kept" {
	start_server --history 100000000
	kv-set first 1
	head -c 1000000 /dev/zero | tr '\0' x >large
	for ((i = 0; i < 60; i++)); do
		kv-set k - <large
	done
	[ "$(timeout 60 kv-watch --after 1 -n 60 | grep -c "set.k")" -eq 60 ]
}

@test "many changes at once are one, and take no memory" {
	start_server
	follow
	expect $'0\treset'
	numbers 100000 | kv-set --bulk
	timeout 60 head -n 100000 <&8 >lines
	[ "$(grep -c '^1+' lines)" -eq 99999 ]
	[ "$(tail -n 1 lines | cut -f 1,2)" = $'1\tset' ]
	cut -f 3- lines | sort >followed
	dump | sort | cmp - followed
}

@test "a slow follower costs the server no memory, and misses nothing" {
	sanitized && skip "the sanitizer needs memory"
	start_server --history 1000000000 --search none
	follow
	expect $'0\treset'
	head -c 1000000 /dev/zero | tr '\0' x >large
	kv-set warm - <large
	kill -STOP "$follower"
	before=$(anonymous_memory)
	for ((i = 0; i < 100; i++)); do
		kv-set "k$i" - <large
	done
	kv-set end 1
	after=$(anonymous_memory)
	[ $((after - before)) -lt 10000 ] || fail "$before KiB became $after KiB"
	kill -CONT "$follower"
	timeout 60 head -n 102 <&8 | cut -f 1-3 >lines
	[ "$(tail -n 1 lines)" = $'102\tset\tend' ]
}

@test "a user is shown only what may be read" {
	head -c 32 /dev/urandom | base64 >token
	chmod 600 token
	echo "deploy $(kv-serve --hash-token <token) r:app:" >users
	start_server --users users
	kv-set app:a 1
	kv-set secret 1
	export KV_TOKEN_FILE=token
	KV_ADDR=127.0.0.1:$port follow
	expect $'2+\treset' $'2\tset\tapp:a\t1'
	unset KV_TOKEN_FILE
	kv-set secret 2
	printf '%s\t%s\n' app:a 2 secret 3 | kv-set --bulk
	kv-del secret
	kv-set app:a 3
	expect $'4\tset\tapp:a\t2' $'6\tset\tapp:a\t3'
	KV_ADDR=127.0.0.1:$port run -77 kv-watch
}

@test "a follower hears now and then how far things are" {
	start_server
	follow --prefix app:
	expect $'0\treset'
	kv-set other 1
	kv-set other 2
	expect $'2\tat'
}

@test "a refusal is reported although the last try times out" {
	run -69 python3 -c 'if True:
		import select, socket, subprocess, sys
		with socket.create_server(("127.0.0.1", 0)) as s:
		    address = "127.0.0.1:%d" % s.getsockname()[1]
		    client = subprocess.Popen(sys.argv[2:] + [address])
		    waiting = [s]
		    while (ready := select.select(waiting, [], [], 60)[0][0]) is s:
		        waiting.append(s.accept()[0])
		    ready.sendall(sys.argv[1].encode() + b"\n")
		    sys.exit(client.wait())' \
		'{"ok":false,"error":"UNAVAILABLE","message":"no leader"}' \
		kv-watch -t 3 -a
	assert_output --partial 'no leader'
}

@test "a connection that follows takes no more requests" {
	start_server
	# In one write, so that no change is sent between the two.
	talk <<<$'{"op":"follow"}\n{"op":"ping"}' >answer
	[ "$(jq -r .error answer)" = USAGE ]
}

@test "a client of Redis that has missed changes is disconnected" {
	start_server --history 0
	coproc nc -U s/kv.sock
	echo 'SUBSCRIBE __keyevent@0__:set' >&"${COPROC[1]}"
	IFS= read -r -t 60 line <&"${COPROC[0]}"
	# More than the socket takes, and then more than the log keeps.
	kill -STOP "$COPROC_PID"
	numbers 50000 | kv-set --bulk
	head -c 100000 /dev/zero | tr '\0' x >large
	for ((i = 0; i < 2000; i++)); do
		kv-set k - <large
		timeout 60 kv-watch --after 1 -n 1 | head -n 1 |
			cut -c 1-20 >line
		! grep -q reset line || break
	done
	kv-set last 1
	exec 8<&"${COPROC[0]}" # bash closes its own when nc exits
	kill -CONT "$COPROC_PID"
	timeout 60 cat <&8 >told
	[ -s told ]
	run ! grep -q last told
}

@test "a command gets what is new, and the state says what it has handled" {
	start_server
	kv-set a 1
	timeout 60 kv-watch --state pos -n 1 --exec tee first >/dev/null
	assert_equal "$(cat first)" $'1+\treset\n1\tset\ta\t1'
	[[ $(cat pos) == 1.* ]]
	for i in 2 3 4; do
		kv-set a $i
	done
	run -0 kv-watch --state pos -n 3 --exec sh -c 'wc -l; cat >&2' x
	assert_output 3
	[[ $(cat pos) == 4.* ]]
}

@test "what a command has failed to handle comes again" {
	start_server
	kv-watch --state pos -n 1 --after now --exec true &
	first=$!
	eventually set_and_check a is_gone $first
	before=$(cat pos)
	kv-set b 1
	run -7 timeout 60 kv-watch --state pos --exec sh -c 'cat >seen; exit 7'
	[ "$(cat pos)" = "$before" ]
	grep -q $'set\tb\t1' seen
	run -0 timeout 60 kv-watch --state pos -n 1 --exec cat
	assert_line --regexp $'set\t[ab]\t1'
	# shellcheck disable=SC2016 # for the other shell
	run -143 timeout 60 kv-watch --exec sh -c 'kill -TERM $$'
	run -127 timeout 60 kv-watch --exec ./nothing
	assert_output "kv-watch: cannot run './nothing': No such file or directory"
}

@test "a state of another store begins anew, and one that is none is refused" {
	start_server
	kv-set a 1
	timeout 60 kv-watch --state pos -n 1 >/dev/null
	stop_server
	store=other start_server
	kv-set b 1
	kv-set c 1
	run -0 timeout 60 kv-watch --state pos -n 1
	assert_line -n 0 $'2+\treset'
	echo garbage >pos
	run -65 timeout 60 kv-watch --state pos -n 1
	assert_output --partial "'pos' contains no valid position"
}

@test "a state is of one prefix, and of one follower at a time" {
	start_server
	kv-set app:a 1
	timeout 60 kv-watch --state pos -p app: -n 1 >/dev/null
	run -2 timeout 60 kv-watch --state pos -n 1
	assert_output --partial "'pos' belongs to a subscriber with --prefix 'app:'"
	follow --state pos -p app:
	kv-set app:a 2
	next_line
	run -75 timeout 60 kv-watch --state pos -p app:
	assert_output --partial "'pos' is in use by process $follower:"
	kv-set app:a 3
	next_line
	run -75 timeout 60 kv-watch --state pos -p app:
	kill "$follower"
	wait "$follower" || true
	kv-set app:a 4
	run -0 timeout 60 kv-watch --state pos -p app: -n 1
}

@test "a state file may be a symbolic link, but not a FIFO" {
	start_server
	kv-set a 1
	ln -s pos link
	kv-watch --state link -n 1
	[ -L link ]
	[ -s pos ]
	mkfifo fifo
	run -2 timeout 60 kv-watch --state fifo -n 1
	assert_output --partial 'not a regular file'
}

@test "the state file stays locked while it is replaced" {
	sanitized && skip "a sanitizer does not work under strace"
	strace -o /dev/null true || skip "strace cannot trace here"
	start_server
	kv-set a 1
	# The first follower stops right after its rename.
	strace -o trace -e 'inject=/^rename:signal=STOP' \
		setpriv --pdeathsig KILL kv-watch --state pos -n 1 \
		>changes 3>&- &
	tracer=$!
	followers+=("$tracer")
	eventually grep -qs 'stopped by SIGSTOP' trace
	kv-set a 2
	run -75 timeout 60 kv-watch -t 1 --state pos -n 1
	assert_output --partial 'in use'
	kill -CONT "$(pgrep -P $tracer)"
	ended 0 $tracer
}

@test "a command asks the server that is followed" {
	start_server
	kv-set a 1
	unset KV_ADDR
	run -0 kv-watch -d s -n 1 --exec sh -c 'cd / && kv-get a'
	assert_output 1
	run -0 timeout 60 kv-watch -a "127.0.0.1:$port" -n 1 --exec kv-get a
	assert_output 1
	run -0 kv-lock -d s x kv-get a
	assert_output 1
}

@test "a command that runs when kv-get is ended is told, and ends first" {
	start_server
	kv-set a 1
	mkfifo running
	follow --state pos --exec sh -c 'trap "echo told >told; exit 0" TERM
		(echo >running; exec sleep 1000) & wait'
	await_fifo running
	kill -TERM "$follower"
	status=0
	reap "$follower" || status=$?
	[ "$status" -eq 143 ]
	[ "$(cat told)" = told ]
	[[ $(cat pos) == 1.* ]] # it has done its work
}

# bats test_tags=quick
@test "a command does not outlive a kv-get that is killed" {
	start_server
	kv-set a 1
	follow --exec sh -c 'echo; exec sleep 1000'
	next_line
	kill -KILL "$follower"
	# Whoever is left would keep the pipe open.
	run -0 timeout 60 cat <&8
}

@test "a command handles each change once at least, whoever is killed" {
	start_server
	cat >handler <<-'END'
		#!/bin/sh
		cut -f 2-4 >>handled
	END
	chmod +x handler
	kv-set k 0
	timeout 60 kv-watch --state pos -n 1 >/dev/null
	for ((i = 1; i <= 100; i++)); do
		kv-set k $i
		if ((i % 10 == 0)); then
			setpriv --pdeathsig KILL kv-watch --timeout 30 \
				--state pos --exec ./handler 3>&- &
			pid=$!
			followers+=("$pid")
			eventually grep -qsx $'set\tk\t'$i handled
			kill -KILL $pid
			wait $pid || true
		fi
		if ((i % 30 == 0)); then
			restart_server
		fi
	done
	seq 1 100 | sed 's/^/set\tk\t/' >expected
	sort -u handled | sort -t "$(printf '\t')" -k 3n | cmp - expected
}
