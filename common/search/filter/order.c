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
 * The order of a member depends on all its values (mixture.h). A scan counts
 * their types as it goes, and starts again in the rare case that its guess was
 * wrong. While they are of one type, it does not parse a document that a
 * glimpse puts after the worst offer.
 */
#include "search/filter/order.h"

#include "base/algo/prefetch.h"
#include "base/algo/radix_sort.h"
#include "search/filter/mixture.h"
#include "search/filter/names.h"
#include "search/filter/select.h"

#include <stdlib.h>
#include <sys/param.h>

/* Offers beyond twice the wanted ones, before the list is cut. */
#define SPARE_OFFERS 256u

#define INSERTED_MAX 48u /* more offers get a radix sort */
#define DIGITS_DEPTH 70u /* bytes; offers that share more are compared */
#define AHEAD 16u

/* Ends a walk. */
#define ENOUGH 1

constexpr int REORDERED = 1;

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
	bool has_scalar[WHERE_ORDER_MAX]; /* in a match that was read */
	struct value_mixture *mixtures;	  /* for each key */
	enum treatment orders[WHERE_ORDER_MAX];
	bool counts_types;
	struct slice glimpsed; /* the name, if a scan may dismiss documents */
	bool has_dismissed;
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
	free(o->mixtures);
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
			cache_prefetch(list[MIN(to + AHEAD, n - 1)].offer);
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

/* Leaves the key with its spelling in o->room, which has to be checked for
 * failure. */
static struct slice key_of(struct ordering *o, size_t k, struct slice json)
{
	const enum treatment order = o->orders[k];

	o->room.len = 0;
	mixture_append_key(&o->room, order, json);
	if (order < TREAT_WORDS_LAST || !o->by.keys[k].descending ||
	    buf_failed(&o->room) || *o->room.data != SCALAR_STRING)
		return scalar_value(buf_slice(&o->room));
	*o->room.data = 0; /* it is below every type */
	return buf_slice(&o->room);
}

/* Sets best->key to the value that sorts first at sort key k. */
static int read_best(struct ordering *o, uint64_t hit, size_t k,
		     struct best_value *best)
{
	const struct where_order_key *by = &o->by.keys[k];
	struct json_values *v = o->scope->json;

	best->key.len = 0;
	for (json_values_rewind(v); json_values_find(v, o->paths[k]);) {
		struct slice json = v->text, key;

		if (json_is_container(json))
			continue;
		o->has_scalar[k] = true;
		key = key_of(o, k, json);
		if (buf_failed(&o->room))
			return no_memory();
		if (o->counts_types)
			mixture_add(&o->mixtures[k], buf_slice(&o->room), json,
				    hit);
		if (*key.data == SCALAR_BLANK ||
		    compare_values(by->descending, key,
				   buf_slice(&best->key)) >= 0)
			continue;
		best->key.len = 0;
		buf_append_slice(&best->key, key);
	}
	return buf_failed(&best->key) ? no_memory() : 0;
}

/* A value has each 0 written as 0 1, ends with 0 0, and is inverted if
 * descending. None begins with 0xff, which stands for a missing one. */
