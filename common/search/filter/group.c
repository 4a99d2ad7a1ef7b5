/*
 * group.c - see group.h.
 *
 * Each part adds a tally for each term of the member, or for each value of its
 * documents if they are few. Sorting brings the tallies of a value together.
 * Sums take a second pass, for the groups of the answer. A scan for all groups
 * takes them in its first, and so does a query with rows, which reads every
 * document.
 */
#include "search/filter/group.h"

#include "search/filter/grouping.h"
#include "search/filter/names.h"
#include "search/filter/select.h"
#include "search/text/rules.h"

#include <stdlib.h>
#include <sys/param.h>

/* Ends the reading of a document. */
#define FOUND 1

static int append_tally(struct grouping *g, struct tally t, struct slice key)
{
	if (scope_reserve(g->scope, &g->tallies, sizeof(t)) == NULL ||
	    scope_reserve(g->scope, &g->keys, key.len) == NULL)
		return KV_ENOMEM;
	t.at = g->keys.len;
	t.len = (uint32_t)key.len;
	buf_append(&g->tallies, &t, sizeof(t));
	buf_append_slice(&g->keys, key);
	return 0;
}

static int add_tally(void *arg, struct slice key)
{
	struct grouping *g = arg;

	return append_tally(g, g->tally, key);
}

int grouping_find(void *arg, struct slice key)
{
	struct grouping *g = arg;
	const char *keys = g->keys.data != NULL ? g->keys.data : "";
	const uint32_t hash = hash_index_hash(&g->index, key);
	const uint32_t next = (uint32_t)(g->tallies.len / sizeof(struct tally));

	for (size_t probe = 0, i; hash_index_next(&g->index, hash, &probe, &i);)
		if (slice_eq(key, slice_of(keys + tally_at(g, i)->at,
					   tally_at(g, i)->len))) {
			g->found = (uint32_t)i;
			return 0;
		}
	g->found = g->is_closed ? GROUP_NONE : next;
	if (g->is_closed)
		return 0;
	if (hash_index_reserve(&g->index, 1, NULL) != 0)
		return no_memory();
	hash_index_add(&g->index, hash, next);
	return append_tally(g, (struct tally){.sum = next, .hit = HIT_NONE},
			    key);
}

/* A scan has too many documents to keep a tally for each. */
static int raise_tally(void *arg, struct slice key)
{
	struct grouping *g = arg;
	const int r = grouping_find(g, key);

	return r == 0 && grouping_raise(g, g->found) && g->sums
		       ? summaries_add(&g->summaries,
				       tally_at(g, g->found)->sum)
		       : r;
}

static int add_doc(void *arg, uint32_t doc)
{
	struct grouping *g = arg;
	const struct scope *s = g->scope;
	int r;

	g->tally = (struct tally){.count = 1, .hit = hit_of(g->part, 0, doc)};
	r = member_json(s, g->tally.hit);
	if (r == KV_EDAMAGED && g->sums)
		return scope_cannot_read(s, hit_key(s, g->tally.hit));
	if (r == 0 && g->sums)
		r = summaries_read(&g->summaries, g->tally.hit);
	/* A second pass fails, if that document is in a group. */
	if ((r == KV_ETOOBIG || r == KV_EDATA) && !g->is_closed &&
	    !g->has_rows && s->parent == NULL) {
		g->sums = false;
		r = 0;
	}
	if (r != 0 || s->query->count_by.data == NULL)
		return r != 0 ? r : summaries_add(&g->summaries, 0);
	return group_keys_visit(
		&g->by, g->tally.hit,
		s->scan != NULL || g->sums ? raise_tally : add_tally, g);
}

static void grouping_release(struct grouping *g)
{
	summaries_release(&g->summaries);
	group_keys_release(&g->by);
	hash_index_release(&g->index);
	buf_release(&g->tallies);
	buf_release(&g->keys);
	buf_release(&g->room);
}

int grouping_add_current(void *state)
{
	struct grouping *g = state;

	g->part = (unsigned)(g->scope->scan->hit >> 32);
	return add_doc(g, (uint32_t)g->scope->scan->hit);
}

/* A lane is never closed: joining drops the groups that are not wanted. */
static void *fork_lane(const void *state, const struct scope *lane)
{
	const struct grouping *from = state;
	struct grouping *g = malloc(sizeof(*g));

	if (g == NULL)
		return NULL;
	*g = (struct grouping){
		.scope = lane,
		.by = {.scope = lane,
		       .by = from->by.by,
		       .joins = from->by.joins},
		.has_rows = from->has_rows,
		.sums = from->sums,
	};
	memcpy(g->by.paths, from->by.paths, sizeof(g->by.paths));
	if (summaries_fork(&g->summaries, &from->summaries, lane) == 0)
		return g;
	free(g);
	return NULL;
}

