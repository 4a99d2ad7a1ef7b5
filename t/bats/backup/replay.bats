# replay.bats - kv-set --bulk applies the output of kv-watch --json.
# shellcheck disable=SC2154 # bats sets $stderr
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

changes() {
	timeout 60 kv-watch -d s --once --json "$@"
}

# event POSITION[+] CHANGE [KEY [VALUE]] - with +, the commit continues.
event() {
	printf '{"at":"%s","change":"%s"' "${1%+}" "$2"
	[ $# -lt 3 ] || printf ',"key":"%s"' "$3"
	[ $# -lt 4 ] || printf ',"value":"%s"' "$4"
	[[ $1 == *+ ]] || printf ',"cursor":"%s.1"' "$1"
	echo '}'
}

# copy_has 'KEY=VALUE ...'
copy_has() {
	assert_equal "$(dump -d copy 2>&1 | tr '\t' = | paste -s -d ' ')" "$1"
}

# records DIR - with vectors and expiry times, to the nearest 100 seconds.
records() {
	kv-get -d "$1" -p '' --json | jq -c '.ttl |= ((. // 0) / 100 | round)'
}

is_mirrored() {
	[ "$(records copy 2>&1)" = "$(records s)" ]
}

# bats test_tags=quick
@test "every kind of change is replayed" {
	start_server
	printf '%s\t%s\n' gone:1 1 gone:2 2 old 1 | kv-set --bulk
	changes --state state | kv-set -d copy --bulk
	copy_has 'gone:1=1 gone:2=2 old=1'
	printf 'bin\\000\\377\t\\000\\376\\r\\n\n' | kv-set --bulk
	kv-set 'größe:日本' '{"a":"b\n"}' --ttl 1000
	echo '[1,0.5]' | kv-set --vector - vector ''
	kv-del --prefix gone:
	kv-set old 2 --ttl 0.001
	changes --state state | kv-set -d copy --bulk --json
	is_mirrored
	assert_equal "$(kv-get -d copy --count)" 3
}

# bats test_tags=quick
@test "the expiry time is absolute, and unknown members are ignored" {
	{
		echo '{"at":"1","change":"set","key":"past","value":"1","ttl":99,' \
			'"expires_ms":1000,"time":"x","more":{"a":[1]},"cursor":"1.1"}'
		event 2 set a 1
		event 3 set b 1
		event 4 expire b
		event 5 at
	} | kv-set -d copy --bulk
	copy_has a=1
}

@test "input that is cut off anywhere leaves a state that the source had" {
	{
		event 1+ set a 1
		event 1 set b 1
		event 2+ del a
		event 2 set b 2
	} >stream
	first=$(head -n 2 stream | wc -c)
	kv-set -d copy z 0
	for size in $(seq 30 13 $(($(wc -c <stream) - 2))); do
		run -65 kv-set -d copy --bulk < <(head -c "$size" stream)
		assert_output --partial truncated
		if [ "$size" -lt "$first" ]; then
			copy_has z=0
		else
			copy_has 'a=1 b=1 z=0'
		fi
	done
	run -65 kv-set -d copy --bulk < <(head -n 3 stream)
	assert_output --partial 'line 3 of standard input: the input is truncated'
	copy_has 'a=1 b=1 z=0'
}

# bats test_tags=quick
@test "a commit may be repeated after a reconnection, but not abandoned" {
	{
		event 1+ set a 1
		event 1+ set a 1
		event 1 set b 1
		event 2+ del a
		event 3 set c 1
	} >stream
	run -65 kv-set -d copy --bulk stream
	assert_output --partial 'the commit that begins on line 4 is incomplete'
	copy_has 'a=1 b=1'
}

# bats test_tags=quick
@test "a reset replaces the keys under --replace, and no others" {
	printf '%s\t0\n' m:stale other | kv-set -d copy --bulk
	{
		event 1+ reset
		event 1+ set interrupted 1
		event 2+ reset
		event 2+ set a 1
		event 2+ set b 1
		event 3+ del a
		event 3 at
	} | kv-set -d copy --bulk -p m: --replace m:
	copy_has 'm:b=1 other=0'
	run -65 kv-set -d copy --bulk --replace m: < <(event 4 del other)
	run -65 kv-set -d copy --bulk --replace m: < <(event 4+ reset)
	copy_has 'm:b=1 other=0'
	event 5 reset | kv-set -d copy --bulk --replace m:
	copy_has other=0
}

# bats test_tags=quick
@test "without --replace, a reset deletes nothing" {
	kv-set -d copy other 0
	{
		event 1+ reset
		event 1 set a 1
		event 9 reset
	} >stream
	run -65 kv-set -d copy --bulk stream
	assert_line -n 0 --partial 'line 3 of '\''stream'\'': the source was reset'
	copy_has 'a=1 other=0'
}

# bats test_tags=quick
@test "a key that is damaged in the source keeps its value in the copy" {
	printf '%s\tgood\n' m:a m:b m:stale | kv-set -d copy --bulk
	{
		event 1+ reset
		event 1+ damaged m:a
		event 1+ damaged m:new
		event 1 set m:b 1
		event 2 damaged m:b
		event 3 set m:c 1
	} >stream
	run -65 kv-set -d copy --bulk --replace m: stream
	assert_line --partial "the source's value of 'm:a' is corrupt"
	copy_has 'm:a=good m:b=1 m:c=1'
}

@test "a large listing is written in pieces, and only when it is complete" {
	value=$(head -c 1000000 /dev/zero | tr '\0' x)
	printf "m:%s\\t$value\\n" {1..20} | kv-set -d s --bulk
	changes >stream
	kv-set -d copy m:stale 0
	run -65 kv-set -d copy --bulk --replace m: < <(head -n -1 stream)
	copy_has m:stale=0
	kv-set -d copy --bulk --replace m: stream
	cmp <(dump -d copy) <(dump -d s)
	assert_equal "$(kv-get -d copy --print-version m:9)" 3
}

# bats test_tags=quick
@test "--chunk splits a commit, but not before its end has been read" {
	for key in a b c d; do
		event 1+ set $key 1
	done >stream
	kv-set -d copy z 0
	run -65 kv-set -d copy --bulk --chunk 2 stream
	copy_has z=0
	event 1 del a >>stream
	kv-set -d copy --bulk --chunk 2 stream
	copy_has 'b=1 c=1 d=1 z=0'
	assert_equal "$(kv-get -d copy --print-version d)" 3
}

@test "commits that arrive together share a write" {
	for i in {1..200}; do
		event "$i" set k "$i"
	done >stream
	run -0 kv-set -d copy --bulk --check-only stream
	assert_output 'kv-set: 200 records checked'
	[ ! -e copy ]
	kv-set -d copy --bulk stream
	copy_has k=200
	assert_equal "$(kv-get -d copy --print-version k)" 1
}

# bats test_tags=quick
@test "a commit that the store refuses does not take earlier ones with it" {
	{
		event 1 set a 1
		echo '{"at":"2","change":"set","key64":"//9rdjp4","value":"",' \
			'"cursor":"2.1"}'
		event 3 set b 1
	} >stream
	run -2 kv-set -d copy --bulk stream
	assert_output --partial 'the first 1 changes were stored'
	copy_has a=1
}

# bats test_tags=quick
@test "invalid events are refused" {
	for bad in "$(event 2 set k)" "$(event 2 del)" "$(event 2 set '' 1)" \
		"$(event 2 rename k)" '{"key":"k","value":"1"}' $'k\t1'; do
		run -65 kv-set -d copy --bulk < <(event 1 set a 1 && echo "$bad")
		assert_output --partial 'line 2 of standard input'
		copy_has a=1
	done
}

@test "other input that begins like a change is still a record" {
	printf '%s\t1\n' "$(event 1 reset)" | kv-set -d copy --bulk
	event 7 reset | kv-set -d copy --bulk --json --key at --value change
	copy_has "7=reset $(event 1 reset)=1"
}

@test "an endless stream mirrors a store, which stays readable" {
	start_server
	kv-set a 1
	mkfifo pipe
	setpriv --pdeathsig KILL kv-watch --json >pipe 3>&- &
	follower=$!
	setpriv --pdeathsig KILL kv-set -d copy -t 60 --bulk <pipe 3>&- &
	mirror=$!
	servers+=("$follower" "$mirror")
	eventually is_mirrored
	numbers 100 | kv-set --bulk
	eventually is_mirrored
	kv-del --prefix key1
	eventually is_mirrored
	kill "$follower"
	reap "$mirror"
}

@test "only --format changes lets a reset replace a whole store" {
	kv-set -d copy stale 0
	{
		event 1+ reset
		event 1+ set a 1
		event 1 set b 1
	} >stream
	run -2 kv-set -d copy --bulk --replace '' stream
	kv-set -d copy --bulk --format changes -f --replace '' </dev/null
	copy_has stale=0
	kv-set -d copy --bulk --format changes -f --replace '' --chunk 1 stream
	copy_has 'a=1 b=1'
	start_server
	kv-set stale 0
	kv-set --bulk --format changes -f --replace '' stream
	assert_equal "$(dump)" $'a\t1\nb\t1'
	event 2 reset | kv-set --bulk --format changes -f --replace ''
	assert_equal "$(kv-get --count)" 0
}
