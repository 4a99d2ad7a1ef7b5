#!/usr/bin/env bats
# --header, --key @row and --encoding warn of input that they may misread.

setup() {
	load helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

# import TEXT [OPTION...]
import() { printf %b "$1" | kv-set --bulk --format "${format:-csv}" --key @row "${@:2}"; }
first() { kv-get 0000000001; }

silent() {
	run -0 import "$@" --replace '' -f
	assert_output ''
}

warns() {
	run -0 import "${@:2}" --replace '' -f
	assert_line -n 0 --partial -- "$1"
}

@test "--header drops padding only if most rows have it" {
	silent '1, York, "a, b"\n2,, c\n3, Hull, d\n' --header id,city,note
	assert_equal "$(first)" '{"id":"1","city":"York","note":"a, b"}'
	warns spaces '1, York\n2,Hull\n' --header id,city
	assert_equal "$(first)" '{"id":"1","city":" York"}'
	silent '1,York \n2, Hull\n' --header id,city
	assert_equal "$(first)" '{"id":"1","city":"York "}'
}

@test "--header reports the file's own header, and stores it" {
	warns '--skip-lines 1' 'No,Who\n1,Ada\n2,Bo\n' --header id,name --numbers
	assert_equal "$(first)" '{"id":"No","name":"Who"}'
	warns '--skip-lines 1' 'Name,Town\nAda,York\n' --header who,town
	warns '--skip-lines 3' 'Staff,\n\nNo,Who\n1,Ada\n2,Bo\n' --header id,name
	silent 'No,Who\n1,Ada\n' --header id,name --skip-lines 1
	silent 'No,Who\n1,Ada\n' --header id,name --skip-row No
	warns '--skip-lines 1' 'Staff,\n1,Ada\n2,Bo\n' --header id,name
	silent '1\n2,Ada\n3,Bo\n' --header id,name --ragged
	silent 'Ada,N/A\nBo,5\n' --header name,n
	silent '1,unknown\n2,5\n' --header id,n
}

@test "a delimiter that is not detected is reported" {
	warns "--delimiter '|'" 'id|city\n1|York\n'
	warns "--delimiter '|'" '1|York\n2|Hull, UK\n' --header id,city --ragged
	warns --delimiter '1:York\n2:Hull\n' --header id,city --ragged
	silent 'id|city\n1|York\n' --delimiter '|'
	silent 'tags\na|b\n'
	silent 'a|b\n' --header tags
	silent '1,a|b\n2,c|d\n' --header id,tags
}

@test "a date is a column name, except above dates" {
	warns --header 'Ada,2026-01-03\nBo,2026-01-04\n'
	warns --header 'Ada,12/31/2026\nBo,1/4/2026\n'
	silent 'city,2026-01-03,2026-01-04\nYork,4,0\n'
}

@test "a record that matches a numeric --key is reported" {
	run -0 kv-set --bulk --format csv --key 1 <<<$'1,York\n2,Hull'
	assert_output --partial 'looks like a record'
	for header in 1,2,id 1,2,0 ,1,0; do
		run -0 kv-set --bulk --format csv --key ${header##*,} <<<"$header"$'\n2,Hull,3'
		assert_output ''
	done
}

@test "a blank line is no title" {
	silent 'Staff\n\nid,n\n1,2\n' --skip-lines 1
	warns "title 'Staff'" '\nStaff\nid,n,m\n1,2,3\n4,5,6\n'
}

@test "a JSON object that wraps the records is reported" {
	format=json
	warns 'one record' '{"items": [\n {"n": 1}, {"n": 2}]}'
	silent '[{"items":[{"n":1}]}]'
	silent '{"items":[{"n":1}]}\n{"items":[{"n":2}]}'
	silent '{"tags":["a"]}'
}

@test "overwriting the rows of another file is reported" {
	import 'n\n1\n2\n3\n'
	run -0 import 'n\n1\n2\n3\n4\n'
	assert_output ''
	run -0 import 'n\n1\n5\n'
	assert_output --regexp '0000000002.*--prefix.*--replace'
	format=json run -0 import '{"n":6}'
	assert_output --partial overwriting
	silent 'n\n7\n'
}

@test "an --encoding that does not fit is reported, and still applies" {
	warns 'leave out --encoding' 'city\nZürich\n' --encoding windows-1252
	assert_equal "$(first)" '{"city":"ZÃ¼rich"}'
	format=json warns 'leave out --encoding' '{"fee":"€"}' --encoding latin1
	warns windows-1252 'text\nZ\xfcrich\n\x8012\n' --encoding latin1
	run -0 kv-set --bulk --encoding latin1 <<<$'city\tZürich'
	assert_output --partial 'leave out --encoding'
	silent 'text\nCAF\xc9\x94\n\xa312\n' --encoding windows-1252
	silent 'city\nZürich\n' --encoding utf-8
	silent '\xef\xbb\xbfcity\nZürich\n' --encoding latin1
}

@test "errors name --skip-lines and --no-quotes" {
	run -65 import 'Account,Current\nDay,Text,Sum\nMon,Rent,5\n'
	assert_output --partial --skip-lines
	for text in '"Yes" she said' '"Yes'; do
		run -65 import "id\ttext\n1\t$text\n"
		assert_output --partial --no-quotes
		silent "id\ttext\n1\t$text\n" --no-quotes
	done
}

@test "a second header is recognised in any case" {
	warns 'another order' 'id,a,b\n1,x,y\nID, B,A\n'
}

# megabytes N - records of 1 MiB each, followed by an invalid one.
megabytes() {
	awk -v n="$1" 'BEGIN {
		for (v = "x"; length(v) < 2^20;) v = v v
		while (n--) print n "\t" v
		print "invalid" }'
}

# bats test_tags=full
@test "input is read only up to the server's size limit" {
	unset KV_DIR
	store=small start_server --max-line 1M
	run -65 kv-set --bulk < <(megabytes 70)
	assert_output --regexp 'max-line.*--chunk'
	store=large start_server --max-line 80M
	run -65 kv-set --bulk < <(megabytes 70)
	assert_output --partial 'line 71 '
	run -1 kv-get 100
}
