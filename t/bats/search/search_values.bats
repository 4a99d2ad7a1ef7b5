#!/usr/bin/env bats
# A question is read as the cells of a sheet are, and no row vanishes from it.
# shellcheck disable=SC2016 # dollars are a currency
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/stores
	cd "$BATS_TEST_TMPDIR" || exit
	in_directory
}

# sheet ROW... - imports the rows, which have tabs between cells, as 1, 2 and so
# on.
sheet() {
	printf '%s\n' "$@" | awk '{ print (NR == 1 ? "id" : NR - 1) "\t" $0 }' |
		kv-set --bulk --format csv --delimiter $'\t' --key id -p o: --replace o:
}

# records JSON...
records() {
	printf '%s\n' "$@" | awk '{ print "o:" NR "\t" $0 }' | kv-set --bulk --replace o:
}

# prints WORDS ARGUMENT... - also the second time, which may use an index.
prints() {
	for _ in 1 2; do
		assert_equal "${*:2}: $(kv-search -p o: "${@:2}" 2>&1 |
			sed 's/^o://; s/\t/=/g' | paste -sd ' ')" "${*:2}: $1"
	done
}

# refuses TEXT ARGUMENT...
refuses() {
	for _ in 1 2; do
		run -65 --separate-stderr kv-search -p o: "${@:2}"
		assert_output ''
		# shellcheck disable=SC2154 # run sets it
		[[ $stderr == *"$1"* ]] || fail "$stderr"
	done
}

check_readings() {
	sheet x '$1,200.00' '$5.00'
	prints 1 -w 'x=$1,200.00'
	prints 1 -w 'x>1,000'
	sheet x 22,94 3,20
	prints 1 -w 'x>=22,94'
	sheet x 1,659 1,8
	refuses 'write 1659 or 1.659' -w 'x>1,659'
	refuses 'write 1659 or 1.659' -w 'x=1,659'
	sheet x 500 84.500 1.200.000
	refuses 'write 50.0 or 50000' -w 'x>50.000'
	prints '2 3' -w 'x>50000'
	prints '1 2 3' -w 'x>0.125'
	sheet x 1.5 2.25
	prints 2 -w 'x>1.500'
	sheet x 5% 12%
	prints 2 -w 'x>5%'
	sheet x 50% 100%
	prints 2 100%
	sheet x 0.04 0.12
	refuses 'write 5 or 0.05' -w 'x>5%'
	sheet x 01/02/2026 01/15/2026
	prints 2 -w x=01/15/2026
	prints 2 01/15/2026
	refuses 'write 2026-01-02 or 2026-02-01' -w x=01/02/2026
	refuses 'write a period' -w 'x~*2026'
	prints '' -w 'x~2027-*'
	sheet x 5 5+
	prints 1 -w x=5
	sheet x TRUE FALSE
	prints 1 -w x=true
	prints 2 -w x!=True
}

check_orders() {
	sheet x 950 Unknown 2020
	prints '1 3 2' --sort x
	prints '3 1 2' --sort -x
	refuses Unknown --max x
	sheet x 10-19 100+ 5-9
	prints '3 1 2' --sort x
	prints 100+ --max x
	sheet x 10:15 8:30 closed
	prints '1 2 3' --sort -x
	prints 1 -w x!=closed -w 'x>9:00'
	sheet x '12 kg' '4 kg'
	prints '2 1' --sort x
	prints 1 -w 'x>=5 kg'
	refuses 'cannot decide' -w 'x>=5 g'
	sheet x '4 kg' '500 g'
	refuses 'text(x)' --sort x
	sheet x 1:05:00 59:30
	refuses 'text(x)' --sort x
	# The hour 12 comes before 9, and a sign reverses the order.
	for pair in '12 AM|9 AM' '12 pm|9 pm' '-12 C|-9 C'; do
		sheet x "${pair%|*}" "${pair#*|}"
		refuses 'text(x)' --sort x
	done
}

check_blanks() {
	records '{"s":"a","n":1}' '{"s":"","n":2}' '{"s":null,"n":4}' '{"n":8}' \
		'{"s":["a","b"],"n":16}' '{"s":[],"n":32}'
	prints 'a=2 b=1 =4' --count-by s
	prints 'a=2=17 b=1=16 =4=46' --count-by s --sum n
	prints '2 3 5' -w s!=a
	prints '2 3 5' -w 's!~a*'
	sheet x 1 N/A 3
	prints '1=1 3=1 =1' --count-by x
	refuses 'find where it is missing' -w x=N/A
	refuses 'find where it is missing' -w x=null
	prints 2 -w '!x'
}

