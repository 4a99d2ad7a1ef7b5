#!/usr/bin/env bats
# full.bats - disks that are full, and other things that there may be too little
# of: what needs more is refused, everything else goes on, and it passes.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# small_disk SIZE DIR... - a file system of that size at each, ended with the
# test.
small_disk() {
	local size=$1 dir

	shift
	for dir; do
		mkdir "$dir"
		mount -t tmpfs -o "size=$size" none "$dir" 2>/dev/null ||
			skip "mounting a small disk needs more rights than this has"
		disks+=("$PWD/$dir")
	done
}

disks=()

clean_up() {
	local disk end=$((SECONDS + 10))

	for disk in "${disks[@]}"; do
		until umount "$disk"; do # a server may not be quite gone
			[ $SECONDS -lt $end ] || return
		done
	done
}

# fill PREFIX [OPTION...] - sets PREFIX1, PREFIX2, ... to the file `value` until
# one is refused; `set` says how many were not. The options say where.
fill() {
	local prefix=$1 status=0

	shift
	set=0
	while [ $set -lt 1000 ]; do
		kv-set "$@" "$prefix$((set + 1))" - <value 2>err ||
			{ status=$?; break; }
		set=$((set + 1))
	done
	assert_equal $status 74
}

# until_set KEY VALUE [OPTION...] - until there is room for it.
until_set() {
	local end=$((SECONDS + 30)) key=$1 value=$2

	shift 2
	until kv-set "$@" "$key" "$value" 2>err; do
		[ $SECONDS -lt $end ] || fail "$(cat err)"
	done
}

check_values() {
	local i

	for ((i = $2; i <= set; i += $3)); do
		kv-get "$1$i" | cmp - value
	done
}

@test "a full disk refuses more, with 74, and takes it when something was deleted" {
	small_disk 8m disk
	store=disk/s start_server
	head -c 20000 /dev/urandom >value
	fill a
	run -0 cat err
	assert_output --regexp "the disk is full: .* needed in 'disk/s', .* free"
	[ $set -gt 150 ]
	check_values a 1 1
	[ "$(server_info full)" = 1 ]
	[ "$(server_info read_only)" = 0 ]
	[[ $(http_get /readyz) == '503 the store is full: the disk is full'* ]]
	for ((i = 1; i <= set; i += 2)); do
		kv-del "a$i"
	done
	until_set b 1
	[ "$(http_get /readyz)" = '200 ready' ]
	check_values a 2 2
	[ "$(kv-get b)" = 1 ]
	fill c
	[ $set -gt 50 ]
	store=disk/s restart_server
	check_values c 1 1
	[ "$(kv-get b)" = 1 ]
}

@test "the same without a server" {
	small_disk 8m disk
	head -c 20000 /dev/urandom >value
	fill a -d disk/s
	[ $set -gt 150 ]
	for ((i = 1; i <= set; i += 2)); do
		kv-del -d disk/s "a$i"
	done
	kv-get -d disk/s a2 | cmp - value
	fill b -d disk/s
	[ $set -gt 50 ]
	kv-get -d disk/s a2 | cmp - value
	run -0 kv-serve --check -d disk/s
}

@test "a disk that is full of expired keys takes the next write" {
	need_faketime
	small_disk 8m disk
	head -c 20000 /dev/urandom >value
	fill a -d disk/s --ttl 1h
	[ $set -gt 150 ]
	rm -f disk/s/survey.* # as after 0.6.0
	with_clock +2h kv-set -d disk/s first - <value
	fill b -d disk/s
	[ $set -gt 150 ]
	kv-get -d disk/s first | cmp - value
}

