/*
 * subkeys_test.c - reads of subkeys: under a transaction's own changes, in
 * snapshots, without a server, and what has to hold before they are written.
 */
#include "store/demand/demand.h"
#include "types/map.h"

#include "subkeys_ask.h"

#include "store_ask_long.h"

#include "base/algo/coroutine.h"
#include "base/random.h"
#include "exec/long_txn.h"
#include "txn/database.h"

#define NAMES 300u
#define GENERATION 0x0102030405060708u

static uint64_t seed;
static unsigned model[NAMES]; /* the value; 0: absent */

static unsigned draw(unsigned n)
{
	return (unsigned)(random_next(&seed) % n);
}

static struct slice key_of(struct txn *t, unsigned i)
{
	char room[SUBKEY_HEAD + 16];

	(void)subkey_prefix(room, GENERATION);
	snprintf(room + SUBKEY_HEAD, 16, "%06u", i);
	return txn_copy(t, slice_of(room, SUBKEY_HEAD + 6));
}

static struct range whole(struct txn *t)
{
	return (struct range){.prefix =
				      slice_of(key_of(t, 0).data, SUBKEY_HEAD)};
}

static void put(struct txn *t, unsigned i, unsigned value)
{
	if (value != 0)
		txn_subkey_set(t, key_of(t, i),
			       txn_copy(t, slice_of(&value, sizeof(value))));
	else
		txn_subkey_delete(t, key_of(t, i));
}

struct expected {
	struct txn *txn;
	unsigned list[NAMES], n, seen;
	bool reverse;
};

static bool expect_next(void *arg, struct slice key)
{
	struct expected *e = arg;
	struct item item;
	unsigned i;

	CHECK(e->seen < e->n);
	i = e->list[e->reverse ? e->n - 1 - e->seen : e->seen];
	e->seen++;
	CHECK(slice_eq(key, key_of(e->txn, i)));
	txn_here(e->txn, &item);
	CHECK(slice_eq(item.value, slice_of(&model[i], sizeof(model[i]))));
	return true;
}

static void compare_range(struct txn *t)
{
	struct expected e = {.txn = t, .reverse = draw(2) == 0};
	unsigned from = draw(2) * draw(NAMES), to = from + draw(2 * NAMES), n;
	struct range range = whole(t);
	struct slice key;

	range.reverse = e.reverse;
	if (from != 0)
		range.from = key_of(t, from);
	if (to < NAMES)
		range.to = key_of(t, to);
	for (unsigned i = from; i < to && i < NAMES; i++)
		if (model[i] != 0)
			e.list[e.n++] = i;
	CHECK_INT(txn_subkey_count(t, &range), e.n);
	n = draw(e.n + 1);
	CHECK_INT(txn_subkey_nth(t, &range, n, &key), n < e.n);
	CHECK(n == e.n || slice_eq(key, key_of(t, e.list[n])));
	txn_subkey_scan(t, &range, slice_of(NULL, 0), expect_next, &e);
	CHECK_INT(e.seen, e.n);
	n = draw(NAMES);
	CHECK_INT(txn_subkey_exists(t, key_of(t, n)), model[n] != 0);
}

static void change_runs(struct txn *t)
{
	for (unsigned round = draw(12); round != 0; round--) {
		unsigned i = draw(NAMES), kind = draw(3);

		for (unsigned n = 1 + draw(60); n != 0 && i < NAMES; n--, i++) {
			model[i] = kind == 2 ? draw(2) : kind * (1 + draw(999));
			put(t, i, model[i]);
		}
		if (draw(3) != 0)
			compare_range(t);
	}
	compare_range(t);
}

static void ranges_include_the_transactions_own_changes(void)
{
	begin((struct store_options){0});
	memset(model, 0, sizeof(model));
	for (unsigned i = 0; i < 400; i++)
		CHECK_INT(run(change_runs), 0);
	end();
}

static void add_then_change(struct txn *t)
{
	put(t, 0, model[0] = 1);
	if (draw(2) != 0)
		compare_range(t);
	for (unsigned i = 1; i < NAMES; i++) {
		model[i] = i;
		txn_subkey_add(t, key_of(t, i),
			       txn_copy(t, slice_of(&i, sizeof(i))));
	}
	CHECK_INT(t->writes.map.used, 1);
	change_runs(t);
}

