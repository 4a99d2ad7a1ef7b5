# pause.bash - stops a program at a system call, and lets it go on.

# pause STRACE_ARGUMENT... - returns when an injected SIGSTOP has stopped the
# command. Its output goes to the file "paused".
pause() {
	strace -o /dev/null true || skip "strace may not trace here"
	ASAN_OPTIONS=detect_leaks=0 strace -o trace "$@" >paused 3>&- &
	tracer=$!
	servers+=("$tracer")
	eventually grep -qs 'stopped by SIGSTOP' trace
	paused=$(pgrep -P "$tracer")
	servers+=("$paused")
}

# pause_at PATH COMMAND... - when it first opens that file.
pause_at() {
	pause -P "$1" -e inject=openat:signal=STOP:when=1 "${@:2}"
}

resume() {
	kill -CONT "$paused"
	reap "$tracer"
}

# has_passed SECOND
has_passed() {
	[ "$EPOCHSECONDS" -gt "$1" ]
}

# write_during_pause [OPTION...] - sets colour to green in the second $written,
# well after the pause began and before it ends.
write_during_pause() {
	eventually has_passed $((EPOCHSECONDS + 1))
	kv-set "$@" colour green
	# shellcheck disable=SC2034 # for the caller
	written=$EPOCHSECONDS
	eventually has_passed $((EPOCHSECONDS + 3))
	resume
}
