#!/usr/bin/env bats
# kv-set --bulk DIR.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/stores
	in_directory
}

make_site() {
	mkdir -p site/a/b site/empty
	printf 'text\n\n' >site/index.csv
	printf 'a\0\xff\\n' >site/a/b/$'odd\tname'
	head -c 300000 /dev/urandom >site/.hidden
	: >site/a/nothing
	mkfifo site/fifo
}

changes() { kv-watch --once --state seen | awk -F '\t' '$2 != "at" { print $2 FS $3 }'; }

check_folder() {
	make_site
	kv-set --bulk -p w: site/
	assert_equal "$(kv-get -k -p '')" $'w:.hidden\nw:a/b/odd\\tname\nw:a/nothing\nw:index.csv'
	for file in .hidden a/b/$'odd\tname' a/nothing index.csv; do
		kv-get "w:$file" | cmp - "site/$file"
	done
	changes >/dev/null
	kv-set --bulk -p w: --replace w: site
	assert_equal "$(changes)" ''

	echo new >site/index.csv
	rm site/a/nothing
	run -1 kv-set --bulk -p w: --replace w: --dry-run site
	assert_equal "$(sort <<<"$output")" $'change\tw:index.csv\ndelete\tw:a/nothing'
	kv-set --bulk -p w: --replace w: site
	assert_equal "$(changes | sort)" $'del\tw:a/nothing\nset\tw:index.csv'

	echo newer >site/index.csv
	kv-set --bulk -p w: --chunk 2 site
	assert_equal "$(changes)" $'set\tw:index.csv'
}

# bats test_tags=quick
@test "a folder loads exactly, and then only its changes, in a directory" { check_folder; }

# bats test_tags=quick
@test "a folder loads exactly, and then only its changes, on a server" {
	on_server
	check_folder
}

@test "a folder loads exactly, and then only its changes, in a Raft cluster" {
	on_raft
	check_folder
}

# bats test_tags=quick
@test "a masterless cluster loads a folder, and its changes" {
	on_masterless
	make_site
	kv-set --bulk -p w: site
	echo new >site/index.csv
	rm site/a/nothing
	kv-set --bulk -p w: --replace w: site
	assert_equal "$(kv-get -c -p w:) $(kv-get w:index.csv)" '3 new'
}

@test "an unchanged file loses its TTL, and replaces a collection" {
	mkdir d
	echo x | tee d/same d/ttl >d/hash
	kv-set --bulk --ttl 1h d
	kv-set --touch same
	kv-set --bulk --json <<<'{"key":"hash","type":"hash","value":{"a":"1"}}'
	kv-set --bulk d
	assert_equal "$(contents | jq -c '[.value, .ttl]' | uniq)" '["x\n",false]'
}

# bats test_tags=quick
@test "links are followed inside the folder, as in a mounted ConfigMap" {
	mkdir -p conf/..rev1/tls conf/plain
	echo db >conf/..rev1/host
	echo pem >conf/..rev1/tls/key
	echo kept >conf/plain/..dots
	ln -s ..rev1 conf/..data
	ln -s ..data/host ..data/tls conf
	ln -s "$PWD/conf/host" conf/plain/absolute
	ln -s conf entrance
	kv-set --bulk entrance
	assert_equal "$(kv-get -p '' | sed 's/\\n//' | xargs)" 'host db plain/..dots kept plain/absolute db tls/key pem'
}

@test "an outside or dangling link, or a loop, needs --links" {
	mkdir -p d/sub d2
	echo x | tee d/file d2/outside
	ln -s file d/inside
	kv-set old 1
	for target in ../../d2/outside absent link ..; do
		ln -sfn "$target" d/sub/link
		run -65 kv-set --bulk --replace '' --force d
		assert_output --regexp "'d/sub/link' (leads|is a loop).*--links skip"
		kv-get old
		kv-set --bulk -p s: --replace s: --links skip d
		kv-set --bulk -p f: --replace f: --links follow d
		assert_equal "$(kv-get -k -p s:)" s:file
		[[ $target == *outside ]] && extra=' f:sub/link' || extra=
		assert_equal "$(kv-get -k -p f: | xargs)" "f:file f:inside$extra"
	done
	run -2 kv-set --bulk --links skip d/file
	run -2 kv-set --bulk --links yes d
}

@test "the store is never loaded into itself" {
	echo x >file
	for _ in 1 2; do
		kv-set --bulk --chunk 1 .
	done
	assert_equal "$(kv-get -k -p '')" file
	run -2 kv-set --bulk s
	kv-serve -b --port none 2>/dev/null
	mkdir -p below/s cluster/n1
	touch below/s/mine cluster/secret cluster/n1/kv.format
	(cd below && kv-set -a unix:../s/kv.sock --bulk .)
	kv-set -a unix:s/kv.sock --bulk .
	assert_equal "$(kv-get -k -p '')" $'below/s/mine\nfile\ns/mine'
}

@test "an oversized or unreadable file is named, and nothing is stored" {
	make_site
	kv-set k v
	truncate -s 65M site/large
	run -65 kv-set --bulk site
	assert_output --partial site/large
	rm site/large
	as_user=()
	[ "$EUID" != 0 ] || as_user=(setpriv --bounding-set '-dac_override,-dac_read_search')
	for path in site/index.csv site/a/b; do
		chmod 0 "$path"
		run ! "${as_user[@]}" kv-set --bulk site
		chmod 700 "$path"
		assert_output --partial "$path"
	done
	assert_equal "$(dump)" $'k\tv'
}

@test "an empty folder deletes nothing, and options of files are refused" {
	mkdir d
	kv-set w:1 v
	run -65 kv-set --bulk -p w: --replace w: d
	echo x >d/f
	run -74 kv-set --bulk --format csv d
	run -2 kv-set --bulk --key id d
	assert_equal "$(dump)" $'w:1\tv'
}
