# owner.bats - one writer at a time whatever becomes of the file that says who it
# is, and files that belong to whom the directory does.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# Of servers in the background, if a test has failed before it ended them.
clean_up() {
	[ ! -s s/kv-serve.pid ] || kill_own "$(cat s/kv-serve.pid)" || true
}

# others_exist - programs can be run as users and in groups that have no name.
others_exist() {
	[ "$(id -u)" -eq 0 ] || skip "only root can become somebody else"
	# Everybody may come this far.
	chmod 755 "$BATS_RUN_TMPDIR" "$BATS_FILE_TMPDIR" "$BATS_TEST_TMPDIR" \
		"$BATS_SUITE_TMPDIR"
	as 7001 kv-get --version || skip "others cannot reach the programs"
}

# as USER PROGRAM [ARGUMENT...] - all of them are in group 7000 besides their own.
as() {
	setpriv --reuid "$1" --regid "$1" --groups 7000 -- "${@:2}"
}

# bats test_tags=full
@test "without the file 'lock' a second server is refused all the same" {
	start_server
	rm s/lock
	run -75 timeout 30 kv-serve -d s --port 0 --socket "$PWD/other"
	assert_output --partial "lslocks"
	[ ! -e s/lock ]
	kv-set k v
	stop_server
	start_server
	[ "$(kv-get k)" = v ]
}

@test "without the file 'lock' the server is still found" {
	start_server
	rm s/lock
	unset KV_ADDR
	kv-set -d s k v
	[ "$(kv-get -d s k)" = v ]
	[ "$(kv-get -a "127.0.0.1:$port" k)" = v ]
}

@test "a server without the file 'lock' and with its socket elsewhere is named" {
	start_server --socket "$PWD/elsewhere"
	rm s/lock
	run -75 kv-set --timeout 0.2 -d s k v
	assert_output --partial "'s' is in use"
	assert_output --partial "lslocks"
}

@test "a writer that is refused by a reader is not sent to a dead process" {
	kv-set -d s k v
	exec 5<s
	flock -s 5
	run -75 kv-set --timeout 0.1 -d s k w
	assert_output --partial "in use by a reader"
	exec 5<&-
	kv-set -d s k w
}

@test "a server whose directory is renamed goes on in it" {
	start_server
	kv-set before 1
	mv s moved
	numbers 60000 | kv-set -a "127.0.0.1:$port" --bulk
	[ "$(kv-get -d moved key60000)" = 'value 60000' ]
	[ ! -e s ]
	kill -TERM "$server"
	reap "$server"
	[ "$(kv-get -d moved --count)" -eq 60001 ]
	kv-serve --check -d moved
}

# bats test_tags=full
@test "a server whose directory was replaced by a copy leaves the copy alone" {
	start_server
	numbers 30000 | kv-set --bulk
	first=$server first_port=$port
	mv s old
	# Paused, so that no file vanishes during the copy.
	kill -STOP "$first"
	cp -a old s
	kill -CONT "$first"
	start_server
	kv-set whose second
	for _ in 1 2 3 4 5 6; do
		numbers 30000 | kv-set -a "127.0.0.1:$first_port" --bulk
	done
	[ "$(kv-get -a "127.0.0.1:$first_port" --count)" -eq 30000 ]
	[ "$(kv-get -a "127.0.0.1:$port" --count)" -eq 30001 ]
	kill -TERM "$first"
	reap "$first"
	[ "$(kv-get whose)" = second ]
	stop_server
	kv-serve --check -d old
	kv-serve --check -d s
	[ "$(kv-get -d s whose)" = second ]
	[ "$(kv-get -d old --count)" -eq 30000 ]
}

