# install.bats - what make install puts where, and whether others can use it.
# bats file_tags=full
# cpu_budget=4

setup_file() {
	umask 077
	load ../support/helper
	tree=$(realpath "$source_dir")
	export tree root=$BATS_FILE_TMPDIR/root
	# With the flags of the make that runs the tests, if one does: nothing
	# is built again.
	make -C "$tree" -j1 -s install BUILD="$(realpath --relative-to="$tree" "$BUILD")" PREFIX=/opt/kv \
		DESTDIR="$root" >"$BATS_FILE_TMPDIR/log" 2>&1 ||
		fail "$(cat "$BATS_FILE_TMPDIR/log")"
}

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

@test "everybody can read what was installed under a private umask" {
	run -0 find "$root/opt" ! -type l ! -perm -o+r
	assert_output ''
}

# bats test_tags=quick
@test "every program is installed and runs" {
	for source in "$tree"/cmd/kv-*; do
		program=$(basename "$source")
		run -0 "$root/opt/kv/bin/$program" --version
	done
}

# bats test_tags=quick
@test "every page is installed in its section, readable by all" {
	for page in "$tree"/man/*.[1-8]; do
		cmp "$page" "$root/opt/kv/share/man/man${page##*.}/$(basename "$page")"
	done
	[ -z "$(find "$root" -type f ! -perm -444)" ]
}

# bats test_tags=quick
@test "each function of the library leads to libkv(3)" {
	sed -n 's/^\.Nm \(kv_[a-z_]*\).*/\1/p' "$tree/man/libkv.3" >names
	grep -qx kv_open names
	while read -r name; do
		cmp "$tree/man/libkv.3" "$root/opt/kv/share/man/man3/$name.3"
	done <names
}

# bats test_tags=quick
@test "bats loads the installed library" {
	export BATS_LIB_PATH=$root/opt/kv/lib/bats
	unset -f kv_assert_value
	bats_load_library kv
	"$root/opt/kv/bin/kv-set" -d s k v
	KV_DIR=s kv_assert_value k v
}

@test "the units give the server no more rights than it needs" {
	for unit in "$root"/opt/kv/lib/systemd/system/*.service; do
		run -0 systemd-analyze security --offline=yes --threshold=20 "$unit"
		grep -qx 'ExecStart=/opt/kv/bin/kv-serve .*' "$unit"
	done
	run ! grep -rE '@[A-Z]+@' "$root/opt/kv/lib/systemd" "$root/opt/kv/lib/sysusers.d"
}

@test "systemd takes the units and the user from any prefix, as the page says" {
	mkdir system
	cp -r "$root/opt" system
	sed -n 's/^systemctl enable --now \(.*\)/\1/p; s/^systemd-sysusers \(.*\)/\1/p' \
		"$tree/man/kv-admin.7" | grep '^/opt' >paths
	{ read -r user; read -r unit; } <paths
	run -0 systemd-sysusers --root="$PWD/system" --dry-run - <"system$user"
	assert_output --partial "Creating user 'kv-serve'"
	systemctl --root="$PWD/system" enable "$unit"
	[ "$(readlink system/etc/systemd/system/kv-serve.service)" = "$unit" ]
}

# bats test_tags=quick
@test "kv.pc names the place, the version and the libraries" {
	export PKG_CONFIG_PATH=$root/opt/kv/lib/pkgconfig
	[ "$(pkg-config --variable=prefix kv)" = /opt/kv ]
	[ "$(kv-get --version)" = "kv-get $(pkg-config --modversion kv)" ]
	run -0 pkg-config --libs kv
	assert_output --partial '-L/opt/kv/lib -lkv'
}

# bats test_tags=quick
@test "the installed libraries export nothing but kv.h" {
	sed -n 's/.*[ *]\(kv_[a-z_]*\)(.*/\1/p' "$root/opt/kv/include/kv.h" |
		grep -v '_fn$' | sort -u >api
	[ "$(wc -l <api)" -ge 14 ]
	nm -j --defined-only --extern-only "$root/opt/kv/lib/libkv.a" |
		grep -v '^kv__' | sort | diff api -
	# Some linkers export the bounds of the fuzzers' coverage sections, and
	# "make coverage" links a runtime in.
	nm -j --defined-only --dynamic "$root/opt/kv/lib/libkv.so.0" |
		grep -Ev '^__(start|stop)___sancov_|__llvm_profile|^lprof' | sort | diff api -
}

# instrumentation - what a sanitized library drags along.
instrumentation() {
	if grep -q __asan_init "$root/opt/kv/lib/libkv.a"; then
		echo -fsanitize=address,undefined
	fi
}

# run_example FLAG... - builds the example of libkv(3) with these flags and runs it.
run_example() {
	awk '/^\.Ed/ { on = 0 } on; /^\.Bd -literal/ { on = 1 }' \
		"$root/opt/kv/share/man/man3/libkv.3" | sed 's/\\e/\\/g' >example.c
	# shellcheck disable=SC2046 # several flags
	${CC:-gcc} -Wall -Wextra -Werror example.c -o example "$@" $(instrumentation)
	run -0 env -u LD_LIBRARY_PATH ./example
	assert_line 'ada = 1815'
	assert_line 'grace = 1906'
}

# flags_of PACKAGE - sets $flags for a prefix that the loader does not search.
flags_of() {
	read -r -a flags < <(PKG_CONFIG_PATH=$root/opt/kv/lib/pkgconfig \
		pkg-config --define-variable=prefix="$root/opt/kv" --cflags --libs "$1")
}

