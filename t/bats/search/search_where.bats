# search_where.bats - filters, sorting and counting: kv-search and both
# protocols, without a server, with one, and in clusters.
# bats file_tags=threads

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/search_helper
}

# orders OPTION... - stores four of them.
orders() {
	printf 'order:{x}%s\t{"city":"%s","total":%s,"status":"%s","note":"%s"}\n' \
		1 York 120 paid 'printer jam' \
		2 'New York' 300 paid 'late' \
		3 York 99.5 open 'printer broken' \
		4 Leeds -5 paid 'refund' | kv-set "$@" --bulk
}

# The numbers of the orders, in one line.
found() {
	kv-search "$@" | cut -c 10 | paste -sd ' '
}

check_answers() {
	assert_equal "$(found "$@" --where city=York --where 'total>100')" 1
	assert_equal "$(found "$@" -w status=open printer)" 3
	assert_equal "$(found "$@" -p order: -w status=paid --sort -total -n 2)" '2 1'
	assert_equal "$(found "$@" --sort total --offset 1 printer)" 1
	assert_equal "$(found "$@" --similar -w 'total<100' printer jam)" 3
	assert_equal "$(kv-search "$@" -c -w 'total<0')" 1
	assert_equal "$(kv-search "$@" --count-by status)" $'paid\t3\nopen\t1'
	assert_equal "$(kv-search "$@" --count-by total -j -w city=York -n 1)" \
		'{"value":99.5,"count":1}'
	run -1 kv-search "$@" -w city=york
}

@test "kv-search filters, sorts and counts without a server" {
	orders -d s
	check_answers -d s
}

@test "a server does so in both protocols, and sees each write" {
	start_server
	orders
	check_answers
	check_answers --stale-ok
	run -0 nc -N 127.0.0.1 "$port" <<'END'
{"op":"search_full_text","where":["total>200"]}
{"op":"set","key":"order:{x}2","value":"{\"status\":null}"}
{"op":"search_full_text","where":["!city"],"count_by":"status"}
{"op":"search_full_text","where":[7]}
END
	assert_line -n 0 '{"ok":true,"total":1,"results":[{"key":"order:{x}2","score":0}]}'
	assert_line -n 2 '{"ok":true,"total":1,"results":[{"value":"","count":1}]}'
	assert_line -n 3 --partial 'where[0]: a condition must be a string'
	run -0 redis-cli -p "$port" kv.search '*' where city=York sortby total
	assert_output $'order:{x}3\norder:{x}1'
	run -0 redis-cli -p "$port" kv.search printer countby city
	assert_output $'York\n2'
	run -0 redis-cli -p "$port" kv.similar printer where status=open
	assert_output 'order:{x}3'
}

@test "the first filter may be in a transaction" {
	in_ceph && skip 'a front end does not search in a transaction'
	start_server
	orders
	kv-search printer
	run -0 redis-cli -p "$port" <<<$'multi\nkv.search * where total>0 total\nexec'
	assert_line -n 2 3
}

# bats test_tags=full
@test "every node of a cluster filters" {
	in_ceph && skip 'these are clusters without Ceph'
	for mode in raft masterless; do
		mkdir "$BATS_TEST_TMPDIR/$mode"
		cd "$BATS_TEST_TMPDIR/$mode"
		start_cluster 3 --mode "$mode"
		orders -a "127.0.0.1:${ports[n1]}"
		for node in n1 n2 n3; do
			check_answers -a "127.0.0.1:${ports[$node]}"
		done
		kill "${pids[@]}"
	done
}

@test "mistakes are explained" {
	orders -d s
	run -2 kv-search -d s --field total -5
	assert_output --partial 'use --where'
	run -2 kv-search -d s -w 'total=>5'
	assert_output --partial "invalid condition 'total=>5'"
	run -2 kv-search -d s -w $'city=\xff'
	run -2 kv-search -d s --sort total --similar printer
	run -2 kv-search -d s --sort total --count-by city
	run -2 kv-search -d s --count-by ''
	mapfile -t many < <(seq -f '--where=n>%g' 33)
	run -65 kv-search -d s "${many[@]}"
}

@test "a terminal is told why nothing matched" {
	orders -d s
	run -1 script -qec 'kv-search -d s -w "total>0" -w city=Hull' /dev/null
	assert_output --partial "no value meets 'city=Hull'; the most frequent there is \"York\""
	run -0 script -qec 'kv-search -d s "total>120"' /dev/null
	assert_output --partial 'to compare, use --where'
	run -2 script -qec 'kv-search -d s --field total ">120"' /dev/null
	assert_output --partial 'to compare, use --where'
	run -1 kv-search -d s -w city=Hull
	assert_output ''
}

@test "numbers with huge exponents stay distinct, and are printed as written" {
	numbers=(-2e77777777777777777777 1e-99999999999999999999 5
		1e88888888888888888888 1e99999999999999999999)
	for i in "${!numbers[@]}"; do
		printf 'k%d\t{"n":%s}\n' "$i" "${numbers[i]}"
	done | kv-set -d s --bulk
	assert_equal "$(kv-search -d s --count-by n | tr '\t' '\n' | grep -vx 1 | xargs)" "${numbers[*]}"
	assert_equal "$(kv-search -d s -w "n=${numbers[3]}")" k3
}

@test "values with a long common prefix sort in both directions" {
	for n in 20 300; do
		seq $n | awk '{ printf "%d\tday 2026-01-01T00:%s%03d\n", $1,
			$1 % 2 ? "" : "00:00.", $1 * 37 % 307 }' >days
		sed 's/\t\(.*\)/\t{"day":"\1"}/' days | kv-set -d "s$n" --bulk
		kv-search -d "s$n" -w day --sort day -n $n | cmp - <(sort -k 2 days | cut -f 1)
		kv-search -d "s$n" -w day --sort -day -n $n | cmp - <(sort -rk 2 days | cut -f 1)
	done
}

@test "CSV compares and sorts" {
	printf 'id,age\n007,36\nb,9.50\nc,100\nd,\ne,1 \n' >people.csv
	kv-set -d s --bulk --key id people.csv
	assert_equal "$(kv-get -d s 007)" '{"id":"007","age":36}'
	assert_equal "$(kv-search -d s -w 'age>0' --sort age | xargs)" 'e b 007 c'
}
