/*
 * cmd_scan.c - KEYS and SCAN, in the order of the keys.
 *
 * SCAN's cursor has to be a number, but the place where a scan stands is a key.
 * The number is a hash of that key. A table remembers which key each number
 * stands for; it is bounded and the one not used for longest goes first. A
 * number that the table does not know (the server was started again, or very
 * many scans were begun since) is looked for among all keys, once; if the key
 * is gone as well, SCAN says so rather than start over or leave keys out.
 *
 * So a scan meets every key that is there from its beginning to its end,
 * exactly once, whatever happens to the others.
 */
#include "proto/resp/commands/cmd_lookup.h"
#include "proto/resp/glob.h"
#include "proto/resp/resp_conn.h"
#include "txn/database.h"
#include "txn/pace.h"
#include "txn/value_pool.h"
#include "types/collection.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <xxhash.h>

#define CURSORS 4096u
#define BUCKETS 4096u

struct cursor {
	LIST_ENTRY(cursor) bucket;
	TAILQ_ENTRY(cursor) used;
	uint64_t number;
	size_t len;
	char key[];
};

struct scan_cursors {
	LIST_HEAD(cursor_bucket, cursor) buckets[BUCKETS];
	TAILQ_HEAD(cursor_list, cursor) used; /* the last one first */
	size_t count;
};

struct scan_cursors *scan_cursors_new(void)
{
	struct scan_cursors *t = calloc(1, sizeof(*t));

	if (t != NULL)
		TAILQ_INIT(&t->used);
	return t;
}

static void forget(struct scan_cursors *t, struct cursor *cur)
{
	LIST_REMOVE(cur, bucket);
	TAILQ_REMOVE(&t->used, cur, used);
	t->count--;
	free(cur);
}

void scan_cursors_free(struct scan_cursors *t)
{
	struct cursor *cur;

	if (t == NULL)
		return;
	while ((cur = TAILQ_FIRST(&t->used)) != NULL)
		forget(t, cur);
	free(t);
}

/* Never 0, and positive where numbers have a sign: not all clients read 64
 * bits without one. */
static uint64_t number_of(struct slice key)
{
	return XXH3_64bits(key.data, key.len) >> 1 | 1;
}

static struct cursor *find(struct scan_cursors *t, uint64_t number)
{
	struct cursor *cur;

	LIST_FOREACH (cur, &t->buckets[(number >> 1) % BUCKETS], bucket)
		if (cur->number == number)
			return cur;
	return NULL;
}

/* For lack of memory it may not be remembered; then it is looked for. */
static uint64_t remember(struct scan_cursors *t, struct slice key)
{
	uint64_t number = number_of(key);
	struct cursor *cur = find(t, number);

	if (cur != NULL)
		forget(t, cur);
	if (t->count == CURSORS)
		forget(t, TAILQ_LAST(&t->used, cursor_list));
	cur = malloc(sizeof(*cur) + key.len);
	if (cur == NULL)
		return number;
	cur->number = number;
	cur->len = key.len;
	memcpy(cur->key, key.data, key.len);
	LIST_INSERT_HEAD(&t->buckets[(number >> 1) % BUCKETS], cur, bucket);
	TAILQ_INSERT_HEAD(&t->used, cur, used);
	t->count++;
	return number;
}

/* Pattern bytes that are examined in the time of visiting a key. */
#define GLOB_UNIT 64u

/* A scan under way. It appends the keys to the call's output. */
struct walk {
	struct call *call;
	struct slice pattern;
	bool has_pattern;
	bool has_type;
	enum value_type type;
	bool skips;	 /* it has come to the other databases */
	uint64_t sought; /* a forgotten cursor whose key is being looked for */
	uint64_t left;	 /* keys that may still be looked at */
	bool more;	 /* it ended for `left` or for the size */
	size_t count;
	struct buf last; /* the last key looked at */
};

/* False: out of memory. */
static bool visit(struct walk *w, struct slice key)
{
	buf_clear(&w->last);
	buf_append_slice(&w->last, key);
	return !buf_failed(&w->last);
}

static bool look_at(void *arg, struct slice key)
{
	struct walk *w = arg;

	if (number_of(key) != w->sought)
		return true;
	w->sought = 0;
	(void)visit(w, key);
	return false;
}

/* Adds the last key if it matches; false: the transaction has ended. */
static bool match(struct walk *w)
{
	enum glob_result result = w->has_pattern ? GLOB_UNFINISHED : GLOB_YES;
	struct glob glob = {0};
	struct slice name;

	(void)key_database(buf_slice(&w->last), &name);
	while (result == GLOB_UNFINISHED) {
		uint64_t cost = 0;

		result = glob_step(&glob, w->pattern, name, false, &cost,
				   (uint64_t)PACE_UNITS * GLOB_UNIT);
		if (txn_pace(w->call->txn, cost / GLOB_UNIT))
			return false;
	}
	if (result == GLOB_YES) {
		resp_bulk(w->call->out, name);
		w->count++;
	}
	return true;
}

