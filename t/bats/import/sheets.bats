# sheets.bats - importing tables: column types, titles, totals and previews.
# shellcheck disable=SC2016 # dollars are a currency
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

import() {
	[[ $* == *--dry-run* ]] || rm -rf s
	kv-set --bulk --format csv --key id "$@"
}

# column 'CELL|CELL' - writes in.csv.
column() {
	tr '|' '\n' <<<"$1" | awk -v OFS="${delimiter:-,}" \
		'NR == 1 { print "id", "n" } { print NR, "\"" $0 "\"" }' >in.csv
}

# reads 'CELL|CELL' 'JSON|JSON' [OPTION...]
reads() {
	column "$1"
	run -0 import "${@:3}" in.csv
	assert_output ''
	assert_equal "$(kv-get -p '' | sed -E 's/.*"id":.(,"n":)?//; s/}$//' | paste -sd '|')" "$2"
}

# keeps 'CELL|CELL' - as text.
keeps() {
	reads "$1" "\"${1//|/\"|\"}\"" "${@:2}"
}

# bats test_tags=quick
@test "JSON numbers and text keep their bytes" {
	reads '9.50|1e3|-0|1E+5|12345678901234567890123' '9.50|1e3|-0|1E+5|12345678901234567890123'
	reads '1.125|2.500' '1.125|2.500'
	keeps 'a||N/A|2026-12-31'
}

# bats test_tags=quick
@test "an ambiguous column stays text or is refused, and --type decides" {
	delimiter=';' column '5|1.200'
	run -65 import in.csv
	assert_output --regexp "line 3 of 'in.csv': .*'1.200'.*--type 'n=decimal-point'"
	[ ! -e s ]
	delimiter=';' reads '5|1.200' '5|1.200' --type n=decimal-point
	delimiter=';' reads '5|1.200' '5|1200' --type n=decimal-comma
	keeps '5|1,200'
	reads '1.5|2.5|3,5' '1.5|2.5|"3,5"'
	run -0 import <<<$'id;a;b\n1;1.200;2,5'
	assert_output ''
	assert_equal "$(kv-get 1)" '{"id":1,"a":1200,"b":2.5}'
	run -65 import --type other=text in.csv
	run -2 import --type n=float in.csv
}

# bats test_tags=quick
@test "an outlier does not decide the decimal mark" {
	column '1.200|2.400|3,5'
	run -65 import in.csv
	keeps '1,200|2,400|3,5'
	keeps '1.200|1,200'
	reads '1.200|950|2.400' '1.200|950|2.400'
	reads '1,200|2,400|3.5' '1200|2400|3.5'
	local delimiter=';'
	keeps '1,200|2,400|3.5'
	reads '1.200|2.400|3,5' '1200|2400|3.5'
}

@test "any sign of decimal points keeps a JSON number as it is" {
	for sheet in 'id;n|1;1.125|2;1500' 'id;n|1;1.125|2;1e-05' 'id;n;a;b|1;1.125;0.5;1,2' \
		'id;n|1;1.125|2;52.520' 'id;n;a|1;1.125;0.5|2;1;low|3;1;low' 'id,n,a|1,1.125,"1,2"'; do
		import <<<"${sheet//|/$'\n'}"
		run -0 kv-get 1
		assert_output --partial '"n":1.125'
	done
}

@test "versions, lists, grades, long ids and dialling codes do not pass for numbers" {
	for cells in '1.10|1.9' '1,2|3' '1,2|3|1,2,3' '1|2-' '+44|+1' '101,102|103,104|105' \
		'12345678901234567890|7' "$(printf '1%063d' 0)"; do
		keeps "$cells"
	done
	reads '1.10|1.9|2.99' '1.10|1.9|2.99'
	reads '12,50|3' '12.50|3'
}

@test "--type keeps the cells that it cannot convert" {
	reads '1,5|2|3,O' '1.5|2|"3,O"' --type n=decimal-comma
	reads '4 kg|500 g|7' '"4 kg"|"500 g"|7' --type n=number
}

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
		cat in.csv | TMPDIR=small kv-set -d t -b --format csv --key id'
	assert_output --partial 'in memory'
	import -d t --dry-run in.csv
}

