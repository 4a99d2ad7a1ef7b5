/*
 * total.c - see total.h.
 *
 * Each document is read, summed, and added to each of its groups. A sum is a
 * fixed-point number in signed decimal limbs, as wide as its terms require.
 * Carries wait until it is written: a limb has space for 9e12 additions.
 */
#include "search/filter/total.h"

#include "search/filter/member.h"
#include "search/filter/select.h"
#include "search/text/scalar.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#define LIMB_DIGITS 6
#define LIMB_BASE 1000000
/* Digits on either side of the point; enough for any double, written in full.
 */
#define PLACES_MAX 1200
/* Limbs that the carry out of an int64_t can fill. */
#define CARRY_LIMBS 3

struct exact_sum {
	size_t at;    /* of limb `from` in totalling.limbs */
	int from, to; /* limb 0 counts units of 10^-PLACES_MAX */
	uint64_t summed, skipped;
};

struct group_total {
	struct slice key;
	struct search_hit *hit;
	uint64_t last; /* the document that was added last */
	struct exact_sum sum;
};

struct totalling {
	const struct scope *scope;
	uint64_t path, by;
	bool is_grouped;
	struct group_total *groups; /* by key */
	size_t n;
	struct buf limbs, room;

	/* The current document. */
	unsigned part;
	uint64_t hit;
	struct exact_sum sum;
};

/* ---- arithmetic ---- */

static int64_t *limb(const struct totalling *t, const struct exact_sum *sum,
		     int i)
{
	assert(i >= sum->from && i < sum->to);
	return (int64_t *)(void *)(t->limbs.data + sum->at) + (i - sum->from);
}

static int add_limb(struct totalling *t, struct exact_sum *sum, int i,
		    int64_t value)
{
	if (i < sum->from || i >= sum->to) {
		struct exact_sum old = *sum;
		int from = old.to != 0 ? MIN(old.from, i) : i;
		int to = MAX(old.to, i + 1);
		size_t size = (size_t)(to - from) * sizeof(int64_t);
		void *wider = scope_reserve(t->scope, &t->limbs, size);

		if (wider == NULL)
			return KV_ENOMEM;
		memset(wider, 0, size);
		sum->at = t->limbs.len;
		sum->from = from;
		sum->to = to;
		t->limbs.len += size;
		for (int j = old.from; j < old.to; j++)
			*limb(t, sum, j) = *limb(t, &old, j);
	}
	*limb(t, sum, i) += value;
	return 0;
}

static int add_number(struct totalling *t, struct decimal d)
{
	static const int64_t units[LIMB_DIGITS] = {1,	 10,	100,
						   1000, 10000, 100000};
	int64_t place = d.exponent + PLACES_MAX;
	char shown[KEY_TEXT_MAX];
	int r = 0;

	t->sum.summed++;
	for (const char *at = d.first; r == 0 && at != NULL && at <= d.last;
	     at++) {
		if (*at == '.')
			continue;
		if (--place < 0 || d.exponent > PLACES_MAX)
			return err_set(
				KV_ETOOBIG,
				"cannot sum '%s': a number has more than "
				"%d digits before or after the point",
				key_text(hit_key(t->scope, t->hit), shown),
				PLACES_MAX);
		r = add_limb(t, &t->sum, (int)(place / LIMB_DIGITS),
			     (d.negative ? '0' - *at : *at - '0') *
				     units[place % LIMB_DIGITS]);
	}
	return r;
}

/* Sets `digits` to the limbs of sign * sum. False: that is negative. */
static bool carry(const struct totalling *t, const struct exact_sum *sum,
		  int sign, int *digits)
{
	int64_t rest = 0;

	for (int i = sum->from; i < sum->to + CARRY_LIMBS; i++) {
		rest += i < sum->to ? sign * *limb(t, sum, i) : 0;
		digits[i] = (int)((rest % LIMB_BASE + LIMB_BASE) % LIMB_BASE);
		rest = (rest - digits[i]) / LIMB_BASE;
	}
	return rest == 0;
}

/* In the form that the value of a group has. */
static int write_sum(struct totalling *t, const struct exact_sum *sum,
		     struct buf *out)
{
	int digits[2 * PLACES_MAX / LIMB_DIGITS + CARRY_LIMBS];
	struct buf key = {0};
	bool ok;