# bats test_tags=quick
@test "the example of libkv(3) links statically with pkg-config kv, and runs" {
	flags_of kv
	run_example "${flags[@]}"
	run -0 readelf -d example
	refute_output --partial libkv
}

# bats test_tags=quick
@test "the example of libkv(3) links dynamically with pkg-config kv-shared, and runs" {
	flags_of kv-shared
	run_example "${flags[@]}"
	run -0 readelf -d example
	assert_output --partial 'Shared library: [libkv.so.0]'
}

@test "the link line of each earlier release works" {
	flags=(-I"$root/opt/kv/include" -L"$root/opt/kv/lib")
	run_example "${flags[@]}" -lkv -lcjson -lbsd -lxxhash -lutf8proc -lpthread
	run_example "${flags[@]}" -Wl,-u,kv_search_full_text \
		-lkv -lcjson -lbsd -lxxhash -lutf8proc -lstemmer -lpthread -lm
}

@test "all of libkv.a can be linked into a shared object" {
	flags_of kv
	# shellcheck disable=SC2046 # several flags
	${CC:-gcc} -shared -Wl,-z,defs,-z,text -o binding.so -Wl,--whole-archive \
		"$root/opt/kv/lib/libkv.a" -Wl,--no-whole-archive "${flags[@]}" $(instrumentation)
	run_example -I"$root/opt/kv/include" "$PWD/binding.so"
}

@test "another language can load libkv.so.0 at run time" {
	! sanitized || skip 'the sanitizer must be loaded first'
	run -0 /usr/bin/python3 - "$root/opt/kv/lib/libkv.so.0" <<-'END'
		import ctypes as c, sys
		kv, db = c.CDLL(sys.argv[1]), c.c_void_p()
		options = (c.c_char_p * 3)(None, b"missing")
		assert kv.kv_open(c.byref(db), options) != 0
		kv.kv_error_detail.restype = c.c_char_p
		print(kv.kv_error_detail().decode())
	END
	assert_output --partial 'no such directory'
}

@test "kv.h compiles alone, as C99 and as C++ would see it" {
	echo '#include <kv.h>' >alone.c
	${CC:-gcc} -std=c99 -Wall -Wextra -Wpedantic -Werror -I"$root/opt/kv/include" \
		-c alone.c -o alone.o
	run -0 grep -c 'extern "C"' "$root/opt/kv/include/kv.h"
}

@test "without the headers of librados make builds, and --rados says what to install" {
	mkdir -p include/rados objects
	echo '#error not installed' >include/rados/librados.h
	cp -a "$BUILD"/{cmd,common,flags,lua} objects
	rm -rf objects/common/coord/ceph
	CPATH=$PWD/include make -C "$tree" -j1 -s BUILD="$PWD/objects" \
		--eval 'override undefine CEPH' "$PWD/objects/kv-serve"
	run -69 timeout 60 objects/kv-serve --rados pool --port 0
	assert_output --partial 'install librados-dev'
}

@test "without a library, make and make install name its package and make deps" {
	mkdir include
	echo '#error not installed' | tee include/uv.h >include/zstd.h
	for target in all install; do
		CPATH=$PWD/include run -2 make -C "$tree" -j1 BUILD="$PWD/objects" \
			DESTDIR="$PWD/root" $target
		assert_line '  libuv1-dev libzstd-dev'
		assert_line --partial 'make deps'
	done
}

@test "compile lines are short unless V=1" {
	local object=$PWD/objects/common/base/buf.o

	run -0 env -u MAKEFLAGS make -C "$tree" BUILD="$PWD/objects" "$object"
	assert_line '  CC  common/base/buf.c'
	refute_output --partial -Wall
	run -0 env -u MAKEFLAGS make -C "$tree" BUILD="$PWD/objects" -B V=1 "$object"
	assert_output --partial -Wall
}

# jobs_of ARGUMENT... - the -j that make would run its commands with.
jobs_of() {
	# shellcheck disable=SC2016 # for make
	printf '%s\n' 'all install clean: | jobs' \
		'jobs: ; $(error jobs=$(filter -j%,$(MAKEFLAGS)))' >jobs.mk
	env -u MAKELEVEL make -C "$tree" -f Makefile -f "$PWD/jobs.mk" -n \
		BUILD="$PWD/objects" "$@" 2>&1 | sed -n 's/.* jobs=\([-j0-9]*\).*/\1/p'
}

@test "make and make install use every processor, unless -j is given" {
	export MAKEFLAGS='' OMP_NUM_THREADS=7 # which nproc prints
	assert_equal "$(jobs_of all)" -j7
	assert_equal "$(jobs_of install)" -j7
	assert_equal "$(jobs_of -j3 install)" -j3
	assert_equal "$(MAKEFLAGS=-j1 jobs_of all)" -j1
	assert_equal "$(jobs_of clean all)" ''
}

@test "uninstall leaves nothing behind" {
	cp -r "$root" again
	make -C "$tree" -j1 -s uninstall PREFIX=/opt/kv DESTDIR="$PWD/again"
	[ -z "$(find again ! -type d)" ]
}

@test "install-strip installs smaller programs" {
	make -C "$tree" -j1 -s install-strip BUILD="$(realpath --relative-to="$tree" "$BUILD")" \
		PREFIX=/opt/kv DESTDIR="$PWD"
	opt/kv/bin/kv-get --version
	[ "$(wc -c <opt/kv/bin/kv-get)" -lt "$(wc -c <"$root/opt/kv/bin/kv-get")" ]
}
