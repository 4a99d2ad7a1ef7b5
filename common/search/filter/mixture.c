/*
 * mixture.c - see mixture.h.
 */
#include "search/filter/mixture.h"

#include <sys/param.h>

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
	c->is_unaligned |= later->is_unaligned;
}

static bool has_terms(const struct scope *s, uint64_t path, char first,
		      char last)
{
	/* The key of the empty string is SCALAR_BLANK alone. */
	const char from[] = {first, '\0'}, to = (char)(last + 1);
	struct value_range range;

	for (unsigned i = 0; i < s->nparts; i++) {
		values_open(&range, s->parts[i], path,
			    slice_of(from, first == SCALAR_BLANK ? 2 : 1),
			    slice_of(&to, 1));
		if (values_remain(&range))
			return true;
	}
	return false;
}

bool mixture_is_plain(const struct value_mixture *c)
{
	bool numbers = c->counts[SCALAR_ZERO] != 0;
	bool times = c->counts[SCALAR_TIME] != 0;

	if (c->counts[SCALAR_FIGURE] != 0)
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
	return mixture_is_plain(&c);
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
