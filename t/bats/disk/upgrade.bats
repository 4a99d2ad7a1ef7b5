#!/usr/bin/env bats
# What each release stored opens whole. The fixtures are in t/releases.
# shellcheck disable=SC2154 # helper.bash and bats set variables
# bats file_tags=full
# cpu_budget=4

format1=ae979d9
format2=9ea31c7
format3=6b95993c
format4=9cd5e455
protocol8=c8bf3ac1
protocol9=c6c0417a
protocol10=1de3ffd6
archive2=4256d8bc
format5=1a280250

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

clean_up() {
	[ -z "${cluster:-}" ] || kv-cluster stop -d "$cluster" --timeout 30
}

unpack() {
	tar -xf "$source_dir/t/releases/$1.tar.gz"
}

files() {
	find "$1" -type f -printf '%T@ ' -exec cksum {} \; | sort
}

# is_whole NAME [DIR] - it has the records, versions and TTLs of that fixture.
is_whole() {
	local version expiry ttl before=$EPOCHSECONDS

	kv-get -d "${2:-$1}" -t 60 --prefix '' --json | jq -c 'del(.ttl)' | cmp - "$1.jsonl"
	read -r version expiry <"$1.facts"
	ttl=$(kv-get -d "${2:-$1}" -t 60 --print-ttl lease)
	[ $((before + ${ttl%.*})) -le $((expiry + 2)) ]
	[ $((EPOCHSECONDS + ${ttl%.*})) -ge $((expiry - 2)) ]
	# A copy in another store has versions of its own.
	[ $# -eq 2 ] || assert_equal "$(kv-get -d "$1" -t 60 --print-version empty)" "$version"
}

takes_writes() {
	local before

	before=$(kv-get -d "$1" -t 60 --print-version counter)
	[ "$(kv-set -d "$1" -t 60 --print-version new v)" -gt "$before" ]
	kv-del -d "$1" -t 60 new
}

serve_solo() {
	store=solo start_server
	is_whole solo
	takes_writes solo
	kill_server
	is_whole solo
	kv-serve --check -d solo
}

start_fixture() {
	cluster=$1
	# The ports are part of the fixture. Test runs of all users take turns, by
	# a lock on a directory that each of them can open.
	exec {turn}</dev
	flock -w 300 "$turn"
	(umask 077 && head -c 32 /dev/urandom | base64 >"$1/secret")
	kv-cluster start -d "$1" --timeout 60
}

# Each pair of nodes has a quorum, so none has lost its vote.
serve_cluster() {
	local node

	start_fixture "$1"
	for node in n1 n2 n3; do
		kv-cluster down -d "$1" $node
		eventually kv-get -d "$1" counter
		takes_writes "$1"
		is_whole "$1"
		kv-serve --check -d "$1/$node"
		kv-cluster up -d "$1" $node
	done
	run -1 grep -h 'will not vote' "$1"/n?/kv-serve.log
}

declare_moved() {
	local node

	for node in n1 n2 n3; do
		kv-serve --moved -d "$1/$node"
	done
}

@test "format 1 is read, searched, dumped and checked without a change to it" {
	unpack $format1
	before=$(files solo && files primary)
	is_whole solo
	run -1 kv-get -d solo expired
	assert_equal "$(kv-search -d solo fox | sort | xargs)" 't1 t3 t4'
	kv-get -d solo --dump | kv-set -d copy --bulk
	is_whole solo copy
	kv-serve --check -d solo
	kv-serve --check -d primary/n1
	assert_equal "$(files solo && files primary)" "$before"
}

# bats test_tags=quick
@test "a write without a server upgrades format 1" {
	unpack $format1
	takes_writes solo
	assert_equal "$(head -n 1 solo/kv.format)" 'kv-store 3'
	is_whole solo
	kv-serve --check -d solo
}

@test "a server upgrades format 1, and logs it" {
	unpack $format1
	serve_solo
	grep 'upgrading the store from format 1' solo.log
}

@test "changes to an upgraded store can be followed across a restart" {
	unpack $format1
	store=solo start_server
	kv-watch --prefix twice --state state -n 1
	store=solo restart_server
	kv-set twice 3
	run -0 kv-watch --prefix twice --state state -n 1
	assert_output --regexp $'^[0-9]+\tset\ttwice\t3$'
}

@test "an upgraded store detects a missing segment, and one from before the upgrade" {
	unpack $format1
	cp -a solo old
	kv-del -d solo never || [ $? -eq 1 ]
	for file in solo/*.log; do
		mv "$file" aside
		run -65 kv-get -d solo counter
		cp "old/${file#*/}" "$file"
		run -65 kv-get -d solo counter
		mv aside "$file"
	done
	is_whole solo
}

