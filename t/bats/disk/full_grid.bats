#!/usr/bin/env bats
# full_grid.bats - deleting keys frees a disk that an import has filled. Which
# file finds the disk full depends on all sizes, so there is a grid of them; see
# fill-delete-write. KV_DISK_GRID=1 adds the whole grid to the chosen cells.
# shellcheck disable=SC2154 # helper.bash sets $tests
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	unshare -rm mount -t tmpfs none . 2>/dev/null ||
		skip 'cannot mount a disk in a namespace'
}

cell() {
	echo "cell $*"
	unshare -rm "$tests/fill-delete-write" "$@" 3>&-
}

# grid WAY PART... - tries all cells, and then fails if one has.
grid() {
	local way=$1 shapes=('5000 80' '1000 1000' '100 20000')
	local mb shape part company failed=0

	[ -n "${KV_DISK_GRID:-}" ] || skip 'KV_DISK_GRID is not set'
	# Such chunks may leave no space for tombstones, or to copy a segment.
	[ "$*" != 'prefix all' ] || shapes+=('50000 100' '100000 20')
	for mb in 20 42 100 190 400; do
		for shape in "${shapes[@]}"; do
			for part in "${@:2}"; do
				for company in alone worker server; do
					cell $mb "${shape% *}" "${shape#* }" "$way" \
						"$part" $company || failed=$((failed + 1))
				done
			done
		done
	done
	assert_equal $failed 0
}

@test "a store without keys gives up its spares for the index that frees it" {
	cell 42 50000 75 prefix all alone
}

@test "a list frees segments that had no space for their indexes" {
	cell 20 20000 80 list-chunks oldest alone
	cell 60 30000 60 list-chunks oldest alone
}

@test "a deletion in chunks compacts before its tombstones take all space" {
	cell 30 5000 80 prefix-chunks shuffled alone
	cell 80 20000 300 prefix-chunks spread alone
}

@test "compaction gets the last space before indexes do" {
	cell 26 50000 40 prefix-chunks spread alone
}

@test "expired keys are compacted before their tombstones take all space" {
	need_faketime
	cell 80 20000 300 expiry all alone
}

@test "deleting frees the disk beside a worker, and through a server" {
	cell 20 1000 1000 list-chunks oldest worker
	cell 20 1000 1000 prefix spread server
}

@test "the grid: all keys at once" {
	grid prefix all
}

@test "the grid: a prefix" {
	grid prefix spread
}

@test "the grid: a prefix in chunks" {
	grid prefix-chunks spread shuffled
}

@test "the grid: a list" {
	grid list all
}

@test "the grid: a list in chunks" {
	grid list-chunks oldest newest
}

@test "the grid: expiry" {
	need_faketime
	grid expiry all
}
