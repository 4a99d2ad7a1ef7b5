# persistence.bats - what was acknowledged outlives the server, however it ends.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# bats test_tags=quick
@test "a value outlives a restart" {
	start_server
	kv-set colour blue
	stop_server
	start_server
	[ "$(kv-get colour)" = blue ]
}

# bats test_tags=quick
@test "a value outlives SIGKILL" {
	start_server
	kv-set colour blue
	restart_server
	[ "$(kv-get colour)" = blue ]
}

# bats test_tags=quick
@test "an overwritten value stays overwritten, a deleted key deleted" {
	start_server
	kv-set colour blue
	kv-set shape round
	kv-set colour green
	kv-del shape
	restart_server
	[ "$(kv-get colour)" = green ]
	run -1 kv-get shape
}

# bats test_tags=quick
@test "each of many writes outlives a SIGKILL right after it" {
	for i in 1 2 3 4 5 6 7 8 9 10; do
		start_server
		kv-set "key$i" "value $i"
		kill_server
	done
	start_server
	for i in 1 2 3 4 5 6 7 8 9 10; do
		[ "$(kv-get "key$i")" = "value $i" ]
	done
}

# Sets a key with a growing number until it is no longer acknowledged.
count_up() {
	local i=0

	while kv-set "$1" $((i + 1)) 2>>"$1.err"; do
		i=$((i + 1))
		echo $i >"$1.acked"
	done
	echo $i >"$1.acked"
}

@test "writers that are cut off find at least what was acknowledged" {
	for round in 1 2 3 4 5; do
		start_server
		pids=()
		for writer in a b c d; do
			rm -f "$writer.acked"
			count_up "$writer" 3>&- &
			pids+=($!)
		done
		for writer in a b c d; do
			set_deadline
			until [ -s "$writer.acked" ] &&
				[ "$(cat "$writer.acked")" -ge $((round * 3)) ]; do
				check_deadline
				kill -0 "$server"
			done 2>/dev/null
		done
		kill_server
		reap "${pids[@]}"
		start_server
		for writer in a b c d; do
			# The write under way may or may not have made it.
			found=$(kv-get "$writer")
			[ "$found" -ge "$(cat "$writer.acked")" ]
			[ "$found" -le $(($(cat "$writer.acked") + 1)) ]
		done
		kill_server
	done
}

@test "a time to live goes on over a restart" {
	start_server
	kv-set --ttl 0.2 short 1
	kv-set --ttl 1000 long 1
	restart_server
	set_deadline
	until ! kv-get short; do check_deadline; done
	[ "$(kv-get long)" = 1 ]
	left=$(talk '{"op":"get","key":"long"}' | jq '.ttl > 900 and .ttl <= 1000')
	[ "$left" = true ]
}

@test "versions go on growing over a restart" {
	start_server
	before=$(kv-set --print-version a 1)
	restart_server
	after=$(kv-set --print-version a 2)
	[ "$after" -gt "$before" ]
}

@test "a server that was killed leaves a socket file that the next replaces" {
	start_server
	kill_server
	[ -S s/kv.sock ]
	start_server
	kv-set a 1
	stop_server
	[ ! -e s/kv.sock ]
}

@test "opening twice in a row gives the same store" {
	start_server
	numbers 2000 | kv-set --bulk
	kv-del -f --prefix key1
	kill_server
	dump -d s >first
	dump -d s | cmp - first
	[ "$(wc -l <first)" -eq $((2000 - 1111)) ]
}

@test "writes with failing syncs are as durable as others" {
	start_server --debug-seed 1 --debug-rate 50
	for i in $(seq 1 40); do
		kv-set --debug-unreliable "key$i" "$i"
	done
	kv-del --debug-unreliable key40
	injected=$(server_info injected_failures)
	[ "$injected" -gt 5 ]
	[ "$injected" -lt 36 ]
	restart_server
	[ "$(kv-get --count)" -eq 39 ]
	for i in $(seq 1 39); do
		[ "$(kv-get "key$i")" = "$i" ]
	done
}

@test "without --debug-unreliable no sync is made to fail" {
	start_server --debug-rate 100
	kv-set a 1
	[ "$(server_info injected_failures)" -eq 0 ]
}

# A disk that fails while the file `broken` is there.
failing_disk() {
	cat >disk.c <<-'END'
		#include <errno.h>
		#include <sys/syscall.h>
		#include <unistd.h>
		int fdatasync(int fd)
		{
			if (access("broken", F_OK) != 0)
				return (int)syscall(SYS_fdatasync, fd);
			errno = EIO;
			return -1;
		}
	END
	${CC:-gcc} -shared -fPIC -o disk.so disk.c
	sanitized && skip "a sanitizer has to be loaded first"
	export LD_PRELOAD=$PWD/disk.so
}

@test "of a write that met a failing disk nobody is told that it is not stored" {
	failing_disk
	kv-set -d s colour blue
	touch broken
	run -75 kv-set -d s colour green
	assert_output --partial 'the write may or may not have been applied: '
	rm broken
	run -0 kv-get -d s colour
	assert_output --regexp '^(blue|green)$'
	start_server
	kv-set shape round
	touch broken
	run -75 kv-set colour red
	assert_output --partial 'the write may or may not have been applied: '
	run -74 kv-set colour white
	assert_output --partial 'the store is read-only: '
	[[ $(http_get /readyz) == '503 the store is read-only: '* ]]
	assert_equal "$(kv-get shape)" round
	rm broken
	restart_server
	run -0 kv-get colour
	assert_output --regexp '^(blue|green|red)$'
}

