#!/usr/bin/env bats
# backup.bats - kv-backup, and restoring its dumps with kv-set --replace.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# Waits for the clock's next second, so that commits get another time.
next_second() {
	local second=$EPOCHSECONDS

	eventually is_after "$second"
}

is_after() {
	[ "$EPOCHSECONDS" -gt "$1" ]
}

records() {
	kv-backup --dump "$@" archive | jq -r 'select(.key) | "\(.key)=\(.value)"' |
		paste -s -d ' '
}

is_current() {
	cmp -s <(kv-backup --dump archive 2>/dev/null) <(kv-get --dump "$@")
}

follow() {
	kv-backup --follow --interval 0.1 "$@" archive 2>backup.log 3>&- &
	backup=$!
	servers+=("$backup")
	eventually test -e archive/000000000001.base
}

undo_a_mistake() {
	local before

	printf 'web:host\ta\nweb:port\t80\nother\t1\n' | kv-set --bulk "$@"
	run -0 kv-backup "$@" archive
	assert_output ''
	kv-set "$@" web:host b
	before=$EPOCHSECONDS
	next_second
	kv-del "$@" --prefix web:
	kv-set "$@" web:stray x
	kv-set "$@" other 2
	run -0 kv-backup "$@" archive
	assert_output ''
	kv-backup --dump --at "@$before" -p web: archive |
		kv-set "$@" --bulk --replace web:
	run -0 dump "$@"
	assert_output $'other\t2\nweb:host\tb\nweb:port\t80'
}

@test "a prefix delete is undone without a server" {
	undo_a_mistake -d s
}

# bats test_tags=quick
@test "a prefix delete is undone through a server" {
	start_server
	undo_a_mistake
}

# bats test_tags=quick
@test "a prefix delete is undone in a Raft cluster" {
	kv_setup
	undo_a_mistake
}

# bats test_tags=quick
@test "a dump from an archive has the bytes of kv-get --dump" {
	start_server
	numbers 3000 | kv-set --bulk
	printf 'a\0b\377' | kv-set $'bin\xff' -
	kv-set --ttl 1000 'grüße:日本語' '{"a":"\n"}'
	kv-backup archive
	head -c 3000000 /dev/urandom | kv-set large -
	echo '[1,2,3]' >vector
	kv-set --vector vector near text
	kv-set empty ''
	kv-lock lock true
	kv-backup archive
	is_current
	run -0 kv-backup --verify archive
	assert_output ''
}

@test "programs without a server keep the log for the next backup" {
	seq 40000 | awk '{ printf "k%d\t%0200d\n", $1, $1 }' >input
	kv-set -d s --bulk --chunk 2000 input
	kv-backup -d s archive
	for _ in 1 2; do
		kv-set -d s --bulk --chunk 2000 input
		kv-del -d s --prefix k
	done
	run -0 kv-backup -d s archive
	assert_output ''
	[ "$(kv-backup --list archive | cut -f 1,4,5)" = $'range\t20\t62' ]
}

@test "--log prints each value of a key with its time" {
	kv-set -d s web:host a
	kv-backup -d s archive
	kv-set -d s web:host $'b\tc'
	kv-set -d s web:hostname other
	kv-del -d s --prefix web:
	kv-set -d s web:x 1
	kv-del -d s --prefix web:
	printf 'web:host\t1\nweb:host\t2\n' | kv-set -d s --bulk --replace web:
	kv-backup -d s archive
	run -0 kv-backup --log web:host archive
	assert_line --regexp $'^20..-..-..T..:..:..Z\t1\tbase\ta$'
	[ "$(cut -f 2- <<<"$output")" = $'1\tbase\ta\n2\tset\tb\\tc\n4\tdel\n7\tset\t2' ]
	[ "$(kv-backup --log web:host -j archive | jq -r 'select(.at == "2").value')" = $'b\tc' ]
	[ "$(records --at 3)" = $'web:host=b\tc web:hostname=other' ]
	run -1 kv-backup --log never archive
}

@test "lost history leaves a gap, which is shown and refused" {
	start_server --history 0
	kv-set k first
	kv-backup archive
	head -c 1000000 /dev/zero >value
	set_deadline
	while [ -e s/0000000000000001.log ]; do
		kv-set k - <value
		check_deadline
	done
	kv-set k last
	run -0 kv-backup archive
	assert_output --partial 'leaves a gap'
	[ "$(kv-backup --list archive | cut -f 1 | xargs)" = 'range gap range' ]
	[ "$(records --at 1)" = k=first ]
	[ "$(records)" = k=last ]
	run -65 --separate-stderr kv-backup --dump --at 2 archive
	[[ $stderr == *'has a gap between position 1 and position'* ]]
	run -65 kv-set --bulk <<<"$output"
}

@test "a time before or after the archive is refused" {
	kv-set -d s k v
	kv-backup -d s archive
	run -65 kv-backup --dump --at '1 day ago' archive
	assert_output --partial "'archive' begins at"
	run -65 kv-backup --dump --at 2100-01-01 archive
	assert_output --partial "'archive' ends at"
	run -2 kv-backup --dump --at soon archive
}