@test "so does one that has no space for the tombstones that a watcher needs" {
	need_faketime
	export KV_DIR=disk/s
	small_disk 16m disk
	kv-set --ttl 1h ban:first x
	kv-watch --once --state seen ban: >events
	run -74 kv-set --bulk --chunk 500 --ttl 1h < <(seq -f $'ban:%0500g\tx' 99999)
	run ! dd if=/dev/zero of=disk/other bs=64k
	head -c 20000 /dev/urandom >value
	with_clock +2h kv-set new - <value
	(($(du -sk disk/s | cut -f 1) < 6000))
	assert_equal "$(with_clock +2h kv-get --count)" 1
	with_clock +2h kv-watch --once --state seen ban: | cut -f 2 >events
	grep -x reset events
}

@test "so does one whose newest segment is an expired import" {
	small_disk 60m disk
	for round in 1 2 3; do
		awk -v r=$round 'BEGIN { for (i = 0; i < 13000; i++) printf "%d:%d\t%02000d\n", r, i, 0 }' |
			kv-set -d disk/s --bulk --ttl 0.001
	done
	assert_equal "$(kv-get -d disk/s --count)" 0
}

# write_after_deletes [WRAPPER...] - on a disk that another program has filled.
write_after_deletes() {
	export KV_DIR=disk/s
	small_disk 32m disk
	seq 120000 | awk '{ printf "%c:%06d\t%060d\n", 97 + $1 % 4, $1, $1 }' |
		kv-set --bulk --chunk 10000
	run ! dd if=/dev/zero of=disk/other bs=64k
	kv-del --prefix a:
	kv-del --prefix b:
	kv-del --chunk 2000 --prefix c:
	seq 1000 | awk '{ printf "new:%d\t%01000d\n", $1, $1 }' | "$@" kv-set --bulk
	assert_equal "$(kv-get --count)" 31000
}

@test "a program frees deleted keys before it reports a disk that another has filled" {
	write_after_deletes
}

@test "it does so even if each step takes longer than the delay after a failure" {
	need_faketime
	write_after_deletes with_clock '+0 x3000'
}

@test "a prefix of many keys is deleted on a full disk, and its space returns" {
	small_disk 32m disk
	store=disk/s start_server --search none
	run -74 kv-set --bulk --chunk 1000 < <(seq -f $'session:%060g\tx' 999999)
	keys=$(kv-get --count)
	[ "$keys" -gt 50000 ]
	run -0 kv-del --count --prefix session:
	assert_output "$keys"
	for i in {1..100}; do
		until_set "b$i" "$(printf '%0100000d' "$i")"
	done
}

@test "a disk too full for large writes keeps no history of deleted keys" {
	small_disk 40m disk
	store=disk/s start_server --search none
	awk 'BEGIN { for (i = 0; i < 3000; i++) printf "%d\t%01000d\n", i, 0 }' >records
	for ((i = 0; i < 20; i++)); do
		sed "s/^/$i:/" records | kv-set --bulk || break
	done
	[ "$i" -gt 3 ]
	[ "$i" -lt 20 ]
	kv-del --force --prefix ''
	set_deadline
	until kv-set --bulk records; do check_deadline; done
}

@test "a disk that others fill: the server starts, answers, and waits for room" {
	small_disk 16m disk
	head -c 20000 /dev/urandom >value
	store=disk/s start_server
	kv-set a - <value
	stop_server
	cat /dev/zero >disk/junk 2>/dev/null || true
	run -0 kv-serve -b -d disk/s --port 0
	server=$(head -n 1 disk/s/lock)
	servers+=("$server")
	kv-get a | cmp - value
	run -74 kv-set b 1
	assert_output --regexp 'the disk is full: [0-9.]+[KM] more is needed'
	kv-del a
	rm disk/junk
	until_set c 1
	fill d
	[ $set -gt 200 ]
}

