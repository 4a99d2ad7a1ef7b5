# libraries.bats - how the build finds its libraries, and a build without Lua.

setup() {
	load ../support/helper
	tree=$(realpath "$source_dir")
	libraries=$tree/cmd/install/libraries
	cd "$BATS_TEST_TMPDIR" || exit
}

# hide HEADER... - the compiler fails on them.
hide() {
	mkdir -p include
	for header; do
		echo '#error not installed' >"include/$header"
	done
	export CPATH=$PWD/include
}

@test "an older compiler is refused in one sentence, before anything is installed" {
	printf '#!/bin/sh\nexec %s -U__GNUC__ -D__GNUC__=15 -U__clang_major__ "$@"\n' \
		"${CC:-gcc}" >older
	chmod +x older
	for compiler in "$PWD/older" missing; do
		run -2 env -u MAKEFLAGS make -s -C "$tree" CC="$compiler" BUILD="$PWD/build" demo
		assert_equal "${#lines[@]}" 1
		assert_output --partial "kv requires GCC 16 or later, which '$compiler' is not"
	done
	env -u MAKEFLAGS make -n -C "$tree" CC=missing uninstall
}

@test "a library's prefix comes from pkg-config, and its archive only from there" {
	mkdir lib
	touch lib/libxxhash.so
	printf '%s\n' 'Name: x' 'Description: x' 'Version: 1' "Cflags: -I$PWD/include" \
		"Libs: -L$PWD/lib -lxxhash" >libxxhash.pc
	LDFLAGS='' PKG_CONFIG_PATH=$PWD run -0 "$libraries" flags libxxhash-dev
	assert_line "-isystem$PWD/include"
	assert_line "-L$PWD/lib -Wl,-rpath,$PWD/lib"
	assert_line -lxxhash
	touch lib/libxxhash.a
	LDFLAGS='' PKG_CONFIG_PATH=$PWD run -0 "$libraries" flags libxxhash-dev
	assert_line "$PWD/lib/libxxhash.a"
}

@test "a library that pkg-config does not know is linked by its name" {
	PKG_CONFIG=false run -0 "$libraries" flags libuv1-dev
	assert_output -luv
}

@test "on Debian, the build has a static Lua" {
	[ -e /usr/include/lua5.1/lua.h ] || skip "Debian's Lua is not installed"
	[ -z "${LUA:-}${PKG_CONFIG:-}${PKG_CONFIG_PATH:-}" ] || skip 'Lua was chosen otherwise'
	grep -q '^static ' "$BUILD/lua"
}

@test "a later version of Lua is not taken" {
	hide lua.h
	printf '#define %s\n' 'lua_close(x)' 'LUA_VERSION_NUM 504' >include/lua.h
	run -1 "$libraries" lua
}

# bats test_tags=full
@test "a missing Lua is a notice, and with LUA=yes an error" {
	hide lua.h
	LUA='' run -0 "$libraries" check
	assert_output --partial 'Lua 5.1 was not found'
	LUA=yes run -69 "$libraries" check
	assert_line '  liblua5.1-0-dev'
}

# bats test_tags=full
@test "without apt, all that is missing is named, and nothing else" {
	mkdir bin
	ln -s /usr/bin/* bin
	compiler=${CC:-gcc}
	ln -sf "$(command -v "${compiler%% *}")" bin
	rm -f bin/{apt-get,dpkg-query,jq}
	ln -s "$tree/cmd" .
	hide lua.h
	env PATH="$PWD/bin" DEPS= LUA= "$tree/t/deps" build
	hide uv.h csv.h
	run -69 env PATH="$PWD/bin" DEPS= LUA= "$tree/t/deps" build check
	assert_line '  jq libcsv-dev libuv1-dev'
	assert_line 'libuv1-dev provides <uv.h> and libuv'
}

# bats test_tags=full
@test "a node without Lua forwards and replicates scripts, and refuses them as leader" {
	need_lua
	load ../support/cluster
	mkdir objects
	cp -a "$BUILD"/{cmd,common,flags,lua} objects
	hide lua.h luaconf.h lauxlib.h lualib.h
	make -C "$tree" -j1 -s BUILD="$PWD/objects" LUA= "$PWD/objects/kv-serve"
	plan_cluster 2
	start_node n1
	PATH=$PWD/objects:$PATH start_node n2 --election-timeout 10000
	export KV_ADDR=127.0.0.1:${ports[n1]},127.0.0.1:${ports[n2]}
	eventually kv-set k 1
	eventually kv-cluster transfer n1
	run -0 redis-cli -p "${ports[n2]}" eval 'return redis.call("incr", "k")' 0
	assert_output 2
	run -0 redis-cli -p "${ports[n1]}" script load 'return 1'
	assert_output e0e1f9fabfc9d4800c877a703b823ac0578ff8db
	run -0 redis-cli -p "${ports[n2]}" script load 'return 2'
	assert_output --partial 'built without Lua'
	eventually kv-cluster transfer n2
	for node in n1 n2; do
		run -0 redis-cli -p "${ports[$node]}" eval 'return redis.call("incr", "k")' 0
		assert_output --partial 'built without Lua'
	done
	[ "$(kv-get k)" = 2 ]
}
