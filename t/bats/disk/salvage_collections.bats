# salvage_collections.bats - collections are consistent after --salvage, even if
# it cannot tell which of their writes were lost.
# shellcheck disable=SC2154 # the helper sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

redis() {
	redis-cli -s "${KV_ADDR#unix:}" "$@"
}

# add FROM TO - the commands that add these elements to a key of each type.
add() {
	seq "$1" "$2" | sed 's/.*/SADD set &\nHSET hash & v\nZADD zset & m&\
RPUSH list &\nXADD stream &-1 f v/'
}

# write MARKER - the commands on standard input, as one record.
write() {
	{ printf 'MULTI\nSET %s x\n' "$1" && cat && echo EXEC; } | redis >/dev/null
}

# has COUNT-COMMAND LIST-COMMAND N - both give N elements.
has() {
	assert_equal "$(redis <<<"$1")" "$3"
	assert_equal "$(redis --json <<<"$2" | jq length)" "$3"
}

# erase_record FILE TEXT - overwrites the record that contains the text.
erase_record() {
	local text start end=4096

	text=$(grep -abo "$2" "$1" | cut -d : -f 1)
	while [ $end -le "$text" ]; do
		start=$end
		end=$((start + 40 + $(od -An -tu4 -N4 -j $((start + 12)) "$1")))
	done
	dd if=/dev/zero of="$1" bs=8 seek=$((start / 8)) count=$(((end - start) / 8)) \
		conv=notrunc status=none
}

# bats test_tags=quick
@test "a damaged element costs no other, and the report names its collection" {
	start_server
	add 1 100 | write first
	printf '%s\n' 'HSET hash f rotten' 'RPUSH list rotten' \
		'XADD stream 100-2 f rotten' | write second
	add 101 110 | write third
	stop_server
	flip_text s rotten
	run -65 kv-serve --salvage -d s --to new
	assert_output --partial "key 'hash': some elements are lost"
	assert_line 'kept 8 keys, 3 with an older value'

	store=new start_server
	has 'HLEN hash' 'HKEYS hash' 110
	has 'LLEN list' 'LRANGE list 0 -1' 110
	has 'XLEN stream' 'XRANGE stream - +' 110
}

# bats test_tags=quick
@test "a collection whose only head is unidentifiable is named" {
	start_server
	seq -f 'HSET headless %g v' 100 | write first
	stop_server
	# The head's key, but not the owner record's value, precedes the type.
	LC_ALL=C sed -i 's/\x00headless\x01/\x00headlesS\x01/' s/*.log
	run -65 kv-serve --salvage -d s --to new
	assert_output --partial "key 'headless': its head is lost"
	assert_output --partial 'lost 1 keys'
}

@test "a chunked string is never a mixture of old and new parts" {
	start_server
	redis SETRANGE string 17000 end
	redis SETRANGE string 100 one
	redis SETRANGE string 2000 "$(printf '%0100d' 0)"
	kv-get string >whole
	stop_server
	# The key of each chunk and each head, one at a time.
	LC_ALL=C grep -aboP 'kv:#|(?<=\x00)string' s/*.log | cut -d : -f 1 >offsets
	[ "$(wc -l <offsets)" -ge 15 ]
	while read -r at; do
		rm -rf copy new
		cp -r s copy
		flip copy/*.log "$at"
		run -65 kv-serve --salvage -d copy --to new
		if kv-get -d new string >kept; then
			cmp kept whole
			continue
		fi
		assert_output --partial "key 'string': the string is incomplete and is dropped"
		assert_output --partial 'lost 1 keys'
		run -1 kv-get -d new string
	done <offsets
}

@test "a write that is lost whole costs its chunked string, and no other" {
	local key long

	long=$(printf %02000d 0)
	start_server
	for key in short long grown other; do
		redis SETRANGE $key 17000 end
	done
	printf '%s\n' 'SETRANGE short 100 x' "SETRANGE long 100 $long" \
		"APPEND grown $long" | write unidentified
	printf '%s\n' 'SETRANGE short 9000 x' 'APPEND long x' 'APPEND grown x' \
		"SETRANGE other 100 $long" | write last
	stop_server
	erase_record s/*.log unidentified
	run -65 kv-serve --salvage -d s --to new
	run -0 kv-get -d new --keys
	assert_output $'last\nother'
}

# bats test_tags=quick
@test "a chunked string survives the loss of its owner record" {
	start_server
	redis SETRANGE string 17000 end
	kv-get string >whole
	stop_server
	flip_text s owner:
	run -65 kv-serve --salvage -d s --to new
	kv-get -d new string | cmp - whole
}

@test "a collection survives the loss of its RENAME" {
	start_server
	add 1 100 | write first
	echo 'RENAME hash renamed' | write unidentified
	echo 'HSET renamed f v' | write last
	stop_server
	erase_record s/*.log unidentified
	run -65 kv-serve --salvage -d s --to new

	store=new start_server
	has 'HLEN renamed' 'HKEYS renamed' 101
	assert_equal "$(redis EXISTS hash)" 0
}

@test "counts, orders and ends match the elements that remain" {
	start_server
	add 1 100 | write first
	{
		add 101 110
		printf '%s\n' 'ZADD zset 1000 m1 2000 m2' 'SREM set 1 2 3' \
			'LPOP list 2' 'LINSERT list BEFORE 50 x' 'XDEL stream 5-1'
	} | write unidentified
	{
		add 111 200
		printf '%s\n' 'ZADD zset 3000 m1' 'ZREM zset m2'
	} | write last
	kill_server
	erase_record s/*.log unidentified
	run -65 kv-serve --salvage -d s --to new
	[ "$(grep -c 'it is rebuilt from the elements' <<<"$output")" -eq 5 ]

	store=new start_server
	has 'SCARD set' 'SRANDMEMBER set 195' 190
	has 'HLEN hash' 'HKEYS hash' 190
	has 'ZCARD zset' 'ZRANGEBYSCORE zset -inf +inf' 189
	has 'LLEN list' 'LRANGE list 0 -1' 190
	has 'XLEN stream' 'XRANGE stream - +' 190
	assert_equal "$(redis ZRANGE zset 0 0) $(redis ZRANK zset m1)" 'm3 188'
	assert_equal "$(redis LINDEX list 100) $(redis LPOP list)" '111 1'
	kv-get --dump >dump
	kv-backup archive
	kv-backup --dump archive | cmp - dump
	kv-set -d copy --bulk dump
	kv-get -d copy --dump | cmp - dump
}

@test "a sound store's collections are salvaged unchanged" {
	start_server
	add 1 100 | write first
	printf '%s\n' 'LINSERT list BEFORE 50 x' 'LREM list 0 7' 'LPOP list' \
		'XDEL stream 100-1' | write second
	stop_server
	run -0 kv-serve --salvage -d s --to new
	cmp <(kv-get -d s --dump) <(kv-get -d new --dump)
}

@test "--check names the key of a damaged chunk or element" {
	start_server
	add 1 100 | write first
	redis HSET hash f rotten
	redis SETRANGE string 40000 end
	redis APPEND string rotten
	stop_server
	flip_text s rotten
	run -65 kv-serve --check -d s
	assert_output --partial "the value of 'hash'"
	assert_output --partial "the value of 'string'"
}