@test "a column with codes stays text" {
	for code in 007 12E3 B200 'A/5 21' 1.2.3 +4930123456; do
		keeps "1|2|$code"
	done
	keeps 192.168.100.200
	reads '1|007' '1|7' --type n=number
	keeps '1|' --type n=text
}

@test "text stays among numbers, and so do different units" {
	reads '1|2|#DIV/0!' '1|2|"#DIV/0!"'
	keeps 'Emma|1984|Kim'
	reads '1|N/A|-|' '1|||'
	reads '$1|$2' '1|2'
	keeps '$1|£2'
	keeps '50%|0.25'
}

@test "dates are converted if their column settles their meaning" {
	reads '1/2/26|12/31/99|' '"2026-01-02"|"1999-12-31"|'
	reads '1/2/2026 9:05 PM|13/2/2026 9:05' '"2026-02-01 21:05:00"|"2026-02-13 09:05:00"'
	reads '01.02.2026|Mon, 2 Mar 2026' '"2026-02-01"|"2026-03-02"'
	reads '15.03.26|15 Sept 2026' '"2026-03-15"|"2026-09-15"'
	reads 'Mar 1, 2026 1:05:09 AM PST' '"2026-03-01 01:05:09-0800"'
	reads '2026/03/15 9:05:00 AM GMT+1' '"2026-03-15 09:05:00+0100"'
	reads 20260315 '"2026-03-15"' --type n=dmy
	column 'March the first'
	run -65 import --type n=mdy in.csv
	for cells in '1/2/2026|3/4/2026' '13/1/2026|1/13/2026' '10.11.12|1.2.10' '12/31/55' '26/03/15|25/12/31' '2026.1.2'; do
		keeps "$cells"
	done
	reads '1/2/26|12/31/99' '"2026-02-01"|"12/31/99"' --type n=dmy
}

@test "a row with a label and the sums is no record" {
	for rows in 'a,120|b,80|Total,200' 'Total,200|a,120|b,80' 'a,120|b,70|c,10|,200' \
		'a,10|b,25|North total,35|c,165|South total,165|Grand total,200' 'a,200|Total,200'; do
		run -0 import <<<"id,n"$'\n'"${rows//|/$'\n'}"
		assert_output --partial skipping
		assert_equal "$(kv-search --sum n)" 200
	done
	for rows in 'a,120|Total,45|b,35' 'Alien,90|Total Recall,100|Up,10' '1,10|2,20|3,70|4,100'; do
		run -0 import <<<"id,n"$'\n'"${rows//|/$'\n'}"
		assert_output ''
		assert_equal "$(kv-search --sum n)" 200
	done
	import <<<$'id,n,qty\nShell,41.20,1\nBP,13.75,1\nTotal Wine,88.10,2'
	assert_equal "$(kv-get -c)" 3
	import <<<$'id,what,n\n1,a,10\n2,b,20\n3,Total,30'
	assert_equal "$(kv-search --sum n)" 30
	for rows in 'East,30|a,10|b,20|West,5|c,5|Grand Total,35' 'a,10|b,20|Total,30|Average,15'; do
		run -65 import <<<"id,n"$'\n'"${rows//|/$'\n'}"
		assert_output --partial summary
	done
	printf '%s\n' id,n a,10 b,20 c,70 Yhteensä,100 >in.csv
	run -65 import in.csv
	assert_output --regexp "line 5 .*--skip-row 'Yhteensä'"
	import --skip-row Yhteensä in.csv
	assert_equal "$(kv-search --sum n)" 100
	run -65 import <<<$'id,n\na,1\n,1'
	assert_output --partial "--skip-row ''"
}

# bats test_tags=quick
@test "a sheet of one column loads, and a small pipe needs no temporary file" {
	printf 'id\n7\n8\n' | TMPDIR=missing import
	assert_equal "$(kv-get 8)" '{"id":8}'
}

# bats test_tags=quick
@test "a sheet with an invalid row stores no chunk" {
	for last in 'b,"2"x' a,2; do
		run -65 import -c 1 <<<$'id,n\na,1\n'"$last"
		assert_output --partial 'line 3 '
		[ ! -e s ]
	done
}

