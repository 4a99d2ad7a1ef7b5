# options.bats - what all programs have in common on the command line.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	programs=(kv-serve kv-get kv-set kv-del kv-search kv-cluster kv-bench
		kv-ls kv-edit kv-stat kv-watch kv-env kv-queue kv-cache kv-mv)
}

# bats test_tags=quick
@test "--help prints a usage on standard output and exits 0" {
	for program in "${programs[@]}"; do
		"$program" --help >out 2>err
		grep -q "^usage: $program" out
		[ ! -s err ]
		"$program" -h | cmp - out
	done
}

# bats test_tags=quick
@test "--version prints name and version and exits 0" {
	for program in "${programs[@]}"; do
		run -0 "$program" --version
		assert_output --regexp "^$program [0-9]+\.[0-9]+\.[0-9]+$"
	done
}

# bats test_tags=quick
@test "an unknown option exits 2 and points to --help" {
	for program in "${programs[@]}"; do
		run -2 "$program" --frobnicate
		assert_output --partial frobnicate
		assert_output --partial "$program --help"
		run -2 "$program" -Z
	done
}

# bats test_tags=quick
@test "the options that had no effect are refused, and nothing is stored" {
	run -2 kv-queue work -d s --strict q: true
	assert_output --partial --strict
	run -2 kv-queue add -d s --lines --raw q: <<<job
	assert_output --partial --raw
	run -2 kv-set -d s --bulk --format csv --numbers <<<$'n\n1'
	assert_output --partial --numbers
	[ ! -e s ]
}

# bats test_tags=quick
@test "an option without its argument exits 2" {
	run -2 kv-get -d
	run -2 kv-set -a
	run -2 kv-del --timeout
	run -2 kv-serve --port
}

# bats test_tags=quick
@test "numbers are taken strictly" {
	for bad in '' x 1x ' 1' -1 +1 0x10 1e3 99999999999999999999; do
		run -2 kv-serve -d s --port "$bad"
		assert_output --partial --port
		run -2 kv-get -d s --prefix a --limit "$bad"
		run -2 kv-set -d s --bulk --chunk "$bad"
	done
	for bad in '' x 1x -1 0 1e3 nan inf 99999999999; do
		run -2 kv-get -d s --timeout "$bad" a
		run -2 kv-set -d s --ttl "$bad" a 1
	done
	[ ! -e s ]
}

@test "kv-serve takes no arguments, and only sensible options" {
	run -2 kv-serve things
	assert_output --partial things
	run -2 kv-serve -d ''
	run -2 kv-serve -d s --port 65536
	run -2 kv-serve -d s --debug-rate 101
	run -2 kv-serve -d s --debug-rate often
	run -2 kv-serve -d s --sync-thread perhaps
	run -2 kv-serve -d s --ready-fd 77
	run -2 kv-serve -d s --max-line 1
	[ ! -e s ]
}

@test "-a goes before -d, -d before KV_ADDR" {
	start_server
	kv-set who first
	first=$KV_ADDR
	store=t start_server
	kv-set who second
	[ "$(kv-get who)" = second ]
	[ "$(kv-get -d s who)" = first ]
	kv-set -d u who third
	[ "$(kv-get -d u who)" = third ]
	[ "$(kv-get -a "$first" who)" = first ]
	run kv-get -a "$first" -d u who
	[ "$status" -eq 2 ] || [ "$output" = first ]
}

@test "an address that is none exits 2" {
	for bad in nowhere host: :1x host:99999 unix: ''; do
		run -2 kv-get -a "$bad" a
	done
}

@test "arguments too few or too many exit 2" {
	run -2 kv-get -d s
	run -2 kv-set -d s
	run -2 kv-set -d s key
	run -2 kv-set -d s key value more
	run -2 kv-del -d s
}

@test "errors begin with the program's name and go to standard error" {
	for command in 'kv-get -a 127.0.0.1:1 a' 'kv-set -a 127.0.0.1:1 a 1' \
		'kv-del -a 127.0.0.1:1 a' 'kv-serve --check -d nowhere'; do
		$command >out 2>err || true
		[ ! -s out ]
		grep -q "^${command%% *}: " err
	done
}

@test "a full standard output exits 74" {
	kv-set -d s a 1
	for command in 'kv-get -d s a' 'kv-get -d s --count' 'kv-get -d s --keys' \
		'kv-serve --check -d s' 'kv-get --help' 'kv-set --version' \
		'kv-del -d s --count a'; do
		status=0
		$command >/dev/full 2>err || status=$?
		assert_equal "$command: $status" "$command: 74"
		grep -q 'No space left' err
	done
}

