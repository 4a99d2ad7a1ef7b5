# shellcheck shell=bash
# The bats library of kv: temporary stores, and assertions on keys.
#
#	bats_load_library kv
#	setup() { kv_setup; }
#	teardown() { kv_teardown; }
#
# kv-bats(7) describes the functions. Those that inspect the cluster need jq.
# Names that begin with an underscore are private.

_kv_fail() {
	printf 'kv: %s\n' "$*" >&2
	return 1
}

# ---- setup and teardown ----

_kv_template() {
	echo "${BATS_TEST_TMPDIR:-${BATS_FILE_TMPDIR:-$BATS_SUITE_TMPDIR}}/kv.XXXXXX"
}

_kv_setup_directory() {
	local dir

	[ $# -eq 1 ] || _kv_fail 'kv_setup --directory takes no other option' || return
	dir=$(mktemp -d "$(_kv_template)") || return
	_kv_directories+=("$dir")
	export KV_DIR=$dir
	unset KV_ADDR KV_CLUSTER KV_TOKEN_FILE
	kv-set --create
}

# kv_setup --directory - creates a plain directory.
# kv_setup [OPTION...] - starts a cluster with the options of "kv-cluster run".
#
# Its command prints the environment and then waits for this shell to exit, so
# the cluster ends even if kv_teardown is never called. It is no job of this
# shell, where a test's "wait" would block on it.
kv_setup() {
	local fifo fd pid address dir

	_kv_path=$PATH # for kv_teardown, since the test may narrow PATH
	if [ "${1-}" = --directory ]; then
		_kv_setup_directory "$@"
		return $?
	fi
	fifo=$(mktemp -u "$(_kv_template)") && mkfifo "$fifo" || return
	(
		# shellcheck disable=SC2016 # sh expands them
		kv-cluster run "$@" -- sh -c 'echo "$$ $KV_ADDR $KV_CLUSTER"
			while kill -0 "$1"; do sleep 1 >/dev/null; done' sh "$$" \
			>"$fifo" 2>"$fifo.err" </dev/null 3>&- 4>&- &
	)
	exec {fd}<"$fifo"
	if ! read -r -u "$fd" pid address dir; then
		exec {fd}<&-
		_kv_fail "cannot start a cluster: $(cat "$fifo.err")" || :
		rm -f "$fifo" "$fifo.err"
		return 1
	fi
	rm -f "$fifo" "$fifo.err"
	_kv_clusters+=("$fd $pid $dir")
	export KV_ADDR=$address KV_CLUSTER=$dir
	unset KV_DIR KV_TOKEN_FILE
}

# kv_teardown - removes the stores of kv_setup and waits until they are gone.
# After a failed test it first prints the end of each node's log.
kv_teardown() {
	local cluster fd pid dir why PATH=${_kv_path-}${PATH:+:$PATH}

	for cluster in ${_kv_clusters[@]+"${_kv_clusters[@]}"}; do
		read -r fd pid dir <<<"$cluster"
		if [ -n "${BATS_TEST_NAME:-}" ] &&
			[ -z "${BATS_TEST_COMPLETED:-}${BATS_TEST_SKIPPED:-}" ]; then
			tail -v -n 20 "$dir"/*/kv-serve.log || :
		fi
		# At end of file it has ended, and its number may be another's.
		read -r -t 0 -u "$fd" || kill "$pid" || :
		cat <&"$fd"
		exec {fd}<&-
		[ "${KV_CLUSTER:-}" != "$dir" ] || unset KV_ADDR KV_CLUSTER
	done
	_kv_clusters=()
	for dir in ${_kv_directories[@]+"${_kv_directories[@]}"}; do
		[ ! -d "$dir" ] || why=$(kv-serve --stop -d "$dir" 2>&1) ||
			_kv_fail "cannot stop the server: $why" || return 1
		rm -rf "$dir" || return 1
		[ "${KV_DIR:-}" != "$dir" ] || unset KV_DIR
	done
	_kv_directories=()
}

# ---- assertions ----

# kv_assert_value KEY VALUE - the key has exactly this value.
kv_assert_value() {
	local value

	[ $# -eq 2 ] || _kv_fail 'usage: kv_assert_value KEY VALUE' || return
	# In hexadecimal, because a variable cannot hold NUL. The status follows.
	value=$(
		kv-get -- "$1" | od -A n -v -t x1
		echo "${PIPESTATUS[0]}"
	) || :
	_kv_check_found "$1" "${value##*$'\n'}" || return
	[ "$value" != "$(
		printf %s "$2" | od -A n -v -t x1
		echo 0
	)" ] || return 0
	_kv_fail "key ${1@Q} has the wrong value" || :
	printf '  expected: %s\n  actual:   %s\n' "${2@Q}" "$(_kv_quote "$value")" >&2
	return 1
}

# Quotes the beginning of a value that kv_assert_value has read.
_kv_quote() {
	local bytes escaped='' text

	read -r -d '' -a bytes <<<"${1:0:4096}" || :
	unset 'bytes[-1]'
	[ ${#bytes[@]} -eq 0 ] || printf -v escaped '\\x%s' "${bytes[@]}"
	printf -v text %b "${escaped//\\x00/\\\\0}"
	printf '%s' "${text@Q}"
	[ ${#1} -le 4096 ] || printf ...
}

# _kv_check_found KEY STATUS - of kv-get.
_kv_check_found() {
	case $2 in
	0) ;;
	1) _kv_fail "key ${1@Q} does not exist" ;;
	*) _kv_fail "cannot read key ${1@Q}: kv-get exited with status $2" ;;
	esac
}

# kv_assert_exists KEY
kv_assert_exists() {
	local result=0

	[ $# -eq 1 ] || _kv_fail 'usage: kv_assert_exists KEY' || return
	kv-get -- "$1" >/dev/null || result=$?
	_kv_check_found "$1" $result
}

# kv_assert_missing KEY - fails too if the store cannot be read.
kv_assert_missing() {
	local result=0

	[ $# -eq 1 ] || _kv_fail 'usage: kv_assert_missing KEY' || return
	kv-get -- "$1" >/dev/null || result=$?
	[ $result -ne 1 ] || return 0
	_kv_check_found "$1" $result && _kv_fail "key ${1@Q} exists"
}

# kv_assert_count PREFIX N - N keys begin with the prefix.
kv_assert_count() {
	local count

	[ $# -eq 2 ] || _kv_fail 'usage: kv_assert_count PREFIX N' || return
	count=$(kv-get --count --prefix="$1") ||
		_kv_fail "cannot count keys: kv-get exited with status $?" || return
	[ "$count" = "$2" ] ||
		_kv_fail "expected $2 keys with prefix ${1@Q}, found $count"
}

# ---- waiting ----

# kv_eventually COMMAND... - repeats it, in this shell, until it succeeds.
kv_eventually() {
	local _kv_limit=${KV_BATS_TIMEOUT:-60} _kv_start=$SECONDS

	until "$@"; do
		[ $((SECONDS - _kv_start)) -le "$_kv_limit" ] ||
			_kv_fail "no success within $_kv_limit seconds: $*" || return
		sleep 0.05
	done
}

# ---- the state of the cluster ----

# The archive of "make dist" has a jq of its own, beside this file.
_kv_jq() {
	local here=${BASH_SOURCE[0]%/*}

	if command -v jq >/dev/null || [ ! -e "$here/jq" ]; then
		jq "$@"
	else
		"$here/../../kv/ld.so" --library-path "$here/../../kv" "$here/jq" "$@"
	fi
}

# kv_status FILTER [JQ-OPTION...] - applies a jq filter to the cluster's status,
# with or without a quorum.
kv_status() {
	local json

	json=$(kv-cluster status --json 2>/dev/null) || [ -n "$json" ] ||
		json=$(kv-cluster status --json) || return
	_kv_jq -r "${@:2}" "$1" <<<"$json"
}

_kv_holds() {
	kv_status "$1" -e >/dev/null
}

# kv_await FILTER - waits until the filter is true.
kv_await() {
	kv_eventually _kv_holds "$1" && return
	kv-cluster status >&2 || :
	return 1
}

# _kv_node FILTER - prints a node's name as soon as the filter yields one.
_kv_node() {
	kv_status ".mode == \"primary\"" -e >/dev/null ||
		_kv_fail 'only --mode raft has a leader and followers' || return
	kv_eventually kv_status "$1 // empty" -e
}

kv_leader() {
	_kv_node .leader
}

kv_follower() {
	_kv_node '[.nodes[] | select(.role == "follower")][0].node'
}

# kv_address NODE
kv_address() {
	# shellcheck disable=SC2016 # a variable of jq
	kv_status '.nodes[] | select(.node == $node).address' -e --arg node "$1" ||
		_kv_fail "no node ${1@Q}"
}