static int join_lane(void *state, void *forked)
{
	struct grouping *g = state, *lane = forked;
	const struct tally *list = (const void *)lane->tallies.data;
	int r = 0;

	summaries_join(&g->summaries, &lane->summaries);
	g->by.seen |= lane->by.seen;
	if (g->scope->query->count_by.data == NULL) {
		r = summaries_take(&g->summaries, &lane->summaries, 0);
		return r != 0 ? r : summaries_add(&g->summaries, 0);
	}
	for (size_t i = 0; i < lane->tallies.len / sizeof(*list) && r == 0;
	     i++) {
		g->tally = list[i];
		if (g->sums)
			r = summaries_take(&g->summaries, &lane->summaries,
					   list[i].sum);
		if (r == 0)
			r = raise_tally(g,
					slice_of(lane->keys.data + list[i].at,
						 list[i].len));
	}
	return r;
}

static void free_lane(void *forked)
{
	grouping_release(forked);
	free(forked);
}

static const struct result_ops scanning = {grouping_add_current, fork_lane,
					   join_lane, free_lane,
					   grouping_add_rows};

static int sum_selected(struct grouping *g)
{
	const struct scope *s = g->scope;
	int r = 0;

	g->sums = g->is_closed = true;
	if (s->scan != NULL)
		return select_scan(s, &scanning, g);
	for (g->part = 0; g->part < s->nparts && r == 0; g->part++)
		r = doc_set_visit(&s->selected[g->part], add_doc, g);
	return r;
}

static int count_doc(void *arg, uint32_t doc)
{
	struct grouping *g = arg;

	if (g->tally.count++ == 0)
		g->tally.hit = hit_of(g->part, 0, doc);
	return 0;
}

static int add_of_term(struct grouping *g, struct slice key)
{
	return add_tally(g, g->by.joins != 0 ? whole_number(key) : key);
}

static int add_if_of_term(void *arg, struct slice key)
{
	struct grouping *g = arg;
	char room[WORD_MAX];
	int r;

	if (!slice_eq(slice_from(value_term(g->by.paths[0], key, room),
				 VALUE_PREFIX),
		      g->term_key))
		return 0;
	r = add_of_term(g, key);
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
	g->by.seen = 1;
	if (group_lacks_value(key, WHERE_PLAIN))
		return 0; /* see add_blanks() */
	if (!value_is_long(key))
		return add_of_term(g, key);
	g->term_key = key;
	r = member_read(g->scope, g->tally.hit, g->by.paths[0], &g->room,
			add_if_of_term, g);
	return r != FOUND ? r : 0;
}

/* The traits show which documents have a value, and which have a blank one. */
static int add_blanks(struct grouping *g)
{
	const struct key_span traits = member_traits_span();
	struct part *p = g->set->part;
	struct doc_set blanks = {.part = p}, others = {.part = p};
	struct value_range range;
	int r;

	doc_set_add_term(&blanks,
			 value_find(p, PATH_ROOT, slice_str(OBJECT_KEY)));
	for (int pass = 0; pass < 2; pass++) {
		for (values_open(&range, p, g->by.paths[0], traits.from,
				 traits.to);
		     values_remain(&range); terms_next(&range.cursor)) {
			const fact_set bits =
				traits_of_key(values_key(&range.cursor)).bits;

			if (pass == (rule_find(USE_GROUP, bits)->treatment ==
				     TREAT_AS_MISSING))
				doc_set_add_term(pass == 0 ? &others : &blanks,
						 range.cursor.term);
		}
		if (pass == 0)
			doc_set_subtract(&blanks, &others);
	}
	doc_set_intersect(&blanks, g->set);
	g->tally.count = 0;
	r = blanks.failed || others.failed
		    ? no_memory()
		    : doc_set_visit(&blanks, count_doc, g);
	doc_set_release(&blanks);
	doc_set_release(&others);
	return r != 0 || g->tally.count == 0 ? r
					     : add_tally(g, group_blank_key());
}

static int add_part(struct grouping *g)
{
	struct value_range all;
	size_t before = g->tallies.len;
	int r;

	g->set = &g->scope->selected[g->part];
	if (g->has_rows)
		return doc_set_visit(g->set, add_doc, g);
	values_open_all(&all, g->set->part, g->by.paths[0]);
	if (member_read_cost(g->set->part, doc_set_count(g->set)) <=
	    all.bytes) {
		r = doc_set_visit(g->set, add_doc, g);
		if (r != KV_EDAMAGED)
			return r;
		g->tallies.len = before; /* the terms cover damaged documents */
	}
	r = member_walk(g->scope, &all, g->by.paths[0], false, add_term, g);
	return r != 0 ? r : add_blanks(g);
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
	const struct grouping *g = arg;
	const int blank = group_is_blank(&g->by, key_of(g, a)) -
			  group_is_blank(&g->by, key_of(g, b));

	if (blank != 0)
		return blank;
	if (a->count != b->count)
		return a->count > b->count ? -1 : 1;
	return by_key(x, y, arg);
}

