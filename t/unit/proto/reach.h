/*
 * reach.h - runs a command in a transaction that checks what the command has
 * said before: which keys it reads or writes, and whether it writes.
 */
#ifndef UNIT_REACH_H
#define UNIT_REACH_H

#include <stdcountof.h>
#include <xxhash.h>

#include "ops/ops.h"
#include "test.h"

struct checked_call {
	struct txn_call call; /* to be run in place of `inner` */
	struct txn_call *inner;
	struct txn txn;
	struct txn *real;
	enum reach reach;
	uint64_t keys[10000]; /* hashes: EXEC frees the keys that it watched */
	size_t n;
};

static struct checked_call *checked_of(struct txn *t)
{
	return (struct checked_call *)((char *)t -
				       offsetof(struct checked_call, txn));
}

static void note_key(void *arg, struct slice key)
{
	struct checked_call *c = arg;

	CHECK(c->n < countof(c->keys));
	c->keys[c->n++] = XXH3_64bits(key.data, key.len);
}

static struct txn *real_for_key(struct txn *t, struct slice key)
{
	struct checked_call *c = checked_of(t);
	bool named = c->reach == REACH_ALL || key_is_system(key);

	for (size_t i = 0; i < c->n && !named; i++)
		named = c->keys[i] == XXH3_64bits(key.data, key.len);
	if (!named)
		test_fail(__FILE__, __LINE__, "'%.*s' was not named",
			  (int)key.len, key.data);
	return c->real;
}

static struct txn *real_for_all(struct txn *t)
{
	CHECK_INT(checked_of(t)->reach, REACH_ALL);
	return checked_of(t)->real;
}

static bool checked_get(struct txn *t, struct slice key, struct item *item)
{
	struct txn *real = real_for_key(t, key);
	bool found = txn_get(real, key, item);

	t->failed = real->failed;
	real->failed = 0;
	return found;
}

static uint64_t checked_mark(struct txn *t, struct slice key)
{
	return txn_mark(real_for_key(t, key), key);
}

static void checked_next(struct txn *t)
{
	struct txn *real = checked_of(t)->real;

	real->cursor.ops->next(real);
	t->cursor.valid = real->cursor.valid;
	t->cursor.key = real->cursor.key;
}

static void checked_close(struct txn *t)
{
	checked_of(t)->real->cursor.ops->close(checked_of(t)->real);
}

static void checked_seek(struct txn *t, const struct range *range,
			 struct slice after)
{
	static const struct txn_cursor_ops ops = {checked_next, NULL,
						  checked_close, NULL};
	struct txn *real = real_for_all(t);

	real->ops->seek(real, range, after);
	t->cursor = real->cursor;
	t->cursor.ops = &ops;
}

static uint64_t checked_count(struct txn *t, const struct range *range)
{
	return txn_count(real_for_all(t), range);
}

static bool checked_pick(struct txn *t, struct slice *key)
{
	return txn_pick(real_for_all(t), &(struct range){0}, key) == 0;
}

static void checked_stats(struct txn *t, struct txn_stats *stats)
{
	txn_stats(checked_of(t)->real, stats);
}

static uint64_t checked_now(struct txn *t)
{
	return txn_now(checked_of(t)->real);
}

static int run_checked(struct txn_call *call, struct txn *t, struct buf *out)
{
	static const struct txn_ops ops = {
		.get = checked_get,
		.mark = checked_mark,
		.seek = checked_seek,
		.count = checked_count,
		.pick = checked_pick,
		.stats = checked_stats,
		.now_ms = checked_now,
	};
	struct checked_call *c = (struct checked_call *)call;
	int r;

	txn_begin(&c->txn, &ops, t->writes.memory, 0, t->version);
	c->real = t;
	r = c->inner->run(c->inner, &c->txn, out);
	txn_end(&c->txn);
	if (r == 0)
		r = c->txn.failed;
	for (size_t i = 0; i < c->txn.writes.n && r == 0; i++) {
		struct change *change = &c->txn.writes.list[i];

		CHECK(!c->inner->traits.reads_only);
		if (slice_eq(change->key, slice_str(FLUSH_KEY)))
			r = write_set_put(&real_for_all(&c->txn)->writes,
					  change);
		else
			r = txn_change(real_for_key(&c->txn, change->key),
				       change, 1);
	}
	return r;
}

static enum reach checked_reach(const struct txn_call *call, reach_fn *fn,
				void *arg)
{
	const struct txn_call *inner =
		((const struct checked_call *)call)->inner;

	return inner->reach(inner, fn, arg);
}

static void check_call(struct checked_call *c, struct txn_call *inner)
{
	struct request req = {.op = OP_COMMAND, .call = inner};

	c->call = *inner;
	c->call.run = run_checked;
	c->call.reach = checked_reach;
	c->inner = inner;
	c->n = 0;
	c->reach = request_reach(&req, note_key, c);
}

#endif
