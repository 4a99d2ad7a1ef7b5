#!/usr/bin/env bats
# --header, --key @row and --encoding refuse input that they may misread.
# bats file_tags=full

setup() {
	load ../support/helper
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

refuses() {
	run -65 import "${@:2}" --replace '' -f
	assert_output --partial -- "$1"
}

# bats test_tags=quick
@test "--header drops padding only if the first or most rows have it" {
	warns dropped '1, York, "a, b"\n2,, c\n3, Hull, d\n' --header id,city,note
	assert_equal "${#lines[@]}" 1
	assert_equal "$(first)" '{"id":1,"city":"York","note":"a, b"}'
	warns dropped '1, York\n2,Hull\n' --header id,city
	assert_equal "$(first)" '{"id":1,"city":"York"}'
	silent '1,York \n2, Hull\n' --header id,city
	assert_equal "$(first)" '{"id":1,"city":"York "}'
}

# bats test_tags=quick
@test "--header keeps indentation between tabs" {
	silent '1\t  web: \n2\t    image\n' --header n,text
	assert_equal "$(first)" '{"n":1,"text":"  web: "}'
	silent '1\t a\n2\tb\n3\tc\n' --header n,text
	assert_equal "$(first)" '{"n":1,"text":" a"}'
	silent '1\t  "a": 1\n' --header n,text --no-quotes
	assert_equal "$(first)" '{"n":1,"text":"  \"a\": 1"}'
}

# bats test_tags=quick
@test "indented rows may have quoted cells and blank columns" {
	silent '1\t "a\tb" \t \n2\t c\n' --header n,text
	assert_equal "$(first)" '{"n":1,"text":"a\tb"}'
	silent '1\t \t a\n' --header n,,text
	assert_equal "$(first)" '{"n":1,"text":" a"}'
}

# bats test_tags=quick
@test "a file's own header shows padding between tabs" {
	silent 'n\t text\n1\t a\n'
	assert_equal "$(first)" '{"n":1,"text":"a"}'
}

# bats test_tags=quick
@test "spaces and tabs after a closing quote are dropped" {
	for d in ',' ';' '|' '\t'; do
		for blank in '\t' ' ' ' \t '; do
			[[ $blank != *"$d"* ]] || continue
			silent "a${d}b\n\"x \"$blank$d\"y\"$blank" --delimiter "$(printf %b "$d")"
			assert_equal "$(first)" '{"a":"x ","b":"y"}'
		done
	done
}

# bats test_tags=quick
@test "a tab after a closing quote does not mislead the choice of a layout" {
	silent '"day"\t,"sum"\t\r\n"Mon"\t,"3,600.00"\t\r\n'
	assert_equal "$(first)" '{"day":"Mon","sum":3600.00}'
	silent 'Mon;"3,6"\t;HKD\nTue;"1,2"\t;HKD\n' --header day,sum,unit
	assert_equal "$(first)" '{"day":"Mon","sum":3.6,"unit":"HKD"}'
	printf 'a,"1"\t\n' | kv-set --bulk --format csv
	printf '"b"\t,2\n' | kv-set --bulk --format csv
	assert_equal "$(kv-get a)" 1
	assert_equal "$(kv-get b)" ,2
}

@test "a space after a quote in the header still shows padding" {
	silent '"a" ,b\nx , "y"\n'
	assert_equal "$(first)" '{"a":"x","b":"y"}'
}

@test "text after a closing quote and a blank is refused" {
	for cell in '"x" y' '"x"\t"y"' '"x" ""' '"x"\t"'; do
		run -65 import "a,b\n1,$cell\n2,\"z\"\n" --delimiter ,
		assert_output --regexp 'line 2 .*after a closing quote'
	done
}

@test "--header refuses the file's own header" {
	refuses '--skip-lines 1' 'No,Who\n1,Ada\n2,Bo\n' --header id,name
	silent 'No,Who\n1,Ada\n' --header id,name --skip-lines 0
	assert_equal "$(first)" '{"id":"No","name":"Who"}'
	refuses '--skip-lines 1' 'Name,Town\nAda,York\n' --header who,town
	refuses '--skip-lines 3' 'Staff,\n\nNo,Who\n1,Ada\n2,Bo\n' --header id,name
	silent 'No,Who\n1,Ada\n' --header id,name --skip-lines 1
	silent 'No,Who\n1,Ada\n' --header id,name --skip-row No
	refuses '--skip-lines 1' 'Staff,\n1,Ada\n2,Bo\n' --header id,name
	silent '1\n2,Ada\n3,Bo\n' --header id,name --ragged
	silent 'Ada,N/A\nBo,5\n' --header name,n
	silent '1,unknown\n2,5\n' --header id,n
}

@test "a bar is a delimiter if every row has one" {
	silent '1|York\n2|Hull, UK\n' --header id,city --ragged
	assert_equal "$(first)" '{"id":1,"city":"York"}'
	refuses --delimiter '1:York\n2:Hull\n' --header id,city --ragged
	silent 'id|city\n1|York\n' --delimiter '|'
	silent 'tags\na|b\n'
	silent 'a|b\n' --header tags
	silent '1,a|b\n2,c|d\n' --header id,tags
	silent 'tags\na\nb\n' --ragged
}

@test "a date is a column name, except above dates" {
	refuses --header 'Ada,2026-01-03\nBo,2026-01-04\n'
	refuses --header 'Ada,12/31/2026\nBo,1/4/2026\n'
	silent 'city,2026-01-03,2026-01-04\nYork,4,0\n'
}

@test "a year is a column name, but no other number is" {
	silent 'city,1999,2026\nYork,4,0\n'
	for row in '2026;York' 'York;26' 'York;3000' 'York;1.25' 'York;12.25' 'York;1,5'; do
		refuses 'looks like a record' "$row\nHull;4\n"
	done
}

@test "input without rows stores nothing" {
	kv-set --create
	for text in '' '\n\n'; do
		run -0 import "$text"
		assert_output ''
		run -0 import "$text" --header id,city
		assert_output ''
	done
	assert_equal "$(kv-get --count)" 0
}

@test "a row as wide as the header is no title" {
	run -65 kv-set --bulk --format csv --key id <<<$'Staff,2026\nid,n\n1,2'
	assert_output --regexp 'may be a record.*--skip-lines 1'
}

@test "a record that matches a numeric --key is refused" {
	run -65 kv-set --bulk --format csv --key 1 <<<$'1,York\n2,Hull'
	assert_output --partial 'looks like a record'
	for header in 1,2,id 1,2,0 ,1,0 city,n,2026; do
		run -0 kv-set --bulk --format csv --key ${header##*,} <<<"$header"$'\n2,Hull,3'
		assert_output ''
	done
}

@test "a blank line is no title" {
	silent 'Staff\n\nid,n\n1,2\n' --skip-lines 1
	warns "title 'Staff'" '\nStaff\nid,n,m\n1,2,3\n4,5,6\n'
}

@test "a JSON object that wraps the records is refused" {
	format=json
	refuses 'one record' '{"items": [\n {"n": 1}, {"n": 2}]}'
	silent '[{"items":[{"n":1}]}]'
	silent '{"items":[{"n":1}]}\n{"items":[{"n":2}]}'
	silent '{"tags":["a"]}'
}

@test "overwriting the rows of another file is refused" {
	import 'n\n1\n2\n3\n'
	run -0 import 'n\n1\n2\n3\n4\n'
	assert_output ''
	run -65 import 'n\n1\n5\n'
	assert_output --regexp '0000000002.*--prefix.*--replace'
	format=json run -65 import '{"n":6}'
	assert_output --partial --replace
	silent 'n\n7\n'
}

@test "a user who may not read such rows needs --force" {
	unset KV_DIR
	umask 077
	head -c 32 /dev/urandom | base64 >token
	echo "writer $(kv-serve --hash-token <token) w:0" >users
	start_server --users users
	KV_TOKEN_FILE=token KV_ADDR=127.0.0.1:$port run -77 import 'n\n1\n'
	KV_TOKEN_FILE=token KV_ADDR=127.0.0.1:$port import 'n\n1\n' --force
	assert_equal "$(first)" '{"n":1}'
}

@test "nothing is sent to a server that does not answer the check for such rows" {
	unset KV_DIR
	start_server
	kill -STOP "$server"
	run -75 import 'n\n1\n' -t 0.1
	kill -CONT "$server"
	run -1 first
}

@test "an --encoding applies as stated" {
	silent 'city\nZürich\n' --encoding windows-1252
	assert_equal "$(first)" '{"city":"ZÃ¼rich"}'
	silent 'city\n\e\x24BEl5~\e(B\n' --encoding iso-2022-jp
	assert_equal "$(first)" '{"city":"東京"}'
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

@test "--skip-lines is advised for a title that is left" {
	run -65 import 'Account,Current\nOwner,Ada\nDay,Text,Sum\nMon,Rent,5\n'
	assert_output --partial --skip-lines
	run -65 import 'Staff\n1,Ada\n2,Bo\n' --header id,name
	assert_output --partial --skip-lines
	run -65 kv-set --bulk --format csv <<<$'Staff\n1,Ada\n2,Bo'
	assert_output --partial --skip-lines
	run -65 kv-set --bulk --format csv --key id < <(seq -f 'Note %g' 40; echo id,n)
	assert_output --partial --skip-lines
}

@test "--skip-lines is not advised for a bad row or a wrong name" {
	for text in 'id,n\n1,2,3\n4,5\n6,7\n' 'id,n\n1,2\n3\n' 'no,n\n1,2,3\n4,5\n'; do
		for key in id @row; do
			run -65 kv-set --bulk --format csv --key "$key" < <(printf %b "$text")
			refute_output --partial --skip-lines
		done
	done
	run -65 import '1,2\n3,4\n5,6\n' --header a,b,c
	refute_output --partial --skip-lines
	run -65 kv-set --bulk --format csv --key id < <(seq -f %g,x,y 40)
	refute_output --partial --skip-lines
}

@test "errors do not name them where they would not help" {
	run -65 import "id,n\n$(seq -f %g,x 32)\n33\n"
	assert_output --regexp 'allows short rows$'
	run -65 kv-set --bulk --format csv < <(seq -s , 16385)
	assert_output --regexp 'more than 16384 columns$'
}

@test "without libcsv, an import names the package" {
	touch libcsv.so.3
	LD_LIBRARY_PATH=$PWD:${LD_LIBRARY_PATH:-} run -69 import 'n\n1\n'
	assert_output --partial 'install libcsv3'
}

@test "a second header is recognised in any case" {
	refuses 'another order' 'id,a,b\n1,x,y\nID, B,A\n'
}

# megabytes N - records of 1 MiB each, followed by an invalid one.
megabytes() {
	awk -v n="$1" 'BEGIN {
		for (v = "x"; length(v) < 2^20;) v = v v
		while (n--) print n "\t" v
		print "invalid" }'
}

@test "input is read only up to the server's size limit" {
	unset KV_DIR
	store=small start_server --max-line 1M
	megabytes 70 >input
	run -65 kv-set --bulk input
	assert_output --regexp 'max-line.*--chunk'
	run -65 kv-set --bulk --replace '' -f input
	assert_output --regexp 'max-line$'
	for option in --chunk=100 --per-tag; do
		run -65 kv-set --bulk "$option" input
		assert_output --partial 'line 71 '
	done
	# The limit is not known without an answer.
	kill -STOP "$server"
	for address in "$KV_ADDR" unix:absent; do
		run -65 kv-set --bulk -t 0.1 -a "$address" input
		assert_output --partial 'line 71 '
	done
	store=large start_server --max-line 80M
	run -65 kv-set --bulk input
	assert_output --partial 'line 71 '
	run -1 kv-get 100
}

@test "input for a directory is read only up to the limit of a write" {
	run -65 kv-set --bulk < <(megabytes 1152)
	assert_output --partial '1152 MiB (use --chunk)'
	run -65 kv-set --bulk < <(megabytes 1151)
	assert_output --partial 'line 1152 '
}

# with_heap MIB COMMAND... - a sanitizer needs more, and so gets no limit.
with_heap() (
	sanitized || ulimit -d $(($1 << 10))
	"${@:2}"
)

@test "a folder, a rename or an edit that is too large is refused early" {
	mkdir folder
	truncate -s 40M folder/{10..39}
	run -65 with_heap 100 kv-set --bulk folder
	assert_output --partial '1152 MiB (use --chunk)'
	kv-set --bulk --check-only folder
	kv-set --bulk --chunk 1 -p old: folder
	run -65 with_heap 100 kv-mv -p old: new:
	assert_output --partial '1152 MiB (rename a longer prefix'
	kv-get -k -p old: >keys
	run -65 with_heap 800 kv-edit --keys-from keys tr '\0' x
	assert_output --partial '1152 MiB (edit fewer keys'
	kv-edit --keys-from <(head -n 9 keys) tr '\0' x
	assert_equal "$(head -n 10 keys | xargs -n 1 kv-get | tr -d 'x\n' | wc -c)" $((40 << 20))
	start_server --max-line 100M
	unset KV_DIR
	run -65 kv-mv -p old: new:
	assert_output --partial '1152 MiB (rename a longer prefix'
	run -65 kv-edit --keys-from keys tr '\0' x
	assert_output --partial 'max-line (edit fewer keys'
	assert_equal "$(kv-get -c -p old:)" 30
}

@test "an edit whose last values wait in a file runs its filter once for each" {
	start_server --max-line 350M
	unset KV_DIR
	printf 'k%s\n' {0..9} >keys
	sed 's/$/\tv/' keys | kv-set --bulk
	head -c 33M /dev/zero | tr '\0' x >large
	kv-edit -t 60 --keys-from keys sh -c 'echo >>runs; cat large; wc -l <runs'
	for n in 7 8 9; do
		assert_equal "$(kv-get k$n | tr -d x)" $((n + 1))
	done
	assert_equal "$(kv-get k9 | tr -cd x | wc -c)" $((33 << 20))
}

@test "of two delimiters that fit all rows, the one with more columns is taken" {
	silent 'a;b;c,d\ne;f;g,h\n'
	assert_equal "$(first)" '{"a":"e","b":"f","c,d":"g,h"}'
	silent '"a"\t,b\tc\n"e"\t,f\tg\n'
	assert_equal "$(first)" '{"a":"e",",b":",f","c":"g"}'
}

@test "a first column without a name is stored where it has a value" {
	silent ',a\n,1\nx,2\n'
	assert_equal "$(first)" '{"a":1}'
	assert_equal "$(kv-get 0000000002)" '{"":"x","a":2}'
}

@test "rows that are longer than the sample of the layout are stored whole" {
	for n in 1 2 3; do printf '%s,%0700000d\n' $n 7; done >rows
	kv-set --bulk --format csv rows
	assert_equal "$(kv-get 3 | wc -c)" 700000
}

@test "a short row after a record does not suggest --skip-lines" {
	printf 'a,1\nb\nc,2,3\nd,2,3\ne,2,3\nf,2,3\n' >rows
	run -65 kv-set --bulk --format csv rows
	assert_output --regexp 'line 2 .* 1 column instead of 2'
	refute_output --partial skip-lines
}

@test "the error for an unknown column lists only the start of a wide header" {
	run -65 import "$(seq -s , -f 'c%g' 500)\n$(seq -s , 500)\n" --type nope=text
	assert_output --regexp "no column 'nope', only 'c1', 'c2', .*'$"
	refute_output --partial c500
}

@test "a short value that is no row is not overwritten" {
	kv-set 0000000001 x
	run -65 import 'n\n7\n' --type n=text
	assert_equal "$(first)" x
}
