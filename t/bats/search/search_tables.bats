# search_tables.bats - kv-search's columns, CSV and sums, and whole sheets
# compared with SQLite.

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/search_helper
}

sheets() {
	python3 -B "$tests/search_tables.py" "$@"
}

@test "columns print any member on one line" {
	kv-set -d s k $'{"s":"a\\tb\\u00e9","n":1.50,"z":null,"a,b":{"c.d":true},
		"l":[{"x":1}, {"x":"y z"}],"nul":"\\u0000"}'
	run -0 kv-search -d s --columns '@key, s,n,z' --columns '"a,b"."c.d",l,l.x'
	assert_output $'k\ta\\tbé\t1.50\t\ttrue\t[{"x":1},{"x":"y z"}]\t[1,"y z"]'
	run -0 kv-search -d s --columns @key,n,z,l.x --json
	assert_output '{"key":"k","n":1.50,"z":null,"l.x":[1,"y z"]}'
	assert_equal "$(kv-search -d s -0 --columns s,z,n | tr '\0' '|')" $'a\tbé||1.50|'
	run -65 kv-search -d s -0 --columns n,nul
	refute_output --partial 1.50
}

# bats test_tags=full
@test "beyond the reply limit, rows in key order stream, and sorted ones fail with advice that works" {
	seq 100 | awk '{ printf "%03d\t{\"n\":%d", $1, $1
		for (i = 0; i < 1000; i++) printf "%100s", ""
		print "}" }' | kv-set -d s --bulk
	start_server --max-memory 64M
	run -0 kv-search --columns n
	assert_output "$(seq 100)"
	run -0 kv-search --columns n -w 'n>3' --offset 2 -n 90
	assert_output "$(seq 6 95)"
	for condition in n!=null n!=none 'n>0.500'; do
		run -0 kv-search --columns n -w "$condition"
		assert_output "$(seq 100)"
	done
	run -65 kv-search --columns n -w 'n!~1|2'
	assert_output --partial 'a bar'
	run -65 kv-search --columns nn
	assert_output --partial "no value has the member 'nn'"
	kv-set 101 '{"n":"many"}'
	run -65 kv-search --columns n -w 'n>3'
	assert_output --partial "cannot decide 'n>3'"
	kv-del 101
	run -65 kv-search --columns n --sort n
	assert_output --partial 'page with --limit and --offset'
	run -65 kv-search --values --sort n
	refute_output --partial -- --columns
	run -65 kv-search --values --columns n --sort n
	refute_output --partial -- --columns
	run -0 kv-search --columns n --sort n --limit 50 --offset 50
	assert_output "$(seq 51 100)"
}

# bats test_tags=full
@test "rows beyond the reply limit never come from outside the server's --search" {
	seq 200 | awk '{ printf "%s:%03d\t{\"n\":%d", $1 <= 100 ? "a" : "b", $1, $1
		for (i = 0; i < 1000; i++) printf "%100s", ""
		print "}" }' | kv-set -d s --bulk
	start_server --max-memory 64M --search a:
	run -65 kv-search --columns n
	assert_output --partial 'with --where or --prefix'
	run -0 kv-search --columns n -p a:
	assert_output "$(seq 100)"
}

@test "CSV keeps tabs and newlines, and escapes other control characters" {
	kv-set -d s control $'a\tb\nc\ed'
	run -0 kv-get -d s --csv -p control
	assert_output $'key,value\ncontrol,"a\tb\nc\\033d"'
}

@test "CSV has a header, and no formula unless it is exact" {
	kv-set -d s @k '{"=a":"=1+1","n":-1e2,"t":"x,\"y\""}'
	run -0 kv-search -d s --columns =a,n,t --csv
	assert_output $'\'=a,n,t\n\'=1+1,-1e2,"x,""y"""'
	run -0 kv-search -d s --columns =a --csv --exact
	assert_output $'=a\n=1+1'
	run -0 kv-search -d s --csv x
	assert_output $'key\n\'@k'
	run -0 kv-search -d s --count-by =a --sum n --csv
	assert_output $'\'=a,count,sum\n\'=1+1,1,-100'
	run -1 kv-search -d s -w n=0 --columns n,t --csv
	assert_output n,t
}

@test "options that make no table are refused" {
	kv-set -d s k '{"a":1}'
	for options in '--or a' '--then a' '--columns a,' '--columns a --sum a' \
		'--columns a -c' '--sum a -c' '--sum a --sort a' '--csv -j a'; do
		read -ra words <<<"$options"
		run -2 kv-search -d s "${words[@]}"
	done
}

@test "a sheet in a directory answers as SQLite does" {
	sheets 1 1 -d s
}

# bats test_tags=full
@test "sheets on a server answer as SQLite does" {
	start_server
	sheets 2 10
}

# bats test_tags=full
@test "sheets on every node of a cluster answer as SQLite does" {
	in_ceph && skip 'these are clusters without Ceph'
	for mode in raft masterless; do
		mkdir "$BATS_TEST_TMPDIR/$mode"
		cd "$BATS_TEST_TMPDIR/$mode"
		start_cluster 3 --mode "$mode"
		for n in 1 2 3; do
			sheets "${n}0" "${n}1" -a "127.0.0.1:${ports[n$n]}"
		done
		kill "${pids[@]}"
	done
}