check_mistakes() {
	sheet $'due\tpaid\ttotal\tcity\tShip Date' $'2026-03-01\t5\t5\tYork\t2026-03-02' \
		$'2026-04-01\t1\t7\tBath\t'
	refuses '30 days ago' -w 'due<soon'
	refuses 'write a' -w 'total>paid'
	refuses 'the value is a word' -w city=Hull -w 'total>much'
	refuses 'cannot compare two members' -w city=Hull -w 'total>paid'
	refuses 'leave out the quotes' -w "due>'30 days ago'"
	refuses 'leave out the quotes' -w 'due>"12/31/2026"'
	for formula in total%2=1 'total^2>4' 'city.lower()=york' 'lower(@key)=x'; do
		refuses 'no functions' -w "$formula"
	done
	refuses 'a condition is PATH' -w '!paid is null'
	refuses 'cannot compare two members' -w paid!=total
	refuses 'no functions' -w 'lower(city)=york'
	refuses 'no functions' -w 'total-paid>0'
	refuses 'a condition is PATH' -w 'note is null'
	refuses --or -w 'city~York|Bath'
	prints 2 -c 'York | Bath'
	prints '' '"York | Bath"'
	prints 2 -w '@key=o:2'
	prints 1 -w '@key~*1'
	prints 2 -w '!Ship Date'
	prints '1 2' -w '!Pay Date'
	refuses 'members include' --sum refund
	prints 0 --sum '"refund"'
	prints '=2' --count-by '"refund"'
	prints '1 2' --sort '"refund"'
	sheet $'start\tend' $'09:30\t10:45'
	refuses 'cannot compare two members' -w 'end<start'
}

# bats test_tags=quick
@test "the value of a condition is read as a cell is" {
	check_readings
}

@test "words sort last, and bands, times and units by their numbers" {
	check_orders
}

# bats test_tags=quick
@test "a row without a value is in the last group, and differs from a word" {
	check_blanks
}

@test "a question that cannot be evaluated is refused" {
	check_mistakes
}

@test "a server and both kinds of cluster give the same answers" {
	on_server
	check_readings
	check_orders
	check_blanks
	check_mistakes
	in_ceph && return
	for mode in raft masterless; do
		kv_teardown
		kv_setup --nodes 3 --mode $mode
		check_blanks
		check_mistakes
	done
}

# zone_at HOUR - a value of TZ in which it is that hour now, so that no day ends
# during the test.
zone_at() { echo "X$(($(date -u +%-H) - $1))"; }

check_calendar() {
	local -x TZ=$1

	records "{\"d\":\"$(date +%F)\"}" "{\"d\":\"$(date -d yesterday +%F)\"}" \
		"{\"d\":\"$(date -d tomorrow +%F)\"}" "{\"d\":\"$(date -d '30 days ago' +%F)\"}"
	prints 1 -w d=today
	prints 2 -w d=Yesterday
	prints 3 -w 'd>today'
	prints '1 3' -w 'd>=today' -w 'd<=tomorrow'
	prints 4 -w 'd<=30 days ago'
	prints '' -w 'd<30 days ago'
	records "{\"d\":\"$(date -u -d "@$(date -d 00:00 +%s)" +%FT%T)\"}" \
		"{\"d\":\"$(date -u -d "@$(($(date -d 00:00 +%s) - 1))" +%FT%T)\"}"
	prints 1 -w d=today
	prints 2 -w d=yesterday
	records "{\"d\":\"$(date -d '3 hours ago' -Is)\"}" "{\"d\":\"$(date -d '1 hour ago' -Is)\"}" \
		"{\"d\":\"$(date -d '1 hour' -Is)\"}"
	prints 2 -w 'd>2 hours ago' -w 'd<now'
	records '{"d":"today"}' '{"d":"soon"}' '{"d":"yesterday"}'
	prints 1 -w d=today
	prints '1 3' -w 'd>=today'
}

@test "today is the client's day, whatever the server's zone is" {
	TZ=UTC0 on_server
	# One of these is on another date than UTC.
	check_calendar "$(zone_at 12)"
	check_calendar "$(zone_at $(($(date -u +%-H) < 12 ? -12 : 36)))"
	# shellcheck disable=SC2154 # the helper sets it
	run -0 nc -N 127.0.0.1 "$port" <<<'{"op":"search_full_text","where":["d=today"],"calendar":"x"}'
	assert_output --partial 'no valid entry'
}

@test "weeks, months and years go back as often as they are counted" {
	for days in 10 40 100 400 800; do
		printf 'o:%s\t{"d":"%s"}\n' $days "$(date -d "$days days ago" +%F)"
	done | kv-set --bulk
	prints 10 -w 'd>2 weeks ago'
	prints '10 40' -w 'd>2 months ago'
	prints '400 800' -w 'd<1 year ago'
	prints 800 -w 'd<2 years ago'
}

@test "--type converts the members of JSON records, as a refusal advises" {
	input=$'{"id":1,"x":"1.200,50","d":"01/02/2026"}\n{"id":2,"x":"7,00","d":null}'
	kv-set --bulk --json --key id -p o: <<<"$input"
	refuses --type --sum x
	kv-set --bulk --json --key id -p o: --replace o: --type x=number --type d=dmy <<<"$input"
	prints 1207.5 --sum x
	prints 1 -w d=2026-02-01
	kv-set --bulk --json --key id -p o: --type x=text <<<'{"id":3,"x":1.10}'
	assert_equal "$(kv-get o:3)" '{"id":3,"x":"1.10"}'
	run ! kv-set --bulk --json --key id -p o: --type y=number <<<"$input"
	assert_output --partial "'y'"
}
