#!/usr/bin/env bats
# Sheets without a unique column, a header, UTF-8 or complete rows.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

import() { kv-set --bulk --format "${format:-csv}" --replace '' -f "$@"; }
keys() { kv-get -p '' | cut -f1 | paste -sd ' '; }

# bats test_tags=quick
@test "--key @row keeps every row, in input order, also in chunks" {
	echo city,n >in.csv
	seq -f York,%g 120 >>in.csv
	run -65 import --key city in.csv
	assert_output --regexp 'line 3 .*@row'
	kv-set --bulk --format csv --key @row --value n --chunk 7 -p c: in.csv
	seq -f '{"n":%g}' 120 | kv-set --bulk --format json --key @row --value n -p j:
	for prefix in c: j:; do
		assert_equal "$(kv-get -p $prefix | cut -f2)" "$(seq 120)"
	done
}

# bats test_tags=quick
@test "keys of several columns never collide, and are the same for JSON" {
	printf '%s\n' a,b,n x:y,z,1 x,y:z,2 x%3Ay,z,3 ,z,4 z,,5 | import --key a,b
	expected=':z x%253Ay:z x%3Ay:z x:y:z z:'
	assert_equal "$(keys)" "$expected"
	kv-get -p '' | cut -f2 >in.json
	format=json import --key a,b in.json
	assert_equal "$(keys)" "$expected"
	format=json run -65 import --key a,c in.json
	run -65 import --key a,c <<<$'a,b\n1,2'
}

# bats test_tags=quick
@test "a real column wins over @row and a list" {
	for key in @row a,b; do
		import --key $key <<<"a,b,\"$key\""$'\n1,2,csv'
		assert_equal "$(keys)" csv
		format=json import --key $key <<<"{\"a\":1,\"b\":2,\"$key\":\"json\"}"
		assert_equal "$(keys)" json
	done
}

# bats test_tags=quick
@test "each refusal names the option that loads the sheet" {
	printf '1;Z\xfcrich \x80;5\n2;York\n' >in.csv
	run -65 import --key id <<<'1,York,5'
	assert_output --partial --header
	set -- --key id --header id,city,n in.csv
	run -65 import "$@"
	assert_output --partial --encoding
	run -65 import --encoding windows-1252 "$@"
	assert_output --partial --ragged
	run -0 import --encoding windows-1252 --ragged "$@"
	assert_output ''
	assert_equal "$(kv-get 1)" '{"id":1,"city":"Zürich €","n":5}'
	assert_equal "$(kv-get 2)" '{"id":2,"city":"York"}'
	run -2 import --encoding klingon "$@"
	run -65 import --ragged --key a <<<$'a,b\n1,2\n1,2,3'
}

@test "a large sheet is decoded in both passes, from a file or a pipe" {
	echo id,city >in.csv
	seq -f $'%.0f,Z\xfcrich an der Limmat und am See' 120000 >>in.csv
	import --key id --encoding latin1 in.csv
	kv-get -p '' >file
	import --key id --encoding latin1 < <(cat in.csv)
	kv-get -p '' | cmp - file
	assert_equal "$(grep -c '"Zürich an' file)" 120000
}

sheet() { printf '%s\n' "$@" | kv-set --bulk --format csv -p s: --replace s:; }

# bats test_tags=quick
@test "a record with its own number or date is not dropped as a total" {
	run -65 sheet id,title,price 1,Alien,9.99 2,Heat,14.99 '3,Total Recall,24.99'
	assert_output --partial --force
	printf '%s\n' day,payee,price 2026-01-01,a,20 2026-01-02,b,30 \
		'2026-01-03,Total Energies,50' 2026-01-03,c,7 >in.csv
	run -65 kv-set --bulk in.csv
	assert_output --partial "--skip-row 'Total Energies'"
	kv-set --bulk --skip-row 'Total Energies' in.csv
	assert_equal "$(kv-search --sum price)" 57
}

# bats test_tags=quick
@test "a rounded subtotal that repeats its group's month is skipped" {
	sheet month,region,city,amount 2025-01,N,a,100.33 2025-01,N,b,200.33 \
		'2025-01,N Total,,300.67' 2025-02,S,c,150 2025-02,S,d,270 '2025-02,S Total,,420'
	assert_equal "$(kv-search --sum amount)" 720.66
}

# bats test_tags=quick
@test "exact sums are not stored as a record, whatever their label" {
	run -65 sheet region,a,b 'All regions,157,600' N,100,200 S,50,300 W,7,100
	assert_output --partial 'line 2 '
	run -65 sheet day,a,b 2026-01-01,x,100.50 2026-01-02,y,50 2026-01-03,z,7 '3 rows,,157.50'
	assert_output --partial 'line 5 '
	run -65 sheet item,a,b x,2,10.50 y,7,1.25 z,1,3 ,10,14.75
	assert_output --partial 'line 5 '
	sheet item,a,b w,1,1 x,1,2 y,1,1 z,3,4
}

# bats test_tags=quick
@test "repeated names get a suffix that no other column has" {
	run -0 import --key id <<<$'id,x,x,x_2\n1,a,b,c'
	assert_output --partial 'repeated names'
	assert_equal "$(kv-get 1)" '{"id":1,"x":"a","x_2_2":"b","x_2":"c"}'
}

# bats test_tags=quick
@test "a second header in another order is refused" {
	run -65 import --key id <<<$'id,a,b\n1,x,y\nid,b,a\n2,y,x'
	assert_output --regexp 'line 3 .*another order'
}

@test "an empty or NULL date is before no date" {
	printf '%s\n' id,closed 1,2019-05-01 2, 3,NULL 4,2021-01-01 >in.csv
	import --key id in.csv
	assert_equal "$(kv-search -w 'closed<2020-01-01')" 1
	import --key id in.csv
	assert_equal "$(kv-search -w 'closed<2020-01-01')" 1
	assert_equal "$(kv-search -w 'closed>2020-01-01')" 4
	assert_equal "$(kv-search -w '!closed')" $'2\n3'
	printf '%s\n' id,closed 1,- 2,0000-00-00 3,#N/A | import --key id
	run -1 kv-search -w 'closed<=2020-01-01'
	printf '%s\n' id,closed 1,2019/05/01 2, | import --key id
	run -0 kv-search -w 'closed<2020/01/01'
	assert_output 1
}

@test "a range matches no empty cell" {
	printf '%s\n' id,a,b,c 1,2019-05-01,08:30,2019.05.01 2,,, | import --key id
	for condition in 'a<"2020"' 'b<09:00' 'c<=2020-01-01'; do
		run -0 kv-search -w "$condition"
		assert_output 1
	done
}

@test "without a column's name to go by, two delimiters that fit are an error" {
	run -65 import --key @row --header name,price <<<$'tea;1,50\nmilk;2,10'
	assert_output --partial --delimiter
	run -65 import --key @row <<<$'name;price,EUR\ntea;1,50'
	assert_output --partial --delimiter
	import --key name --header name,price <<<'tea;"1,50"'
	assert_equal "$(kv-get tea)" '{"name":"tea","price":1.50}'
	import --key name --header name,price <<<'tea,"1;50"'
	assert_equal "$(kv-get tea)" '{"name":"tea","price":"1;50"}'
}

@test "a header above short rows is not taken for a title" {
	printf '%s\n' 'name;price;note' {tea,milk,rye}';1,50' >in.csv
	run -65 import --key @row in.csv
	import --key @row --ragged --value name in.csv
	assert_equal "$(kv-get -p '' | cut -f2)" $'tea\nmilk\nrye'
}
