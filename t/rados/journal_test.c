/*
 * journal_test.c - publishers that race or stop half way, and the bytes of the
 * change log. It needs t/ceph.
 */
#include "../unit/test.h"

#include "coord/ceph/pool/publisher.h"
#include "coord/ceph/split.h"
#include "coord/ceph/view.h"

#include <inttypes.h>
#include <xxhash.h>

static struct layout layout;
static struct publisher one, other;

static void begin_without_log(void)
{
	static char pool[32];
	struct ceph *ceph;

	snprintf(pool, sizeof(pool), "kv/%" PRIx64, layout_new_id());
	CHECK_INT(ceph_open(&ceph, &(struct ceph_options){.pool = pool}, NULL,
			    NULL),
		  0);
	CHECK_INT(layout_open(&layout, ceph, 1, 0), 0);
	one = other = (struct publisher){.layout = &layout};
}

static void turn_log_on(void)
{
	const struct journal_options on = {.creates = true, .history = 1 << 20};
	struct journal j;

	CHECK_INT(journal_open(&layout, &on, &j), 0);
}

static void begin(void)
{
	begin_without_log();
	turn_log_on();
}

static void finish(void)
{
	publisher_release(&one);
	publisher_release(&other);
	layout_close(&layout);
	ceph_close(layout.ceph);
}

static void prepare(struct view *v, const char *key, const char *value)
{
	uint64_t hash = layout_hash(&layout, slice_str(key));
	struct cell *cell;

	*v = (struct view){0};
	do {
		view_release(v);
		*v = (struct view){.layout = &layout,
				   .bucket = layout_find(&layout, hash),
				   .writes = true};
		cell = view_key(v, slice_str(key));
		while (view_fetch(v))
			ceph_drain(layout.ceph);
	} while (v->failed == KV_ECONDITION);
	CHECK_INT(v->failed, 0);
	view_put(v, cell,
		 &(struct entry){.kind = ENTRY_VALUE,
				 .version = ++v->version,
				 .value = slice_str(value)});
}

static int commit(struct view *v)
{
	while (view_commit(v))
		ceph_drain(layout.ceph);
	view_release(v);
	return v->failed;
}

static void set(const char *key, const char *value)
{
	struct view v;

	prepare(&v, key, value);
	CHECK_INT(commit(&v), 0);
}

static int publish(void *arg)
{
	struct publisher *p = arg;

	bucket_queue_add_all(&p->queue, &layout);
	return publisher_run(p);
}

static int append_values(void *arg, const struct entry *piece)
{
	struct slice rest = piece->value;
	struct logged_change c;

	while (changes_next(&rest, &c))
		buf_append_slice(arg, c.item.value);
	return 0;
}

/* Whether the values in the journal, in order, spell this. */
static bool journal_is(const char *expected)
{
	struct buf values = {0};
	bool is =
		journal_each_piece(layout.ceph, append_values, &values) == 0 &&
		slice_eq(buf_slice(&values), slice_str(expected));

	if (!is)
		printf("# the journal has '%.*s'\n", (int)values.len,
		       values.data);
	buf_release(&values);
	return is;
}

static size_t outbox_size(void)
{
	struct ceph_call read = bucket_call(layout.buckets, CEPH_READ);
	size_t n;

	read.list.prefix = CHANGES_PREFIX;
	read.list.max = CEPH_PAGE_MAX;
	CHECK_INT(ceph_run(layout.ceph, &read), 0);
	n = pairs_count(&read.listed);
	ceph_call_release(&read);
	return n;
}

static void a_write_that_began_before_the_log_does_not_happen(void)
{
	struct view late;

	begin_without_log();
	prepare(&late, "k", "unlogged");
	turn_log_on();
	CHECK_INT(commit(&late), KV_ECONDITION);
	finish();
}

static void a_write_that_conflicts_is_not_logged(void)
{
	struct view late;

	begin();
	prepare(&late, "k", "x");
	set("k", "1");
	CHECK_INT(commit(&late), KV_ECONDITION);
	CHECK_INT(publish(&one), 0);
	CHECK(journal_is("1"));
	finish();
}

/* More than a page of the outbox. */
static void the_writes_of_a_key_keep_their_order(void)
{
	char expected[201] = "";

	begin();
	for (size_t i = 0; i < sizeof(expected) - 1; i++) {
		expected[i] = (char)('a' + i % 26);
		set("k", expected + i);
	}
	CHECK_INT(publish(&one), 0);
	CHECK(journal_is(expected));
	CHECK(outbox_size() < 24);
	finish();
}

