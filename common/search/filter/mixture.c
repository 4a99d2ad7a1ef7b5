/*
 * mixture.c - see mixture.h.
 */
#include "search/filter/mixture.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/param.h>

/* Versions are recognised up to 63.10. */
#define MAJORS 64u

static struct slice text_of(const struct mixture_example *e)
{
	return slice_of(e->text, e->len);
}

static struct slice unquoted(struct slice json)
{
	return *json.data == '"' ? slice_of(json.data + 1, json.len - 2) : json;
}

static void compare_shapes(struct value_mixture *c, int type, struct slice json)
{
	json = unquoted(json);
	if (c->first == 0) {
		c->first = type;
		c->is_unaligned = !notation_is_aligned(json, json);
	}
	c->is_unaligned |=
		type == SCALAR_STRING ||
		!notation_has_shape_of(
			json, unquoted(text_of(&c->examples[c->first])));
}

/* The bit of X, if the text is X.MINOR with so many digits in MINOR; else 0. */
static uint64_t major_bit(struct slice text, size_t minor_len)
{
	unsigned major = 0;
	size_t len = text.len - minor_len - 1;

	if (text.len < minor_len + 2 || len > 2 || text.data[len] != '.')
		return 0;
	for (size_t i = 0; i < len; i++) {
		if (!isdigit((unsigned char)text.data[i]))
			return 0;
		major = (10 * major) + (unsigned)(text.data[i] - '0');
	}
	return major < MAJORS ? UINT64_C(1) << major : 0;
}

static uint64_t tenth_bit(struct slice json)
{
	return json.len > 3 && memcmp(json.data + json.len - 3, "10\"", 3) == 0
		       ? major_bit(unquoted(json), 2)
		       : 0;
}

static uint64_t earlier_bit(struct slice json)
{
	struct slice text = unquoted(json);

	return text.len != 0 && text.data[text.len - 1] != '0'
		       ? major_bit(text, 1)
		       : 0;
}

/* Like "12.00" or 7.05, which are no versions. */
static bool is_amount(struct slice json)
{
	struct slice text = unquoted(json);

	return text.len > 3 && memcmp(text.data + text.len - 3, ".0", 2) == 0;
}

static bool has_versions(const struct value_mixture *c)
{
	return (c->tenths & c->earlier) != 0 && !c->has_amount;
}

bool mixture_knows(const struct value_mixture *c, struct slice key,
		   struct slice json)
{
	if (!scalar_is_number(key))
		return c->counts[(unsigned char)*key.data] != 0;
	return c->counts[SCALAR_ZERO] != 0 &&
	       (tenth_bit(json) & ~c->tenths) == 0 &&
	       (earlier_bit(json) & ~c->earlier) == 0 &&
	       (c->has_amount || !is_amount(json));
}

void mixture_add(struct value_mixture *c, struct slice key, struct slice json,
		 uint64_t hit)
{
	int type = scalar_is_number(key) ? SCALAR_ZERO : *key.data;
	struct mixture_example *e = &c->examples[type];

	if (type == SCALAR_BLANK && key.len == 1)
		type = SCALAR_NULL;
	else if (c->counts[type] == 0) {
		e->len = MIN(json.len, sizeof(e->text));
		e->hit = hit;
		memcpy(e->text, json.data, e->len);
	}
	c->counts[type]++;
	if (type == SCALAR_ZERO) {
		c->tenths |= tenth_bit(json);
		c->earlier |= earlier_bit(json);
		c->has_amount |= is_amount(json);
	}
	c->has_code |= type == SCALAR_ZERO && json.len > 3 &&
		       json.data[1] == '0' && *json.data == '"' &&
		       json.data[2] != '.';
	if (type >= SCALAR_ZERO && type != SCALAR_BLANK && !c->is_unaligned)
		compare_shapes(c, type, json);
}

void mixture_join(struct value_mixture *c, const struct value_mixture *later)
{
	for (int type = 0; type < SCALAR_END; type++) {
		if (c->counts[type] == 0)
			c->examples[type] = later->examples[type];
		c->counts[type] += later->counts[type];
	}
	if (later->first != 0 && !c->is_unaligned)
		compare_shapes(c, later->first,
			       text_of(&later->examples[later->first]));
	c->has_code |= later->has_code;
	c->has_amount |= later->has_amount;
	c->tenths |= later->tenths;
	c->earlier |= later->earlier;
	c->is_unaligned |= later->is_unaligned;
}

