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
	assert_equal "$undo $(latest)" "undo:1 $first"
	contents | cmp - good
	assert_equal "$(kv-search oak)" a:ttl
	kv-backup --dump archive | kv-set -d copy --bulk --format dump
	contents -d copy | cmp - good

	kv-backup --restore --at "$undo" archive
	contents | cmp - bad
	kv-backup --restore --at "$first" -p a: archive
	contents | cmp - <(grep '"a:' good; grep '"b:' bad)
	kv-backup archive
	assert_equal "$(kv-backup --list archive | cut -f 1 | xargs)" 'undo:1 undo:2 undo:3 range'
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
	run -65 kv-backup --restore -d other -p b: archive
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

@test "a restore adds nothing to the history, and the next backup records it" {
	fill
	spoil
	run -65 kv-backup --restore --at 999 -d s archive
	assert_output --partial 'back up again: kv-backup -d s archive'
	run -1 kv-backup --restore -p typo: archive
	assert_output --partial 'neither the store nor that state'
	assert_equal "$(ls archive)" $'000000000001.base\nlock'
	TMPDIR=absent kv-backup --restore -p a: archive
	kv-backup --restore --at now -p b: archive
	contents | cmp - good
	assert_equal "$(latest)" "$first"
	kv-backup archive
	assert_equal "$(kv-backup --log a:new archive | cut -f 3 | xargs)" 'set del'
}

@test "only the keys that differ are written, in one commit" {
	kv-queue add --delay 1h q: later
	job=$(kv-get -k -p q:)
	kv-set same 1
	fill
	kv-set --touch a:ttl
	kv-set b:vector v
	kv-set a:hash '{"a":"1"}'
	kv-set a:new 1
	kv-watch --once --state seen >/dev/null
	run -1 kv-backup --restore --dry-run archive
	assert_output $'change\ta:hash\ndelete\ta:new\nchange\ta:ttl\nchange\tb:vector'
	kv-backup --restore archive
	kv-watch --once --state seen | grep -v $'\tat' >events
	assert_equal "$(cut -f 3 events | sort | xargs)" 'a:hash a:new a:ttl b:vector'
	assert_equal "$(cut -f 1 events | tr -d + | uniq | wc -l)" 1
	run -0 kv-backup --restore --dry-run archive

	kv-set "$job" later
	run -1 kv-backup --restore --dry-run archive
	assert_output "change	$job"
	kv-backup --restore archive
	assert_equal "$(kv-queue list --json q: | jq -r .state)" delayed
}

@test "a job that has failed starts afresh, and a key that has expired is no error" {
	kv-queue add q: job
	kv-set --ttl 0.5 brief 1
	kv-backup archive
	run ! kv-queue work -n --halt q: false
	assert_equal "$(kv-queue list --json q: | jq .attempts)" 1
	kv-backup --restore --at "$(latest)" -p q: archive
	assert_equal "$(kv-queue list --json q: | jq -r '"\(.state) \(.attempts)"')" 'ready 0'
	eventually has_expired brief
	run -0 kv-backup --restore --at "$(latest)" --key brief archive
	assert_output --partial expired
}

has_expired() { ! kv-get "$1"; }

@test "a restore or reload changes the length of the vectors" {
	vectors() { printf '{"key":"p:%s","value":"v"%s}\n' plain '' a ",\"vector\":$1"; }
	for place in in_directory on_server; do
		$place
		vectors '[1,2]' | kv-set --bulk --json --replace p:
		kv-backup archive
		vectors '[1,2,3]' | kv-set --bulk --json --replace p:
		kv-backup --restore archive
		kv-get --json p:a | jq -en 'input | .vector == [1, 2]'
	done
}

@test "a dry run creates no store, and a restore without a difference raises the floor" {
	fill
	run -1 kv-backup --restore --dry-run -d new archive
	assert_line $'add\ta:ttl'
	[ ! -e new ]
	kv-backup --restore archive
	(($(kv-set --unique j: v | sed 's/^j:0*//') > 1000000000000))
}

@test "a damaged value is restored, with --force since the undo lacks it" {
	kv-set a:key precious
	fill
	flip_text s precious
	run -65 kv-backup --restore --key a:key archive
	assert_output --partial --force
	kv-backup --restore --force --key a:key archive
	assert_equal "$(kv-get a:key)" precious
}

