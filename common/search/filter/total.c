/*
 * total.c - see total.h.
 *
 * Each document is summed, and then added to each of its groups. A sum is a
 * fixed-point number in signed decimal limbs, as wide as its terms require.
 * Carries wait until it is written: a limb has space for 9e12 additions.
 */
#include "search/filter/total.h"

#include "search/filter/member.h"
#include "search/text/rules.h"

#include <assert.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <sys/param.h>

#define LIMB_DIGITS 6
#define LIMB_BASE 1000000
/* Digits on either side of the point; enough for any double, written in full.
 */
#define PLACES_MAX 1200
/* Limbs that the carry out of an int64_t can fill. */
#define CARRY_LIMBS 3
#define AVERAGE_DIGITS 15u
/* Zeros that give any quotient so many digits, and one to round by. */
#define QUOTIENT_PLACES 36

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
	const char *at = d.first;
	char shown[KEY_TEXT_MAX];
	int r = 0;

	t->sum.summed++;
	while (r == 0 && at != NULL && at <= d.last) {
		int i = (int)((place - 1) / LIMB_DIGITS);
		int64_t least = (int64_t)i * LIMB_DIGITS, value = 0;

		if (place <= 0 || d.exponent > PLACES_MAX)
			return err_set(
				KV_ETOOBIG,
				"cannot sum '%s': a number has more than "
				"%d digits before or after the point",
				key_text(hit_key(t->scope, t->hit), shown),
				PLACES_MAX);
		for (; place > least && at <= d.last; place--) {
			at += *at == '.';
			value = (10 * value) + (*at++ - '0');
		}
		value *= units[place - least];
		r = add_limb(t, &t->sum, i, d.negative ? -value : value);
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

/* Divides the digits, of which the first is 0 and `whole` precede the point.
 * Only places after the point are rounded, half away from zero. */
static void divide(char *digits, size_t n, size_t whole, uint64_t by)
{
	size_t first = n, kept;
	uint64_t rest = 0;
	bool rises;

	for (size_t i = 0; i < n; i++) {
		rest = 10 * rest + (uint64_t)(digits[i] - '0');
		digits[i] = (char)('0' + rest / by);
		rest %= by;
		if (first == n && digits[i] != '0')
			first = i;
	}
	kept = MIN(MAX(first + AVERAGE_DIGITS, whole), n - 1);
	rises = digits[kept] >= '5';
	for (size_t i = kept; i < n; i++)
		digits[i] = '0';
	while (rises) {
		assert(kept != 0);
		rises = digits[--kept] == '9';
		digits[kept] = (char)(rises ? '0' : digits[kept] + 1);
	}
}

/* In the form that the value of a group has. */
static int write_sum(struct totalling *t, const struct exact_sum *sum,
		     bool averages, struct buf *out)
{
	int exponent = sum->from * LIMB_DIGITS - PLACES_MAX;
	size_t begin;
	int digits[2 * PLACES_MAX / LIMB_DIGITS + CARRY_LIMBS];
	struct buf key = {0};
	bool ok;

	t->room.len = 0;
	if (!carry(t, sum, 1, digits) && carry(t, sum, -1, digits))
		buf_append_char(&t->room, '-');
	begin = t->room.len;
	buf_append_char(&t->room, '0');
	for (int i = sum->to + CARRY_LIMBS - 1; i >= sum->from; i--)
		buf_printf(&t->room, "%0*d", LIMB_DIGITS, digits[i]);
	if (averages) {
		int whole = (int)(t->room.len - begin) + exponent;

		buf_printf(&t->room, "%0*d", QUOTIENT_PLACES, 0);
		exponent -= QUOTIENT_PLACES;
		if (!buf_failed(&t->room))
			divide(t->room.data + begin, t->room.len - begin,
			       (size_t)MAX(whole, 0), sum->summed);
	}
	buf_printf(&t->room, "e%d", exponent);
	if (scope_reserve(t->scope, out, t->room.len) == NULL)
		return KV_ENOMEM;
	ok = !buf_failed(&t->room) &&
	     scalar_of_number(&key, buf_slice(&t->room)) && !buf_failed(&key) &&
	     scalar_write(out, buf_slice(&key)) && !buf_failed(out);
	buf_release(&key);
	return ok ? 0 : no_memory();
}

/* ---- documents ---- */

static int refuse(const struct totalling *t, struct slice json)
{
	char shown[3][KEY_TEXT_MAX];

	return err_set(KV_EDATA,
		       "cannot sum '%s': '%s' has %s there, which is not a "
		       "number; " MEMBER_REMEDY,
		       key_text(t->name, shown[0]),
		       key_text(hit_key(t->scope, t->hit), shown[1]),
		       *json.data == '{' ? "an object"
					 : key_text(json, shown[2]));
}

static int add_value(struct totalling *t, struct slice json)
{
	struct decimal d;

	if (*json.data != '"' && scalar_parse_decimal(json, &d))
		return add_number(t, d);
	if (*json.data == '{')
		return refuse(t, json);
	t->room.len = 0;
	scalar_of_json(&t->room, json);
	if (buf_failed(&t->room))
		return no_memory();
	if (!scalar_is_number(buf_slice(&t->room))) {
		if (rule_find(USE_SUM, traits_kind(buf_slice(&t->room)))
			    ->treatment == TREAT_AS_MISTAKE)
			return refuse(t, json);
		t->sum.skipped++;
		return 0;
	}
	t->room.len = 0;
	scalar_of_text(&t->room, slice_of(json.data + 1, json.len - 2), true);
	if (buf_failed(&t->room))
		return no_memory();
	(void)scalar_parse_decimal(slice_from(buf_slice(&t->room), 1), &d);
	return add_number(t, d);
}

static void clear_current(struct totalling *t)
{
	t->sum.summed = t->sum.skipped = 0;
	for (int i = t->sum.from; i < t->sum.to; i++)
		*limb(t, &t->sum, i) = 0;
}

int total_read(struct totalling *t, uint64_t hit, struct json_values *v)
{
	int r = 0;

	t->hit = hit;
	clear_current(t);
	for (json_values_rewind(v); r == 0 && json_values_find(v, t->path);) {
		t->has_member = true;
		if (*v->text.data != '[')
			r = add_value(t, v->text);
	}
	return r;
}

/* NULL: out of memory. */
static struct exact_sum *sum_of(struct totalling *t, size_t group)
{
	while (t->sums.len <= group * sizeof(t->sum)) {
		if (scope_reserve(t->scope, &t->sums, sizeof(t->sum)) == NULL)
			return NULL;
		buf_append(&t->sums, &(struct exact_sum){0}, sizeof(t->sum));
	}
	return (struct exact_sum *)(void *)t->sums.data + group;
}

int total_add(struct totalling *t, size_t group)
{
	struct exact_sum *sum = sum_of(t, group);
	int r = 0;

	if (sum == NULL)
		return KV_ENOMEM;
	sum->summed += t->sum.summed;
	sum->skipped += t->sum.skipped;
	for (int i = t->sum.from; i < t->sum.to && r == 0; i++)
		if (*limb(t, &t->sum, i) != 0)
			r = add_limb(t, sum, i, *limb(t, &t->sum, i));
	return r;
}

int total_take(struct totalling *t, struct totalling *from, size_t group)
{
	const struct exact_sum *sum = sum_of(from, group);
	int r = 0;

	if (sum == NULL)
		return KV_ENOMEM;
	clear_current(t);
	t->sum.summed = sum->summed;
	t->sum.skipped = sum->skipped;
	for (int i = sum->from; i < sum->to && r == 0; i++)
		r = add_limb(t, &t->sum, i, *limb(from, sum, i));
	return r;
}

/* ---- cached rows ---- */

/* Most numbers fit in an int64_t, as millionths. Those are the three limbs from
 * this one on. */
constexpr int FIRST_LIMB = (PLACES_MAX / LIMB_DIGITS) - 1;
constexpr int64_t NO_AMOUNT = INT64_MIN;      /* it adds nothing */
constexpr int64_t ODD_AMOUNT = INT64_MIN + 1; /* only total_add() can add it */

struct subtotal {
	int64_t amount;
	uint64_t summed;
};

static int64_t amount_of_current(const struct totalling *t)
{
	int64_t amount = 0;

	if (t->sum.skipped != 0 || t->sum.summed == 0)
		return t->sum.skipped != 0 ? ODD_AMOUNT : NO_AMOUNT;
	for (int i = t->sum.from; i < t->sum.to; i++) {
		static const int64_t units[] = {1, LIMB_BASE,
						(int64_t)LIMB_BASE * LIMB_BASE};
		const int64_t value = *limb(t, &t->sum, i);

		if (i >= FIRST_LIMB && i < FIRST_LIMB + 3)
			amount += value * units[i - FIRST_LIMB];
		else if (value != 0)
			return ODD_AMOUNT;
	}
	return amount;
}

static int read_code(struct totalling *t, const struct column_rows *rows,
		     const struct column *c, uint32_t code)
{
	rows_open_token(rows, c, code);
	return total_read(t, t->scope->scan->hit, t->scope->json);
}

/* Sets the amount of each code that a row has. */
static int read_amounts(struct totalling *t, const struct column_rows *rows,
			const struct column *c, int64_t *amounts)
{
	uint32_t *counts = rows_count_codes(rows, c);
	int r = counts != NULL ? 0 : KV_ENOMEM;

	for (uint32_t code = CODE_NO_OBJECT; r == 0 && code < c->ncodes; code++)
		if (counts[code] != 0) {
			r = read_code(t, rows, c, code);
			amounts[code] = amount_of_current(t);
		}
	free(counts);
	return r;
}

static int add_subtotal(struct totalling *t, size_t group, struct subtotal sub)
{
	struct exact_sum *sum = sum_of(t, group);
	int r = 0;

	if (sum == NULL)
		return KV_ENOMEM;
	sum->summed += sub.summed;
	for (int i = FIRST_LIMB; r == 0 && sub.amount != 0; i++) {
		r = add_limb(t, sum, i, sub.amount % LIMB_BASE);
		sub.amount /= LIMB_BASE;
	}
	return r;
}

int total_add_rows(struct totalling *t, const struct column_rows *rows,
		   struct row_groups groups)
{
	const struct column c = *column_find(rows->file, t->path);
	int64_t *amounts = rows_calloc(rows, c.ncodes, sizeof(*amounts));
	struct subtotal *subs = rows_calloc(rows, groups.n, sizeof(*subs));
	int r = amounts != NULL && subs != NULL
			? read_amounts(t, rows, &c, amounts)
			: KV_ENOMEM;

	for (size_t i = 0; r == 0 && i < rows->n; i++) {
		const uint32_t code = column_code(&c, rows->list[i]);
		const uint32_t group = groups.list[i];
		int64_t sum;

		if (group == GROUP_NONE || amounts[code] == NO_AMOUNT)
			continue;
		if (amounts[code] != ODD_AMOUNT &&
		    !ckd_add(&sum, subs[group].amount, amounts[code]))
			subs[group] =
				(struct subtotal){sum, subs[group].summed + 1};
		else if ((r = read_code(t, rows, &c, code)) == 0)
			r = total_add(t, group);
	}
	for (size_t group = 0; r == 0 && group < groups.n; group++)
		if (subs[group].summed != 0)
			r = add_subtotal(t, group, subs[group]);
	free(amounts);
	free(subs);
	return r;
}

int total_write(struct totalling *t, size_t group, bool averages,
		struct buf *out, struct exact_sum *counts)
{
	const struct exact_sum *sum = sum_of(t, group);

	if (sum == NULL)
		return KV_ENOMEM;
	*counts = *sum;
	return averages && sum->summed == 0 ? 0
					    : write_sum(t, sum, averages, out);
}

void total_release(struct totalling *t)
{
	buf_release(&t->sums);
	buf_release(&t->limbs);
	buf_release(&t->room);
}
