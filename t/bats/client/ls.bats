# ls.bats - kv-ls, and the scans with sizes that it sends.
# shellcheck disable=SC2016 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

# A large folder whose values alternate in size, between small ones.
records() {
	printf 'a/x\t1\na/y:z\t22\nb\t333\nzz:1\t4444\n'
	seq 5000 | awk '{ printf "user:%d:bio\t%099d\nuser:%d:id\tx\n", $1, 0, $1 }'
}

check_top_level() {
	run -0 kv-ls
	assert_equal "$(cut -f 1,3 <<<"$output" | xargs)" '2 a/ 1 b 10000 user: 1 zz:'
	assert_line $'2\t3\ta/'
	assert_line --regexp $'^10000\t~[3-6][0-9]{5}\tuser:$'
	[ "$(kv-ls --exact user)" = $'10000\t500000\tuser:' ]
	[ "$(kv-ls user: | grep -c $'^2\t100\t')" = 5000 ]
}

# bats test_tags=quick
@test "it lists one level, counts exactly and marks estimates" {
	records | kv-set --bulk
	check_top_level
	[ "$(kv-ls a/)" = $'1\t1\ta/x\n1\t2\ta/y:' ]
	[ "$(kv-ls -s : a/ | cut -f 3 | xargs)" = 'a/x a/y:' ]
	run -1 kv-ls nothing
	assert_output ''
}

@test "it does the same through a server and both kinds of cluster" {
	unset KV_DIR
	start_server
	records | kv-set --bulk
	check_top_level
	for mode in raft masterless; do
		records | kv-cluster run --mode $mode -- sh -ec '
			kv-set --bulk
			for a in $(echo "$KV_ADDR" | tr , " "); do
				kv-ls -a "$a" --exact
			done' 3>&- >listed
		assert_equal "$(sort -u listed)" "$(kv-ls --exact | sort)"
	done
}

# Folders of many sizes, with plain keys between them.
mixed_records() {
	awk 'BEGIN { for (f = 1; f <= 150; f++) {
		printf "f%d\tplain\n", f
		for (k = 0; k <= f * f * 37 % 400; k++) printf "f%d/%d\tabc\n", f, k
	} }'
}

@test "servers add up folders to the same totals as a client" {
	mixed_records | kv-set --bulk
	kv-ls --exact >expected
	unset KV_DIR
	for mode in raft masterless; do
		mixed_records | kv-cluster run --mode $mode -- sh -ec '
			kv-set --bulk
			for a in $(echo "$KV_ADDR" | tr , " "); do
				kv-ls -a "$a"
			done' 3>&- >listed
		tr -d '~' <listed | diff - <(cat expected expected expected)
	done
}

# bats test_tags=quick
@test "a scan with separators returns folders, and pages can be pipelined" {
	unset KV_DIR
	start_server
	records | kv-set --bulk
	scan='{"op":"scan","sizes":true,"separators":":/","limit":200'
	next=$scan',"cursor":"next"}'
	seq -f $'c%g\t1' 500 | kv-set --bulk
	send_lines "$KV_ADDR" "$scan}" "$next" "$next" "$next" "$next" "$next" >replies
	assert_equal "$(jq -r '.items[]?.key' replies | grep -c ^c)" 500
	assert_equal "$(jq -sc '[.[].items[]? | select(.key[:1] != "c")] | group_by(.key) |
		map([.[0].key, .[0].type, (map(.keys) | add)])' replies)" \
		'[["a/","folder",2],["b","string",null],["user:","folder",10000],["zz:","folder",1]]'
	run -0 tail -n 1 replies
	assert_output --partial 'no scan of this connection has a next page'
	run -0 send_lines "$KV_ADDR" "$scan"',"reverse":true}' "$scan"',"cursor":"s1.0"}'
	refute_output --partial '"ok":true'
	run -0 send_lines "$KV_ADDR" "$scan}" '{"op":"scan","limit":-1}' "$next"
	assert_line -n 2 --partial 'no scan of this connection'
}

