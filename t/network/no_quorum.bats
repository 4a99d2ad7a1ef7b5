#!/usr/bin/env bats
# Without a quorum, every request of every program fails, and names the cause.
# shellcheck disable=SC2154 # network.bash sets variables

setup() {
	load ../bats/support/helper
	load network
	cd "$BATS_TEST_TMPDIR" || exit
	start_network 6
	text 9000 >value
	seq -f 'key%g	v' 5000 >records
}

# MODES COMMAND; $t stands for the timeout option.
requests() {
	cat <<-'END'
		any  kv-get $t started
		any  kv-get $t --dump
		any  kv-get $t --count
		any  kv-ls $t
		any  kv-search $t yes
		any  kv-env $t -p app: true
		any  kv-backup $t archive$$
		any  kv-set $t a b
		any  kv-set $t a - <value
		any  kv-set $t --bulk records
		any  kv-set $t --bulk --chunk 100 records
		any  kv-del $t started
		any  kv-del $t --force --prefix s
		any  kv-lock $t name true
		any  kv-lock $t --list
		any  kv-cluster remove $t n3
		raft kv-set $t --add 1 n
		raft kv-edit $t started tr y Y
		raft kv-queue add $t jobs: job
		raft kv-queue list $t jobs:
		raft kv-queue work $t jobs: true
		raft kv-queue wait $t -w 7 jobs:
		raft kv-watch $t --once
	END
}

# fails TIMEOUT_OPTION COMMAND - prints a line if it does not, or not clearly.
# The nodes and the links come first, as if they had machines of their own.
fails() {
	local error status=0

	error=$(t=$1 on 6 nice -n 19 timeout 60 sh -c "exec $2" 2>&1 >/dev/null </dev/null) || status=$?
	[[ $status =~ ^(69|75)$ && $error =~ majority|quorum|needs\ repair ]] ||
		echo "$2 with '$1': status $status: $error"
}

is_unready() {
	! kv-get -a "unix:n$1/kv.sock" -t 1 started && ! kv-lock -a "unix:n$1/kv.sock" -t 1 probe true
}

# all_fail MODE - once n1 and n2 have noticed. The second option waits for the
# first failure, since a slow machine needs seconds for so many TLS handshakes.
all_fail() {
	local modes command pids=()

	eventually is_unready 1
	eventually is_unready 2
	for option in '' '-t 7'; do
		while read -r modes command; do
			[[ $modes == any || $modes == "$1" ]] || continue
			fails "$option" "$command" >>wrong 3>&- &
			pids+=($!)
		done < <(requests)
		wait "${pids[0]}"
	done
	wait "${pids[@]}"
	assert_equal "$(<wrong)" ''
}

three_of_five_are_killed() {
	start_nodes 5 --mode "$1"
	shape 20 1000 0
	kill -KILL "${member_pids[@]:3}"
	all_fail "$1"
}

three_of_five_are_cut_off() {
	start_nodes 5 --mode "$1"
	shape 100 1000 0
	for host in 3 4 5; do shape 100 1000 100 $host; done
	all_fail "$1"
}

one_is_frozen_and_one_erased() {
	start_nodes 3 --mode "$1"
	shape 20 1000 0
	kill -STOP "${member_pids[3]}"
	kill -KILL "${member_pids[2]}"
	wait "${member_pids[2]}" || true
	rm -r n2
	start_member 2 --mode "$1"
	eventually test -S n2/kv.sock
	all_fail "$1"
	kill -KILL "${member_pids[3]}"
}

@test "Raft: three of five nodes are killed" { three_of_five_are_killed raft; }
@test "Raft: three of five nodes are cut off" { three_of_five_are_cut_off raft; }
@test "Raft: one node is frozen, and one erased" { one_is_frozen_and_one_erased raft; }
@test "masterless: three of five nodes are killed" { three_of_five_are_killed masterless; }
@test "masterless: three of five nodes are cut off" { three_of_five_are_cut_off masterless; }
@test "masterless: one node is frozen, and one erased" { one_is_frozen_and_one_erased masterless; }
