/*
 * order.c - see order.h.
 *
 * Each part offers its best documents: it walks the terms of the member in
 * their order until it has enough, or reads its documents if they are few. The
 * list of offers is sorted and cut whenever it has doubled.
 *
 * Further sort keys are read from the documents that the first does not rule
 * out. They are joined into a tiebreak: bytes that sort as those keys do.
 *
 * Without an index, a sort reads the whole log. It remembers the hits at both
 * ends of the order, which kv-search samples next for its warnings.
 */
#include "search/filter/order.h"

#include "base/algo/radix_sort.h"
#include "search/filter/member.h"
#include "search/filter/select.h"

#include <stdlib.h>
#include <sys/param.h>

/* Offers beyond twice the wanted ones, before the list is cut. */
#define SPARE_OFFERS 256u

#define INSERTED_MAX 48u /* more offers get a radix sort */
#define DIGITS_DEPTH 70u /* bytes; offers that share more are compared */
#define AHEAD 16u
#define END_HITS 16u

/* Ends a walk. */
#define ENOUGH 1

struct offer {
	struct slice key;
	uint64_t hit;
	size_t at, len; /* of its value in ordering.values; 0: it has none */
	size_t tiebreak_len; /* of what follows the value there */
};

/* Of a member's values, the one that sorts first; empty if there is none. */
struct best_value {
	struct buf key;
	bool descending;
};

struct ordering {
	const struct scope *scope;
	struct where_order by;
	uint64_t paths[WHERE_ORDER_MAX];
	size_t wanted;
	struct buf offers, values, ranks;
	struct offer worst; /* at the last cut; its hit is HIT_NONE before */
	struct buf room, tiebreak;
	struct best_value first, further;

	/* The current part. */
	unsigned part;
	struct doc_set *set; /* what it has not offered; NULL in a scan */
	uint64_t left, offered;
	struct slice key; /* of the current term, in `term` */
	char term[WORD_MAX];
};

static struct offer *offers_of(const struct ordering *o, size_t *n)
{
	*n = o->offers.len / sizeof(struct offer);
	return (struct offer *)(void *)o->offers.data;
}

static void ordering_release(struct ordering *o)
{
	buf_release(&o->offers);
	buf_release(&o->values);
	buf_release(&o->ranks);
	buf_release(&o->room);
	buf_release(&o->tiebreak);
	buf_release(&o->first.key);
	buf_release(&o->further.key);
}

/* ---- the list ---- */

static struct slice value_of(const struct ordering *o, const struct offer *x)
{
	return x->len != 0 ? slice_of(o->values.data + x->at, x->len)
			   : slice_str("");
}

static struct slice tiebreak_of(const struct ordering *o, const struct offer *x)
{
	return x->tiebreak_len != 0 ? slice_of(o->values.data + x->at + x->len,
					       x->tiebreak_len)
				    : slice_str("");
}

static int compare_values(bool descending, struct slice a, struct slice b)
{
	if (a.len == 0 || b.len == 0)
		return (a.len == 0) - (b.len == 0);
	return descending ? slice_cmp(b, a) : slice_cmp(a, b);
}

static int compare_offers(const void *x, const void *y, void *arg)
{
	const struct offer *a = x, *b = y;
	const struct ordering *o = arg;
	int order = compare_values(o->first.descending, value_of(o, a),
				   value_of(o, b));

	if (order == 0 && o->by.n > 1)
		order = slice_cmp(tiebreak_of(o, a), tiebreak_of(o, b));
	return order != 0 ? order : slice_cmp(a->key, b->key);
}

/* The parts of an offer that decide, in this order. */
enum criterion { BY_VALUE, BY_TIEBREAK, BY_KEY, CRITERIA };

/* Stands for an offer while they are sorted. */
struct rank {
	uint64_t digits;
	const struct offer *offer;
};

static uint64_t digits_of_rank(const void *rank)
{
	return ((const struct rank *)rank)->digits;
}

static int compare_ranks(const void *a, const void *b, void *ordering)
{
	return compare_offers(((const struct rank *)a)->offer,
			      ((const struct rank *)b)->offer, ordering);
}

/* Seven bytes from `at` on, and how many there are, up to 8 for more. */
static uint64_t digits_at(const struct ordering *o, const struct offer *x,
			  enum criterion by, size_t at)
{
	struct slice text = by == BY_KEY     ? x->key
			    : by == BY_VALUE ? value_of(o, x)
					     : tiebreak_of(o, x);
	uint64_t digits;

