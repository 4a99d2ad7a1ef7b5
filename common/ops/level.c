/*
 * level.c - see level.h.
 *
 * It scans the sizes of keys, and adds up small folders on the way. A large
 * folder is counted, sampled and skipped: three requests, whatever its size.
 */
#include "ops/level.h"

#include "base/err.h"
#include "ops/ops.h"
#include "txn/database.h"
#include "txn/range.h"

#include <assert.h>
#include <sys/param.h>

#define PAGE_MIN 128u
#define PAGE_MAX 4096u
#define SAMPLE_KEYS 128u
#define BYTES_MAX ((uint64_t)4 << 20) /* that a server reads for one page */

struct walk {
	const struct level *level;
	struct buf from, cursor;
	uint64_t page;
	bool is_done, delegates;
	struct slice
		skip_from;     /* the last page ended here, in a large folder */
	uint64_t items, bytes; /* that were read */
	struct buf name;       /* of `folder` */
	struct level_entry folder; /* that is being added up, if it has keys */
};

/* Of the key's folder, with its separator; 0 if it is on this level. */
static size_t folder_length(const struct level *l, struct slice key)
{
	if (l->prefix.len < DATABASE_PREFIX_BYTES && key_has_database(key))
		return MIN(DATABASE_PREFIX_BYTES, key.len);
	for (size_t i = l->prefix.len; i < key.len; i++)
		if (memchr(l->separators.data, key.data[i], l->separators.len))
			return i + 1;
	return 0;
}

static int emit(const struct level *l, const struct level_entry *e)
{
	return l->database_0 && key_has_database(e->name) ? 0
							  : l->fn(l->arg, e);
}

static int end_folder(struct walk *w)
{
	struct level_entry e = w->folder;

	w->folder = (struct level_entry){.is_folder = true};
	e.name = buf_slice(&w->name);
	if (buf_failed(&w->name))
		return err_set(KV_ENOMEM, "out of memory");
	return e.keys != 0 ? emit(w->level, &e) : 0;
}

static void add_to(struct level_entry *e, const struct item *item)
{
	struct value_summary s = item_summary(item);

	e->keys += MAX(s.keys, 1);
	e->summary.bytes += s.bytes;
	e->summary.estimated |= s.estimated;
	e->damaged |= item->damaged;
}

static int take_item(struct walk *w, const struct item *item)
{
	struct slice name =
		slice_of(item->key.data, folder_length(w->level, item->key));
	int r = slice_eq(name, buf_slice(&w->name)) ? 0 : end_folder(w);

	if (r != 0)
		return r;
	if (w->folder.keys == 0) {
		buf_clear(&w->name);
		buf_append_slice(&w->name, name);
	}
	if (name.len != 0) {
		add_to(&w->folder, item);
		return 0;
	}
	return emit(w->level,
		    &(struct level_entry){item->key, false, item->damaged, 1,
					  item_summary(item), item->version,
					  item->expires_ms});
}

static int ask(struct walk *w, const struct request *req, struct reply *reply)
{
	int r = w->level->ask(w->level->source, req, reply);

	if (r != 0 || req->op != OP_SCAN)
		return r;
	w->items += MAX(reply->nitems, PAGE_MIN);
	for (size_t i = 0; i < reply->nitems; i++)
		w->bytes += item_summary(&reply->items[i]).bytes +
			    reply->items[i].key.len;
	return 0;
}

/* A store that cannot spread the sample gives the first keys and a cursor. Then
 * the last ones are added. The range begins with a key that is not wanted. */
static int take_sample(struct walk *w, const struct range *range,
		       struct level_entry *sample)
{
	struct request req = {.op = OP_SCAN,
			      .range = *range,
			      .has_range = true,
			      .wants_sizes = true,
			      .samples = true};
	struct reply reply;

	req.range.limit = SAMPLE_KEYS;
	for (;; req.range.reverse = sample->summary.estimated = true) {
		int r = ask(w, &req, &reply);

		for (size_t i = 0; r == 0 && i < reply.nitems; i++)
			if (!slice_eq(reply.items[i].key, range->from))
				add_to(sample, &reply.items[i]);
		if (r != 0 || reply.cursor.len == 0 || req.range.reverse)
			return r;
	}
}

/* The keys that are added up so far stay exact; the rest is estimated. */
static int estimate_rest(struct walk *w, struct slice last)
{
	struct request req = {.op = OP_COUNT, .has_range = true};
	struct level_entry sample = {0};
	struct reply reply;
	uint64_t rest;
	int r;

	buf_clear(&w->from);
	buf_append_slice(&w->from, last);
	req.range = (struct range){.prefix = buf_slice(&w->name),
				   .from = buf_slice(&w->from)};
	r = ask(w, &req, &reply);
	if (r != 0 || reply.count <= 1)
		return r;
	rest = reply.count - 1;
	r = take_sample(w, &req.range, &sample);
	w->folder.keys += rest;
	w->folder.damaged |= sample.damaged;
	w->folder.summary.estimated |=
		sample.summary.estimated || sample.keys != rest;
	if (sample.keys != 0)
		w->folder.summary.bytes +=
			(uint64_t)((double)sample.summary.bytes * (double)rest /
					   (double)sample.keys +
				   0.5);
	return r;
}

static int skip_folder(struct walk *w)
{
	int r = estimate_rest(w, w->skip_from);

	buf_clear(&w->cursor);
	buf_clear(&w->from);
	w->is_done = !prefix_end(buf_slice(&w->name), &w->from);
	w->page = PAGE_MIN;
	w->skip_from.len = 0;
	return r != 0 ? r : end_folder(w);
}