static void added_subkeys_are_indexed_on_first_use(void)
{
	for (unsigned i = 0; i < 20; i++) {
		begin((struct store_options){0});
		memset(model, 0, sizeof(model));
		CHECK_INT(run(add_then_change), 0);
		CHECK_INT(run(compare_range), 0);
		end();
	}
}

/* ---- work ---- */

#define QUEUE 5000u

static uint64_t moves;
static const struct txn_cursor_ops *plain_cursor;
static const struct subkey_ops *plain;

static void counting_next(struct txn *t)
{
	moves++;
	plain_cursor->next(t);
}

static void counting_seek(struct txn *t, const struct range *range,
			  struct slice after)
{
	static struct txn_cursor_ops ops;

	moves++;
	plain->seek(t, range, after);
	plain_cursor = t->cursor.ops;
	ops = *plain_cursor;
	ops.next = counting_next;
	t->cursor.ops = &ops;
}

static void push_all(struct txn *t)
{
	for (unsigned i = 0; i < QUEUE; i++)
		put(t, i, 1);
}

static bool take_first(void *arg, struct slice key)
{
	memcpy(arg, key.data, key.len);
	return false;
}

static void pop_all(struct txn *t)
{
	const struct txn_ops *before = t->ops;
	struct subkey_ops subkeys = *before->subkeys;
	struct txn_ops ops = *before;
	struct range range = whole(t);
	char first[SUBKEY_HEAD + 6];

	plain = before->subkeys;
	subkeys.seek = counting_seek;
	ops.subkeys = &subkeys;
	t->ops = &ops;
	for (unsigned i = 0; i < QUEUE; i++) {
		unsigned at = i % 2 != 0 ? QUEUE - 1 - i / 2 : i / 2;

		range.reverse = i % 2 != 0;
		txn_subkey_scan(t, &range, slice_of(NULL, 0), take_first,
				first);
		CHECK(slice_eq(slice_of(first, sizeof(first)), key_of(t, at)));
		put(t, at, 0);
	}
	t->ops = before;
}

static void popping_does_not_walk_over_earlier_pops(void)
{
	begin((struct store_options){0});
	CHECK_INT(run(push_all), 0);
	CHECK_INT(run(pop_all), 0);
	CHECK(moves < (uint64_t)12 * QUEUE);
	CHECK_INT(index_count(s->keys.system), 0);
	end();
}

static void set_first(struct txn *t)
{
	struct collection c;

	(void)collection_open(&c, t, slice_str("hash"), TYPE_HASH);
	for (unsigned i = 0; i <= PACKED_ENTRIES; i++)
		(void)map_put(&c, slice_of(&i, sizeof(i)), slice_str("v"));
	CHECK(collection_save(&c) && c.generation != 0);
}

static void first_exists(struct txn *t)
{
	struct collection c;

	CHECK(collection_open(&c, t, slice_str("hash"), TYPE_HASH));
	CHECK_INT(collection_count(&c, &(struct entries){0}),
		  PACKED_ENTRIES + 1);
}

static void existence_waits_for_the_write_that_it_reveals(void)
{
	for (unsigned replicated = 0; replicated < 2; replicated++) {
		begin((struct store_options){.replicated = replicated});
		CHECK_INT(run(set_first), 0);
		if (replicated)
			CHECK_INT(store_sync(s), 0);
		CHECK_INT(run_as(first_exists, true, NULL).after,
			  store_appended(s));
		commit();
		CHECK_INT(set("other", "1"), 0);
		CHECK_INT(run_as(first_exists, true, NULL).after, 0);
		end();
	}
}

/* ---- snapshots ---- */

static uint64_t snapshot;

static void take_snapshot(struct txn *t)
{
	CHECK_INT(txn_snapshot(t, &(struct range){0}, slice_of(NULL, 0),
			       UINT64_MAX, &snapshot),
		  0);
}

static void compare_snapshot(struct txn *t)
{
	if (!txn_subkeys_from_snapshot(t, snapshot))
		return;
	for (unsigned i = 0; i < 50; i++)
		compare_range(t);
}

static void end_snapshot(struct txn *t)
{
	txn_snapshot_end(t, snapshot);
}

static unsigned stored[NAMES];