static void publishers_take_turns_without_a_lock(void)
{
	begin();
	set("k", "1");
	CHECK_INT(publish(&one), 0);
	set("k", "2");
	CHECK_INT(publish(&other), 0);
	set("k", "3");
	CHECK_INT(publish(&one), 0);
	CHECK_INT(one.conflicts, 1);
	CHECK_INT(one.journal.last, 3);
	CHECK(journal_is("123"));
	finish();
}

static void pieces_that_were_published_and_not_removed_come_once(void)
{
	begin();
	set("k", "1");
	CHECK_INT(publish(&one), 0);
	CHECK_INT(outbox_size(), 1);
	set("k", "2");
	other.is_thorough = true;
	CHECK_INT(publish(&other), 0);
	CHECK_INT(outbox_size(), 0);
	CHECK(journal_is("12"));
	finish();
}

/* It is named by what its writer read, so it sorts before published ones. */
static void a_piece_that_arrives_late_is_published(void)
{
	struct view late;

	begin();
	prepare(&late, "other", "3");
	set("k", "1");
	set("k", "2");
	CHECK_INT(publish(&one), 0);
	CHECK_INT(commit(&late), 0);
	CHECK_INT(publish(&one), 0);
	CHECK_INT(publish(&other), 0);
	CHECK(journal_is("123"));
	finish();
}

static struct split split;

static int write_once(void *arg)
{
	static bool has_written;

	(void)arg;
	if (!has_written)
		set("k", "2");
	has_written = true;
	return 0;
}

static void a_split_leaves_no_change_behind_and_its_halves_log(void)
{
	begin();
	set("k", "1");
	split = (struct split){
		.layout = &layout,
		.bucket = layout.buckets,
		.head = {.kind = ENTRY_HEAD,
			 .head.epoch = 1,
			 .value = HEAD_LOGS},
		.goes_on = write_once,
		.publish = publish,
		.arg = &one,
	};
	CHECK_INT(split_run(&split), 0);
	set("k", "3");
	CHECK(layout.buckets->halves != NULL);
	CHECK_INT(publish(&other), 0);
	CHECK(journal_is("123"));
	finish();
}

static void add_example(struct buf *out)
{
	size_t last = 0;

	for (unsigned i = 0; i < 3; i++)
		changes_append(out, &last,
			       &(struct logged_change){
				       .kind = KV_CHANGE_SET + i,
				       .item = {.key = slice_str("key"),
						.value = slice_str("value"),
						.version = 1 + i / 2,
						.expires_ms = 3},
				       .committed_ms = 4,
			       });
}

static void a_truncated_change_is_not_read(void)
{
	struct buf bytes = {0};

	add_example(&bytes);
	for (size_t len = 0; len <= bytes.len; len++) {
		struct slice rest = slice_of(bytes.data, len);
		struct logged_change c;
		size_t n = 0;

		while (changes_next(&rest, &c))
			CHECK(c.is_last == (n++ != 0));
		CHECK_INT(n, len / (bytes.len / 3));
	}
	buf_release(&bytes);
}

static void the_bytes_of_layout_2_do_not_change(void)
{
	struct ceph_call call = journal_call(CEPH_UPDATE);
	struct journal j = {1, 2, 3, 4, 5, 6, 7, 8, 9, 10};
	char room[OUTBOX_NAME_SIZE];
	struct buf out = {0};

	add_example(&out);
	buf_append_slice(&out, outbox_name(room, 1, 2, 3));
	buf_append_slice(&out, journal_name(room, 1, 2));
	journal_guard(&call, &j, &(struct journal){0});
	call_add_entry(
		&call, &call.expect, FLOOR_NAME,
		&(struct entry){.kind = ENTRY_SYSTEM, .system.stamp = 1});
	buf_append_slice(&out, pairs_at(&call.expect, 0).value);
	buf_append_slice(&out, pairs_at(&call.expect, 1).value);
	CHECK(LAYOUT_FORMAT_LOG == 2);
	CHECK(XXH3_64bits(out.data, out.len) == 0x3d633b196a114ca);
	ceph_call_release(&call);
	buf_release(&out);
}

TEST_MAIN(T(a_write_that_began_before_the_log_does_not_happen),
	  T(a_write_that_conflicts_is_not_logged),
	  T(the_writes_of_a_key_keep_their_order),
	  T(publishers_take_turns_without_a_lock),
	  T(pieces_that_were_published_and_not_removed_come_once),
	  T(a_piece_that_arrives_late_is_published),
	  T(a_split_leaves_no_change_behind_and_its_halves_log),
	  T(a_truncated_change_is_not_read),
	  T(the_bytes_of_layout_2_do_not_change))