	t->room.len = 0;
	if (!carry(t, sum, 1, digits) && carry(t, sum, -1, digits))
		buf_append_char(&t->room, '-');
	for (int i = sum->to + CARRY_LIMBS - 1; i >= sum->from; i--)
		buf_printf(&t->room, "%0*d", LIMB_DIGITS, digits[i]);
	buf_printf(&t->room, "e%d", sum->from * LIMB_DIGITS - PLACES_MAX);
	if (scope_reserve(t->scope, out, t->room.len) == NULL)
		return KV_ENOMEM;
	ok = !buf_failed(&t->room) &&
	     scalar_of_number(&key, buf_slice(&t->room)) && !buf_failed(&key) &&
	     scalar_write(out, buf_slice(&key)) && !buf_failed(out);
	buf_release(&key);
	return ok ? 0 : no_memory();
}

/* ---- documents ---- */

/* A group begins with its key, so either may be just a key. */
static int by_key(const void *a, const void *b)
{
	return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

static int add_to_group(void *arg, struct slice key)
{
	struct totalling *t = arg;
	struct group_total *g =
		bsearch(&key, t->groups, t->n, sizeof(*g), by_key);
	int r = 0;

	if (g == NULL || g->last == t->hit)
		return 0;
	g->last = t->hit;
	g->sum.summed += t->sum.summed;
	g->sum.skipped += t->sum.skipped;
	for (int i = t->sum.from; i < t->sum.to && r == 0; i++)
		if (*limb(t, &t->sum, i) != 0)
			r = add_limb(t, &g->sum, i, *limb(t, &t->sum, i));
	return r;
}

static int add_doc(void *arg, uint32_t doc)
{
	struct totalling *t = arg;
	struct json_values v;
	struct decimal d;
	int r;

	t->hit = hit_of(t->part, 0, doc);
	r = member_json(t->scope, t->hit, &v);
	if (r == KV_EDAMAGED)
		return scope_cannot_read(t->scope, hit_key(t->scope, t->hit));
	t->sum.summed = t->sum.skipped = 0;
	for (int i = t->sum.from; i < t->sum.to; i++)
		*limb(t, &t->sum, i) = 0;
	while (r == 0 && json_values_next(&v)) {
		if (v.path != t->path || *v.text.data == '[')
			continue;
		if (scalar_parse_decimal(v.text, &d))
			r = add_number(t, d);
		else
			t->sum.skipped++;
	}
	if (r != 0)
		return r;
	return t->is_grouped
		       ? member_visit(&v, t->by, &t->room, add_to_group, t)
		       : add_to_group(t, t->groups->key);
}

static int write_totals(struct totalling *t, struct answer *a)
{
	struct search_text *texts =
		scope_reserve(t->scope, &a->texts, t->n * sizeof(*texts));
	size_t max = t->scope->query->reply_max;

	if (texts == NULL)
		return KV_ENOMEM;
	for (size_t i = 0; i < t->n; i++) {
		const struct group_total *g = &t->groups[i];
		size_t before = a->snippets.len;
		int r = write_sum(t, &g->sum, &a->snippets);

		if (r != 0)
			return r;
		if (max != 0 && a->snippets.len > max)
			return search_refuse_reply(max);
		texts[i] = (struct search_text){
			.value.len = a->snippets.len - before,
			.group = g->hit->text->group,
			.summed = g->sum.summed,
			.skipped = g->sum.skipped,
		};
		g->hit->text = &texts[i];
	}
	for (size_t i = 0, at = 0; i < t->n; at += texts[i++].value.len)
		texts[i].value.data = a->snippets.data + at;
	return 0;
}

int total_selected(const struct scope *s, uint64_t by, const struct slice *keys,
		   struct answer *a)
{
	struct totalling t = {.scope = s,
			      .by = by,
			      .is_grouped = keys != NULL,
			      .n = a->result.nhits};
	struct buf groups = {0};
	struct where_word path;
	int r = where_parse_path(s->query->sum, &path);

	assert(t.n == 1 || (t.n > 1 && t.is_grouped));
	if (r == 0)
		r = member_resolve(s, path, &t.path);
	if (r != 0)
		return r;
	t.groups = scope_reserve(s, &groups, t.n * sizeof(*t.groups));
	if (t.groups == NULL)
		return KV_ENOMEM;
	for (size_t i = 0; i < t.n; i++)
		t.groups[i] = (struct group_total){
			.key = keys != NULL ? keys[i] : slice_str(""),
			.hit = &a->result.hits[i],
			.last = HIT_NONE,
		};
	qsort(t.groups, t.n, sizeof(*t.groups), by_key);
	if (s->scan != NULL)
		r = select_scan(s, &t.part, add_doc, &t);
	for (; t.part < s->nparts && r == 0; t.part++)
		r = doc_set_visit(&s->selected[t.part], add_doc, &t);
	if (r == 0)
		r = write_totals(&t, a);
	buf_release(&groups);
	buf_release(&t.limbs);
	buf_release(&t.room);
	return r;
}
