#!/usr/bin/env bats
# kv-backup --restore.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/stores
	in_directory
}

latest() { kv-backup --list archive | tail -n 1 | cut -f 5; }

fill() {
	kv-set --bulk --json <<-'END'
		{"key":"a:hash","type":"hash","value":{"a":"1"}}
		{"key":"a:ttl","value":"oak","ttl":3600}
		{"key":"b:vector","value":"v","vector":[1,2]}
	END
	kv-backup archive
	first=$(latest)
	contents >good
}

spoil() {
	kv-del a:hash
	kv-set a:new 1
	kv-set b:vector changed
	contents >bad
}

check_own() {
	fill
	spoil
	undo=$(kv-backup --restore archive)
	contents | cmp - good
	assert_equal "$(kv-search oak)" a:ttl
	kv-backup --dump archive | kv-set -d copy --bulk --format dump
	contents -d copy | cmp - good

	kv-backup --restore --at "$undo" archive
	contents | cmp - bad
	kv-backup --restore --at "$first" -p a: archive
	contents | cmp - <(grep '"a:' good; grep '"b:' bad)
	kv-backup archive
	assert_equal "$(kv-backup --list archive | cut -f 1)" range
	kv-backup --verify archive
}

# bats test_tags=quick
@test "a restore can be undone in a directory" { check_own; }

# bats test_tags=quick
@test "a restore can be undone on a server" {
	on_server
	check_own
}

@test "a restore can be undone in a Raft cluster" {
	on_raft
	check_own
}

@test "a masterless cluster is restored from full backups" {
	on_masterless
	kv-set a 1
	kv-backup archive
	kv-set b 2
	undo=$(kv-backup --restore archive)
	assert_equal "$(dump)" $'a\t1'
	kv-backup --restore --at "$undo" archive
	assert_equal "$(dump)" $'a\t1\nb\t2'
}

check_heir() {
	fill
	rm -r s
	"$@"
	run -0 kv-backup --restore archive
	assert_output ''
	contents | cmp - good
	spoil
	kv-backup archive
	kv-set c 1
	kv-backup archive
	kv-backup --verify archive
	kv-backup --restore -d new archive
	contents -d new | cmp - <(contents)
	kv-backup --restore -d old --at file:1 archive
	contents -d old | cmp - good
	kv-backup --prune --keep 1h archive
	kv-backup --verify archive
}

@test "a new directory continues the archive" { check_heir in_directory; }
@test "a new server continues the archive" { check_heir on_server; }
@test "a new cluster continues the archive" { check_heir on_raft; }

@test "a trial restore does not take the archive from its store" {
	fill
	kv-backup --restore -d trial archive
	spoil
	kv-backup archive
	run -65 kv-backup -d trial archive
	kv-backup --restore -d part -p a: archive
	run -65 kv-backup -d part archive
	assert_equal "$(kv-backup --list archive | cut -f 1)" range
}

@test "another store with keys needs --force" {
	fill
	kv-set -d other mine 1
	run -65 kv-backup --restore -d other archive
	assert_output --partial --force
	assert_equal "$(dump -d other)" $'mine\t1'
	kv-backup --restore -d other -f -p b: archive
	assert_equal "$(kv-get -d other -k -p '')" $'b:vector\nmine'
	kv-backup --restore -d other -f archive
	contents -d other | cmp - good
	run -65 kv-backup -d other archive
}

@test "a prefix that the state lacks is emptied, and other databases follow" {
	fill
	kv-set c:1 1
	kv-set --db 2 k 1
	kv-backup --restore -p c: archive
	run -1 kv-get c:1
	kv-get --db 2 k
	kv-backup --restore --at "$first" archive
	run -1 kv-get --db 2 k
}

@test "a state that cannot be restored changes nothing" {
	fill
	spoil
	run -65 kv-backup --restore --at 2001-01-01 archive
	run -65 kv-backup --restore --at 2001-01-01 -d new archive
	run ! kv-backup --restore absent
	flip archive/000000000001.base 20
	run -65 kv-backup --restore archive
	contents | cmp - bad
	[ ! -e new ]
	[ ! -e absent ]
}

@test "a restore's own backups do not become the next one's default" {
	fill
	spoil
	run -65 kv-backup --restore --at 999 archive
	TMPDIR=absent run -74 kv-backup --restore archive
	run -1 kv-backup --restore -p typo: archive
	kv-backup --restore -p a archive
	kv-backup --restore -p b: archive
	contents | cmp - good
	kv-set c 1
	kv-backup archive
	kv-del c
	kv-backup --restore archive
	assert_equal "$(kv-get c)" 1
	kv-backup --restore --at "$first" archive
	kv-backup archive
	spoil
	kv-backup --restore archive
	contents | cmp - good
}

