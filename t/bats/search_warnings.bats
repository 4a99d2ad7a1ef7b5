# search_warnings.bats - kv-search reports the parts of a query that cannot work.

setup() {
	load helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
	kv-set --bulk <<'END'
o:1	{"total":120,"price":"120.50","zip":"01234","day":"2026-01-05","mixed":5,"user":{"e-mail":"a"},"tip":""}
o:2	{"total":9.5,"price":"9.5","zip":"99999","day":"2025-12-31","mixed":"1,200.00","tip":2}
o:3	{"total":80,"price":"80","zip":"10001","day":"2026-03-01","mixed":7,"tip":null}
p:1	{"total":"none","kind":"other"}
END
}

# warns STATUS TEXT ARGUMENT... - there is one warning, with this text.
warns() {
	local code=0

	kv-search -p o: "${@:3}" >out 2>err || code=$?
	assert_equal "$code" "$1"
	run cat err
	assert_output --partial -- "$2"
	assert_equal "${#lines[@]}" 1
}

silent() {
	kv-search "$@" >out 2>err || [ $? = 1 ]
	assert_equal "$*: $(cat err)" "$*: "
}

@test "every option with a path reports an unknown member, and the nearest" {
	hint="no value under the prefix has the member 'totl'; did you mean 'total'?"
	warns 1 "--field: $hint" --field totl 120
	warns 0 "--columns: $hint" --columns zip,totl 120
	warns 0 "--columns: $hint" --columns zip,totl
	warns 1 "--where: $hint" -w 'totl>1' -w 'totl<9'
	warns 0 "--where: $hint" -w '!totl'
	warns 0 "--where: $hint" -w totl=1 --or total=80
	warns 0 "--or: $hint" -w total=80 --or totl=1
	warns 0 "--sort: $hint" --sort -totl
	warns 0 "--then: $hint" --sort zip --then totl
	warns 1 "--count-by: $hint" --count-by totl
	warns 0 "--sum: $hint" --sum totl
	warns 1 "--where: $hint" --similar -w totl 120
}

@test "a suggestion may differ in case, punctuation or depth" {
	warns 1 "mean 'total'" -w TOTAL=80
	warns 0 "mean 'total'" --sort total:desc
	warns 1 "mean 'user.e-mail'" -w email=a
	warns 1 "members include 'total', 'price'" -w kind=other
	warns 0 "'user' holds only objects" --sort user
}

@test "numbers that meet text are reported, also if some values match" {
	warns 1 "'price' is text in 3 values" -w 'price>100'
	warns 0 'text in 1 value, such as "1,200.00"' -w 'mixed>1' -w 'mixed<9999'
	warns 1 'put the number in double quotes' -w 'day>=2026'
	warns 1 '"1,000" is text' -w 'total<1,000'
	warns 1 '"80" is text' -w 'total="80"'
	warns 0 'numbers as text' --sort -price -n 1
	warns 0 'both numbers and text' --sort mixed
	warns 0 '"1,200.00", was not added' --sum mixed
	assert_equal "$(cat out)" 12
}

@test "dates with the year last are reported in ranges and sorts" {
	for day in 11/1/2026 31.12.1999 01-02-2026 '1/2/26 10:30'; do
		kv-set o:4 "{\"due\":\"$day\"}"
		warns 0 'not as a date' -w "due>=$day" -w "due<=$day"
		warns 0 "dates such as \"$day\"" --sort due
		silent -w "due=$day"
	done
	for text in 2026-11-01 2026/11/01 1.2.26 6.1.7601 10.1.20.1 1/2; do
		kv-set o:4 "{\"due\":\"$text\"}"
		silent -w "due>=$text" --sort due
	done
}

@test "text among dates is reported, and the advice works" {
	kv-set o:4 '{"day":"unknown"}'
	warns 0 '"unknown" is not a date' --sort day
	from='"day">=0000-01' to='"day"<=9999-12-31'
	warns 0 "--where '$from' --where '$to'" -w 'day>=2026-01-01'
	silent -w "$from" -w "$to" --sort day
	assert_equal "$(cat out)" $'o:2\no:1\no:3'
}

@test "numbers as text are found between ends of one width" {
	seq 300 | awk '{ printf "o:x%d\t{\"n\":\"%d\"}\n", $1, $1 % 12 }' | kv-set --bulk
	warns 0 'numbers as text' --sort n
}

# texts TEXT... - the member x of a value each.
texts() {
	printf '%s\n' "$@" | jq -Rc '{x: .}' |
		kv-set --bulk --format json --key @row --prefix o: --replace o:
}

@test "text with digits warns if it will not sort as a person expects" {
	for pair in '4 kg|12 kg' '€56.7M|€7M' '8:30|10:15' 'Jan-26|Feb-26' 'Q4 2025|Q1 2026' 'row 9|row 10'; do
		texts "${pair%|*}" "${pair#*|}"
		warns 0 "--sort: 'x' holds" --sort x
		warns 0 '--where: ' -w "x>=${pair%|*}"
	done
	for pair in '08:30|10:15' '2026-01|2025-12' 'A-017|A-200' 'York|Area 51'; do
		texts "${pair%|*}" "${pair#*|}"
		silent -p o: --sort x -w "x>=${pair%|*}"
	done
}

@test "other spellings of a number are reported, and the advice works" {
	printf '%s\n' id,x 1,09 2,9 3,10 >in.csv
	kv-set --bulk --format csv --key id --prefix o: in.csv
	warns 0 'not in the group of "9"' --count-by x
	warns 0 "--numbers --type 'x=number'" -w x=9
	kv-set --bulk --format csv --key id --prefix o: --numbers --type x=number in.csv
	silent -w x=9
	assert_equal "$(cat out)" $'o:1\no:2'
}

@test "--count-by counts the matches in no group" {
	warns 0 '2 of 3 matches are in no group' --count-by user.e-mail
}

@test "a comparison after --field warns without a terminal" {
	warns 1 --where --field total '>70'
}

@test "a sound query is silent, with or without matches" {
	silent --field total 121
	silent --field user.e-mail b
	silent --columns user 80
	silent -p o: -w 'total>1000'
	silent -p o: -w total=1 --or total=null
	silent -w zip -w 'total>1' --sort total
	silent -w zip=55555
	silent -w 'day>=2026-01' --sort day --then zip
	silent -w '!deleted'
	silent -w 'tip>1'
	silent --sum tip
	silent -w total=80 --sort kind --columns kind
	silent -p o: --count-by zip
	silent -p empty: -w 'total>1' --sort total
}

@test "each bound of a range is checked against its own member" {
	silent -p o: -w 'day>=2025-01-01' -w 'day<2027-01-01'
	warns 0 '"2027-1-1" is compared as text' -w 'day>=2025-01-01' -w 'day<2027-1-1'
	warns 0 "'price' holds numbers as text" -w 'day>=2025-01-01' -w 'price>"1"'
}
