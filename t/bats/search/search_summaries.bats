#!/usr/bin/env bats
# kv-search's summaries, patterns and --columns '*'.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/stores
	in_directory
}

orders() {
	cat >orders.csv <<-'END'
		id,city,item,total,day,status
		1,York,oak table,120.15,2026-03-01,paid
		2,York,"pine, waxed",0.25,2026-03-09,open
		3,Zürich,Oak chair,,2026-04-02,paid
		4,,élan,80.55,2025-12-31,paid
	END
	kv-set --bulk -p order: orders.csv
}

check_summaries() {
	orders
	run -0 kv-search --max day --sum total --min item --avg total --min total
	assert_output $'2026-04-02\t200.95\tOak chair\t66.9833333333333\t0.25'
	run -0 kv-search --count-by 'status,year(day)' --avg total --max total --csv
	assert_output - <<-'END'
		status,year(day),count,avg(total),max(total)
		paid,2026,2,120.15,120.15
		open,2026,1,0.25,0.25
		paid,2025,1,80.55,80.55
	END
	run -0 kv-search --count-by 'month(day),day(day)' -w city=Zürich --sum total --min total -j
	assert_output '{"value":["2026-04","2026-04-02"],"count":1,"sum(total)":0,"min(total)":null}'
	run -0 kv-search --sum total --avg total -w city=Hull
	assert_output $'0\t'
	assert_equal "$(kv-search --count-by city,status --columns id 2>/dev/null || echo $?)" 2
	kv-search --csv --columns '*' | cmp - orders.csv
	assert_equal "$(kv-search -w 'item~[Oo]ak *' -w 'city!~Z?rich' --columns id)" 1
}

# bats test_tags=quick
@test "summaries, patterns and all columns in a directory" { check_summaries; }

# bats test_tags=quick
@test "summaries, patterns and all columns on a server" {
	on_server
	check_summaries
}

# bats test_tags=quick
@test "summaries, patterns and all columns in a Raft cluster" {
	on_raft
	check_summaries
}

# bats test_tags=quick
@test "summaries, patterns and all columns in a masterless cluster" {
	on_masterless
	check_summaries
}

# bats test_tags=quick
@test "both protocols return rows" {
	on_server
	orders
	run talk '{"op":"search_full_text","count_by":"city,status","summaries":"min(total)","where":["id=3"]}'
	assert_output '{"ok":true,"total":1,"results":[{"row":["Zürich","paid",1,null]}]}'
	run -0 redis-cli -p "$port" kv.search oak summaries 'max(total),min(day)'
	assert_output $'2\n120.15\n2026-03-01'
	run talk '{"op":"search_full_text","summaries":"median(total)"}'
	assert_output --partial '"ok":false'
}

# bats test_tags=quick
@test "a doubtful summary is refused" {
	orders
	kv-set odd '{"total":"1,200.00","day":"31/01/2026"}'
	for option in --avg=total --min=total --max=day --count-by='month(day)' \
		--min=totl --count-by=city,stauts --count-by='year(city)' \
		--where='year(day)=2026'; do
		run -65 --separate-stderr kv-search "$option"
		assert_output ''
	done
}

@test "a doubtful extreme is refused when another thread reads it" {
	seq 100000 | awk '{ printf "k%06d\t{\"n\":%s,\"pad\":\"%0150d\"}\n", $1,
		$1 == 99990 ? "\"1,200.00\"" : $1, 0 }' | kv-set --bulk
	run -65 kv-search --max n
	assert_output --partial k099990
}

@test "extremes are by value, and a date belongs to the day that it is written with" {
	printf '%s\t{"n":%s,"t":"%s"}\n' a 9 2026-03-31T23:30:00-05:00 \
		b '[10,-1e1]' 2026-04-01T01:00:00Z c '"N/A"' '' | kv-set --bulk
	run -0 kv-search --min n --max n --avg n
	assert_output $'-10\t10\t3'
	run -0 kv-search --min t --max t
	assert_output $'2026-04-01T01:00:00Z\t2026-03-31T23:30:00-05:00'
	run -0 kv-search --count-by 'month(t)' -w t
	assert_output $'2026-03\t1\n2026-04\t1'
}

@test "a pattern gives the same keys with an index, and beside words" {
	seq 3000 | awk '{ printf "k%d\t{\"s\":\"item %d\",\"n\":%d}\n", $1, $1, $1 }' | kv-set --bulk
	for round in 1 2 3 4; do
		assert_equal "$(kv-search -c -w 's~* 29?') $(kv-search -c -w 'n!~*[1-9]')" '10 300'
		[ "$round" != 3 ] || assert_equal "$(kv-search item -c -w 's~*99')" 30
	done
	run -2 kv-search -w "s~$(printf '%1025s' '' | tr ' ' x)"
}

@test "all columns cover every row's members" {
	printf '%s\t%s\n' a '{"x":1,"z":{"q":2}}' b '{"x":3,"y.y":"=4","z":5}' c text | kv-set --bulk
	run -0 kv-search --csv --columns '@key,*' -w x
	assert_output $'key,x,y.y,z\na,1,,"{""q"":2}"\nb,3,\'=4,5'
}

@test "--bom begins CSV, which loads again" {
	orders
	kv-search --csv --bom --columns '*' >out.csv
	cmp out.csv <(printf '\xef\xbb\xbf'; cat orders.csv)
	kv-set -d copy --bulk -p order: out.csv
	dump -d copy | cmp - <(dump)
	kv-get --csv --bom -p '' | cmp - <(printf '\xef\xbb\xbf'; kv-get --csv -p '')
	run -2 kv-search --bom --columns id
	run -2 kv-get --bom -p ''
}
