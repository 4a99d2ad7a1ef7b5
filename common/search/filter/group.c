/*
 * group.c - see group.h.
 *
 * Each part adds a tally for each term of the member, or for each value of its
 * documents if they are few. Sorting brings the tallies of a value together.
 */
#include "search/filter/group.h"

#include "base/algo/hash_index.h"
#include "search/filter/member.h"
#include "search/filter/select.h"
#include "search/filter/total.h"
#include "search/text/scalar.h"

#include <stdlib.h>
#include <sys/param.h>

/* Ends the reading of a document. */
#define FOUND 1

struct tally {
	size_t at, len; /* of its key in grouping.keys */
	uint64_t count;
	uint64_t hit; /* the first; a document counts once for a value */
};

struct grouping {
	const struct scope *scope;
	uint64_t path;
	struct buf tallies, keys, room;
	struct hash_index index; /* of the tallies, in a scan */

	/* The current part, and the current term or document. */
	unsigned part;
	struct doc_set *set;
	struct tally tally;
	struct slice term_key;
};

static int add_tally(void *arg, struct slice key)
{
	struct grouping *g = arg;

	if (scope_reserve(g->scope, &g->tallies, sizeof(g->tally)) == NULL ||
	    scope_reserve(g->scope, &g->keys, key.len) == NULL)
		return KV_ENOMEM;
	g->tally.at = g->keys.len;
	g->tally.len = key.len;
	buf_append(&g->tallies, &g->tally, sizeof(g->tally));
	buf_append_slice(&g->keys, key);
	return 0;
}

/* A scan has too many documents to keep a tally for each. */
static int raise_tally(void *arg, struct slice key)
{
	struct grouping *g = arg;
	struct tally *list = (void *)g->tallies.data;
	uint32_t hash = hash_index_hash(&g->index, key);

	for (size_t probe = 0, i; hash_index_next(&g->index, hash, &probe, &i);)
		if (slice_eq(key, slice_of(g->keys.data + list[i].at,
					   list[i].len))) {
			list[i].count += list[i].hit != g->tally.hit;
			list[i].hit = g->tally.hit;
			return 0;
		}
	if (hash_index_reserve(&g->index, 1, NULL) != 0)
		return no_memory();
	hash_index_add(&g->index, hash, g->tallies.len / sizeof(*list));
	return add_tally(g, key);
}

static int add_doc(void *arg, uint32_t doc)
{
	struct grouping *g = arg;

	g->tally = (struct tally){.count = 1, .hit = hit_of(g->part, 0, doc)};
	return member_read(g->scope, g->tally.hit, g->path, &g->room,
			   g->scope->scan != NULL ? raise_tally : add_tally, g);
}

static int count_doc(void *arg, uint32_t doc)
{
	struct grouping *g = arg;

	if (g->tally.count++ == 0)
		g->tally.hit = hit_of(g->part, 0, doc);
	return 0;
}

static int add_if_of_term(void *arg, struct slice key)
{
	struct grouping *g = arg;
	char room[WORD_MAX];
	int r;

	if (!slice_eq(slice_from(value_term(g->path, key, room), VALUE_PREFIX),
		      g->term_key))
		return 0;
	r = add_tally(g, key);
	return r != 0 ? r : FOUND;
}

/* Only a document has all of a long key. */
static int add_term(void *arg, struct slice key, struct term term)
{
	struct grouping *g = arg;
	int r;

	g->tally.count = 0;
	r = doc_set_visit_term(g->set, term, count_doc, g);
	if (r != 0 || g->tally.count == 0)
		return r;
	if (!value_is_long(key))
		return add_tally(g, key);
	g->term_key = key;
	r = member_read(g->scope, g->tally.hit, g->path, &g->room,
			add_if_of_term, g);
	return r != FOUND ? r : 0;
}

static int add_part(struct grouping *g)
{
	struct value_range all;
	size_t before = g->tallies.len;

	g->set = &g->scope->selected[g->part];
	values_open_all(&all, g->set->part, g->path);
	if (member_read_cost(g->set->part, doc_set_count(g->set)) <=
	    all.bytes) {
		int r = doc_set_visit(g->set, add_doc, g);

		if (r != KV_EDAMAGED)
			return r;
		g->tallies.len = before; /* the terms cover damaged documents */
	}
	return member_walk(g->scope, &all, g->path, false, add_term, g);
}

/* ---- the answer ---- */

static struct slice key_of(const struct grouping *g, const struct tally *t)
{
	return slice_of(g->keys.data + t->at, t->len);
}