@test "--key takes one key, in any database" {
	printf '%s\told\n' k k1 k:x | kv-set --bulk
	kv-set --db 2 k old
	kv-backup archive
	printf '%s\tnew\n' k k1 k:x added | kv-set --bulk
	kv-set --db 2 k new
	kv-backup --restore --key k archive
	kv-backup --restore --key added archive
	assert_equal "$(kv-get --db 0 -p k | xargs) $(kv-get --db 2 k)" 'k old k1 new k:x new new'
	run -1 kv-get added
	kv-backup --restore --db 2 --key k archive
	assert_equal "$(kv-get --db 2 k)" old
	kv-set --db 2 added new
	kv-backup --restore --db 2 archive
	assert_equal "$(kv-get --db 2 -k -p '') $(kv-get k1)" 'k new'
	run -2 kv-backup --restore --db 0 archive
	run -1 kv-backup --restore --key absent archive
	run -2 kv-backup --restore --key k -p k archive
}

@test "an undo covers no more than it has saved" {
	fill
	spoil
	undo=$(kv-backup --restore -p a: archive)
	kv-set b:other 1
	kv-backup --dump --at "$undo" archive >saved
	run -2 kv-set --bulk --replace '' --force saved
	run -65 kv-backup --restore --at "$undo" -p b: archive
	assert_output --partial "undo:1 has only the prefix 'a:'"
	run -65 kv-backup --restore --at undo:9 archive
	kv-backup --restore --at "$undo" --key a:new archive
	assert_equal "$(kv-get -k -p '' | xargs)" 'a:hash a:new a:ttl b:other b:vector'
	kv-backup --restore --at "$undo" archive
	assert_equal "$(kv-get -k -p '' | xargs)" 'a:new a:ttl b:other b:vector'
	run -0 kv-backup --list archive
	assert_line --regexp "^undo:2	[-0-9T:]+Z	.*	$(realpath s)	key	a:new$"
	kv-backup --list --json archive | jq -en 'input | .at == "undo:1" and .prefix == "a:"'
}

@test "--keep prunes undo files, whose numbers are not used again" {
	fill
	for _ in 1 2; do kv-backup --restore archive; done
	kv-backup --keep 1h archive
	kv-backup --dump --at undo:1 archive
	for n in 3 4; do
		kv-backup --keep 0s archive
		run -65 kv-backup --dump --at "undo:$((n - 1))" archive
		assert_equal "$(kv-backup --restore archive)" "undo:$n"
	done
	assert_equal "$(find archive -name '*.undo*' | wc -l)" 2
	flip archive/000000000004.undo 20
	run -65 kv-backup --verify archive
	assert_output --partial 4.undo
	truncate -s 20 archive/000000000004.undo
	run -65 kv-backup --list archive
	assert_line --regexp '^range'
	assert_output --partial 4.undo
	kv-backup --keep 1h archive
}

default_has() { kv-backup --dump archive | grep "$1"; }

@test "a key is restored while a continuous backup runs" {
	on_server
	fill
	kv-backup --follow --interval 0.1 archive 3>&- &
	servers+=("$!")
	spoil
	eventually default_has changed
	kv-backup --restore --at "$first" --key b:vector archive
	eventually default_has '"b:vector","value":"v"'
}

# large MARK - 20 MB, more than one write of a restore.
large() {
	awk -v mark="$1" 'BEGIN { for (i = 0; i < 400; i++) printf "big:%03d\t%s%050000d\n", i, mark, i }' |
		kv-set --bulk "${@:2}"
}

is_past() { [ "$(date +%s)" -gt "$1" ]; }

@test "several writes into the archive's own store need an --at that stays the same" {
	large old
	kv-backup archive
	eventually is_past "$(($(date +%s) + 1))"
	kv-backup archive
	kv-get --dump >good
	read -r _ early late _ position _ < <(kv-backup --list archive)
	kv-del -p big:
	for at in now '1 second ago' "$late"; do
		[ "$at" != '1 second ago' ] || at="$(($(date +%s) - $(date -d "$early" +%s))) seconds ago"
		run -2 kv-backup --restore --at "$at" -d s -p big: archive
		assert_line --partial ": kv-backup --restore --at $position -p big: -d s archive"
	done
	run ! compgen -G 'archive/*.undo'
	kv-backup --restore --at "$early" archive
	kv-backup --restore -d new archive
	cmp <(kv-get -p '') <(kv-get -d new -p '')
	kv-set big:007 wrong
	kv-backup --restore archive
	assert_equal "$(kv-get big:007 | head -c 3)" old
}