@test "without a server an expired key stays gone when the clock steps back" {
	need_faketime
	kv-set -d clock --ttl 3600 session secret
	kv-set -d clock --ttl 7200 listed secret
	run -1 with_clock +5000 kv-get -d clock session
	run -1 kv-get -d clock session
	run -0 kv-get -d clock listed
	run -1 with_clock +9000 kv-get -d clock --prefix l
	kv-set -d clock --ttl 1800 new v
	run -0 kv-get -d clock --keys --prefix ''
	assert_output new
}

@test "large writes skip the zero fill, and survive kill -9" {
	local before

	fallocate -l 1M probe || skip 'the file system cannot allocate space'
	[ "$(df --output=avail . | tail -n 1)" -gt $((2 << 20)) ] ||
		skip 'a nearly full disk is always filled with zeros'
	start_server
	[ -r "/proc/$server/io" ] || skip 'the kernel does not count writes'
	head -c 300000 /dev/urandom >value
	kv-set first - <value
	kv-set second - <value
	before=$(awk '/^wchar/ { print $2 }' "/proc/$server/io")
	for i in $(seq 20); do
		kv-set "k$i" - <value
	done
	[ "$(awk '/^wchar/ { print $2 }' "/proc/$server/io")" -lt $((before + 9000000)) ]
	kv-set small 1
	restart_server
	kv-get k20 | cmp - value
	[ "$(kv-get --count)" -eq 23 ]
}

# churn DIR N - overwrites a large value, so that segments come and go.
churn() {
	head -c 900000 /dev/urandom >bytes
	for _ in $(seq "$2"); do
		kv-set -d "$1" report - <bytes
	done
}

@test "a copy over an older one shows no deleted key, nor does its salvage" {
	kv-set -d original user admin
	churn original 2
	cp -a original copy
	kv-del -d original user
	churn original 30
	cp -a original/. copy
	run -1 kv-get -d copy user
	kv-serve -d copy --salvage --to salvaged
	run -1 kv-get -d salvaged user
	kv-get -d salvaged report | cmp - bytes
	grep -q admin copy/*.log
	kv-set -d copy k v
	run -1 grep -q admin copy/*.log
}

@test "a copy over an older one is salvaged whichever segment header is damaged" {
	kv-set -d source precious 1
	churn source 2
	cp -a source copy
	churn source 12
	kv-set -d source precious 2
	cp -a source/. copy
	for file in copy/*.log; do
		flip "$file" 20
		run kv-serve -d copy --salvage --to salvaged
		refute_output --partial 'two copies'
		assert_equal "$(kv-get -d salvaged precious)" 2
		kv-get -d salvaged report | cmp - bytes
		flip "$file" 20
		rm -r salvaged
	done
}

@test "two copies that were both written to are refused, and lose nothing" {
	churn mixed 2
	cp -a mixed other
	churn other 30
	churn mixed 2
	kv-set -d mixed precious 1
	cp -an other/. mixed || true # newer versions of cp fail if they skip a file
	run -65 kv-set -d mixed k v
	assert_output --partial 'mixes files of two copies'
	run kv-serve -d mixed --salvage --to salvaged
	assert_output --partial 'two copies'
	assert_equal "$(kv-get -d salvaged precious)" 1
}

@test "two copies are also refused if the clock once was far ahead" {
	need_faketime
	with_clock +2d kv-set -d early x 1
	churn early 2
	cp -a early fork
	churn fork 30
	churn early 2
	kv-set -d early precious 1
	cp -an fork/. early || true
	run -65 kv-set -d early k v
	grep -q precious early/*.log
}

@test "a copy that only appended is refused on top of one that compacted" {
	kv-set -d ahead k v
	cp -a ahead behind
	churn ahead 30
	kv-set -d behind precious 1
	cp -a behind/. ahead
	run -65 kv-set -d ahead k v
	assert_output --partial 'mixes files of two copies'
	run -65 kv-serve -d ahead --salvage --to salvaged
	assert_equal "$(kv-get -d salvaged precious)" 1
}

@test "an interrupted copy over an older one loses nothing, whichever file is absent" {
	kv-set -d source precious 1
	churn source 2
	cp -a source older
	churn source 30
	for file in source/*.log source/kv.mark; do
		rm -rf partial salvaged
		cp -a older partial
		tar -C source -c --exclude "${file#*/}" . | tar -C partial -x
		before=$(ls partial/*.log)
		kv-set -d partial k v || assert_equal "$(ls partial/*.log)" "$before"
		run kv-serve -d partial --salvage --to salvaged
		assert_equal "$(kv-get -d salvaged precious)" 1
	done
}

@test "the rsync command of kv(7) copies a write that changes no size or time" {
	command -v rsync || skip 'needs rsync'
	recipe=$(sed -n 's/^\.Dl \(.*rsync .*\)/\1/p' "$source_dir/man/kv.7")
	for release in 41 42; do
		kv-set -d mystore release $release
		touch -d 2020-01-01 mystore/*
		sh -c "$recipe"
		assert_equal "$(kv-get -d copy release)" $release
	done
	kv-serve --check -d copy
}