static int by_key(const void *x, const void *y, void *arg)
{
	const struct tally *a = x, *b = y;
	int order = slice_cmp(key_of(arg, a), key_of(arg, b));

	return order != 0 ? order : (a->hit > b->hit) - (a->hit < b->hit);
}

static int by_count(const void *x, const void *y, void *arg)
{
	const struct tally *a = x, *b = y;

	if (a->count != b->count)
		return a->count > b->count ? -1 : 1;
	return by_key(x, y, arg);
}

/* Leaves one tally for each value, the largest first. Returns their number. */
static size_t sum_up(struct grouping *g, struct tally *list, size_t n)
{
	size_t kept = 0;

	if (n == 0)
		return 0;
	qsort_r(list, n, sizeof(*list), by_key, g);
	for (size_t i = 1; i < n; i++) {
		if (!slice_eq(key_of(g, &list[i]), key_of(g, &list[kept]))) {
			list[++kept] = list[i];
		} else if (list[i].hit != list[kept].hit) {
			list[kept].count += list[i].count;
			list[kept].hit = list[i].hit;
		}
	}
	qsort_r(list, kept + 1, sizeof(*list), by_count, g);
	return kept + 1;
}

static int write_groups(const struct grouping *g, const struct tally *list,
			struct answer *a)
{
	static const struct search_text string = {.group = SEARCH_GROUP_STRING};
	static const struct search_text literal = {
		.group = SEARCH_GROUP_LITERAL};
	struct search_hit *hits = a->result.hits;
	size_t max = g->scope->query->reply_max, at = 0;

	for (size_t i = 0; i < a->result.nhits; i++) {
		struct slice key = key_of(g, &list[i]);
		size_t before = a->keys.len;

		if (scope_reserve(g->scope, &a->keys, key.len) == NULL)
			return KV_ENOMEM;
		if (!scalar_write(&a->keys, key))
			(void)part_fail(g->scope->parts[list[i].hit >> 32]);
		if (max != 0 && a->keys.len > max)
			return search_refuse_reply(max);
		hits[i] = (struct search_hit){
			.key.len = a->keys.len - before,
			.score = (double)list[i].count,
			.text = *key.data == SCALAR_STRING ? &string : &literal,
		};
	}
	for (size_t i = 0; i < a->result.nhits; at += hits[i++].key.len)
		hits[i].key.data = a->keys.data + at;
	return buf_failed(&a->keys) ? no_memory() : 0;
}

static int add_sums(struct grouping *g, const struct tally *list,
		    struct answer *a)
{
	struct slice *keys;

	g->room.len = 0;
	keys = scope_reserve(g->scope, &g->room,
			     a->result.nhits * sizeof(*keys));
	if (keys == NULL)
		return KV_ENOMEM;
	for (size_t i = 0; i < a->result.nhits; i++)
		keys[i] = key_of(g, &list[i]);
	return total_selected(g->scope, g->path, keys, a);
}

static int answer_groups(struct grouping *g, struct answer *a)
{
	const struct search_query *q = g->scope->query;
	struct tally *list = (void *)g->tallies.data;
	size_t n = sum_up(g, list, g->tallies.len / sizeof(*list));
	size_t skipped = MIN(q->offset, n);
	int r = answer_reserve(a, g->scope, MIN(n - skipped, q->limit));

	if (r != 0 || n == skipped)
		return r;
	r = write_groups(g, list + skipped, a);
	return r == 0 && q->sum.data != NULL ? add_sums(g, list + skipped, a)
					     : r;
}

static int answer_one_group(const struct scope *s, struct answer *a)
{
	static const struct search_text all = {.group = SEARCH_GROUP_ALL};
	int r = answer_reserve(a, s, s->query->offset == 0);

	if (r != 0 || a->result.nhits == 0)
		return r;
	*a->result.hits = (struct search_hit){slice_str(""), 0, &all};
	r = total_selected(s, PATH_ROOT, NULL, a);
	a->result.hits->score = (double)select_count(s);
	return r;
}

int group_selected(const struct scope *s, struct answer *a)
{
	struct grouping g = {.scope = s};
	struct where_word path;
	int r;

	if (s->query->limit == 0)
		return 0;
	if (s->query->count_by.data == NULL)
		return answer_one_group(s, a);
	r = where_parse_path(s->query->count_by, &path);
	if (r == 0)
		r = member_resolve(s, path, &g.path);
	if (r == 0 && s->scan != NULL)
		r = select_scan(s, &g.part, add_doc, &g);
	hash_index_release(&g.index);
	for (; g.part < s->nparts && r == 0; g.part++)
		r = add_part(&g);
	if (r == 0)
		r = answer_groups(&g, a);
	buf_release(&g.tallies);
	buf_release(&g.keys);
	buf_release(&g.room);
	return r;
}
