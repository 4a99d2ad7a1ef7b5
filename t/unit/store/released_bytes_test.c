/*
 * released_bytes_test.c - what kv writes does not change unless its version
 * does.
 *
 * Each test encodes fixed input and compares a hash of the bytes with the row
 * for the current version. If one fails, undo the change, or raise the version,
 * keep reading the old one and add a row. Never edit the row of a release.
 * The layout in Ceph is pinned in t/rados/races_test.c, which needs librados.
 */
#include "test.h"

#include "check/simfs/simfs.h"
#include "coord/primary/primary_state.h"
#include "coord/quorum/quorum_wire.h"
#include "exec/exec.h"
#include "peer/peer.h"
#include "raft/raft_wire.h"
#include "segment/format.h"
#include "segment/manifest.h"
#include "store/log/store_log.h"
#include "store/register.h"
#include "txn/lock_name.h"
#include "types/part.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <xxhash.h>

static const struct {
	const char *what;
	unsigned version;
	uint64_t hash;
} pinned[] = {
	{"solo", 2, 0x091b76588fe6c59c},
	{"raft log", 2, 0xe58ffccbd5d39dc0},
	{"registers", 2, 0x8d3fe2d6eb7c7255},
	{"compacted", 2, 0x008d7017670f7f8f},
	{"kv.raft", 3, 0xe2ec9af76f42b55c},
	{"messages", 4, 0xecd79fc171548464},
	{"kv.raft", 4, 0xf733ebf1aa1b3979},
	{"kv.raft", 5, 0x89fa11403f8285e2},
	{"messages", 5, 0xecd79fc171548464},
	{"solo", 3, 0xafa56aef24fededa},
	{"compacted", 3, 0x7b839da859c0b4b6},
	{"prefix tombstone", 3, 0x62512c5eda41c1a9},
	{"kv.raft", 6, 0x2d53967bcc0a9927},
	{"messages", 6, 0xecd79fc171548464},
	{"vector change", 6, 0x1aba7fc9cedcfc00},
	{"vector", 3, 0x4860df62556532a0},
	{"kv.raft", 7, 0x40631d722646029d},
	{"messages", 7, 0xecd79fc171548464},
	{"vector change", 7, 0x1aba7fc9cedcfc00},
	{"group", 4, 0x88320875b661269a},
	{"vector change", 8, 0x1aba7fc9cedcfc00},
	{"kv.raft", 8, 0xe6b674cad594cd86},
	{"messages", 8, 0x2594b9a3ff062109},
	{"vector change", 9, 0x1aba7fc9cedcfc00},
	{"messages", 9, 0x2594b9a3ff062109},
	{"kv.raft", 9, 0xe84912bdfe53e5ec},
	{"founding", 9, 0xf1096d839267f5b9},
	{"vector change", 10, 0x1aba7fc9cedcfc00},
	{"messages", 10, 0x2594b9a3ff062109},
	{"kv.raft", 10, 0xc950b60260f43181},
	{"founding", 10, 0xf1096d839267f5b9},
	{"vector change", 11, 0x1aba7fc9cedcfc00},
	{"messages", 11, 0xf58664e980909049},
	{"kv.raft", 11, 0x4f21cd6086e4c141},
	{"founding", 11, 0xf6dac36f605d4713},
	{"job result", 5, 0xedf9a183ff57d0ff},
	{"vector change", 12, 0x1aba7fc9cedcfc00},
	{"messages", 12, 0x911b2ea719a84cc8},
	{"kv.raft", 12, 0x1559b73afddfad36},
	{"founding", 12, 0xd4a2348eaecf6cb6},
	{"seat", 6, 0xd5ef9fa82776b184},
	{"raft log", 3, 0x0ae76b556be1ab02},
};

static struct buf out;

static void check_pinned(const char *what, unsigned version)
{
	uint64_t hash = XXH3_64bits(out.data, out.len);

	CHECK(out.len != 0 && !buf_failed(&out));
	buf_release(&out);
	for (size_t i = 0; i < countof(pinned); i++)
		if (strcmp(pinned[i].what, what) == 0 &&
		    pinned[i].version == version && pinned[i].hash == hash)
			return;
	test_fail(__FILE__, __LINE__, "no row {\"%s\", %u, 0x%016" PRIx64 "},",
		  what, version, hash);
}

