#!/usr/bin/env bats
# kv-mv: renaming keys and prefixes.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/stores
	in_directory
}

fill() {
	kv-set --bulk --json <<-'END'
		{"key":"log:hash","type":"hash","value":{"a":"1"}}
		{"key":"log:list","type":"list","value":["x","y"],"ttl":3600}
		{"key":"log:old:ttl","value":"collides","ttl":3600}
		{"key":"log:ttl","value":"oak","ttl":3600}
		{"key":"log:vector","value":"v","vector":[1,2]}
		{"key":"other","value":"stays"}
	END
	seq 5000 | sed 's/.*/log:n&\t&/' | kv-set --bulk
}

check_prefix() {
	fill
	contents >before
	kv-backup archive
	kv-watch --once --state seen >/dev/null
	assert_equal "$(kv-search oak)" log:ttl

	kv-mv -p log: log:old:
	sed 's/"key":"log:/&old:/' before >expected
	contents | cmp - expected
	assert_equal "$(kv-search oak)" log:old:ttl
	assert_equal "$(echo '[1,2]' | kv-search --near - | cut -f 1)" log:old:vector
	kv-watch --once --state seen >events
	assert_equal "$(grep -c $'\tset\tlog:old:n' events)" 5000
	assert_equal "$(cut -f 1 events | tr -d + | uniq | wc -l)" 1
	kv-backup archive
	kv-backup --restore -d copy archive
	contents -d copy | cmp - expected

	kv-mv -p log:old: log:
	contents | cmp - before
	kv-mv log:list list
	kv-get -j list | jq -en 'input | .value == ["x", "y"] and .ttl > 3000'
	run -1 kv-get log:list
}

# bats test_tags=quick
@test "a prefix moves into itself and back in a directory" { check_prefix; }

@test "a prefix moves into itself and back on a server" {
	on_server
	check_prefix
}

@test "a prefix moves into itself and back in a Raft cluster" {
	on_raft
	check_prefix
}

# bats test_tags=quick
@test "a taken name changes nothing, unless forced" {
	printf '%s\t%s\n' a:1 1 a:2 2 b:2 old b:3 3 | kv-set --bulk
	dump >before
	run -1 kv-mv -p a: b:
	assert_output --partial "'b:2' exists"
	run -1 kv-mv a:1 b:3
	dump | cmp - before
	kv-mv -f -p a: b:
	assert_equal "$(dump)" $'b:1\t1\nb:2\t2\nb:3\t3'
	kv-mv -f b:1 b:3
	kv-mv -p b: ''
	assert_equal "$(dump)" $'2\t2\n3\t1'
}

# bats test_tags=quick
@test "a shorter prefix overwrites no key that stays" {
	printf '%s\t%s\n' a:b:1 moves a:1 stays a:b:b:1 moves | kv-set --bulk
	run -1 kv-mv -p a:b: a:
	kv-del a:1
	kv-mv -p a:b: a:
	assert_equal "$(kv-get -k -p '')" $'a:1\na:b:1'
}

@test "a forced rename replaces a collection whole" {
	kv-set --bulk --json <<-'END'
		{"key":"a:h","type":"hash","value":{"new":"1"}}
		{"key":"b:h","type":"hash","value":{"old":"1"}}
	END
	kv-mv -f -p a: b:
	assert_equal "$(kv-get b:h)" '{"new":"1"}'
	kv-serve --check
}

@test "mistakes are refused" {
	kv-set a 1
	kv-set ab 2
	run -1 kv-mv missing b
	run -1 kv-mv -p missing b
	for arguments in a 'a a' '-p a a' 'a b c'; do
		# shellcheck disable=SC2086 # words
		run -2 kv-mv $arguments
	done
	run -2 kv-mv -p '' b
	run ! kv-mv a ''
	run -65 kv-mv -p a --any-suffix "$(printf '%65536s' x)"
	run -69 kv-mv -d absent a b
	assert_equal "$(dump)" $'a\t1\nab\t2'
}

@test "--db keeps a rename inside its database" {
	kv-set a:1 zero
	kv-set --db 3 a:1 three
	kv-mv --db 3 -p a: ''
	assert_equal "$(kv-get --db 3 -p '')" $'1\tthree'
	assert_equal "$(kv-get a:1)" zero
}

@test "a prefix of database 0 removes no key of another database" {
	for where in in_directory on_server; do
		$where
		kv-set $'\377a' zero
		kv-mv -p $'\377' $'\377\377'
		kv-backup "$where"
		kv-watch --once --json none: >stream
		kv-set --db 3 k three
		dump >before
		for prefix in $'\377' $'\377\377' $'\377\377kv:d'; do
			run -2 kv-mv -p "$prefix" x
			assert_output --partial 'databases 1 to 15'
			run -2 kv-queue work --nested "$prefix" true
			assert_output --partial 'databases 1 to 15'
			run -2 kv-queue retry --dead "$prefix" q:
			run -2 kv-del -f -p "$prefix"
			run -2 kv-del -f --db 0 -p "$prefix"
			run -2 kv-del -f --chunk 9 -p "$prefix"
			run -2 kv-set --bulk -p "$prefix" --replace "$prefix" <<<$'1\tv'
			run -2 kv-set --bulk --replace "$prefix" stream
			assert_output --partial 'databases 1 to 15'
			run -2 kv-backup --restore -p "$prefix" "$where"
			assert_output --partial 'databases 1 to 15'
		done
		dump | cmp - before
		run -0 kv-del --dry-run --db 0 --chunk 9 -p $'\377'
		assert_output '\377\377a'
		kv-del -f --db 0 --chunk 9 -p $'\377'
		assert_equal "$(kv-get -k -p '')" '\377\377kv:db03:k'
		kv-del --db 3 k
	done
}

@test "errors name keys as they are known in their database" {
	printf '%s\t1\n' a:1 b:1 | kv-set --db 3 --bulk
	run -1 kv-mv --db 3 c b:1
	assert_output "kv-mv: there is no key 'c'"
	on_server
	printf '%s\t1\n' a:1 b:1 | kv-set --db 3 --bulk
	run -1 kv-mv --db 3 -p a: b:
	assert_output "kv-mv: 'b:1' exists"
	run -65 kv-del --db 3 --keys-from - <<<'a:1 '
	assert_output --partial "no key 'a:1 '"
	kv-set --db 3 word x
	run -65 kv-set --db 3 --add 1 word
	assert_output --partial "cannot add to 'word'"
	run -0 kv-set --db 3 --bulk <<<$'d\t1\nd\t2'
	assert_output --partial "duplicate key 'd'"
	run -65 kv-set --db 3 --bulk --json --key id <<<'{"id":1} {"id":1}'
	assert_output --partial "duplicate key '1'"
}

@test "a running or delayed job keeps its name" {
	key=$(kv-queue add --delay 1h later: x)
	run -1 kv-mv -p later: now:
	run -1 kv-mv "$key" now:1
	kv-queue add q: x
	run -0 kv-queue work q: sh -c '! kv-mv -p q: r:'
	assert_equal "$(kv-get -k -p '')" "$key"
}

@test "a masterless cluster refuses" {
	on_masterless
	kv-set a 1
	run -2 kv-mv a b
	assert_output --partial masterless
	run -2 kv-mv -p a b
	assert_equal "$(dump)" $'a\t1'
}
