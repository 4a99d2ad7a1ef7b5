/*
 * scan.c - ranges in pages.
 *
 * A range that fits in one reply needs nothing more. For the rest there are two
 * kinds of cursor, both opaque to the client:
 *
 *	k KEY	 the page ended because the request's limit was reached. The
 *		 next page goes on behind KEY in the store as it is then.
 *	s ID.POS the page ended because the reply was full. The next page goes
 *		 on in a snapshot that was taken of the rest, so that a long
 *		 scan is one consistent picture, however many writes go on.
 */
#include "base/err.h"
#include "base/memory_budget.h"
#include "ops/ops.h"

#include <inttypes.h>
#include <stdio.h>

#define REPLY_MAX_DEFAULT (1u << 20)
#define ITEMS_MIN 64u
#define READ_MAX ((size_t)16 << 20)

/* "s", an id, a point, a place */
#define SNAPSHOT_CURSOR_MAX 48

struct page {
	struct txn *txn;
	const struct request *req;
	struct reply *reply;
	size_t cap, bytes, max;
	size_t read;	/* bytes of values, also of those left out */
	uint64_t limit; /* of records; 0: none */
	bool limited;	/* it has as many records */
	bool full;	/* the next one did not fit */
	int failed;
};

static bool fail(struct page *p, int code)
{
	p->failed = code;
	return false;
}

static bool reserve(struct page *p)
{
	struct reply *reply = p->reply;
	size_t cap = p->cap != 0 ? 2 * p->cap : ITEMS_MIN;
	const struct memory_budget *budget = p->txn->writes.memory->budget;
	struct item *items;

	if (reply->nitems < p->cap)
		return true;
	/* Under a small memory limit the page just ends, with memory left for
	 * its cursor. The earlier arrays are still in the arena. */
	items = budget == NULL || 4 * cap * sizeof(*items) <=
					  memory_request_max(budget)
			? txn_alloc(p->txn, cap * sizeof(*items))
			: NULL;
	p->full = items == NULL && reply->nitems != 0;
	if (items == NULL)
		return p->full ? false : fail(p, txn_no_memory());
	if (reply->nitems != 0)
		memcpy(items, reply->items, reply->nitems * sizeof(*items));
	reply->items = items;
	p->cap = cap;
	return true;
}

/* Where values come from disk, a page of small records ends early. So does one
 * that reads values only to verify them. */
static bool is_costly(const struct page *p)
{
	return txn_may_suspend(p->txn) &&
	       (p->txn->cursor.checked >= PROGRESS_STEP || p->read > READ_MAX);
}

/* Adds the record where the scan stands; false: the page ends before it. */
static bool add(void *arg, struct slice key)
{
	struct page *p = arg;
	struct reply *reply = p->reply;
	struct item *item;
	size_t more;

	(void)key;
	p->limited = p->limit != 0 && reply->nitems == p->limit;
	if (p->limited || !reserve(p))
		return false;
	item = &reply->items[reply->nitems];
	p->full = reply->nitems != 0 && is_costly(p);
	if (p->full)
		return false;
	txn_here(p->txn, item);
	p->read += item->value.len + item->vector.len;
	p->txn->work++;
	if (p->req->range.keys_only)
		item->value = item->vector = slice_of(NULL, 0);
	more = item_bytes(item);
	p->full = reply->nitems != 0 && p->bytes + more > p->max;
	if (p->full)
		return false;
	if (p->req->reply_strict && more > p->max)
		return fail(p, err_set(KV_ETOOBIG,
				       "a record of %zu bytes is too large for "
				       "the reply",
				       more));
	p->bytes += more;
	reply->nitems++;
	return true;
}

/* ---- cursors ---- */

static int write_snapshot_cursor(struct page *p, uint64_t id, uint64_t at)
{
	char *text = txn_alloc(p->txn, SNAPSHOT_CURSOR_MAX);

	if (text == NULL)
		return txn_no_memory();
	snprintf(text, SNAPSHOT_CURSOR_MAX, "s%016" PRIx64 ".%" PRIu64, id, at);
	p->reply->cursor = slice_str(text);
	return 0;
}

