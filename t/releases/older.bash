# older.bash - the programs of a release, in $OLDER/build. They are built from
# the history of the repository, and stay in build/.

# build_older COMMIT [HEADER] - for setup_file(). That release needs the header.
build_older() {
	local root=$BATS_TEST_DIRNAME/../.. older=$1

	export OLDER=$root/build/release/$older OLDER_OBSTACLE=
	git -C "$root" cat-file -e "$older^{commit}" 2>/dev/null ||
		OLDER_OBSTACLE="the repository has no commit $older"
	gcc -E -include "${2:-stdio.h}" -x c /dev/null &>/dev/null ||
		OLDER_OBSTACLE="release $older cannot be built without $2"
	[ -z "$OLDER_OBSTACLE" ] || return 0
	mkdir -p "$OLDER"
	git -C "$root" archive "$older" Makefile cmd common t | tar -x -C "$OLDER"
	env -u MAKEFLAGS -u MFLAGS -u MAKELEVEL make -s -j2 -C "$OLDER" \
		BUILD=build CFLAGS=-O0 CFLAGS_EXTRA= all >&2
}

need_older() {
	[ -z "$OLDER_OBSTACLE" ] || skip "$OLDER_OBSTACLE"
}