# bats test_tags=quick
@test "pages can be pipelined at every node of a cluster" {
	unset KV_DIR
	printf '{"op":"scan","from":"a","sizes":true,"separators":"-","limit":1%s}\n' \
		'' ',"cursor":"next","id":'{1,2} >scans
	for mode in raft masterless; do
		records | head -n 3 | kv-cluster run --mode $mode -- sh -ec '
			kv-set --bulk
			for a in $(echo "$KV_ADDR" | tr , " "); do
				nc -N "${a%:*}" "${a#*:}" <scans
			done' 3>&- >replies
		assert_equal "$(jq -r '.id, .items[].key' replies | xargs -n 6 | uniq)" \
			'null a/x 1 a/y:z 2 b'
	done
}

# bats test_tags=quick
@test "the sample covers the whole folder" {
	seq 10000 29999 |
		awk '{ printf "k:%d\t%0*d\n", $1, $1 < 20000 ? 1 : 199, 0 }' |
		kv-set --bulk
	bytes=$(kv-ls --json | jq 'select(.estimated).bytes')
	((bytes > 1900000 && bytes < 2100000))
	kv-del --prefix k:2 -f
	seq 15000 24999 | awk '{ printf "k:%dx\t%0199d\n", $1, 0 }' | kv-set --bulk
	seq 25000 29999 | sed 's/.*/k:&\t0/' | kv-set --bulk
	unset KV_DIR
	start_server
	bytes=$(kv-ls --json | jq 'select(.estimated).bytes')
	((bytes > 1700000 && bytes < 2300000))
}

@test "-l and --json show types, elements, TTLs and versions" {
	kv-set --ttl 1h brief abc
	echo '{"key":"h","type":"hash","value":{"f":"12","g":"3"}}' | kv-set -b -j
	seq 10000 12999 | jq -sc '{key: "set", type: "set", value: map(tostring)}' |
		kv-set -b -j
	run -0 kv-ls -l
	assert_line --regexp $'^string\t1\t3\t-\t3[0-9]{3}\t1\tbrief$'
	assert_line --regexp $'^hash\t1\t5\t2\t-\t[0-9]+\th$'
	assert_line --regexp $'^set\t1\t~15000\t3000\t-\t[0-9]+\tset$'
	[ "$(kv-ls --json h | jq -c '[.key, .type, .elements, .estimated]')" = \
		'["h","hash",2,false]' ]
}

@test "it sorts by size, and keeps only what the limit needs" {
	seq 500 | awk '{ printf "k%d\t%0*d\n", $1, $1 * 7 % 501, 0 }' | kv-set -b
	[ "$(kv-ls -S -n 3 | cut -f 2 | xargs)" = '500 499 498' ]
	kv-ls -S | cut -f 2 | cmp - <(seq 500 -1 1)
}

@test "names are escaped, raw with -0, and databases stay apart" {
	kv-set $'a\n\e[1m' 1
	kv-set --db 3 x:y 1
	[ "$(kv-ls --db 0)" = $'1\t1\ta\\n\\033[1m' ]
	kv-ls --db 0 -0 | cmp - <(printf '1\t1\ta\n\e[1m\0')
	[ "$(kv-ls --db 3)" = $'1\t1\tx:' ]
	[ "$(kv-ls | tail -n 1)" = $'1\t1\t\\377\\377kv:db03:' ]
}

@test "a damaged value is listed as such" {
	kv-set a 'the first value'
	kv-set b 2
	kv-set c 3
	kv-set d:1 'the second value'
	kv-set d:2 5
	unset KV_DIR
	start_server
	flip_text s 'the first value'
	run -65 kv-ls -l
	assert_line --regexp $'^damaged\t.*\ta$'
	assert_line --regexp $'^string\t.*\tc$'
	flip_text s 'the second value'
	run -65 kv-ls d
	assert_line $'2\t1\td:'
}

@test "a store that does not exist is an error, not an empty list" {
	run -69 kv-ls
	assert_output --partial "'s'"
}