@test "format 1 is salvaged, also without segment headers" {
	unpack $format1
	run -0 kv-serve --salvage -d solo --to saved
	assert_line --partial 'kept 36 keys'
	is_whole solo saved
	for file in solo/*.log; do
		flip "$file" 20
	done
	run -65 kv-serve --salvage -d solo --to again
	is_whole solo again
}

@test "a damaged value of format 1 is never returned" {
	unpack $format1
	flip_text solo '"tags"'
	run -65 kv-get -d solo 'größe:東京'
	run -65 kv-serve --check -d solo
	run -65 kv-set -d solo a 1
	assert_equal "$(head -n 1 solo/kv.format)" 'kv-store 1'
}

@test "a node of format 1 is not upgraded as a store of its own" {
	unpack $format1
	run -65 kv-serve -d primary/n1 --port 0
	assert_equal "$(head -n 1 primary/n1/kv.format)" 'kv-store 1'
}

@test "a killed Raft cluster of format 1 starts with all its data and votes" {
	unpack $format1
	serve_cluster primary
}

@test "a node is not restarted or started beside one that runs format 1" {
	unpack $format1
	cp primary/n2/kv.format old
	start_fixture primary
	cp old primary/n2/kv.format
	pid=$(cat primary/n1/kv-serve.pid)
	run -2 kv-cluster restart -d primary n1
	assert_output --partial "stop all nodes at once with 'kv-cluster stop'"
	kill -0 "$pid"
	kv-cluster down -d primary n1
	run -2 kv-cluster up -d primary n1
}

@test "a store and a dump of format 2 are whole" {
	unpack $format2
	is_whole solo
	serve_solo
	kv-set -d copy --bulk dump
	is_whole solo copy
}

@test "a Raft cluster of format 2 starts with all its data" {
	unpack $format2
	declare_moved primary
	serve_cluster primary
}

@test "a masterless cluster of format 2 starts with all its data" {
	unpack $format2
	declare_moved masterless
	serve_cluster masterless
}

# has_types NAME SOCKET - Redis's commands read the fixture's collections.
has_types() {
	"$source_dir/t/releases/types" "$2" | cmp - "$1.types"
}

@test "a store and a dump of format 3 are whole" {
	unpack $format3
	is_whole solo
	kv-get -d solo --dump | cmp - dump
	serve_solo
	store=solo start_server
	has_types solo solo/kv.sock
	assert_equal "$(kv-get --db 1 counter)" one
	kv-set -d copy --bulk dump
	is_whole solo copy
}

@test "an archive of format 1 is restored to each time, and continued" {
	unpack $format3
	kv-backup --verify archive
	kv-backup --dump archive | kv-set -d latest --bulk
	is_whole solo latest
	kv-backup --dump --at "$(jq -r .to_position archive.listed)" archive |
		kv-set -d base --bulk
	assert_equal "$(kv-get -d base archived)" base
	kv-set -d solo archived later
	kv-backup -d solo archive
	run -0 kv-backup --log archived --json archive
	assert_equal "$(jq -r .value <<<"$output" | xargs)" 'base increment later'
}

@test "a Raft cluster of format 3 starts with all its data" {
	unpack $format3
	declare_moved primary
	serve_cluster primary
	has_types primary primary/n1/kv.sock
}

@test "a masterless cluster of format 3 starts with all its data" {
	unpack $format3
	declare_moved masterless
	serve_cluster masterless
	assert_equal "$(kv-get -d masterless --db 1 counter)" one
}

check_store_dump_and_archive() {
	is_whole solo
	kv-get -d solo --dump | cmp - dump
	kv-set -d copy --bulk dump
	is_whole solo copy
	kv-backup --verify archive
	kv-backup --dump archive | kv-set -d latest --bulk
	is_whole solo latest
	serve_solo
	store=solo start_server
	has_types solo solo/kv.sock
	assert_equal "$(redis-cli -s solo/kv.sock xpending stream g | xargs)" '1 1-1 1-1 c 1'
	kv-set archived later
	kv-backup archive
	run -0 kv-backup --log archived --json archive
	assert_equal "$(jq -r .value <<<"$output" | xargs)" 'base increment later'
}

@test "a store, a dump and an archive of format 4 are whole" {
	unpack $format4
	check_store_dump_and_archive
}

check_compressed() {
	is_whole compressed
	assert_equal "$(kv-search -d compressed --where number=77)" order:77
	kv-serve --salvage -d compressed --to saved
	is_whole compressed saved
	store=compressed start_server
	has_types compressed compressed/kv.sock
	takes_writes compressed
	kill_server
	is_whole compressed
	kv-serve --check -d compressed
}

@test "a compressed store of format 4 is read, salvaged and served" {
	unpack $format4
	check_compressed
}

@test "a compressed store of format 4 gets a copy of its dictionary, for salvage" {
	unpack $format4
	store=compressed start_server
	eventually test -s compressed/kv.zstd
	stop_server
	LC_ALL=C flip_text compressed $'\x37\xa4\x30\xec' # a dictionary's magic
	kv-serve --salvage -d compressed --to saved
	is_whole compressed saved
	[ -s saved/kv.zstd ]
}

@test "a Raft cluster of format 4 starts with all its data" {
	unpack $format4
	declare_moved primary
	serve_cluster primary
	has_types primary primary/n1/kv.sock
}

@test "a masterless cluster of 0.4.0 starts with all its data" {
	unpack $format4
	declare_moved masterless
	serve_cluster masterless
}

@test "the stores, the dump and the archive of 0.5.0 are whole" {
	unpack $protocol8
	check_store_dump_and_archive
	check_compressed
}

@test "a Raft cluster of 0.5.0 starts with all its data" {
	unpack $protocol8
	declare_moved primary
	serve_cluster primary
	has_types primary primary/n1/kv.sock
}

@test "a masterless cluster of 0.5.0 starts with all its data" {
	unpack $protocol8
	declare_moved masterless
	serve_cluster masterless
}

@test "the stores, the dump and the archive of 0.6.0 are whole" {
	unpack $protocol9
	check_store_dump_and_archive
	check_compressed
}

@test "a Raft cluster of 0.6.0 starts with all its data" {
	unpack $protocol9
	declare_moved primary
	serve_cluster primary
	has_types primary primary/n1/kv.sock
}

@test "a masterless cluster of 0.6.0 starts with all its data" {
	unpack $protocol9
	declare_moved masterless
	serve_cluster masterless
}

@test "the stores, the dump and the archive of 0.7.0 are whole" {
	unpack $protocol10
	check_store_dump_and_archive
	check_compressed
}

@test "a Raft cluster of 0.7.0 starts with all its data" {
	unpack $protocol10
	declare_moved primary
	serve_cluster primary
	has_types primary primary/n1/kv.sock
}

@test "a masterless cluster of 0.7.0 starts with all its data" {
	unpack $protocol10
	declare_moved masterless
	serve_cluster masterless
}

@test "the stores, the dump and the archive of 0.8.0 are whole" {
	unpack $archive2
	check_store_dump_and_archive
	check_compressed
}

@test "a Raft cluster of 0.8.0 starts with all its data" {
	unpack $archive2
	declare_moved primary
	serve_cluster primary
	has_types primary primary/n1/kv.sock
}

@test "a masterless cluster of 0.8.0 starts with all its data" {
	unpack $archive2
	declare_moved masterless
	serve_cluster masterless
}

# has_jobs NAME [DIR] - it has that fixture's delayed job and dead letters.
has_jobs() {
	local queue

	for queue in mail: dead:mail:; do
		kv-queue list -d "${2:-$1}" -t 60 --json $queue
	done | cmp - "$1.jobs"
}

# retries_jobs DIR - its dead letters run again, and their results are replaced.
retries_jobs() {
	export KV_DIR=$1
	assert_equal "$(kv-get -v -p done: | jq -r '"\(.job)=\(.status)"' | xargs)" \
		'good=0 bad=1 fatal=137'
	kv-queue retry -t 60 mail:
	run -0 kv-queue work -t 60 -n --results done: --arg mail: echo
	assert_output $'bad\nfatal'
	assert_equal "$(kv-get -v -p done: | jq .status | xargs)" '0 0 0'
}

# bats test_tags=quick
@test "the stores, the dump and the archive of format 5 are whole" {
	unpack $format5
	has_jobs solo
	check_store_dump_and_archive
	for copy in copy latest; do
		kv-queue list -d $copy --json mail: | cmp - <(head -n 1 solo.jobs)
	done
}

@test "a store of format 5 retries its dead letters, and a compressed one is whole" {
	unpack $format5
	check_compressed
	unset KV_ADDR
	retries_jobs solo
}

@test "a Raft cluster of format 5 starts with all its data and jobs" {
	unpack $format5
	declare_moved primary
	serve_cluster primary
	has_types primary primary/n1/kv.sock
	has_jobs primary
	retries_jobs primary
}

@test "a masterless cluster of 0.9.0 starts with all its data" {
	unpack $format5
	declare_moved masterless
	serve_cluster masterless
}

@test "the restore notes in an archive of format 3 keep their meaning" {
	unpack $format5
	cd restores
	for store in restored interrupted heir; do
		kv-backup --verify $store.archive
		kv-backup --dump $store.archive | grep '"key":"state","value":"good"'
	done
	kv-backup --dump --at "$(<restored.undo)" restored.archive | grep '"value":"bad"'

	assert_equal "$(kv-get -d interrupted state)" bad
	kv-backup -d interrupted --restore interrupted.archive
	assert_equal "$(kv-get -d interrupted state)" good
	kv-backup --prune --keep 0s interrupted.archive
	kv-backup --dump interrupted.archive | grep '"value":"good"'
	kv-set -d interrupted state later
	kv-backup -d interrupted interrupted.archive
	kv-backup --dump interrupted.archive | grep '"value":"later"'
	run ! compgen -G 'interrupted.archive/restore.*'

	kv-set -d heir state later
	kv-backup -d heir heir.archive
	kv-backup --dump heir.archive | grep '"value":"later"'
}

# In the store "stream" of this fixture, XSETID has gone below a deleted ID.
@test "a stream that 0.6.0 set below a deleted ID is dumped and loaded" {
	unpack $protocol9-faults
	grep '"last_id":"2-1","max_deleted_id":"5-1"' stream.dump
	kv-set -d old --bulk stream.dump
	kv-get -d stream --dump | kv-set -d new --bulk
	for copy in old new; do
		assert_equal "$(kv-get -d $copy x)" '[["1-1",["a","b"]]]'
	done
}

# The backup of "late" was paused after its snapshot. Meanwhile, in the second
# that the file "written" names, the colour changed from blue to green.
# The host has been restarted since, so a clock that was set back would explain it too.
@test "the next backup puts the time that one by 0.6.0 claims in doubt" {
	unpack $protocol9-faults
	kv-backup --dump --at "@$(<written)" late.archive | grep '"value":"blue"'
	kv-backup -d late late.archive
	run -2 kv-backup --dump --at "@$(<written)" late.archive
	kv-backup --dump --at "@$(<written)" --choice 2 late.archive | grep '"value":"green"'
}