@test "a server starts on a disk too full for its settings, and saves them later" {
	small_disk 8m disk
	kv-set -d disk/s list 'tomatoes and eggs'
	run ! dd if=/dev/zero of=disk/other bs=64k
	for bytes in 20000 500 1; do
		head -c $bytes /dev/urandom >value
		fill "$bytes:" -d disk/s
	done
	store=disk/s start_server --compress --stem english
	assert_equal "$(kv-search tomato)" list
	run -74 kv-set refused 1
	rm disk/other
	until_set a 1
	compresses() { [ "$(server_info compress)" = 1 ]; }
	eventually compresses
	stop_server
	store=disk/s start_server
	assert_equal "$(kv-stat --json | jq -r '.. | .compress? // empty')" 1
	assert_equal "$(kv-search tomato)" list
}

server_sockets() {
	find "/proc/$server/fd" -lname 'socket:*' | wc -l
}

@test "too many open files pass, too" {
	start_server
	idle=$(server_sockets)
	head -c 100000 /dev/urandom | base64 -w 0 >value
	for i in {1..40}; do
		printf '{"op":"set","key":"k%d","value":"%s"}\n' "$i" \
			"$(cat value)"
	done >requests
	kv-set before 1
	set_deadline
	until [ "$(server_sockets)" -eq "$idle" ]; do check_deadline; done
	files=$(find "/proc/$server/fd" -mindepth 1 | wc -l)
	prlimit --nofile=$((files + 1)): --pid "$server"
	talk <requests >replies
	run -0 grep -m 1 '"error":"FULL"' replies
	assert_output --partial 'Too many open files'
	prlimit --nofile=4096: --pid "$server"
	[ "$(kv-get before)" = 1 ]
	kv-del before
	end=$((SECONDS + 30))
	until [ "$(talk <requests | grep -c '"ok":true')" -eq 40 ]; do
		[ $SECONDS -lt $end ] || fail "$(cat s.log)"
	done
}

@test "a node whose disk is full leaves the leading to others, and catches up" {
	small_disk 8m n1
	start_cluster 3
	head -c 20000 /dev/urandom >value
	export KV_ADDR=127.0.0.1:${ports[n2]}
	set_deadline
	until [ "$(leader_of n2)" = n1 ]; do
		check_deadline
		ask n2 '{"op":"cluster_transfer","node":"n1"}' >transfer
	done
	for i in {1..400}; do
		kv-set --timeout 20 "k$i" - <value
	done
	[ "$(leader_of n2)" != n1 ]
	await_info n1 state 'no room on its disk'
	run -0 kv-cluster status -a "$KV_ADDR"
	assert_line 'n1: no room on its disk'
	kv-get k400 | cmp - value
	mount -o remount,size=32m n1
	await_info n1 state ok
	last=$(node_info "$(leader_of n2)" last_index)
	set_deadline
	until [ "$(node_info n1 applied_index)" -ge "$last" ]; do check_deadline; done
	KV_ADDR=127.0.0.1:${ports[n1]} kv-get --stale-ok k400 | cmp - value
}

@test "a cluster whose disks are full says so, and takes deletions" {
	small_disk 8m n1 n2 n3
	start_cluster 3
	head -c 20000 /dev/urandom >value
	export KV_ADDR=127.0.0.1:${ports[n1]}
	fill a --timeout 20
	[ $set -gt 100 ]
	check_values a 1 1
	for ((i = 1; i <= set; i += 2)); do
		kv-del "a$i"
	done
	until_set b 1
	check_values a 2 2
	for node in n1 n2 n3; do
		[ "$(node_info "$node" read_only)" = 0 ]
	done
}

@test "a masterless node without room reads what the others have" {
	small_disk 8m n1
	start_cluster 3 --mode masterless
	head -c 200000 /dev/urandom >value
	export KV_ADDR=127.0.0.1:${ports[n2]}
	set=60
	for ((i = 1; i <= set; i++)); do
		kv-set "k$i" - <value
	done
	await_info n1 state 'no room on its disk'
	export KV_ADDR=127.0.0.1:${ports[n1]}
	check_values k 1 1
	mount -o remount,size=32m n1
	await_info n1 keys 61
	await_info n1 state ok
}

