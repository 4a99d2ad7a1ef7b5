/*
 * order.c - see order.h.
 *
 * Each part offers its best documents: it walks the terms of the member in
 * their order until it has enough, or reads its documents if they are few. The
 * list of offers is sorted and cut whenever it has doubled.
 */
#include "search/filter/order.h"

#include "base/algo/radix_sort.h"
#include "search/filter/member.h"

#include <stdlib.h>
#include <sys/param.h>

/* Offers beyond twice the wanted ones, before the list is cut. */
#define SPARE_OFFERS 256u

/* Ends a walk. */
#define ENOUGH 1

struct offer {
	struct slice key;
	uint64_t hit;
	size_t at, len; /* of its value in ordering.values; 0: it has none */
};

struct ordering {
	const struct scope *scope;
	bool has_path, descending;
	uint64_t path;
	size_t wanted;
	struct buf offers, values;
	struct offer worst; /* at the last cut; its hit is HIT_NONE before */
	struct buf room, best;

	/* The current part. */
	unsigned part;
	struct doc_set *set; /* what it has not offered */
	uint64_t left, offered;
	struct columns columns;
	uint32_t chunk;	  /* of those */
	struct slice key; /* of the current term, in `term` */
	char term[WORD_MAX];
};

static struct offer *offers_of(const struct ordering *o, size_t *n)
{
	*n = o->offers.len / sizeof(struct offer);
	return (struct offer *)(void *)o->offers.data;
}

/* ---- the list ---- */

static struct slice value_of(const struct ordering *o, const struct offer *x)
{
	return x->len != 0 ? slice_of(o->values.data + x->at, x->len)
			   : slice_str("");
}

static int compare_values(const struct ordering *o, struct slice a,
			  struct slice b)
{
	if (a.len == 0 || b.len == 0)
		return (a.len == 0) - (b.len == 0);
	return o->descending ? slice_cmp(b, a) : slice_cmp(a, b);
}

static int compare_offers(const void *x, const void *y, void *arg)
{
	const struct offer *a = x, *b = y;
	int order = compare_values(arg, value_of(arg, a), value_of(arg, b));

	return order != 0 ? order : slice_cmp(a->key, b->key);
}

static uint64_t digits_at(const void *offer)
{
	return ((const struct offer *)offer)->at;
}

/* Without values, `at` is free for the first bytes in which keys differ. */
static void presort_by_key(struct offer *list, struct offer *spare, size_t n)
{
	size_t shared = list[0].key.len;

	for (size_t i = 1; i < n; i++)
		while (!slice_has_prefix(list[i].key,
					 slice_of(list[0].key.data, shared)))
			shared--;
	for (size_t i = 0; i < n; i++)
		list[i].at =
			(size_t)(term_key(slice_from(list[i].key, shared)) >>
				 (64 - 8 * sizeof(size_t)));
	radix_sort(list, spare, n, sizeof(*list), digits_at);
}

static int sort_offers(struct ordering *o)
{
	size_t n, sorted = 1;
	struct offer *list = offers_of(o, &n);
	bool by_key = !o->has_path && n > SPARE_OFFERS;

	while (sorted < n &&
	       compare_offers(&list[sorted - 1], &list[sorted], o) < 0)
		sorted++;
	if (sorted >= n)
		return 0;
	if (by_key) {
		if (scope_reserve(o->scope, &o->offers, o->offers.len) == NULL)
			return KV_ENOMEM;
		list = offers_of(o, &n);
		presort_by_key(list, list + n, n);
	}
	for (size_t from = 0, to; from < n; from = to) {
		for (to = from + 1;
		     to < n && (!by_key || list[to].at == list[from].at);)
			to++;
		if (to - from > 1)
			qsort_r(list + from, to - from, sizeof(*list),
				compare_offers, o);
	}
	return scope_check(o->scope);
}

static int cut(struct ordering *o)
{
	int r = sort_offers(o);
	size_t n;
	const struct offer *list = offers_of(o, &n);

	if (r == 0 && n >= o->wanted) {
		o->worst = list[o->wanted - 1];
		o->offers.len = o->wanted * sizeof(*list);
	}
	return r;
}

static bool is_too_late(const struct ordering *o, struct slice value,
			struct slice key)
{
	int order;