static bool take(void *arg, struct slice key)
{
	struct walk *w = arg;
	struct call *c = w->call;
	struct item item = {0};

	txn_return_lent(c->txn);
	w->skips = c->db == 0 && key_has_database(key);
	w->more = !w->skips && (w->left == 0 || !call_has_room(c, c->mark));
	if (w->more || w->skips)
		return false;
	if (w->has_type)
		txn_here(c->txn, &item);
	if (c->txn->paused || !visit(w, key))
		return false;
	w->left--;
	return (w->has_type && item_type(&item) != w->type) || match(w);
}

static int scan_on(struct walk *w, const struct range *range, txn_scan_fn *fn)
{
	struct txn *t = w->call->txn;
	struct slice after = txn_copy(t, buf_slice(&w->last));

	return t->failed != 0 ? t->failed : txn_scan(t, range, after, fn, w);
}

static struct slice in_database(struct call *c, struct slice prefix)
{
	char *room = call_alloc(c, DATABASE_PREFIX_BYTES + prefix.len);

	if (room == NULL)
		return prefix;
	(void)database_prefix(room, c->db);
	if (prefix.len != 0)
		memcpy(room + DATABASE_PREFIX_BYTES, prefix.data, prefix.len);
	return slice_of(room, DATABASE_PREFIX_BYTES + prefix.len);
}

/* In database 0, the scan jumps over the other databases. */
static int take_keys(struct walk *w, const struct range *range)
{
	struct range rest = *range;
	int r = scan_on(w, range, take);

	if (r != 0 || !w->skips)
		return r;
	w->skips = false;
	rest.from = slice_str(DATABASES_END);
	return scan_on(w, &rest, take);
}

/* Goes through the keys after `last` that the pattern can match. False: the
 * call has paused or failed. */
static bool walk(struct call *c, struct walk *w, struct slice pattern)
{
	static const struct range all;
	struct range range = {0};
	bool exact;
	int r = 0;

	w->call = c;
	w->pattern = pattern;
	if (w->has_pattern)
		range.prefix = glob_prefix(
			slice_of(pattern.data, MIN(pattern.len, KV_KEY_MAX)),
			&exact);
	if (c->db != 0)
		range.prefix = in_database(c, range.prefix);
	if (w->sought != 0)
		r = scan_on(w, &all, look_at);
	if (r == 0 && w->sought == 0)
		r = take_keys(w, &range);
	if (buf_failed(&w->last)) {
		c->txn->paused = false;
		r = c->txn->failed = txn_no_memory();
	}
	return call_done(c, r) && c->txn->failed == 0 && !c->txn->paused;
}

void cmd_keys(struct call *c)
{
	struct walk w = {.has_pattern = true, .left = UINT64_MAX};
	struct buf head = {0};
	bool done = walk(c, &w, c->argv[1]);

	if (done && w.more) {
		c->out->len = c->mark;
		resp_error(
			c->out,
			"ERR the keys are over the reply limit of %zu bytes; "
			"use SCAN",
			call_reply_max(c));
	} else if (done) {
		resp_array(&head, w.count);
		call_prepend(c, &head);
	}
	buf_release(&w.last);
}

static void reply_page(struct call *c, struct walk *w)
{
	char digits[DIGITS_MAX];
	struct buf head = {0};
	uint64_t next = 0;

	if (w->more)
		next = remember(c->conn->shared->cursors, buf_slice(&w->last));
	resp_array(&head, 2);
	resp_bulk(&head, u64_digits(next, digits));
	resp_array(&head, w->count);
	call_prepend(c, &head);
}

static void begin_page(struct call *c, struct walk *w,
		       const struct scan_options *o, uint64_t number)
{
	const struct cursor *cur = find(c->conn->shared->cursors, number);

	*w = (struct walk){.has_pattern = o->has_pattern,
			   .left = o->count,
			   .has_type = o->has_type};
	while (w->type != VALUE_TYPES && !word_is(o->type, type_name(w->type)))
		w->type++;
	if (cur != NULL)
		buf_append(&w->last, cur->key, cur->len);
	else
		w->sought = number;
}

void cmd_scan(struct call *c)
{
	struct scan_options o;
	struct walk w;
	uint64_t number;

	if (!call_cursor(c, 1, &number) || !call_scan_options(c, 2, true, &o))
		return;
	begin_page(c, &w, &o, number);
	if (walk(c, &w, o.pattern)) {
		if (w.sought == 0)
			reply_page(c, &w);
		else
			resp_error(c->out, "ERR invalid cursor: the scan's "
					   "last key no longer exists; restart "
					   "the scan with cursor 0");
	}
	buf_release(&w.last);
}