/* Leaves one tally for each value, the largest first and the blank one last.
 * Returns their number. */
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

static struct slice member_of(struct grouping *g, const struct tally *t,
			      size_t member)
{
	struct slice rest = key_of(g, t), key;

	do
		key = group_keys_take(&g->by, &rest);
	while (member-- != 0);
	return key;
}

/* Sets the member's bit in `joins` if it has a whole number in two spellings.
 */
static int find_joins(struct grouping *g, size_t n, size_t member)
{
	const struct tally *list = (void *)g->tallies.data;
	struct grouping values = {.scope = g->scope};
	struct tally *sorted;
	bool has_spelling = false;
	int r = 0;

	for (size_t i = 0; i < n && !has_spelling; i++) {
		struct slice key = member_of(g, &list[i], member);

		has_spelling = whole_number(key).len != key.len;
	}
	for (size_t i = 0; r == 0 && has_spelling && i < n; i++)
		r = raise_tally(&values, member_of(g, &list[i], member));
	sorted = (void *)values.tallies.data;
	n = values.tallies.len / sizeof(*sorted);
	if (n != 0)
		qsort_r(sorted, n, sizeof(*sorted), by_key, &values);
	for (size_t i = 1; i < n; i++)
		if (slice_eq(whole_number(key_of(&values, &sorted[i - 1])),
			     whole_number(key_of(&values, &sorted[i]))))
			g->by.joins |= 1U << member;
	grouping_release(&values);
	return r == 0 && buf_failed(&g->by.room) ? no_memory() : r;
}

static int write_row(struct grouping *g, const struct tally *t, struct buf *row)
{
	struct slice rest = key_of(g, t);
	char digits[DIGITS_MAX];

	row->len = 0;
	for (size_t i = 0; i < g->by.by->n; i++)
		cell_of_key(row, group_keys_take(&g->by, &rest), &g->room);
	search_cell_append(row,
			   (struct search_cell){CELL_LITERAL,
						u64_digits(t->count, digits)});
	return summaries_write(&g->summaries, t->sum, row, &g->room);
}

static int write_rows(struct grouping *g, const struct tally *list,
		      struct answer *a)
{
	static const struct search_text text = {.group = SEARCH_GROUP_ROW};
	struct search_hit *hits = a->result.hits;
	size_t max = g->scope->query->reply_max, at = 0;
	struct buf row = {0};
	int r = 0;

	for (size_t i = 0; r == 0 && i < a->result.nhits; i++) {
		r = write_row(g, &list[i], &row);
		if (r == 0 && (buf_failed(&row) || buf_failed(&g->by.room)))
			r = no_memory();
		if (r == 0 &&
		    scope_reserve(g->scope, &a->keys, row.len) == NULL)
			r = KV_ENOMEM;
		buf_append_slice(&a->keys, buf_slice(&row));
		if (r == 0 && max != 0 && a->keys.len > max)
			r = search_refuse_reply(max);
		hits[i] = (struct search_hit){.key.len = row.len,
					      .score = (double)list[i].count,
					      .text = &text};
	}
	for (size_t i = 0; r == 0 && i < a->result.nhits;
	     at += hits[i++].key.len)
		hits[i].key.data = a->keys.data + at;
	buf_release(&row);
	return r;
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
			.text = key.len != 0 && scalar_is_string(key)
					? &string
					: &literal,
		};
	}
	for (size_t i = 0; i < a->result.nhits; at += hits[i++].key.len)
		hits[i].key.data = a->keys.data + at;
	return buf_failed(&a->keys) ? no_memory() : 0;
}

/* Sums the n groups of the tallies from `first` on. */
static int sum_again(struct grouping *g, size_t first, size_t n)
{
	struct tally *list = (void *)g->tallies.data;

	if (hash_index_reserve(&g->index, n, NULL) != 0)
		return no_memory();
	for (size_t i = first; i < first + n; i++) {
		list[i].sum = (uint32_t)(i - first);
		list[i].hit = HIT_NONE;
		hash_index_add(&g->index,
			       hash_index_hash(&g->index, key_of(g, &list[i])),
			       i);
	}
	return sum_selected(g);
}

static int write_sums(struct grouping *g, const struct tally *list, size_t n,
		      struct answer *a)
{
	struct search_text *texts =
		scope_reserve(g->scope, &a->texts, n * sizeof(*texts));
	size_t max = g->scope->query->reply_max;
	int r = texts != NULL ? 0 : KV_ENOMEM;

