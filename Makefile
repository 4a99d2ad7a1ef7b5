# Makefile of the kv toolkit, for GNU make.
#
#	make demo       install what is missing, build, and watch it work
#	make check      install what is missing, build, and run the quick tests
#
#	make deps       install what the build, the demo and the quick tests need
#	make            build into build/, on all processors; V=1 shows the commands
#	make install    PREFIX=/usr/local, DESTDIR for packagers; uninstall undoes
#	make install-strip  the same without debug information
#	make dist       an archive for any Linux, in build/; DIST_PREFIX=/opt/kv
#	make deb        a Debian package in build/, for apt
#	make image      a container image; check-image tests it
#	make precheck   lint what changed, and run the quick tests under ASan
#	make check-full all tests that need no other build and no Ceph
#	make sanitize   the quick tests under the address and UB sanitizers
#	make tsan       event loops and threaded searches under the thread sanitizer
#	make lint       warnings as errors, static checks, scripts, pages
#	make fuzz       feed anything to the parsers, a minute each
#	make check-long the tests that take longer the more they look for
#	make check-releases  clusters that mix this tree and the last release
#	make check-rados  front ends over a throw-away Ceph cluster
#	make check-systemd  the package in a booted Debian, as root
#	make check-dist  the archive in a root that has only busybox
#	make check-network  clusters over slow and lossy links, as root
#	make arm        build for 64-bit Arm; check-arm runs the unit tests there
#	make bench      speed against Redis and Valkey; BENCH="get set" for a part
#	make bench-compare  everyday jobs against the last release, or BASE=COMMIT
#	make bench-limits   against a server that does nothing, and the disk
#	make bench-loops    reads on two event loops against one, without sockets
#	make bench-search   words and filters against SQLite and Lucene
#	make bench-near     vector search against Redis 8 and hnswlib
#	make bench-cluster  a cluster of three against three etcd; BENCH="write read"
#	make bench-network  the same on links of 100 ms; needs root
#	make bench-directory  a get and a set without a server against sqlite3
#	make bench-shell    a sheet of a million rows, likewise
#	make bench-rados    front ends against librados itself
#	make bench-rados-changes  their change log, subscribers and locks
#	make bench-growth   each command on large stores; see t/bench/growth
#	make bench-disk     disk and memory, and --compress, against Kvrocks
#	make bench-backup   kv-backup on a large store; see t/bench/backup
#	make bench-replace  replacing a node of a cluster, idle and under load
#	make mutants    bugs planted on purpose, which the tests must notice
#	make coverage   the tests' line and branch coverage of the store; with
#	                SINCE=COMMIT, the changed branches that no test of CI takes
#	make clean
#
# Everything built lies below build/, so that the flavours (plain, sanitized,
# covered) live side by side. "make check TESTS=t/bats/import/bulk.bats" runs one
# suite; DEPS=no never calls apt. Ceph support is built if the headers of
# librados are installed; CEPH=yes or CEPH=no overrides that. Likewise scripts
# need Lua 5.1, and LUA=yes or LUA=no. Libraries are found through pkg-config
# (PKG_CONFIG, PKG_CONFIG_PATH), or else through CPPFLAGS and LDFLAGS.

PREFIX ?= /usr/local
DESTDIR ?=
# Below PREFIX, where systems differ.
LIBDIR ?= lib
ZSHDIR ?= share/zsh/site-functions
BUILD ?= build
# Python would write its caches into t/.
export PYTHONDONTWRITEBYTECODE = 1
ifeq ($(origin CC),default)
CC := gcc
endif
# Clang builds the sanitized, covered and Arm programs, and runs the linters.
CLANG ?= clang-22
with_clang = CC=$(CLANG) LDFLAGS='$(LDFLAGS) -fuse-ld=lld-22'
# "gcc" or "clang"; nothing if CC is too old or missing.
COMPILER := $(strip $(shell printf '\043%s\n%s\n' 'if __clang_major__ >= 22' clang \
	'elif __GNUC__ >= 16' gcc endif '' | $(CC) -E -P -x c - 2>/dev/null))
ifneq ($(if $(COMPILER),,$(filter-out clean uninstall,$(or $(MAKECMDGOALS),all))),)
$(error kv requires GCC 16 or later, which '$(CC)' is not: set CC to one, as the README describes)
endif

VERSION := 0.10.0
# Its suites must still pass; see t/releases.
LAST_RELEASE := 1a280250
# Every file of this commit has passed the linters, so CI checks only what differs
# from it. Move it forward after a run of CI that has passed.
LAST_LINTED := c52a852a
# How much of the full tier CI runs for each change.
CI_SAMPLES := KV_SIM_SEEDS=400 KV_CRASHTEST_STATES=10000
# Changes only if kv.h breaks programs that are already linked.
SONAME := libkv.so.0
SHARED := libkv.so.$(VERSION)
# -g1 is enough for backtraces and profiles. With -g, a build takes a third longer.
CFLAGS ?= -O2 -g1 -D_FORTIFY_SOURCE=3

# In "make deps install", the second goal must find what the first installs.
quote = '$(subst ','\'',$(1))'
TOOLCHAIN = $(foreach v,CC CPPFLAGS LDFLAGS PKG_CONFIG PKG_CONFIG_PATH PKG_CONFIG_LIBDIR \
	DEPS LUA,$(if $($(v)),$(v)=$(call quote,$($(v)))))
ifneq ($(and $(word 2,$(MAKECMDGOALS)),$(filter deps demo check%,$(MAKECMDGOALS))),)
$(shell $(TOOLCHAIN) t/deps build >&2)
endif
LIBRARIES = $(TOOLCHAIN) cmd/install/libraries
FOUND := $(shell $(LIBRARIES) flags)
LIBRARY_DIRS = $(filter -L% -Wl%,$(FOUND))

