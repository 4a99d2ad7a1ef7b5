#!/usr/bin/env bats
# kv-search gives the answer that was meant, or none.
# shellcheck disable=SC2016 # dollars are a currency
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
	kv-set --bulk <<'END'
o:1	{"total":120,"price":"120.50","zip":"01234","day":"2026-01-05","mixed":5,"user":{"e-mail":"a"},"tip":""}
o:2	{"total":9.5,"price":"9.5","zip":"99999","day":"2025-12-31","mixed":"1,200.00","tip":2}
o:3	{"total":80,"price":"80","zip":"10001","day":"2026-03-01","mixed":7,"tip":null}
p:1	{"total":"much","kind":"other"}
END
}

# refuses TEXT ARGUMENT...
refuses() {
	run -65 --separate-stderr kv-search -p o: "${@:2}"
	assert_output ''
	# shellcheck disable=SC2154 # run sets it
	[[ $stderr == *"$1"* ]] || fail "$stderr"
}

# prints WORDS ARGUMENT... - and nothing on standard error.
prints() {
	assert_equal "${*:2}: $(kv-search -p o: "${@:2}" 2>&1 | xargs -d '\n' | tr '\t' ' ')" "${*:2}: $1"
}

# texts TEXT... - the member x of o:1, o:2 and so on.
texts() {
	printf '%s\n' "$@" | jq -Rc '{key: "o:\(input_line_number)", value: {x: .}}' |
		kv-set --bulk --json --replace o:
}

# bats test_tags=quick
@test "every option refuses a misspelt member, and names the nearest" {
	hint="has the member 'totl'; did you mean 'total'?"
	refuses "$hint" --field totl 120
	refuses "$hint" --columns zip,totl 120
	refuses "$hint" --columns zip,totl
	refuses "$hint" -w 'totl>1' -c
	refuses "$hint" -w '!totl'
	refuses "$hint" -w total=80 --or totl=1
	refuses "$hint" --sort -totl
	refuses "$hint" --sort zip --then totl
	refuses "$hint" --count-by totl
	refuses "$hint" --sum totl
	refuses "$hint" --similar -w totl 120
	refuses "mean 'total'" -w TOTAL=80
	refuses "members include 'total', 'price'" --sum kind
	refuses "'user' has only objects" --sort user
}

# bats test_tags=quick
@test "an absent member is no error in a condition, or without matches" {
	prints 'o:1 o:2 o:3' -w '!deleted'
	prints 'o:1 o:2 o:3' -w '!"totl"'
	prints '' -w kind=other
	prints '' -w total=1 --sort kind --columns kind
	prints '' --field kind absent
	prints 'o:3' -w total=80 --sort user.e-mail
	prints '80 ' -w total=80 --columns total,user
	run -1 kv-search -p empty: -w 'totl>1' --sort total
	assert_output ''
}

# bats test_tags=quick
@test "a numeral in a string is a number" {
	prints 'o:1' -w 'price>100'
	prints 'o:1' -w price=120.5
	prints 'o:2 o:3 o:1' --sort price
	prints 210 --sum price
	prints 'o:1 o:3 o:2' --sort zip
	texts 5 5.00 7.0 N/A '' 6
	prints 'o:1 o:2' -w x=5
	prints 'o:2' -w 'x="5.00"'
	prints 'o:3 o:6 o:1 o:2 o:4 o:5' --sort -x
	prints 23 --sum x
	prints '5 2' --count-by x -n 1
	prints 'o:5' -w '!x'
}

@test "codes and versions stay apart, or are refused" {
	texts 007 7 010
	prints o:1 -w x=007
	prints o:2 -w x=7
	refuses 'leading zeros' -w x=10
	prints '' -w 'x="10"'
	texts 1.1 1.10 2.50
	prints o:2 -w 'x="1.10"'
	prints '1.1 1 1.10 1 2.50 1' --count-by x
	prints o:3 -w x=2.5
	refuses 'trailing zeros' -w x=1.1
	texts 3.9 3.10 3.11
	refuses 'trailing zeros' -w x=3.1
	prints o:1 -w x=3.9
}

