#!/usr/bin/env bats
# collections.bats - collections and numbered databases in the client programs.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/collections
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
}

redis() {
	redis-cli -p "$port" "$@"
}

is_current() {
	cmp <(kv-backup --dump "$@" archive) <(kv-get --dump "$@")
}

check_printing() {
	run -0 kv-get -d s h
	assert_output '{"name":"Zoë","base64:/w==":{"base64":"AAE="},"base64:YmFzZTY0Ong=":"y"}'
	run -0 kv-get -d s z
	assert_output '[["low","-inf"],["a",0.1],["high",1e+300]]'
	run -1 kv-get -d s set nothing l str
	assert_output $'set\t["東京"]\nl\t["a","","tab\\\\there","a"]\nstr\ttext'
	run -0 kv-get -d s --json x
	assert_output '{"key":"x","type":"stream","last_id":"3-0","max_deleted_id":"3-0","entries_added":"3","value":[["1-1",["f","v","f","w"]],["2-0",["g",{"base64":"/g=="}]]]}'
	[ "$(kv-get -d s -0 empty | tr '\0' '|')" = 'empty|[]|' ]
	[ "$(kv-get -d s big:l | jq -c '[length, .[0], .[-1]]')" = '[9000,"item1","item9000"]' ]
	[ "$(kv-get -d s -j big:h str big:s | jq '.value | length' | xargs)" = '9000 4 9000' ]
	[ "$(kv-get -d s -p big: | cut -f 2 | jq length | xargs)" = '9000 9000 9000 9000 9000' ]
	[ "$(kv-get -d s -p big: -r -n 2 -j | jq -r '.key, (.value | length)' | xargs)" = 'big:z 9000 big:x 9000' ]
	[ "$(kv-get -d s -p big: -k | xargs)" = 'big:h big:l big:s big:x big:z' ]
	[ "$(kv-get -d s --print-ttl big:l)" -gt 1000 ]
}

@test "kv-get prints collections as JSON, with a server and without" {
	fill_small
	fill_large 9000
	check_printing
	kv-get --dump >served
	stop_server
	check_printing
	kv-get -d s --dump | cmp - served
}

@test "a dump and --json restore every type, TTL and database" {
	fill_small
	fill_large 2500
	kv-get --dump >first
	grep -qxF '{"key":"str","db":3,"value":"in three","expires_ms":4102444800000}' first
	[ "$(grep -c '"key":"big:l".*"continued":true' first)" = 2 ]
	kv-set -d copy --bulk first
	kv-get -d copy --dump | cmp - first
	redis rpush big:l extra
	redis del h
	redis set h string
	redis set stray 1
	kv-set --bulk --replace '' --force first
	kv-get --dump | cmp - first
	[ "$(redis lindex big:l 2499)" = item2500 ]
	[ "$(redis zrank big:z member2500)" = 2499 ]
	[ "$(redis -n 3 hget h in)" = three ]
	run -1 redis -e xadd x 3-0 too late
	kv-get --json -p '' | kv-set -d json --bulk --json
	cmp <(kv-get -d json -p '') <(kv-get -p '')
}

@test "a dump with many elements replaces its prefix in pieces" {
	seq 100001 | jq -cs '{key: "p:b", type: "list", value: .}' |
		kv-set -d source --bulk --json
	kv-get -d source --dump >large
	redis mset p:a 1 p:b 2 p:c 3
	run -0 kv-set --bulk --replace p: large
	assert_output --partial 'too large for one atomic write'
	kv-get --dump | cmp - large
}

@test "a large collection is one write, or several with --chunk" {
	local records

	fill_large 9000
	kv-get --dump >first
	kv-get --json -p '' | jq -c 'del(.ttl)' >records
	for records in 'records' '--chunk 2 records' '--chunk 100 first'; do
		redis flushall
		kv-watch --once --state position >/dev/null
		# shellcheck disable=SC2086 # options and a file
		kv-set --bulk --json $records
		kv-get --dump | sed 's/,"expires_ms":[0-9]*//; $d' >"loaded $records"
		kv-watch --once --state position | awk '$3 == "big:x" { print $5 }' | xargs >>sizes
	done
	assert_equal "$(cat sizes)" $'9000\n4000 8000 9000\n1000 5000 9000'
	sed 's/,"expires_ms":[0-9]*//; $d' first >wanted
	for records in loaded*; do cmp wanted "$records"; done
}

