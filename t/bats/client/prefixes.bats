#!/usr/bin/env bats
# One rule says what a prefix covers in every command that replaces or renames it.
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	load ../support/stores
	in_directory
}

# take COMMAND NAME [OPTION] - removes the store's other keys under that name.
take() {
	case $1 in
	pairs) kv-set --bulk --replace "${@:2}" <<<"$2	v" ;;
	dump) kv-set --bulk --replace "${@:2}" own.dump ;;
	stream) kv-set --bulk --replace "${@:2}" own.stream ;;
	restore) kv-backup --restore -p "${@:2}" archive ;;
	mv) kv-mv --force -p "${@:2}" moved: ;;
	esac
}

# check NAME KEY [ADVICE] - with advice, the key is a neighbour.
check() {
	rm -rf archive
	kv-set "$1" v
	kv-backup archive
	kv-get --dump -p "$1" >own.dump
	kv-watch --once --json "$1" >own.stream
	for command in pairs dump stream restore mv; do
		kv-set "$2" other
		if [ $# = 3 ]; then
			run -2 take $command "$1"
			assert_output --partial "would also take '$2': $3"
			[ $command = stream ] || run -2 take $command "$1" --dry-run
			assert_equal "$(kv-get "$2")" other
			take $command "$1" --any-suffix
		else
			take $command "$1"
		fi
		run -1 kv-get "$2"
	done
	kv-del -p moved:
}

check_all() {
	check user: user:42:x
	check user user42
	check user users:count "end it with its separator, as in 'user:'"
	check app app/x "end it with its separator, as in 'app/'"
	check user:42 user:420 "end it with its separator, as in 'user:42:'"
	check user:42 user:420000000000000007
	check q1 q10000000007
	check q1 q100000000007 ''
	check doc doctor ''
}

@test "all commands agree on a prefix's neighbours in a directory" { check_all; }

@test "all commands agree on a prefix's neighbours on a server" {
	on_server
	check_all
}

@test "a neighbour in the input or the archive is refused too" {
	kv-set user:420 old
	kv-backup archive
	kv-del user:420
	run -2 kv-backup --restore -p user:42 archive
	assert_output --partial --key
	run -2 kv-backup --restore -d new -p user:42 archive
	run -2 kv-set --bulk --replace user:42 <<<$'user:420\tv'
	run -1 kv-get user:420
	[ ! -e new ]
}

@test "an undo keeps the rule of its restore" {
	kv-set user:42 old
	kv-backup archive
	kv-set user:42 new
	careful=$(kv-backup --restore -p user:42 archive)
	plain=$(kv-backup --restore -p user:42 --any-suffix archive)
	kv-set user:420 later
	run -2 kv-backup --restore --at "$careful" archive
	assert_output --partial "would also take 'user:420'"
	kv-backup --restore --at "$plain" archive
	assert_equal "$(dump | xargs)" 'user:42 old'
	kv-set user:420 later
	kv-backup --restore --at "$careful" --any-suffix archive
	assert_equal "$(dump | xargs)" 'user:42 new'
}

@test "the refusal names the separator that follows the name" {
	printf '%s\tv\n' user-policy user:1 users/x | kv-set --bulk
	run -2 kv-mv -p user person
	assert_output --partial "as in 'user:'"
}

# bats test_tags=quick
@test "kv-mv --dry-run prints the names, and has the status of the rename" {
	printf '%s\tv\n' a:1 a:2 a:a:1 b:2 | kv-set --bulk
	run -0 kv-mv --dry-run -p a: a:a:
	assert_output $'a:1\ta:a:1\na:2\ta:a:2\na:a:1\ta:a:a:1'
	run -1 kv-mv --dry-run -p a: b:
	assert_output "kv-mv: 'b:2' exists"
	run -0 kv-mv --dry-run --force a:2 b:2
	assert_output $'a:2\tb:2'
	run -1 kv-mv --dry-run a:2 a:1
	run -1 kv-mv --dry-run a: c:
	assert_equal "$(kv-get -k -p '' | xargs)" 'a:1 a:2 a:a:1 b:2'
}

@test "kv-env takes a bare name with --any-suffix" {
	kv-set appHOST db
	run -2 kv-env -p app printenv HOST
	assert_output --partial --any-suffix
	assert_equal "$(kv-env -p app --any-suffix printenv HOST)" db
}