# In the environment, LUA often names an interpreter.
ifneq ($(and $(filter command,$(origin LUA)),$(filter-out yes no,$(LUA))),)
$(error LUA must be yes or no, not '$(LUA)')
endif
LUA_FOUND := $(if $(filter no,$(LUA)),,$(shell $(LIBRARIES) lua))
LUA_LIBS := $(filter-out -isystem%,$(LUA_FOUND))
# A macro in Lua's header names sprintf, so the sources for scripts read that
# header before banned.h.
LUA_FIRST := $(filter -isystem%,$(LUA_FOUND)) -include luaconf.h
NO_LUA_SRC := common/script/sandbox_absent.c common/proto/resp/script/eval_absent.c
ifeq ($(LUA_FOUND),)
LUA_LINKAGE := none
LUA_FIRST := -DKV_NO_LUA
LUA_UNUSED := $(filter-out $(NO_LUA_SRC) %/watchdog.c,$(wildcard common/script/*.c)) \
	$(addprefix common/proto/resp/script/,convert.c eval.c redis_api.c)
else ifeq ($(filter %.a,$(LUA_FOUND)),)
LUA_LINKAGE := shared
LUA_UNUSED := $(NO_LUA_SRC) common/script/long_strings.c
else
LUA_LINKAGE := static
LUA_UNUSED := $(NO_LUA_SRC)
# See common/script/long_strings.c. Only programs with Lua pull that in.
LUA_FIRST += -DKV_LUA_STATIC
LUA_LIBS += -Wl,--wrap=luaS_newlstr
endif

CPPFLAGS_ALL = -std=gnu23 -D_GNU_SOURCE -DKV_VERSION='"$(VERSION)"' -Icommon \
	-iquote t/unit -include common/base/banned.h $(CPPFLAGS) $(filter -isystem%,$(FOUND))
WARNINGS = -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes \
	-Wmissing-prototypes -Wpointer-arith -Wcast-qual -Wwrite-strings -Wvla -Wformat=2 -Wundef
HARDENING = -fstack-protector-strong -fstack-clash-protection -fstrict-flex-arrays=3 \
	-fno-common -ffunction-sections -fdata-sections
ifeq ($(COMPILER),gcc)
# An initializer must clear a whole union. Clang does that without a flag.
ZERO_UNIONS = -fzero-init-padding-bits=unions
GCC_WARNINGS = -Wlogical-op -Wduplicated-cond
endif
# One set of objects serves the programs and the installed libraries. Only kv.h
# is exported, so internal calls stay direct and can be inlined.
PIC = -fPIC -fvisibility=hidden
# xxhash.h does not compile with -Og unless it stops forcing functions inline.
with_og = $(patsubst -Og,-Og -DXXH_NO_INLINE_HINTS=1,$(1))
# Optimizing the unit tests' own code takes longer than running it.
UNIT_OPT = $(call with_og,$(if $(filter -O2,$(CFLAGS)),-Og))
# Tests and benchmarks keep formats in tables.
TEST_WARNINGS = -Wno-format-nonliteral
CFLAGS_ALL = $(CPPFLAGS_ALL) $(call with_og,$(CFLAGS)) $(WARNINGS) $(GCC_WARNINGS) \
	$(HARDENING) $(ZERO_UNIONS) $(CFLAGS_EXTRA)
# Debuggers find a package's symbols by the build ID, which not every GCC asks for.
LDFLAGS_ALL = -Wl,--as-needed,--gc-sections,--build-id $(LDFLAGS) $(LIBRARY_DIRS) \
	$(CFLAGS_EXTRA)
# -lc comes first, because libbsd's archive has functions that libc has as well.
LDLIBS_ALL = $(filter -l% %.a,$(FOUND)) $(LUA_LIBS) -lpthread -ldl -lm $(LDLIBS)
# For tests and benchmarks.
HIREDIS = $(shell $(LIBRARIES) flags libhiredis-dev)
SQLITE = $(shell $(LIBRARIES) flags libsqlite3-dev)
NGHTTP2 = $(shell $(LIBRARIES) flags libnghttp2-dev)

# Each folder cmd/kv-x is a program.
CMD_SRC := $(wildcard cmd/kv-*/*.c)
PROGRAMS := $(notdir $(wildcard cmd/kv-*))
COMMON_SRC := $(sort $(shell find common -name '*.c'))
UNIT_SRC := $(wildcard t/unit/*/*_test.c)
BENCH_SRC := t/bench/ceiling.c t/bench/follow_load.c t/bench/growth_load.c
BENCHES := $(BENCH_SRC:t/bench/%.c=$(BUILD)/t/%)
# With a library that only it needs.
ETCD_LOAD := t/bench/etcd_load.c
RADOS_SRC := t/bench/rados_load.c t/rados/races_test.c t/rados/journal_test.c
SEARCH_BENCH := t/bench/search_bench.c t/bench/where_bench.c
LOOPS_BENCH := t/bench/loops.c
REDIS_SRC := $(wildcard t/redis/*.c)
FUZZ_SRC := $(wildcard t/fuzz/*_fuzz.c)
SRC := $(COMMON_SRC) $(CMD_SRC) $(UNIT_SRC) $(BENCH_SRC) $(ETCD_LOAD) $(SEARCH_BENCH) $(REDIS_SRC) \
	$(RADOS_SRC) $(FUZZ_SRC) $(LOOPS_BENCH) t/network/wire.c cmd/install/dist_iconv.c
PAGES := $(wildcard man/*.[1-8])
SUITES := $(wildcard t/bats/*/*.bats)
# $(call bats,NAME...) - the files of these suites.
bats = $(foreach s,$(1),$(or $(wildcard t/bats/*/$(s).bats),$(s).bats))

ifndef CEPH
CEPH := $(shell $(CC) $(CPPFLAGS) $(filter -isystem%,$(FOUND)) -E -include rados/librados.h \
	-x c /dev/null >/dev/null 2>&1 && echo yes || echo no)
endif
NO_CEPH_SRC := common/coord/ceph/rados_absent.c
ifeq ($(CEPH),yes)
LIB_SRC := $(filter-out $(NO_CEPH_SRC),$(COMMON_SRC))
else ifeq ($(CEPH),no)
LIB_SRC := $(filter-out common/coord/ceph/%,$(COMMON_SRC)) $(NO_CEPH_SRC) \
	common/coord/ceph/rados_capabilities.c
else
$(error CEPH must be yes or no, not '$(CEPH)')
endif
LIB_SRC := $(filter-out $(LUA_UNUSED),$(LIB_SRC))

LIB := $(BUILD)/libkv.a
LIB_OBJ := $(patsubst %.c,$(BUILD)/%.o,$(filter-out common/check/%,$(LIB_SRC)))
# Fault injection and simulation: only kv-crashtest and the tests link it.
CHECK_LIB := $(BUILD)/libkvcheck.a
CHECK_OBJ := $(patsubst %.c,$(BUILD)/%.o,$(filter common/check/%,$(LIB_SRC)))
OBJ := $(SRC:%.c=$(BUILD)/%.o)
UNIT := $(patsubst %.c,$(BUILD)/t/%,$(notdir $(UNIT_SRC)))
# Redis's clients, and Redis itself, against ours.
REDIS := $(REDIS_SRC:t/redis/%.c=$(BUILD)/t/%)
REDIS_SCRIPTS := $(if $(wildcard t/redis),$(shell find t/redis -maxdepth 1 -type f -perm -u+x))
REDIS_TESTS := $(filter %_test,$(REDIS)) $(sort $(REDIS_SCRIPTS))
# $(call tagged,TAG,FILE...) - those with a line such as "# bats file_tags=TAG".
tagged = $(shell grep -lE '^. (bats )?file_tags=(.*,)?$(1)(,|$$)' $(2) </dev/null)
# These suites run a second time, on servers with two event loops.
THREADED := $(addsuffix @--threads=2,$(call tagged,threads,$(SUITES)))
# The files without a quick test, which the quick tier neither builds nor starts.
FULL_ONLY = $(THREADED) \
	$(filter-out $(shell grep -l '^. bats test_tags=quick' $(SUITES) </dev/null), \
		$(call tagged,full,$(SUITES) $(REDIS_SCRIPTS))) \
	$(patsubst %.c,$(BUILD)/t/%,$(notdir $(shell grep -LP '\bT\x28' $(UNIT_SRC) </dev/null)))
# A first run starts these first; later ones know the times.
LONGEST := $(addprefix $(BUILD)/t/,sim_test sim_masterless_test sim_solo_test power_log_test) \
	$(call bats,crashtest examples_admin bench cluster \
	masterless split_brain replace steer node)
ifdef TESTS
TIER ?= full
endif
TIER ?= quick
ifeq ($(filter quick full rest,$(TIER)),)
$(error TIER must be quick, full or rest, not '$(TIER)')
endif
ALL_TESTS = $(SUITES) $(THREADED) $(REDIS_TESTS) $(UNIT)
TESTS ?= $(filter-out $(if $(filter quick,$(TIER)),$(FULL_ONLY)), \
	$(filter $(ALL_TESTS),$(LONGEST)) $(filter-out $(LONGEST),$(ALL_TESTS)))

# Builds use every processor; a -j on the command line wins. Other goals, as in
# "make clean all", must run in order.
ifeq ($(MAKELEVEL)$(findstring j,$(shell echo "$$MAKEFLAGS")),0)
ifeq ($(filter-out all deps install install-strip libraries unit $(BUILD)/%,$(MAKECMDGOALS)),)
MAKEFLAGS += -j$(shell nproc)
endif
endif

# A make below this one: after the packages are there, or with other flags.
# It uses every processor unless the caller gave -j.
SUB = +@$(MAKE) --no-print-directory $(if $(filter -j%,$(MAKEFLAGS)),,-j$(shell nproc))
ifneq ($(V),1)
SILENT = -s
# $(call brief,CC,FILE) in front of a command prints only that.
brief = @$(if $(findstring s,$(firstword -$(MAKEFLAGS))),,printf '  %-3s %s\n' $(1) $(2);)
endif
LINK = $(call brief,LD,$@)$(CC) $(LDFLAGS_ALL)

all: $(LIB) $(PROGRAMS:%=$(BUILD)/%)

$(LIB): $(LIB_OBJ)
$(CHECK_LIB): $(CHECK_OBJ)
$(LIB) $(CHECK_LIB): $(BUILD)/members
	@rm -f $@
	$(call brief,AR,$@)$(AR) rcs $@ $(filter %.o,$^)

$(BUILD)/%.o: %.c $(BUILD)/flags
	@mkdir -p $(@D)
	$(call brief,CC,$<)$(CC) $(INCLUDES) $(CFLAGS_ALL) \
		$(if $(filter common/%,$<),$(PIC)) $(if $(filter t/unit/%,$<),$(UNIT_OPT)) \
		$(if $(filter t/%,$<),$(TEST_WARNINGS)) -MMD -MP -c $< -o $@

SCRIPT_OBJ := $(foreach s,$(SRC),$(if $(findstring script,$(s)),$(BUILD)/$(s:.c=.o)))
INCLUDES =
$(SCRIPT_OBJ): $(BUILD)/lua
$(SCRIPT_OBJ): private INCLUDES = $(LUA_FIRST)
$(patsubst %.c,$(BUILD)/%.o,$(REDIS_SRC) $(ETCD_LOAD) $(SEARCH_BENCH) \
	$(filter %/search_fts_test.c %/where_sqlite_test.c,$(UNIT_SRC))): \
	private INCLUDES = $(filter -isystem%,$(HIREDIS) $(SQLITE) $(NGHTTP2))

parts = $(patsubst %.c,$(BUILD)/%.o,$(filter cmd/$(1)/%,$(CMD_SRC))) \
	$(if $(filter kv-crashtest,$(1)),$(CHECK_LIB))
unit_object = $(patsubst %.c,$(BUILD)/%.o,$(filter %/$(1).c,$(UNIT_SRC)))

.SECONDEXPANSION:
$(PROGRAMS:%=$(BUILD)/%): $(BUILD)/%: $$(call parts,$$*) $(LIB)
	$(LINK) $(LDFLAGS_WRAP) $^ $(LDLIBS_ALL) -o $@

# Tests that run out of memory on purpose; see t/unit/memory.h.
MEMORY_WRAPPED = malloc calloc realloc reallocarray strdup strndup asprintf \
	__asprintf_chk mmap pool_reserve free
$(BUILD)/t/%_memory_test: private LDFLAGS_WRAP = $(MEMORY_WRAPPED:%=-Wl,--wrap=%)

# Programs with simulated servers; see common/check/sim/sim_wrap.h.
SIM_WRAPPED = $(shell sed -n 's/^WRAP([^,]*, \([a-z0-9_]*\),.*)*/\1/p' common/check/sim/*.c)
$(BUILD)/kv-crashtest $(BUILD)/dist/kv-crashtest \
		$(filter $(addprefix $(BUILD)/t/,sim_% primary_% quorum_%),$(UNIT)): \
	private LDFLAGS_WRAP = $(SIM_WRAPPED:%=-Wl,--wrap=%)

# It stops a reader or a writer before each of these system calls.
SHARING_WRAPPED = $(shell sed -n 's/^WRAP([^,]*, \([a-z]*\),.*)/\1/p' t/unit/store/sharing_test.c)
$(BUILD)/t/sharing_test: private LDFLAGS_WRAP = $(SHARING_WRAPPED:%=-Wl,--wrap=%)

# It counts the calls of these functions.
$(BUILD)/t/job_cost_test: private LDFLAGS_WRAP = -Wl,--wrap=index_entry_take,--wrap=refs_collect

# These compare with SQLite.
$(BUILD)/t/search_fts_test $(BUILD)/t/where_sqlite_test: private LDLIBS = $(SQLITE)

$(UNIT): $(BUILD)/t/%: $$(call unit_object,$$*) $(CHECK_LIB) $(LIB)
	$(LINK) $(LDFLAGS_WRAP) $< $(CHECK_LIB) $(LIB) $(LDLIBS_ALL) -o $@

$(REDIS): $(BUILD)/t/%: $(BUILD)/t/redis/%.o $(LIB)
	$(LINK) $< $(LIB) $(LDLIBS_ALL) $(HIREDIS) -o $@

# Each file changes when its text does, and only then.
$(BUILD)/flags: export FLAGS = $(CC) $(shell $(CC) --version 2>&1 | head -n 1) \
	$(CFLAGS_ALL) $(PIC) $(LDFLAGS_ALL)
$(BUILD)/members: export FLAGS = $(LIB_SRC) $(FOUND) $(LUA_LIBS)
$(BUILD)/lua: export FLAGS = $(LUA_LINKAGE) $(LUA_FIRST)
$(BUILD)/flags $(BUILD)/members $(BUILD)/lua: FORCE | $(BUILD)/has-libraries
	@echo "$$FLAGS" | cmp -s - $@ || echo "$$FLAGS" >$@

$(BUILD)/has-libraries: export FLAGS = $(TOOLCHAIN) $(FOUND) $(LUA_FOUND)
$(BUILD)/has-libraries: FORCE | $(filter deps,$(MAKECMDGOALS))
	@echo "$$FLAGS" | cmp -s - $@ || \
		{ $(LIBRARIES) check && mkdir -p $(@D) && echo "$$FLAGS" >$@; }

# For packagers, who owe their notices.
static-libraries:
	@realpath $(filter %.a,$(LDLIBS_ALL))

# For builds of earlier releases, whose Makefiles lack them.
release-cflags:
	@echo $(ZERO_UNIONS)

# What each release wrote, unpacked; see t/releases/record.
$(BUILD)/t/releases/%: t/releases/%.tar.gz
	@rm -rf $@ && mkdir -p $@
	$(call brief,TAR,$<)tar -xmf $< -C $@

$(BUILD)/t/upgrade_test: | $(BUILD)/t/releases/ae979d9

unit: $(UNIT) $(REDIS)

# The demonstration and the tests.

deps:
	@t/deps build librados demo check

demo:
	@t/deps build demo
	$(SUB) $(SILENT) all
	@BUILD=$(BUILD) t/demo

check-build:
	@t/deps build check $(if $(filter quick,$(TIER)),,check-full)
	$(SUB) $(SILENT) all $(REDIS) $(filter $(UNIT),$(TESTS))

check: check-build
	@BUILD=$(BUILD) KV_TEST_TIER=$(TIER) t/run $(TESTS)

check-full:
	$(SUB) check TIER=full

BASE ?= $(shell git merge-base HEAD '@{upstream}' 2>/dev/null || echo $(LAST_LINTED))

precheck:
	@git cat-file -e '$(BASE)^{commit}'
	$(SUB) lint SINCE='$(BASE)'
	$(SUB) sanitize

# The suites in t/$(1), or those that TESTS names.
suites = $(if $(filter file,$(origin TESTS)),$(wildcard t/$(1)/*.bats),$(TESTS))

# Builds the last release from the repository's history. The full tier also runs
# that release's suites against this tree's programs.
check-releases:
	@t/deps build check $(if $(filter quick,$(TIER)),,check-full)
	$(SUB) $(SILENT) all
	@BUILD=$(BUILD) KV_TEST_TIER=$(TIER) t/run $(call suites,releases)
	@[ $(TIER) = quick ] || BUILD=$(BUILD) t/releases/suites $(LAST_RELEASE)

check-systemd:
	@t/deps build librados check deb bare systemd
	$(SUB) $(SILENT) all libraries
	@DEB_BUILD_OPTIONS=noautodbgsym DPKG_DEB_COMPRESSOR_TYPE=gzip \
		cmd/install/package $(VERSION) $(BUILD)/package $(BUILD) >/dev/null
	@t/deb-contents $(BUILD)/package/kv_*.deb
	@last=$$([ $(TIER) = quick ] || t/releases/package $(LAST_RELEASE)) && \
		KV_TEST_LAST_PACKAGE=$$last BUILD=$(BUILD) KV_TEST_TIER=$(TIER) \
		t/systemd/run $(BUILD)/package/kv_*.deb $(call suites,systemd)

check-network:
	@t/deps build check network
	$(SUB) $(SILENT) all $(BUILD)/t/wire
	@BUILD=$(BUILD) KV_TEST_TIER=$(TIER) t/run $(call suites,network)

arm:
	@t/deps build arm
	+@t/arm build

check-arm:
	@t/deps build arm check-arm
	+@t/arm check $(patsubst $(BUILD)/%,build/arm/%,$(filter $(UNIT),$(TESTS)))

$(BUILD)/t/wire: $(BUILD)/t/network/wire.o
	$(LINK) $< -o $@

check-rados:
	@t/deps build check check-full librados rados
	$(SUB) $(SILENT) rados-build
	@BUILD=$(BUILD) t/rados/run $(TIER)

rados-build: all $(if $(filter yes,$(CEPH)),$(BUILD)/t/races_test $(BUILD)/t/journal_test)

$(BUILD)/t/races_test $(BUILD)/t/journal_test: $(BUILD)/t/%: $(BUILD)/t/rados/%.o $(LIB)
	$(LINK) $^ $(LDLIBS_ALL) -o $@

# $(call asan,BUILD,FLAGS). Clang's pointer-overflow check rejects NULL + 0, which
# empty slices rely on.
asan = BUILD=$(1) $(with_clang) UNIT_OPT=-O0 CFLAGS='-O1 -g1 -fno-omit-frame-pointer' \
	CFLAGS_EXTRA='-Werror -fno-sanitize-recover=all -fsanitize=address,undefined \
	-fno-sanitize=pointer-overflow $(2)'

sanitize sanitize-build:
	@t/deps build sanitize
	$(SUB) $(@:sanitize%=check%) $(call asan,build/sanitize)

TSAN_SUITES = $(call tagged,tsan,$(SUITES))
# concurrent.bats is about many processes, which the sanitizer slows down most.
TSAN_TESTS ?= $(TSAN_SUITES) $(filter-out %/concurrent.bats@--threads=2,$(THREADED))

tsan tsan-build:
	$(SUB) $(@:tsan%=check%) BUILD=build/tsan CFLAGS='-Og -g1' \
		CFLAGS_EXTRA=-fsanitize=thread TESTS='$(TSAN_TESTS)'

# The head of each script in t/bench lists its parts and variables.
BENCH ?=

BENCHMARKS = bench $(addprefix bench-,backup cluster compaction directory disk growth \
	limits loops near network rados rados-changes replace search shell)

# What each needs: SETS of t/deps, and TOOLS in $(BUILD)/t. RUN is its command.
RUN = t/bench/$(subst -,_,$(@:bench-%=%))
SETS =
TOOLS =
IN_CEPH =
bench: RUN = t/bench/versus
bench-limits: RUN = t/bench/speed
bench-loops: RUN = $(BUILD)/t/loops
bench-compaction: RUN += $(ROUNDS)
bench-rados bench-rados-changes: IN_CEPH = t/ceph run
bench bench-backup bench-growth: SETS = bench-growth
bench-compaction bench-limits: SETS = bench
bench-directory bench-shell: SETS = bench-directory
bench-disk bench-near bench-replace bench-search: SETS = $@
bench-cluster: SETS = bench bench-cluster
bench-network: SETS = network bench-cluster
bench-rados bench-rados-changes: SETS = librados rados
bench: TOOLS = ceiling slow_sync.so
bench-backup bench-growth: TOOLS = growth_load
bench-cluster: TOOLS = etcd_load follow_load
bench-limits: TOOLS = $(notdir $(BENCHES))
bench-loops: TOOLS = loops
bench-network: TOOLS = wire
bench-rados bench-rados-changes: TOOLS = rados_load
bench-search: TOOLS = search_bench where_bench

$(BENCHMARKS):
	@t/deps build $(SETS)
	$(SUB) $(SILENT) $(if $(IN_CEPH),CEPH=yes) all $(TOOLS:%=$(BUILD)/t/%)
	@BUILD=$(BUILD) $(IN_CEPH) $(RUN) $(BENCH)

# BASE is built once, with this build's compiler and flags.
bench-compare: BASE_COMMIT = $(if $(filter file,$(origin BASE)),$(LAST_RELEASE),$(BASE))
bench-compare:
	@t/deps build bench-compare
	$(SUB) $(SILENT) all
	@commit=$$(git log -1 --format=%h '$(BASE_COMMIT)' --) && \
		tree=build/release/$$commit-bench && mkdir -p $$tree && \
		git archive $$commit Makefile cmd common t | tar -x -C $$tree && \
		env -u MAKEFLAGS -u MAKELEVEL make -s -j$$(nproc) -C $$tree BUILD=build \
			$(foreach v,CC CFLAGS,$(v)=$(call quote,$($(v)))) \
			CFLAGS_EXTRA=$(call quote,$(ZERO_UNIONS) $(filter-out -Werror,$(CFLAGS_EXTRA))) all && \
		BUILD=$(BUILD) t/bench/compare $$tree/build $(BENCH)

$(BUILD)/t/slow_sync.so: t/bench/slow_sync.c
	@mkdir -p $(@D)
	$(call brief,CC,$<)$(CC) -D_GNU_SOURCE $(WARNINGS) -O2 -shared -fPIC $< -o $@

$(BUILD)/t/loops: $(BUILD)/t/bench/loops.o $(LIB)
	$(LINK) $^ $(LDLIBS_ALL) -o $@

$(BUILD)/t/search_bench $(BUILD)/t/where_bench: $(BUILD)/t/%: $(BUILD)/t/bench/%.o $(LIB)
	$(LINK) $^ $(LDLIBS_ALL) $(SQLITE) -o $@

$(BUILD)/t/etcd_load: $(BUILD)/t/bench/etcd_load.o
	$(LINK) $< $(NGHTTP2) -o $@

$(BUILD)/t/rados_load: $(BUILD)/t/bench/rados_load.o
	$(LINK) $< -lrados -o $@

$(BENCHES): $(BUILD)/t/%: $(BUILD)/t/bench/%.o
	$(LINK) $^ -o $@

check-long:
	@t/deps build check check-full
	$(SUB) $(SILENT) all unit
	@KV_POWER_STATES=2000000 TEST_TIMEOUT=7200 BUILD=$(BUILD) \
		t/run $(BUILD)/t/power_test
	@KV_RAFT_SEEDS=100000 TEST_TIMEOUT=7200 BUILD=$(BUILD) \
		t/run $(BUILD)/t/raft_seeds_test
	@KV_DAMAGE_STRIDE=1 TEST_TIMEOUT=7200 BUILD=$(BUILD) \
		t/run $(BUILD)/t/store_damage_test $(BUILD)/t/primary_heal_test
	@KV_MODEL_SEEDS=20 KV_MODEL_WRITES=300 TEST_TIMEOUT=7200 BUILD=$(BUILD) \
		t/run t/bats/directory/directory_model.bats
	@KV_DISK_GRID=1 TEST_TIMEOUT=7200 BATS_TEST_TIMEOUT= BUILD=$(BUILD) \
		t/run t/bats/disk/full_grid.bats
	$(BUILD)/kv-crashtest kill --rounds 200
	$(BUILD)/kv-crashtest sim --seed 1 --seeds 100000
	$(BUILD)/kv-crashtest sim --mode masterless --seed 1 --seeds 100000
	$(BUILD)/kv-crashtest sim --mode solo --seed 1 --seeds 100000

# Bugs planted one by one, each of which the tests must notice.
mutants:
	@t/deps build librados check rados
	@$$(command -v ceph-osd >/dev/null && echo t/ceph run) t/mutants

# Without SINCE, the tests that are about the store.
COVERED = store*_test index*_test key_map_test power*_test background_test dedup_test \
	register_test room_test steps_test segment_index_test search_*test primary_*test
STORE_TESTS = $(patsubst %.c,build/coverage/t/%,$(notdir $(wildcard \
	$(COVERED:%=t/unit/*/%.c)))) $(call bats,\
	atomic bulk crud damage del full heal isolation persistence restored salvage)

# Each program maps its counters from a file (%c), so they survive SIGKILL. Clang
# would ignore conditions such as TAILQ_EMPTY() if they came from system headers.
covered = BUILD=build/coverage $(with_clang) UNIT_OPT=-O0 \
	CFLAGS='-O2 -fcoverage-mapping -fprofile-list=$(CURDIR)/build/coverage/sources \
	-fprofile-update=atomic -mllvm -runtime-counter-relocation \
	--no-system-header-prefix=sys/' \
	CFLAGS_EXTRA=-fprofile-instr-generate=$(CURDIR)/build/coverage/counts/%m%c.profraw
ifneq ($(origin TESTS),file)
COVERED_RUNS = 'check TIER=full'
else ifdef SINCE
COVERED_RUNS = 'check TIER=full $(CI_SAMPLES)' check-releases check-rados check-network
else
COVERED_RUNS = 'check TIER=full KV_POWER_STATES=20000 TESTS=$$(STORE_TESTS)'
endif

# A run of TESTS adds to the counts of the previous runs. Tests run programs as
# other users too, so everybody may write their counters.
coverage:
	@t/deps build coverage $(if $(SINCE),librados)
	@t/coverage prepare $(if $(filter file,$(origin TESTS)),,--add) build/coverage $(SINCE)
	$(SUB) $(SILENT) all $(covered)
	@umask 0 && for p in $(PROGRAMS); do build/coverage/$$p --version >/dev/null || exit; done
	+@status=0; for run in $(COVERED_RUNS); do \
		$(MAKE) --no-print-directory $$run $(covered) || status=1; done; \
		t/coverage report build/coverage $(SINCE) && exit $$status

# Each t/fuzz/x_fuzz.c begins with what t/fuzz/corpus/x has; what it learns
# stays in build/fuzz/corpus, and an input that fails in build/fuzz.
# make fuzz FUZZERS=json is one of them.
FUZZ_TIME ?= 60
FUZZERS ?= $(FUZZ_SRC:t/fuzz/%_fuzz.c=%)

fuzz-build:
	@t/deps build sanitize
	$(SUB) $(SILENT) $(FUZZERS:%=build/fuzz/%_fuzz) \
		$(call asan,build/fuzz,-fsanitize=fuzzer-no-link)

fuzz: fuzz-build
	@FUZZ_TIME=$(FUZZ_TIME) t/fuzz/run build/fuzz $(FUZZERS)

$(BUILD)/%_fuzz: $(BUILD)/t/fuzz/%_fuzz.o $(CHECK_LIB) $(LIB)
	$(LINK) -fsanitize=fuzzer $^ $(LDLIBS_ALL) -o $@

# The installed libraries. There is no unversioned libkv.so: -lkv would prefer
# it, and the program would not start unless the loader searches PREFIX.
API = $(shell sed -n 's/.*[ *]\(kv_[a-z_]*\)\x28.*/\1/p' common/kv.h | \
	grep -v '_fn$$' | sort -u)
API_LIBS = $(shell sed -n 's/^Libs:.* -lkv //p' cmd/install/kv.pc.in)

$(BUILD)/public/libkv.a: $(LIB) cmd/install/archive
	@mkdir -p $(@D)
	@AR='$(AR)' LD='$(LD)' cmd/install/archive $@ '$(API)' $(LIB_OBJ)

$(BUILD)/public/$(SHARED): $(BUILD)/public/libkv.a
	$(LINK) -shared -Wl,-soname,$(SONAME) \
		$(API:%=-u %) $< $(API_LIBS) -o $@

# What a service needs: units, and a user for them.
UNITS = $(addprefix lib/systemd/system/kv-serve,.service @.service .socket)
SYSUSERS = lib/sysusers.d/kv-serve.conf

# For "bats_load_library kv"; bats searches /usr/lib/bats, whatever LIBDIR is.
BATS_LIBRARY = lib/bats/kv/load.bash

# Configuration for other tools.
EXAMPLES = $(wildcard cmd/install/*.yaml cmd/install/*.yml)

# What shells need to complete the words of a program.
bash_completion = share/bash-completion/completions/$(1)
zsh_completion = $(ZSHDIR)/_$(1)
fish_completion = share/fish/vendor_completions.d/$(1).fish

INSTALLED = $(PROGRAMS:%=bin/%) include/kv.h $(LIBDIR)/libkv.a \
	$(LIBDIR)/$(SHARED) $(LIBDIR)/$(SONAME) $(LIBDIR)/pkgconfig/kv-shared.pc \
	$(LIBDIR)/pkgconfig/kv.pc $(UNITS) $(SYSUSERS) $(BATS_LIBRARY) \
	$(EXAMPLES:cmd/install/%=share/kv/%) \
	$(foreach program,$(PROGRAMS),$(call bash_completion,$(program)) \
		$(call zsh_completion,$(program)) $(call fish_completion,$(program))) \
	$(API:%=share/man/man3/%.3) \
	$(foreach page,$(notdir $(PAGES)),share/man/man$(subst .,,$(suffix $(page)))/$(page))

libraries: $(BUILD)/public/libkv.a $(BUILD)/public/$(SHARED)

install: all libraries
	install -d $(sort $(dir $(INSTALLED:%=$(DESTDIR)$(PREFIX)/%)))
	install -m 755 $(PROGRAMS:%=$(BUILD)/%) $(DESTDIR)$(PREFIX)/bin
	install -m 644 common/kv.h $(DESTDIR)$(PREFIX)/include
	install -m 644 $(BUILD)/public/libkv.a $(BUILD)/public/$(SHARED) \
		$(DESTDIR)$(PREFIX)/$(LIBDIR)
	ln -sf $(SHARED) $(DESTDIR)$(PREFIX)/$(LIBDIR)/$(SONAME)
	for pc in kv.pc kv-shared.pc; do \
		sed -e 's|@PREFIX@|$(PREFIX)|; s|@LIBDIR@|$(LIBDIR)|' \
			$(if $(LIBRARY_DIRS),-e 's| -lkv | -lkv $(LIBRARY_DIRS) |') \
			-e 's|@VERSION@|$(VERSION)|; s|@SONAME@|$(SONAME)|' cmd/install/$$pc.in \
			>$(DESTDIR)$(PREFIX)/$(LIBDIR)/pkgconfig/$$pc || exit; done
	for page in $(PAGES); do install -m 644 $$page \
		$(DESTDIR)$(PREFIX)/share/man/man$${page##*.}/; done
	for name in $(API); do \
		ln -sf libkv.3 $(DESTDIR)$(PREFIX)/share/man/man3/$$name.3 || exit; done
	for program in $(PROGRAMS); do \
		cmd/install/completion bash $(BUILD)/$$program \
			>$(DESTDIR)$(PREFIX)/$(call bash_completion,$$program) && \
		cmd/install/completion zsh $(BUILD)/$$program \
			>$(DESTDIR)$(PREFIX)/$(call zsh_completion,$$program) && \
		cmd/install/completion fish $(BUILD)/$$program \
			>$(DESTDIR)$(PREFIX)/$(call fish_completion,$$program) || \
		exit; done
	for file in $(EXAMPLES); do install -m 644 $$file $(DESTDIR)$(PREFIX)/share/kv || exit; done
	install -m 644 cmd/install/bats/kv/load.bash $(DESTDIR)$(PREFIX)/$(BATS_LIBRARY)
	install -m 644 cmd/install/kv-serve.socket \
		$(DESTDIR)$(PREFIX)/lib/systemd/system
	install -m 644 cmd/install/kv-serve.sysusers $(DESTDIR)$(PREFIX)/$(SYSUSERS)
	sed 's|@PREFIX@|$(PREFIX)|; s|@NAME@|kv-serve|; s|@OF@||' \
		cmd/install/kv-serve.service.in \
		>$(DESTDIR)$(PREFIX)/lib/systemd/system/kv-serve.service
	sed -e 's|@PREFIX@|$(PREFIX)|; s|@NAME@|kv-serve-%i|; s|@OF@| %i|' \
		-e '\|/etc/kv|d; s| $$KV_NODE_OPTIONS||' \
		cmd/install/kv-serve.service.in \
		>$(DESTDIR)$(PREFIX)/lib/systemd/system/kv-serve@.service
	chmod a+r $(INSTALLED:%=$(DESTDIR)$(PREFIX)/%)

STRIP ?= strip

install-strip: install
	$(STRIP) $(PROGRAMS:%=$(DESTDIR)$(PREFIX)/bin/%) $(DESTDIR)$(PREFIX)/$(LIBDIR)/$(SHARED)
	$(STRIP) --strip-debug $(DESTDIR)$(PREFIX)/$(LIBDIR)/libkv.a

uninstall:
	rm -f $(INSTALLED:%=$(DESTDIR)$(PREFIX)/%)

# A Debian package of the working tree: build/kv_VERSION_ARCH.deb.
deb:
	@t/deps build librados deb
	@cmd/install/package $(VERSION) build/deb
	lintian --fail-on error,warning build/deb/*.changes
	t/deb-contents build/deb/kv_*.deb
	@mv build/deb/kv_*.deb build

DIST_PREFIX ?= /opt/kv
DIST = $(BUILD)/kv-$(VERSION)-$(shell uname -m).tar.gz
DIST_LIB = $(abspath $(DIST_PREFIX))/lib/kv

# Unlike DT_RUNPATH, DT_RPATH also finds the libraries of libraries.
$(PROGRAMS:%=$(BUILD)/dist/%): $(BUILD)/dist/%: $$(call parts,$$*) \
		$(BUILD)/cmd/install/dist_iconv.o $(LIB) FORCE
	@mkdir -p $(@D)
	$(LINK) $(LDFLAGS_WRAP) -s -Wl,--wrap=iconv_open,--disable-new-dtags \
		-Wl,-rpath,$(DIST_LIB),--dynamic-linker,$(DIST_LIB)/ld.so \
		$(filter-out FORCE,$^) $(LDLIBS_ALL) -o $@

dist:
	@echo $(call quote,$(DIST_PREFIX)) | grep -qx '/[^/ ,:][^ ,:]*' || { echo >&2 \
		'DIST_PREFIX must be an absolute path below /, without space, comma or colon'; exit 2; }
	@t/deps build dist
	$(SUB) $(SILENT) all $(PROGRAMS:%=$(BUILD)/dist/%)
	@cmd/install/dist $(BUILD) $(abspath $(DIST_PREFIX)) $(DIST)

check-dist: DIST = $(BUILD)/dist/archive.tar.gz
check-dist: dist
	@t/deps check check-dist
	@KV_TEST_DIST=$(abspath $(DIST)) KV_TEST_DIST_PREFIX=$(DIST_PREFIX) BUILD=$(BUILD) \
		t/run t/dist/dist.bats

IMAGE ?= kv:$(VERSION)

image:
	@t/deps build image
	$(SUB) $(SILENT) all
	@cmd/install/image $(BUILD) $(IMAGE)

check-image:
	@t/deps build check image check-image
	$(SUB) $(SILENT) all
	@BUILD=$(BUILD) t/run t/image/image.bats t/image/apiserver.bats t/image/cluster

# The linters. Each is a target of its own: "make lint-tidy". Those that take one
# file at a time check only FILES. With SINCE=COMMIT, those are the files that
# differ from it. The compilers also check the sources that include one of them.

files = $(shell t/lint/files $(1) $(SINCE))$(if \
	$(filter 0,$(.SHELLSTATUS)),,$(error cannot list the files to lint))
FILES = $(eval FILES := $$(call files))$(FILES)
COMPILED = $(eval COMPILED := $$(filter $$(SRC),$$(call files,--includers)))$(COMPILED)
SOURCE_LINTS = python pages length mutants tree format assertions scripts arm tidy
BUILD_LINTS = gcc layers linkage options
LINTS = $(SOURCE_LINTS) $(BUILD_LINTS)

lint-source: LINTS = $(SOURCE_LINTS)
lint-build: LINTS = $(BUILD_LINTS)
lint lint-source lint-build:
	@t/deps build librados lint
	$(SUB) $(SILENT) -k $(LINTS:%=lint-%)
	@echo "lint: clean"

# Gcc sees some things only when it optimizes. A build with -Werror is reused.
WERROR_BUILD = $(if $(filter -Werror,$(CFLAGS_EXTRA)),$(BUILD),build/lint-gcc)

lint-gcc: all
	@echo "lint: warnings of gcc"
	$(SUB) BUILD=$(WERROR_BUILD) $(WERROR_BUILD)/flags \
		$(if $(filter -Werror,$(CFLAGS_EXTRA)),,CFLAGS_EXTRA=-Werror) \
		$(patsubst %.c,$(WERROR_BUILD)/%.o,$(COMPILED))

# Clang's warnings, for 64-bit Arm. The libraries' headers are this machine's. The
# tests get clang's warnings when they are built for ASan.
lint-arm:
	@echo "lint: warnings of clang, for Arm"
	@echo $(filter-out t/%,$(COMPILED)) | xargs -r -n 50 -P $$(nproc) $(CLANG) -fsyntax-only \
		--target=aarch64-linux-gnu -isystem /usr/aarch64-linux-gnu/include \
		-idirafter /usr/include/$$(uname -m)-linux-gnu \
		$(LUA_FIRST) $(CPPFLAGS_ALL) $(WARNINGS) -Werror

# Those of the files $(2) whose first line names the interpreter $(1).
run_by = $(shell awk '/^.!\/.*$(1)/ { print FILENAME } { nextfile }' $(2) </dev/null)

# clang-tidy and flake8 check every file that t/lint/exempt.txt does not list.
CLANG_TIDY ?= clang-tidy-22
# How far the static analyzer explores each function. Clang's default, 225000,
# takes three times as long.
TIDY_NODES ?= 25000
LINTED = $(filter-out $(shell grep '^[a-z]' t/lint/exempt.txt),$(FILES))
TIDIED = $(filter %.c %.h,$(LINTED))
PYTHON_SRC = $(sort $(filter %.py,$(LINTED)) $(call run_by,python,$(LINTED)))
SHELL_SRC = $(sort $(filter %.bash %.bats,$(FILES)) $(call run_by,sh$$,$(FILES)))

lint-tidy:
	@echo "lint: clang-tidy"
	@printf '%s\n' $(TIDIED) | xargs -P $$(nproc) -I {} \
		$(CLANG_TIDY) --quiet {} -- $(LUA_FIRST) $(CPPFLAGS_ALL) -fno-caret-diagnostics \
		-Xclang -analyzer-config -Xclang max-nodes=$(TIDY_NODES)

lint-python:
	@echo "lint: flake8"
	@echo $(PYTHON_SRC) | xargs -r /usr/bin/python3 -m flake8

lint-scripts:
	@echo "lint: shellcheck"
	@echo $(SHELL_SRC) | xargs -r shellcheck -x

lint-assertions:
	@echo "lint: assertions"
	@t/lint/assertions $(filter-out t/bench/%,$(shell find cmd t -name '*.bash') \
		$(filter %.bats,$(FILES)))
	@t/lint/jq $(SHELL_SRC)

lint-pages:
	@echo "lint: mandoc"
	@t/lint/pages $(PAGES)

lint-format:
	@echo "lint: formatting"
	@echo $(filter %.c %.h,$(FILES)) | xargs -r t/lint/format

lint-length:
	@echo "lint: length"
	@t/lint/length common cmd

lint-tree:
	@echo "lint: tree"
	@t/lint/tree

lint-mutants:
	@echo "lint: mutants"
	@t/mutants --apply

lint-layers lint-linkage lint-options: lint-%: all
	@echo "lint: $*"
	@t/lint/$* $(BUILD)

clean:
	rm -rf build

-include $(OBJ:.o=.d)

.PHONY: all arm bench-compare check check-arm check-build check-dist check-full check-image \
	check-long check-network check-rados check-releases check-systemd clean coverage deb demo \
	deps dist fuzz fuzz-build image install install-strip libraries lint lint-build \
	lint-source mutants precheck rados-build release-cflags sanitize sanitize-build \
	static-libraries tsan tsan-build uninstall unit $(BENCHMARKS) $(LINTS:%=lint-%) FORCE
.SECONDARY:
.DELETE_ON_ERROR:
