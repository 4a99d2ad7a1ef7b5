# search_helper.bash - lets the search suites run over Ceph too. Load it after
# the helper, in the test's directory.
#
# A front end searches only if it is told to, and "-d s" needs a server there.
# So one is started at once, and start_server replaces it.
# shellcheck disable=SC2154 # the helper sets variables

if in_ceph; then
	start_server() {
		! kill -0 "$server" 2>/dev/null || stop_server
		[[ " $* " == *' --search '* ]] || set -- --search all "$@"
		spawn_server "$@" ||
			fail "kv-serve does not start: $(cat "$store.log")"
	}
	start_server
fi
