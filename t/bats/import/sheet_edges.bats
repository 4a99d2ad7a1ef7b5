#!/usr/bin/env bats
# sheet_edges.bats - boundaries of importing sheets and comparing their cells.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

# Above 512 rows, one range scan decides whether any key is taken.
@test "a large sheet does not overwrite a key at either end of its rows" {
	seq -f 'York,%g' 600 | sed '1i city,n' >a.csv
	for key in 0000000001 0000000600; do
		kv-set -d "s$key" "$key" mine
		run -65 kv-set -d "s$key" --bulk a.csv
		assert_output --regexp "$key.*--replace"
		assert_equal "$(kv-get -d "s$key" "$key")" mine
		assert_equal "$(kv-get -d "s$key" -c)" 1
	done
}

@test "a quote after two backslashes closes its cell, even after an escaped one" {
	cat >a.csv <<'END'
id,path,size
1,"a \"b\" c",10
2,"C:\\dir\\",20
3,"d",30
END
	kv-set --bulk a.csv
	assert_equal "$(kv-get -c)" 3
	assert_equal "$(kv-search --sum size)" 60
	assert_equal "$(kv-get 0000000001 | jq -r .path)" 'a "b" c'
}

@test "the minutes of a zone count" {
	kv-set --bulk <<'END'
delhi	{"at":"2026-03-01T05:15:00+05:30"}
london	{"at":"2026-03-01T00:00:00Z"}
stjohns	{"at":"2026-02-28T20:45:00-0330"}
END
	assert_equal "$(kv-search --sort at | xargs)" 'delhi london stjohns'
	assert_equal "$(kv-search -w 'at<2026-03-01T00:00Z')" delhi
	assert_equal "$(kv-search -w at=2026-03-01T00:15Z)" stjohns
}
