# restored.bats - nodes whose files were put back, copied or moved: no write is
# lost in silence, the cluster says what is wrong, and is repaired.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/local_cluster
	cd "$BATS_TEST_TMPDIR" || exit
	plan_local_cluster
}

# restore NODE [COPY] - kills it and puts the copy back in its place.
restore() {
	kv-cluster down "$1" >/dev/null || true
	rm -rf "cluster_data/$1"
	cp -a "${2:-$1.copy}" "cluster_data/$1"
}

# back_up NODE... - while they are down.
back_up() {
	local node

	for node; do
		kv-cluster down "$node" >/dev/null
		cp -a "cluster_data/$node" "$node.copy"
		kv-cluster up "$node" >/dev/null
	done
}

# copy_running NODE COPY - paused, so that no file vanishes during the copy.
copy_running() {
	kv-cluster down --pause "$1" >/dev/null
	cp -a "cluster_data/$1" "$2"
	kv-cluster up "$1" >/dev/null
}

# says STATUS PATTERN ARGUMENT... - of kv-cluster, to be repeated: it takes a node
# that needs half a second to answer for silent.
says() {
	run kv-cluster "${@:3}"
	[ "$status" -eq "$1" ] && grep -q -- "$2" <<<"$output"
}

others() { kv_status "[.nodes[].node | select(. != \"$1\")] | join(\" \")"; }

@test "a node that was restored has no vote until it is repaired" {
	start_local_cluster
	node=$(kv_follower)
	back_up "$node"
	numbers 500 | kv-set --bulk --chunk 10
	restore "$node"
	kv-cluster up "$node"
	eventually says 0 "^$node: was copied or restored: to be repaired$" status
	run -0 grep -c 'restored from a backup' "cluster_data/$node/kv-serve.log"
	# With it and one other there is no majority.
	third=$(others "$(kv_leader)" | tr ' ' '\n' | grep -v "$node")
	kv-cluster down "$third"
	run ! kv-set --timeout 3 late 1
	run -0 kv-cluster start
	run -0 kv-cluster repair "$node"
	eventually says 0 '3 of 3 nodes up' status
	refute_output --partial 'to be repaired'
	[ "$(kv-get -a "$(kv_address "$node")" --count --prefix key)" -eq 500 ]
}

@test "two of three that were restored: the third has all, and begins anew" {
	start_local_cluster
	left=$(kv_follower)
	read -r a b <<<"$(others "$left")"
	back_up "$a" "$b"
	numbers 500 | kv-set --bulk --chunk 10
	# A majority has it all; the third may be a moment behind.
	end=$((SECONDS + 60))
	until [ "$(kv_status '[.nodes[].last_index] | unique | length')" -eq 1 ]; do
		[ $SECONDS -lt $end ] || fail "$(kv-cluster status)"
	done
	kv-cluster down "$left"
	restore "$a"
	restore "$b"
	eventually says 69 '3 of 3 nodes up' start --timeout 3
	assert_line "$a: was copied or restored: to be repaired"
	assert_line "$b: was copied or restored: to be repaired"
	assert_line --regexp '^no leader; no quorum; 3 of 3 nodes up'
	# A node refuses after 0.9 s; with more time, a last try could time out.
	run -69 kv-set -a "${KV_ADDR%%,*}" --timeout 1.9 late 1
	kv-cluster stop
	run -0 kv-serve --survivor -d "cluster_data/$left"
	assert_output --regexp "^the cluster restarts from 'cluster_data/$left', which ends with entry [0-9]+$"
	run -0 kv-cluster start
	run -0 kv-cluster repair "$a"
	run -0 kv-cluster repair "$b"
	kv-cluster down "$left"
	kv-get --prefix key >all
	assert_equal "$(wc -l <all)" 500
	kv-cluster up "$left"
	eventually says 0 '; quorum; 3 of 3 nodes up' status
}

@test "where a majority of the directories is gone, the way out is named" {
	start_local_cluster
	kv-set a 1
	left=$(kv_follower)
	read -r a b <<<"$(others "$left")"
	kv-cluster stop
	rm -r "cluster_data/$a" "cluster_data/$b"
	run -69 kv-cluster start --timeout 2
	eventually says 69 'kv-serve --survivor -d DIR' status
	eventually says 69 'kv-serve --survivor -d DIR' repair "$a" --timeout 2
}

