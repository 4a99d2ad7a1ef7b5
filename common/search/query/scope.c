/*
 * scope.c - see scope.h.
 */
#include "search/query/scope.h"

#include "base/algo/prefetch.h"
#include "search/query/log_scan.h"

void *scope_reserve(const struct scope *s, struct buf *b, size_t more)
{
	void *room;

	if (more > b->cap - b->len && s->budget != NULL &&
	    !memory_grants(s->budget, b->cap, b->cap + more)) {
		err_set(KV_ENOMEM,
			"the search needs more than --max-memory, which is %zu "
			"MiB; request fewer results or use a narrower query",
			memory_mib(s->budget->limit));
		return NULL;
	}
	room = buf_reserve(b, more);
	if (room == NULL)
		no_memory();
	return room;
}

bool filter_open(struct filter *f, const struct scope *s, unsigned part,
		 uint32_t chunk)
{
	const struct search_query *q = s->query;

	if (scope_skips(s, part, chunk))
		return false;
	f->selected = s->selected != NULL
			      ? doc_set_chunk(&s->selected[part], chunk).bits
			      : NULL;
	f->query = q->prefix.len != 0 || q->rights != NULL ||
				   s->view->has_databases
			   ? q
			   : NULL;
	return live_open(&f->live, s->parts[part], chunk, s->view,
			 s->alive[part]);
}

bool filter_has_key(const struct filter *f, uint32_t doc)
{
	return query_has_key(f->query, columns_key(&f->live.columns, doc));
}

int scope_cannot_read(const struct scope *s, struct slice key)
{
	char shown[KEY_TEXT_MAX];

	if (s->query->skip_damaged)
		return 0;
	if (key.len == 0)
		return err_set(KV_EDAMAGED,
			       "the search is incomplete: a value is damaged; "
			       "run 'kv-serve --check' to locate it");
	return err_set(KV_EDAMAGED,
		       "the search is incomplete: the value of '%s' is damaged",
		       key_text(key, shown));
}

static inline void hit_columns(const struct scope *s, uint64_t hit,
			       struct columns *c)
{
	columns_locate(c, s->parts[hit >> 32], (uint32_t)hit >> 16);
}

const struct view_segment *hit_place(const struct scope *s, uint64_t hit,
				     uint64_t *offset)
{
	struct columns c;

	if (s->scan != NULL) {
		*offset = 8ull * (uint32_t)hit;
		return &s->view->segments[hit >> 32];
	}
	hit_columns(s, hit, &c);
	*offset = 8ull * columns_at(&c, hit & 0xffff);
	return extent_segment(s->view, part_extent(c.part, (uint32_t)hit));
}

static struct slice scanned_key(const struct scope *s, uint64_t hit)
{
	uint64_t offset;
	const struct view_segment *vs;
	struct stored_item item;

	if (hit == s->scan->hit && s->scan->key.data != NULL)
		return s->scan->key; /* a row_filter has no view */
	vs = hit_place(s, hit, &offset);
	/* Damage is noticed by rows_end(), or as a lost page by
	 * searching_end().
	 */
	return view_item(vs, offset, &item) ? item.key : slice_str("");
}

struct slice hit_key(const struct scope *s, uint64_t hit)
{
	struct columns c;

	if (s->scan != NULL)
		return scanned_key(s, hit);
	hit_columns(s, hit, &c);
	return columns_key(&c, hit & 0xffff);
}

int place_item(const struct view_segment *vs, uint64_t offset, struct slice key,
	       struct stored_item *item)
{
	return vs != NULL && view_item(vs, offset, item) &&
			       slice_eq(item->key, key)
		       ? view_value(vs, item)
		       : KV_EDAMAGED;
}

int hit_item(const struct scope *s, uint64_t hit, struct stored_item *item)
{
	uint64_t offset = 0;
	const struct view_segment *vs = hit_place(s, hit, &offset);

	return place_item(vs, offset, hit_key(s, hit), item);
}

void item_prefetch(const struct scope *s, uint64_t hit)
{
	uint64_t offset = 0;
	const struct view_segment *vs = hit_place(s, hit, &offset);

	if (vs != NULL && offset < vs->durable)
		slice_prefetch(
			slice_of(vs->base + offset, vs->durable - offset));
}

void hit_prefetch(const struct scope *s, uint64_t hit)
{
	struct columns c;

	if (s->scan != NULL) {
		item_prefetch(s, hit);
		return;
	}
	hit_columns(s, hit, &c);
	cache_prefetch(c.part->bytes + c.at + 4 * (hit & 0xffff));
	cache_prefetch(c.part->bytes + c.key_ends + 4 * (hit & 0xffff));
}

/* The documents of an extent are in the order of their offsets. */
static uint64_t find_in_extent(const struct scope *s, unsigned part,
			       const struct extent *x, uint64_t offset)
{
	struct part *p = s->parts[part];
	uint32_t end =
		x + 1 < p->extents + p->nextents ? x[1].first : UINT32_MAX;

	for (uint32_t chunk = x->first >> 16;
	     chunk < p->nchunks && chunk <= end >> 16; chunk++) {
		uint32_t from = chunk == x->first >> 16 ? x->first & 0xffff : 0;
		uint32_t to = p->chunks[chunk].docs;
		struct columns c;

		if (chunk == end >> 16 && (end & 0xffff) < to)
			to = end & 0xffff;
		if (!columns_open(&c, p, chunk))
			break;
		while (from < to) {
			uint32_t middle = from + (to - from) / 2;

			if (8ull * columns_at(&c, middle) == offset)
				return hit_of(part, chunk, middle);
			if (8ull * columns_at(&c, middle) < offset)
				from = middle + 1;
			else
				to = middle;
		}
	}
	return HIT_NONE;
}

uint64_t hit_at(const struct scope *s, unsigned slot, uint64_t offset)
{
	for (unsigned i = 0; i < s->nparts; i++) {
		const struct part *p = s->parts[i];

		for (const struct extent *x = p->extents;
		     x < p->extents + p->nextents; x++)
			if (x->slot == slot && x->from <= offset &&
			    offset < x->to &&
			    extent_segment(s->view, x) != NULL)
				return find_in_extent(s, i, x, offset);
	}
	return HIT_NONE;
}