static int read_page(struct walk *w)
{
	const struct request req = {
		.op = OP_SCAN,
		.range = {w->level->prefix, buf_slice(&w->from),
			  .limit = w->page},
		.has_range = true,
		.cursor = buf_slice(&w->cursor),
		.separators =
			w->delegates ? w->level->separators : (struct slice){0},
		.wants_sizes = true,
		.reads_ahead = w->page == PAGE_MAX,
	};
	bool is_added_up = false;
	struct reply reply;
	int r = ask(w, &req, &reply);

	/* Too many separators. */
	if ((r == KV_EDATA || r == KV_ETOOBIG) && w->delegates) {
		w->delegates = false;
		return 0;
	}
	for (size_t i = 0; r == 0 && i < reply.nitems; i++) {
		is_added_up |= item_summary(&reply.items[i]).keys != 0;
		r = take_item(w, &reply.items[i]);
	}
	if (r != 0)
		return r;
	w->is_done = reply.cursor.len == 0;
	buf_clear(&w->cursor);
	buf_append_slice(&w->cursor, reply.cursor);
	/* A page that a large folder may fill stays short. */
	if (is_added_up)
		w->page = PAGE_MAX;
	else if (!w->level->exact && reply.nitems != 0 &&
		 w->folder.keys >= PAGE_MIN)
		w->skip_from = reply.items[reply.nitems - 1].key;
	else if (w->level->exact || w->folder.keys < reply.nitems / 2)
		w->page = MIN(2 * w->page, PAGE_MAX);
	return 0;
}

/* Afterwards walk.cursor is where a scan would continue, unless it is done. */
static int advance(struct walk *w, uint64_t limit)
{
	int r = w->skip_from.len != 0 ? skip_folder(w) : 0;

	w->page = MIN(w->page, limit);
	if (r == 0 && !w->is_done)
		r = read_page(w);
	return buf_failed(&w->from) || buf_failed(&w->cursor)
		       ? err_no_memory("a listing")
		       : r;
}

static int end_walk(struct walk *w, int r)
{
	if (r == 0)
		r = end_folder(w);
	buf_release(&w->from);
	buf_release(&w->cursor);
	buf_release(&w->name);
	return r;
}

int level_read(const struct level *level)
{
	struct walk w = {level, .page = PAGE_MIN, .folder.is_folder = true,
			 .delegates = level->delegates && !level->exact};
	int r = 0;

	while (r == 0 && !w.is_done)
		r = advance(&w, PAGE_MAX);
	return end_walk(&w, r);
}

/* ---- in a server ---- */

struct level_page {
	struct txn *txn;
	const struct request *req;
	struct reply *reply;
	uint64_t limit; /* of items */
};

static int ask_txn(void *source, const struct request *req, struct reply *reply)
{
	const struct level_page *p = source;
	struct request part = *req;
	int r = 0;

	*reply = (struct reply){.op = req->op};
	part.reply_max = p->req->reply_max;
	/* A back end that pauses fetches the range after the walk has ended. */
	part.range.from = txn_copy(p->txn, req->range.from);
	if (req->op == OP_COUNT)
		reply->count = txn_count(p->txn, &req->range);
	else
		r = op_scan(p->txn, &part, reply);
	return r != 0 ? r : p->txn->failed;
}

static int add_item(void *arg, const struct level_entry *e)
{
	const struct level_page *p = arg;
	struct value_summary s = e->summary;

	assert(p->reply->nitems < p->limit);
	s.keys = e->is_folder ? e->keys : 0;
	p->reply->items[p->reply->nitems++] = (struct item){
		.key = txn_copy(p->txn, e->name),
		.value = txn_copy(p->txn, slice_of(&s, sizeof(s))),
		.version = e->version,
		.expires_ms = e->expires_ms,
		.found = true,
		.summary = e->is_folder || !e->damaged,
		.damaged = e->damaged,
	};
	return p->txn->failed;
}

/* A page skips at least one large folder, and more while that is cheap. */
static bool may_continue(const struct level_page *p, const struct walk *w)
{
	if (w->is_done || p->txn->lists_sizes)
		return false;
	return (p->reply->nitems == 0 && w->skip_from.len != 0) ||
	       (w->items < PAGE_MAX && w->bytes < BYTES_MAX &&
		p->txn->work < PROGRESS_TURN && p->txn->cursor.checked == 0 &&
		!p->req->reply_strict);
}

int op_scan_level(struct txn *t, const struct request *req, struct reply *reply)
{
	uint64_t limit = req->range.limit != 0 ? MIN(req->range.limit, PAGE_MAX)
					       : PAGE_MAX;
	struct level_page p = {t, req, reply, limit};
	const struct level level = {req->range.prefix, req->separators,
				    .ask = ask_txn,    .source = &p,
				    .fn = add_item,    .arg = &p};
	struct walk w = {&level, .page = t->lists_sizes ? limit : PAGE_MIN,
			 .folder.is_folder = true};
	uint64_t left = limit;
	int r;

	/* The page of a snapshot would ignore the limit. */
	if (req->cursor.len != 0 && req->cursor.data[0] != 'k')
		return err_cause_set(CAUSE_BAD_CURSOR, KV_EDATA,
				     "invalid scan cursor for 'separators'");
	reply->items = txn_alloc(t, limit * sizeof(*reply->items));
	if (reply->items == NULL)
		return txn_no_memory();
	buf_append_slice(&w.from, req->range.from);
	buf_append_slice(&w.cursor, req->cursor);
	do {
		r = advance(&w, left);
		left = limit - reply->nitems - (w.folder.keys != 0);
	} while (r == 0 && left != 0 && may_continue(&p, &w));
	if (r == 0 && !w.is_done) {
		reply->cursor = txn_copy(t, buf_slice(&w.cursor));
		r = t->failed;
	}
	return end_walk(&w, r);
}
