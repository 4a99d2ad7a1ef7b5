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
 *
 * A page may end within a collection. The next one then begins with the same
 * key, and its cursor ends with ":" and the name of the next entry. If the
 * range can have no snapshot, the collection gets its own, and the cursor
 * begins with "o" instead of "s". A store without any is not being written to.
 */
#include "base/err.h"
#include "base/memory_budget.h"
#include "ops/ops.h"
#include "ops/parts.h"
#include "txn/subkeys.h"
#include "types/export.h"

#include <inttypes.h>
#include <stdio.h>

#define REPLY_MAX_DEFAULT (1u << 20)
#define ITEMS_MIN 64u
#define READ_MAX ((size_t)16 << 20)
#define ELEMENTS_MAX 8000u

/* "s", an id, a point, a place */
#define SNAPSHOT_CURSOR_MAX 48

struct page {
	struct txn *txn;
	const struct request *req;
	struct reply *reply;
	struct slice cursor; /* the request's, without an entry */
	size_t cap, bytes, max;
	size_t read;	 /* bytes of values, also of those left out */
	size_t elements; /* of collections */
	uint64_t limit;	 /* of keys; 0: none */
	uint64_t keys;	 /* that are complete */
	bool limited;	 /* it has as many keys */
	bool full;	 /* the next record did not fit */
	bool has_damage;
	bool lacks_element; /* the collection that is being read */
	struct slice last;  /* the last key that is complete */
	struct item head;   /* of the collection that is being read */
	struct slice entry; /* at which that continues; empty: its start */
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
	/* Without a local store, the values that were measured stay in memory
	 * until the page ends. */
	if (p->req->wants_sizes && p->txn->ops->snapshot == NULL &&
	    p->read > 2 * REQUEST_PAGE_MAX)
		return true;
	return p->txn->progress != NULL &&
	       (p->txn->cursor.checked >= PROGRESS_STEP || p->read > READ_MAX);
}

/* Makes room for one more item; false: the page ends before it. */
static bool has_room(struct page *p)
{
	if (!reserve(p))
		return false;
	p->full = p->reply->nitems != 0 &&
		  (is_costly(p) || p->elements >= ELEMENTS_MAX);
	return !p->full;
}