	for (size_t i = 0; i < n && r == 0; i++) {
		size_t before = a->snippets.len;
		struct exact_sum sum = {0};

		texts[i] = *a->result.hits[i].text;
		a->result.hits[i].text = &texts[i];
		r = total_write(&g->summaries.list->total, list[i].sum, false,
				&a->snippets, &sum);
		texts[i].value.len = a->snippets.len - before;
		texts[i].summed = sum.summed;
		texts[i].skipped = sum.skipped;
		if (r == 0 && max != 0 && a->snippets.len > max)
			r = search_refuse_reply(max);
	}
	for (size_t i = 0, at = 0; i < n && r == 0; at += texts[i++].value.len)
		texts[i].value.data = a->snippets.data + at;
	return r;
}

static int answer_groups(struct grouping *g, size_t n, struct answer *a)
{
	const struct search_query *q = g->scope->query;
	struct tally *list = (void *)g->tallies.data;
	size_t skipped = MIN(q->offset, n);
	int r = answer_reserve(a, g->scope, MIN(n - skipped, q->limit));

	if (r != 0 || n == skipped)
		return r;
	if (g->has_rows)
		return write_rows(g, list + skipped, a);
	r = write_groups(g, list + skipped, a);
	if (r != 0 || q->sum.data == NULL)
		return r;
	if (!g->sums)
		r = sum_again(g, skipped, a->result.nhits);
	return r != 0 ? r : write_sums(g, list + skipped, a->result.nhits, a);
}

static int answer_one_group(struct grouping *g, struct answer *a)
{
	static const struct search_text all = {.group = SEARCH_GROUP_ALL};
	const struct scope *s = g->scope;
	int r = answer_reserve(a, s, s->query->offset == 0);

	if (r != 0 || a->result.nhits == 0)
		return r;
	do {
		summaries_clear(&g->summaries);
		r = sum_selected(g);
	} while (r == 0 &&
		 (r = summaries_judge(&g->summaries)) == SUMMARIES_AGAIN);
	if (r == 0 && g->has_rows)
		return write_rows(g, &(struct tally){.count = select_count(s)},
				  a);
	*a->result.hits = (struct search_hit){slice_str(""),
					      (double)select_count(s), &all};
	return r != 0 ? r : write_sums(g, &(struct tally){0}, 1, a);
}

/* Leaves *n tallies. */
static int tally_all(struct grouping *g, size_t *n)
{
	const struct scope *s = g->scope;
	const struct search_query *q = s->query;
	int r = 0;

	g->tallies.len = g->keys.len = 0;
	summaries_clear(&g->summaries);
	g->sums = g->has_rows || (s->scan != NULL && q->sum.data != NULL &&
				  q->limit > UINT32_MAX && q->offset == 0);
	if (s->scan != NULL)
		r = select_scan(s, &scanning, g);
	for (g->part = 0; g->part < s->nparts && r == 0; g->part++)
		r = add_part(g);
	hash_index_release(&g->index);
	*n = r == 0 ? sum_up(g, (void *)g->tallies.data,
			     g->tallies.len / sizeof(struct tally))
		    : 0;
	return r;
}

static int count_groups(struct grouping *g, struct answer *a)
{
	size_t n;
	int r = tally_all(g, &n);

	for (size_t i = 0; r == 0 && i < g->by.by->n; i++)
		r = find_joins(g, n, i);
	if (r == 0)
		r = summaries_judge(&g->summaries);
	if (r == SUMMARIES_AGAIN || (r == 0 && g->by.joins != 0))
		r = tally_all(g, &n);
	return r != 0 ? r : answer_groups(g, n, a);
}

/* For the members that no match has. */
static int require(const struct grouping *g)
{
	const struct group_keys *k = &g->by;
	int r = 0;

	if (select_count(g->scope) == 0)
		return 0;
	for (size_t i = 0; r == 0 && i < k->by->n; i++)
		if ((k->seen >> i & 1) == 0)
			r = names_require(g->scope, k->by->items[i].path,
					  k->paths[i]);
	return r != 0 ? r : summaries_require(&g->summaries);
}

int group_selected(const struct scope *s, struct answer *a)
{
	struct where_list by, summaries;
	struct grouping g = {.scope = s,
			     .by = {.scope = s, .by = &by},
			     .has_rows = search_has_rows(s->query)};
	int r;

	if (s->query->limit == 0)
		return 0;
	r = search_parse_groups(s->query, &by, &summaries);
	for (size_t i = 0; r == 0 && i < by.n; i++)
		r = member_resolve(s, by.items[i].path, &g.by.paths[i]);
	if (r == 0)
		r = summaries_init(&g.summaries, s, &summaries);
	if (r == 0)
		r = by.n != 0 ? count_groups(&g, a) : answer_one_group(&g, a);
	if (r == 0)
		r = require(&g);
	grouping_release(&g);
	return r;
}