@test "a value that cannot be compared or added is named, unless it is left out" {
	for question in '-w mixed>1' '-c -w mixed<9999' '--sort mixed' '--sum mixed' \
		'--sort zip --then mixed' '-w mixed=1200' '--count-by zip --sum mixed'; do
		# shellcheck disable=SC2086 # several words
		refuses "'o:2' has \"1,200.00\"" $question
	done
	prints 12 -w 'mixed!=1,200.00' --sum mixed
	prints 'o:3' -w 'mixed>5' -w 'total>10'
	prints 'o:2 o:3' -w 'mixed>5' --or total=9.5
	refuses 'write 1000 or 1.0' -w 'total<1,000'
	prints o:3 -w 'total=$80'
	prints '' -w 'total=$81'
}

@test "months, days and years are periods, and zones count" {
	texts 2026-03-01T10:00:00+02:00 '2026-03-01 9:05' 2026-03-31T23:59:59.5Z 2026-04-01 \
		'2026-03-01 12:10 AM' 2025-12-31
	prints 'o:6 o:5 o:1 o:2 o:3 o:4' --sort x
	prints 4 -c -w x=2026-03
	prints 5 -c -w 'x<=2026-03-31'
	prints 'o:4' -w 'x>2026-03'
	prints 'o:4 o:6' -w 'x!=2026-03'
	prints 'o:6' -w 'x<2026'
	prints 'o:1' -w x=2026-03-01T08:00Z
	prints '' -w 'x="2026-03"'
	texts 2026-03-01 unknown 2026-01-01
	refuses '"unknown"' -w 'x>=2026-02'
	prints 'o:3 o:1 o:2' --sort x
	texts 01/03/2026 02/03/2026
	refuses 01/03/2026 -w x=2026-03
	texts '2026-03-31 22:00:00 -0400' 2026-04-01T01:00+02:00
	prints o:1 -w x=2026-03
	prints o:2 -w 'x>=2026-04'
	prints 'o:2 o:1' --sort x
	texts '15 Mär 2026' '01 Dez 2026'
	refuses Mär -w x=2026
	refuses Mär --sort x
	texts 2026-03-01T00:00Z 2026-03-01T01:00:00.000000000+01:00 2026-03-01T00:00Z
	prints 'o:1 o:2' --sort x -n 2
	texts '2026-03-31 23:00:00 +0200 CEST' '2026-04-01T00:30:00+02:00[Europe/Paris]'
	prints o:2 -w 'x>=2026-04-01'
	prints o:1 -w 'x<=2026-03'
	refuses CEST -c -w 'x<2026-03-31T22:00'
	texts 46082 46083
	refuses 'no dates' -w x=2026-03
}

@test "text with digits is ordered only if its order is certain, or as text(PATH)" {
	for pair in '4 kilograms|12 grams' 'USD 5|EUR 20' '€7M|€56.7M' '8:30|10:15:00' 'Jan-26|Feb-26' '31/01/2026|01/02/2026' \
		'12:10 AM|09:05 AM'; do
		texts "${pair%|*}" "${pair#*|}"
		refuses "text(x)" --sort x
		refuses 'cannot decide' -w "x>=${pair%|*}"
		prints 'o:2 o:1' --sort 'text(x)'
		prints o:1 -w "x>='${pair%|*}'"
		prints o:1 -w "x=${pair%|*}"
	done
	for pair in '08:30|10:15' '2011-12|2012-13' 'A-017|A-200' 'Area 51|York' '12 High St|4 Mill Rd'; do
		texts "${pair%|*}" "${pair#*|}"
		prints 'o:2 o:1' --sort -x -w "x>=${pair%|*}"
	done
	texts Up 300 None 1984 Alien Heat
	prints 'o:4 o:2 o:5 o:6 o:3 o:1' --sort x
	prints 'o:1 o:3' -w 'x>=M'
}

# bats test_tags=quick
@test "a comparison as the query of a count or a field is refused" {
	run -2 kv-search --field total '>70'
	assert_output --partial --where
	run -2 kv-search -c 'total>70'
}

