#!/usr/bin/env bats
# kv-cache: a command's output, stored under a key.
# shellcheck disable=SC2016 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
	mkfifo go held
}

# bats test_tags=quick
@test "the bytes are exact, from the command and from the cache" {
	: >empty
	printf 'a\n\n' >newlines
	printf 'a\0\xff\\n' >binary
	head -c 3000000 /dev/urandom >large
	for file in empty newlines binary large; do
		kv-cache "$file" cat "$file" | cmp - "$file"
		kv-cache "$file" false >out
		cmp out "$file"
	done
}

# bats test_tags=quick
@test "a hit needs no server" {
	kv-set k value
	run -0 kv-cache k false
	assert_output value
	[ ! -e s/kv.sock ]
}

# bats test_tags=quick
@test "a failure is printed and not stored, and nor are messages" {
	run -3 --separate-stderr kv-cache k sh -c 'echo part; echo why >&2; exit 3'
	assert_output part
	run -143 kv-cache k sh -c 'echo part; kill $$'
	run -127 kv-cache k no-such-command
	run -1 kv-get k
	run -0 kv-cache k sh -c 'echo message >&2; echo a; echo b >/dev/stdout'
	run -0 kv-cache k false
	assert_output $'a\nb'
}

# bats test_tags=quick
@test "a damaged value is replaced" {
	kv-cache k echo first-output
	kv-serve --stop
	flock s true
	flip_text s first-output
	assert_equal "$(kv-cache k echo second)" second
	assert_equal "$(kv-cache k false)" second
}

# bats test_tags=quick
@test "the output is stored after a restart of the server" {
	unset KV_DIR
	start_server
	kv-cache -t 60 k sh -c 'echo >held; read -r _ <go; echo value; echo >held' >out 3>&- &
	caller=$!
	await_fifo held
	kill_server
	notify_fifo go
	await_fifo held
	start_server
	ended 0 "$caller"
	assert_equal "$(kv-get k)" value
}

@test "the output expires with --ttl" {
	kv-cache --ttl 1h k echo old
	kv-get -j k | jq -en 'input | .ttl > 3000 and .ttl <= 3600'
	kv-cache --ttl 0.05 short echo old
	eventually is_new
}

is_new() { [ "$(kv-cache short echo new)" = new ]; }

@test "twenty callers at once run the command once" {
	for i in {1..20}; do
		kv-cache -t 60 k sh -c 'echo run >>runs; echo >held; read -r _ <go; seq 3' >"out$i" 3>&- &
		callers+=($!)
	done
	await_fifo held
	notify_fifo go
	ended 0 "${callers[@]}"
	assert_equal "$(cat runs)" run
	assert_equal "$(cat out*)" "$(for _ in {1..20}; do seq 3; done)"
}

@test "the command keeps its input, the caller's lock, and its children's output" {
	run -0 kv-lock outer kv-cache k sh -c 'cat; (echo "$KV_LOCK") &' <<<input
	assert_output $'input\nouter'
}

# bats test_tags=quick
@test "a reader that stops early does not keep the output from being stored" {
	assert_equal "$(kv-cache k seq 100000 | head -n 1)" 1
	assert_equal "$(kv-cache k false | wc -l)" 100000
}

@test "an interrupted command's output is not stored, even if it exits 0" {
	kv-cache k sh -c 'trap "exit 0" TERM; echo part; echo >held; while :; do sleep 0.1; done' >out 3>&- &
	await_fifo held
	kill $!
	ended 143 $!
	run -1 kv-get k
}

@test "output over the limit of a value is printed whole, and is an error" {
	run -65 bash -c 'set -o pipefail; kv-cache k head -c 70M /dev/zero 2>err | wc -c'
	assert_output 73400320
	grep -q 'not stored' err
	run -1 kv-get k
}

@test "a key, and a command after the options, are required" {
	run -2 kv-cache
	run -2 kv-cache k
	run -2 kv-cache '' true
	run -2 kv-cache k --ttl 1 true
	[ ! -e s ]
}

@test "a lock or a hold that has the key's name does not delay it" {
	assert_equal "$(timeout 60 kv-lock report kv-cache report echo filled)" filled
	kv-lock --hold 1h mail true
	assert_equal "$(timeout 60 kv-cache mail echo filled)" filled
	assert_equal "$(kv-cache mail false)" filled
}

@test "a value that was stored while the command ran is kept" {
	run -0 kv-cache k sh -c 'kv-set k newer; echo older'
	assert_output older
	assert_equal "$(kv-get k)" newer
}

@test "a key may have the greatest length" {
	key=$(printf %065536d 0)
	assert_equal "$(kv-cache "$key" echo filled)" filled
	assert_equal "$(kv-cache "$key" false)" filled
}
