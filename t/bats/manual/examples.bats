# examples.bats - what the manual pages show runs as shown.
# cpu_budget=8

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# Ends the servers of a session that failed.
clean_up() {
	find "$BATS_TEST_TMPDIR" -name kv-serve.pid \
		-exec pkill -KILL --pidfile {} '^kv-serve$' ';'
}

# shown PAGE - its sessions print what it says.
shown() {
	run -0 "$source_dir/t/transcript" "$source_dir/man/$1" 3>&-
}

@test "the sessions of kv-backup(1)" { shown kv-backup.1; }
@test "the sessions of kv-cluster(1)" { shown kv-cluster.1; }
@test "the sessions of kv-del(1)" { shown kv-del.1; }
@test "the sessions of kv-mv(1)" { shown kv-mv.1; }
@test "the sessions of kv-cache(1)" { shown kv-cache.1; }
@test "the sessions of kv-edit(1)" { shown kv-edit.1; }
@test "the sessions of kv-env(1)" { shown kv-env.1; }
@test "the sessions of kv-formats(5)" { shown kv-formats.5; }
@test "the sessions of kv-get(1)" { shown kv-get.1; }
@test "the sessions of kv-import(7)" { shown kv-import.7; }
@test "the sessions of kv-lock(1)" { shown kv-lock.1; }
@test "the sessions of kv-ls(1)" { shown kv-ls.1; }
@test "the sessions of kv-lua(7)" { need_lua; shown kv-lua.7; }
@test "the sessions of kv-protocol(7)" { shown kv-protocol.7; }
@test "the sessions of kv-query(7)" { shown kv-query.7; }
@test "the sessions of kv-queue(1)" { shown kv-queue.1; }
@test "the sessions of kv-redis(7)" { shown kv-redis.7; }
@test "the sessions of kv-search(1)" { shown kv-search.1; }
@test "the sessions of kv-security(7)" { shown kv-security.7; }
@test "the sessions of kv-serve(1)" { shown kv-serve.1; }
@test "the sessions of kv-set(1)" { shown kv-set.1; }
@test "the sessions of kv-stat(1)" { shown kv-stat.1; }
@test "the sessions of kv-watch(1)" { shown kv-watch.1; }
@test "the sessions of kv(7)" { shown kv.7; }

@test "each page with a session has a test, and each program begins with one" {
	for page in "$source_dir"/man/*; do
		[[ $page != *.1 ]] || sed -n '/^\.Sh OPTIONS/q; p' "$page" | grep -q '^\$ '
		[[ $page != *.1 ]] || grep -qx '\.Sh EXAMPLES' "$page"
		grep -q '^\$ ' "$page" || continue
		grep -qE "(shown |transcript.*/)${page##*/}" "$source_dir"/t/bats/*/*.bats
	done
}

@test "each message that kv-troubleshooting(7) quotes is in the source" {
	find "$source_dir"/{cmd,common} -name '*.[ch]' -exec grep -h '"' {} + |
		tr -d '\t\n' | LC_ALL=C sed 's/" *"//g' >literals
	"$source_dir/t/example" kv-troubleshooting.7 message >messages
	while IFS= read -r part; do
		grep -qF -- "$part" literals || fail "no message has: $part"
	done < <(sed 's/\.\.\./\n/g' messages)
}

@test "a session that prints something else fails" {
	sed 's/^blue$/green/' "$source_dir/man/kv.7" >kv.7
	run -1 "$source_dir/t/transcript" kv.7 3>&-
	assert_line green
}

@test "the program of libkv(3) compiles with its flags and runs" {
	sed -n '/^\.Bd -literal/,/^\.Ed/{/^\./d; s/\\e/\\/g; p}' \
		"$source_dir/man/libkv.3" >example.c
	sed -n 's/^Libs: -L[^ ]* -lkv//p' "$source_dir/cmd/install/kv.pc.in" >libs
	# What the library was instrumented with has to come along.
	! grep -q __asan_init "$BUILD/libkv.a" ||
		echo -fsanitize=address,undefined >>libs
	# shellcheck disable=SC2046,SC2086 # several words each
	${CC:-gcc} -Wall -Wextra -Werror -I"$source_dir/common" example.c \
		"$BUILD/libkv.a" $(cat libs) -o example
	run -0 ./example
	assert_output $'ada = 1815\ngrace = 1906'
	[ "$(kv-get -d example.kv grace)" = 1906 ]
}