# bats test_tags=full
@test "what root writes into somebody's store stays theirs" {
	others_exist
	install -d -o 7001 -g 7001 -m 700 s
	as 7001 kv-set -d s k mine
	for _ in 1 2 3; do
		numbers 30000 | kv-set -d s --bulk
	done
	start_server
	numbers 30000 | kv-set --bulk
	[ "$(as 7001 kv-get -d s key1)" = 'value 1' ]
	stop_server
	kv-serve -b -d s --port 0
	kill "$(cat s/kv-serve.pid)"
	flock s true
	[ -z "$(find s ! -uid 7001 -o ! -gid 7001 -o -perm /077)" ]
	as 7001 kv-set -d s k again
	[ "$(as 7001 kv-get -d s k)" = again ]
	as 7001 kv-serve -b -d s --port 0
	kill "$(cat s/kv-serve.pid)"
	flock s true
}

# bats test_tags=full
@test "a group shares a store" {
	others_exist
	install -d -o 7001 -g 7000 -m 770 s
	as 7001 kv-set -d s k 1
	numbers 30000 | as 7002 kv-set -d s --bulk
	numbers 30000 | as 7001 kv-set -d s --bulk
	as 7002 kv-set -d s k 2
	[ "$(as 7001 kv-get -d s k)" = 2 ]
	[ -z "$(find s ! -gid 7000 -o -perm /007)" ]
	as 7002 kv-serve -b -d s --port 0
	as 7001 kv-set -d s k 3
	[ "$(as 7002 kv-get -d s k)" = 3 ]
	run -77 setpriv --reuid 7003 --regid 7003 --clear-groups kv-get -d s k
	kill "$(cat s/kv-serve.pid)"
	flock s true
}

@test "new files may be read by whom the directory lets in, and written by nobody else" {
	mkdir -m 755 s
	kv-set -d s k v
	[ -z "$(find s -type f ! -perm 644)" ]
	mkdir -m 700 private
	(umask 0 && kv-set -d private k v)
	[ -z "$(find private -type f ! -perm 600)" ]
	kv-set -d made k v
	[ "$(stat -c %a made)" = 700 ]
	[ -z "$(find made -type f ! -perm 600)" ]
}

# bats test_tags=full
@test "root is led to no other file by what a store's owner has put there" {
	others_exist
	for name in lock kv.format.tmp 0000000000000001.log kv-serve.log \
		kv-serve.pid.tmp; do
		for how in dangling symbolic hard; do
			rm -rf s precious
			install -d -o 7001 -g 7001 -m 700 s
			as 7001 kv-set -d s k v
			rm -f "s/$name"
			[ "$how" = dangling ] || (umask 077 && echo secret >precious)
			case $how in
			hard) ln precious "s/$name" ;;
			*) ln -s "$PWD/precious" "s/$name" ;;
			esac
			kv-set -d s k w || true
			if kv-serve -b -d s --port 0; then
				kill "$(cat s/kv-serve.pid)"
				flock s true
			fi
			if [ "$how" = dangling ]; then
				[ ! -e precious ]
			else
				[ "$(cat precious)" = secret ]
				[ "$(stat -c '%u %a' precious)" = '0 600' ]
			fi
		done
	done
}

@test "a directory in a store is not emptied through a link" {
	kv-set -d s k v
	mkdir precious
	echo 1 >precious/kv.format
	echo 2 >precious/file
	ln -s "$PWD/precious" s/incoming
	run kv-set -d s k w
	[ "$(cat precious/*)" = $'2\n1' ]
}

@test "a link in place of a store's file is refused, and named" {
	kv-set -d s k v
	mv s/lock elsewhere
	ln -s ../elsewhere s/lock
	run -74 kv-set -d s k w
	assert_output --partial "'lock' file: refusing to follow a symbolic link"
}

@test "what is no regular file does not hold anybody up" {
	for name in lock kv.format 0000000000000001.log kv-serve.log; do
		rm -rf s
		kv-set -d s k v
		rm -f "s/$name"
		mkfifo "s/$name"
		run timeout 20 kv-serve -b -d s --port 0
		[ "$status" -ne 0 ]
		[ "$status" -ne 124 ]
		assert_output --partial "not a regular file"
	done
}
