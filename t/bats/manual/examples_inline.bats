# examples_inline.bats - the examples of --help, and the commands that pages
# recommend in a sentence or a display without output, run as written.
# shellcheck disable=SC2016 # commands are passed as text
# shellcheck disable=SC2154 # helper.bash and bats set variables
# cpu_budget=4

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

# Ends the background servers of a test that failed.
clean_up() {
	local file

	for file in ./*/kv-serve.pid; do
		[ ! -e "$file" ] || kill_own "$(cat "$file")" || true
	done
}

# quoted PAGE TEXT - the first command that contains TEXT: that of a .Dl or .Ql
# line, or a whole literal block.
quoted() {
	sed "s/\\\\(aq/'/g; s/\\\\(dq/\"/g; s/\\\\-/-/g; s/\\\\e/\\\\/g" "$source_dir/man/$1" |
		text=$2 awk '
		/^\.Ed/ { on = 0 }
		on { command = command $0 "\n"; next }
		/^\.Bd -literal/ { on = 1; command = ""; next }
		/^\.[DQ]l / { command = substr($0, 5); sub(/ [.,;:]$/, "", command) }
		!found && index(command, ENVIRON["text"]) { print command; found = 1 }
		{ command = "" }
		END { exit !found }' | sed 's/\\&//g' | grep .
}

# follow PAGE TEXT [SED-SCRIPT] - runs that command, with its placeholders
# replaced.
follow() {
	quoted "$1" "$2" >quoted.sh || fail "$1 does not show: $2" || return
	timeout 60 bash -euo pipefail -c "$(sed "${3-}" quoted.sh)" 3>&-
}

# stand_in NAME COMMAND - for a program that the tests do not install.
stand_in() {
	mkdir -p bin
	printf '#!/bin/sh\n%s\n' "$2" >"bin/$1"
	chmod +x "bin/$1"
	PATH=$PWD/bin:$PATH
}

need() { command -v "$1" >/dev/null || skip "needs $1"; }

@test "each --help ends with one or two examples, which succeed" {
	for source in "$source_dir"/cmd/kv-*; do
		export KV_DIR=${source##*/}.kv
		printf '%s\t%s\n' colour blue app:port 8080 \
			user:1 '{"name":"Ada","city":"York"}' | kv-set --bulk
		"${source##*/}" --help | sed -E '1,/^Examples?:$/d' >ending
		run -1 grep -v '^  \$ ' ending
		cut -c 5- ending >examples
		assert_regex "$(wc -l <examples)" '^[12]$'
		TMPDIR=$PWD run -0 timeout 60 bash -euxo pipefail examples 3>&-
	done
}

@test "kv-backup --help: the archive is restored into another store" {
	kv-backup --help | sed -n 's/^  \$ //p' >examples
	kv-set colour blue
	head -n 1 examples | sh -e
	kv-set colour red
	tail -n 1 examples | sh -e
	assert_equal "$(kv-get -d copy colour)" blue
	assert_equal "$(kv-get colour)" red
}

@test "kv(7): a store is shared with a group" {
	follow kv.7 'install -d' "s/staff/$(id -g)/"
	kv-set -d mystore colour blue
	run -0 find mystore -type f ! -perm -060
	assert_output ''

	kv-set colour blue
	follow kv.7 'chgrp -R' "s/\$/ $(id -g) s/"
	follow kv.7 'chmod -R' 's/$/ s/'
	kv-set size 7
	run -0 find s ! -perm -060
	assert_output ''
}

@test "kv(7): a group may read a store, but not write to it" {
	kv-set colour blue
	follow kv.7 'g+rX' 's/.*/chmod -R & s/'
	run -0 find s ! -perm -040 -o -perm -020 -o -type d ! -perm -010
	assert_output ''
}

@test "kv(7): a directory is copied, also over an older copy" {
	for colour in blue red; do
		kv-set -d mystore colour $colour
		follow kv.7 'cp -a'
		assert_equal "$(kv-get -d copy colour)" $colour
	done
}

@test "kv(7): a copy waits for a watcher" {
	kv-set colour blue
	run -1 kv-watch -n 1 --exec flock -n s true
}

@test "kv-get(1): the key - is read" {
	kv-set -- - dash
	assert_equal "$(follow kv-get.1 'kv-get -- -' <<<other)" dash
}

@test "kv-del(1): only database 0 is emptied" {
	kv-set --db 3 colour red
	kv-set colour blue
	follow kv-del.1 '--db 0' "s/^/kv-del --force --prefix '' /"
	run -1 kv-get colour
	assert_equal "$(kv-get --db 3 colour)" red
}

@test "kv-queue(1): an urgent job runs first, and a shell gets jobs as data" {
	kv-queue add mail: '$(touch injected)  *'
	kv-set "$(quoted kv-queue.1 urgent)" first
	run -0 follow kv-queue.1 'sh -c' 's/\.\.\./echo/; s/^/kv-queue work --arg mail: /'
	assert_output $'first\n$(touch injected)  *'
}

@test "kv-env(1): the options for protected names allow them" {
	printf 'app:%s\tC\n' lang git_author_name | kv-set --bulk
	run -65 kv-env -p app: true
	follow kv-env.1 '--allow LANG' 's/.*/kv-env -p app: & printenv GIT_AUTHOR_NAME/'
	kv-set app:git_ssh_command false
	run -65 follow kv-env.1 '--allow LANG' 's/.*/kv-env -p app: & true/'
	assert_output --partial GIT_SSH_COMMAND
}