	if (text.len == 0)
		return by == BY_VALUE ? UINT64_MAX << 8 : 0;
	digits = term_key(slice_from(text, at)) >> 8 << 8 |
		 MIN(text.len - at, 8);
	return by == BY_VALUE && o->first.descending ? ~digits : digits;
}

static void sort_by_digits(struct rank *list, struct rank *spare, size_t n)
{
	if (n > INSERTED_MAX) {
		radix_sort(list, spare, n, sizeof(*list), digits_of_rank);
		return;
	}
	for (size_t i = 1, k; i < n; i++) {
		const struct rank x = list[i];

		for (k = i; k > 0 && list[k - 1].digits > x.digits; k--)
			list[k] = list[k - 1];
		list[k] = x;
	}
}

/* The offers are equal up to byte `at` of that criterion. Comparing them would
 * miss the cache each time; this reads each once for seven bytes. */
/* NOLINTNEXTLINE(misc-no-recursion): DIGITS_DEPTH bounds it */
static void sort_ranks(struct ordering *o, struct rank *list,
		       struct rank *spare, size_t n, enum criterion by,
		       size_t at)
{
	if (by == CRITERIA || at >= DIGITS_DEPTH) {
		qsort_r(list, n, sizeof(*list), compare_ranks, o);
		return;
	}
	for (size_t i = 0; i < n; i++)
		list[i].digits = digits_at(o, list[i].offer, by, at);
	sort_by_digits(list, spare, n);
	for (size_t from = 0, to; from < n; from = to) {
		uint8_t left = (uint8_t)list[from].digits;
		bool has_more = left == 8 || left == (uint8_t)~8u;

		for (to = from + 1;
		     to < n && list[to].digits == list[from].digits; to++)
			__builtin_prefetch(list[MIN(to + AHEAD, n - 1)].offer);
		if (to - from > 1)
			sort_ranks(o, list + from, spare, to - from,
				   has_more ? by : by + 1,
				   has_more ? at + 7 : 0);
	}
}

/* Fills ordering.ranks. NULL: out of memory. */
static const struct rank *rank_offers(struct ordering *o)
{
	size_t n;
	const struct offer *offers = offers_of(o, &n);
	struct rank *list =
		scope_reserve(o->scope, &o->ranks, (2 * n + 1) * sizeof(*list));

	if (list == NULL)
		return NULL;
	for (size_t i = 0; i < n; i++)
		list[i].offer = &offers[i];
	sort_ranks(o, list, list + n, n, o->values.len != 0 ? BY_VALUE : BY_KEY,
		   0);
	return list;
}

/* Keeps the wanted offers. */
static int cut(struct ordering *o)
{
	const struct rank *ranks = rank_offers(o);
	size_t n, kept = 0;
	struct offer *list = offers_of(o, &n);

	if (ranks == NULL)
		return KV_ENOMEM;
	o->worst = *ranks[o->wanted - 1].offer;
	for (size_t i = 0; i < n; i++)
		if (compare_offers(&list[i], &o->worst, o) <= 0)
			list[kept++] = list[i];
	o->offers.len = kept * sizeof(*list);
	o->values.len = 0;
	for (struct offer *x = list; x < list + kept; x++) {
		memmove(o->values.data + o->values.len, o->values.data + x->at,
			x->len + x->tiebreak_len);
		x->at = o->values.len;
		o->values.len += x->len + x->tiebreak_len;
		if (x->hit == o->worst.hit)
			o->worst = *x;
	}
	return scope_check(o->scope);
}

static int keep_best(void *arg, struct slice key)
{
	struct best_value *best = arg;

	if (compare_values(best->descending, key, buf_slice(&best->key)) >= 0)
		return 0;
	best->key.len = 0;
	buf_append_slice(&best->key, key);
	return buf_failed(&best->key) ? no_memory() : 0;
}

/* A value has each 0 written as 0 1, ends with 0 0, and is inverted if
 * descending. None begins with 0xff, which stands for a missing one. */
static int read_tiebreak(struct ordering *o, uint64_t hit)
{
	struct buf *out = &o->tiebreak, *key = &o->further.key;
	struct json_values own, *json = &own;
	int r = member_json(o->scope, hit, &json);

	out->len = 0;
	for (size_t k = 1; k < o->by.n && r == 0; k++) {
		char flip = o->by.keys[k].descending ? '\377' : '\0';

		key->len = 0;
		o->further.descending = o->by.keys[k].descending;
		r = member_visit(json, o->paths[k], &o->room, keep_best,
				 &o->further);
		if (scope_reserve(o->scope, out, 2 * key->len + 3) == NULL)
			return KV_ENOMEM;
		if (key->len == 0)
			buf_append_char(out, '\377');
		for (size_t i = 0; i < key->len; i++) {
			buf_append_char(out, (char)(key->data[i] ^ flip));
			if (key->data[i] == '\0')
				buf_append_char(out, (char)(1 ^ flip));
		}
		buf_append(out, (char[]){flip, flip}, 2);
	}
	return r;
}