@test "a phrase is found after the last word that has a position" {
	for words in 65532 65533 65534 70000; do
		kv-set "o:$words" - < <(printf '{"a":"%s","log":["disk quota","exceeded req-47"]}' \
			"$(yes well | head -n $((words - 2)) | tr '\n' ' ')")
	done
	for query in '"disk quota"' req-47 '"disk quo*"'; do
		prints 4 -c "$query"
	done
	prints 4 -c --fuzzy '"disk qouta"'
	prints 4 -c --field log exceeded
	prints 0 -c --field a exceeded
	prints 0 -c '"quota exceeded"'
	prints 0 -c '"quota disk"'
}

@test "one byte that is not UTF-8 hides neither words nor members" {
	printf '{"payee":"caf\xe9 overdue","total":1}' | kv-set o:4 -
	printf 'overdue\0\xff' | kv-set o:binary -
	prints o:4 overdue
	prints 210.5 --sum total
	for option in --snippet --values --columns=payee; do
		kv-search --json "$option" overdue | iconv -f UTF-8 -t UTF-8 | jq -en input
	done
}

check_notations() {
	texts 4000 4000-01 4000-12 5000
	refuses 'like dates in that year' -c -w x=4000
	refuses 'like dates in that year' -c -w x!=4000
	prints o:1 -w 'x="4000"'
	prints o:4 -w x=5000
	texts 4000-01 4000-20 5000-01
	refuses 'like dates in that year' -c -w x=4000
	prints 'o:1 o:2' -w 'x~4000-*'
	texts 2026-01 2026-12 2027-01
	prints 2 -c -w x=2026
	texts 3.9 3.10 3.12
	refuses 'like versions' -c -w 'x>=3.10'
	refuses 'like versions' -c -w 'x>3.9'
	refuses 'like versions' --sort x
	refuses 'like versions' --max x
	texts 9.5 8 3.9 3.10
	refuses 'like versions' --sort -x -n 1
	texts 3.90 3.10 3.12
	prints 'o:2 o:3 o:1' --sort x
	prints o:1 -w 'x>3.5'
	texts 3.9 3.10 12.00
	refuses 'like versions' --sort x
	prints 'o:1 o:3' -w 'x>3.500'
	texts 3.9 3.10 3.1 3.05 3.5
	prints 'o:1 o:5' -w 'x>=3.5'
	prints 'o:2 o:3' -w x=3.1
	texts 3.50 3.5 4
	refuses 'three decimals' -c -w x=3.5
	prints 'o:1 o:2' -w 'x>=3.500' -w 'x<=3.500'
	refuses 'three decimals' -c -w x=3.50
	kv-set o:2 '{"x":[3.5,"7"]}'
	prints 'o:1 o:2' -w x=3.50
	prints 'o:2 o:3' -w x!=3.50
	texts 8.9 8.10 8.0 8 22.04
	refuses 'like versions' -c -w 'x>=8.9'
	texts 09:29:59 09:30:00 09:30:00.250 09:30:15 10:00:00
	prints 'o:2 o:3 o:4 o:5' -w 'x>=09:30'
	prints 'o:3 o:4 o:5' -w 'x>09:30:00'
	prints 'o:1 o:2' -w 'x<=09:30'
	prints o:1 -w 'x<09:30'
	prints 5 -c -w 'x<24:00'
	refuses 'cannot decide' -c -w 'x<45:00'
	prints o:2 -w x=09:30
	prints o:3 -w x=09:30:00.25
	prints o:4 -w x=09:30:15.000
	prints 'o:1 o:3 o:4 o:5' -w x!=09:30
	run -1 kv-search -p o: -w 'x="09:30"'
	texts 09:30 58:10
	prints o:1 -w x=09:30:00
	prints o:1 -w x=09:30
	prints 'o:1 o:2' -w x!=09:30:01
	refuses 'cannot decide' -c -w 'x<01:00:00'
	texts 1984 Emma
	run -1 kv-search -p o: -w 'x=""'
	texts '' paid
	kv-set o:3 '{"y":1}'
	kv-set o:4 'no JSON'
	prints o:1 -w 'x=""'
	prints o:1 -w x=
	prints 'o:1 o:3 o:4' -w '!x'
	refuses 'empty cells' -c -w 'y=""'
	kv-set --bulk --format csv -p o: --replace o: <<<$'x,land\n1,NA\nN/A,US\n3,US\n4,FR'
	kv-set o:5 '{"x":"unknown"}'
	for placeholder in N/A '"N/A"' - NULL null '"null"' ''; do
		refuses placeholders -c -w "x=$placeholder"
	done
	prints 1 -c -w '!x'
	prints 4 -c -w 'x!=N/A'
	prints 0 -c -w 'x~N/A'
	prints 1 -c -w land=NA
	prints 0 -c -w land=N/A
	kv-set o:6 '{"x":"N/A"}'
	refuses placeholders -w x=N/A
	refuses placeholders -c -w land=US -w x=N/A
	prints o:6 -w 'x~N/A'

	kv-set --bulk --format csv -p o: --replace o: <<-'END'
		due,price,cost,size
		01/15/2026,$5,1.50,S
		01/15/2026,$10,2.25,M
		01/16/2026,$20,3.75,42
		TBD,Free,1.50,L
		01/17/2026,$20,3.75,M
		02/30/2026,$5-$10,3.75,M
	END
	for condition in due{=,!=}'"01/15/2026"' price{=,!=}'"$5"' 'cost="1.50"'; do
		refuses 'leave out the quotes' -c -w "$condition"
	done
	prints 2 -c -w due=01/15/2026
	prints 4 -c -w due!=01/15/2026
	prints 1 -c -w 'price=$5'
	prints 5 -c -w 'price!=$5'
	prints 2 -c -w cost=1.50
	prints 1 -c -w 'cost="2.25"'
	prints 0 -c -w 'cost="1.60"'
	prints 1 -c -w due=TBD
	prints 1 -c -w 'price=$5-$10'
	prints 0 -c -w price=2XL
	prints 2 -c -w due!=TBD -w due!=02/30/2026 -w 'due>2026-01-15'
	prints 0 -c -w price=unknown
	for value in N/A '""' 10A '"42.0"'; do
		prints 1 -c -w size=S --or "size=$value"
	done
	kv-set o:8 '{"due":"01/15/2026","cost":""}'
	prints 3 -c -w due=01/15/2026
	prints 4 -c -w due!=01/15/2026
	prints 0 -c -w cost=N/A
	kv-set o:9 '{}'
	refuses placeholders -c -w cost=N/A
	for text in 5EUR 'kr 5,00' '$5.00'; do
		prints 1 -c -w "price=$text"
	done
	prints 2 -c -w 'due=Thu, 15 Jan 2026' -w size
	prints 1 -c -w due=16.01.2026
	prints 0 -c -w 'price=$6'
	prints 0 -c -w 'price="005"'
	prints 0 -c -w due=01/18/2026
	prints 1 -c -w due=02/30/2026
	prints 1 -c -w size=42%
	prints 5 -c -w size!=42%

	printf '%s\n' 'x;y' '84.500;a' '3.645.000;b' '125;c' '1.200;d' '1,2;e' |
		kv-set --bulk --format csv -p o: --replace o:
	refuses 'write 84.5 or 84500' -c -w x=84.500
	refuses 'write 84.5 or 84500' -c -w x!=84.500
	prints 1 -c -w x=84500
	prints 0 -c -w x=84.5000
	prints 0 -c -w x=0.125
	prints 1 -c -w x=1.200
}

@test "a year, a version, a minute and the empty string find no other values" {
	check_notations
	unset KV_DIR
	start_server --search o:
	check_notations
}

@test "a prefix that the server does not index is refused" {
	unset KV_DIR
	start_server --search o:
	prints 'o:3' -w total=80
	run -2 kv-search -p p: other
	assert_output --partial --search
}

@test "random sheets give Python's answers from the log, the index and a server" {
	python3 "$tests/sheet_model.py" 1
}

@test "and from more seeds, and both kinds of cluster" {
	python3 "$tests/sheet_model.py" 2 3 4
	in_ceph && skip 'these are clusters without Ceph'
	for mode in raft masterless; do
		kv_setup --nodes 3 --mode $mode
		python3 "$tests/sheet_model.py" 5
		kv_teardown
	done
}
