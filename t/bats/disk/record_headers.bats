#!/usr/bin/env bats
# record_headers.bats - readers of the log meet a flipped bit in a record
# header. They deliver the write, or fail.
# shellcheck disable=SC2154 # the helpers set them
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# toggle DIR KEY OFFSET - the lowest bit there, in the header of the key's record.
toggle() {
	python3 - "$(grep -l "$2" "$1"/0*.log)" "$2" "$3" <<'END'
import sys
with open(sys.argv[1], "r+b") as f:
    log = f.read(65536)
    magic = log[4104:4108]
    at = log.rindex(magic, 0, log.index(sys.argv[2].encode())) - 8 + int(sys.argv[3])
    f.seek(at)
    f.write(bytes([log[at] ^ 1]))
END
}

has_all_or_fails() {
	run timeout 60 sh -c "$1"
	[ "$status" -ne 65 ] || return 0
	assert_success
	assert_output --regexp 'key2.*key3.*key4'
}

# read_damaged DIR - the length, the version and the count of items.
read_damaged() {
	local key offset position

	kv-set key1 v
	kv-backup before
	position=$(kv-watch --once | tail -n 1 | cut -f 1)
	for key in key2 key3 key4; do
		kv-set $key v
	done
	for key in key3 key4; do
		for offset in 13 16 20 36 37; do
			echo "$key, offset $offset"
			toggle "$1" $key $offset
			cp -r before old
			has_all_or_fails "kv-watch --once --after $position"
			has_all_or_fails 'kv-backup old && kv-backup --dump old'
			has_all_or_fails 'kv-backup new && kv-backup --dump new'
			toggle "$1" $key $offset
			rm -rf old new
		done
	done
}

@test "solo: a damaged record header hides no write" {
	start_server --scrub-rate 0
	read_damaged s
}

@test "Raft: a damaged record header hides no write" {
	start_cluster 1 --scrub-rate 0
	export KV_ADDR=127.0.0.1:${ports[n1]}
	read_damaged n1
}

@test "a length that has grown over the next record does not hide it" {
	local value key

	# Each record takes 256 bytes.
	value=$(printf %0188d 0)
	start_server --scrub-rate 0
	kv-set key1 "$value"
	kv-backup old
	for key in key2 key3 key4; do
		kv-set $key "$value"
	done
	toggle s key1 13
	has_all_or_fails 'kv-backup old && kv-backup --dump old'
	has_all_or_fails 'kv-watch --once --after 1'
}