@test "a node that was moved while it was stopped goes on, once that is said" {
	start_local_cluster
	kv-set a 1
	node=$(kv_follower)
	run -75 kv-serve --moved -d "cluster_data/$node"
	kv-cluster stop
	run -1 kv-serve --moved -d "cluster_data/$node"
	assert_output --partial 'was not moved'
	cp -a cluster_data copy
	rm -rf cluster_data
	cp -a copy cluster_data
	run -69 kv-cluster start --timeout 5
	run -0 grep -h -- --moved "cluster_data/$node/kv-serve.log"
	eventually says 69 'kv-serve --moved -d DIR' status
	eventually says 69 'kv-serve --moved -d DIR' repair "$node" --timeout 2
	kv-cluster stop
	for dir in cluster_data/n?; do
		run -0 kv-serve --moved -d "$dir"
	done
	run -2 kv-serve --moved --node n1 --join --port 1 -d "$dir"
	run -0 kv-cluster start
	[ "$(kv-get a)" = 1 ]
}

# bats test_tags=quick
@test "a copy of a node that ran is not taken for one that was moved" {
	start_local_cluster
	node=$(kv_follower)
	copy_running "$node" "$node.copy"
	restore "$node"
	run -1 kv-serve --moved -d "cluster_data/$node"
	assert_output --partial 'copied from a running or crashed node'
	kv-cluster up "$node"
	run -0 kv-cluster repair "$node"
}

@test "a damaged copy in kv.raft is restored from the other, and the log says so" {
	start_local_cluster
	node=$(kv_follower)
	for at in 20 4116; do
		kv-cluster down "$node"
		flip "cluster_data/$node/kv.raft" $at
		kv-cluster up "$node"
		run -0 grep -c "kv.raft' was damaged at offset $at: restoring" \
			"cluster_data/$node/kv-serve.log"
		assert_output 1
	done
	kv-cluster down "$node"
	cmp -n 4096 "cluster_data/$node/kv.raft" "cluster_data/$node/kv.raft" 0 4096
}

@test "a copy that is written over the files of the same run is noticed" {
	avoid_elections
	start_local_cluster
	node=$(kv_follower)
	copy_running "$node" copy
	numbers 500 | kv-set --bulk --chunk 10
	end=$((SECONDS + 60))
	# Its number changes in place; what follows that names the file.
	was=$(cut -d ' ' -f 3- copy/kv.pulse)
	until now=$(cut -d ' ' -f 3- "cluster_data/$node/kv.pulse") &&
		[ -n "$now" ] && [ "$now" != "$was" ]; do
		[ $SECONDS -lt $end ] || fail "kv.pulse stays as it is"
	done
	kv-cluster down "$node"
	cmp "cluster_data/$node/kv.raft" copy/kv.raft
	cp -a copy/. "cluster_data/$node"
	kv-cluster up "$node"
	eventually says 0 "^$node: was copied or restored: to be repaired$" status
	run -0 kv-cluster repair "$node"
}

# As a snapshot of the disk would: the files stay what they are.
@test "disks that went back below the file system are noticed by the others" {
	avoid_elections
	start_local_cluster
	read -r a b <<<"$(others "$(kv_leader)")"
	copy_running "$a" "$a.copy"
	copy_running "$b" "$b.copy"
	numbers 500 | kv-set --bulk --chunk 10
	kv_await '[.nodes[].applied_index] | unique | length == 1'
	for node in $a $b; do
		kv-cluster down "$node"
		cp -a "$node.copy/." "cluster_data/$node"
		rm "cluster_data/$node/kv.pulse"
	done
	kv-cluster up "$a"
	kv-cluster up "$b"
	end=$((SECONDS + 60))
	for node in $a $b; do
		until kv-cluster status | grep "^$node: went back to an older state"; do
			[ $SECONDS -lt $end ] || fail "$(kv-cluster status)"
		done
	done
	kv-cluster stop
	run -1 kv-serve --survivor -d "cluster_data/$a"
	assert_output --partial 'was rolled back'
}

