# salvage.bats - kv-serve --salvage: what is sound in a damaged store.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# Three values in three groups, the second damaged on disk.
damaged_store() {
	kv-set -d s one 'the first value'
	kv-set -d s two 'the second value'
	kv-set -d s three 'the third value'
	sed -i 's/the second/thX second/' s/*.log
}

# bats test_tags=quick
@test "salvage copies what is not damaged" {
	damaged_store
	run -65 kv-get -d s two
	assert_output --partial 'is damaged'
	run -65 kv-serve --salvage -d s --to new
	assert_output --partial 'lost: '
	assert_output --partial 'kept 2 keys'
	assert_output --partial "could not read all of 's'; the readable data is in 'new'"
	[ "$(kv-get -d new one)" = 'the first value' ]
	[ "$(kv-get -d new three)" = 'the third value' ]
	run -1 kv-get -d new two
	run -0 kv-serve --check -d new
}

# bats test_tags=quick
@test "a truncated segment is a loss, unless only its unused end is gone" {
	kv-set -d s one 'the first value'
	kv-set -d s two "the second value$(printf '%5000s' '')"
	log=$(echo s/*.log)
	at=$(grep -abo 'the second' "$log" | cut -d : -f 1)
	truncate -s $((at + 8192)) "$log"
	run -0 kv-serve --salvage -d s --to whole
	assert_output --partial 'kept 2 keys'
	for size in $((at + 100)) 4096; do
		truncate -s $size "$log"
		run -65 kv-serve --salvage -d s --to "new$size"
		assert_output --partial 'lost keys cannot be identified'
	done
}

@test "a key that was reported as expired is not salvaged" {
	need_faketime
	kv-set -d s --ttl 1000 x secret
	kv-set -d s y 1
	run -1 with_clock +2000 kv-get -d s x
	run -0 kv-serve --salvage -d s --to new
	run -1 kv-get -d new x
}

# bats test_tags=quick
@test "a key whose newest value is damaged keeps an older one, and says so" {
	kv-set -d s price 100
	kv-set -d s price 250
	kv-set -d s other x
	sed -i 's/price250/price350/' s/*.log
	run -65 kv-serve --salvage -d s --to new
	assert_output --partial "key 'price': version 2 is lost; the older version 1 is kept"
	assert_output --partial 'kept 2 keys, 1 with an older value'
	assert_output --partial 'lost 0 keys'
	refute_output --partial 'lost keys cannot be identified'
	refute_output --partial 'cannot be named'
	[ "$(kv-get -d new price)" = 100 ]
}

# bats test_tags=quick
@test "a lost deletion that cannot be named is told of once" {
	kv-set -d s gone 1
	kv-set -d s also 1
	kv-del -d s gone
	kv-del -d s also
	kv-set -d s last y
	# Of each key the last place, which is that of its deletion.
	sed -i 's/\(.*\)gone/\1hone/; s/\(.*\)also/\1blso/' s/*.log
	run -65 kv-serve --salvage -d s --to new
	[ "$(grep -c 'cannot be identified: .* may have reverted to older values' \
		<<<"$output")" -eq 1 ]
	[ "$(kv-get -d new last)" = y ]
}

@test "salvage tells of every segment that is missing" {
	for i in 1 2 3 4 5; do
		head -c 3000000 /dev/zero | kv-set -d s "key$i" -
	done
	run -0 kv-serve --salvage -d s --to whole
	segments=(s/*.log)
	rm "${segments[0]}" "${segments[2]}"
	run -65 kv-serve --salvage -d s --to new
	[ "$(grep -c 'log: the file is missing' <<<"$output")" -eq 2 ]
	assert_output --partial 'may have reverted to older values'
	assert_output --partial 'bytes, and what cannot be named'
	[ "$(kv-get -d new --count)" -lt 5 ]
	run -65 kv-serve -d s --port 0
	assert_output --partial "copy the intact data with 'kv-serve --salvage'"
}

@test "a sound store is salvaged whole" {
	seq 1 5000 | sed 's/.*/key&\tvalue &/' | kv-set -d s --bulk
	kv-del -d s key77
	run -0 kv-serve --salvage -d s --to new
	refute_output --partial 'lost: '
	kv-get -d s --prefix '' >before
	kv-get -d new --prefix '' >after
	cmp before after
}

@test "a store without kv.format can be salvaged" {
	kv-set -d s a 1
	rm s/kv.format
	touch s/spare.0000000000000009
	run -65 kv-get -d s a
	run -0 kv-serve --salvage -d s --to new
	[ "$(kv-get -d new a)" = 1 ]
}

@test "salvage does not write into a store that has keys" {
	kv-set -d s a 1
	kv-set -d new b 2
	run -2 kv-serve --salvage -d s --to new
	assert_output --partial "'new' is not empty"
	[ "$(kv-get -d new --count)" -eq 1 ]
}

@test "salvage wants to know where to" {
	run -2 kv-serve --salvage -d s
	run -2 kv-serve --to new
}

@test "the intact items of a damaged record do not count as lost bytes" {
	seq -f $'key%g\tvalue' 100 199 | kv-set -d s --bulk
	flip_text s key150
	run -65 kv-serve --salvage -d s --to new
	assert_output --partial 'kept 99 keys'
	assert_output --partial ' keys, 40 bytes'
}

@test "an older copy over a store is refused, and can be salvaged" {
	kv-set -d mixed version 1
	for n in {1..8}; do
		seq -f "tmp:$n:%0200g	x" 3600 | kv-set -d mixed --bulk
	done
	kv-set -d mixed owner sales
	cp -a mixed older
	kv-set -d mixed version 2
	kv-del -d mixed --prefix tmp:
	compgen -G 'mixed/compacted.*'
	cp -a older/. mixed
	run ! kv-get -d mixed version
	assert_output --partial 'mixes files of two copies'
	run ! kv-serve --check -d mixed
	run kv-serve --salvage -d mixed --to merged
	assert_output --partial 'two copies'
	assert_equal "$(kv-get -d merged version) $(kv-get -d merged owner)" '1 sales'
}