@test "the last row of a large pipe or file decides" {
	{
		printf '\nid,n,note\r\n'
		seq -f "%.0f,1.200,$(printf 'x%.0s' {1..200})" 25000
		echo 0,007,x
	} | iconv -t UTF-16 | tee in.csv | import
	run -0 kv-get 1
	assert_output --partial '"n":"1.200",'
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

@test "the name of a file gives its format, and its rows are numbered" {
	printf 'city,total\nYork,120\nBath,5\n' >a.csv
	printf 'city\tday\ttotal\nYork\tMon\t120\nBath\tTue\t5\n' >b.TSV
	printf 'city|day|total\nYork|Mon|120\nBath|Tue|5\n' >c.csv
	echo '[{"total":120},{"total":5}]' >d.json
	printf '{"total":%d}\n' 120 5 >e.jsonl
	for file in a.csv b.TSV c.csv d.json e.jsonl; do
		run -0 kv-set --bulk -p "$file:" "$file"
		assert_output ''
		assert_equal "$(kv-search -p "$file:" -w 'total>100')" "$file:0000000001"
	done
}

@test "keys and values still load as such" {
	printf 'key,value\nhost,a\\b\nport,80\n' >a.csv
	printf 'host,a\\b\nport,80\n' >b.csv
	printf 'host\ta\\\\b\nport\t80\n' >c.tsv
	printf '%s\n' '{"host":"a\\b","port":80}' >d.json
	printf '%s\n' '{"key":"host","value":"a\\b"}' '{"key":"port","value":"80"}' >e.jsonl
	printf 'host=a\\b\nport=80\n' >.env
	for file in a.csv b.csv c.tsv d.json e.jsonl .env; do
		kv-set -d "s$file" --bulk "$file"
		assert_equal "$(kv-get -d "s$file" -p '')" $'host\ta\\\\b\nport\t80'
	done
}

@test "the same file again changes nothing, and another is refused at any row" {
	seq -f 'York,%g' 2000 | sed '1i city,n' >a.csv
	sed 's/,1999$/,7/' a.csv >b.csv
	kv-set --bulk a.csv
	before=$(kv-get --json 0000000001)
	for option in --timeout=60 --chunk=700; do
		kv-set --bulk "$option" a.csv
		run -65 kv-set --bulk "$option" b.csv
		assert_output --regexp '0000001999.*--replace'
	done
	assert_equal "$(kv-get --json 0000000001)" "$before"
	echo Hull,1 >>a.csv
	kv-set --bulk a.csv
	assert_equal "$(kv-get -c)" 2001
	head -n 1000 a.csv >b.csv
	run -65 kv-set --bulk b.csv
	assert_output --regexp '0000001000.*--replace'
}

@test "of two sheets that reach a server at once, only one is stored" {
	unset KV_DIR
	start_server
	seq -f 'York,%g' 20000 | sed '1i city,n' >a.csv
	sed s/York/Hull/ a.csv >b.csv
	for round in 1 2 3; do
		run -123 xargs -P 2 -n 1 kv-set --bulk -p "$round:" <<<'a.csv b.csv'
		assert_output --partial --replace
		assert_equal "$(kv-search -p "$round:" --count-by city | cut -f 2)" 20000
	done
}

@test "no row is lost to a duplicate key, a stray quote or a missing header" {
	run -65 import < <(echo id,n; seq -f %.0f,1 510000; echo 1,2)
	assert_output --regexp "line 510002 .*duplicate key '1'"
	run -65 kv-set --bulk --json --key id <<<'{"id":1} {"id":1}'
	run -65 kv-set --bulk --flatten <<<'{"a:b":1,"a":{"b":2}}'
	run -65 import <<<$'id,title,shelf\n1,"Best of,A\n2,Remix 12",C'
	assert_output --partial --no-quotes
	for rows in '7,York,120|8,Bath,5' 'Ada,York,tea|Bo,York,rye' 'Ann,York,N/A|Bob,Leeds,3'; do
		run -65 kv-set --bulk --format csv <<<"${rows//|/$'\n'}"
		assert_output --partial --header
	done
	[ ! -e s ]
	import <<<$'id,address,shelf\n1,"Unit 4, Mill Road\nYork, UK",A'
	import --force <<<$'id,n\n1,2\n1,3'
}

@test "keys repeat in assignments, but not below what may be a header" {
	printf '%s\n' town,rain York,5 York,7 Bath,1 >rain.csv
	tr , '\t' <rain.csv >rain.tsv
	run -65 kv-set --bulk --format csv <rain.csv
	assert_output --partial "duplicate key 'York'"
	run -65 kv-set --bulk rain.tsv
	assert_output --partial '--key @row'
	[ ! -e s ]
	kv-set --bulk -p a: --key @row rain.tsv
	assert_equal "$(kv-search -p a: --sum rain)" 13
	kv-set --bulk -p b: --format tsv rain.tsv
	kv-set --bulk -p c: --header key,value --skip-lines 0 rain.csv
	tail -n +2 rain.csv | kv-set --bulk -p d: --format csv
	assert_equal "$(kv-get --values b:York c:York d:York | xargs)" '7 7 7'
}

@test "two words that look like a header are not stored as a record" {
	for rows in 'name,town|ada,london' 'town,country|york,uk' 'Wer,Ort|ada,york|bob,bath' \
		'host,owner|web1,ann|web2,bob|web3,cy' 'given_name,home_town|Ada,York|Bob,Bath'; do
		tr '|' '\n' <<<"$rows" >in.csv
		run -65 kv-set --bulk in.csv
		assert_output --regexp 'line 1 .*--key @row .*--format csv'
		[ ! -e s ]
		kv-set -d t --bulk -p r: --replace r: --key @row in.csv
		assert_equal "$(kv-get -d t -c -p r:)" "$(($(wc -l <in.csv) - 1))"
		for options in '--header key,value --skip-lines 0' '--format csv' --force; do
			# shellcheck disable=SC2086 # words
			kv-set -d t --bulk -p r: --replace r: $options in.csv
			assert_equal "$(kv-get -d t -c -p r:)" "$(wc -l <in.csv)"
		done
	done
}

@test "a header may name a column twice, as that of a join does" {
	run -65 kv-set --bulk <<<$'id\tid\n1\t7\n2\t7'
	assert_output --partial 'looks like a header'
}

@test "a header of two columns may have letters beyond ASCII" {
	printf '%s\n' name,Größe ada,klein bob,mittel >in.csv
	run -65 kv-set --bulk in.csv
	assert_output --partial 'may be a header or a record'
	[ ! -e s ]
}

@test "keys and values without a header load as they are" {
	for rows in 'ada,london|bob,paris' 'name,ada|city,york|role,dev' 'name,ada' \
		'host,localhost|user,ada|mode,fast' 'Ada,York|Bob,Bath|Cy,Hull|Di,Ely' \
		'db_host,localhost|user,ada|mode,fast' 'a1,name|a2,x|a3,y'; do
		tr '|' '\n' <<<"$rows" >in.csv
		kv-set --bulk -p r: --replace r: in.csv
		assert_equal "$(kv-get -c -p r:)" "$(wc -l <in.csv)"
	done
	for rows in 'colour,blue|user:1,ada|user:2,bo|user:3,cy' 'sort,name|mode,fast|user,ada' \
		'id,abc|host,db|user,ada' 'name,Name|save,Save|open,Open' 'Title,My Blog|lang,en|mode,dark'; do
		tr '|,' '\n\t' <<<"$rows" >in.tsv
		kv-set --bulk -p r: --replace r: in.tsv
		assert_equal "$(kv-get -c -p r:)" "$(wc -l <in.tsv)"
		kv-set --bulk -p r: --replace r: --format csv <<<"${rows//|/$'\n'}"
		assert_equal "$(kv-get -c -p r:)" "$(wc -l <in.tsv)"
		kv-set --bulk -p r: --replace r: <in.tsv
		assert_equal "$(kv-get -c -p r:)" "$(wc -l <in.tsv)"
	done
}

@test "a sheet of words needs a header that differs from its rows" {
	for rows in 'Ann,York,tea|Bo,Bath,rye' 'Ann,1990,York|Bo,1985,Bath' 'Ann,York,tea'; do
		run -65 kv-set --bulk --format csv <<<"${rows//|/$'\n'}"
		assert_output --partial --header
	done
	[ ! -e s ]
	for rows in 'wer,wo,was|Ann,York,tea' 'Host,Role,Owner|web1,front,Ann' \
		'Wer,Post,Ort|Ann,a@b.org,York' 'A_b,C,D|Ann,York,tea' \
		'Land,2025,2026|Peru,12,13' 'Name,Ort,Sorte|Ann,York,Tee'; do
		kv-set --bulk --format csv --replace r: -p r: <<<"${rows//|/$'\n'}"
		assert_equal "$(kv-get -c -p r:)" 1
	done
	kv-set --bulk --format csv --key @row -p w: <<<$'Wer,Wo,Was\nAnn,York,Tee'
	assert_equal "$(kv-get -c -p w:)" 1
}

@test "negative amounts and line ends survive --csv, and formulas do not" {
	for value in -1,200.50 '-$5.00' '-12,50 €' '-5 EUR' $'a\r\nb'; do
		kv-set -- k "$value"
		kv-get --csv -p k | kv-set -d copy --bulk --format csv
		assert_equal "$(kv-get -d copy k)" "${value/$'\r'/}"
	done
	for value in -2+3 -A1 -SUM '-1 A1'; do
		kv-set -- k "$value"
		assert_equal "$(kv-get --csv -p k | tail -n 1)" "k,'$value"
	done
}

@test "settings whose first value is a word are no sheet" {
	printf '%s\t%s\n' host localhost port 80 retries 3 timeout 5 >a.tsv
	kv-set --bulk a.tsv
	tr '\t' , <a.tsv | kv-set --bulk --format csv -p csv:
	assert_equal "$(kv-get host) $(kv-get csv:host)" 'localhost localhost'
}

@test "thousands beside a plain number, and a descending pair, are numbers" {
	reads '58,209|650' '58209|650'
	keeps '1,659|1,799|2'
	keeps '305,101|306'
	reads '7,4|1,2' '7.4|1.2'
	keeps '1,2|3,4'
}

@test "an amount with another whole part does not make versions amounts" {
	keeps '8.9|8.10|22.04'
	reads '8.9|8.10|8.05' '8.9|8.10|8.05'
}

@test "a row of words above two columns of categories is their header" {
	{
		echo colour,size
		printf '%s\n' {red,blue},{small,large}{,}
	} >in.csv
	kv-set --bulk --format csv --key @row in.csv
	assert_equal "$(kv-search --count-by colour | xargs)" 'blue 4 red 4'
	run -65 kv-set --bulk --format csv --key @row < <(sed 1d in.csv)
}

@test "a formula within a cell gets an apostrophe, and an exponent gets none" {
	kv-set k '{"a":"x;=1+1","b":"x\n@SUM(A1)","c":"-1.5e-05","d":"x;y"}'
	run -0 kv-search -w a --columns a,b,c,d --csv
	assert_output --partial "x;'=1+1"
	assert_output --partial $'x\n'"'@SUM(A1)"
	assert_output --partial ',-1.5e-05,'
	assert_output --partial 'x;y'
	run -0 kv-search -w a --columns a,b --csv --exact
	refute_output --partial "'"
	# A spreadsheet reads the doubled quote as an empty string.
	kv-set k '{"a":"x;\"=1+1"}'
	run -0 kv-search -w a --columns a --csv
	assert_output --partial "x;'\"\"=1+1"
}

@test "the format object loads null as a .json file does" {
	echo '{"a":null,"b":1}' >in.json
	kv-set --bulk -p file: in.json
	kv-set --bulk -p object: --format object <in.json
	assert_equal "$(kv-get -p object: | cut -d: -f2-)" "$(kv-get -p file: | cut -d: -f2-)"
	run -0 kv-get object:a
	assert_output ''
}

@test "a constant year does not make a row with the category Total a sum" {
	printf '%s\n' job,sex,n,year farm,TOTAL,961,2020 shop,TOTAL,58,2020 mine,TOTAL,13,2020 >in.csv
	kv-set --bulk in.csv
	assert_equal "$(kv-search --sum n)" 1032
	printf '%s\n' job,sex,n,year farm,Men,5,2020 farm,TOTAL,961,2020 >in.csv
	run -65 kv-set --bulk -p other: in.csv
}