@test "a scan reads a large collection from its snapshot" {
	local page cursor n

	seq 20000 | xargs redis-cli -p "$port" rpush l
	page=$(talk '{"op":"scan","collections":true}')
	redis ltrim l 0 9
	redis lset l 0 changed
	n=0
	for _ in 1 2 3; do
		n=$((n + $(jq '[.items[].value[] | tonumber] | add' <<<"$page")))
		cursor=$(jq .cursor <<<"$page")
		[ "$cursor" = null ] ||
			page=$(talk '{"op":"scan","collections":true,"cursor":'"$cursor}")
	done
	assert_equal "$cursor $n" 'null 200010000'
}

@test "rights apply to collections, also where a scan has no snapshot" {
	fill_small
	fill_large 9000
	stop_server
	(umask 077 && echo 0123456789abcdef0123456789abcdef >token &&
		echo "u $(kv-serve --hash-token <token) r:big:h r:big:s r:z" >users)
	start_server --users users
	export KV_TOKEN_FILE=token KV_ADDR=127.0.0.1:$port
	[ "$(kv-get -j -p '' | jq -r '.key, (.value | length)' | xargs)" = 'big:h 9000 big:s 9000 z 3' ]
	run -77 kv-get l
	run -77 kv-get --dump
	run -77 kv-set --bulk --json <<<'{"key":"z","type":"set","value":["a"]}'
}

# bats test_tags=quick
@test "a client that reads only strings never sees a head" {
	redis hset h f v
	run -0 talk '{"op":"get","key":"h"}' '{"op":"scan"}' '{"op":"mget","keys":["h"]}'
	[ "$(grep -c "BADREQUEST.*'h' holds a hash" <<<"$output")" = 3 ]
	run -0 talk '{"op":"get","key":"h","collections":true}'
	assert_output --regexp '"type":"hash","value":\{"f":"v"\},"count":1,"version"'
	run -0 talk '{"op":"scan","keys_only":true}'
	assert_output --regexp '"items":\[\{"key":"h","version":"[0-9]+"\}\]'
	run -65 kv-env -p ''
	assert_output --partial "'h' holds a collection"
}

# bats test_tags=quick
@test "an invalid collection is refused, and nothing is stored" {
	local record why

	while IFS='|' read -r record why; do
		run -65 kv-set --bulk --json <<<'{"key":"a","value":"1"}{"key":"k",'"$record}"
		assert_output --partial "$why"
	done <<-'END'
		"type":"hash","value":["a"]|must be an object
		"type":"hash","value64":"AQAAAAAAAAAAAA=="|must be an object
		"type":"tree","value":[]|'type' must be
		"type":"list","value":["a",null]|element 2 of the list
		"type":"set","value":[{"base64":"?"}]|base64
		"type":"zset","value":[["a","nan"]]|[member, score]
		"type":"stream","value":[["2-0",["f","v"]],["1-0",["f","v"]]]|element 2
		"type":"stream","value":[["2-0",["f"]]]|element 1
		"type":"stream","last_id":"1-0","value":[["2-0",["f","v"]]]|last_id
		"type":"list","value":["a"]}{"key":"k","type":"set","continued":true,"value":["a"]|wrong type
		"db":16,"value":"v"|'db' must be
	END
	run -65 kv-set --bulk --json <<<'{"key":"k","type":"list","value":[null]}'
	refute_output --partial "with --key"
	[ "$(kv-get --count)" = 0 ]
}

# bats test_tags=quick
@test "a continued stream keeps its IDs and its count, and a replaced one does not" {
	redis xadd x 1-0 f v
	redis xadd x 9-0 f v
	redis xdel x 9-0
	kv-set --bulk --json <<<'{"key":"x","type":"stream","continued":true,"value":[["2-0",["f","v"]]]}'
	run -0 kv-get --dump
	assert_output --regexp '"last_id":"9-0","max_deleted_id":"9-0","entries_added":"?3'
	kv-set --bulk --json <<<'{"key":"x","type":"stream","value":[["2-0",["f","v"]]]}'
	run -0 kv-get --dump
	assert_output --regexp '"last_id":"2-0","max_deleted_id":"0-0","entries_added":"?1'
}