/* Takes the document out of the set, unless its damage fails the search. */
static int offer(struct ordering *o, uint32_t doc, struct slice value)
{
	struct offer x = {.hit = hit_of(o->part, 0, doc),
			  .at = o->values.len,
			  .len = value.len};
	int order = o->worst.hit == HIT_NONE
			    ? -1
			    : compare_values(o->first.descending, value,
					     value_of(o, &o->worst));
	int r = order <= 0 && o->by.n > 1 ? read_tiebreak(o, x.hit) : 0;

	if (r != 0 && (r != KV_EDAMAGED || !o->scope->query->skip_damaged))
		return r;
	if (o->set != NULL)
		doc_set_remove(o->set, doc);
	o->left--;
	if (r != 0)
		return 0;
	o->offered++;
	x.key = hit_key(o->scope, x.hit);
	x.tiebreak_len = o->tiebreak.len;
	if (order == 0 && o->by.n > 1)
		order = slice_cmp(buf_slice(&o->tiebreak),
				  tiebreak_of(o, &o->worst));
	if ((order != 0 ? order : slice_cmp(x.key, o->worst.key)) > 0)
		return 0;
	if (scope_reserve(o->scope, &o->offers, sizeof(x)) == NULL ||
	    scope_reserve(o->scope, &o->values, x.len + x.tiebreak_len + 1) ==
		    NULL)
		return KV_ENOMEM;
	buf_append(&o->offers, &x, sizeof(x));
	buf_append_slice(&o->values, value);
	buf_append_slice(&o->values, buf_slice(&o->tiebreak));
	return o->offers.len / sizeof(x) >= 2 * o->wanted + SPARE_OFFERS
		       ? cut(o)
		       : 0;
}

/* ---- parts ---- */

static int offer_read(void *arg, uint32_t doc)
{
	struct ordering *o = arg;
	int r;

	o->first.key.len = 0;
	r = member_read(o->scope, hit_of(o->part, 0, doc), o->paths[0],
			&o->room, keep_best, &o->first);
	return r != 0 ? r : offer(o, doc, buf_slice(&o->first.key));
}

static int offer_with_key(void *arg, uint32_t doc)
{
	return offer(arg, doc, ((struct ordering *)arg)->key);
}

/* Terms with one head are in no order, so they are offered together. */
static int offer_term(void *arg, struct slice key, struct term term)
{
	struct ordering *o = arg;

	if (o->left == 0 || (o->offered >= o->wanted &&
			     !slice_eq(value_head(key), value_head(o->key))))
		return ENOUGH;
	o->key = slice_of(memcpy(o->term, key.data, key.len), key.len);
	return doc_set_visit_term(
		o->set, term, value_is_long(key) ? offer_read : offer_with_key,
		o);
}

/* A walk is expected to end after the share of the terms that is wanted. It
 * also covers the documents that are damaged. */
static int offer_by_value(struct ordering *o)
{
	struct value_range all;
	int r = 0;

	values_open_all(&all, o->set->part, o->paths[0]);
	if (member_read_cost(o->set->part, o->left) <
	    all.bytes * MIN(o->wanted, o->left) / o->left)
		r = doc_set_visit(o->set, offer_read, o);
	if ((r != 0 && r != KV_EDAMAGED) || o->left == 0)
		return r;
	o->offered = 0;
	return member_walk(o->scope, &all, o->paths[0], o->first.descending,
			   offer_term, o);
}

static int offer_part(struct ordering *o)
{
	int r = scope_check(o->scope);

	o->set = &o->scope->selected[o->part];
	o->left = doc_set_count(o->set);
	o->offered = 0;
	if (r == 0 && o->by.n != 0 && o->left != 0)
		r = offer_by_value(o);
	o->key = slice_str("");
	if (r == 0 && o->offered < o->wanted)
		r = doc_set_visit(o->set, offer_with_key, o);
	return r != ENOUGH ? r : 0;
}

/* ---- without an index ---- */

struct scanned_sort {
	struct ordering *asked, ends[2];
};

