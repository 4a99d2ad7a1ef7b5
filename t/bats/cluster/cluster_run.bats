# cluster_run.bats - kv-cluster run: a temporary cluster for one command.
# shellcheck disable=SC2016,SC2154 # commands expand; the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	mkdir tmp
	export TMPDIR=$PWD/tmp
}

# Only nodes name the temporary directory in their arguments.
nothing_is_left() {
	[ -z "$(ls -A "$TMPDIR")" ] && ! pgrep -f -- "-d $TMPDIR/" >/dev/null
}

# in_background SCRIPT - runs it and then blocks. Sets $runner, which leads a
# process group, and $reaper.
in_background() {
	mkfifo ready
	setsid kv-cluster run -- sh -ec "$1"'
		echo $PPID >ready
		exec tail -f /dev/null' 3>&- &
	runner=$!
	servers+=("$runner")
	reaper=$(await_fifo ready)
	rm ready
	run ! nothing_is_left
}

@test "every program finds the cluster, in every mode" {
	for mode in raft masterless solo; do
		KV_DIR=other KV_ADDR=127.0.0.1:1 KV_TOKEN_FILE=missing \
			run -0 kv-cluster run --mode $mode -- sh -ec '
			cd /
			kv-set k durable
			kv-cluster down n1
			kv-cluster up n1
			kv-get -H k
			kv-search durable
			kv-del k
			kv-cluster status --json | jq -c "[.mode, .up]"'
		assert_line $'k\tdurable'
		assert_line k
		assert_line "[\"${mode/raft/primary}\",$([ $mode = solo ] && echo 1 || echo 3)]"
		nothing_is_left
	done
}

# bats test_tags=quick
@test "all nodes have joined when the command starts" {
	run -0 kv-cluster run -n 5 kv-cluster status --json
	jq -en 'input | .quorum and .up == 5 and .term == 1 and
		all(.nodes[]; .state == "ok" and .lag == 0)' <<<"$output"
}

# bats test_tags=quick
@test "the command has the caller's input, output and exit status" {
	run -42 kv-cluster run -m solo sh -c 'cat; echo "$0"; exit 42' --port <<<in
	assert_output $'in\n--port'
	run -127 kv-cluster run -m solo no-such-command
	assert_output --partial "cannot run 'no-such-command'"
	run -126 kv-cluster run -m solo /
	nothing_is_left
}

# bats test_tags=quick
@test "a closed directory in PATH does not turn 127 into 126" {
	local closed=$BATS_TEST_TMPDIR/closed open=$BATS_TEST_TMPDIR/open
	mkdir -m 0 "$closed"
	mkdir "$open"
	touch "$open/not-executable"
	run -127 env PATH="$closed:$PATH" kv-cluster run -m solo no-such-command
	assert_output --partial "No such file or directory"
	run -126 env PATH="$closed:$PATH:$open" kv-cluster run -m solo not-executable
	rmdir "$closed"
}

# bats test_tags=quick
@test "it dies of the signal that killed the command" {
	run -0 /usr/bin/python3 -c 'import subprocess
print(subprocess.call("kv-cluster run -m solo sh -c".split() + ["kill -USR1 $$"]))'
	assert_output "-$(kill -l USR1)"
	nothing_is_left
}

# bats test_tags=quick
@test "a signal goes to the command, whose trap can still use the cluster" {
	mkfifo ready
	kv-cluster run -- sh -c 'trap "kv-set k v && exit 9" TERM
		tail -f /dev/null & echo $! >ready; wait' 3>&- &
	runner=$!
	servers+=("$runner")
	child=$(await_fifo ready)
	kill -TERM $runner
	ended 9 $runner
	is_gone "$child"
	nothing_is_left
}

@test "no node survives SIGKILL, whether it was restarted, paused or added" {
	read -r port _ <<<"$("$tests/socket" free 1)"
	in_background "kv-cluster add n4=127.0.0.1:$port; kv-cluster down n1
		kv-cluster up n1; kv-cluster down n2 --pause"
	kill -KILL $runner
	ended 137 $runner
	eventually nothing_is_left
}

@test "no node survives SIGKILL of the process group, or of the reaper" {
	in_background :
	kill -KILL -- -$runner
	ended 137 $runner
	eventually nothing_is_left
	in_background :
	kill -KILL "$reaper"
	ended 137 $runner
	nothing_is_left
}

@test "a node that another process restarted is ended too" {
	in_background 'kv-cluster down n1'
	kv-cluster up n1 -d "$TMPDIR"/kv-cluster.* 3>&-
	kill -TERM $runner
	ended 143 $runner
	nothing_is_left
}

@test "clusters run in parallel and share nothing" {
	for i in 1 2 3 4 5 6; do
		kv-cluster run -- sh -ec "kv-set k$i v; kv-get --count" >count$i 3>&- &
		runners+=($!)
	done
	ended 0 "${runners[@]}"
	assert_equal "$(cat count? | tr -d '\n')" 111111
	nothing_is_left
}

# bats test_tags=quick
@test "the command does not run if the cluster does not start" {
	start_server
	run -2 kv-cluster run --port "$port" touch ran
	assert_output --partial "port $port is not available"
	TMPDIR=missing run -74 kv-cluster run touch ran
	assert_output --partial "temporary directory in 'missing'"
	run -2 kv-cluster run
	run -2 kv-cluster run -d here touch ran
	run -2 kv-cluster run --mode solo --nodes 3 touch ran
	[ ! -e ran ]
	nothing_is_left
}

@test "a solo server refuses the commands that need peers" {
	run -0 kv-cluster run -m solo -- sh -c '
		for words in "down n1 --isolate" heal "transfer n1" "remove n1"; do
			kv-cluster $words
			[ $? -eq 2 ] || exit
		done'
	assert_equal "$(grep -c 'runs with --mode solo' <<<"$output")" 4
}
