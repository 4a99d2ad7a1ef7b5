# search.bats - finding values by what is in them: kv-search, with a server and
# without, and the same in both protocols.
# bats file_tags=full,threads

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/search_helper
}

# The classic example, in the store s.
three_documents() {
	printf '%s\t%s\n' doc1 'python programming language' \
		doc2 'java programming tutorial' \
		doc3 'machine learning with python' | kv-set "$@" --bulk
}

# found [OPTION...] WORD... - the keys in one line, in the order of kv-search.
found() {
	kv-search "$@" | paste -sd ' '
}

# The same for equal scores. Those come in the order of the writes, which hash
# tags do not share in Ceph.
found_tied() {
	if in_ceph; then kv-search "$@" | sort | paste -sd ' '; else found "$@"; fi
}

# redis WORD... - redis-cli over TCP.
redis() {
	redis-cli -p "$port" "$@"
}

# ---- kv-search ----

# bats test_tags=quick
@test "all words must be there, the best comes first" {
	three_documents -d s
	run -0 kv-search -d s python programming
	assert_output doc1
	[ "$(found -d s python)" = 'doc1 doc3' ]
	[ "$(found -d s 'python programming')" = doc1 ]
}

# bats test_tags=quick
@test "what nothing has exits 1 and prints nothing" {
	three_documents -d s
	run -1 kv-search -d s cobol
	assert_output ''
	run -1 kv-search -d s python cobol
	assert_output ''
}

# bats test_tags=quick
@test "--any is content with one word" {
	three_documents -d s
	[ "$(found -d s --any python programming)" = 'doc1 doc2 doc3' ]
}

# bats test_tags=quick
@test "a query has OR, NOT, phrases, beginnings and brackets" {
	three_documents -d s
	[ "$(found -d s java OR learning)" = 'doc2 doc3' ]
	[ "$(found -d s python NOT machine)" = doc1 ]
	[ "$(found -d s 'python -machine')" = doc1 ]
	[ "$(found -d s '"machine learning"')" = doc3 ]
	run -1 kv-search -d s '"learning machine"'
	[ "$(found_tied -d s 'prog*')" = 'doc1 doc2' ]
	[ "$(found -d s '(java OR machine) (tutorial OR learning)')" = 'doc2 doc3' ]
	[ "$(found -d s -- -python)" = doc2 ]
}

# bats test_tags=quick
@test "capitals and accents make no difference" {
	kv-set -d s k 'Das Café in Łódź'
	[ "$(found -d s cafe)" = k ]
	[ "$(found -d s CAFÉ)" = k ]
}

# bats test_tags=quick
@test "--fuzzy forgives a typo, which a terminal is told of" {
	three_documents -d s
	run -1 kv-search -d s pyhton
	assert_output ''
	[ "$(found -d s --fuzzy pyhton)" = 'doc1 doc3' ]
	run -1 script -qec 'kv-search -d s pyhton' /dev/null
	assert_output --partial '--fuzzy finds 2; the best is doc1: '
	run -1 script -qec 'kv-search -d s cobol' /dev/null
	refute_output --partial kv-search:
}

# bats test_tags=quick
@test "--limit and --offset choose a page, --count counts all" {
	seq 100 | sed 's/.*/k&\tword/' | kv-set -d s --bulk
	[ "$(kv-search -d s word | wc -l)" -eq 100 ]
	[ "$(kv-search -d s -n 30 word | wc -l)" -eq 30 ]
	kv-search -d s word >all
	kv-search -d s -n 10 --offset 95 word | cmp - <(tail -n 5 all)
	run -1 kv-search -d s --offset 100 word
	run -0 kv-search -d s -c word
	assert_output 100
	run -0 kv-search -d s --count nothing
	assert_output 0
}

# bats test_tags=quick
@test "--prefix looks at some keys only" {
	printf '%s\t%s\n' a:1 word b:1 word b:2 word | kv-set -d s --bulk
	[ "$(found_tied -d s -p b: word)" = 'b:1 b:2' ]
	[ "$(kv-search -d s -p a: -c word)" = 1 ]
	run -1 kv-search -d s --prefix c: word
}

@test "--scores, --values and --snippet are further columns" {
	printf 'one\ttab and word' | kv-set -d s k -
	run -0 kv-search -d s --values word
	assert_output $'k\tone\\ttab and word'
	run -0 kv-search -d s --snippet word
	assert_output $'k\tone tab and [word]'
	kv-search -d s -sv --snippet word >line
	[ "$(awk -F'\t' '{ print NF }' line)" -eq 4 ]
	[[ $(cut -f 2 line) =~ ^[0-9]+(\.[0-9]+)?(e-[0-9]+)?$ ]]
}