/* Adds the item after the last one, if it fits. */
static bool admit(struct page *p)
{
	struct reply *reply = p->reply;
	size_t more = item_bytes(&reply->items[reply->nitems]);

	p->full = p->bytes != 0 && p->bytes + more > p->max;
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

static bool add_part(void *arg, struct slice bytes, struct slice next)
{
	struct page *p = arg;
	struct item *item = &p->reply->items[p->reply->nitems];
	struct part part;

	*item = p->head;
	item->value = bytes;
	item->typed = false;
	item->part = true;
	if (!admit(p))
		return false;
	item->value = txn_copy(p->txn, bytes);
	p->entry = next.len != 0 ? txn_copy(p->txn, next) : next;
	if (part_open(&part, bytes))
		p->elements += part_elements(&part);
	return next.len == 0 || has_room(p);
}

static void add_damaged(struct page *p)
{
	p->has_damage = p->lacks_element = true;
	p->reply->items[p->reply->nitems++] = (struct item){
		.key = p->head.key, .found = true, .damaged = true};
}

/* A damaged item precedes the part that lacks the element. */
static bool skip_element(void *exporter, struct slice name, struct slice value)
{
	struct exporter *x = exporter;
	struct page *p = x->arg;

	(void)name;
	(void)value;
	if (p->lacks_element)
		return true;
	add_damaged(p);
	x->stopped = !reserve(p);
	return !x->stopped;
}

static bool add_collection(struct page *p, const struct item *head)
{
	struct txn *t = p->txn;
	struct exporter x;

	p->head = *head;
	p->lacks_element = false;
	if (parts_are_wanted(t, p->req, head) &&
	    export_begin(&x, t, &p->head, p->entry, add_part, p)) {
		x.entries.on_damage = skip_element;
		collection_scan(&x.collection, &x.entries, export_entry, &x);
		(void)export_end(&x);
	}
	if (t->failed != KV_EDAMAGED || p->full)
		return t->failed != 0 ? fail(p, t->failed)
				      : !p->full && p->failed == 0;
	t->failed = 0;
	p->entry.len = 0;
	add_damaged(p);
	return true;
}

static bool add_chunked(struct page *p, struct item *item)
{
	struct item whole = *item;
	struct txn *t = p->txn;

	item->value.len = item_length(item);
	if (!admit(p))
		return false;
	p->read += item->value.len;
	if (!txn_load_string(t, &whole) && t->failed != KV_EDAMAGED)
		return fail(p, t->failed);
	*item = whole;
	item->damaged = t->failed != 0;
	p->has_damage |= item->damaged;
	t->failed = 0;
	return true;
}

struct measure {
	struct page *page;
	struct value_summary summary;
};

static bool measure_part(void *arg, struct slice bytes, struct slice next)
{
	struct measure *m = arg;
	struct value_summary *s = &m->summary;
	struct element e;
	struct part part;
	uint64_t n = 0;

	if (!part_open(&part, bytes))
		return false;
	for (; part_next(&part, &e); n++)
		s->bytes += e.name.len + e.value.len;
	m->page->elements += n;
	s->estimated = next.len != 0 && n != 0;
	if (s->estimated)
		s->bytes = (uint64_t)((double)s->bytes / (double)n *
				      (double)s->elements);
	return false;
}

static bool add_summary(struct page *p, struct item *item)
{
	struct measure m = {p, {.bytes = item_length(item) + item->vector.len}};
	struct txn *t = p->txn;
	struct exporter x;
	struct part part;

	if (item->summary)
		return admit(p);
	if (item->typed && item_part(item, &part)) {
		m.summary = (struct value_summary){part.type,
						   .elements = part.count};
		if (export_begin(&x, t, item, p->entry, measure_part, &m)) {
			collection_scan(&x.collection, &x.entries, export_entry,
					&x);
			(void)export_end(&x);
		}
		item->damaged = t->failed == KV_EDAMAGED;
		if (t->failed != 0 && !item->damaged)
			return fail(p, t->failed);
		t->failed = 0;
	}
	item->value = txn_copy(t, slice_of(&m.summary, sizeof(m.summary)));
	item->vector = slice_of(NULL, 0);
	item->summary = !item->damaged;
	item->typed = false;
	return t->failed != 0 ? fail(p, t->failed) : admit(p);
}

/* Adds the record where the scan stands; false: the page ends before it, or
 * within it. */
static bool add(void *arg, struct slice key)
{
	struct page *p = arg;
	struct reply *reply = p->reply;
	struct item *item;

	(void)key;
	p->limited = p->limit != 0 && p->keys == p->limit;
	if (p->limited || !has_room(p))
		return false;
	item = &reply->items[reply->nitems];
	txn_here(p->txn, item);
	p->read += item->value.len + item->vector.len;
	p->has_damage |= item->damaged;
	if (p->req->range.keys_only) {
		item->value = item->vector = slice_of(NULL, 0);
		item->typed = false;
	}
	if (!(p->req->wants_sizes     ? add_summary(p, item)
	      : item_is_chunked(item) ? add_chunked(p, item)
	      : item->typed	      ? add_collection(p, item)
				      : admit(p)))
		return false;
	p->entry.len = 0;
	p->last = reply->items[reply->nitems - 1].key;
	p->keys++;
	return true;
}

/* ---- cursors ---- */

/* Hexadecimal: any bytes, any protocol. */
static char *write_hex(char *to, struct slice bytes)
{
	static const char digits[] = "0123456789abcdef";

	for (size_t i = 0; i < bytes.len; i++) {
		*to++ = digits[bytes.data[i] >> 4 & 15];
		*to++ = digits[bytes.data[i] & 15];
	}
	return to;
}

static int write_cursor(struct page *p, const char *start, struct slice key)
{
	struct arena *memory = p->txn->writes.memory;
	bool overdrew = memory->overdraws;
	char *text, *to;

	/* One large value may have used up the budget. */
	memory->overdraws = true;
	text = txn_alloc(p->txn,
			 strlen(start) + 1 + 2 * (key.len + p->entry.len));
	memory->overdraws = overdrew;
	if (text == NULL)
		return txn_no_memory();
	to = write_hex(mempcpy(text, start, strlen(start)), key);
	if (p->entry.len != 0)
		*to++ = ':';
	to = write_hex(to, p->entry);
	p->reply->cursor = slice_of(text, (size_t)(to - text));
	return 0;
}

static int write_snapshot_cursor(struct page *p, char kind, uint64_t id,
				 uint64_t at)
{
	char text[SNAPSHOT_CURSOR_MAX];

	snprintf(text, sizeof(text), "%c%016" PRIx64 ".%" PRIu64, kind, id, at);
	return write_cursor(p, text, slice_of(NULL, 0));
}

static int digit_value(char c)
{
	static const char digits[] = "0123456789abcdef";
	const char *d = c != '\0' ? strchr(digits, c) : NULL;

	return d != NULL ? (int)(d - digits) : -1;
}

static int refuse_cursor(void)
{
	return err_cause_set(
		CAUSE_BAD_CURSOR, KV_EDATA,
		"invalid scan cursor: use the cursor from the previous reply");
}

/* The bytes in hexadecimal after `mark`. */
static int read_bytes(struct txn *t, struct slice cursor, char mark,
		      struct slice *key)
{
	char *bytes;

	if (cursor.len < 3 || cursor.len % 2 == 0 || cursor.data[0] != mark)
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

/* Takes the name of an entry off the cursor's end, if it has one. */
static int read_entry(struct page *p)
{
	struct slice *cursor = &p->cursor;
	const char *mark = cursor->len != 0
				   ? memchr(cursor->data, ':', cursor->len)
				   : NULL;
	size_t len = cursor->len;
	int r;

	if (mark == NULL)
		return 0;
	cursor->len = (size_t)(mark - cursor->data);
	r = read_bytes(p->txn, slice_of(mark, len - cursor->len), ':',
		       &p->entry);
	return r == 0 && p->entry.len > ENTRY_NAME_MAX ? refuse_cursor() : r;
}

/* ---- pages ---- */

/* The page has ended within a collection, and the range has no snapshots. */
static int snapshot_collection(struct page *p)
{
	const struct range only = {.prefix = p->head.key};
	uint64_t id;
	int r = txn_snapshot(p->txn, &only, slice_of(NULL, 0), 1, &id);

	return r != 0 ? r : write_snapshot_cursor(p, 'o', id, 0);
}

static bool add_one(void *arg, struct slice key)
{
	(void)add(arg, key);
	return false;
}

/* One key from each stretch of the range, at an offset that varies: keys often
 * repeat a pattern. False: the range is to be scanned. */
static bool sample(struct page *p)
{
	struct range range = p->req->range;
	struct txn *t = p->txn;
	uint64_t stretch;

	if (t->ops->nth == NULL || !txn_counts_at_once(t) || range.limit == 0 ||
	    range.reverse)
		return false;
	stretch = txn_count(t, &range) / range.limit;
	if (stretch == 0)
		return false;
	for (uint64_t i = 0; i < range.limit && !p->full && !t->paused; i++) {
		uint64_t offset = (i * 0x9e3779b97f4a7c15u >> 32) % stretch;

		if (!txn_nth(t, &p->req->range, i * stretch + offset,
			     &range.from))
			return i != 0;
		range.from = txn_copy(t, range.from);
		if (txn_scan(t, &range, slice_of(NULL, 0), add_one, p) != 0 ||
		    p->failed != 0)
			break;
	}
	return true;
}

static int scan_live(struct page *p)
{
	const struct range *range = &p->req->range;
	uint64_t id;
	int r = 0;

	p->limit = range->limit;
	if (p->req->samples && sample(p))
		return p->failed;
	/* A collection may be the range's first key. */
	if (p->cursor.len > (p->entry.len != 0 ? 1 : 0))
		r = read_bytes(p->txn, p->cursor, 'k', &p->last);
	if (r == 0)
		r = txn_scan(p->txn, range, p->last, add, p);
	if (r == 0)
		r = p->failed;
	if (r != 0 || p->txn->paused)
		return r;
	if (!p->limited && !p->full)
		return p->txn->cursor.stop.len != 0
			       ? write_cursor(p, "k", p->txn->cursor.stop)
			       : 0;
	if (p->limited || p->req->wants_sizes ||
	    !txn_has_snapshots(p->txn, range))
		return p->entry.len != 0 && p->txn->ops->snapshot != NULL
			       ? snapshot_collection(p)
			       : write_cursor(p, "k", p->last);
	r = txn_snapshot(p->txn, range, p->last,
			 p->limit != 0 ? p->limit - p->keys : UINT64_MAX, &id);
	return r != 0 ? r : write_snapshot_cursor(p, 's', id, 0);
}

static int scan_snapshot(struct page *p)
{
	struct txn *t = p->txn;
	char kind = p->req->cursor.data[0];
	bool has_subkeys =
		(p->req->wants_parts || !t->keys_only) && txn_has_types(t);
	char text[SNAPSHOT_CURSOR_MAX];
	uint64_t id, at;
	int r = 0;

	snprintf(text, sizeof(text), "%.*s", (int)p->cursor.len,
		 p->cursor.data);
	if (sscanf(text + 1, "%16" SCNx64 ".%" SCNu64, &id, &at) != 2 ||
	    id == 0)
		return refuse_cursor();
	if (has_subkeys && !txn_subkeys_from_snapshot(t, id))
		r = t->failed;
	if (r == 0)
		r = txn_scan_snapshot(t, id, &at, add, p);
	if (r == 0)
		r = p->failed;
	if (r != 0 || t->paused)
		return r;
	if (at != SNAPSHOT_END)
		return write_snapshot_cursor(p, kind, id, at);
	/* A node asks for the page again when the damage has healed. */
	if (has_subkeys && !p->has_damage)
		txn_snapshot_end(t, id);
	return kind == 'o' && p->keys != 0 ? write_cursor(p, "k", p->last) : 0;
}

int op_scan(struct txn *t, const struct request *req, struct reply *reply)
{
	struct page p = {
		.txn = t,
		.req = req,
		.reply = reply,
		.cursor = req->cursor,
		.max = req->reply_max != 0 ? req->reply_max : REPLY_MAX_DEFAULT,
	};
	int r = read_entry(&p);

	if (r != 0)
		return r;
	reply->keys_only = t->keys_only = req->range.keys_only;
	return req->cursor.len != 0 &&
			       (req->cursor.data[0] == 's' ||
				req->cursor.data[0] == 'o') &&
			       t->ops->snapshot != NULL
		       ? scan_snapshot(&p)
		       : scan_live(&p);
}
