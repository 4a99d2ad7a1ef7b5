# waits.bash - waits for processes and FIFOs that fail after a minute.

# await_fifo FIFO - reads a line from it and prints it.
await_fifo() {
	timeout 60 cat "$1" || fail "nothing was written to '$1'"
}

# notify_fifo FIFO - writes an empty line to it.
notify_fifo() {
	timeout 60 tee "$1" <<<'' >/dev/null || fail "nothing reads '$1'"
}

is_gone() {
	! kill -0 "$1" 2>/dev/null
}

# ended STATUS PID... - each of these children exits with STATUS.
ended() {
	local pid actual

	for pid in "${@:2}"; do
		actual=0
		reap "$pid" || actual=$?
		assert_equal "$actual" "$1" || return
	done
}

# has_waiters N - N clients wait for locks.
has_waiters() {
	[ "$(server_info lock_waiters)" = "$1" ]
}