# bats test_tags=quick
@test "a stream's last ID is by default its highest, also if that is deleted" {
	kv-set --bulk --json <<<'{"key":"x","type":"stream","max_deleted_id":"8-0","value":[["5-0",["f","v"]]]}'
	run -0 kv-get --dump
	assert_output --partial '"last_id":"8-0","max_deleted_id":"8-0"'
}

# bats test_tags=quick
@test "TTLs, conditions and kv-del work on collections" {
	local version

	fill_large 100
	kv-set --touch --ttl 1000 big:h
	[ "$(redis ttl big:h)" -gt 0 ]
	[ "$(redis hlen big:h)" = 100 ]
	version=$(kv-get --print-version big:h)
	run -1 kv-set --if-absent big:h v
	run -65 kv-set --append big:h v
	redis hset big:h field1 other
	run -1 kv-del --if-version "$version" big:h
	kv-del --if-version "$(kv-get --print-version big:h)" big:h
	[ "$(kv-del --count --prefix big:)" = 4 ]
	[ "$(redis dbsize)" = 0 ]
}

# bats test_tags=quick
@test "--db addresses a database" {
	fill_small
	kv-set --db 3 new 1
	[ "$(redis -n 3 get new)" = 1 ]
	run -0 kv-get --db 3 -p ''
	assert_output $'h\t{"in":"three"}\nnew\t1\nstr\tin three'
	[ "$(kv-get --db 3 -k -R i o)" = new ]
	[ "$(kv-get --db 0 str)" = text ]
	kv-get --db 3 --dump | kv-set --bulk --db 4 --prefix p:
	[ "$(redis -n 4 hget p:h in)" = three ]
	kv-get --dump >all
	run -65 kv-set --bulk --db 5 all
	assert_output --partial 'would merge databases 0 and 3'
	run -2 kv-del --db 0 --force --prefix ''
	run -2 kv-get --db 16 k
	[ "$(kv-del --db 3 --count --force --prefix '')" = 3 ]
	[ "$(redis dbsize) $(redis -n 4 dbsize) $(redis -n 5 dbsize)" = '7 3 0' ]
}

@test "--db 0 leaves out the other databases, which lie between its keys" {
	fill_small
	printf '\\377\\377\\377\tlast\n' | kv-set --bulk
	kv-backup archive
	is_current --db 0
	kv-get --db 0 --dump >zero
	kv-get --db 0 --dump --redis >commands
	[ "$(kv-get --db 0 --count) $(kv-get --db 0 -c -R t '') $(kv-get --db 0 -c -p s)" = '8 3 2' ]
	run -0 kv-get --db 0 -p '' -r -n 2
	assert_output --regexp $'^[^\t]+\tlast\nz\t[^\n]*$'
	run -2 kv-watch --db 0
	redis -n 3 flushdb
	kv-get --db 0 --dump | cmp - zero
	kv-get --dump | sed '1d;$d' | cmp - <(sed '1d;$d' zero)
	kv-set --db 3 stays 1
	[ "$(kv-del --db 0 --count --force --chunk 2 --prefix '')" = 8 ]
	[ "$(redis dbsize) $(redis -n 3 dbsize)" = '0 1' ]
	kv-del --db 3 stays
	kv-set --bulk zero
	kv-get --dump --redis | cmp - commands
}

