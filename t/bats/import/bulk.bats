# bulk.bats - kv-set --bulk: formats, atomicity, bad records, chunks.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	serve_if_in_ceph
}

# numbers N - N records.
numbers() {
	seq 1 "$1" | sed 's/.*/key&\tvalue &/'
}

# bats test_tags=quick
@test "records come from standard input or a file" {
	numbers 10 | kv-set -d s --bulk
	numbers 20 >file
	kv-set -d s --bulk file
	[ "$(kv-get -d s --count)" -eq 20 ]
	numbers 30 | kv-set -d s --bulk -
	[ "$(kv-get -d s --count)" -eq 30 ]
	[ "$(kv-get -d s key25)" = "value 25" ]
}

# bats test_tags=quick
@test "escapes of vis(3) become the bytes they stand for" {
	printf '%s\n' 'k\ty	a\\b\nc\000d\377\^A\M-!\s' | kv-set -d s --bulk --format tsv
	kv-get -d s $'k\ty' >out
	printf 'a\\b\nc\000d\377\001\241 ' | cmp - out
}

# bats test_tags=quick
@test "of a key that comes twice the last record counts" {
	printf 'k\t1\nk\t2\n' | kv-set -d s --bulk
	[ "$(kv-get -d s k)" = 2 ]
}

# bats test_tags=quick
@test "an empty input stores nothing and is no error" {
	run -0 kv-set -d s --bulk </dev/null
	[ "$(kv-get -d s --count)" -eq 0 ]
}

# bats test_tags=quick
@test "a bad line is named, exits 65, and nothing is stored" {
	kv-set -d s before 1
	run -65 kv-set -d s --bulk <<<$'a\t1\nb\t2\nno tab here\nc\t3'
	assert_output --partial 'line 3 of standard input'
	[ "$(kv-get -d s --keys)" = before ]
}

# bats test_tags=quick
@test "a bad line of a file is named with the file" {
	printf 'a\t1\n\\q\t2\n' >records
	run -65 kv-set -d s --bulk records
	assert_output --partial "line 2 of 'records'"
}

# bats test_tags=quick
@test "an empty key in a bulk exits 65" {
	run -65 kv-set -d s --bulk <<<$'a\t1\n\t2'
	assert_output --partial 'line 2 of standard input: the key is empty'
}

# bats test_tags=quick
@test "JSON records hold text, base64 and times to live" {
	kv-set -d s --bulk --json <<-'END'
	{"key":"text","value":"gr\u00fc\u00dfe \"x\""}
	
	{"key64":"/wA=","value64":"AP8="}
	{"key":"short","value":"v","ttl":1000}
	END
	[ "$(kv-get -d s text)" = 'grüße "x"' ]
	[ "$(kv-get -d s --json --prefix $'\xff')" = '{"key64":"/wA=","value64":"AP8="}' ]
	[ "$(kv-get -d s --count)" -eq 3 ]
}

# bats test_tags=quick
@test "a bad JSON record is named by its line" {
	run -65 kv-set -d s --bulk --json <<<$'{"key":"a","value":"1"}\n{"key":"b"}'
	assert_output --partial 'line 2 of standard input'
	run -65 kv-set -d s --bulk --json <<<'{"key":"a","value":null}'
	run -65 kv-set -d s --bulk --json <<<'{"key":"a","valeu":"1"}'
	run -65 kv-set -d s --bulk --json <<<'not json'
	run ! kv-get -d s a
}

@test "-0 records that are cut off are refused" {
	printf 'a\0001\000b\0002' >short
	run -65 kv-set -d s --bulk -0 short
	assert_output --partial "record 2 of 'short'"
	printf 'a\0001\000b\0002\000' >whole
	kv-set -d s --bulk -0 whole
	[ "$(kv-get -d s b)" = 2 ]
}

@test "--chunk stores what came before the bad chunk, and says how much" {
	{
		numbers 25
		echo bad
		numbers 50
	} >records
	run -65 kv-set -d s --bulk --chunk 10 records
	assert_output --partial "line 26 of 'records'"
	assert_output --partial 'the first 20 records were stored'
	[ "$(kv-get -d s --count)" -eq 20 ]
}

@test "--chunk of any size stores everything" {
	numbers 1000 >records
	for n in 1 7 1000 100000; do
		kv-set -d "s$n" --bulk --chunk "$n" records
		[ "$(kv-get -d "s$n" --count)" -eq 1000 ]
	done
}

@test "a load shows its progress on a terminal, and only there" {
	numbers 1000 >records
	run -0 kv-set -d s --bulk --chunk 100 records
	assert_output ''
	run -0 script -qec 'kv-set -d s --bulk --chunk 100 records' /dev/null
	assert_output --partial '100%'
	assert_output --partial '1000 records'
	run -0 kv-set -d s --bulk records
	assert_output ''
	run -0 script -qec 'kv-set -d s --bulk records' /dev/null
	assert_output --partial 'storing 1000 records'
	assert_output --partial '100%'
}

@test "--ttl holds for each record" {
	numbers 10 | kv-set -d s --bulk --ttl 0.05
	for _ in $(seq 1 200); do
		[ "$(kv-get -d s --count)" -ne 0 ] || break
	done
	[ "$(kv-get -d s --count)" -eq 0 ]
}

