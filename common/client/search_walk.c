/*
 * search_walk.c - see search_walk.h.
 *
 * A search reads all values before it has its first hit, and keeps all hits. In
 * a large directory, a scan with the same filter prints as it goes, and stops
 * at the limit. It reads the log out of order, so it gives up where few match.
 *
 * No hit is passed on while a later value could still show that a condition or
 * a column is a mistake: a first scan goes only as far as it takes to rule that
 * out. Damage and undecidable values are left to the search, which reports
 * them.
 *
 * A server answers a search with one reply. If that would be too large, one
 * scan prints all hits from its snapshot, and never gives up.
 */
#include "client/search_walk.h"

#include "base/cause.h"
#include "client/transport.h"
#include "search/filter/select.h"

#include <sys/param.h>

/* Values that it reads for nothing, and for each hit: in a search for few hits,
 * and for many. */
#define FREE_READS 64u
#define FEW_HITS 1000u
#define READS_FOR_FEW 64u
#define READS_FOR_MANY 4u

#define PROBED_MAX 4096u

/* A scan reads a whole page before its first item is seen. */
#define FIRST_PAGE 16u
#define PAGE_GROWTH 4u

#define STOP 1

struct key_walk {
	const struct search_query *query;
	struct row_filter *filter;
	kv_hit_fn *preview; /* NULL once it has seen enough */
	kv_hit_fn *fn;	    /* NULL in the probe */
	void *arg;
	struct owed_hits *owed;
	uint64_t reads, credit, reads_per_hit;
	struct buf last;  /* key */
	bool is_safe;	  /* to pass hits on */
	bool is_only_way; /* no search can take over */
	int result;
};

static int take_hit(struct key_walk *w, const struct item *item)
{
	struct kv_hit hit = {.key = item->key.data, .key_len = item->key.len};

	w->credit += w->reads_per_hit;
	if (w->query->values) {
		hit.value = item->value.len != 0 ? item->value.data : "";
		hit.value_len = item->value.len;
	}
	if (w->fn == NULL) {
		if (w->preview != NULL && w->preview(w->arg, &hit) != 0)
			w->preview = NULL;
	} else if (w->owed->skipped != 0) {
		w->owed->skipped--;
	} else {
		w->result = w->fn(w->arg, &hit);
		w->owed->wanted--;
	}
	return w->result != 0 || w->owed->wanted == 0 ? STOP : 0;
}

static int take_item(void *arg, const struct item *item)
{
	struct key_walk *w = arg;
	int r;

	if (item->damaged || (w->reads++ == w->credit && !w->is_only_way))
		return STOP;
	r = item->part ? 0 : row_filter_test(w->filter, item);
	if (r < 0)
		return r;
	w->last.len = 0;
	buf_append_slice(&w->last, item->key);
	if (buf_failed(&w->last))
		w->result = err_no_memory("a search");
	if (w->result != 0 || (r != 0 && take_hit(w, item) != 0))
		return STOP;
	if (w->fn != NULL)
		return 0;
	/* A server judges the conditions before it finds its reply too large.
	 */
	w->is_safe = w->preview == NULL &&
		     (w->is_only_way || row_filter_is_settled(w->filter));
	return w->is_safe || w->reads == PROBED_MAX ? STOP : 0;
}

/* False: it has stopped before the end. */
static bool walk(kv *db, struct key_walk *w)
{
	struct range range = {.prefix = w->query->prefix, .limit = FIRST_PAGE};
	struct buf from = {0};
	uint64_t before;
	int r;

	w->reads = w->last.len = 0;
	w->credit = FREE_READS;
	do {
		before = w->reads;
		r = client_scan(db, &range, SCAN_DAMAGED, take_item, NULL, w);
		if (range.limit == 0 || w->reads - before < range.limit)
			break;
		from.len = 0;
		buf_append_slice(&from, buf_slice(&w->last));
		buf_append_char(&from, '\0');
		range.from = buf_slice(&from);
		range.limit = range.limit < PROBED_MAX
				      ? PAGE_GROWTH * range.limit
				      : 0;
		r = buf_failed(&from) ? STOP : r;
	} while (r == 0);
	buf_release(&from);
	return r == 0;
}

/* True: hits may be passed on. */
static bool probe(kv *db, struct key_walk *w)
{
	if (!search_is_in_key_order(w->query) || w->query->snippets ||
	    (w->filter = row_filter_new(w->query)) == NULL)
		return false;
	(void)walk(db, w);
	/* Or a search would fetch all of many hits, only to preview them. */
	if (w->preview != NULL && w->result == 0 &&
	    (w->reads == PROBED_MAX || w->is_only_way))
		w->result = w->preview(w->arg, NULL);
	return w->is_safe && w->result == 0;
}

int search_walk(kv *db, const struct search_query *q, kv_hit_fn *preview,
		kv_hit_fn *fn, void *arg, struct owed_hits *owed)
{
	struct key_walk w = {
		.query = q,
		.preview = preview,
		.arg = arg,
		.owed = owed,
		.reads_per_hit = q->limit <= FEW_HITS && q->offset <= FEW_HITS
					 ? READS_FOR_FEW
					 : READS_FOR_MANY,
	};

	if (embedded_is_large(client_transport(db)) && probe(db, &w)) {
		w.fn = fn;
		if (walk(db, &w))
			owed->wanted = 0;
		owed->after = w.last;
	} else {
		buf_release(&w.last);
	}
	row_filter_free(w.filter);
	return w.result;
}

int search_walk_all(kv *db, const struct search_query *q, kv_hit_fn *preview,
		    kv_hit_fn *fn, void *arg)
{
	struct owed_hits owed = {.skipped = q->offset, .wanted = q->limit};
	struct key_walk w = {.query = q,
			     .preview = preview,
			     .arg = arg,
			     .owed = &owed,
			     .is_only_way = true};
	struct err_saved why;
	int r;

	err_save(&why);
	why.cause = CAUSE_REPLY_LIMIT;
	if (probe(db, &w)) {
		w.fn = fn;
		r = client_scan(db, &(struct range){.prefix = q->prefix}, 0,
				take_item, NULL, &w);
		r = r == STOP ? w.result : r;
	} else {
		r = w.result != 0 ? w.result : err_restore(KV_ETOOBIG, &why);
	}
	buf_release(&w.last);
	row_filter_free(w.filter);
	return r;
}
