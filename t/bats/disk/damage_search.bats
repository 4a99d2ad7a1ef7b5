# damage_search.bats - damage to the files of the search index is found, and
# they are rebuilt.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	seq 1000 3999 | sed 's/.*/{"key":"doc:&","value":"word&","vector":[&,1]}/' |
		kv-set -d s --bulk --json
	kv-search -d s word2002
	part=$(echo s/search.*)
	size=$(stat -c %s "$part")
}

finds_the_key() {
	[ "$(kv-search word2002)" = doc:2002 ]
}

is_sound() {
	kv-serve --check -d s >/dev/null 2>&1
}

# bats test_tags=full
@test "--check finds a changed byte in any section of a search file" {
	for at in 0 $(seq 5000 20000 "$size") $(seq $((size - 700)) 50 $((size - 1))); do
		flip "$part" "$at"
		run -65 kv-serve --check -d s
		assert_line "'${part#s/}' is damaged"
		flip "$part" "$at"
	done
	is_sound
	flip s/kv.search 25
	run -65 kv-serve --check -d s
	assert_line "'kv.search' is damaged"
}

@test "a search notices damage to what an earlier one has verified" {
	start_server --scrub-rate 0
	finds_the_key
	flip "$part" "$(grep -abo doc:2002 "$part" | cut -d : -f 1)"
	eventually finds_the_key
	eventually is_sound
}

@test "the scrub rebuilds damaged search files that nobody reads" {
	start_server --scrub-rate 4M
	finds_the_key
	for file in "$part" s/kv.search; do
		flip "$file" 25
		eventually grep -q "${file#s/}' is damaged: rebuilding it" s.log
		eventually is_sound
	done
	finds_the_key
}