static int keep_ends(void *arg, struct slice key)
{
	struct ordering *ends = arg;
	int r = keep_best(&ends[0].first, key);

	return r != 0 ? r : keep_best(&ends[1].first, key);
}

static int offer_to_all(void *arg, uint32_t doc)
{
	struct scanned_sort *x = arg;
	struct ordering *o = x->asked, *ends = x->ends;
	int r;

	ends[0].first.key.len = ends[1].first.key.len = 0;
	r = member_read(o->scope, hit_of(o->part, 0, doc), o->paths[0],
			&o->room, keep_ends, ends);
	for (struct ordering *e = ends; e < ends + 2 && r == 0; e++) {
		e->part = o->part;
		r = offer(e, doc, buf_slice(&e->first.key));
	}
	return r != 0 ? r
		      : offer(o, doc,
			      buf_slice(&ends[o->first.descending].first.key));
}

/* Fills log_scan.ends too. */
static int offer_whole_log(struct ordering *o)
{
	struct log_scan *scan = o->scope->scan;
	struct scanned_sort x = {.asked = o};
	int r;

	for (size_t i = 0; i < 2; i++)
		x.ends[i] = (struct ordering){.scope = o->scope,
					      .wanted = END_HITS,
					      .worst.hit = HIT_NONE,
					      .first.descending = i == 1};
	r = select_scan(o->scope, &o->part, offer_to_all, &x);
	scan->nsorted = scan->count;
	for (size_t i = 0, n; i < 2; i++) {
		const struct offer *list = offers_of(&x.ends[i], &n);

		buf_release(&scan->ends[i]);
		while (n-- > 0)
			scan_add_hit(&scan->ends[i], list[n].hit);
		if (r == 0 && buf_failed(&scan->ends[i]))
			r = no_memory();
		ordering_release(&x.ends[i]);
	}
	return r;
}

static int offer_again(void *arg)
{
	struct ordering *o = arg;
	uint64_t hit = o->scope->scan->hit;

	o->part = (unsigned)(hit >> 32);
	return offer_read(o, (uint32_t)hit);
}

static int offer_scanned(struct ordering *o)
{
	const struct scope *s = o->scope;
	struct log_scan *scan = s->scan;
	struct buf asked = {0};
	int r;

	if (o->by.n == 0)
		return select_scan(s, &o->part, offer_with_key, o);
	buf_append(&asked, &o->paths[0], sizeof(o->paths[0]));
	select_describe(s->query, &asked);
	if (buf_failed(&asked)) {
		r = no_memory();
	} else if (o->by.n == 1 && o->wanted <= END_HITS &&
		   slice_eq(buf_slice(&asked), buf_slice(&scan->sorted))) {
		scan->count = scan->nsorted;
		scan->is_counted = true;
		r = scan_documents(s, &scan->ends[o->first.descending],
				   offer_again, o);
	} else {
		r = offer_whole_log(o);
	}
	buf_release(&scan->sorted);
	/* The next search must meet the damage too. */
	if (r == 0 && !s->query->skip_damaged)
		scan->sorted = asked;
	else
		buf_release(&asked);
	return r;
}

/* ---- the result ---- */

static int take_offers(struct ordering *o, struct top *top)
{
	const struct rank *ranks = rank_offers(o);
	size_t n = MIN(o->offers.len / sizeof(struct offer), o->wanted);

	top->list = ranks != NULL ? scope_reserve(o->scope, &top->memory,
						  (n + 1) * sizeof(*top->list))
				  : NULL;
	if (top->list == NULL)
		return KV_ENOMEM;
	for (top->n = 0; top->n < n; top->n++)
		top->list[top->n] =
			(struct ranked){.hit = ranks[top->n].offer->hit};
	top->is_ordered = true;
	return 0;
}

int order_selected(struct top *top)
{
	const struct scope *s = top->scope;
	struct ordering o = {.scope = s,
			     .wanted = MIN(top->max, s->docs),
			     .worst.hit = HIT_NONE};
	int r = s->query->sort.data != NULL
			? where_parse_order(s->query->sort, &o.by)
			: 0;

	if (r != 0 || o.wanted == 0)
		return r;
	for (size_t i = 0; i < o.by.n && r == 0; i++)
		r = member_resolve(s, o.by.keys[i].path, &o.paths[i]);
	o.first.descending = o.by.keys[0].descending;
	if (r == 0 && s->scan != NULL)
		r = offer_scanned(&o);
	for (; o.part < s->nparts && r == 0; o.part++)
		r = offer_part(&o);
	if (r == 0)
		r = take_offers(&o, top);
	ordering_release(&o);
	return r;
}