/* ---- stores ---- */

/* Replaces the library's, so that a store's id is the same in each run. */
void arc4random_buf(void *buf, size_t size)
{
	memset(buf, 0x5a, size);
}

static uint64_t fixed_clock(void *arg)
{
	(void)arg;
	return 1700000000000;
}

static struct store *create(struct simfs *disk, struct store_options options)
{
	struct store *s;

	options.fs = simfs_fs(disk);
	options.now_ms = fixed_clock;
	options.segment_min = options.segment_max = 32768;
	options.create = true;
	CHECK_INT(store_open(&s, "s", &options), 0);
	return s;
}

static void append_file(struct simfs *disk, const char *path)
{
	static char bytes[32768];
	struct file *f;
	ssize_t n;

	CHECK_INT(fs_open(simfs_fs(disk), path, FS_READ, &f), 0);
	n = file_pread(f, bytes, sizeof(bytes), 0);
	file_close(f);
	CHECK(n > 0);
	buf_append(&out, bytes, (size_t)n);
}

/* The first segment is sealed and indexed by now. */
static void check_store(struct simfs *disk, struct store *s, const char *what,
			unsigned format)
{
	CHECK_INT(store_maintain(s), 0);
	append_file(disk, "s/0000000000000001.log");
	append_file(disk, "s/0000000000000001.idx");
	append_file(disk, "s/kv.format");
	append_file(disk, "s/kv.mark");
	CHECK_INT(store_close(s), 0);
	simfs_free(disk);
	check_pinned(what, format);
}

#define WRITES 160u /* several index blocks and filter lines */

/* Valid until the next call. */
static struct change nth_change(unsigned n)
{
	static char key[32], value[128];

	snprintf(key, sizeof(key), "session:%08x", n * 2654435761u);
	memset(value, (int)n, sizeof(value));
	return (struct change){
		.key = slice_str(key),
		.value = slice_of(value, sizeof(value) - n % 9),
		.expires_ms = n % 3 == 0 ? fixed_clock(NULL) + 1000 + n : 0,
	};
}

static void write_one(struct store *s, struct request req, struct change c)
{
	struct reply reply;

	req.changes = &c;
	req.nchanges = 1;
	store_execute(s, &req, &reply);
	CHECK_INT(reply.code, 0);
	CHECK_INT(store_sync(s), 0);
}

/* With the system keys of a lock and of an idempotent write. */
static void write_all(struct store *s)
{
	struct change c = {.key = slice_str("k"), .value = slice_str("v")};
	const struct request once = {
		.op = OP_PUSH,
		.once.client = slice_str("0123456789abcdef"),
		.once.number = 7,
	};

	write_one(s, once, c);
	write_one(s, (struct request){.op = OP_LOCK, .ttl_ms = 5000}, c);
	write_one(s, (struct request){.op = OP_SET}, c);
	write_one(s, (struct request){.op = OP_DELETE},
		  (struct change){.kind = CHANGE_DELETE, .key = c.key});
	for (unsigned n = 0; n < WRITES; n++)
		write_one(s, (struct request){.op = OP_SET}, nth_change(n));
}

static void the_files_of_a_solo_store(void)
{
	struct simfs *disk = simfs_new(0);
	struct store *s =
		create(disk, (struct store_options){.log_keep = 1 << 20});

	write_all(s);
	check_store(disk, s, "solo", FORMAT_DEFAULT);
}

static void a_prefix_tombstone_and_its_index(void)
{
	struct simfs *disk = simfs_new(0);
	struct store *s = create(
		disk, (struct store_options){.log_keep = 1 << 20, .step = 2});

	for (unsigned n = 0; n < 3; n++)
		write_one(s, (struct request){.op = OP_SET}, nth_change(n));
	write_one(s,
		  (struct request){.op = OP_BULK_SET,
				   .range.prefix = slice_str("session:"),
				   .has_range = true},
		  nth_change(1));
	write_all(s);
	check_store(disk, s, "prefix tombstone", FORMAT_DEFAULT);
}

