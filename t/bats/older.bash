# older.bash - kv-serve of release 0.2.0, in $OLDER/build. It is built from the
# history of the repository, and stays in build/.

older=9ea31c7

# build_older - for setup_file().
build_older() {
	local root=$BATS_TEST_DIRNAME/../..

	export OLDER=$root/build/release/$older
	git -C "$root" cat-file -e "$older^{commit}" 2>/dev/null || return 0
	mkdir -p "$OLDER"
	git -C "$root" archive "$older" | tar -x -C "$OLDER"
	env -u MAKEFLAGS -u MFLAGS -u MAKELEVEL make -s -j2 -C "$OLDER" \
		BUILD=build CFLAGS=-O0 CFLAGS_EXTRA= build/kv-serve >&2
}

need_older() {
	[ -x "$OLDER/build/kv-serve" ] ||
		skip "the repository has no commit $older to build the older release from"
}
