#!/usr/bin/env bats
# kv-queue add --lines, and the backoff of workers.
# shellcheck disable=SC2016 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

values() { kv-get --prefix "$1" | cut -f2; }

# backs_off MS - the only lock has no holder, and lasts that long.
backs_off() {
	talk '{"op":"locks"}' | jq -r '.items[].value' | grep -x "	[0-9]*	$1"
}

# bats test_tags=quick
@test "lines become jobs in input order, between earlier and later ones" {
	start_server
	for last in '!first' name 9000000000000000; do
		kv-set "$last/q:$last" 0
		{
			seq 1 11 | kv-queue add --lines "$last/q:"
			kv-queue add "$last/q:" 12
			seq 13 14 | kv-queue add --lines "$last/q:"
			seq 15 16 | kv-queue add --lines "$last/q:"
		} >keys
		[ "$(values "$last/q:")" = "$(seq 0 16)" ]
		kv-get --prefix "$last/q:" | cut -f1 | sed 1d | cmp - keys
		[ "$(head -1 keys | wc -c)" = "$(tail -1 keys | wc -c)" ]
	done
}

# bats test_tags=quick
@test "only --escapes decodes lines" {
	start_server
	printf '%s\n' 'a\nb' '' $'c\\\\\xff' | kv-queue add --lines --escapes q:
	printf '%s\0' 'd\n' $'e\nf' | kv-queue add --lines -0 q:
	kv-queue work q: sh -c 'cat; printf "|"' >got
	printf 'a\nb|c\\\xff|d\\n|e\nf|' | cmp - got
}

# bats test_tags=quick
@test "bad, excessive or empty input adds nothing" {
	export KV_DIR=s
	kv-queue add --lines q: </dev/null
	run -65 kv-queue add --lines --escapes q: <<<$'good\nbad\\q'
	assert_output --partial 'line 2'
	run -65 kv-queue add --lines --delay 1 q: < <(seq 100001)
	run -2 kv-queue add --lines q: value
	run -2 kv-queue add -0 q: value
	run -1 kv-get --prefix q:
}

# bats test_tags=quick
@test "--delay and --ttl apply to every line" {
	seq 3 | kv-queue add -d s --lines --delay 1h --ttl 2h late:
	start_server
	[ "$(kv-queue list late: | grep -c delayed)" = 3 ]
	talk '{"op":"scan","prefix":"late:"}' | jq -en 'input | .items | all(.ttl > 3600)'
	seq 3 | kv-queue add --lines --delay 10ms soon:
	[ "$(kv-queue work soon: cat)" = 123 ]
}

@test "a repeated push of several values stores them once" {
	start_server
	request='{"op":"push","prefix":"q:","values":["a",{"value64":"Yg=="}],'
	request+='"client":"0123456789abcdef0123456789abcdef","number":1}'
	first=$(talk "$request")
	[ "$(talk "$request")" = "$first" ]
	for bad in '[]' '["a",1]' '"a"' '["a"],"value":"b"'; do
		talk '{"op":"push","prefix":"q:","values":'"$bad}" | jq -en 'input | .ok == false'
	done
	[ "$(values q:)" = $'a\nb' ]
}

@test "a push that is applied in steps returns its keys, through any node" {
	script='for node in $(echo "$KV_ADDR" | tr , " "); do
			seq 20000 | kv-queue add -t 60 -a "$node" --lines q:
		done >keys
		kv-get --prefix q: | cut -f1 | cmp - keys'
	kv-cluster run -- sh -ec "$script" 3>&-
	[ "$(wc -l <keys)" = 60000 ]
	start_server
	sh -ec "$script"
}

@test "a leader refuses more delayed jobs than it can time" {
	run -65 kv-cluster run -- sh -c \
		'seq 100001 | kv-queue add -t 60 --lines --delay 1 q:' 3>&-
	assert_output --partial 'at most 100000 at a time'
}

@test "large pushes that run at once keep all their jobs" {
	# shellcheck disable=SC2016
	run -0 --separate-stderr kv-cluster run -- sh -c '
		for n in 200001 5000 5000 1; do
			seq "$n" | kv-queue add -t 120 --lines q: >/dev/null &
		done
		wait
		kv-get --count --prefix q:' 3>&-
	assert_output 210002
}

@test "--backoff doubles up to its maximum" {
	start_server
	kv-queue add q: x
	run -1 kv-queue work --backoff 10ms,30ms --tries 4 --dead dead: q: false
	[ "$(grep -o 'in .* s$' <<<"$output" | xargs)" = 'in 0.01 s in 0.02 s in 0.03 s' ]
	for bad in '' x '1,' 2,1 400d; do
		run -2 kv-queue work --backoff "$bad" q: true
	done
}

@test "--backoff applies to a worker that is killed" {
	start_server
	kv-queue add q: x
	run -137 kv-queue work --backoff 1h q: sh -c \
		'kill -KILL $PPID; exec tail -f /dev/null'
	eventually backs_off 3600000
}

@test "the holder's backoff applies when its lease expires" {
	start_server
	kv-queue add q: x
	talk '{"op":"take","prefix":"q:","value":"me;backoff=700000,900000","ttl":0.01}'
	eventually backs_off 700000
}