@test "a write that the server refuses becomes several" {
	kv-set -d s a "$(printf %090000d 1)"
	kv-set -d s b "$(printf %090000d 2)"
	kv-backup archive
	kv-del a b
	on_server --max-line 65536
	run -2 kv-backup --restore archive
	assert_output --partial 'refuses a write of that size'
	kv-backup --restore --at "$(latest)" archive
	assert_equal "$(kv-get -v a b | wc -c)" 180002
}

@test "a store with only the beginning of the state needs no --force" {
	fill
	seq 3500 | jq -cs '{key: "list", type: "list", value: map(tostring)}' | kv-set --bulk --json
	kv-backup archive
	kv-backup --restore -d new -p a: archive
	kv-backup --restore -d new -p b: archive
	for n in 1999 2000; do
		seq $n | jq -cs '{key: "list", type: "list", value: map(tostring)}' |
			kv-set -d new --bulk --json
		run "-$((n == 2000 ? 0 : 65))" kv-backup --restore -d new archive
	done
	contents -d new | cmp - <(contents)
	kv-backup -d new archive
}

on_small_disk() {
	mkdir disk
	mount -t tmpfs -o size=32M none disk 2>/dev/null || skip 'cannot mount a disk here'
	export KV_DIR=disk/s
}

clean_up() { ! mountpoint -q disk || umount --lazy disk; }

# rows PREFIX COUNT WIDTH
rows() { awk -v p="$1" -v n="$2" -v w="$3" 'BEGIN { for (i = 0; i < n; i++) printf "%s%08d\t%0" w "d\n", p, i, i }'; }

@test "a restore frees a disk that new keys have filled" {
	on_small_disk
	rows good: 5000 200 | kv-set --bulk
	kv-backup archive
	kv-del -p good:00000
	run ! kv-set --bulk --chunk 1000 < <(rows log: 1000000 200)
	kv-backup --restore --at "$(latest)" archive
	kv-get -p '' | cmp - <(rows good: 5000 200)
}

@test "a restore frees a disk that larger values have filled" {
	on_small_disk
	rows good: 20000 20 | kv-set --bulk
	kv-backup archive
	run ! kv-set --bulk --chunk 10 < <(rows good: 20000 4000)
	kv-backup --restore --at "$(latest)" archive
	kv-get -p '' | cmp - <(rows good: 20000 20)
}

@test "a local time that occurs twice needs --choice" {
	need_faketime
	export TZ=CET-1CEST,M3.5.0,M10.5.0/3
	for hour in 00 01 02; do
		TZ=UTC with_clock "@2026-10-25 $hour:10:00" kv-set colour "$hour"
		TZ=UTC with_clock "@2026-10-25 $hour:20:00" kv-backup archive
	done
	run -2 kv-backup --restore --at '2026-10-25 02:30' archive
	assert_output --partial '--choice 1 for 2026-10-25T00:30:00Z, --choice 2 for 2026-10-25T01:30:00Z'
	for choice in 1 2; do
		kv-backup --restore --at '2026-10-25 02:30' --choice $choice archive
		assert_equal "$(kv-get colour)" "0$((choice - 1))"
	done
	kv-backup --restore --at '2026-10-25 03:15' archive
	assert_equal "$(kv-get colour)" 02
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
	kv-backup archive
	run -1 kv-backup --log test archive
	assert_equal "$(kv-backup --list archive | tail -n 1 | cut -f 1,4)" "range	$first"
	kv-backup --restore --at "$((first + 1))" archive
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

check_model() {
	for seed in $(seq "${KV_MODEL_SEEDS:-$1}"); do
		"$tests/restore_model" --seed "$seed" --steps 50 3>&-
		kv-del --force -p '' || [ $? = 1 ]
		rm -r archive
	done
}

@test "random restores follow the model in a directory" { check_model 2; }

@test "random restores follow the model on a server" {
	on_server
	check_model 1
}

@test "random restores follow the model in a Raft cluster" {
	on_raft
	check_model 1
}