static void change_behind_the_model(void)
{
	unsigned kept[NAMES];

	memcpy(kept, model, sizeof(kept));
	memcpy(model, stored, sizeof(kept));
	for (unsigned i = 0; i < 5; i++)
		CHECK_INT(run(change_runs), 0);
	memcpy(stored, model, sizeof(kept));
	memcpy(model, kept, sizeof(kept));
}

static void begin_model(void)
{
	begin((struct store_options){0});
	memset(model, 0, sizeof(model));
	for (unsigned i = 0; i < 5; i++)
		CHECK_INT(run(change_runs), 0);
	memcpy(stored, model, sizeof(model));
}

static void a_scans_snapshot_preserves_subkeys(void)
{
	begin_model();
	CHECK_INT(run(take_snapshot), 0);
	change_behind_the_model();
	CHECK_INT(run(compare_snapshot), 0);
	CHECK_INT(run(end_snapshot), 0);
	CHECK_INT(run(compare_snapshot), KV_ETIMEOUT);
	end();
}

static void compare_in_steps(struct txn *t)
{
	for (unsigned i = 0; i < 50; i++) {
		compare_range(t);
		CHECK_INT(coroutine_yield(), 0);
	}
}

static void a_long_read_goes_on_in_its_snapshot(void)
{
	struct work w = {{.run = run_work, .traits.reads_only = true},
			 compare_in_steps};
	struct buf out = {0};
	struct request req = {.op = OP_COMMAND, .call = &w.call, .out = &out};
	struct long_txns all;
	struct long_txn *l;
	struct reply reply;

	begin_model();
	long_txns_init(&all);
	l = long_txn_new(&all, &req, NULL);
	for (unsigned i = 0; long_txn_step(l, s, &reply) != LONG_STEP_DONE; i++)
		if (i % 16 == 0)
			change_behind_the_model();
	CHECK_INT(reply.code, 0);
	long_txn_free(l);
	end();
}

static bool see_collection(void *arg, struct slice key)
{
	const struct entries all = map_entries(true);
	struct collection c;
	struct item head, again;

	txn_here(arg, &head);
	CHECK(collection_of(&c, arg, &head));
	collection_scan(&c, &all, see_member, NULL);
	txn_here(arg, &again);
	CHECK(slice_eq(again.key, key));
	return true;
}

static void see_snapshot(struct txn *t)
{
	uint64_t at = 0;

	members_seen = 0;
	CHECK(txn_subkeys_from_snapshot(t, snapshot));
	CHECK_INT(txn_scan_snapshot(t, snapshot, &at, see_collection, t), 0);
	CHECK(at == SNAPSHOT_END);
}

static void subkeys_can_be_scanned_within_a_scan_of_keys(void)
{
	begin((struct store_options){0});
	CHECK_INT(fill("a", 0, 100), 0);
	CHECK_INT(fill("b", 0, 200), 0);
	CHECK_INT(run(take_snapshot), 0);
	CHECK_INT(fill("a", 100, 150), 0);
	for (unsigned i = 0; i < 2; i++) { /* its end does not free it */
		CHECK_INT(run(see_snapshot), 0);
		CHECK_INT(members_seen, 300);
	}
	end();
}

/* ---- without a server ---- */

static void a_store_opened_on_demand_reads_and_extends_collections(void)
{
	begin((struct store_options){0});
	CHECK_INT(fill("a", 0, 100), 0);
	CHECK_INT(fill("b", 0, 200), 0);
	options.role = STORE_WRITER;
	reopen();
	CHECK_INT(fill("a", 50, 150), 0);
	commit();
	CHECK_INT(members("a"), 150);
	CHECK(s->demand != NULL);
	CHECK_INT(index_count(s->keys.system), 151);
	options.role = STORE_READER;
	reopen();
	CHECK_INT(members("b"), 200);
	CHECK_INT(members("a"), 150);
	end();
}

static void expire_soon(struct txn *t)
{
	struct collection c;

	CHECK(collection_open(&c, t, slice_str(subject), TYPE_HASH));
	c.expires_ms = now + 1000;
	collection_touch(&c);
	(void)collection_save(&c);
}

