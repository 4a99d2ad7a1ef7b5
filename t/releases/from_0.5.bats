#!/usr/bin/env bats
# Release 0.5.0 and this one in one cluster.
# shellcheck disable=SC2034 # shared with the files that are loaded

older_version=0.5.0
older_protocol=8
bulk=yes

setup_file() {
	load older
	build_older c8bf3ac1
}

setup() {
	load ../bats/helper
	load ../bats/cluster
	load older
	load rolling
	cd "$BATS_TEST_TMPDIR" || exit
	need_older
}

@test "a Raft cluster is upgraded under small writes and large batches" {
	upgrade
	check_writes
}

@test "a masterless cluster is upgraded under small writes and large batches" {
	upgrade --mode masterless
	check_writes
}

@test "programs of both releases share a directory" {
	export KV_DIR=s
	kv-set n 0
	for bin in "$BUILD" "$OLDER/build"; do
		# shellcheck disable=SC2016 # for that shell
		PATH=$bin:$PATH sh -ec 'for i in $(seq 30); do
			n=$(kv-set -t 60 --add 1 n)
			printf "pair:%s\t%0100000d\n" a "$n" b "$n" | kv-set -t 60 --bulk
			[ "$(kv-get -t 60 n)" -ge "$n" ]
			[ "$(kv-get -t 60 --values --prefix pair: | uniq -d | wc -l)" = 1 ]
			[ "$i" != 25 ] || kv-lock -t 60 a true
		done' 3>&- &
		servers+=($!)
	done
	reap "${servers[@]}"
	assert_equal "$(kv-get n)" 60
	kv-serve --check -d s
	run -0 kv-lock a "$OLDER/build/kv-lock" --list
	assert_equal "$(awk -F '\t' '{ print NF }' <<<"$output")" 5
}