@test "nor that of a dump, or of a restore into a new store" {
	fill
	spoil
	run -65 kv-backup --restore --at 2001-01-01 archive
	kv-backup --restore -d new archive
	contents -d new | cmp - good
	kv-backup --dump archive | kv-set -d copy --bulk --format dump
	contents -d copy | cmp - good
}

@test "pruning after a restore keeps the last ordinary backup" {
	fill
	kv-set c 1
	kv-backup archive
	contents >expected
	spoil
	kv-backup --restore archive
	kv-backup --prune --keep 0s archive
	run -65 kv-backup --dump --at "$first" archive
	kv-backup --verify archive
	kv-backup --restore -d new archive
	contents -d new | cmp - expected
	kv-backup --keep 0s archive
	assert_equal "$(find archive -name '*.base' -o -name '*.changes' | wc -l)" 1
}

is_past() { [ "$(date +%s)" -gt "$1" ]; }

@test "a writer's refused restore leaves no gap in a cluster's archive" {
	local user at

	umask 077
	for user in 'root admin rw:' 'writer rw:'; do
		head -c 32 /dev/urandom | base64 >"${user%% *}.token"
		echo "${user%% *} $(kv-serve --hash-token <"${user%% *}.token") ${user#* }"
	done >users
	unset KV_DIR
	plan_cluster 1
	start_node n1 --users users
	export KV_ADDR=127.0.0.1:${ports[n1]} KV_TOKEN_FILE=root.token
	eventually kv-set a night
	kv-backup archive
	kv-set a good
	kv-backup other
	at=$(kv-backup --list other | cut -f 5)
	kv-set a bad
	KV_TOKEN_FILE=writer.token run -65 kv-backup --restore --at "$at" archive
	assert_output --partial 'must be taken by an admin'
	kv-backup --restore --at "$at" archive
	assert_equal "$(kv-get a)" good
	kv-set a later
	KV_TOKEN_FILE=writer.token kv-backup --restore --at "$at" archive
	assert_equal "$(kv-get a)" good
}

@test "pruning keeps it also if the restore took a base" {
	fill
	cp -a s earlier
	kv-set c 1
	kv-backup archive
	contents >expected
	rm -r s
	mv earlier s
	kv-backup --restore archive
	# That base must be older than the cutoff, which counts in seconds.
	eventually is_past "$(($(date +%s) + 1))"
	kv-backup --prune --keep 0s archive
	kv-backup --restore -d new archive
	contents -d new | cmp - expected
}

default_has() { kv-backup --dump archive | grep "$1"; }

check_follow() {
	run -69 kv-backup --follow -d absent archive
	kv-backup --restore -d new archive
	contents -d new | cmp - good
	kv-set later 1
	kv-backup --follow --interval 0.1 archive 3>&- &
	backup=$!
	servers+=("$backup")
	eventually default_has later
	# An orderly exit would remove the lapsed note.
	kill -KILL "$backup"
	reap "$backup" || true
	run -69 kv-backup --follow -d absent archive
	default_has later
}

@test "--follow changes the default state only when it has added a file" {
	on_server
	fill
	spoil
	kv-backup --restore archive
	check_follow
}

@test "so it does after a restore that was killed during its backup" {
	strace -o /dev/null true || skip 'strace may not trace here'
	on_server
	fill
	spoil
	run -137 strace -o /dev/null -e 'inject=/^rename:signal=KILL:when=3' \
		kv-backup --restore archive
	[ -e archive/000000000002.changes ]
	check_follow
}

@test "--at takes the cursor of a watcher that has a key with a TTL" {
	fill
	cursor=$(kv-watch --once --json | jq -r '.cursor // empty')
	spoil
	kv-backup --restore --at "$cursor" archive
	contents | cmp - good
}

@test "--at takes no fraction for a cursor" {
	fill
	run ! kv-backup --dump --at "$first.5" archive
	assert_output --partial "'$first.5'"
}

@test "a mirror of the archive that deletes nothing has the latest state" {
	fill
	spoil
	kv-backup --restore archive
	cp -a archive mirror
	kv-set c 1
	kv-backup archive
	cp -a archive/. mirror
	kv-backup --restore -d new mirror
	contents -d new | cmp - <(contents)
}

@test "a restore into a copy of the store leaves the archive's state" {
	fill
	kv-set c 1
	kv-backup archive
	contents >expected
	cp -a s copy
	kv-backup --restore --at "$first" -d copy archive
	contents -d copy | cmp - good
	kv-set -d copy test 1
	kv-backup --restore -d copy archive
	spoil
	kv-backup --restore archive
	contents | cmp - expected
}