@test "a limit to the size of files is an error, and ends no program" {
	run -74 prlimit --fsize=1024 kv-set -d other k v
	assert_output --partial "File too large"
	start_server
	prlimit --pid "$server" --fsize=1024:
	run -74 kv-set k v
	assert_output --partial "File too large"
	prlimit --pid "$server" --fsize=unlimited:
	end=$((SECONDS + 30))
	until kv-set k v; do
		[ $SECONDS -lt $end ] || fail "$(cat s.log)"
	done
	[ "$(kv-get k)" = v ]
}

@test "a full disk names the reader that keeps deleted keys" {
	small_disk 12m d
	export KV_DIR=d/s
	head -c 200000 /dev/urandom >value
	fill a
	run ! grep reader err
	exec {records}< <(exec kv-get --prefix a 3>&-)
	read -r -n 1 -u "$records"
	fill b
	exec {records}<&-
	grep 'a running reader keeps the space' err
}

@test "kv-stat calls a directory full exactly while it refuses to grow" {
	small_disk 16m disk
	export KV_DIR=disk/s
	head -c 20000 /dev/urandom >value
	kv-set first 1
	kv-stat
	fill a
	run -1 kv-stat
	assert_output --regexp 'disk is full: .* more is needed'
	kv-del --prefix a1
	kv-stat
	fill b
	run -1 kv-stat
	mount -o remount,size=64m disk
	kv-stat
}

@test "a program gives up its search files rather than refuse a write" {
	small_disk 200m disk
	export KV_DIR=disk/s
	seq 100000 | awk '{ print "doc:" $1 "\tw" $1 " x" $1 * 7 " y" $1 * 13 }' |
		kv-set --bulk --chunk 5000
	kv-search w17
	compgen -G 'disk/s/search.0*'
	head -c 900000 /dev/urandom >value
	fill a
	run ! compgen -G 'disk/s/search.0*'
	kv-del --prefix a
	assert_equal "$(kv-search w17)" doc:17
}

# churn - overwrites the same keys, with several times the size of a disk.
churn() {
	awk 'BEGIN { srand(1); for (i = 0; i < 60000; i++)
		printf "k%d\t%01000d\n", rand() * 10000, i }' |
		kv-set --bulk --chunk 200 --timeout 60 2>&1 | { ! grep -v duplicate; }
}

@test "a server makes a write wait for compaction instead of refusing it" {
	small_disk 16m disk
	store=disk/s start_server
	churn
}

@test "the only client of a full server gets an answer to each write" {
	small_disk 32m disk
	store=disk/s start_server
	run -74 kv-set --bulk --chunk 2000 < <(seq -f $'o:%08g\t'"$(printf %060d 0)" 600000)
	for i in {1..5}; do
		kv-del "o:0000000$i"
		printf '{"op":"set","key":"big","value":"%0200000d"}\n' 0 >request
		run -0 timeout 20 "$tests/socket" talk "$KV_ADDR" <request
		assert_output --regexp '"ok":true|"FULL"'
	done
}

@test "a cluster makes a write wait for compaction too" {
	small_disk 18m n1 n2 n3
	start_cluster 3
	export KV_ADDR=127.0.0.1:${ports[n1]}
	churn
}

@test "a follower with a smaller disk keeps the space to compact" {
	small_disk 12m n1 n2
	start_cluster 3
	export KV_ADDR=127.0.0.1:${ports[n3]}
	run ! kv-set --bulk --chunk 50 < <(seq -f $'k%g\t'"$(printf %01000d 0)" 99999)
	kv-get --keys | grep '[1-8]$' >most
	deletes() { kv-del --chunk 500 --keys-from most || [ $? = 1 ]; }
	eventually deletes
	head -c 20000 /dev/urandom >value
	for i in {1..100}; do until_set "b$i" "$(printf '%020000d' "$i")"; done
}