static int read_tiebreak(struct ordering *o, uint64_t hit)
{
	struct buf *out = &o->tiebreak, *key = &o->further.key;
	int r = member_json(o->scope, hit);

	out->len = 0;
	for (size_t k = 1; k < o->by.n && r == 0; k++) {
		char flip = o->by.keys[k].descending ? '\377' : '\0';

		r = read_best(o, hit, k, &o->further);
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

/* `x` has its key and hit. */
static int add_offer(struct ordering *o, struct offer x, struct slice value,
		     struct slice tiebreak)
{
	x.at = o->values.len;
	x.len = value.len;
	x.tiebreak_len = tiebreak.len;
	if (scope_reserve(o->scope, &o->offers, sizeof(x)) == NULL ||
	    scope_reserve(o->scope, &o->values, x.len + x.tiebreak_len + 1) ==
		    NULL)
		return KV_ENOMEM;
	buf_append(&o->offers, &x, sizeof(x));
	buf_append_slice(&o->values, value);
	buf_append_slice(&o->values, tiebreak);
	return o->offers.len / sizeof(x) >= 2 * o->wanted + SPARE_OFFERS
		       ? cut(o)
		       : 0;
}

/* Takes the document out of the set, unless its damage fails the search. */
static int offer(struct ordering *o, uint32_t doc, struct slice value)
{
	struct offer x = {.hit = hit_of(o->part, 0, doc)};
	int order = o->worst.hit == HIT_NONE
			    ? -1
			    : compare_values(o->first.descending, value,
					     value_of(o, &o->worst));
	int r = (order <= 0 || o->counts_types) && o->by.n > 1
			? read_tiebreak(o, x.hit)
			: 0;

	if (r != 0 && (r != KV_EDAMAGED || !o->scope->query->skip_damaged))
		return r;
	if (o->set != NULL)
		doc_set_remove(o->set, doc);
	o->left--;
	if (r != 0)
		return 0;
	o->offered++;
	if (order == 0 && o->by.n > 1)
		order = slice_cmp(buf_slice(&o->tiebreak),
				  tiebreak_of(o, &o->worst));
	if (order > 0)
		return 0;
	x.key = hit_key(o->scope, x.hit);
	return order == 0 && slice_cmp(x.key, o->worst.key) > 0
		       ? 0
		       : add_offer(o, x, value, buf_slice(&o->tiebreak));
}

/* ---- parts ---- */

static int offer_read(void *arg, uint32_t doc)
{
	struct ordering *o = arg;
	uint64_t hit = hit_of(o->part, 0, doc);
	int r = member_json(o->scope, hit);

	if (r == 0)
		r = read_best(o, hit, 0, &o->first);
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

	if (*key.data == SCALAR_BLANK)
		return 0;
	if (*key.data == SCALAR_TIME) /* its spelling may be cut */
		key.len = MIN(key.len, SCALAR_TIME_BYTES);
	else if (!value_is_long(key))
		key = scalar_value(key);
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

	if (o->orders[0] != TREAT_AS_KEYS) /* the terms are in another order */
		return doc_set_visit(o->set, offer_read, o);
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

/* ---- the order that is meant ---- */

/* REORDERED if a key has got another order, 0, or KV_EDATA. */
static int judge(struct ordering *o)
{
	int result = 0;

	o->counts_types = false;
	for (size_t k = 0; k < o->by.n; k++) {
		int r;

		if (o->orders[k] != TREAT_AS_KEYS)
			continue;
		r = mixture_judge(&o->mixtures[k], o->scope, o->by.keys[k].path,
				  USE_SORT, &o->orders[k]);
		if (r != 0)
			return r;
		if (o->orders[k] != TREAT_AS_KEYS)
			result = REORDERED;
	}
	return result;
}

/* Damage is reported when a document is offered. */
static int count_doc(void *arg, uint32_t doc)
{
	struct ordering *o = arg;
	uint64_t hit = hit_of(o->part, 0, doc);
	int r = member_json(o->scope, hit);

	for (size_t k = 0; k < o->by.n && r == 0; k++)
		r = read_best(o, hit, k, &o->further);
	return r != KV_EDAMAGED ? r : 0;
}

static int offer_indexed(struct ordering *o)
{
	const struct scope *s = o->scope;
	int r = 0;

	for (size_t k = 0; k < o->by.n; k++)
		o->counts_types |= o->orders[k] == TREAT_AS_KEYS &&
				   !mixture_is_pure(s, o->paths[k]);
	for (; o->counts_types && o->part < s->nparts && r == 0; o->part++)
		r = doc_set_visit(&s->selected[o->part], count_doc, o);
	if (r == 0)
		r = judge(o);
	r = MIN(r, 0);
	for (o->part = 0; o->part < s->nparts && r == 0; o->part++)
		r = offer_part(o);
	return r;
}

static bool is_after_worst(void *arg, struct slice json)
{
	struct ordering *o = arg;
	struct slice key = key_of(o, 0, json);

	return !buf_failed(&o->room) &&
	       mixture_knows(o->mixtures, buf_slice(&o->room), json) &&
	       compare_values(o->first.descending, key,
			      value_of(o, &o->worst)) > 0;
}

static int offer_current(void *state)
{
	struct ordering *o = state;
	uint64_t hit = o->scope->scan->hit;

	if (o->worst.len != 0 && !o->mixtures->is_mixed &&
	    json_glimpse(o->scope->scan->value, o->glimpsed, is_after_worst,
			 o)) {
		o->has_dismissed = true;
		return 0;
	}
	o->part = (unsigned)(hit >> 32);
	return o->by.n != 0 ? offer_read(o, (uint32_t)hit)
			    : offer_with_key(o, (uint32_t)hit);
}

/* Whether codes can stand for the values of every sort key that is judged. */
static bool add_columns(struct ordering *o, const struct column_rows *rows)
{
	bool is_ordered = o->by.n != 0 && o->orders[0] == TREAT_AS_KEYS;

	for (size_t k = 0; is_ordered && k < o->by.n; k++)
		is_ordered =
			o->orders[k] != TREAT_AS_KEYS ||
			mixture_add_column(
				&o->mixtures[k],
				column_find(rows->file, o->paths[k])->traits);
	return is_ordered;
}

/* Whether two codes are spellings of one value. */
static bool are_tied(struct ordering *o, const struct column *c, uint32_t a,
		     uint32_t b)
{
	const struct slice first = column_key(c, a, &o->room);
	const struct slice second = column_key(c, b, &o->further.key);

	return buf_failed(&o->room) || buf_failed(&o->further.key) ||
	       slice_eq(scalar_value(first), scalar_value(second));
}

/* Removes the rows that enough others precede by the first sort key. */
static int keep_best_rows(struct ordering *o, struct column_rows *rows)
{
	const struct column c = *column_find(rows->file, o->paths[0]);
	const char blank = SCALAR_BLANK;
	const uint32_t end = column_seek(&c, slice_of(&blank, 1), &o->room);
	const uint32_t step = o->first.descending ? UINT32_MAX : 1;
	const uint32_t best = o->first.descending ? end - 1 : CODE_SCALARS;
	uint32_t *counts = rows_count_codes(rows, &c), taken = 0;
	const size_t n = rows->n;
	size_t before = 0;

	if (counts == NULL)
		return KV_ENOMEM;
	for (uint32_t code = best;
	     taken < end - CODE_SCALARS &&
	     (before < o->wanted || are_tied(o, &c, code - step, code));
	     code += step, taken++)
		before += counts[code];
	free(counts);
	if (before < o->wanted) /* then rows without a value count too */
		return 0;
	rows->n = 0;
	for (size_t i = 0; i < n; i++) {
		rows->list[rows->n] = rows->list[i];
		rows->n +=
			(column_code(&c, rows->list[i]) - best) * step < taken;
	}
	return buf_failed(&o->room) ? no_memory() : 0;
}

static int offer_rows(void *state, struct column_rows *rows)
{
	struct ordering *o = state;
	int r = 0;

	for (size_t k = 0; r == 0 && k < o->by.n; k++)
		r = rows_divert(rows, o->paths[k], offer_current, o);
	if (r == 0 && rows->n > o->wanted && add_columns(o, rows))
		r = keep_best_rows(o, rows);
	rows_prefetch(rows);
	for (size_t i = 0; r == 0 && i < rows->n; i++)
		r = rows_visit(rows, rows->list[i], offer_current, o);
	return r;
}

static void free_lane(void *forked)
{
	ordering_release(forked);
	free(forked);
}

static void *fork_lane(const void *state, const struct scope *lane)
{
	const struct ordering *from = state;
	struct ordering *o = malloc(sizeof(*o));

	if (o == NULL)
		return NULL;
	*o = (struct ordering){
		.scope = lane,
		.by = from->by,
		.mixtures = calloc(from->by.n + 1, sizeof(*o->mixtures)),
		.counts_types = from->counts_types,
		.glimpsed = from->glimpsed,
		.wanted = from->wanted,
		.worst.hit = HIT_NONE,
		.first.descending = from->first.descending,
	};
	memcpy(o->paths, from->paths, sizeof(o->paths));
	memcpy(o->orders, from->orders, sizeof(o->orders));
	if (o->mixtures != NULL)
		return o;
	free(o);
	return NULL;
}

static int join_lane(void *state, void *forked)
{
	struct ordering *o = state, *lane = forked;
	size_t n;
	const struct offer *list = offers_of(lane, &n);
	int r = 0;

	o->has_dismissed |= lane->has_dismissed;
	for (size_t k = 0; k < o->by.n; k++) {
		o->has_scalar[k] |= lane->has_scalar[k];
		mixture_join(&o->mixtures[k], &lane->mixtures[k]);
	}
	for (size_t i = 0; i < n && r == 0; i++)
		r = add_offer(o, list[i], value_of(lane, &list[i]),
			      tiebreak_of(lane, &list[i]));
	buf_release(&lane->offers);
	buf_release(&lane->values);
	return r;
}

static int offer_anew(struct ordering *o)
{
	static const struct result_ops ops = {offer_current, fork_lane,
					      join_lane, free_lane, offer_rows};
	int r;

	o->offers.len = o->values.len = 0;
	o->worst = (struct offer){.hit = HIT_NONE};
	memset(o->mixtures, 0, o->by.n * sizeof(*o->mixtures));
	r = select_scan(o->scope, &ops, o);
	o->glimpsed.len = 0;
	return r;
}

static int offer_scanned(struct ordering *o)
{
	int r;

	o->counts_types = true;
	if (o->by.n == 1 && o->scope->query->nwhere == 0)
		o->glimpsed = member_last_name(o->by.keys[0].path);
	r = offer_anew(o);
	if (r == 0 && o->has_dismissed && o->mixtures->is_mixed)
		r = offer_anew(o);
	if (r == 0)
		r = judge(o);
	return r != REORDERED ? r : offer_anew(o);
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
	int r = s->query->sort.data != NULL &&
				!slice_eq(s->query->sort,
					  slice_str(WHERE_KEY_ORDER))
			? where_parse_order(s->query->sort, &o.by)
			: 0;

	if (r != 0 || o.wanted == 0)
		return r;
	for (size_t i = 0; i < o.by.n && r == 0; i++) {
		o.orders[i] =
			o.by.keys[i].as_text ? TREAT_AS_TEXT : TREAT_AS_KEYS;
		r = member_resolve(s, o.by.keys[i].path, &o.paths[i]);
	}
	o.first.descending = o.by.keys[0].descending;
	o.mixtures = calloc(o.by.n + 1, sizeof(*o.mixtures));
	if (r == 0 && o.mixtures == NULL)
		r = no_memory();
	if (r == 0)
		r = s->scan != NULL ? offer_scanned(&o) : offer_indexed(&o);
	for (size_t i = 0; i < o.by.n && r == 0 && o.offers.len != 0; i++)
		if (!o.has_scalar[i])
			r = names_require(s, o.by.keys[i].path, o.paths[i]);
	if (r == 0)
		r = take_offers(&o, top);
	ordering_release(&o);
	return r;
}
