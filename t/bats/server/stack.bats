# stack.bats - the server under any "ulimit -s".

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

clean_up() {
	kv-serve --stop -d s
}

# survives BYTES [OPTION...] - recursion to Lua's limit, in place and on a thread.
survives() {
	local spin

	need_lua
	prlimit --stack="$1" true || skip 'the hard limit is lower'
	! sanitized || skip 'a sanitizer needs its own stack limit'
	prlimit --stack="$1" kv-serve -b -d s --port none "${@:2}" 3>&-
	for spin in 0 1e7; do
		run -0 redis-cli -s s/kv.sock eval "
			for _ = 1, $spin do end
			local nested = ('['):rep(999) .. (']'):rep(999)
			local function dive() ('x'):gsub('.', dive) end
			local function again() cjson.decode(nested); ('x'):gsub('.', again) end
			return xpcall(dive, again) or 'caught'" 0
		assert_output caught
	done
	head -c 4000000 /dev/zero | kv-set -a unix:s/kv.sock large -
	kv-serve --stop -d s
	grep -q 'stopping on SIGTERM' s/kv-serve.log
}

@test "a deep script is safe with an unlimited stack" {
	survives unlimited
}

@test "a deep script is safe with a small stack" {
	survives 49152
	survives 1048576 --threads 2
}
