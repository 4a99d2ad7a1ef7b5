# backup.bats - kv-backup reads the change log of a store in Ceph.
# shellcheck disable=SC2154 # the helper sets variables

setup() {
	load ../bats/support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# start_two [OPTION...] - front ends s and t of a store with a change log, at
# $first and $second. Clients use s, which is $server.
start_two() {
	store=t start_server --rados "$pool-s" "$@"
	second=127.0.0.1:$port
	start_server "$@"
	first=127.0.0.1:$port
}

# Waits for the clock's next second, so that commits get another time.
next_second() { eventually is_after "$EPOCHSECONDS"; }
is_after() { [ "$EPOCHSECONDS" -gt "$1" ]; }

records() {
	kv-backup --dump "$@" archive | jq -r 'select(.key) | "\(.key)=\(.value)"' |
		paste -s -d ' '
}

is_current() {
	cmp -s <(kv-backup --dump archive 2>/dev/null) <(kv-get -d t --dump)
}

is_absent() { ! kv-get "$1"; }
kinds() { kv-backup --list archive | cut -f 1 | paste -s -d ' '; }

back_up() {
	run -0 kv-backup "$@" archive
	assert_output ''
}

follow() {
	kv-backup --follow --interval 0.1 "$@" archive 2>backup.log 3>&- &
	backup=$!
	servers+=("$backup")
	eventually test -e archive/000000000001.base
}

# churn N - sets and deletes keys through t, in N rounds.
churn() {
	for i in $(seq "$1"); do
		seq "$i" 7 300 | sed "s/.*/key&\tround $i/" | kv-set -d t --bulk
		kv-del -d t "key$((i + 7))"
	done
}

@test "a base is followed by increments through any front end" {
	start_two
	numbers 200 | kv-set --bulk
	back_up -a "$first"
	kv-set key1 '{"città":"東京"}'
	kv-del key2
	printf '\xff\0' | kv-set -d t $'binary\xfe' -
	back_up -a "$second"
	is_current
	kv-del --prefix key1
	back_up -a "$first"
	is_current
	assert_equal "$(echo archive/*.base)" archive/000000000001.base
	assert_equal "$(kinds)" range
	run -0 kv-backup --log key1 archive
	assert_equal "$(cut -f 3- <<<"$output")" \
		$'base\tvalue 1\nset\t{"città":"東京"}\ndel'
	kv-backup --verify archive
}

@test "an empty store gets a base" {
	start_two
	back_up
	assert_equal "$(records)" ''
	kv-set k v
	back_up
	assert_equal "$(records) $(kinds)" 'k=v range'
}

@test "full backups name the option, and their archive continues with it" {
	KV_TEST_POOL='' start_server --rados "$pool-s"
	kv-set a 1
	run -0 kv-backup archive
	assert_output --regexp "took a full backup.*kv-serve --change-log"
	run -2 kv-backup --follow archive
	assert_output --partial 'kv-serve --change-log'
	stop_server
	start_two
	back_up
	kv-set b 2
	back_up
	assert_equal "$(records)" 'a=1 b=2'
	assert_regex "$(kinds)" '^full (gap )?range$'
}

@test "a store is restored as it was at a time, or at a position" {
	start_two
	kv-set '{a}1' old
	back_up
	next_second
	printf '{a}1\tnew\n{a}2\tnew\n' | kv-set -d t --bulk
	before=$EPOCHSECONDS
	next_second
	kv-del --prefix '{a}'
	kv-set stray x
	next_second
	back_up
	assert_equal "$(records --at "@$before")" '{a}1=new {a}2=new'
	at=$(kv-backup --log '{a}2' archive | head -n 1 | cut -f 2)
	assert_equal "$(records --at "$at")" '{a}1=new {a}2=new'
	assert_equal "$(records --at $((at - 1)))" '{a}1=old'
	kv-backup --dump --at "@$before" archive |
		kv-set --bulk --force --replace ''
	assert_equal "$(dump)" $'{a}1\tnew\n{a}2\tnew'
}

@test "a continuous backup has no gap when its front end is killed" {
	start_two
	follow -a "$first,$second"
	churn 5
	eventually is_current
	churn 20 3>&- &
	writer=$!
	kill_server
	reap $writer
	kill -TERM "$backup"
	reap "$backup"
	is_current
	assert_equal "$(kinds) $(cat backup.log)" 'range '
}

@test "a continuous backup leaves a front end that hangs" {
	start_two
	follow -a "$first,$second"
	kill -STOP "$server"
	churn 3
	eventually is_current
	assert_equal "$(kinds)" range
}

@test "a continuous backup waits for its only front end" {
	start_two
	follow -a "$first" --timeout 3
	kv-set k v
	eventually is_current
	kill_server
	eventually grep 'waiting for the store' backup.log
	timed_out=$((EPOCHSECONDS + 3))
	churn 3
	eventually is_after "$timed_out"
	start_server --port "${first#*:}"
	eventually is_current
	assert_equal "$(kinds)" range
}

@test "a backup that comes after the log's retention takes a new base" {
	start_two --history 1000
	kv-set gone 1
	back_up
	position=$(talk '{"op":"ping","at":true}' | jq -r .at)
	kv-del gone
	churn 5
	is_trimmed() { [ "$(server_info log_trimmed)" -gt "$position" ]; }
	eventually is_trimmed
	run -0 kv-backup archive
	assert_output --partial 'taking a new base, which leaves a gap'
	is_current
	assert_equal "$(kinds)" 'range gap range'
	assert_equal "$(records --at "$position")" gone=1
}

@test "large values are kept, also after the store has replaced them" {
	start_two
	for i in 1 2 3; do head -c $((i * 700000)) /dev/urandom >"v$i"; done
	kv-set large - <v1
	back_up
	kv-set large - <v2
	kv-set large - <v3
	back_up -a "$second"
	i=0
	for at in $(kv-backup --log large archive | cut -f 2); do
		i=$((i + 1))
		kv-backup --dump --at "$at" archive | jq -r '.value64 // empty' |
			base64 -d | cmp - "v$i"
	done
	assert_equal $i 3
}

@test "expiry times are exact, and expired keys are not restored" {
	start_two
	kv-set --ttl 1000 listed 1
	back_up
	kv-set --ttl 2000 logged 2
	kv-set --ttl 0.2 brief 3
	eventually is_absent brief
	next_second
	back_up
	is_current
	assert_equal "$(records)" 'listed=1 logged=2'
	run -0 kv-backup --log brief archive
	assert_line --index 0 --partial $'set\t3'
}

@test "garbage collection is recorded as expiry" {
	start_two --sweep 1
	follow
	kv-set --ttl 0.2 brief 3
	has_expired() { kv-backup --log brief archive | grep expire; }
	eventually has_expired
}

@test "bases and increments are complete while buckets split" {
	start_two --buckets 2 --bucket-keys 24
	numbers 100 | kv-set --bulk
	churn 20 3>&- &
	writer=$!
	back_up
	back_up -a "$second"
	reap $writer
	numbers 600 | kv-set --bulk
	has_split() { [ "$(rados -p kv -N "$namespace-s" ls | wc -l)" -gt 24 ]; }
	eventually has_split
	back_up
	is_current
	assert_equal "$(kinds)" range
}

@test "pruning merges the changes into a base that increments continue" {
	start_two
	back_up
	churn 3
	back_up
	next_second
	next_second
	kv-backup --prune --keep 1s archive
	[ ! -e archive/000000000001.base ]
	churn 4
	back_up
	is_current
	assert_equal "$(kinds)" range
}

@test "the archive has the token floor" {
	start_two
	back_up
	talk '{"op":"raise_floor","value":"2000000000000"}'
	kv-set --unique '{jobs}' a
	back_up
	run -0 kv-backup --dump archive
	assert_line --index 0 --regexp '"floor":"[0-9]{13,}"'
	is_current
}

@test "a base starts again when its front end is killed" {
	start_two
	seq 12000 | sed "s/.*/k&\t$(printf %02000d 0)/" | kv-set --bulk
	kv-backup -a "$first,$second" archive 3>&- &
	backup=$!
	set_deadline
	until compgen -G 'archive/*.base*'; do check_deadline; done
	kill_server
	reap $backup
	is_current
}

@test "a store that was created again needs a new archive" {
	start_server
	kv-set k v
	back_up
	stop_server
	rados -p kv -N "$namespace-s" ls | xargs rados -p kv -N "$namespace-s" rm
	start_server
	run -65 kv-backup archive
	assert_output --partial 'archive of another store'
	assert_equal "$(records)" k=v
	kv-backup --restore archive
	kv-set k later
	back_up
	assert_equal "$(records)" k=later
}

@test "a restore is one write within a hash tag, and otherwise needs --at" {
	start_server
	printf '%s\told\n' '{t}a' '{t}b' x y | kv-set --bulk --per-tag
	back_up
	printf '%s\tnew\n' '{t}a' '{t}c' | kv-set --bulk
	kv-backup --restore archive
	kv-del x
	kv-set z new
	run -2 kv-backup --restore archive
	kv-backup --restore --at "$(kv-backup --list archive | tail -n 1 | cut -f 5)" archive
	assert_equal "$(dump | xargs)" 'x old y old {t}a old {t}b old'
	kv-del --chunk 10 --force -p ''
	kv-backup --restore --at "$(kv-backup --list archive | tail -n 1 | cut -f 5)" archive
	back_up
	assert_equal "$(kinds)" 'undo:1 undo:2 undo:3 range'
}

@test "a user must be able to read all keys" {
	umask 077
	for user in 'writer rw:' 'app r:app:'; do
		head -c 32 /dev/urandom | base64 >"${user% *}.token"
		echo "${user% *} $(kv-serve --hash-token <"${user% *}.token") ${user#* }"
	done >users
	start_two --users users
	kv-set k v
	KV_TOKEN_FILE=app.token run -77 kv-backup -a "$first" archive
	KV_TOKEN_FILE=writer.token follow -a "$first"
	assert_equal "$(records)" k=v
	sed -i 's/ rw:$/ rw:app:/' users
	kill -HUP "$server"
	is_refused() { ! KV_TOKEN_FILE=writer.token kv-get -a "$first" k; }
	eventually is_refused
	kv-set hidden 1
	kv-set app:seen 1
	status=0
	reap "$backup" || status=$?
	assert_equal $status 77
	back_up
	is_current
}

@test "delayed jobs stay delayed through dumps, archives and a restore" {
	start_two
	kv-queue add --delay 1h '{a}:' base
	back_up
	seq 3 | kv-queue add --lines --delay 1d '{b}:'
	kv-queue add '{b}:' ready
	back_up
	is_current
	kv-get --dump >dump
	assert_equal "$(grep -c due_ms dump)" 4
	kv-del -f --per-tag -p '{'
	kv-set --bulk dump
	assert_equal "$(kv-queue work -n '{b}:' cat)" ready
	assert_equal "$(kv-queue list '{' | grep -c delayed)" 4
}
