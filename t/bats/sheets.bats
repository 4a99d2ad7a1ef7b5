# sheets.bats - importing tables: column types, titles, totals and previews.
# shellcheck disable=SC2016 # dollars are a currency

setup() {
	load helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

import() {
	kv-set --bulk --format csv --key id --numbers --replace '' -f "$@"
}

# reads 'CELL|CELL' 'JSON|JSON' WARNING [OPTION...]
reads() {
	tr '|' '\n' <<<"$1" | awk -v OFS="${delimiter:-,}" \
		'NR == 1 { print "id", "n" } { print NR, "\"" $0 "\"" }' >in.csv
	run -0 import "${@:4}" in.csv
	if [ -n "$3" ]; then
		assert_output --partial "$3"
	else
		assert_output ''
	fi
	assert_equal "$(kv-get -p '' | sed -E 's/.*"id":.(,"n":)?//; s/}$//' | paste -sd '|')" "$2"
}

@test "JSON numbers and text keep their bytes" {
	reads '9.50|1e3|-0|1E+5|12345678901234567890123' '9.50|1e3|-0|1E+5|12345678901234567890123' ''
	reads '1.125|2.500' '1.125|2.500' ''
	reads 'a||N/A|2026-12-31' '"a"|""|"N/A"|"2026-12-31"' ''
}

@test "an ambiguous column is reported, and --type decides" {
	delimiter=';' reads '5|1.200' '5|1200' "line 3 of 'in.csv': column 'n': '1.200' is ambiguous"
	delimiter=';' reads '5|1.200' '5|1.200' '' --type n=decimal-point
	reads '5|1,200' '5|1200' "--type 'n=decimal-point' or =decimal-comma"
	reads '1.5|2.5|3,5' '1.5|2.5|"3,5"' "'3,5' does not fit"
	run -0 import <<<$'id;a;b\n1;1.200;2,5'
	assert_output ''
	assert_equal "$(kv-get 1)" '{"id":1,"a":1200,"b":2.5}'
	run -65 import --type other=text in.csv
	run -2 import --type n=float in.csv
}

@test "an outlier does not decide the decimal mark silently" {
	reads '1.200|2.400|3,5' '1200|2400|3.5' ambiguous
	reads '1,200|2,400|3,5' '1.200|2.400|3.5' ambiguous
	reads '1.200|1,200' '1.200|1200' ambiguous
	reads '1.200|950|2.400' '1.200|950|2.400' ambiguous
	reads '1,200|2,400|3.5' '1200|2400|3.5' ''
	local delimiter=';'
	reads '1,200|2,400|3.5' '1200|2400|3.5' ambiguous
	reads '1.200|2.400|3,5' '1200|2400|3.5' ''
	reads '1.001|1.002|1.003|1.004|1.005|3,5' '1001|1002|1003|1004|1005|3.5' ambiguous
}

@test "any sign of decimal points keeps a JSON number as it is" {
	for sheet in 'id;n|1;1.125|2;1500' 'id;n|1;1.125|2;1e-05' 'id;n;a;b|1;1.125;0.5;1,2' \
		'id;n|1;1.125|2;52.520' 'id;n;a|1;1.125;0.5|2;1;low|3;1;low' 'id,n,a|1,1.125,"1,2"'; do
		run -0 import <<<"${sheet//|/$'\n'}"
		assert_output --regexp "'1.125' .*is ambiguous"
		run -0 kv-get 1
		assert_output --partial '"n":1.125'
	done
}

@test "versions, lists, grades and dialling codes do not pass for numbers" {
	reads '1.10|1.9' '1.10|1.9' 'may be a version'
	reads '1.10|1.9|2.99' '1.10|1.9|2.99' ''
	reads '1,2|3' '1.2|3' 'may be a list'
	reads '12,50|3' '12.50|3' ''
	reads '1,2|3|1,2,3' '"1,2"|"3"|"1,2,3"' 'looks like a list'
	reads '1|2-' '1|-2' negative
	reads '+44|+1' '"+44"|"+1"' code
	bits=$(printf '1%063d' 0)
	reads "$bits" "\"$bits\"" ''
}

@test "--type reports text that it drops unasked" {
	reads '1,5|2|3,O' '1.5|2|' "'3,O' is not a number" --type n=decimal-comma
	reads 'a|b' '|' 'left out' --type n=number
	reads '4 kg|500 g|7' '||7' 'left out' --type n=number
}

# bats test_tags=full
@test "a large pipe is kept in memory if TMPDIR is missing or full" {
	{
		echo id,n,note
		seq -f "%.0f,1.5,$(printf 'x%.0s' {1..200})" 25000
	} >in.csv
	TMPDIR='' run -0 import < <(cat in.csv)
	assert_output ''
	TMPDIR=missing run -0 import < <(cat in.csv)
	assert_output --partial 'in memory'
	import --dry-run in.csv
	mkdir small
	unshare -rm mount -t tmpfs none small || skip 'cannot mount a tmpfs'
	run -0 unshare -rm sh -c 'mount -t tmpfs -o size=1m none small &&
		cat in.csv | TMPDIR=small kv-set -d t -b --format csv --key id --numbers'
	assert_output --partial 'in memory'
	import -d t --dry-run in.csv
}

@test "a column with codes stays text" {
	reads '10001|01234' '"10001"|"01234"' ''
	for code in 007 12E3 B200 'A/5 21' 1.2.3 +4930123456; do
		reads "1|2|$code" "\"1\"|\"2\"|\"$code\"" "'$code' looks like a code"
	done
	reads '192.168.100.200' '"192.168.100.200"' code
	reads '1|007' '1|7' '' --type n=number
	reads '1|' '"1"|""' '' --type n=text
}

@test "text, placeholders and units among numbers are reported" {
	reads '1|2|soon' '1|2|"soon"' "'soon' is text among numbers"
	reads '1|2|soon' '1|2|' '' --type n=number
	reads '1|2|#DIV/0!' '1|2|"#DIV/0!"' 'is text among numbers'
	reads 'Emma|1984|Kim' '"Emma"|"1984"|"Kim"' "'1984' is stored as text"
	reads '1|N/A|-|' '1|||' "'N/A' (and 1 more) is read as no value"
	reads '$1|$2' '1|2' 'without its unit'
	reads '$1|£2' '"$1"|"£2"' 'different unit'
}

@test "dates that will not compare are reported, and --type converts them" {
	reads '1/2/26|12/31/99' '"1/2/26"|"12/31/99"' "--type 'n=mdy'"
	reads '1/2/26|12/31/99|' '"2026-01-02"|"1999-12-31"|' '' --type n=mdy
	reads '1/2/26|12/31/99' '"2026-02-01"|"12/31/99"' 'not a date' --type n=dmy
}

@test "titles and totals are reported until an option skips them" {
	printf 'Sales\n\nid,n\na,1\nTotal,1\n' >in.csv
	run -0 import in.csv
	assert_line --regexp "line 1 .*'Sales'.*--skip-lines 2"
	assert_line --regexp "line 5 .*--skip-row 'Total'"
	run -0 import --skip-lines 2 --skip-row Total in.csv
	assert_output ''
	assert_equal "$(kv-get -p '' | cut -f 1)" a
	reads '10|20|40|70' '10|20|40|70' "--skip-row '4'"
	reads '70|10|20|40' '70|10|20|40' "--skip-row '1'"
	run -65 import <<<$'id,n\na,1\n,1'
	assert_output --partial "--skip-row ''"
	import --skip-row '' <<<$'id,n\na,1\n,1'
}

@test "a sheet of one column loads, and a small pipe needs no temporary file" {
	printf 'id\n7\n8\n' | TMPDIR=missing import
	assert_equal "$(kv-get 8)" '{"id":8}'
}

@test "the chunks before an invalid row are stored" {
	run -65 kv-set -b --format csv --key id --numbers -c 1 <<<$'id,n\na,1\nb,"2"x'
	assert_output --partial 'line 3 '
	assert_equal "$(kv-get a)" '{"id":"a","n":1}'
}

# bats test_tags=full
@test "the last row of a large pipe or file decides" {
	{
		printf '\nid,n,note\r\n'
		seq -f "%.0f,1.200,$(printf 'x%.0s' {1..200})" 25000
		echo '0,"2,5",x'
	} | iconv -t UTF-16 | tee in.csv | import
	run -0 kv-get 1
	assert_output --partial '"n":1200,'
	run -0 import --dry-run in.csv
}

@test "--dry-run takes a store that would be created as empty" {
	run -1 import --dry-run <<<$'id\nb\na'
	assert_output $'add\ta\nadd\tb'
	[ ! -e s ]
	mkdir s
	run -1 kv-set -b --json --dry-run <<<'{"key":"a","value":"1","if":"present"}'
	assert_output --partial 'condition not met'
	assert_equal "$(ls -A s)" ''
	touch s/other
	run -69 import --dry-run <<<$'id\na'
	run -69 import --dry-run -d missing/s <<<$'id\na'
}

@test "--json --key takes an escaped NUL anywhere" {
	local row='{"id":"a","id\u0000":["\u0000"],"v":"x\u0000\\u0000\n"}'
	kv-set -b --json --key id <<<"$row"
	assert_equal "$(kv-get a)" "$row"
	kv-set -d t -b --json --key v --value v <<<"$row"
	assert_equal "$(kv-get -d t -p x)" 'x\000\\u0000\n'$'\t''x\000\\u0000\n'
}