static void a_vector_on_disk_and_between_nodes(void)
{
	struct simfs *disk = simfs_new(0);
	struct store *s =
		create(disk, (struct store_options){.log_keep = 1 << 20});
	struct change c = nth_change(3);

	c.vector = slice_of("\0\0\x80\x3f\0\0\0\xc0", 8); /* 1, -2 */
	write_one(s, (struct request){.op = OP_SET}, c);
	c.tag = 9;
	quorum_put_change(&out, &c);
	check_pinned("vector change", PROTOCOL_HIGHEST);
	write_all(s);
	check_store(disk, s, "vector", FORMAT_DEFAULT);
}

static void a_stream_with_a_consumer_group(void)
{
	struct simfs *disk = simfs_new(0);
	struct store *s =
		create(disk, (struct store_options){.log_keep = 1 << 20});
	struct group_record r = {
		KIND_GROUP, slice_str("g"), slice_str("c"), {1, 2}, 3, 4};
	struct change c = {.key = slice_str("s"), .part = true};
	struct buf part = {0};

	part_begin(&part, &(struct part){.type = TYPE_STREAM});
	part_add_group(&part, &r);
	r.kind = KIND_PENDING;
	part_add_group(&part, &r);
	c.value = buf_slice(&part);
	write_one(s, (struct request){.op = OP_SET}, c);
	buf_release(&part);
	write_all(s);
	check_store(disk, s, "group", FORMAT_4);
}

static void a_job_that_will_have_a_result(void)
{
	struct simfs *disk = simfs_new(0);
	struct store *s =
		create(disk, (struct store_options){.log_keep = 1 << 20});
	struct request take = {
		.op = OP_TAKE, .range.prefix = slice_str("q:"), .ttl_ms = 1000};

	take.job = (struct job_options){.tries = 3,
					.dead = slice_str("dead:"),
					.results = slice_str("done:")};
	write_one(s, (struct request){.op = OP_SET},
		  (struct change){.key = slice_str("q:a"),
				  .value = slice_str("x")});
	write_one(s, take, (struct change){.value = slice_str("worker")});
	write_all(s);
	check_store(disk, s, "job result", FORMAT_5);
}

static void a_seat_of_a_shared_lock(void)
{
	struct simfs *disk = simfs_new(0);
	struct store *s =
		create(disk, (struct store_options){.log_keep = 1 << 20});
	const struct slice holder = slice_str("holder");
	char room[1 + SEAT_SUFFIX_BYTES];

	write_one(s, (struct request){.op = OP_LOCK, .ttl_ms = 1000},
		  (struct change){
			  .key = seat_name((struct seat){slice_str("l"), 3},
					   holder, room),
			  .value = holder});
	write_all(s);
	check_store(disk, s, "seat", FORMAT_6);
}

static void the_files_and_entries_of_a_raft_log(void)
{
	struct simfs *disk = simfs_new(0);
	struct store *s =
		create(disk, (struct store_options){.replicated = true});
	uint64_t last;

	CHECK_INT(store_log_lead(s, 3), 0);
	write_all(s);
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	CHECK_INT(store_log_read(s, 1, 6, 4096, &out, &last), 0);
	check_store(disk, s, "raft log", FORMAT_3);
}

static void the_files_of_a_masterless_node(void)
{
	struct simfs *disk = simfs_new(0);
	struct store *s =
		create(disk, (struct store_options){.registers = true,
						    .log_keep = 1 << 20});

	for (unsigned n = 0; n < WRITES; n++) {
		struct change c = nth_change(n);

		if (n == 5)
			c = (struct change){.kind = CHANGE_DELETE,
					    .key = c.key};
		c.tag = 100 + n;
		CHECK_INT(store_register_put(s, &c, 1), 0);
		CHECK_INT(store_sync(s), 0);
	}
	check_store(disk, s, "registers", FORMAT_2);
}

