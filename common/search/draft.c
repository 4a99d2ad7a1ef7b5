/*
 * draft.c - filters without an index, in a process without a server.
 *
 * Indexing a large sheet takes many times as long as reading it, and many get
 * only a question or two. So the first processes that filter it just read the
 * log (query/log_scan.h). An attribute of the directory counts such drafts, and
 * the third process builds the index.
 *
 * An export of all rows reads each of them anyway, and does not count.
 * A filter under a prefix with few keys always reads only those.
 */
#include "fs/attribute.h"
#include "search/engine.h"

#include <fcntl.h>
#include <unistd.h>

#define DRAFTS_ATTRIBUTE "user.kv.drafts"
#define DRAFTS_MAX 2u

/* Passes over the log that cost about as much as indexing it. */
#define PASSES_MAX 32u

/* An index is completed if it lacks at most this fraction of the log. */
#define DRAFT_SHARE 4u

static bool is_cheaper(const struct engine *e)
{
	const struct catalog *c = &e->catalog;
	uint64_t all =
		catalog_backlog(&(struct catalog){.store = c->store}).bytes;
	uint64_t lacking = catalog_backlog(c).bytes;

	for (unsigned i = 0; i < c->n; i++)
		if (c->parts[i]->flags & PART_LACKS_VALUES)
			lacking = all;
	return lacking >= SECONDARY_LARGE && lacking > all / DRAFT_SHARE;
}

/* False: enough were made, or they cannot be counted. Where no index can be
 * saved, there is no need to. */
static bool count_draft(const struct secondary_home *home)
{
	int dir = open(home->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	uint64_t before = 0, now = 0;
	bool may_draft;

	if (dir < 0)
		return false;
	may_draft =
		!home->writable || faccessat(dir, ".", W_OK, AT_EACCESS) != 0;
	if (!may_draft) {
		(void)attribute_get(dir, DRAFTS_ATTRIBUTE, &before);
		attribute_set(dir, DRAFTS_ATTRIBUTE,
			      before < DRAFTS_MAX ? before + 1 : 0);
		may_draft = attribute_get(dir, DRAFTS_ATTRIBUTE, &now) &&
			    now > before;
	}
	close(dir);
	return may_draft;
}

static bool exports_all(const struct search_query *q)
{
	return q->values && q->limit > UINT32_MAX && q->nwhere == 0 &&
	       q->prefix.len == 0;
}

bool draft_serves(struct engine *e, const struct search_query *q)
{
	struct draft *d = &e->draft;

	if (!search_only_filters(q))
		return false;
	if (store_is_narrowed(e->catalog.store))
		return true;
	if (!e->standalone || !is_cheaper(e) || d->scan.passes >= PASSES_MAX)
		return false;
	d->is_counted =
		d->is_counted || exports_all(q) || count_draft(&e->setup.home);
	return d->is_counted;
}

static int list_ranges(struct store *store, struct buf *ranges)
{
	struct scan_range range;
	struct buf gaps = {0};
	int r = store_is_narrowed(store)
			? 0
			: catalog_gaps(&(struct catalog){.store = store},
				       &gaps);
	const struct gap *all = (const void *)gaps.data;

	buf_release(ranges);
	for (size_t i = 0; i < gaps.len / sizeof(*all); i++) {
		range = (struct scan_range){all[i].slot, all[i].from,
					    all[i].to};
		buf_append(ranges, &range, sizeof(range));
	}
	for (size_t i = 0;
	     store_narrowed_item(store, i, &range.slot, &range.from); i++) {
		range.to = range.from + 1;
		buf_append(ranges, &range, sizeof(range));
	}
	buf_release(&gaps);
	return buf_failed(ranges) ? no_memory() : r;
}

int draft_begin(struct engine *e, struct scope *s)
{
	struct draft *d = &e->draft;

	if (!d->is_counted) /* they were under small prefixes */
		d->scan.passes = 0;
	d->scan.prefixes = buf_slice(&e->prefixes);
	d->scan.is_counted = false;
	s->scan = &d->scan;
	s->docs = SIZE_MAX / 4; /* unknown */
	return list_ranges(e->catalog.store, &d->scan.ranges);
}

void draft_release(struct draft *d)
{
	buf_release(&d->scan.ranges);
	buf_release(&d->scan.sample);
}