/* The cursor's key is written in hexadecimal: any bytes, any protocol. */
static int write_key_cursor(struct page *p, struct slice key)
{
	static const char digits[] = "0123456789abcdef";
	char *text = txn_alloc(p->txn, 1 + 2 * key.len), *to = text;

	if (text == NULL)
		return txn_no_memory();
	*to++ = 'k';
	for (size_t i = 0; i < key.len; i++) {
		*to++ = digits[key.data[i] >> 4 & 15];
		*to++ = digits[key.data[i] & 15];
	}
	p->reply->cursor = slice_of(text, (size_t)(to - text));
	return 0;
}

static int digit_value(char c)
{
	static const char digits[] = "0123456789abcdef";
	const char *d = c != '\0' ? strchr(digits, c) : NULL;

	return d != NULL ? (int)(d - digits) : -1;
}

static int refuse_cursor(void)
{
	return err_set(
		KV_EDATA,
		"invalid scan cursor: use the cursor from the previous reply");
}

static int read_key_cursor(struct txn *t, struct slice cursor,
			   struct slice *key)
{
	char *bytes;

	if (cursor.len < 3 || cursor.len % 2 == 0 || cursor.data[0] != 'k')
		return refuse_cursor();
	bytes = txn_alloc(t, cursor.len / 2);
	if (bytes == NULL)
		return txn_no_memory();
	for (size_t i = 0; i < cursor.len / 2; i++) {
		int high = digit_value(cursor.data[2 * i + 1]);
		int low = digit_value(cursor.data[2 * i + 2]);

		if (high < 0 || low < 0)
			return refuse_cursor();
		bytes[i] = (char)(high << 4 | low);
	}
	*key = slice_of(bytes, cursor.len / 2);
	return 0;
}

/* ---- pages ---- */

static int scan_live(struct page *p)
{
	const struct range *range = &p->req->range;
	struct slice last = {0};
	uint64_t id;
	int r = 0;

	p->limit = range->limit;
	if (p->req->cursor.len != 0)
		r = read_key_cursor(p->txn, p->req->cursor, &last);
	if (r == 0)
		r = txn_scan(p->txn, range, last, add, p);
	if (r == 0)
		r = p->failed;
	if (r != 0 || p->txn->paused)
		return r;
	if (!p->limited && !p->full)
		return p->txn->cursor.stop.len != 0
			       ? write_key_cursor(p, p->txn->cursor.stop)
			       : 0;
	last = p->reply->items[p->reply->nitems - 1].key;
	if (p->limited || !txn_has_snapshots(p->txn, range))
		return write_key_cursor(p, last);
	r = txn_snapshot(
		p->txn, range, last,
		p->limit != 0 ? p->limit - p->reply->nitems : UINT64_MAX, &id);
	return r != 0 ? r : write_snapshot_cursor(p, id, 0);
}

static int scan_snapshot(struct page *p)
{
	char text[SNAPSHOT_CURSOR_MAX];
	uint64_t id, at;
	int r;

	snprintf(text, sizeof(text), "%.*s", (int)p->req->cursor.len,
		 p->req->cursor.data);
	if (sscanf(text, "s%16" SCNx64 ".%" SCNu64, &id, &at) != 2 || id == 0)
		return refuse_cursor();
	r = txn_scan_snapshot(p->txn, id, &at, add, p);
	if (r == 0)
		r = p->failed;
	return r != 0 || at == SNAPSHOT_END ? r
					    : write_snapshot_cursor(p, id, at);
}

int op_scan(struct txn *t, const struct request *req, struct reply *reply)
{
	struct page p = {
		.txn = t,
		.req = req,
		.reply = reply,
		.max = req->reply_max != 0 ? req->reply_max : REPLY_MAX_DEFAULT,
	};

	reply->keys_only = t->keys_only = req->range.keys_only;
	return req->cursor.len != 0 && req->cursor.data[0] == 's' &&
			       t->ops->snapshot != NULL
		       ? scan_snapshot(&p)
		       : scan_live(&p);
}
