/*
 * kv-ls_level.c - see kv-ls_level.h.
 *
 * It scans the sizes of keys, and adds up small folders on the way. A large
 * folder is counted, sampled and skipped: three requests, whatever its size.
 */
#include "kv-ls_level.h"

#include "base/err.h"
#include "txn/database.h"
#include "txn/range.h"

#include <sys/param.h>

#define PAGE_MIN 128u
#define PAGE_MAX 4096u
#define SAMPLE_KEYS 128u

struct walk {
	kv *db;
	const struct level *level;
	kv *snapshot; /* see client_bypass() */
	struct buf from, cursor;
	uint64_t page;
	bool is_done;
	struct buf name;     /* of `folder` */
	struct entry folder; /* that is being added up, if it has keys */
};

/* Of the key's folder, with its separator; 0 if it is on this level. */
static size_t folder_length(const struct level *l, struct slice key)
{
	if (l->prefix.len < DATABASE_PREFIX_BYTES && key_has_database(key))
		return MIN(DATABASE_PREFIX_BYTES, key.len);
	for (size_t i = l->prefix.len; i < key.len; i++)
		if (key.data[i] != '\0' && strchr(l->separators, key.data[i]))
			return i + 1;
	return 0;
}

static int emit(const struct level *l, const struct entry *e)
{
	return l->database_0 && key_has_database(e->name) ? 0
							  : l->fn(l->arg, e);
}

static int end_folder(struct walk *w)
{
	struct entry e = w->folder;

	w->folder = (struct entry){.is_folder = true};
	e.name = buf_slice(&w->name);
	if (buf_failed(&w->name))
		return err_set(KV_ENOMEM, "out of memory");
	return e.keys != 0 ? emit(w->level, &e) : 0;
}

static void add_to(struct entry *e, const struct item *item)
{
	struct value_summary s = item_summary(item);

	e->keys++;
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
	return emit(w->level, &(struct entry){item->key, false, item->damaged,
					      1, item_summary(item),
					      item->version, item->expires_ms});
}

/* A store that cannot spread the sample gives the first keys and a cursor. Then
 * the last ones are added. The range begins with a key that is not wanted. */
static int take_sample(kv *db, const struct range *range, struct entry *sample)
{
	struct request req = {.op = OP_SCAN,
			      .range = *range,
			      .has_range = true,
			      .wants_sizes = true,
			      .samples = true};
	struct reply reply;

	req.range.limit = SAMPLE_KEYS;
	for (;; req.range.reverse = sample->summary.estimated = true) {
		int r = client_ask(db, &req, &reply);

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
	struct entry sample = {0};
	struct reply reply;
	uint64_t rest;
	int r;

	buf_clear(&w->from);
	buf_append_slice(&w->from, last);
	req.range = (struct range){.prefix = buf_slice(&w->name),
				   .from = buf_slice(&w->from)};
	r = client_ask(w->db, &req, &reply);
	if (r != 0 || reply.count <= 1)
		return r;
	rest = reply.count - 1;
	r = take_sample(w->db, &req.range, &sample);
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

static int skip_folder(struct walk *w, struct slice last)
{
	int r = estimate_rest(w, last);

	buf_clear(&w->cursor);
	buf_clear(&w->from);
	w->is_done = !prefix_end(buf_slice(&w->name), &w->from);
	w->page = PAGE_MIN;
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
		.wants_sizes = true,
	};
	struct reply reply;
	int r = client_ask(w->db, &req, &reply);

	if (r == 0 && w->snapshot == NULL &&
	    client_page_begins_snapshot(&req, &reply) &&
	    (w->snapshot = client_bypass(w->db)) != NULL) {
		w->db = w->snapshot;
		return 0;
	}
	for (size_t i = 0; r == 0 && i < reply.nitems; i++)
		r = take_item(w, &reply.items[i]);
	if (r != 0)
		return r;
	w->is_done = reply.cursor.len == 0;
	if (!w->is_done && !w->level->exact && reply.nitems != 0 &&
	    w->folder.keys >= PAGE_MIN)
		return skip_folder(w, reply.items[reply.nitems - 1].key);
	buf_clear(&w->cursor);
	buf_append_slice(&w->cursor, reply.cursor);
	/* A page that a large folder may fill stays short. */
	if (w->level->exact || w->folder.keys < reply.nitems / 2)
		w->page = MIN(2 * w->page, PAGE_MAX);
	return 0;
}

int level_read(kv *db, const struct level *level)
{
	struct walk w = {db, level, .page = PAGE_MIN, .folder.is_folder = true};
	int r = 0;

	while (r == 0 && !w.is_done) {
		r = read_page(&w);
		if (buf_failed(&w.from) || buf_failed(&w.cursor))
			r = err_set(KV_ENOMEM, "out of memory");
	}
	if (r == 0)
		r = end_folder(&w);
	kv_close(w.snapshot);
	buf_release(&w.from);
	buf_release(&w.cursor);
	buf_release(&w.name);
	return r;
}