@test "an earlier state is restored though the last file is damaged" {
	fill
	kv-set c 1
	kv-backup archive
	truncate -s -9 archive/*2.changes
	spoil
	kv-backup --restore --at "$first" archive
	contents | cmp - good
	run -65 kv-backup --dump archive
}

@test "a restore into a store that cannot be opened names a new directory" {
	fill
	flip s/0000000000000001.log 10
	run -65 kv-backup --restore --force archive
	assert_output --partial 'restore into a new directory'
	kv-backup --restore -d new archive
	contents -d new | cmp - good
	kv-backup -d new archive
}

read_only() {
	# shellcheck disable=SC2016 # for that shell
	unshare -Urm sh -c 'mount --bind -o ro archive archive && exec "$@"' sh "$@"
}

@test "a read-only archive is restored into its own store with --force" {
	fill
	read_only true || skip 'no user namespaces'
	spoil
	run -77 read_only kv-backup --restore archive
	assert_output --partial --force
	contents | cmp - bad
	read_only kv-backup --restore --force archive
	contents | cmp - good
	read_only kv-backup --restore -d new archive
	contents -d new | cmp - good
}

on_full_disk() {
	# shellcheck disable=SC2016 # for that shell
	unshare -Urm sh -c 'mount -t tmpfs -o size=1m none full &&
		cp -R archive full && ! cp /dev/zero full/pad 2>/dev/null &&
		exec "$@"' sh "$@"
}

@test "an archive on a full disk is restored" {
	fill
	mkdir full
	on_full_disk true || skip 'no user namespaces'
	spoil
	on_full_disk kv-backup --restore --force full/archive
	contents | cmp - good
}

@test "a new store that is restored again still continues the archive" {
	fill
	spoil
	kv-backup archive
	kv-backup --restore -d new archive
	kv-backup --restore -d new -f --at "$first" archive
	contents -d new | cmp - good
	kv-backup -d new archive
}

is_tidied() { [ "$(du -sk "$store" | cut -f 1)" -lt 3000 ]; }

@test "backups of a server that has compacted while idle leave no gap" {
	on_server
	for _ in 1 2 3; do
		head -c 3000000 /dev/urandom | kv-set big -
	done
	kv-set big x
	eventually is_tidied
	for archive in idle written restarted; do
		kv-backup "$archive"
	done
	kv-backup idle
	kv-set a 1
	kv-backup written
	stop_server
	start_server
	kv-set a 2
	for archive in idle written restarted; do
		kv-backup "$archive"
		assert_equal "$(kv-backup --list "$archive" | cut -f 1)" range
		assert_equal "$(kv-backup --log a "$archive" | cut -f 4 | tail -n 2)" $'1\n2'
	done
}

# It is killed when it prints the position, after the backup.
interrupt_restore() {
	run -141 python3 -c 'import os, signal, sys
r, w = os.pipe()
os.close(r)
os.dup2(w, 1)
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
os.execvp("kv-backup", ["kv-backup", "--restore", *sys.argv[1:], "archive"])' "$@"
}

@test "after an interrupted restore and a backup, the user chooses the state" {
	fill
	spoil
	interrupt_restore
	kv-backup archive
	run -65 kv-backup --restore archive
	assert_output --partial '--at file:1'
	kv-del a:ttl
	kv-backup --restore --at now archive
	contents | cmp - bad
	kv-backup --restore --at file:1 archive
	contents | cmp - good
}

@test "a repeated --at is refused only if a backup has changed its meaning" {
	fill
	position=$(kv-watch --once | tail -n 1 | cut -f 1)
	spoil
	interrupt_restore --at now
	kv-set later 1
	kv-backup archive
	run -65 kv-backup --restore --at now archive
	assert_output --regexp 'complete it with --at file:[0-9]+, or name another'
	interrupt_restore --at "$position"
	kv-set later 2
	kv-backup archive
	kv-backup --restore --at "$position" archive
	contents | cmp - good
}

@test "a repeated restore of a position that was pruned suggests no other state" {
	fill
	spoil
	interrupt_restore --at "$first"
	kv-set later 1
	kv-backup --base archive
	rm archive/00000000000[12].*
	run -65 kv-backup --restore --at "$first" archive
	assert_output --partial "cannot restore position $first"
}

@test "a whole restore ends an interrupted one of a prefix" {
	fill
	spoil
	interrupt_restore -p a:
	kv-backup --restore archive
	kv-set a:later 1
	kv-backup archive
	kv-del a:later
	kv-backup --restore -p a: archive
	assert_equal "$(kv-get a:later)" 1
}

@test "an interrupted restore is completed, with the state that it chose" {
	fill
	spoil
	interrupt_restore
	contents | cmp - bad
	kv-del a:ttl
	undo=$(kv-backup --restore archive)
	contents | cmp - good
	kv-backup --restore --at "$undo" archive
	contents | cmp - bad
}