@test "a reader that goes away is no error to talk about" {
	numbers 50000 | kv-set -d s --bulk
	kv-get -d s --prefix '' 2>err | head -n 1 >/dev/null
	[ ! -s err ]
}

@test "KV_DIR names a directory as KV_ADDR names a server" {
	export KV_DIR=things
	kv-set who dir
	[ "$(kv-get -d things who)" = dir ]
	kv-set -d other who other
	[ "$(kv-get who)" = dir ]
	start_server
	run -2 kv-get who
	assert_output --partial 'KV_ADDR and KV_DIR are both set'
	[ "$(KV_ADDR='' kv-get who)" = dir ]
	[ "$(kv-get -d other who)" = other ]
}

@test "a directory without a store is not damage: 69" {
	run -69 kv-get -d nowhere a
	assert_output --partial 'no such directory'
	mkdir empty
	run -69 kv-get -d empty a
	run -69 kv-del -d empty a
	touch empty/file
	run -69 kv-set -d empty a 1
	assert_output --partial 'contains other files'
}

@test "a repeated option that selects data is refused, and a setting is overridden" {
	printf 'a:1\tx\nb:1\ty\n' | kv-set -d s --bulk
	for command in 'kv-get -d s -k -p a: --pref=b:' 'kv-get -d s -k -R a b -R a c' \
		'kv-set -d other -d s k v' 'kv-del -d s -p a: -p b:' 'kv-search --like a --like b' \
		'kv-backup --dump -p a -p b' 'kv-serve -d a -d b' \
		'kv-cluster status -d a -d b' 'kv-set --from-redis redis://:secret@a --from-redis b'; do
		# shellcheck disable=SC2086 # several words
		run -2 $command
		assert_output --partial 'given twice'
		refute_output --partial secret
	done
	[ "$(kv-get -d s -k | xargs)" = 'a:1 b:1' ]
	assert_equal "$(kv-get -d s -t 1 -t 5 -k -n 2 -n 1)" a:1
}

@test "an option that is repeated without loss gives no warning" {
	kv-set -d s a:1 x
	run -0 kv-get -d s -d s -t 5 -t 9 -k -p a: -p a: -R a b -R a b
	assert_output a:1
}

# Runs a command for which the directory "spool" lacks O_TMPFILE.
without_o_tmpfile() {
	ASAN_OPTIONS=detect_leaks=0 TMPDIR=$PWD/spool strace -o trace \
		-P "$PWD/spool" -e inject=openat:error=EOPNOTSUPP "$@"
}

@test "pipes are buffered in a directory without O_TMPFILE" {
	strace -o /dev/null true || skip "strace may not trace here"
	mkdir spool
	without_o_tmpfile kv-set -d new -b --format csv --key id \
		< <(echo id; seq -f 'k%0200.0f' 25000)
	grep -q 'O_TMPFILE.*INJECTED' trace
	[ "$(kv-get -d new --count)" = 25000 ]
	[ -z "$(ls -A spool)" ]
}

@test "removed options are usage errors" {
	for command in 'kv-get --follow' 'kv-get --env -p a:' 'kv-lock --each q: true' \
		'kv-lock --tries 2 a true' 'kv-serve --mode primary'; do
		# shellcheck disable=SC2086 # several words
		KV_DIR=s run -2 $command
	done
	[ ! -e s ]
}

@test "sizes and durations have units, and plain numbers keep their meaning" {
	for ttl in 5400 90m 1.5h 1h30m; do
		kv-set -d s --ttl "$ttl" a 1
		left=$(kv-get -d s --print-ttl a)
		((left > 5000 && left <= 5400))
	done
	start_server --history 1G --max-line 1K --slow-ms 1s
	run -65 kv-set a "$(printf '%02000d' 0)"
	kv-set a "$(printf '%0500d' 0)"
}

@test "kv-serve --stop returns when the server has exited" {
	kv-serve -b -d s --port 0 3>&-
	pid=$(cat s/kv-serve.pid)
	kv-serve --stop -d s
	[[ $(ps -o stat= -p "$pid") != [RSD]* ]]
	[ ! -e s/kv.sock ]
	kv-serve --stop -d s
}

@test "kv-cluster takes --mode raft, passes options on, and shows a single server" {
	run -0 kv-cluster run --mode raft --nodes 1 -o --max-memory=1G -- \
		kv-stat --json
	[ "$(jq '.nodes[0].memory_max' <<<"$output")" = 1073741824 ]
	run -2 kv-cluster run -o --port=1 -- true
	run -2 kv-cluster run -o --users=users -- true
	start_server
	run -0 kv-cluster status -a "127.0.0.1:$port"
	assert_output --partial "127.0.0.1:$port"
}
