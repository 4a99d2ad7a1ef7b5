# input.bats - text files as other programs save them, in each program that
# reads one. t/unit/cli/formats_test.c has the details of the formats.
# shellcheck disable=SC2154 # helper.bash sets $port
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

WAYS=(bom crlf cr utf16 blank)

# saved_as WAY - standard input, saved that way.
saved_as() {
	case $1 in
	bom) printf '\357\273\277' && cat ;;
	crlf) sed 's/$/\r/' ;;
	cr) tr '\n' '\r' ;;
	utf16) sed 's/$/\r/' | iconv -f UTF-8 -t UTF-16 ;;
	blank) echo && sed 's/$/\n/' ;;
	esac
}

# bats test_tags=quick
@test "a dump is verified and loaded however it was saved, also from a pipe" {
	printf 'a\tZürich\\r\\n\nb\t2\n' | kv-set -d s --bulk
	kv-get -d s --dump >clean
	for way in "${WAYS[@]}"; do
		saved_as "$way" <clean >saved
		kv-set -d "file-$way" --bulk --format dump saved
		kv-get -d "file-$way" --dump | cmp - clean
		saved_as "$way" <clean | kv-set -d "pipe-$way" --bulk
		kv-get -d "pipe-$way" --dump | cmp - clean
		sed 's/"2"/"3"/' clean | saved_as "$way" >changed
		run -65 kv-set -d none --bulk changed
		assert_output --partial 'checksum mismatch'
	done
	sed 's/$/  /' clean | kv-set --bulk --check-only
	[ ! -e none ]
}

# bats test_tags=quick
@test "--check-only counts, and --format dump takes only a dump" {
	: >empty
	run -0 --separate-stderr kv-set --bulk --check-only empty
	assert_output ''
	run -0 kv-set --bulk --check-only empty
	assert_output 'kv-set: 0 records checked'
	run -0 kv-set --bulk --check-only --format env <<<$'A=1\nB=2'
	assert_output 'kv-set: 2 records checked'
	run -65 kv-set --bulk --check-only --replace x: --format env <<<'A=1'
	run -65 kv-set -d s --bulk --format dump empty
	run -65 kv-set -d s --bulk --format dump <<<'{"key":"a","value":"1"}'
	[ ! -e s ]
}

# bats test_tags=quick
@test "compressed input is refused with the pipe that reads it" {
	printf 'a\t1\n' | gzip >a.gz
	run -65 kv-set -d s --bulk a.gz
	assert_output --partial 'gzip -dc FILE | kv-set --bulk'
	run -65 kv-serve --check-users a.gz
	assert_output --partial 'compressed with gzip'
}

# bats test_tags=quick
@test "unescaped input is refused, and an error stores nothing" {
	run -65 kv-set -d s --bulk <<<$'a\tC:\\temp\nb\tD:\\new'
	assert_output --regexp '^kv-set: line 1 .* --format raw'
	kv-set -d s --bulk --format raw <<<$'a\tC:\\temp'
	[ "$(kv-get -d s a)" = 'C:\temp' ]
	run -65 kv-set -d s --bulk --format csv <<<$'a,new\nc,"2'
	[ "$(kv-get -d s a)" = 'C:\temp' ]
}

# bats test_tags=quick
@test "--null and a value from standard input stay exact bytes" {
	printf '\377\376a\r\n\r' >value
	kv-set -d s one - <value
	{ printf '\357\273\277two\0' && cat value && printf '\0'; } | kv-set -d s --bulk -0
	kv-get -d s one | cmp - value
	kv-get -d s $'\357\273\277two' | cmp - value
}

# bats test_tags=quick
@test "--prefix comes before each key, and --replace sees it" {
	kv-set -d s app:OLD 1
	kv-set -d s --bulk --format env -p app: --replace app: <<<'A=1'
	kv-get -d s --dump | kv-set -d s --bulk --prefix copy:
	kv-set -d s --bulk --format csv --key ID -p u: <<<$'id;name\n007;Ada'
	run -0 kv-get -d s -p ''
	assert_output $'app:A\t1\ncopy:app:A\t1\nu:007\t{"id":"007","name":"Ada"}'
	run -65 kv-set -d s --bulk -p app: <<<$'\tv'
	run kv-set -d s --bulk -p "$(printf '%65536s' '')" <<<$'k\tv'
	assert_failure
	assert_output --partial 'line 1 of standard input: key too long'
}

# bats test_tags=quick
@test "--key and --value choose a column or a member" {
	kv-set -d s --bulk --format csv --key id --value name <<<$'id,name,x\na,Ada,1'
	kv-set -d s --bulk --json --key id <<<'[{"id": 7, "x": 1.0}]'
	kv-set -d s --bulk --json --key id --value x <<<'{"id":"b","x":true}'
	printf 'c\0d\0' | kv-set -d s --bulk --format nul
	run -0 kv-get -d s -p ''
	assert_output $'7\t{"id":7,"x":1.0}\na\tAda\nb\ttrue\nc\td'
	run -2 kv-set -d s --bulk --json --key id --key x
}

