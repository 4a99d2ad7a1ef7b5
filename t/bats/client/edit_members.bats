#!/usr/bin/env bats
# kv-edit --set, --unset and --keys-from.
# shellcheck disable=SC2016 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/stores
	in_directory
}

# edits OLD NEW OPTION...
edits() {
	kv-set k "$1"
	kv-edit "${@:3}" k
	assert_equal "$(kv-get k)" "$2"
}

# bats test_tags=quick
@test "a value is typed as in a condition" {
	edits '{}' '{"n":1.50,"s":"New York","z":"007","q":"12","t":true,"l":[1],"e":"","x":"a=\"b"}' \
		--set n=1.50 --set 's=New York' --set z=007 --set 'q="12"' --set t=true \
		--set 'l=[1]' --set 'e=""' --set "x='a=\"b'"
}

# bats test_tags=quick
@test "a numeral that replaces text stays text" {
	edits '{"c":"9f2a1b0","e":"","n":1,"z":null}' '{"c":"4817e31","e":2,"n":2,"z":2}' \
		--set c=4817e31 --set e=2 --set n=2 --set z=2
	edits '{"a":"x","b":"x"}' '{"a":true,"b":[1]}' --set a=true --set 'b=[1]'
}

# bats test_tags=quick
@test "a name in another case than the records have is refused, unless quoted" {
	kv-set k '{"Status":"open","a":{"Ü":1}}'
	for option in --set=status=paid --unset=status --set=a.ü=2; do
		run -65 kv-edit "$option" k
		assert_output --partial 'did you mean'
	done
	assert_equal "$(kv-get k)" '{"Status":"open","a":{"Ü":1}}'
	edits '{"Status":1}' '{"Status":1,"status":2}' --set '"status"=2'
	kv-set k '{"Status":1}'
	kv-set l '{"status":1}'
	printf 'k\nl\n' | kv-edit --set status=2 --keys-from -
	assert_equal "$(kv-get k)" '{"Status":1,"status":2}'
}

# bats test_tags=quick
@test "all other bytes stay" {
	edits '{"id":12345678901234567890123,"a":1e2,"s":"\u00e9"}' \
		'{"id":12345678901234567890123,"a":2,"s":"\u00e9"}' --set a=2
	edits $'{\n  "a": 1,\n  "b": 2\n}' $'{\n  "b": 2,\n  "c": 3\n}' --unset a --set c=3
	edits '{"a":1,"b":2,"c":3}' '{"a":1,"c":3}' --unset b --unset missing --unset a.b
	edits '{"a":1,"b":2,"a":3}' '{"b":2}' --unset a
	edits '{ "a":1 }' '{  }' --unset a
}

# bats test_tags=quick
@test "a path finds what a condition finds" {
	edits '{"a":{"b":1}}' '{"a":{"b":2,"c":{"d":3}}}' --set a.b=2 --set a.c.d=3
	edits '{"a.b":1}' '{"a.b":2}' --set a.b=2
	edits '{}' '{"a.b":2}' --set '"a.b"=2'
	edits '{"l":[{"n":1},{}]}' '{"l":[{"n":2},{"n":2}]}' --set l.n=2
	run -65 kv-edit --set l.0.n=3 k
	run -65 kv-edit --unset l.0 k
	edits '{"y":{"2026":1}}' '{"y":{"2026":2}}' --set y.2026=2
	edits '{"\u0061":1}' '{"\u0061":2}' --set a=2
}

check_many() {
	seq 3000 | awk '{ printf "o:%d\t{\"n\":%d,\"x\":0}\n", $1, $1 }' | kv-set --bulk
	kv-set --touch --ttl 1h o:3000
	kv-search -w 'n>500' | kv-edit --keys-from - --set region=North --unset x
	assert_equal "$(kv-search -c -w region=North -w '!x')" 2500
	assert_equal "$(kv-get o:500)" '{"n":500,"x":0}'
	[ "$(kv-get --print-ttl o:3000)" -gt 3000 ]

	kv-set o:2999 'not JSON'
	dump >before
	kv-get -k -p o: >keys
	run -65 kv-edit --keys-from keys --set region=South
	assert_output --partial o:2999
	run -65 kv-edit --keys-from - --set n.m=1 <<<o:1
	run -1 kv-edit --keys-from - --set a=1 <<<$'o:1\nmissing'
	dump | cmp - before
}

# bats test_tags=quick
@test "all values change or none, in a directory" { check_many; }

# bats test_tags=quick
@test "all values change or none, on a server" {
	on_server
	check_many
}

# bats test_tags=quick
@test "all values change or none, in a Raft cluster" {
	on_raft
	check_many
}

# bats test_tags=quick
@test "a dry run shows the changes, and an empty list is no error" {
	printf '%s\t%s\n' a '{"n":1}' b '{"n":2}' | kv-set --bulk
	run -0 kv-edit --keys-from - --dry-run --set n=2 <<<$'b\na\na'
	assert_output $'a\t{"n":1}\t{"n":2}'
	run -0 kv-edit --dry-run --unset n b
	assert_output $'b\t{"n":2}\t{}'
	kv-edit --keys-from - --set n=3 </dev/null
	assert_equal "$(dump)" $'a\t{"n":1}\nb\t{"n":2}'
}

@test "a concurrent write to any listed key starts the edit again" {
	on_server
	printf '%s\t%s\n' a 0 b 1 | kv-set --bulk
	# The filter leaves 0 alone, so the first pass does not change a.
	kv-edit --keys-from - sh -c 'read -r n; [ "$n" = 0 ] || [ -e once ] || { : >once; kv-set a 5; }
		echo $((n * 2))' <<<$'a\nb'
	assert_equal "$(dump)" $'a\t10\nb\t2'
	run -1 kv-edit --tries 2 --keys-from - sh -c 'kv-set --add 1 a' <<<$'a\nb'
	assert_equal "$(kv-get b)" 2
	run -3 kv-edit --keys-from - sh -c 'grep -vx 2 >/dev/null && echo new || exit 3' <<<$'a\nb'
	[ "$(kv-get a)" != new ]
}

@test "listed keys are escaped, or end with NUL" {
	kv-set $'a\tb' '{}'
	kv-get -k -p '' | kv-edit --keys-from - --set n=1
	kv-get -k0 -p '' | kv-edit -0 --keys-from - --set m=2
	assert_equal "$(kv-get $'a\tb')" '{"n":1,"m":2}'
}

@test "mistakes are refused" {
	kv-set k '{}'
	for arguments in '--set a k' '--set a>1 k' '--set =1 k' '--set n+=1 k' '--set a=1 k cat' \
		'--keys-from - --set a=1 k' '--keys-from -' '--dry-run k' '-0 --set a=1 k'; do
		# shellcheck disable=SC2086 # words
		run -2 kv-edit $arguments </dev/null
	done
	assert_equal "$(kv-get k)" '{}'
}

@test "a masterless cluster refuses" {
	on_masterless
	kv-set k '{}'
	run -2 kv-edit --keys-from - --set a=1 <<<k
	assert_output --partial masterless
	assert_equal "$(kv-get k)" '{}'
}
