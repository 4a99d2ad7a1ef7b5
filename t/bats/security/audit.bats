# audit.bats - the audit log has every reader of all values, and loses no entry.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	local user

	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	umask 077
	for user in 'reader r:' 'app rw:app:'; do
		head -c 32 /dev/urandom | base64 >"${user% *}.token"
		echo "${user% *} $(kv-serve --hash-token <"${user% *}.token") ${user#* }"
	done >users
	start_server --users users
	kv-set app:k private
}

# as NAME COMMAND... - runs it as that user, over TCP.
as() {
	KV_TOKEN_FILE=$1.token KV_ADDR=127.0.0.1:$port "${@:2}"
}

# flood N REQUEST [USER] - sends the JSON request N times on one connection.
flood() {
	{
		[ $# -lt 3 ] || echo "{\"op\":\"auth\",\"token\":\"$(<"$3.token")\"}"
		yes "$2" | head -n "$1"
	} | KV_ADDR=127.0.0.1:$port talk >/dev/null
}

# has_entries N LINE SOURCE - the lines in full and the counts add up to N.
has_entries() {
	[ "$(awk -v line="$2" -v source="more $3 in the" '
		index($0, line) { n++ }
		index($0, source) { sub(/.*audit: /, ""); n += $1 }
		END { print n }' s.log)" = "$1" ]
}

@test "backups and subscribers are logged with their user and address" {
	local at="at 127.0.0.1:[0-9]+$"

	as reader kv-backup archive
	as reader kv-watch --once --prefix '' | grep private
	as app kv-watch --once --prefix $'app:\n'
	printf 'AUTH %s\r\nPSUBSCRIBE __keyspace@0__:*\r\n' "$(<app.token)" |
		KV_ADDR=127.0.0.1:$port talk
	run -77 as app kv-backup other
	run -0 cat s.log
	assert_line --regexp "back up all keys and values: requested by 'reader' $at"
	assert_line --regexp "subscribe to all keys and values: requested by 'reader' $at"
	assert_line --regexp "with prefix 'app:\\\\n': requested by 'app' $at"
	assert_line --regexp "keyspace notifications: requested by 'app' $at"
	assert_line --regexp "back up all keys and values: denied to 'app' $at"
}

@test "a subscriber that may read none of its keys is refused" {
	run -77 as app kv-watch --once --state position secret:
	assert_output --partial "'app' may not read all keys with prefix 'secret:'"
	[ ! -s position ]
	run -77 as app timeout 60 kv-watch secret:
	grep "with prefix 'secret:': denied to 'app'" s.log
	as app kv-watch --once '' | grep private
}

@test "a flood is counted, and does not hide another user's dump" {
	flood 500 '{"op":"scan"}' app
	as reader kv-get --dump | grep private
	grep "read all keys and values: requested by 'reader'" s.log
	eventually has_entries 500 "values: requested by 'app'" \
		"reads of all keys by 'app' at 127.0.0.1"
	[ "$(wc -l <s.log)" -lt 250 ]
}

@test "the last counts are logged when the server stops" {
	flood 300 '{"op":"cluster_remove","node":"n1"}' app
	flood 200 '{"op":"auth","token":"wrong"}'
	stop_server
	has_entries 300 "denied to 'app'" "denied admin commands by 'app' at 127.0.0.1"
	has_entries 200 'invalid token' 'failed authentications from 127.0.0.1'
}
