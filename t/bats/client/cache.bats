#!/usr/bin/env bats
# kv-cache: a command's output, stored under a key.
# shellcheck disable=SC2016 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/stores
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

# stored_after KEY COMMAND... - prints what is stored once the command has run
# while the cache was being filled.
stored_after() {
	local caller

	kv-cache -t 60 "$1" sh -c 'echo >held; read -r _ <go; echo old' >out 3>&- &
	caller=$!
	await_fifo held >/dev/null
	run -1 kv-get "$1"
	"${@:2}" >/dev/null || [ $? = 1 ]
	notify_fifo go
	ended 0 "$caller"
	assert_equal "$(cat out)" old
	stored=$(kv-get "$1") || true
	kv-del "$1" || true
}

set_and_delete() {
	kv-set "$1" other
	kv-del "$1"
}

delete_in_bulk() { kv-set --bulk --json <<<"{\"key\":\"$1\",\"delete\":true}"; }

delete_many() { seq -f '{r}:%g' 20000 | kv-del --keys-from -; }

replace_many() { seq -f $'{r}:x%g\t1' 20000 | kv-set --bulk --replace '{r}:'; }

check_deletions() {
	local deletion

	for deletion in 'kv-del {r}:1' 'kv-del -f -p {r}:' 'kv-del -f -p {r}:1' \
		'kv-del -f --chunk 9 -p {r}:' 'set_and_delete {r}:1' 'delete_in_bulk {r}:1' "$@"; do
		# shellcheck disable=SC2086 # several words
		stored_after '{r}:1' $deletion
		assert_equal "$deletion: $stored" "$deletion: "
	done
	for deletion in 'kv-del {r}:' 'kv-del {r}:12' 'kv-del -f -p {r}:12'; do
		# shellcheck disable=SC2086 # several words
		stored_after '{r}:1' $deletion
		assert_equal "$deletion: $stored" "$deletion: old"
	done
	run -1 kv-lock --list --json
}

# bats test_tags=quick
@test "a deletion that covers the key keeps the running command's output from being stored" {
	stored_after k kv-del k
	assert_equal "$stored" ''
}

@test "so does that of an empty prefix at a terminal" {
	stored_after r:1 script -qec 'kv-del -p r:' /dev/null </dev/null
	assert_equal "$stored" ''
}

@test "so do deletions of all kinds and sizes, on a server and in a cluster" {
	check_deletions
	on_server
	# shellcheck disable=SC2154 # the helper sets it
	check_deletions delete_many replace_many "redis-cli -p $port del {r}:1"
	in_ceph && return
	stored_after k redis-cli -p "$port" flushall
	assert_equal "$stored" ''
	on_raft
	check_deletions
}

@test "a deletion in chunks finds the running command behind many other locks" {
	on_server
	seq -f '{"op":"lock","key":"{r}:0%g","value":"other","ttl":600}' 1001 | talk >/dev/null
	assert_equal "$(kv-lock --list '{r}:' | wc -l)" 1001
	stored_after '{r}:1' kv-del -f --chunk 9 -p '{r}:'
	assert_equal "$stored" ''
}

while_down() {
	kill_server
	KV_ADDR='' "$@" -d s || true
	start_server
}

@test "so does a deletion while the server is down" {
	in_ceph && skip 'Ceph has no directory'
	on_server
	kv-set r:other x
	stored_after r:1 while_down kv-del -f -p r:
	assert_equal "$stored" ''
	stored_after r:1 while_down kv-del r:1
	assert_equal "$stored" ''
	stored_after r:1 while_down kv-del -f -p s:
	assert_equal "$stored" old
}

@test "under nohup, a hangup does not keep the output from being stored" {
	nohup kv-cache k sh -c 'echo >held; read -r _ <go; echo value' >out 2>&1 3>&- &
	await_fifo held
	kill -HUP $!
	notify_fifo go
	ended 0 $!
	assert_equal "$(kv-get k)" value
}
