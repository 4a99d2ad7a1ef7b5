#!/usr/bin/env bats
# backup_damage.bats - backups of stores with damaged values.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# The scrub would heal the damage before the backup meets it.
start_three() {
	start_cluster 3 --scrub-rate 0 "$@"
	n1=127.0.0.1:${ports[n1]}
	all=$n1,127.0.0.1:${ports[n2]},127.0.0.1:${ports[n3]}
}

has_text() {
	grep -q "$2" "$1"/*.log
}

# damage TEXT NODE... - at once, so that they cannot heal each other.
damage() {
	local node

	for node in "${@:2}"; do
		eventually has_text "$node" "$1"
	done
	kill -STOP "${pids[@]}"
	for node in "${@:2}"; do
		flip_text "$node" "$1"
	done
	kill -CONT "${pids[@]}"
}

# Undoes "flip_text s precious".
heal_precious() {
	local file at

	file=$(grep -l 'pre.ious' s/*.log)
	at=$(grep -abo 'pre.ious' "$file" | cut -d : -f 1)
	printf precious | dd of="$file" bs=1 seek="$at" conv=notrunc status=none
}

is_current() {
	cmp -s <(kv-backup --dump archive 2>/dev/null) <(kv-get --dump "$@")
}

values_of() {
	kv-backup --log "$1" archive | cut -f 4 | xargs
}

@test "a base gets values and elements that one node has damaged" {
	start_three
	kv-set -a "$all" k precious
	{
		seq 2000 | sed 's/.*/"field&":"value&",/' | tr -d '\n' |
			sed 's/^/{"key":"h","type":"hash","value":{/'
		echo '"f":"an element"}}'
	} | kv-set -a "$all" --bulk --json
	damage precious n1
	damage 'an element' n1
	run -0 kv-backup -a "$n1" archive
	assert_output ''
	is_current -a "$all"
	kv-backup --verify archive
	[ "$(values_of k)" = precious ]
}

# bats test_tags=quick
@test "an increment gets overwritten values and keys that one node has damaged" {
	start_three
	kv-set -a "$all" k first
	kv-backup -a "$all" archive
	kv-set -a "$all" k precious
	kv-set -a "$all" k last
	damage precious n1
	run -0 kv-backup -a "$n1" archive
	assert_output ''
	[ "$(values_of k)" = 'first precious last' ]
	kv-set -a "$all" 'a long key' v
	damage 'a long key' n1
	run -0 kv-backup -a "$all" archive
	assert_output ''
	is_current -a "$all"
}

# bats test_tags=quick
@test "a value that heals later is added to every state that has it" {
	kv-set -d s a 1
	kv-backup -d s archive
	start_server --scrub-rate 0
	kv-set k precious
	kv-set a 2
	flip_text s precious
	for _ in 1 2; do
		run -65 kv-backup archive
		assert_output --partial 'lacks damaged values (1)'
	done
	run -65 kv-backup --verify archive
	assert_output --partial "'archive' is intact, but lacks values"
	heal_precious
	stop_server
	run -0 kv-backup -d s archive
	assert_output ''
	is_current -d s
	run -0 kv-backup --dump --at 2 archive
	assert_output --partial precious
	[ "$(values_of k)" = precious ]
	kv-backup --verify archive
	kv-del -d s k
	kv-backup -d s --keep 0s archive
	is_current -d s
}

@test "--follow reports a damaged value, and adds it when it has healed" {
	start_server --scrub-rate 0
	{ head -c 600000 /dev/zero && echo precious; } | kv-set k -
	flip_text s precious
	kv-backup --follow --interval 0.1 archive 2>backup.log 3>&- &
	backup=$!
	servers+=("$backup")
	eventually grep -q 'lacks damaged values (1)' backup.log
	heal_precious
	eventually kv-backup --verify archive
	is_current
	kill -TERM $backup
	reap $backup
}

# bats test_tags=quick
@test "a damaged value does not keep an archive from being pruned" {
	start_server --scrub-rate 0
	kv-set k precious
	flip_text s precious
	run -65 kv-backup archive
	kv-set a 1
	run -65 kv-backup --base --keep 0s archive
	[ ! -e archive/000000000001.base ]
	kv-set k new
	kv-backup archive
	run -65 kv-backup --verify archive
	assert_output --partial 'keep can remove'
	kv-backup --base --keep 0s archive
	kv-backup --verify archive
}

@test "a masterless backup lacks only a value that all nodes have lost" {
	start_three --mode masterless
	kv-set -a "$all" a precious
	kv-set -a "$all" b valuable
	damage precious n1
	kv-backup -a "$n1" archive
	is_current -a "$all"
	kv-set -a "$all" c new
	damage valuable n1 n2 n3
	run -65 kv-backup -a "$all" archive
	assert_output --partial 'lacks damaged values (1)'
	run -65 kv-backup --dump archive
	assert_output --partial precious
	assert_output --partial '"new"'
}

# A list l of 5,000 elements and a hash h of as many fields.
fill_collections() {
	{
		seq -f 'item-%05g' 5000 | jq -Rnc '{key: "l", type: "list", value: [inputs]}'
		seq -f 'text-%05g' 5000 |
			jq -Rnc '{key: "h", type: "hash", value: [inputs | {(.[5:]): .}] | add}'
	} | kv-set --bulk --json
}

# lacks_two DUMP - it has all but one element of each.
lacks_two() {
	rm -rf copy
	tail -n +2 "$1" | kv-set -d copy --bulk --json
	[ "$(kv-get -d copy l | jq length)" = 4999 ]
	[ "$(kv-get -d copy h | jq length)" = 4999 ]
}

@test "dumps and backups lack only the damaged elements of a collection" {
	start_server
	fill_collections
	flip_text s item-02500
	flip_text s text-00007
	run -65 sh -c 'kv-get --dump >dump'
	assert_output --partial "the value of 'l' is damaged, and so are those of 'h'"
	lacks_two dump
	[ "$(kv-get --json --prefix '' | jq '.value | length' | xargs)" = '4999 4999' ]
	run -65 kv-backup archive
	run -65 sh -c 'kv-backup --dump archive >dump'
	lacks_two dump
}

@test "a damaged key name makes a solo store's backup a scan" {
	start_server
	kv-set victim-key v
	fill_collections
	# It may rewrite the segment as soon as it meets the first damage.
	kill -STOP "$server"
	flip_text s victim-key
	flip_text s item-00010
	flip_text s text-02500
	kill -CONT "$server"
	run -65 kv-backup archive
	assert_output --partial 'took a full backup (a record of the store is damaged)'
	run -65 sh -c 'kv-backup --dump archive >dump'
	assert_output --partial 'damaged in the store (3)'
	lacks_two dump
}

has_key() {
	kv-backup --dump archive 2>/dev/null | grep -q "\"$1\""
}

@test "a continuous backup goes on by scans while a key name is damaged" {
	local backup status=0

	start_server
	kv-set victim-key v
	kv-set before 1
	flip_text s victim-key
	kv-backup --follow archive 2>backup.log 3>&- &
	backup=$!
	servers+=("$backup")
	eventually has_key before
	kv-set after 2
	eventually has_key after
	kv-set last 3
	kill -TERM "$backup"
	reap "$backup" || status=$?
	assert_equal $status 65
	has_key last
}