@test "on a terminal the words of a snippet are bold" {
	kv-set -d s k $'one word\033[31m red'
	run -0 script -qec 'stty -opost; kv-search -d s --snippet word' /dev/null
	assert_output --partial $'one \033[1mword\033[m'
	refute_output --partial $'\033[31m'
}

@test "--json prints an object a line" {
	three_documents -d s
	kv-search -d s --json --values --snippet python >lines
	[ "$(wc -l <lines)" -eq 2 ]
	jq -se '.[0].key == "doc1" and (.[0].score | type) == "number" and
		.[1].value == "machine learning with python" and
		.[1].snippet == "machine learning with [python]"' lines
}

@test "-0 goes into xargs, whatever the keys are" {
	kv-set -d s $'a "key"\nof two lines' 'python one'
	kv-set -d s -- '-dash' 'python two'
	kv-search -d s -0 python | xargs -0 kv-get -d s -j -- | jq -r .value |
		sort >values
	printf '%s\n' 'python one' 'python two' | cmp - values
}

@test "a query comes from standard input, also a long one" {
	three_documents -d s
	run -0 kv-search -d s - <<<'python programming'
	assert_output doc1
	{
		echo 'java OR ('
		seq 1000
		echo ')'
	} >long
	run -0 kv-search -d s - <long
	assert_output doc2
	run -65 kv-search -d s - <<<"$(seq 20000)"
	assert_output --partial 'too many words in the query: the limit is 1024'
	run -65 kv-search -d s --fuzzy - <<<"$(seq 65)"
	assert_output --partial 'fuzzy words in the query: the limit is 32'
	run -65 kv-search -d s "$(seq -f '%g*' 65)"
	head -c 1048577 /dev/zero | tr '\0' x >huge
	run -65 kv-search -d s - <huge
	assert_output --partial 1048576
}

@test "what makes no sense together is a usage error" {
	run -2 kv-search -d s
	assert_output --partial 'missing QUERY'
	run -2 kv-search -d s --similar --hybrid word
	run -2 kv-search -d s --like k word
	run -2 kv-search -d s --similar --count word
	run -2 kv-search -d s --limit 0 word
	run -2 kv-search -d s --limit many word
	in_ceph || [ ! -e s ]
}

