# process_one.bats - the programs as process 1 of a container.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	# A background job of the shell would ignore SIGINT.
	contain=(unshare --pid --fork --mount-proc --kill-child)
	[ "$(id -u)" -eq 0 ] || contain+=(--map-root-user)
	contain+=(env --default-signal=INT)
	"${contain[@]}" true 2>/dev/null || skip 'cannot create a PID namespace here'
	start_server
	mkfifo silent
	exec 8<>silent
}

# Whether process 1 has begun main(), and no longer discards SIGTERM.
is_started() {
	init=$(pgrep -P "$container" '^kv-') || return
	pgrep -P "$init" >/dev/null ||
		grep -qE '^SigCgt:.*[4-7c-f]...$' "/proc/$init/status"
}

# start COMMAND... - runs it as process 1, which is $init here.
start() {
	"${contain[@]}" "$@" <silent >output 2>&1 3>&- &
	container=$!
	servers+=("$container")
	set_deadline
	until is_started; do check_deadline; done
}

# ends_with STATUS SIGNAL
ends_with() {
	local status=0

	kill "-$2" "$init"
	reap "$container" || status=$?
	assert_equal "$status" "$1"
}

# bats test_tags=full
@test "a program that waits ends on TERM, INT and HUP" {
	local command signal

	for command in 'kv-queue work --wait job: cat' 'kv-watch -p app:' \
		'kv-watch -p app: --exec true' 'kv-set --bulk' \
		'kv-serve --hash-token'; do
		for signal in TERM INT HUP; do
			# shellcheck disable=SC2086 # words
			start $command
			ends_with $((128 + $(kill -l $signal))) $signal
		done
	done
}

@test "a signal that was ignored stays ignored" {
	start nohup kv-watch -p app:
	kill -HUP "$init"
	ends_with 143 TERM
	start nohup kv-serve --hash-token
	kill -HUP "$init"
	ends_with 143 TERM
}

@test "a command gets the signal, and its status is the container's" {
	start kv-lock l sh -c 'trap "exit 7" TERM; touch ready; sleep 100 & wait'
	eventually test -e ready
	ends_with 7 TERM
	run -1 "${contain[@]}" kv-get absent
}

has_ended() {
	[ ! -e "/proc/$1" ]
}

@test "a daemon that a job has left is reaped when it exits" {
	local daemon

	kv-set job:1 x
	start kv-queue work --wait job: sh -c 'sleep 100 &'
	eventually pgrep -P "$init" sleep
	daemon=$(pgrep -P "$init" sleep)
	kill "$daemon"
	eventually has_ended "$daemon"
	ends_with 143 TERM
}

@test "the server stays process 1, reaps orphans, and stops in order" {
	local orphan

	# shellcheck disable=SC2016 # for the inner shell
	start sh -c 'sleep 100 & exec "$@"' sh kv-serve -d inner --port none \
		--pid-file pid
	eventually grep -q listening output
	[ "$(<pid)" = 1 ]
	orphan=$(pgrep -P "$init")
	kill "$orphan"
	eventually has_ended "$orphan"
	ends_with 0 TERM
}