# Nobody remembers, but one node has more than the others.
@test "a majority that went back at once is told of what is missing" {
	start_local_cluster
	left=$(kv_follower)
	read -r a b <<<"$(others "$left")"
	copy_running "$a" "$a.copy"
	copy_running "$b" "$b.copy"
	# What is in a full segment is known to be committed.
	for i in 1 2 3 4 5; do
		head -c 600000 /dev/urandom | kv-set "big$i" -
	done
	end=$((SECONDS + 60))
	until [ "$(kv_status '[.nodes[].applied_index] | unique | length')" -eq 1 ]; do
		[ $SECONDS -lt $end ] || fail "$(kv-cluster status)"
	done
	for node in $left $a $b; do
		kv-cluster down "$node"
	done
	for node in $a $b; do
		rm -rf "cluster_data/$node"/*.{log,idx,pulse} \
			"cluster_data/$node"/spare.*
		cp -a "$node.copy/." "cluster_data/$node"
		rm "cluster_data/$node/kv.pulse"
		kv-cluster up "$node"
	done
	run -1 kv-get --timeout 20 big1
	kv-cluster up "$left"
	until kv-cluster status | grep "^$left: has more than its leader: see its log"; do
		[ $SECONDS -lt $end ] || fail "$(kv-cluster status)"
	done
	run -0 grep 'acknowledged writes are missing' "cluster_data/$left/kv-serve.log"
	kv-cluster stop
	run -0 kv-serve --survivor -d "cluster_data/$left"
	kv-cluster up "$left"
	# Together the other two would take themselves for the cluster.
	for node in $a $b; do
		kv-cluster up "$node"
		run -0 kv-cluster repair "$node"
	done
	assert_equal "$(kv-get -a "$(kv_address "$b")" big5 | wc -c)" 600000
}

@test "a clock that differs from the leader's is told" {
	cat >clock.c <<-'END'
		#include <sys/syscall.h>
		#include <time.h>
		#include <unistd.h>
		int clock_gettime(clockid_t id, struct timespec *t)
		{
			int r = (int)syscall(SYS_clock_gettime, id, t);
			if (id == CLOCK_REALTIME)
				t->tv_sec -= 100;
			return r;
		}
	END
	${CC:-gcc} -shared -fPIC -o clock.so clock.c
	start_local_cluster
	node=$(kv_follower)
	eventually says 0 '3 of 3 nodes up' status
	refute_output --partial clock
	kv-cluster down "$node"
	sanitized && skip "a sanitizer has to be loaded first"
	LD_PRELOAD=$PWD/clock.so kv-cluster up "$node"
	end=$((SECONDS + 60))
	until kv-cluster status | grep "^$node: its clock is 100.0 s behind the leader's"; do
		[ $SECONDS -lt $end ] || fail "$(kv-cluster status)"
	done
	# The log has the first estimate, which a slow round trip reduces.
	run -0 grep -cE "this node's clock is (9[5-9]\.[0-9]|100\.0) s behind" \
		"cluster_data/$node/kv-serve.log"
	assert_output 1
}

@test "who follows a node that is filled anew is not told that it is empty" {
	start_local_cluster
	node=$(kv_follower)
	head -c 1000000 /dev/zero | tr '\0' x >large
	for i in $(seq 20); do
		kv-set "large$i" - <large
	done
	kv-set small 1
	kv-watch -a "$(kv_address "$node")" --timeout 60 -p small \
		-n 2 >changes &
	eventually grep -q small changes
	kv-cluster repair "$node" --timeout 60
	kv-set small 2
	reap $!
	[ "$(cut -f 2- changes | uniq | xargs)" = 'reset set small 1 set small 2' ]
}

# old_store_is_noticed MODE - n2 is the only other one to know better, and down.
old_store_is_noticed() {
	start_local_cluster --mode "$1"
	kv-set k old
	kv-cluster stop
	cp -a cluster_data/n1 copy
	kv-cluster up n1
	kv-cluster up n2
	kv-set -t 30 k new
	kv-set later 1
	kv-cluster stop
	cp copy/0* copy/kv.mark cluster_data/n1
	kv-cluster up n1
	kv-cluster up n3
	run -69 kv-get -t 3 k
	kv-cluster up n2
	kv_await .quorum
	[ "$(kv-get -t 30 k)" = new ]
}

@test "older files of the store alone are noticed" {
	old_store_is_noticed raft
}

@test "older files of a masterless store are noticed" {
	old_store_is_noticed masterless
}