@test "--replace refuses a partial etcd export" {
	kv-set -d s ab 1
	run -65 kv-set -d s --bulk --format etcd --replace a \
		<<<'{"kvs":[{"key":"YQ==","value":"MQ=="}],"more":true}'
	assert_output --partial 'without --limit'
	[ "$(kv-get -d s -p '')" = $'ab\t1' ]
}

@test "options that do not fit the format are refused" {
	run -2 kv-set -d s --bulk --format yaml
	run -2 kv-set -d s --bulk --format csv --json
	run -2 kv-set -d s --bulk --key id
	run -2 kv-set -d s --bulk --format csv --value name
	run -2 kv-set -d s --bulk --format csv --delimiter ';;'
	run -2 kv-set -d s --prefix p k v
	run -2 kv-set -d s --format raw k v
	kv-set -d s --bulk --format csv --delimiter tab <<<$'a,b\tc'
	[ "$(kv-get -d s a,b)" = c ]
}

# large FORMAT - 80 MB with 20,000 records; JSON has no line break.
large() {
	awk -v format="$1" 'BEGIN {
		v = sprintf("%4000s", ""); gsub(/ /, "A", v)
		entry = "{\"key\":\"AAAA\",\"value\":\"" v "\"}"
		record["tsv"] = record["raw"] = "k\t" v "\r"
		record["csv"] = "k," v "\n"
		record["env"] = "k=" v "\n"
		record["object"] = "\"k\":\"" v "\""
		record["json"] = record["consul"] = record["etcd"] = entry
		start["json"] = start["consul"] = "["; end["json"] = end["consul"] = "]"
		start["object"] = "{"; end["object"] = "}"
		start["etcd"] = "{\"kvs\":["; end["etcd"] = "]}"
		printf "%s", start[format]
		for (i = 0; i < 20000; i++)
			printf "%s%s", i && end[format] ? "," : "", record[format]
		printf "%s", end[format]
	}'
}

@test "with --chunk every format streams in bounded memory" {
	if sanitized; then
		skip "a sanitizer needs more address space"
	fi
	start_server
	for format in tsv raw csv env json object consul etcd; do
		large "$format" | (
			ulimit -d 32768
			kv-set -d s --bulk --format "$format" --chunk 1000
		)
	done
	[ "$(kv-get -d s k | wc -c)" -eq 4000 ]
}

@test "users files, member lists and vectors are read however they were saved" {
	local hash
	hash=$(head -c 32 /dev/urandom | base64 | kv-serve --hash-token)
	printf 'a\tcat\nb\tstone\n' | kv-set -d s --bulk
	for way in "${WAYS[@]}"; do
		printf 'a %s r:\n# b\nb wrong\n' "$hash" | saved_as "$way" >users
		run -65 kv-serve --check-users users
		assert_output --regexp 'line (3|6): '
		printf 'a %s r:\n' "$hash" | saved_as "$way" >users
		run -0 kv-serve --check-users users
		assert_output ''

		printf 'n1=127.0.0.1:1\nn2\n' | saved_as "$way" >members
		run -2 kv-serve -d n --node n1 --port none --cluster members
		assert_output --regexp "line (2|4): invalid member 'n2'"

		printf '[0.5,\n-1]\n' | saved_as "$way" | kv-set -d v --vector - "$way" x
		[ "$(kv-get -d v -j "$way" | jq -c .vector)" = '[0.5,-1]' ]

		printf '3 2\ncat 1 0\nkitten 0.9 0.1\nstone 0 1\n' | saved_as "$way" >"$way.vec"
		start_server --vectors "$way.vec"
		run -0 kv-search -d s --similar -n 1 kitten
		assert_output --regexp $'(^|\t)a(\t|$)'
		stop_server
	done
}

@test "a token works however it was saved, and an old hash stays valid" {
	umask 077
	head -c 32 /dev/urandom | base64 >clean
	head -c 32 /dev/urandom | base64 | saved_as bom >marked
	{
		echo "new $(kv-serve --hash-token <clean) rw:"
		echo "old sha256:$(tr -d '\n' <marked | sha256sum | cut -c 1-64) rw:"
	} >users
	start_server --users users
	for way in bom crlf cr utf16; do
		saved_as "$way" <clean >token
		[ "$(kv-serve --hash-token <token)" = "$(kv-serve --hash-token <clean)" ]
		KV_TOKEN_FILE=token kv-set -a "127.0.0.1:$port" "$way" 1
	done
	KV_TOKEN_FILE=marked kv-set -a "127.0.0.1:$port" old 1
	tail -c +4 marked >token
	KV_TOKEN_FILE=token run -77 kv-set -a "127.0.0.1:$port" old 2
}