@test "a masterless cluster says what a write lacks, and frees its full disks" {
	small_disk 32m n1 n2 n3
	start_cluster 3 --mode masterless
	export KV_ADDR=127.0.0.1:${ports[n1]}
	seq -f $'k%g\t'"$(printf %01000d 0)" 40000 >rows
	run -74 kv-set --bulk < <(head -n 18000 rows)
	assert_output --regexp 'more is needed.*--chunk'
	run ! kv-set --bulk --chunk 500 <rows
	kv-del --prefix k
	for i in {1..100}; do until_set "b$i" "$(printf '%020000d' "$i")"; done
}

@test "a masterless node with a smaller disk takes a large deletion" {
	small_disk 24m n1
	start_cluster 3 --mode masterless
	export KV_ADDR=127.0.0.1:${ports[n2]}
	seq -f $'k%g\t'"$(printf %01000d 0)" 35000 | kv-set --bulk --chunk 500
	kv-del --prefix k
	await_info n1 keys 1
	await_info n1 state ok
}

@test "a full masterless cluster deletes in chunks values as small as their tombstones" {
	small_disk 32m n1 n2 n3
	start_cluster 3 --mode masterless
	export KV_ADDR=127.0.0.1:${ports[n1]}
	run ! kv-set --bulk --chunk 2000 < <(seq -f $'u:%026g\t1' 400000)
	kv-del --prefix u --chunk 5000
}

# outgrow KEYS - n1 has room for 23,000 of the cluster's values. It is offered a
# snapshot if it lacks more than half of the live data. The leader counts that in
# whole segments, so a test must stay 8,000 values away from that point.
outgrow() {
	small_disk 24m n1
	start_cluster 3
	export KV_ADDR=127.0.0.1:${ports[n2]}
	eventually kv-cluster transfer n2
	seq -f $'k%05g\t'"$(printf %01000d 0)" "$1" | kv-set --bulk --chunk 500
}

@test "a full follower gets past the entries that a later deletion has undone" {
	outgrow 35000
	id=$(node_info n1 node_id)
	kv-del --prefix k
	kv-set after 1
	eventually kv-get -a unix:n1/kv.sock --stale-ok after
	await_info n1 state ok
	assert_equal "$(node_info n1 node_id)" "$id"
}

@test "a follower is refilled if its store leaves no room for a snapshot" {
	outgrow 40000
	for prefix in k0 k1 k2{0..4}; do kv-del --prefix "$prefix"; done
	kv-set after 1
	eventually kv-get -a unix:n1/kv.sock --stale-ok after
	await_info n1 state ok
	assert_equal "$(kv-get -a unix:n1/kv.sock --stale-ok --count --prefix k)" 15001
}

@test "a full follower that cannot hold the data keeps its store and its vote" {
	outgrow 26000
	id=$(node_info n1 node_id)
	await_info n1 state 'no room on its disk'
	mount -o remount,size=64m n1
	eventually kv-get -a unix:n1/kv.sock --stale-ok k26000 >/dev/null
	assert_equal "$(node_info n1 node_id)" "$id"
	run ! grep snapshot n1.log
}

@test "a follower is not erased for a snapshot that its whole disk cannot hold" {
	outgrow 70000
	id=$(node_info n1 node_id)
	has_tried() { [ "$(grep -c 'cannot receive a snapshot' n1.log)" -ge 4 ]; }
	eventually has_tried
	kill_node n2
	mount -o remount,size=300m n1
	eventually kv-set -a "127.0.0.1:${ports[n3]}" after 1
	assert_equal "$(node_info n1 node_id)" "$id"
}

@test "adding the space that a refusal names is enough" {
	small_disk 64m disk
	seq -f $'k%g\t'"$(printf %01000d 0)" 35000 >rows
	run -74 kv-set -d disk/s --bulk <rows
	[[ $output =~ ([0-9]+)M\ more\ is\ needed ]]
	mount -o "remount,size=$((64 + BASH_REMATCH[1]))m" disk
	kv-set -d disk/s --bulk <rows
}