	if (o->worst.hit == HIT_NONE)
		return false;
	order = compare_values(o, value, value_of(o, &o->worst));
	return (order != 0 ? order : slice_cmp(key, o->worst.key)) > 0;
}

/* Takes the document out of the set. */
static int offer(struct ordering *o, uint32_t doc, struct slice value)
{
	struct offer x = {.hit = hit_of(o->part, 0, doc),
			  .at = o->values.len,
			  .len = value.len};

	doc_set_remove(o->set, doc);
	o->left--;
	o->offered++;
	if (doc >> 16 != o->chunk &&
	    !columns_open(&o->columns, o->set->part, doc >> 16))
		return KV_EDAMAGED;
	o->chunk = doc >> 16;
	x.key = columns_key(&o->columns, doc & 0xffff);
	if (is_too_late(o, value, x.key))
		return 0;
	if (scope_reserve(o->scope, &o->offers, sizeof(x)) == NULL ||
	    scope_reserve(o->scope, &o->values, value.len + 1) == NULL)
		return KV_ENOMEM;
	buf_append(&o->offers, &x, sizeof(x));
	buf_append_slice(&o->values, value);
	return o->offers.len / sizeof(x) >= 2 * o->wanted + SPARE_OFFERS
		       ? cut(o)
		       : 0;
}

/* ---- parts ---- */

static int keep_best(void *arg, struct slice key)
{
	struct ordering *o = arg;

	if (compare_values(o, key, buf_slice(&o->best)) >= 0)
		return 0;
	o->best.len = 0;
	buf_append_slice(&o->best, key);
	return buf_failed(&o->best) ? no_memory() : 0;
}

static int offer_read(void *arg, uint32_t doc)
{
	struct ordering *o = arg;
	int r;

	o->best.len = 0;
	r = member_read(o->scope, hit_of(o->part, 0, doc), o->path, &o->room,
			keep_best, o);
	return r != 0 ? r : offer(o, doc, buf_slice(&o->best));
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

	values_open_all(&all, o->set->part, o->path);
	if (member_read_cost(o->set->part, o->left) <
	    all.bytes * MIN(o->wanted, o->left) / o->left)
		r = doc_set_visit(o->set, offer_read, o);
	if ((r != 0 && r != KV_EDAMAGED) || o->left == 0)
		return r;
	o->offered = 0;
	return member_walk(o->scope, &all, o->path, o->descending, offer_term,
			   o);
}

static int offer_part(struct ordering *o)
{
	int r = scope_check(o->scope);

	o->set = &o->scope->selected[o->part];
	o->left = doc_set_count(o->set);
	o->offered = 0;
	o->chunk = UINT32_MAX;
	if (r == 0 && o->has_path && o->left != 0)
		r = offer_by_value(o);
	o->key = slice_str("");
	if (r == 0 && o->offered < o->wanted)
		r = doc_set_visit(o->set, offer_with_key, o);
	return r != ENOUGH ? r : 0;
}

static int take_offers(struct ordering *o, struct top *top)
{
	int r = cut(o);
	size_t n;
	const struct offer *list = offers_of(o, &n);

	top->list = r == 0 ? scope_reserve(o->scope, &top->memory,
					   (n + 1) * sizeof(*top->list))
			   : NULL;
	if (top->list == NULL)
		return r != 0 ? r : KV_ENOMEM;
	for (top->n = 0; top->n < n; top->n++)
		top->list[top->n] = (struct ranked){.hit = list[top->n].hit};
	top->is_ordered = true;
	return 0;
}

int order_selected(struct top *top)
{
	const struct scope *s = top->scope;
	struct ordering o = {.scope = s,
			     .has_path = s->query->sort.data != NULL,
			     .wanted = MIN(top->max, s->docs),
			     .worst.hit = HIT_NONE};
	struct where_word path;
	int r = o.has_path ? search_sort_path(s->query, &path, &o.descending)
			   : 0;

	if (r != 0 || o.wanted == 0)
		return r;
	if (o.has_path)
		o.path = member_path(path);
	for (; o.part < s->nparts && r == 0; o.part++)
		r = offer_part(&o);
	if (r == 0)
		r = take_offers(&o, top);
	buf_release(&o.offers);
	buf_release(&o.values);
	buf_release(&o.room);
	buf_release(&o.best);
	return r;
}
