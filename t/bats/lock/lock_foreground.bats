#!/usr/bin/env bats
# kv-lock --foreground keeps the lock's guarantees without a process group.
# shellcheck disable=SC2016,SC2154 # for its shells; the helper sets variables

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
	mkfifo begun
	sleep 600 3>&- &
	neighbour=$!
	servers+=("$neighbour")
}

# Leaves the process IDs of the command and of an orphan in $family.
start_holder() {
	kv-lock --foreground "$@" name sh -c \
		'orphan=$(setsid sleep 600 >/dev/null & echo $!); echo $$ $orphan >begun; exec sleep 600' 3>&- &
	holder=$!
	read -r -a family <begun
}

are_gone() {
	[ -z "$(ps -o pid= -p "${family[*]}")" ]
}

@test "the command stays in the caller's process group, and its status is passed on" {
	assert_equal "$(kv-lock --foreground name ps -o pgid= -p $$)" \
		"$(kv-lock --foreground name sh -c 'ps -o pgid= -p $$')"
	run -7 kv-lock --foreground name sh -c 'exit 7'
	run -2 kv-queue work --foreground q: true
}

@test "a signal is forwarded to the command, and ends its descendants" {
	start_holder
	kill "$holder"
	wait "$holder" || status=$?
	assert_equal "$status" 143
	are_gone
	kill -0 "$neighbour"
}

@test "killing kv-lock ends the descendants and nothing else, and frees the lock" {
	start_holder --ttl 600
	kill -KILL "$holder"
	kv-lock -w 60 name true
	are_gone
	kill -0 "$neighbour"
}

# bats test_tags=full
@test "so does the loss of the lease" {
	start_holder --ttl 1
	kill -STOP "$server"
	wait "$holder" || status=$?
	kill -CONT "$server"
	assert_equal "$status" 75
	are_gone
	kill -0 "$neighbour"
}
