# near.bats - searching by the vectors that are stored with keys.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	[ -z "${KV_TEST_POOL:-}" ] || skip "Ceph mode has no vectors"
	echo '[5, 0]' >east
}

compass() { # [OPTION...]
	kv-set "$@" --bulk -j <<-END
		{"key":"a:west","value":"plum","vector":[-2,0]}
		{"key":"a:north","value":"apple","vector":[0,7]}
		{"key":"b:east","value":"pear","vector":[1,0]}
		{"key":"b:between","value":"fig","vector":[4,3]}
		{"key":"plain","value":"ripe green apple"}
	END
}

# finds KEYS OPTION... - in that order.
finds() {
	assert_equal "$(kv-search "${@:2}" | grep -o '[a-z]*:[a-z0-9]*\|plain' | xargs)" "$1"
}

ranks_the_compass() { # [OPTION...]
	finds 'b:east b:between a:north a:west' "$@" --near east
	finds 'a:north a:west' "$@" --near east --prefix a:
	finds 'b:east' "$@" --near east -n 1
	finds 'b:between a:north a:west' "$@" --like b:east
	finds 'a:north' "$@" --like plain
	finds 'a:north b:east' "$@" --near east --hybrid -n 2 apple
	finds 'plain' "$@" --near east --hybrid --prefix p apple
	run -65 kv-search "$@" --near - <<<'[1,2,3]'
	assert_output --partial "dimension: 3, but the store's vectors have 2"
}

# Enough keys for the codes to be used: p:N is N / 1000 radians from east.
circle() {
	awk 'BEGIN { for (i = 0; i < 3000; i++)
		printf "{\"key\":\"p:%d\",\"value\":\"\",\"vector\":[%.9f,%.9f]}\n",
			i, cos(i / 1000), sin(i / 1000) }' | kv-set --bulk -j
}

# bats test_tags=quick
@test "vectors are ranked by cosine without a server" {
	compass -d s
	ranks_the_compass -d s
	run -0 kv-search -d s --near east -j
	assert_equal "$(jq -sc 'map(.score)' <<<"$output")" '[1,0.8,0,-1]'
}

# bats test_tags=quick
@test "a server ranks vectors, also with --dims" {
	start_server
	compass
	ranks_the_compass
	restart_server --dims 64
	finds 'b:between a:north a:west' --like b:east
	finds 'a:north b:east' --near east --hybrid -n 2 apple
}

@test "every node of a Raft cluster ranks vectors" {
	start_cluster 3
	await_info n1 protocol "$protocol"
	await_info n2 protocol "$protocol"
	await_info n3 protocol "$protocol"
	compass -d n1
	for node in n1 n2 n3; do
		ranks_the_compass -d $node
	done
}

# bats test_tags=quick
@test "a masterless cluster ranks vectors" {
	start_cluster 3 --mode masterless
	await_info n1 protocol "$protocol"
	compass -d n1
	ranks_the_compass -d n2
}

@test "a store without vectors finds nothing, and may change its dimension" {
	kv-set -d s plain apple
	run -1 kv-search -d s --near east
	assert_output ''
	finds plain -d s --near east --hybrid apple
	echo '[1,2,3]' | kv-set -d s --vector - a:old 1
	run -65 kv-search -d s --near east
	kv-del -d s a:old
	run -1 kv-search -d s --near east
	kv-set -d s --vector east a:new 1
	finds a:new -d s --near east
}

@test "a user finds only the keys that they may read" {
	umask 077
	head -c 32 /dev/urandom | base64 >token
	echo "reader $(kv-serve --hash-token <token) r:p:29" >users
	start_server --users users
	circle
	export KV_TOKEN_FILE=token KV_ADDR=127.0.0.1:$port
	finds 'p:29 p:290 p:291' --near east -n 3
	finds 'p:290 p:291' --like p:29 -n 2
	run -77 kv-search --like p:1
}

# bats test_tags=quick
@test "a value that is not text is found by its vector" {
	printf '\377\376' | kv-set -d s --vector east a:binary -
	finds a:binary -d s --near east
}

@test "a search sees overwritten, deleted and expired vectors, also after reopening" {
	start_server
	circle
	finds 'p:0 p:1 p:2' --near east -n 3
	kv-set p:0 'no vector'
	kv-del p:1
	kv-set --touch --ttl 0.01 p:2
	kv-set --vector east p:2999 moved
	set_deadline
	until ! kv-get p:2; do check_deadline; done
	finds 'p:2999 p:3 p:4' --near east -n 3
	stop_server
	finds 'p:2999 p:3 p:4' -d "$store" --near east -n 3
	finds 'p:3 p:4' -d "$store" --like p:2999 -n 2
	start_server
	finds 'p:2999 p:3 p:4' --near east -n 3
}

@test "vectors are found after compaction has moved them" {
	local first

	start_server --history 0
	circle
	finds 'p:0 p:1 p:2' --near east -n 3
	first=$(grep -l p:2999 "$store"/*.log)
	kv-del --prefix p:1
	kv-del --prefix p:2
	set_deadline
	while [ -e "$first" ]; do
		check_deadline
		printf '%2000000s' '' | kv-set large -
	done
	finds 'p:0 p:3 p:4' --near east -n 3
	restart_server
	finds 'p:0 p:3 p:4' --near east -n 3
}

@test "--dims embeds the decoded words of JSON values" {
	start_server --dims 256
	kv-set a:json '{"x":"caf\u00e9"}'
	kv-set a:other 'tea'
	run -0 kv-search --similar -j -n 1 'x cafe'
	jq -en 'input | .key == "a:json" and .score > 0.99' <<<"$output"
}

@test "the index is rebuilt when the word vectors change" {
	printf '%s\n' 'cat 1 0' 'dog 0 1' 'pet 1 0.1' >words
	start_server --vectors words
	awk 'BEGIN { for (i = 0; i < 3000; i++) print "n" i "\tnothing" }' |
		kv-set --bulk
	kv-set a:cat cat
	kv-set a:dog dog
	finds a:cat --similar -n 1 pet
	stop_server
	compgen -G "$store/search.*"
	printf '%s\n' 'cat 0 1' 'dog 1 0' 'pet 1 0.1' >words
	start_server --vectors words
	finds a:dog --similar -n 1 pet
}
