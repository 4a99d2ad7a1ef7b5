# damage.bats - files that are not as they were written: it is told where, and
# nothing is skipped in silence.
# bats file_tags=full,sanitize

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# The offset of some text in a file.
offset_of() {
	grep -abo "$2" "$1" | head -n 1 | cut -d : -f 1
}

# The segment file that holds some text.
segment_with() {
	grep -l "$1" s/*.log
}

three_records() {
	kv-set -d s first 'the first value'
	kv-set -d s second 'the second value'
	kv-set -d s third 'the third value'
}

# bats test_tags=quick
@test "a sound store is said to be sound, with counts" {
	three_records
	kv-set -d s third 'another value'
	run -0 kv-serve --check -d s
	assert_line 'live 3'
	assert_line sound
}

# bats test_tags=quick
@test "a flipped bit in a value is found: 65, with file and offset" {
	three_records
	segment=$(segment_with 'second value')
	at=$(offset_of "$segment" 'second value')
	flip "$segment" "$at"
	run -65 kv-serve --check -d s
	assert_output --partial "$(basename "$segment")"
	assert_line damaged
	offset=$(grep -oE 'offset [0-9]+' <<<"$output" | head -n 1 | cut -d ' ' -f 2)
	# The record begins a little before its value.
	[ "$offset" -le "$at" ]
	[ $((at - offset)) -lt 100 ]
}

# bats test_tags=quick
@test "every damaged value is named, by --check and in the log of a server" {
	three_records
	kv-set -d s last 1
	flip_text s 'first value'
	flip_text s 'third value'
	run -65 --separate-stderr kv-serve --check -d s
	assert_line --index 0 --partial "the value of 'first'"
	assert_line --index 1 --partial "the value of 'third'"
	assert_line 'items 4'
	start_server --scrub-rate 4M
	run -65 --separate-stderr kv-serve --check -d s
	[ "$(grep -c 'the value of' <<<"$output")" -eq 2 ]
	eventually grep -q 'is damaged in this store (2 damaged in total)' s.log
	redis-cli -s s/kv.sock info | grep -q '^damaged_items:2'
	run -65 --separate-stderr kv-get --dump
	tail -n +2 <<<"$output" | kv-set -d rest --bulk --json
	[ "$(kv-get -d rest --count)" -eq 2 ]
	kv-del first third
	eventually grep -q 'no damaged values remain' s.log
	rm s/*1.log
	eventually grep -q "1.log' is missing" s.log
}

@test "a deleted file is rewritten without waiting for the scrub" {
	numbers 100000 | kv-set -d s --bulk
	start_server --scrub-period 1000d
	logs=(s/*.log)
	rm "${logs[-1]}"
	eventually grep -q "${logs[-1]}' is missing" s.log
	set_deadline
	until kv-serve --check -d s | grep -qx 'items 100000'; do check_deadline; done
	kv-serve --stop -d s
	[ "$(kv-get -d s --count)" = 100000 ]
}

@test "a record that lies in the place of another one is noticed" {
	start_server --scrub-rate 4M
	for key in k1 k2 k3 k4; do
		redis-cli -s s/kv.sock set $key value
	done
	file=s/0000000000000001.log
	size=$(($(offset_of $file k2value) - $(offset_of $file k1value)))
	dd if=$file of=$file bs=1 count=$size conv=notrunc status=none \
		skip=$(($(offset_of $file k1value) - 64)) \
		seek=$(($(offset_of $file k3value) - 64))
	eventually grep -q "the value of 'k3' is damaged" s.log
	kill_server
	run -65 kv-serve --check -d s
	assert_output --partial 'records are out of order'
	run -65 kv-get -d s k3
	run -65 kv-serve --salvage -d s --to new
}

# bats test_tags=quick
@test "the segment of another store is not served, nor made one of this" {
	kv-set -d s key ours
	kv-set -d t key else
	start_server
	dd if=t/0000000000000001.log of=s/0000000000000001.log conv=notrunc status=none
	run -65 kv-get key
	eventually grep -q "1.log' is missing" s.log
	run -65 kv-get key
	kill_server
	run -65 kv-get -d s key
}

@test "the end of the log is missed although the server was killed" {
	start_server
	kv-set first 1
	cp s/0000000000000001.log older
	kv-set second 2
	kill_server
	cp -r s t
	cp older s/0000000000000001.log
	flip t/0000000000000001.log "$(offset_of t/0000000000000001.log second)"
	for dir in s t; do
		run -65 kv-get -d $dir first
		assert_output --partial 'synced records are missing'
		run -65 kv-serve --check -d $dir
		assert_line damaged
	done
}

@test "a damaged value is an error for its key alone, by server and directory" {
	three_records
	segment=$(segment_with 'second value')
	flip "$segment" "$(offset_of "$segment" 'second value')"
	for serve in no yes; do
		[ $serve = no ] || start_server
		[ "$(kv-get -d s first)" = 'the first value' ]
		run -65 kv-get -d s second
		assert_output --partial "$(basename "$segment")"
		assert_output --partial "the value of 'second' is damaged"
		run -65 --separate-stderr kv-get -d s first second third
		assert_output $'first\tthe first value\nthird\tthe third value'
		[[ $stderr == *second* ]]
		run -65 --separate-stderr kv-get -d s --prefix ''
		assert_output $'first\tthe first value\nthird\tthe third value'
		kv-set -d s third 'the third value'
	done
	kv-set second 'a new one'
	[ "$(kv-get second)" = 'a new one' ]
}

@test "a search leaves a damaged value out, and names its key" {
	three_records
	start_server
	[ "$(kv-search -c value)" -eq 3 ]
	segment=$(segment_with 'second value')
	flip "$segment" "$(offset_of "$segment" 'second value')"
	run -65 --separate-stderr kv-search --values value
	assert_output $'first\tthe first value\nthird\tthe third value'
	[[ $stderr == *"the value of 'second' is damaged"* ]]
	run -65 --separate-stderr kv-search --snippet value
	assert_output $'first\tthe first [value]\nthird\tthe third [value]'
	[ "$(kv-search value | wc -l)" -eq 3 ]
	talk '{"op":"search_full_text","query":"second","values":true}' |
		jq -en 'input | .results[0] | .key == "second" and .damaged and .value == null'
	run redis-cli -p "$port" KV.SEARCH second WITHVALUES
	assert_output --partial "the value of 'second' is damaged"
}

@test "a damaged key stops the opening, by server and directory" {
	three_records
	segment=$(segment_with 'second value')
	flip "$segment" "$(($(offset_of "$segment" 'second') - 2))"
	run -65 kv-get -d s first
	assert_output --partial "$(basename "$segment")"
	assert_output --partial offset
	run -65 timeout 20 kv-serve -d s --port 0
	assert_output --partial "$(basename "$segment")"
	run -65 kv-set -d s fourth 'must not be stored'
}

@test "a segment that is missing is missed" {
	for i in 1 2 3 4; do
		head -c 600000 /dev/urandom | kv-set -d s "key$i" -
	done
	for segment in s/*.log; do
		mv "$segment" gone
		run -65 kv-get -d s key1
		assert_output --partial "'s' is missing"
		run -65 kv-serve --check -d s
		run -65 timeout 20 kv-serve -d s --port 0
		mv gone "$segment"
	done
	run -0 kv-serve --check -d s
}

@test "a flipped bit anywhere in the records is found" {
	three_records
	segment=$(segment_with 'second value')
	end=$(($(offset_of "$segment" 'third value') + 15))
	found=0
	tried=0
	for ((at = 4096; at < end; at += 3)); do
		flip "$segment" $at
		if ! kv-serve --check -d s >report 2>&1; then
			found=$((found + 1))
			! kv-get -d s first >value 2>err || [ "$(cat value)" = 'the first value' ] ||
				fail "offset $at: a wrong value was handed out"
		else
			kv-get -d s --prefix '' >left
			fail "offset $at: the flipped bit was not found: $(cat report left)"
		fi
		flip "$segment" $at
		tried=$((tried + 1))
	done
	[ $tried -gt 50 ]
	[ $found -eq $tried ]
	run -0 kv-serve --check -d s
}

@test "a truncated segment is damage" {
	numbers 1000 | kv-set -d s --bulk
	three_records
	segment=$(segment_with 'third value')
	truncate -s 5000 "$segment"
	run -65 kv-serve --check -d s
	assert_output --partial "$(basename "$segment")"
	run -65 kv-get -d s first
}

@test "a server outlives a segment that is cut short under it" {
	start_server
	numbers 60000 | kv-set --bulk
	kv-set last one
	truncate -s 1M s/0000000000000001.log
	run -65 kv-get key60000
	assert_output --partial 'key60000'
	assert_output --partial 'damaged'
	[ "$(kv-get key1)" = 'value 1' ]
	kv-set key60000 again
	[ "$(kv-get key60000)" = again ]
	kill -0 "$server"
}

@test "a torn record at the very end was never acknowledged, and goes" {
	start_server
	kv-set first 'the first value'
	kv-set last 'the last value'
	kill_server
	rm s/kv.mark # as a power cut may leave it
	segment=$(segment_with 'last value')
	flip "$segment" "$(offset_of "$segment" 'last value')"
	run -0 kv-get -d s first
	assert_output 'the first value'
	run -1 kv-get -d s last
	kv-set -d s next 1
	run -0 kv-serve --check -d s
}

@test "a damaged index is made again" {
	for i in 1 2 3; do
		head -c 1500000 /dev/urandom | kv-set -d s "key$i" -
	done
	start_server
	stop_server
	dump -d s --json >before
	indexes=(s/*.idx)
	[ -e "${indexes[0]}" ]
	for index in "${indexes[@]}"; do
		flip "$index" 70
	done
	dump -d s --json | cmp - before
	rm "${indexes[@]}"
	dump -d s --json | cmp - before
}

@test "a store of another format version is refused, naming the version" {
	kv-set -d s a 1
	sed -i 's/kv-store 3/kv-store 999/' s/kv.format
	run -65 kv-get -d s a
	assert_output --partial 999
	run -65 timeout 20 kv-serve -d s --port 0
	run -65 kv-serve --check -d s
	sed -i 's/kv-store 999/kv-store 3/' s/kv.format
	[ "$(kv-get -d s a)" = 1 ]
}

@test "a directory that is no store is refused by who reads it, and left alone" {
	mkdir other
	echo mine >other/file
	run -69 kv-get -d other a
	assert_output --partial other
	run -69 kv-serve --check -d other
	[ "$(ls other)" = file ]
}

@test "a read-only directory can be read, not written" {
	[ "$(id -u)" -ne 0 ] || unprivileged=(setpriv --reuid 65534 --clear-groups)
	chmod 755 .
	kv-set -d s a 1
	chmod -R a+rX .
	dir=$PWD
	while [ "$dir" != / ]; do
		chmod a+x "$dir" 2>/dev/null || true
		dir=$(dirname "$dir")
	done
	chmod -R a-w s
	[ "$("${unprivileged[@]}" kv-get -d s a)" = 1 ]
	run -77 "${unprivileged[@]}" kv-set -d s a 2
	assert_output --partial "'s"
	run -77 timeout 20 "${unprivileged[@]}" kv-serve -d s --port 0
	chmod -R u+w s
	[ "$(kv-get -d s a)" = 1 ]
}
