/*
 * catalog.c - see catalog.h.
 */
#include "search/catalog.h"

#include <stdlib.h>
#include <sys/param.h>

const struct segment *catalog_segment(const struct catalog *c,
				      const struct extent *x)
{
	unsigned n;
	struct segment *const *slots = store_segments(c->store, &n);
	const struct segment *seg = x->slot < n ? slots[x->slot] : NULL;

	return seg != NULL && seg->header.number == x->number &&
			       seg->replaced == x->epoch && x->to <= seg->tail
		       ? seg
		       : NULL;
}

uint32_t catalog_holding(const struct catalog *c, const struct part *p)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < p->nextents; i++)
		n += catalog_segment(c, &p->extents[i]) != NULL;
	return n;
}

/* ---- parts ---- */

void catalog_put(struct catalog *c, struct part *p)
{
	if (--p->refs != 0)
		return;
	alive_release(p->alive);
	p->alive = NULL;
	if (p->id == 0) {
		part_free(p);
		return;
	}
	p->next = c->trash;
	c->trash = p;
}

void catalog_release(struct catalog *c)
{
	for (unsigned i = 0; i < c->n; i++) {
		alive_release(c->parts[i]->alive);
		part_free(c->parts[i]);
	}
	free(c->parts);
	*c = (struct catalog){0};
}

static bool covers_some(const struct catalog *c, const struct extent *x)
{
	for (unsigned i = 0; i < c->n; i++) {
		const struct part *p = c->parts[i];

		for (const struct extent *y = p->extents;
		     y < p->extents + p->nextents; y++)
			if (y->number == x->number && y->from < x->to &&
			    x->from < y->to && catalog_segment(c, y) != NULL)
				return true;
	}
	return false;
}

static void insert(struct catalog *c, struct part *p)
{
	unsigned i = c->n++;

	for (; i > 0 && c->parts[i - 1]->order > p->order; i--)
		c->parts[i] = c->parts[i - 1];
	c->parts[i] = p;
	c->next_order = MAX(c->next_order, p->order + 1);
	c->wants |= ~p->flags &
		    (p->flags & PART_HAS_JSON ? INDEX_WORDS | INDEX_MEMBERS
					      : INDEX_WORDS);
	p->refs++;
}

bool catalog_add(struct catalog *c, struct part *p)
{
	for (uint32_t i = 0; i < p->nextents; i++)
		if (catalog_segment(c, &p->extents[i]) != NULL &&
		    covers_some(c, &p->extents[i]))
			return false;
	if (c->n == c->cap) {
		struct part **more = reallocarray(c->parts, 2 * c->cap + 16ull,
						  sizeof(struct part *));

		if (more == NULL)
			return false;
		c->parts = more;
		c->cap = 2 * c->cap + 16;
	}
	insert(c, p);
	return true;
}

/* c->n: it is not there. */
static unsigned index_of(const struct catalog *c, const struct part *p)
{
	unsigned i = 0;

	while (i < c->n && c->parts[i] != p)
		i++;
	return i;
}

static void remove_at(struct catalog *c, unsigned i)
{
	catalog_put(c, c->parts[i]);
	memmove(&c->parts[i], &c->parts[i + 1],
		(--c->n - i) * sizeof(struct part *));
}

void catalog_replace(struct catalog *c, struct part *const *old, unsigned n,
		     struct part *merged)
{
	unsigned first;

	for (unsigned i = 0; i < n; i++)
		if (index_of(c, old[i]) == c->n)
			return;
	for (unsigned i = 1; i < n; i++)
		remove_at(c, index_of(c, old[i]));
	first = index_of(c, old[0]);
	catalog_put(c, old[0]);
	c->parts[first] = merged;
	merged->refs++;
}

void catalog_prune(struct catalog *c)
{
	for (unsigned i = c->n; i-- > 0;)
		if (part_is_damaged(c->parts[i]) ||
		    (c->parts[i]->flags & catalog_wants(c)) != 0 ||
		    (!c->parts[i]->merging &&
		     catalog_holding(c, c->parts[i]) == 0))
			remove_at(c, i);
}

void catalog_clear(struct catalog *c)
{
	while (c->n != 0)
		remove_at(c, c->n - 1);
	c->wants = 0;
}

/* ---- gaps ---- */

static bool is_readable(const struct segment *seg)
{
	return seg != NULL && seg->state != SEGMENT_FORMING;
}

struct backlog catalog_backlog(const struct catalog *c)
{
	unsigned n;
	struct segment *const *slots = store_segments(c->store, &n);
	struct backlog b = {0};

	for (unsigned i = 0; i < n; i++) {
		if (!is_readable(slots[i]))
			continue;
		b.bytes += slots[i]->tail - SEGMENT_RECORDS_AT;
		b.durable += MIN(slots[i]->durable, slots[i]->tail) -
			     SEGMENT_RECORDS_AT;
	}
	for (unsigned i = 0; i < c->n; i++) {
		const struct part *p = c->parts[i];

		for (const struct extent *x = p->extents;
		     x < p->extents + p->nextents; x++) {
			const struct segment *seg = catalog_segment(c, x);

			if (seg == NULL)
				continue;
			b.bytes -= x->to - x->from;
			b.durable -= MIN(x->to, seg->durable) -
				     MIN(x->from, seg->durable);
		}
	}
	return b;
}

/* An extent that holds; or the end of a segment, as an empty one. */
struct covered {
	uint64_t number, from, to, record;
	unsigned slot;
};

static int compare_covered(const void *x, const void *y)
{
	const struct covered *a = x, *b = y;

	if (a->number != b->number)
		return a->number < b->number ? -1 : 1;
	return (a->from > b->from) - (a->from < b->from);
}

static void list_covered(const struct catalog *c, struct buf *list)
{
	unsigned n;
	struct segment *const *slots = store_segments(c->store, &n);

	for (unsigned i = 0; i < n; i++)
		if (is_readable(slots[i]))
			buf_append(list,
				   &(struct covered){slots[i]->header.number,
						     slots[i]->tail,
						     slots[i]->tail, 0, i},
				   sizeof(struct covered));
	for (unsigned i = 0; i < c->n; i++) {
		const struct part *p = c->parts[i];

		for (const struct extent *x = p->extents;
		     x < p->extents + p->nextents; x++)
			if (catalog_segment(c, x) != NULL)
				buf_append(list,
					   &(struct covered){x->number, x->from,
							     x->to, x->record,
							     x->slot},
					   sizeof(struct covered));
	}
}

int catalog_gaps(const struct catalog *c, struct buf *gaps)
{
	struct buf list = {0};
	struct covered *all;
	bool failed;
	size_t n;

	list_covered(c, &list);
	failed = buf_failed(&list);
	all = (void *)list.data;
	n = failed ? 0 : list.len / sizeof(*all);
	if (n > 1)
		qsort(all, n, sizeof(*all), compare_covered);
	for (size_t i = 0; i < n; i++) {
		struct gap gap = {all[i].slot, SEGMENT_RECORDS_AT, 0,
				  all[i].from};

		if (i > 0 && all[i - 1].number == all[i].number) {
			gap.from = all[i - 1].to;
			gap.record = all[i - 1].record;
		}
		if (gap.from < gap.to)
			buf_append(gaps, &gap, sizeof(gap));
	}
	buf_release(&list);
	return failed || buf_failed(gaps) ? no_memory() : 0;
}
