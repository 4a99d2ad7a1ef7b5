#!/usr/bin/env bats
# One reader of a directory builds the index; see search/build_flag.c.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/sharing
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
	mkfifo held
	seq 1500 | awk '{ printf "o:%d\t{\"n\":%d,\"x\":\"row%1000s\"}\n", $1, $1, "" }' |
		kv-set --bulk
}

index_files() { find s -name 'search.*' -printf '%f %i\n' | sort; }

# other_builder busy|stopped - $builder has the flag of a word index: for any
# time, or only for now.
other_builder() {
	python3 - "$1" 3>&- <<-'END' &
		import fcntl, os, signal, sys, time
		first, n = 1 << 46, 1 << 45
		if sys.argv[1] == "stopped":
		    first, n = first + int(time.time() * 1000), 1
		fcntl.lockf(os.open("s", os.O_RDONLY), fcntl.LOCK_SH, n, first)
		os.close(os.open("held", os.O_WRONLY))
		signal.pause()
	END
	builder=$!
	servers+=("$builder")
	await_fifo held
}

end_builder() {
	kill -KILL "$builder"
	ended 137 "$builder"
}

begin_waiting_search() {
	kv-search "$@" >answer 3>&- &
	searcher=$!
	servers+=("$searcher")
	eventually awaits_reply "$searcher"
}

# bats test_tags=quick
@test "a search waits for the builder and uses its index, but a writer does not wait" {
	cp -a s copy
	kv-search -d copy -c row
	other_builder busy
	begin_waiting_search -c row
	kv-del o:1
	cp copy/search.* s
	before=$(index_files)
	end_builder
	ended 0 "$searcher"
	assert_equal "$(cat answer)" 1499
	assert_equal "$(index_files)" "$before"
}

# bats test_tags=quick
@test "a search builds the index itself if the builder is killed" {
	other_builder busy
	touch s/search.0000000000000001.tmp
	begin_waiting_search -c row
	[ -e s/search.0000000000000001.tmp ]
	end_builder
	ended 0 "$searcher"
	assert_equal "$(cat answer)" 1500
	[ ! -e s/search.0000000000000001.tmp ]
	[ -n "$(index_files)" ]
}

@test "a search does not depend on a builder that is stopped" {
	other_builder stopped
	run -0 timeout 120 kv-search -c row
	assert_output 1500
}

# bats test_tags=quick
@test "a search builds the index itself after its timeout" {
	other_builder busy
	run -0 timeout 120 kv-search -t 0.05 -c row
	assert_output 1500
}

@test "no filter waits for an index" {
	other_builder busy
	for _ in 1 2; do
		assert_equal "$(timeout 120 kv-search -w n=7)" o:7
	done
}

@test "a builder saves the index before its results are read" {
	mkfifo results
	kv-search --values -n 1500 row >results 3>&- &
	servers+=("$!")
	exec 8<results
	read -r -u 8 _
	[ -n "$(index_files)" ]
	exec 8<&-
}

@test "a builder raises its flag, unless it cannot save the index" {
	strace -o trace true || skip 'cannot trace here'
	# LeakSanitizer does not work under strace.
	export ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0
	raised='F_OFD_SETLK.*F_RDLCK.*l_start=7[0-9]{13},'
	reader=()
	[ "$(id -u)" -ne 0 ] || reader=(setpriv --bounding-set -dac_override)
	"${reader[@]}" true || skip 'cannot give up the rights of root'
	chmod a-w s
	run strace -o trace -e fcntl "${reader[@]}" kv-search -c row
	chmod u+w s
	assert_output 1500
	run ! grep -E "$raised" trace
	strace -o trace -e fcntl kv-search -c row
	grep -E "$raised" trace
}
