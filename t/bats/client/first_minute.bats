# first_minute.bats - creating a store, and messages for a new user's mistakes.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

@test "--create makes an empty store and its parents, and keeps an existing one" {
	run -74 kv-set -d a/b/s k v
	assert_output --partial 'kv-set --create'
	run -0 kv-set -d a//b/s/ --create
	assert_output ''
	run -1 kv-get -d a/b/s k
	kv-set -d a/b/s k v
	KV_DIR=$PWD/a/b/s kv-set --create --db 1
	run -0 kv-get -d a/b/s -p ''
	assert_output $'k\tv'
}

@test "--create refuses what it would not write" {
	for extra in k --bulk --touch --ttl=1 --if-absent; do
		run -2 kv-set -d s --create "$extra"
	done
	run -2 kv-set -d s k v --create
	[ ! -e s ]
}

# bats test_tags=full
@test "--create syncs the name of each new directory" {
	sanitized && skip 'a sanitizer does not work under strace'
	strace -o /dev/null true || skip 'strace cannot trace here'
	strace -fy -o trace -e trace=fsync kv-set -d a/b/s --create
	for parent in . a a/b; do
		grep -F "<$(realpath "$parent")>)" trace
	done
}

@test "a missing store is reported without waiting for the timeout" {
	for command in 'kv-queue list -t 1h q:' 'kv-queue work -t 1h q: cat' \
		'kv-lock -t 1h --list' 'kv-lock -t 1h l true'; do
		# shellcheck disable=SC2086 # several words
		KV_DIR=no/s run -69 timeout 60 $command
		assert_output --partial 'kv-set --create'
	done
}

@test "a value that looks like an option is refused" {
	for value in --touch --tou --ttl=1h; do
		run -2 kv-set -d s k "$value"
		assert_output --partial "'$value' is an option"
		[ ! -e s ]
	done
	for value in -0 -- --other; do
		run -0 kv-set -d s k "$value"
		assert_output ''
	done
	run -0 kv-set -d s -- k --touch
	assert_output ''
}

@test "kv-cluster prefers KV_ADDR to another cluster in ./cluster_data" {
	mkdir cluster_data
	start_server
	echo "n1=127.0.0.1:${port%?}" >cluster_data/nodes
	KV_ADDR=127.0.0.1:$port run -0 kv-cluster status
	assert_output --partial "127.0.0.1:$port"
}

@test "a fenced write reports a missing lock, but not an unmet condition" {
	store=locks start_server
	start_server
	kv-set k 1
	run -1 kv-lock -d locks --keep-env l kv-set --fenced k 2
	assert_output --regexp "the lock 'l' .* another store"
	run -1 kv-lock -d locks --keep-env l kv-del --fenced k
	assert_output --regexp "the lock 'l' .* another store"
	run -1 kv-lock l kv-set --fenced --if-absent k 2
	assert_output ''
}

@test "kv-get explains a pattern that finds nothing, only on a terminal" {
	kv-set -d s memo:1 x
	for option in '' --prefix; do
		run -1 script -qec "kv-get -d s $option 'memo:*'" /dev/null
		assert_output --partial 'not a wildcard'
	done
	run -1 script -qec 'kv-get -d s memo:2' /dev/null
	assert_output ''
	run -1 kv-get -d s 'memo:*'
	assert_output ''
}

@test "an invalid option is explained, with its control characters escaped" {
	while read -r option message; do
		run -2 kv-get -d s "${option@E}"
		assert_output --partial -- "$message"
		refute_output --partial $'\e'
	done <<-'END'
		--a\e[2J unrecognized option '--a
		-\e invalid option
		--print=\e possibilities: '--print-ttl' '--print-version'
		--json=\e '--json' doesn't allow an argument
		--limit '--limit' requires an argument
		-n requires an argument -- 'n'
		--data-file=x use -d DIR
	END
}

@test "kv-env --allow takes a pattern" {
	kv-set -d s app:git_sha abc
	run -0 kv-env -d s -p app: --allow 'GIT_*' printenv GIT_SHA
	assert_output abc
	run -65 kv-env -d s -p app: --allow 'GIT_?' true
	run -2 kv-env -d s -p app: --allow 'git_*' true
}

@test "the server logs an injected sync failure" {
	start_server --debug-rate 100
	kv-set k 1
	kv-set --debug-unreliable k 2
	run -0 grep 'sync failure' s.log
	assert_output --partial 'injected by --debug-unreliable: cannot'
	[ "${#lines[@]}" -eq 1 ]
}

@test "a failed --add names the key, and a misplaced option its command" {
	echo 5 | kv-set -d s n -
	run -65 kv-set -d s --add 1 n
	assert_output --regexp "'n'.*final newline"
	run -2 kv-bench --prepopulate 1
	assert_output --partial 'needs a command first: throughput'
}
