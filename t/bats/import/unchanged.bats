#!/usr/bin/env bats
# Loading a document again rewrites only what has changed.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/stores
	in_directory
}

changes() {
	kv-watch --once --state seen | awk -F '\t' '$2 != "at" { sub(/collection/, "set", $2); print $2, $3 }' | sort | xargs
}

# write FILE B - a file in which "a" is 1 and "b" is B.
write() {
	case $1 in
	*.env) printf 'a=0\nb=%s\na=1\n' "$2" ;;
	*.json) printf '{"a":"1","b":"%s"}\n' "$2" ;;
	*.csv) printf 'id,n\na,1\nb,%s\n' "$2" ;;
	*.jsonl) printf '{"key":"%s","type":"hash","value":{"y":"%s","x":""}}\n' a 1 b "$2" ;;
	*.txt) printf 'a\t1\nb\t%s\n' "$2" ;;
	*.dump)
		printf '{"key":"a","type":"set","value":["1"]}\n{"key":"b","value":"%s"}\n' "$2" |
			kv-set -d other --bulk --json
		kv-get -d other --dump
		;;
	esac >"$1"
}

# check_load FILE EVENTS OPTION... - EVENTS are those of loading the same file.
check_load() {
	kv-set p: none
	kv-del -p p:
	write "$1" 2
	kv-set --bulk -p p: "${@:3}" "$1"
	changes >/dev/null
	kv-set --bulk -p p: "${@:3}" "$1"
	assert_equal "$1: $(changes)" "$1: $2"
	write "$1" 3
	kv-set --bulk -p p: "${@:3}" "$1"
	assert_equal "$1: $(changes)" "$1: ${2:-set p:b}"
	kv-get p:a | grep 1
	kv-get p:b | grep 3
}

check_loads() {
	local both='set p:a set p:b'

	check_load f.env ''
	check_load f.json ''
	check_load f.json '' --flatten
	check_load f.csv '' --key id
	check_load f.csv '' --key id --chunk 1
	for file in f.txt f.jsonl; do
		check_load $file "$both"
	done
	for file in f.env f.txt f.jsonl f.dump; do
		check_load $file '' --replace p:
	done
	check_load f.json "$both" --ttl 1h
	check_load f.txt "$both" --ttl 1h --replace p:
}

@test "only changes are written in a directory" { check_loads; }

@test "only changes are written on a server" {
	on_server
	check_loads
}

@test "only changes are written in a Raft cluster" {
	on_raft
	check_loads
}

@test "of two replacements at once, one wins" {
	on_server
	seq 200 | sed 's/.*/c:&\tv/' >base
	for name in a b; do
		printf 'c:%s\t1\n' $name | cat base - >$name.txt
		kv-set -d $name --bulk $name.txt
		kv-get -d $name --dump >$name.dump
	done
	for format in txt dump; do
		for _ in {1..10}; do
			kv-set --bulk --replace c: base
			kv-set --bulk --replace c: a.$format 3>&- &
			kv-set --bulk --replace c: b.$format
			wait $!
			assert_equal "$(kv-get -c -p c:)" 201
		done
	done
}

@test "the protocol keeps the checked keys of a range only if they come last, in order" {
	keep() { send_lines "$KV_ADDR" '{"op":"bulk_set","replace":"p:","keep":true,"items":['"$1"']}'; }
	on_server
	printf 'p:%s\t1\n' a b c | kv-set --bulk
	a='{"key":"p:a","if":"present"}' c='{"key":"p:c","if":"present"}'
	for items in "$c,$a" "$a,[\"p:d\",\"1\"]"; do
		keep "$items" | grep 'in key order'
	done
	keep "[\"p:d\",\"1\"],$a,$c"
	assert_equal "$(kv-get -k -p p: | xargs)" 'p:a p:c p:d'
}

@test "the last record of a key wins, whatever the store has" {
	for stored in 1 2 3; do
		kv-set A $stored
		printf 'A=1\nB=x\nA=2\n' | kv-set --bulk --format env
		assert_equal "$(kv-get A)" 2
	done
}

@test "a large sheet and a large collection are compared too" {
	sheet() { echo id,n && seq 2000 | awk -v odd="$1" '{ print $1 "," ($1 == odd ? 0 : $1) }'; }
	list() { seq "$1" | jq -cs '{key: "l:1", type: "list", value: map(tostring)}, {key: "l:2", value: "v"}'; }
	sheet 0 | kv-set --bulk --format csv --key id -p r:
	list 2500 | kv-set --bulk --json
	kv-set r:other 1
	changes >/dev/null
	sheet 1500 | kv-set --bulk --format csv --key id -p r: --replace r:
	list 2500 | kv-set --bulk --json --replace l:
	assert_equal "$(changes)" 'del r:other set r:1500'
	list 2499 | kv-set --bulk --json --replace l:
	assert_equal "$(changes)" 'set l:1'
}

@test "a load with a condition is written whole" {
	printf '{"key":"p:%s","value":"1"}\n' a b | kv-set --bulk --json
	changes >/dev/null
	kv-set --bulk --json --replace p: <<-'END'
		{"key":"p:a","value":"1","if":"present"}
		{"key":"p:b","value":"1"}
	END
	assert_equal "$(changes)" 'set p:a set p:b'
}

@test "a fenced load without a change still needs its lock" {
	on_server
	write f.env 2
	kv-set --bulk f.env
	changes >/dev/null
	kv-lock l kv-set --bulk --fenced f.env
	assert_equal "$(changes)" ''
	KV_LOCK=l KV_LOCK_TOKEN=1 run -1 kv-set --bulk --fenced f.env
}
