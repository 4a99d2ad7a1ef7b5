# older.bash - the programs of the last release, in $OLDER/build. They are built
# from the history of the repository, and stay in build/.

# build_older - for setup_file().
build_older() {
	local root=$BATS_TEST_DIRNAME/../.. older

	older=$(sed -n 's/^LAST_RELEASE := //p' "$root/Makefile")
	export OLDER=$root/build/release/$older OLDER_OBSTACLE=
	git -C "$root" cat-file -e "$older^{commit}" 2>/dev/null ||
		OLDER_OBSTACLE="the repository has no commit $older"
	[ -z "$OLDER_OBSTACLE" ] || return 0
	mkdir -p "$OLDER"
	git -C "$root" archive "$older" Makefile cmd common t | tar -x -C "$OLDER"
	(
		unset MAKEFLAGS MFLAGS MAKELEVEL
		make -s -j"$(nproc)" -C "$OLDER" BUILD=build CFLAGS=-O0 \
			CFLAGS_EXTRA="$(make -s -C "$root" release-cflags)" all >&2
	)
}

need_older() {
	[ -z "$OLDER_OBSTACLE" ] || skip "$OLDER_OBSTACLE"
}

# share_directory - that release and this one write and read a directory at once.
share_directory() {
	local bin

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
}