@test "a pipeline may write to the store it reads from" {
	numbers 100 | kv-set -d s --bulk
	kv-get -d s --prefix '' | sed 's/^/copy:/' | kv-set -d s --bulk
	[ "$(kv-get -d s --count)" -eq 200 ]
}

@test "a file that is not there exits 74 and is named" {
	run -74 kv-set -d s --bulk nowhere
	assert_output --partial "'nowhere'"
	[ ! -e s ]
}

@test "117659 records go in and come out the same" {
	seq -f 'noun:%08.0f' 1 117659 | sed 's/.*/&\tthe gloss of & in a few words/' >records
	kv-set -d s --bulk records
	kv-get -d s --prefix '' | cmp - records
}

@test "conditions decide about all records, and see what was there before" {
	kv-set -d s stock 5
	kv-set -d s cart x
	version=$(kv-get -d s --print-version stock | cut -f 1)
	sell() {
		kv-set -d s --bulk --json <<-END
			{"key":"stock","value":"4","if_version":"$version"}

			{"key":"order","value":"1","if":"absent"}
			{"key":"cart","delete":true,"if":"present"}
		END
	}
	run -0 sell
	assert_output ''
	run -0 kv-get -d s --prefix ''
	assert_output $'order\t1\nstock\t4'
	run -1 sell
	assert_output --regexp \
		"line 1 of standard input: 'stock' has version [0-9]+, not $version"
	version=$(kv-get -d s --print-version stock | cut -f 1)
	run -1 sell
	assert_output --partial "line 3 of standard input: 'order' exists"
	[ "$(kv-get -d s stock)" = 4 ]
}

@test "a record with a condition and no value changes nothing" {
	kv-set -d s open yes
	run -0 kv-set -d s --bulk --json <<-'END'
		{"key":"open","if":"present"}
		{"key":"a","value":"1"}
	END
	run -1 kv-set -d s --bulk --json <<-'END'
		{"key":"a","value":"2"}
		{"key":"open","if":"absent"}
	END
	assert_output --partial "line 2 of standard input: 'open' exists"
	run -0 kv-get -d s --prefix ''
	assert_output $'a\t1\nopen\tyes'
	run -65 kv-set -d s --bulk --json <<<'{"key":"a"}'
	assert_output --partial "'value' is missing"
	run -65 kv-set -d s --bulk --json --chunk 2 <<<'{"key":"a","if":"absent"}'
	assert_output --partial 'conditions cannot be combined with --chunk'
}

@test "--replace makes a prefix what the input says" {
	printf 'c:a\t1\nc:b\t2\nd\t3\n' | kv-set -d s --bulk
	printf 'c:b\t4\nc:c\t5\n' | kv-set -d s --bulk --replace c:
	run -0 kv-get -d s --prefix ''
	assert_output $'c:b\t4\nc:c\t5\nd\t3'
	run -65 kv-set -d s --bulk --replace c: <<<$'d\t6'
	assert_output --partial 'does not begin with'
	run -65 kv-set -d s --bulk --replace c: </dev/null
	run -2 kv-set -d s --bulk --replace '' </dev/null
	run -2 kv-set -d s --bulk --replace c: --chunk 2 </dev/null
	kv-get -d s --dump >dump
	run -65 kv-set -d s --bulk --replace c: dump
	[ "$(kv-get -d s --count)" -eq 3 ]
}

@test "-b and -c are short for --bulk and --chunk" {
	kv-set -d s -b <<<$'a\t1'
	run -65 kv-set -d s -b -c 1 <<<$'b\t2\nno tab'
	assert_equal "$(kv-get -d s a b)" $'a\t1\nb\t2'
}

@test "a get that is pipelined after a long bulk sees it" {
	[ -z "${KV_TEST_POOL:-}" ] || skip 'the keys have several hash tags'
	start_server
	{
		seq 20000 | jq -c '{key: "k\(.)", value: "v"}' |
			jq -cs '{op: "bulk_set", items: .}'
		echo '{"op":"get","key":"k1"}'
	} | talk >replies
	run -0 jq -c '[.ok, .value]' replies
	assert_output $'[true,null]\n[true,"v"]'
}

@test "a bulk that sets a new key and then deletes it leaves none" {
	[ -n "${KV_TEST_POOL:-}" ] || start_server
	run -0 talk '{"op":"bulk_set","items":[["{t}a","1"],["{t}b","2"],{"key":"{t}a","delete":true}]}'
	assert_output --partial '"ok":true'
	restart_server
	assert_equal "$(dump)" $'{t}b\t2'
}

@test "endless input for one request is refused at the server's limit" {
	[ -n "${KV_TEST_POOL:-}" ] || start_server
	for command in 'kv-set --bulk' 'kv-del --keys-from -'; do
		run -65 sh -c "yes 'k	v' | timeout 100 $command -a 127.0.0.1:$port"
		assert_output --partial 'the limit is 4000000 (use --chunk)'
	done
}

@test "on a terminal, a very large load into a server suggests --chunk" {
	[ -z "${KV_TEST_POOL:-}" ] || skip 'the keys have several hash tags'
	start_server
	seq -f $'k%.0f\tv' 500000 >input
	run -0 script -qec "kv-set -a 127.0.0.1:$port --bulk input" /dev/null
	assert_output --partial -- --chunk
	run -0 kv-set -a "127.0.0.1:$port" --bulk input
	refute_output --partial -- --chunk
}
