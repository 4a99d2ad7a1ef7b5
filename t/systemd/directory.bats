#!/usr/bin/env bats
# Units that share a plain directory, and the server that one of them starts.
# shellcheck disable=SC2016 # for the shells in the machine

setup() {
	load ../bats/support/helper
	load machine
	cd "$BATS_TEST_TMPDIR" || exit
	boot m1
	install_package m1
	inside 'kv-set n 0'
}

inside() {
	on m1 env -C /srv KV_DIR=/srv/state bash -ec "$1"
}

# unit NAME [OPTION...] COMMAND... - one that hangs as it stops is killed after a
# minute, and the journal says so.
unit() {
	on m1 systemd-run --quiet --unit "$1" -E KV_DIR=/srv/state -p WorkingDirectory=/srv \
		-p StartLimitIntervalSec=0 -p TimeoutStopSec=60 "${@:2}"
}

# Two scripts count, add jobs and read, and note what fails.
start_writers() {
	local i

	for i in 1 2; do
		inside 'until [ -e enough ]; do
			kv-set --add 1 n >>sums
			kv-queue add job: x >>added
			kv-get n >/dev/null
			sleep 0.02
		done' 3>&- &
		writers[i]=$!
	done
}

check_writers() {
	inside 'touch enough'
	reap "${writers[@]}"
	inside 'sort -n sums | cmp - <(seq "$(kv-get n)")'
	run -1 inside 'journalctl | grep "timed out"'
}

server_is_in() {
	inside "grep -q /$1.service /proc/\$(head -n 1 state/lock)/cgroup"
}

# restart_worker KILL_MODE - each time with the server in its unit.
restart_worker() {
	unit worker -p KillMode="$1" kv-queue work --wait --drain TERM job: \
		sh -c 'printenv KV_KEY >>worked'
	start_writers
	for _ in 1 2 3 4 5 6; do
		set_deadline
		until server_is_in worker; do
			check_deadline
			inside 'kv-serve --stop -d state; sleep 0.2' || true
		done
		on m1 systemctl restart worker
	done
	check_writers
	eventually inside 'cmp <(sort added) <(sort -u worked)'
}

@test "restarting a worker with KillMode=mixed fails nobody" {
	restart_worker mixed
}

@test "restarting a worker with KillMode=control-group fails nobody" {
	restart_worker control-group
}

@test "a server that starts while its unit stops does not keep it from stopping" {
	put m1 /srv/late <<-'END'
		trap : TERM
		touch ready
		until [ -e signalled ]; do sleep 0.1; done
		kv-lock a sh -c 'touch late.held; until [ -e watching ]; do sleep 0.1; done'
	END
	unit late sh late
	eventually inside 'test -e ready'
	on m1 systemctl stop --no-block late
	# Until then, systemd also signals the unit's new processes.
	eventually inside 'systemctl show -P SubState late | grep -x stop-sigterm'
	inside 'touch signalled'
	eventually inside 'test -e late.held'
	unit other kv-lock b sh -c 'touch watching; exec sleep 600'
	on m1 systemctl stop late
	run -1 inside 'journalctl | grep "timed out"'
	run -1 inside 'kv-lock -n b true'
}

@test "timers come and go beside writers and a long scan" {
	inside 'seq -f "row:%0200g" 20000 | sed "s/\$/\tx/" | kv-set --bulk; mkfifo go'
	unit first kv-lock first sleep 600
	eventually server_is_in first
	unit report --remain-after-exit kv-lock report sh -c \
		'kv-get --prefix row: | { read -r _; touch reading; read -r _ <go; wc -l >rows; }'
	eventually inside 'test -e reading'
	start_writers
	on m1 systemctl stop first
	for mode in mixed control-group; do
		unit $mode -p KillMode=$mode -p Type=oneshot --on-active=1ms --on-unit-inactive=100ms \
			--timer-property=AccuracySec=1ms kv-lock -n $mode kv-set --add 1 $mode
	done
	eventually inside '(($(kv-get mixed) > 5 && $(kv-get control-group) > 5))'
	inside 'echo >go'
	eventually inside 'grep -x 19999 rows'
	check_writers
	run -1 inside 'journalctl -u mixed -u control-group -u report | grep Failed'
}

@test "a unit's system call filter does not kill the server" {
	unit job --wait -p SystemCallFilter=@system-service \
		-p 'SystemCallFilter=~@privileged @resources' kv-lock a sh -ec '
			head -n 1 state/lock >server
			seq -f "%0500g" 20000 | sed "s/.*/&\tword/" | kv-set --bulk
			kv-get n
			kv-search -c word
			head -n 1 state/lock | cmp - server'
}

@test "a lock and a job are free after a crash of the machine" {
	inside 'kv-queue add job: x'
	unit job kv-lock --ttl 600 nightly kv-queue work --lease 600 job: \
		sh -c 'touch began; exec sleep 600'
	eventually inside 'test -e began'
	crash m1
	boot m1
	assert_equal "$(inside 'kv-lock -n -q -E 0 nightly echo ran')" ran
	assert_equal "$(inside 'timeout 60 kv-queue work job: cat')" x
}