@test "kv-watch reports a collection's type and size, and a replay stops there" {
	kv-set a 1
	seq 100 | xargs redis-cli -p "$port" rpush l
	redis -n 2 set b 2
	run -0 kv-watch --once --after 0
	assert_line --regexp $'^[0-9]+\tcollection\tl\tlist\t100$'
	kv-watch --once --after 0 --json >changes
	[ "$(jq -c 'select(.key) | [.change, .key, .db, .count]' changes | tr -d '\n')" = \
		'["set","a",null,null]["collection","l",null,100]["set","b",2,null]' ]
	run -65 kv-set -d copy --bulk changes
	assert_output --partial "'l' is a collection"
	grep -v collection changes | kv-set -d copy --bulk
	[ "$(kv-get -d copy --db 2 b)" = 2 ]
	stop_server
	run -0 kv-watch -d s --once -p l
	assert_line --regexp $'\tcollection\tl\tlist\t100$'
}

# bats test_tags=quick
@test "on the wire, a write to a collection is a del with a type" {
	local fd line=

	redis sadd s a b
	exec {fd}<>"/dev/tcp/127.0.0.1/$port"
	echo '{"op":"follow","after":"0"}' >&"$fd"
	until [[ $line = *key* ]]; do read -r -t 60 -u "$fd" line; done
	[ "$(jq -c '[.change, .type, .count, .value]' <<<"$line")" = '["del","set",2,null]' ]
}

@test "a damaged element fails a dump, after the other keys" {
	fill_large 1500
	redis lset big:l 1200 fragile-element
	kv-backup archive
	stop_server
	flip_text s fragile-element
	run -65 --separate-stderr kv-get -d s -p big:
	[[ $stderr = *"'big:l' is damaged"* ]]
	[ "$(cut -f 1 <<<"$output" | xargs)" = 'big:h big:l big:s big:x big:z' ]
	run -65 kv-get -d s --dump
	refute_output --partial kv_dump_end
	kv-backup --dump archive | kv-set -d copy --bulk
	[ "$(kv-get -d copy big:l | jq -r '.[1200]')" = fragile-element ]
}

@test "a queue passes over collections" {
	redis hset q:0 f v
	redis rpush q:2 a
	kv-set q:1 one
	kv-set q:3 three
	run -0 kv-queue work q: sh -c 'cat; echo'
	assert_output $'one\nthree'
	[ "$(kv-get -k -p q: | xargs)" = 'q:0 q:2' ]
}

@test "kv-backup restores collections and databases at any position" {
	local at

	fill_small
	fill_large 1500
	kv-backup archive
	is_current
	redis lpop big:l 3
	redis hdel big:h field7
	redis rename big:s moved
	kv-get --dump >middle
	at=$(kv-get --print-version moved)
	redis del big:z
	seq 200 | xargs redis-cli -p "$port" sadd big:z
	kv-backup archive
	is_current
	is_current --prefix big:
	is_current --db 3
	kv-backup --dump --at "$at" archive | cmp - middle
	run -0 kv-backup --log big:l archive
	assert_line --index 1 --regexp $'\tcollection\tlist\t1497$'
	kv-backup --verify archive
}

@test "in a backup, a deleted prefix leaves other collections whole" {
	numbers 3000 | kv-set --bulk
	seq 200 | xargs redis-cli -p "$port" -n 1 rpush l
	kv-backup archive
	redis flushdb
	kv-backup archive
	is_current
	[ "$(kv-backup --dump archive | jq -s 'map(.value // [] | length) | add')" = 200 ]
	kv-backup --base archive
	is_current
}

@test "a full backup has collections" {
	fill_small
	fill_large 1500
	stop_server
	(umask 077 && echo 0123456789abcdef0123456789abcdef >token &&
		echo "u $(kv-serve --hash-token <token) rw:" >users)
	start_server --users users
	KV_TOKEN_FILE=token run -0 kv-backup -a "127.0.0.1:$port" archive
	assert_output --partial 'took a full backup'
	is_current
	is_current --prefix big:x
}

@test "a follower dumps and loads collections; a masterless cluster refuses them" {
	fill_small
	fill_large 1500
	kv-get --dump >first
	kv_setup --nodes 3
	for node in ${KV_ADDR//,/ }; do
		kv-set -a "$node" --bulk first
		kv-get -a "$node" --dump | cmp - first
	done
	kv_setup --nodes 3 --mode masterless
	run -2 kv-set --bulk first
	assert_output --partial 'supports only string values'
	[ "$(kv-get --count)" = 0 ]
}