static void a_store_opened_on_demand_frees_expired_collections(void)
{
	uint64_t before;
	char key[8];

	begin((struct store_options){.segment_min = 8192,
				     .role = STORE_WRITER});
	CHECK_INT(fill("expired", 0, 3000), 0);
	CHECK_INT(run(expire_soon), 0);
	/* Their tombstones take more than one sync. */
	for (unsigned i = 0; i < 100; i++) {
		snprintf(key, sizeof(key), "%u", i);
		CHECK_INT(fill(key, 0, 1), 0);
		CHECK_INT(run(expire_soon), 0);
	}
	now += 600;
	CHECK_INT(fill("expiring", 0, 200), 0);
	CHECK_INT(run(expire_soon), 0);
	CHECK_INT(fill("lasting", 0, 200), 0);
	CHECK_INT(store_maintain(s), 0);
	now += 600;
	reopen();
	before = segments_used_bytes(&s->segs);
	CHECK_INT(store_maintain(s), 0);
	CHECK(s->demand != NULL);
	CHECK(segments_used_bytes(&s->segs) < before / 4);
	options.role = STORE_SERVER;
	reopen();
	CHECK_INT(index_count(s->keys.index), 2);
	CHECK_INT(index_count(s->keys.system), 2 * (200 + 1));
	CHECK_INT(members("expiring"), 200);
	CHECK_INT(members("lasting"), 200);
	end();
}

static void a_reader_keeps_a_large_collection_until_it_reads_another(void)
{
	uint64_t learned;

	begin((struct store_options){0});
	CHECK_INT(fill("large", 0, DEMAND_LOAD_MAX + 1), 0);
	CHECK_INT(fill("small", 0, 200), 0);
	options.role = STORE_READER;
	reopen();
	CHECK_INT(members("large"), DEMAND_LOAD_MAX + 1);
	learned = s->demand->learned;
	CHECK_INT(members("large"), DEMAND_LOAD_MAX + 1);
	CHECK_INT(s->demand->learned, learned);
	CHECK_INT(members("small"), 200);
	CHECK_INT(index_count(s->keys.system), 200);
	end();
}

/* ---- older releases ---- */

static int set_in_steps(const char *last_key)
{
	struct change c[3] = {{.key = slice_str("a")},
			      {.key = slice_str("b")},
			      {.key = slice_str(last_key)}};
	const struct request req = {
		.op = OP_BULK_SET, .changes = c, .nchanges = 3};
	struct reply reply;

	CHECK(long_begin(&req, &reply));
	while (!long_step(&reply))
		continue;
	return reply.code;
}

static int write_new_kind(unsigned kind)
{
	if (kind == 0)
		return fill("h", 0, 1);
	return kind == 1 ? set(DATABASE_PREFIX "01:k", "v")
			 : set_in_steps(DATABASE_PREFIX "01:k");
}

static void types_and_databases_need_format_3(void)
{
	for (unsigned kind = 0; kind < 3; kind++) {
		begin((struct store_options){.step = 2});
		/* As if a release had written it. */
		s->segs.format = FORMAT_2;
		if (s->segs.active != NULL)
			segment_set_full(s->segs.active);
		CHECK_INT(set("k", "v"), 0);
		CHECK_INT(s->segs.active->format, FORMAT_2);
		CHECK_INT(write_new_kind(kind), 0);
		CHECK_INT(s->segs.active->format, FORMAT_3);
		end();
	}
}

static void a_long_write_refuses_a_malformed_database_key(void)
{
	begin((struct store_options){.step = 2});
	CHECK_INT(set_in_steps(DATABASE_PREFIX "99:k"), KV_EUSAGE);
	CHECK_INT(count_all(), 0);
	end();
}

TEST_MAIN(T(ranges_include_the_transactions_own_changes),
	  T(added_subkeys_are_indexed_on_first_use),
	  T(popping_does_not_walk_over_earlier_pops),
	  T(existence_waits_for_the_write_that_it_reveals),
	  T(a_scans_snapshot_preserves_subkeys),
	  T(a_long_read_goes_on_in_its_snapshot),
	  T(subkeys_can_be_scanned_within_a_scan_of_keys),
	  T(a_store_opened_on_demand_reads_and_extends_collections),
	  T(a_store_opened_on_demand_frees_expired_collections),
	  T_FULL(a_reader_keeps_a_large_collection_until_it_reads_another),
	  T(types_and_databases_need_format_3),
	  T(a_long_write_refuses_a_malformed_database_key))