@test "kv-query(7): groups are ranked by their sum" {
	printf '%s\t{"city":"%s","total":%s}\n' a York 40 b York 50 c 'New York' 300 |
		kv-set --bulk
	run -0 follow kv-query.7 'sort -t' 's/^/kv-search --count-by city --sum total | /'
	assert_output $'New York\t1\t300\nYork\t2\t90'
}

# bats test_tags=full
@test "kv-query(7): sqlite3 ranks a column" {
	need sqlite3
	kv-set order:1 '{"city":"York","total":120}'
	kv-set order:2 '{"city":"York","total":80}'
	assert_equal "$(follow kv-query.7 'CREATE TABLE')" $'York|120|1\nYork|80|2'
}

# convert COMMAND INPUT - kv-import(7) turns INPUT into the key db:port.
convert() {
	need "$1"
	printf '%s\n' "$2" | follow kv-import.7 "$1 " | kv-set --bulk --flatten
	assert_equal "$(kv-get db:port)" 5432
}

# bats test_tags=full
@test "kv-import(7): YAML is converted" { convert yq $'db:\n  port: 5432'; }

# bats test_tags=full
@test "kv-import(7): TOML is converted" { convert tomlq $'[db]\nport = 5432'; }

# bats test_tags=full
@test "kv-import(7): INI is converted" { convert jc $'[db]\nport = 5432'; }

@test "kv-import(7): keys are copied to and from a Redis port" {
	kv-set -d first colour blue
	start_server
	unset KV_ADDR
	KV_DIR=first follow kv-import.7 'redis-cli --pipe' "s/\$/ -p $port/"
	KV_DIR=last follow kv-import.7 '--from-redis' "s/6379/$port/"
	assert_equal "$(dump -d last)" $'colour\tblue'
}

@test "kv-import(7): each key is passed to etcdctl with its value" {
	stand_in etcdctl 'printf "[%s]" "$@"'
	kv-set db/a '-x y'
	kv-set db/b ''
	run -0 follow kv-import.7 'etcdctl put'
	assert_output '[put][--][db/a][-x y][put][--][db/b][]'
}

# bats test_tags=full
@test "kv-backup(5): zstd shows the contents of a base" {
	need zstd
	kv-set colour turquoise
	kv-backup archive
	run -0 follow kv-backup.5 'zstd -dc'
	assert_output --partial turquoise
}

# bats test_tags=full
@test "kv-admin(7): an archive is pruned, and copied with rsync" {
	need rsync
	kv-set colour blue
	follow kv-admin.7 'kv-backup --keep' 's/^KV_TOKEN_FILE=[^ ]*//'
	touch archive/unfinished.tmp
	rsync -a --exclude '*.tmp' archive/ copy
	kv-backup --verify copy
	kv-backup --dump copy | kv-set -d restored --bulk
	assert_equal "$(kv-get -d restored colour)" blue
}

@test "kv-backup(1): a continuous backup gets a write, and ends on SIGTERM" {
	start_server
	unset KV_DIR
	command=$(quoted kv-backup.1 '-f --keep' | sed "s/n[123]:65432/127.0.0.1:$port/g")
	sh -c "exec $command" 3>&- &
	backup=$!
	servers+=("$backup")
	eventually test -e archive/000000000001.base
	kv-set colour blue
	kill "$backup"
	reap "$backup"
	run -0 kv-backup --log colour archive
	assert_output --partial blue
}

@test "kv-redis(7): one database is emptied in chunks" {
	kv-set --db 3 colour red
	kv-set colour blue
	follow kv-redis.7 '--db N' 's/ N / 3 /'
	assert_equal "$(dump)" $'colour\tblue'
}

@test "kv-redis(7): the modes of redis-cli that inspect keys work" {
	kv-set colour blue
	start_server
	for mode in --scan --bigkeys --memkeys; do
		run -0 redis-cli -s s/kv.sock $mode
		assert_output --partial colour
	done
}

@test "kv-troubleshooting(7): a dump without its trailer is loaded" {
	printf 'a\tintact\nb\tturquoise\n' | kv-set --bulk
	start_server
	unset KV_ADDR
	flip_text s turquoise
	run -65 sh -c 'kv-get --dump >failed.dump'
	KV_DIR=rest follow kv-troubleshooting.7 'tail -n'
	assert_equal "$(dump -d rest)" $'a\tintact'
}

@test "kv-troubleshooting(7): the request of an operator releases a damaged lock" {
	start_server
	unset KV_ADDR
	nc -NU s/kv.sock <<<'{"op":"lock","key":"deploy","value":"first","ttl":600}'
	stop_server
	flip_text s first
	start_server
	unset KV_ADDR
	run -65 kv-lock -n deploy true
	follow kv-troubleshooting.7 '"op":"unlock"' 's/dir/s/'
	kv-lock -n deploy true
}

@test "kv-ceph(7): the migration gives keys their hash tags" {
	printf '%s\t1\n' cart:7:apples mail:1 user:42 | kv-set -d old --bulk
	follow kv-ceph.7 no-such-key 's/-a front1:65432/-d new/'
	assert_equal "$(kv-get -d new --keys)" $'cart:{7}:apples\nuser:{42}\n{mail}:1'
}