@test "another store's archive, a store and an empty directory are refused" {
	kv-set -d s k v
	kv-set -d t k v
	kv-backup -d s archive
	run -65 kv-backup -d t archive
	assert_output --partial 'archive of another store'
	run -65 kv-backup -d t --base archive
	run -2 kv-backup -d s t
	mkdir empty
	run -65 kv-backup --verify empty
}

@test "a store that was replaced by an older copy starts a new base" {
	kv-set -d s k 1
	cp -a s copy
	kv-set -d s k 2
	kv-backup -d s archive
	kv-set -d copy k other
	kv-set -d copy l 1
	run -0 kv-backup -d copy archive
	assert_output --partial 'leaves a gap'
	is_current -d copy
}

@test "a missing or damaged file is refused, and older states stay" {
	for i in 1 2 3; do
		kv-set -d s k $i
		kv-backup -d s archive
	done
	files=(archive/*.changes)
	mv "${files[-2]}" aside
	run -65 kv-backup --verify archive
	assert_output --partial 'is missing'
	run -65 kv-backup --dump archive
	[ "$(records --at 1)" = k=1 ]
	mv aside "${files[-2]}"
	flip "${files[-1]}" 12
	run -65 kv-backup --verify archive
	assert_output --partial "'${files[-1]}' is damaged"
	run -65 kv-backup --dump archive
	refute_output --partial kv_dump_end
	[ "$(records --at 2)" = k=2 ]
}

@test "a value that the store has lost fails the backup, but not the others" {
	start_server
	kv-set a precious
	kv-set b 2
	flip_text s precious
	run -65 kv-backup archive
	assert_output --partial 'lacks damaged values (1)'
	run -65 kv-backup --dump archive
	[ "$(records -p b)" = b=2 ]
	kv-set a new
	kv-backup archive
	is_current
}

@test "--keep removes older states" {
	kv-set -d s k 1
	kv-backup -d s archive
	kv-set -d s k 2
	kv-backup -d s --keep 1h archive
	[ "$(records --at 1)" = k=1 ]
	kv-backup --prune --keep 0s archive
	run -65 kv-backup --dump --at 1 archive
	kv-set -d s k 3
	run -0 kv-backup -d s archive
	assert_output ''
	[ "$(records --at 2)" = k=2 ]
	kv-backup --verify archive
}

@test "--prune counts the time since the last backup" {
	kv-set -d s k 1
	kv-backup -d s archive
	kv-set -d s k 2
	kv-backup -d s archive
	next_second
	next_second
	kv-backup --prune --keep 1s archive
	run -65 kv-backup --dump --at 1 archive
}

@test "--follow outlives a killed server, and SIGTERM takes the last writes" {
	start_server
	follow --keep 1h
	run -75 kv-backup archive
	kv-set a 1
	restart_server
	kv-set b 2
	eventually is_current
	kv-set c 3
	kill -TERM $backup
	reap $backup
	[ "$(records)" = 'a=1 b=2 c=3' ]
	[ "$(kv-backup --list archive | wc -l)" -eq 1 ]
}

@test "--follow has no gap after leader changes and kill -9" {
	kv_setup
	follow
	for i in 1 2; do
		numbers $((i * 500)) | kv-set --bulk --chunk 50
		leader=$(kv_leader)
		kv-cluster down "$leader"
		kv-set --timeout 60 round $i
		eventually is_current
		kv-cluster up "$leader"
	done
	kill -KILL $backup
	reap $backup || :
	kv-set last 1
	run -0 kv-backup -t 60 -a "$(kv_address "$(kv_follower)")" archive
	assert_output ''
	is_current
	[ "$(kv-backup --list archive | wc -l)" -eq 1 ]
}

@test "a base from a lagging follower does not hide the writes that it lacks" {
	local follower others moment

	kv_setup
	kv-set k old
	follower=$(kv_follower)
	others=$(printf '%s\n' n1 n2 n3 | grep -vx "$follower" | paste -s -d ,)
	# The follower answers once it has applied the write.
	kv-search -t 60 -a "$(kv_address "$follower")" old
	kv-cluster partition "$follower/$others"
	kv-set -t 60 k new
	moment=$(date +%s)
	eventually is_after "$moment"
	follow -t 60 -a "$(kv_address "$follower"),$KV_ADDR"
	assert_equal "$(records)" k=old
	kv-cluster heal
	eventually is_current
	assert_equal "$(records --at "@$moment" 2>&1)" k=new
}

@test "a backup that cannot be written fails and leaves nothing" {
	head -c 300000 /dev/urandom | kv-set -d s k -
	run -74 prlimit --fsize=100000 kv-backup -d s archive
	[ ! -e archive ]
	kv-backup -d s archive
	is_current -d s
}

@test "a masterless cluster gets full backups" {
	kv_setup --mode masterless
	numbers 100 | kv-set --bulk
	run -0 kv-backup archive
	assert_output --partial 'took a full backup (a masterless cluster has no'
	is_current
	kv-set key1 changed
	kv-set key0 stray
	run -0 kv-backup --list archive
	assert_output --regexp $'^full\t'
	kv-backup --dump --at "$(cut -f 2 <<<"$output")" archive |
		kv-set --bulk --replace key
	is_current
	run -2 kv-backup --follow archive
}

@test "an admin or a pure reader gets the log, and a writer full backups" {
	umask 077
	for user in 'root admin' 'reader r:' 'writer rw:' 'app r:app:'; do
		head -c 32 /dev/urandom | base64 >"${user% *}.token"
		echo "${user% *} $(kv-serve --hash-token <"${user% *}.token") ${user#* }"
	done >users
	start_server --users users
	kv-set k v
	KV_TOKEN_FILE=root.token run -0 kv-backup -a "127.0.0.1:$port" archive
	assert_output ''
	KV_TOKEN_FILE=reader.token run -0 kv-backup -a "127.0.0.1:$port" archive
	assert_output ''
	KV_TOKEN_FILE=writer.token run -0 kv-backup -a "127.0.0.1:$port" full
	assert_output --partial 'reading the log requires'
	KV_TOKEN_FILE=app.token run -77 kv-backup -a "127.0.0.1:$port" none
}

@test "stores of both releases are backed up" {
	for release in ae979d9 9ea31c7; do
		mkdir $release
		tar -xf "$source_dir/t/releases/$release.tar.gz" -C $release
		kv-backup -d $release/solo archive
		is_current -d $release/solo
		kv-set -d $release/solo new 1
		kv-backup -d $release/solo archive
		is_current -d $release/solo
		rm -r archive
	done
}

@test "an empty dump, and replacing every key, need --force" {
	kv-set -d s other 1
	kv-backup -d s archive
	kv-set -d s web:a 1
	kv-backup --dump -p web: archive >empty
	run -65 kv-set -d s --bulk --replace web: empty
	kv-set -d s --bulk --force --replace web: empty
	is_current -d s
	kv-set -d s web:a 1
	kv-backup --dump archive >all
	run -65 kv-set -d s --bulk --replace web: all
	run -2 kv-set -d s --bulk --replace '' all
	kv-set -d s --bulk --force --replace '' all
	is_current -d s
}

@test "a large difference from a dump is written in pieces, with a warning" {
	start_server
	seq 2 2 8000 | awk '{ printf "k%05d\t%05000d\n", $1, $1 }' | kv-set --bulk
	kv-set l 1
	kv-backup archive
	seq 0 3 30000 | awk '{ printf "k%05d\tnew\n", $1 }' | kv-set --bulk
	kv-backup --dump -p k archive >large
	run -0 kv-set --bulk --replace k large
	assert_output ''
	is_current
	seq 30000 | awk '$1 % 20 { printf "k%05d\tnew\n", $1 }' | kv-set --bulk
	run -0 kv-set --bulk --replace k large
	assert_output --partial 'too large for one atomic write'
	is_current
}

@test "a base is whole after the store has replaced its only log segment" {
	start_server --scrub-rate 4M
	kv-set b 50
	kv-set a overwritten
	kv-set a 40
	kv-set c 10
	file=s/0000000000000001.log
	flip $file $(($(grep -abo overwritten $file | cut -d : -f 1) - 1))
	eventually test ! -e $file
	kv-backup archive
	[ "$(records)" = 'a=40 b=50 c=10' ]
	run -0 kv-backup archive
	assert_output ''
	kv-set d 1
	run -0 kv-backup archive
	assert_output ''
	is_current
}

@test "a backup does not build on a truncated or removed file" {
	start_server
	for i in 1 2 3; do
		kv-set k$i v
		kv-backup archive
	done
	truncate -s 100 archive/000000000002.changes
	run -0 kv-backup archive
	assert_output --partial 'taking a new base'
	is_current
	rm -r archive
	follow
	rm archive/*.base archive/*.changes 2>/dev/null || :
	kv-set k4 v
	eventually is_current
}

@test "pruning removes no file while a dump reads the archive" {
	head -c 1000000 /dev/urandom | kv-set -d s a -
	head -c 1000000 /dev/urandom | kv-set -d s b -
	kv-backup -d s archive
	kv-get -d s --dump >expected
	exec {fd}< <(kv-backup --dump archive 3>&-)
	read -r -u "$fd" first
	kv-del -d s b
	kv-backup -d s --keep 0s archive
	[ -e archive/000000000001.base ]
	{ echo "$first" && cat <&"$fd"; } | cmp - expected
	wait $!
	kv-backup --prune --keep 0s archive
	[ ! -e archive/000000000001.base ]
}

@test "kv-set warns that keys of a dump have expired" {
	expiry=$((EPOCHSECONDS + 4))
	echo "{\"key\":\"k\",\"value\":\"v\",\"expires_ms\":${expiry}000}" |
		kv-set -d s --bulk --json
	kv-backup -d s archive
	eventually is_after $((expiry - 1))
	kv-backup --dump --at 1 archive >old
	run -0 kv-set -d t --bulk old
	assert_output --partial 'have expired since it was made (1)'
}
