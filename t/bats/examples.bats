# examples.bats - what the manual pages show runs as shown.

setup() {
	load helper
	source_dir=$(realpath "$BATS_TEST_DIRNAME/../..")
	cd "$BATS_TEST_TMPDIR" || exit
}

# The displayed blocks of a page, as a reader would paste them.
blocks() {
	awk '/^\.Ed/ { on = 0 } on { print } /^\.Bd -literal/ { on = 1 }' \
		"$source_dir/man/$1" | sed 's/\\e/\\/g; s/\\&//g'
}

# Ends the servers of a session that failed.
clean_up() {
	find "$BATS_TEST_TMPDIR" -name kv-serve.pid -exec cat {} + |
		xargs -r kill -KILL 2>/dev/null || true
}

# shown PAGE - its sessions print what it says.
shown() {
	run -0 "$source_dir/t/transcript" "$source_dir/man/$1" 3>&-
}

@test "kv-ls(1) shows what is printed" { shown kv-ls.1; }

@test "the examples of kv-get(1) run" {
	blocks kv-get.1 >script
	run -0 bash -euo pipefail script
	assert_output --partial 'Hello, world'
	assert_output --partial $'user:2\tgrace'
	assert_line "it says: Hello, world"
	kv-get -d demo.kv --prefix '' >expected
	kv-get -d copy.kv --prefix '' | cmp - expected
}

@test "the examples of kv-set(1) run" {
	blocks kv-set.1 >script
	run -0 bash -euo pipefail script
	assert_line 'we have the lock'
	[ "$(kv-get -d demo.kv counter)" = 42 ]
	[ "$(kv-get -d demo.kv user:2)" = grace ]
	[ "$(kv-get -d demo.kv --count --prefix number:)" -eq 5000 ]
	kv-get -d demo.kv hosts | cmp - /etc/hosts
}

@test "the examples of kv-del(1) run" {
	blocks kv-del.1 >script
	run -0 bash -euo pipefail script
	assert_output $'2\n5000'
	[ "$(kv-get -d demo.kv --count)" -eq 0 ]
}

@test "the examples of kv-backup(1) run" {
	blocks kv-backup.1 >script
	run -0 bash -euo pipefail script
	assert_line --regexp $'\t3\tdel$'
	[ "$(dump -d demo.kv)" = $'web:host\texample.org\nweb:port\t443' ]
}

@test "the examples of kv-lock(1) run" {
	blocks kv-lock.1 >script
	run -0 bash -euo pipefail script 3>&-
	assert_line deploying
	assert_line --regexp '20[0-9][0-9]'
	assert_line --regexp "^deploy	[0-9]+	$(hostname)	[0-9]+	20.*Z$"
}

@test "the examples of kv-queue(1) run" {
	blocks kv-queue.1 >script
	run -0 bash -euo pipefail script 3>&-
	assert_line --regexp '^mail:[0-9]+: to grace$'
	assert_line failed
	assert_line --regexp $'^dead:[0-9]+\tready\t0\t1'
	[ "$(kv-get -d demo.kv --values -p mail:)" = 'to nobody' ]
}

@test "the examples of kv-ls(1), kv-edit(1), kv-env(1) and kv-watch(1) run" {
	run -0 bash -euo pipefail <(blocks kv-edit.1)
	assert_output $'{"visits":1}\n{"calls":1}'
	run -0 bash -euo pipefail <(blocks kv-env.1)
	assert_output $'localhost\n5432'
	run -0 bash -euo pipefail <(blocks kv-watch.1)
	assert_output --regexp $'^[0-9]+\tset\tuser:2\tgrace$'
	[ "$(kv-get -d users.kv user:1)" = ada ]
}

@test "the example of kv-stat(1) runs" {
	blocks kv-stat.1 >script
	run -0 bash -euo pipefail script 3>&-
	assert_line --regexp $'^n[123]\tleader\t0$'
}

@test "the examples of kv-search(1) run" {
	blocks kv-search.1 >script
	run -0 bash -euo pipefail script
	assert_line doc1
	assert_line $'doc1\t[python] programming language'
	assert_line $'doc3\tmachine learning with python'
	assert_line --regexp $'^doc1\t0\\.[0-9]+$'
}

@test "the program of libkv(3) compiles with its flags and runs" {
	blocks libkv.3 >example.c
	sed -n 's/^Libs: -L[^ ]* -lkv//p' "$source_dir/cmd/install/kv.pc.in" >libs
	# What the library was instrumented with has to come along.
	! grep -q __asan_init "$BUILD/libkv.a" ||
		echo -fsanitize=address,undefined >>libs
	! grep -q __gcov_init "$BUILD/libkv.a" || echo --coverage >>libs
	# shellcheck disable=SC2046,SC2086 # several words each
	${CC:-cc} -Wall -Wextra -Werror -I"$source_dir/common" example.c \
		"$BUILD/libkv.a" $(cat libs) -o example
	run -0 ./example
	assert_output $'ada = 1815\ngrace = 1906'
	[ "$(kv-get -d example.kv grace)" = 1906 ]
}

# block PAGE N - the Nth displayed block of the page's EXAMPLES.
block() {
	awk -v n="$2" '/^\.Sh/ { in_examples = /EXAMPLES/ }
		/^\.Ed/ { on = 0 } on && seen == n { print }
		/^\.Bd -literal/ && in_examples { on = 1; seen++ }' \
		"$source_dir/man/$1" | sed 's/\\e/\\/g; s/\\&//g; s/^\$ //'
}

# lines PAGE - the one-line displays of a page.
lines() {
	sed -n 's/^\.Dl \$ //p' "$source_dir/man/$1" | sed 's/\\e/\\/g; s/\\&//g'
}

# bats test_tags=full
@test "the examples of kv-bench(1) run" {
	lines kv-bench.1 >script
	[ "$(wc -l <script)" -eq 3 ]
	run -0 bash -euo pipefail script
	grep -q '</svg>' curve.svg

	# Whoever speaks the protocol stands for Redis.
	start_server
	ln -s s/kv.sock redis.sock
	block kv-bench.1 1 >both
	[ "$(wc -l <both)" -eq 2 ]
	run -0 bash -euo pipefail both
	assert_line --partial redis.sock
}

@test "the example of kv-store(5) runs" {
	kv-set -d mystore a 1
	block kv-store.5 1 >verify
	run -0 bash -euo pipefail verify
	assert_line sound
}

@test "the example of kv-protocol(7) runs" {
	start_server
	ln -s s/kv.sock kv.sock
	block kv-protocol.7 1 >script
	run -0 bash -euo pipefail script
	assert_line -n 0 --regexp '"ok":true,"version":"[0-9]+"'
	assert_line -n 1 --regexp '"value":"hello"'
}