static bool has_span(const struct scope *s, uint64_t path, struct slice from,
		     struct slice to)
{
	struct value_range range;

	for (unsigned i = 0; i < s->nparts; i++) {
		values_open(&range, s->parts[i], path, from, to);
		if (values_remain(&range))
			return true;
	}
	return false;
}

static bool has_terms(const struct scope *s, uint64_t path, char first,
		      char last)
{
	/* The key of the empty string is SCALAR_BLANK alone. */
	const char from[] = {first, '\0'}, to = (char)(last + 1);

	return has_span(s, path, slice_of(from, first == SCALAR_BLANK ? 2 : 1),
			slice_of(&to, 1));
}

static bool may_have_tenths(const struct scope *s, uint64_t path)
{
	struct buf key = {0};
	bool found = false;

	for (unsigned major = 0; major < MAJORS && !found; major++) {
		char text[sizeof("63.10")];

		(void)snprintf(text, sizeof(text), "%u.10", major);
		buf_clear(&key);
		scalar_of_string(&key, slice_str(text), false);
		buf_append_char(&key, '\0');
		found = buf_failed(&key) ||
			has_span(s, path, slice_of(key.data, key.len - 1),
				 buf_slice(&key));
	}
	buf_release(&key);
	return found;
}

bool mixture_is_plain(const struct value_mixture *c)
{
	bool numbers = c->counts[SCALAR_ZERO] != 0;
	bool times = c->counts[SCALAR_TIME] != 0;

	if (c->counts[SCALAR_FIGURE] != 0 || has_versions(c))
		return false;
	if (c->counts[SCALAR_STRING] != 0)
		return !numbers && !times && c->counts[SCALAR_BLANK] == 0;
	return !numbers || !times;
}

bool mixture_is_pure(const struct scope *s, uint64_t path)
{
	struct value_mixture c = {0};

	c.counts[SCALAR_ZERO] =
		has_terms(s, path, SCALAR_NEGATIVE, SCALAR_POSITIVE);
	for (int type = SCALAR_TIME; type < SCALAR_END; type++)
		c.counts[type] = has_terms(s, path, (char)type, (char)type);
	return mixture_is_plain(&c) &&
	       (c.counts[SCALAR_ZERO] == 0 || !may_have_tenths(s, path));
}

int mixture_judge(const struct value_mixture *c, const struct scope *s,
		  struct where_word name, enum mixture_use use)
{
	uint64_t numbers = c->counts[SCALAR_ZERO];
	uint64_t times = c->counts[SCALAR_TIME];
	uint64_t figures = c->counts[SCALAR_FIGURE];
	uint64_t words = c->counts[SCALAR_STRING];
	int odd = numbers < times ? SCALAR_ZERO : SCALAR_TIME;
	char shown[3][KEY_TEXT_MAX];

	if (has_versions(c) && numbers > words)
		return err_set(
			KV_EDATA,
			"cannot order '%s': it has numbers with and without "
			"trailing zeros, like versions; pipe versions into "
			"'sort -V', or import amounts with --type",
			key_text(name.text, shown[0]));
	if (figures + words == 0 && (numbers == 0 || times == 0))
		return 0;
	/* Among names, 1984 and None are names, and so is 4711 among codes. */
	if (words > numbers + times + figures || (words != 0 && c->has_code))
		return numbers + times + figures + c->counts[SCALAR_BLANK] != 0
			       ? MIXTURE_AS_TEXT
			       : 0;
	if (!c->is_unaligned)
		return numbers + times != 0 ? MIXTURE_AS_TEXT : 0;
	if (figures + words != 0)
		odd = words != 0 ? SCALAR_STRING : SCALAR_FIGURE;
	key_text(name.text, shown[0]);
	key_text(hit_key(s, c->examples[odd].hit), shown[1]);
	key_text(text_of(&c->examples[odd]), shown[2]);
	if (use == MIXTURE_OF_EXTREMES)
		return err_set(KV_EDATA,
			       "cannot compare the values of '%s': '%s' has %s "
			       "there, which has no certain place in the "
			       "order; " MEMBER_REMEDY,
			       shown[0], shown[1], shown[2]);
	return err_set(KV_EDATA,
		       "cannot sort by '%s': '%s' has %s there, which has no "
		       "certain place in the order; " MEMBER_REMEDY
		       ", or sort by 'text(%s)'",
		       shown[0], shown[1], shown[2], shown[0]);
}