static void the_head_of_a_compacted_segment(void)
{
	const struct segment_header header = {.store_id = 1,
					      .number = 301,
					      .committed = 3,
					      .compacted = true};
	struct manifest m = {
		.number = 9,
		.settled = 8,
		.others = (uint64_t[]){300, 7},
		.nothers = 2,
		.replaced = (uint64_t[]){200, 2},
		.nreplaced = 2,
	};
	char head[SEGMENT_RECORDS_AT] = {0};

	segment_header_encode(head, &header);
	manifest_encode(head + SEGMENT_MANIFEST_AT, &m, 1);
	buf_append(&out, head, sizeof(head));
	check_pinned("compacted", FORMAT_DEFAULT);
}

/* ---- nodes ---- */

static void the_raft_state_of_each_protocol(void)
{
	for (unsigned p = 3; p <= PROTOCOL_HIGHEST; p++) {
		struct primary_state state = {
			.cluster_id = 1,
			.id = 2,
			.dir_id = 3,
			.term = 4,
			.vote = 5,
			.vote_dir_id = 6,
			.protocol = p,
			.began = true,
			.stored = true,
			.loss = PRIMARY_COPIED,
		};
		struct simfs *disk = simfs_new(0);

		if (p >= 9)
			state.founding = (struct founding){7, 8};
		CHECK_INT(members_parse(&state.first, "a=h:1,b=h:2"), 0);
		CHECK_INT(fs_mkdir(simfs_fs(disk), "s"), 0);
		CHECK_INT(primary_state_save(&state, simfs_fs(disk), "s"), 0);
		append_file(disk, "s/kv.raft");
		simfs_free(disk);
		check_pinned("kv.raft", p);
	}
}

static void the_messages_between_nodes(void)
{
	const struct raft_message append = {
		.kind = RAFT_APPEND,
		.from = 1,
		.to = 2,
		.dir_id = 3,
		.term = 9,
		.index = 5,
		.index_term = 4,
		.count = 2,
		.commit = 5,
		.round = 7,
		.nspans = 1,
		.spans = {{6, 9}},
	};
	struct peer_hello hello = {
		.cluster_id = 1,
		.id = 2,
		.dir_id = 3,
		.term = 4,
		.protocol = PROTOCOL_HIGHEST,
		.span = 1,
		.name = "a",
		.address = "h:1",
		.to = "b",
	};
	struct change c = nth_change(3);
	struct members members;
	char head[QUORUM_HEAD];

	for (enum frame_kind k = FRAME_RAFT; k <= FRAME_QUORUM; k++) {
		const struct frame f = {.kind = k, .numbers = {1, 2, 3, 4, 5}};

		peer_frame_write(&out, frame_head(&f, head), slice_str("b"));
	}
	peer_hello_encode(&hello, &out);
	raft_wire_put(&out, &append);
	CHECK_INT(members_parse(&members, "a=h:1,b=h:2"), 0);
	members_number_writers(&members);
	members_encode(&members, &out);
	quorum_head_put(head, &(struct quorum_head){1, 2, 3, 4, 5, 6, 7, 8});
	buf_append(&out, head, sizeof(head));
	c.tag = 9;
	quorum_put_change(&out, &c);
	check_pinned("messages", PROTOCOL_HIGHEST);

	hello.is_voter = true;
	hello.founding = members.founding = (struct founding){7, 8};
	peer_hello_encode(&hello, &out);
	members_encode(&members, &out);
	check_pinned("founding", PROTOCOL_HIGHEST);
}

TEST_MAIN(T(the_files_of_a_solo_store), T(a_prefix_tombstone_and_its_index),
	  T(a_vector_on_disk_and_between_nodes),
	  T(a_stream_with_a_consumer_group), T(a_job_that_will_have_a_result),
	  T(a_seat_of_a_shared_lock), T(the_files_and_entries_of_a_raft_log),
	  T(the_files_of_a_masterless_node), T(the_head_of_a_compacted_segment),
	  T(the_raft_state_of_each_protocol), T(the_messages_between_nodes))