@test "no punctuation is an error, and none finds anything" {
	three_documents -d s
	for query in '' ' ' '"' '(' ')' '((((' '*' '-' 'NOT' 'OR' '"""' "\\" '%s%n' \
		$'\t' '🙂' $'\377\376'; do
		run -1 kv-search -d s -- "$query" </dev/null
		assert_output ''
	done
	[ "$(found -d s '"machine learning')" = doc3 ]
	[ "$(found -d s '((python) programming')" = doc1 ]
	[ "$(found -d s $'python\377programming')" = doc1 ]
}

# ---- likeness ----

@test "--similar prints the values most like a text" {
	three_documents -d s
	kv-search -d s --similar -n 2 coding in python >hits
	[ "$(cut -f 1 hits | paste -sd ' ')" = 'doc1 doc3' ]
	[ "$(awk -F'\t' '$2 > 0 && $2 <= 1' hits | wc -l)" -eq 2 ]
	[ "$(kv-search -d s --similar x | wc -l)" -le 10 ]
	[ "$(kv-search -d s --similar --snippet -n 1 coding in python | cut -f 1,3)" = \
		$'doc1\t[python] programming language' ]
}

@test "--like compares the value of a key, and leaves the key out" {
	three_documents -d s
	kv-set -d s doc4 'python programming languages'
	[ "$(kv-search -d s --like doc1 -n 1 | cut -f 1)" = doc4 ]
	[ "$(kv-search -d s --like doc1 --snippet -n 1 | cut -f 3)" = \
		'[python] [programming] languages' ]
	run -1 kv-search -d s --like nobody
	assert_output ''
	run -2 kv-search -d s --like ''
}

@test "--hybrid puts first what both rankings have" {
	three_documents -d s
	[ "$(kv-search -d s --hybrid python programming | head -n 1 | cut -f 1)" = doc1 ]
	[ "$(kv-search -d s --hybrid --snippet python | head -n 1 | cut -f 3)" = \
		'[python] programming language' ]
}

# ---- with a server ----

@test "a server answers as the store itself does" {
	three_documents -d s
	start_server
	[ "$(found -d s python programming)" = doc1 ]
	[ "$(found python)" = 'doc1 doc3' ]
	[ "$(found --any python programming)" = 'doc1 doc2 doc3' ]
	kv-search --json --values --snippet python >served
	stop_server
	kv-search -d s --json --values --snippet python | cmp - served
}

@test "a search sees what was written, changed, deleted or has expired" {
	start_server
	three_documents
	[ "$(found python)" = 'doc1 doc3' ]
	kv-set doc1 'something else'
	[ "$(found python)" = doc3 ]
	[ "$(found else)" = doc1 ]
	kv-del doc3
	run -1 kv-search python
	kv-set --ttl 0.05 doc5 'python for a moment'
	set_deadline
	until run kv-search python && [ "$status" -eq 1 ]; do check_deadline; done
	restart_server
	[ "$(found programming)" = doc2 ]
}

@test "JSON: search_full_text and search_embedding" {
	start_server
	three_documents
	talk '{"op":"search_full_text","query":"python programming","limit":10}' \
		'{"op":"search_full_text","query":"python","limit":1}' \
		'{"op":"search_full_text","query":"python","limit":0}' \
		'{"op":"search_embedding","query":"coding in python","top_k":2}' >answers
	jq -se '.[0].ok and .[0].total == 1 and
		[.[0].results[].key] == ["doc1"] and .[0].results[0].score > 0' answers
	jq -se '.[1].total == 2 and (.[1].results | length) == 1' answers
	jq -se '.[2] == {"ok": true, "total": 2, "results": []}' answers
	jq -se '[.[3].results[].key] == ["doc1", "doc3"]' answers
}

@test "JSON: what a search does not take is refused" {
	start_server
	three_documents
	for line in '{"op":"search_full_text"}' \
		'{"op":"search_full_text","query":1}' \
		'{"op":"search_full_text","query":"a","limit":-1}' \
		'{"op":"search_full_text","query":"a","limit":1e300}' \
		'{"op":"search_full_text","query":"a","top_k":1}' \
		'{"op":"search_full_text","query":"\ud800"}' \
		'{"op":"search_embedding"}' \
		'{"op":"search_embedding","query":"a","key":"doc1"}' \
		'{"op":"search_embedding","key":"doc1","hybrid":true}'; do
		assert_equal "$line $(talk "$line" | jq -r .error)" "$line BADREQUEST"
	done
	talk '{"op":"search_embedding","query":"python","top_k":0}' \
		'{"op":"search_embedding","query":"python","top_k":1000000}' >answers
	jq -se '.[0].results == [] and (.[1].results | length) == 2' answers
	[ "$(found python programming)" = doc1 ]
}

@test "RESP: KV.SEARCH and KV.SIMILAR" {
	start_server
	three_documents
	[ "$(redis kv.search 'python programming')" = doc1 ]
	[ "$(redis kv.search python | paste -sd ' ')" = 'doc1 doc3' ]
	[ "$(redis kv.search 'python programming' any | wc -l)" -eq 3 ]
	[ "$(redis kv.search python limit 1 10)" = doc3 ]
	[ "$(redis kv.search python total)" = 2 ]
	[ "$(redis kv.search machine withvalues withsnippets | paste -sd '|')" = \
		'doc3|machine learning with python|[machine] learning with python' ]
	[ "$(redis kv.similar 'coding in python' limit 0 2 | paste -sd ' ')" = 'doc1 doc3' ]
	[ "$(redis kv.similar doc1 key limit 0 1)" = doc3 ] ||
		[ "$(redis kv.similar doc1 key limit 0 1)" = doc2 ]
	[ "$(redis kv.similar 'python language' withsnippets limit 0 1 | tail -n 1)" = \
		'[python] programming [language]' ]
	redis kv.similar nobody key | grep -q 'ERR no such key'
	redis kv.search | grep -q 'ERR wrong number'
	redis kv.search a limit 1 | grep -q 'ERR syntax error'
	redis kv.search a limit -1 2 | grep -q 'ERR LIMIT'
}

@test "RESP: a search inside MULTI" {
	start_server
	three_documents
	printf 'multi\nkv.search python total\nget doc1\nexec\n' | redis |
		tail -n 2 | paste -sd '|' >answer
	[ "$(cat answer)" = '2|python programming language' ]
}

@test "--search none keeps no index, and says so" {
	start_server --search none
	three_documents
	run -2 kv-search python
	assert_output --partial '--search all'
	[ "$(server_info search_values)" = null ]
}

@test "--search PREFIX indexes the keys that begin so" {
	start_server --search doc --search text: --dims 16
	kv-set doc1 word
	kv-set text:1 word
	kv-set other word
	[ "$(found_tied word)" = 'doc1 text:1' ]
	[ "$(server_info search_values)" = 2 ]
	stop_server
	run -2 kv-serve -d s --search ''
	run -2 kv-serve -d s --search none --search all
	run -2 kv-serve -d s --dims 15
}

@test "--stem finds other forms of a word, also when it is not given again" {
	start_server --stem english
	kv-set a 'She was programming computers'
	kv-set b 'an epigram'
	[ "$(found 'program computer')" = a ]
	[ "$(found '"computing programs"')" = '' ]
	[ "$(found '"program computers"')" = a ]
	[ "$(kv-search --snippet 'programs' | cut -f 2)" = 'She was [programming] computers' ]
	stop_server
	in_ceph || [ "$(kv-search -d s programs)" = a ]
	start_server
	[ "$(found programs)" = a ]
	stop_server
	start_server --stem none
	[ "$(found programs)" = '' ]
	[ "$(found programming)" = a ]
	stop_server
	in_ceph || [ "$(kv-search -d s programs)" = '' ]
	run -2 kv-serve -d s --stem klingon
	assert_output --partial 'english'
}

@test "--vectors knows that other words can mean the same" {
	local rest
	rest=$(printf ' 0%.0s' {1..14})
	printf '%s\n' "car 1 0$rest" "automobile 0.9 0.1$rest" "sofa 0 1$rest" >words
	start_server --vectors words
	kv-set a 'automobile'
	kv-set b 'sofa'
	kv-set c 'carnival'
	[ "$(kv-search --similar -n 1 car | cut -f 1)" = a ]
	stop_server
	sed -i '2s/0.9/x/' words
	run -65 kv-serve -d s --vectors words
	assert_output --partial 'line 2'
	run ! kv-serve -d s --vectors nowhere
	assert_output --partial nowhere
	run -2 kv-serve -d s --vectors words --dims 16
}

@test "values that are not text are left out and counted" {
	start_server
	printf 'word \377\1' | kv-set raw -
	kv-set text word
	[ "$(found word)" = text ]
	[ "$(server_info search_left_out)" = 1 ]
}

@test "a search in the middle of a load is answered" {
	start_server
	numbers 300000 | kv-set --bulk --chunk 1000 3>&- &
	load=$!
	set_deadline
	until [ "$(kv-search -c value)" -gt 0 ]; do check_deadline; done
	run -0 kv-search -n 1 value
	reap "$load"
	[ "$(kv-search -c value)" -eq 300000 ]
}

# Reading takes 100 times as long as what the others ask for.
@test "a first search that has to read much keeps nobody else waiting" {
	start_server --search none
	numbers 700000 | kv-set --bulk --chunk 1000
	stop_server
	start_server
	kv-search --timeout 100 -c value >found 3>&- &
	search=$!
	# A search need not see a concurrent write, so this one must not match.
	kv-set new latecomer
	[ "$(kv-get key7)" = 'value 7' ]
	[ ! -s found ]
	reap "$search"
	assert_equal "$(cat found)" 700000
	assert_equal "$(found latecomer)" new
}

# ---- clusters ----

@test "every node of a cluster finds what any of them was given" {
	load ../support/cluster
	start_cluster 3
	for i in 1 2 3; do
		kv-set -a "127.0.0.1:${ports[n$i]}" "doc$i" "python number $i"
		for j in 1 2 3; do
			[ "$(kv-search -a "127.0.0.1:${ports[n$j]}" -c python)" -eq "$i" ]
		done
	done
	[ "$(redis-cli -p "${ports[n2]}" kv.search number total)" = 3 ]
}

@test "a node of a cluster answers from its own index, as soon as it knows enough" {
	load ../support/cluster
	plan_cluster 3
	start_node n1 --search none --election-timeout 2000
	start_node n2 --election-timeout 2000
	start_node n3 --election-timeout 2000
	await_cluster
	if [ "$(leader_of n2)" != n1 ]; then
		ask n1 '{"op":"cluster_transfer","node":"n1"}'
	fi
	for i in $(seq 20); do
		kv-set -a "127.0.0.1:${ports[n2]}" "k$i" word
		[ "$(kv-search -a "127.0.0.1:${ports[n3]}" -c word)" -eq "$i" ]
		[ "$(redis n2 kv.search word total)" -eq "$i" ]
	done
	run -2 kv-search -a "127.0.0.1:${ports[n1]}" word
	assert_output --partial '--search all'
	[ "$(kv-search --stale-ok -a "127.0.0.1:${ports[n3]}" -c word)" -eq 20 ]
}
