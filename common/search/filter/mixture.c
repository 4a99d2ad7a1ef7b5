/*
 * mixture.c - see mixture.h.
 */
#include "search/filter/mixture.h"

#include "search/text/figure.h"

#include <stdcountof.h>
#include <sys/param.h>

static struct slice text_of(const struct mixture_example *e)
{
	return slice_of(e->text, e->len);
}

static struct mixture_example example_of(struct slice json, uint64_t hit)
{
	struct mixture_example e = {.len = MIN(json.len, sizeof(e.text)),
				    .hit = hit};

	memcpy(e.text, json.data, e.len);
	return e;
}

static struct slice unquoted(struct slice json)
{
	return *json.data == '"' ? slice_of(json.data + 1, json.len - 2) : json;
}

/* Whatever the counts and shapes of the values are. */
static bool are_mixed(fact_set traits)
{
	return rule_find(USE_SORT, traits | SEVERAL_SHAPES)->treatment !=
	       TREAT_AS_KEYS;
}

static void compare_shapes(struct value_mixture *m, struct slice json)
{
	if (m->first.len == 0)
		m->first = example_of(json, 0);
	if (!notation_has_shape_of(unquoted(json),
				   unquoted(text_of(&m->first))))
		m->several |= SEVERAL_SHAPES;
}

static void compare_units(struct value_mixture *m, uint64_t unit)
{
	if (m->counts[MIXTURE_FIGURE] == 0)
		m->unit = unit;
	if (unit != m->unit)
		m->several |= SEVERAL_UNITS;
}

/* MIXTURE_KINDS for a value that has its place in any order. */
static enum mixture_kind kind_of(fact_set traits)
{
	if (traits & SHOWS_WORD)
		return traits & SHOWS_DIGITS ? MIXTURE_WORD_WITH_DIGITS
					     : MIXTURE_WORD;
	return traits & SHOWS_NUMBER   ? MIXTURE_NUMBER
	       : traits & SHOWS_TIME   ? MIXTURE_TIME
	       : traits & SHOWS_FIGURE ? MIXTURE_FIGURE
				       : MIXTURE_KINDS;
}

void mixture_add(struct value_mixture *m, struct slice key, struct slice json,
		 uint64_t hit)
{
	const struct value_traits t = traits_of(key, json);
	const enum mixture_kind kind = kind_of(t.bits);

	if (!value_profile_knows(&m->profile, t)) {
		value_profile_add(&m->profile, t);
		m->is_mixed = are_mixed(value_profile_facts(&m->profile));
	}
	if (kind == MIXTURE_KINDS)
		return;
	if (kind == MIXTURE_FIGURE && (m->several & SEVERAL_UNITS) == 0)
		compare_units(m, figure_read(slice_from(key, 1)).unit);
	if (kind >= MIXTURE_WORD)
		m->several |= SEVERAL_SHAPES;
	else if ((m->several & SEVERAL_SHAPES) == 0)
		compare_shapes(m, json);
	if (m->counts[kind]++ == 0)
		m->examples[kind] = example_of(json, hit);
}

/* A column's traits lack the digits that tell versions from amounts. */
bool mixture_add_column(struct value_mixture *m, fact_set traits)
{
	if ((traits & (SHOWS_TENTHS | SHOWS_TENS)) != 0 || are_mixed(traits))
		return false;
	m->profile.traits |= traits;
	m->is_mixed = are_mixed(value_profile_facts(&m->profile));
	m->is_partial = true;
	return true;
}

void mixture_join(struct value_mixture *m, const struct value_mixture *later)
{
	value_profile_join(&m->profile, &later->profile);
	m->is_mixed = are_mixed(value_profile_facts(&m->profile));
	m->several |= later->several;
	m->is_partial |= later->is_partial;
	if (later->first.len != 0)
		compare_shapes(m, text_of(&later->first));
	if (later->counts[MIXTURE_FIGURE] != 0)
		compare_units(m, later->unit);
	for (size_t kind = 0; kind < MIXTURE_KINDS; kind++) {
		if (m->counts[kind] == 0)
			m->examples[kind] = later->examples[kind];
		m->counts[kind] += later->counts[kind];
	}
}

bool mixture_is_pure(const struct scope *s, uint64_t path)
{
	const struct key_span span = member_traits_span();
	struct value_profile profile = {};
	struct value_range range;

	for (unsigned i = 0; i < s->nparts; i++)
		for (values_open(&range, s->parts[i], path, span.from, span.to);
		     values_remain(&range); terms_next(&range.cursor)) {
			struct value_traits t =
				traits_of_key(values_key(&range.cursor));

			t.minor &= ~MINOR_AMOUNT; /* it may not be a match */
			value_profile_add(&profile, t);
		}
	return !are_mixed(value_profile_facts(&profile));
}

static fact_set facts_of(const struct value_mixture *m)
{
	const uint64_t *n = m->counts;
	const struct slice first = m->first.len != 0
					   ? unquoted(text_of(&m->first))
					   : slice_str("");
	const bool has_mostly_words =
		n[MIXTURE_WORD] + n[MIXTURE_WORD_WITH_DIGITS] >
		n[MIXTURE_NUMBER] + n[MIXTURE_TIME] + n[MIXTURE_FIGURE];

	return value_profile_facts(&m->profile) | m->several |
	       (has_mostly_words ? MOSTLY_WORDS : 0) |
	       (notation_is_aligned(first, first) ? 0 : SEVERAL_SHAPES);
}

static const struct mixture_example *find_culprit(const struct value_mixture *m)
{
	static const enum mixture_kind suspects[] = {
		MIXTURE_WORD_WITH_DIGITS, MIXTURE_FIGURE, MIXTURE_WORD};

	for (size_t i = 0; i < countof(suspects); i++)
		if (m->counts[suspects[i]] != 0)
			return &m->examples[suspects[i]];
	return &m->examples[m->counts[MIXTURE_NUMBER] < m->counts[MIXTURE_TIME]
				    ? MIXTURE_NUMBER
				    : MIXTURE_TIME];
}

int mixture_judge(const struct value_mixture *m, const struct scope *s,
		  struct where_word name, enum value_use use,
		  enum treatment *order)
{
	const struct value_rule *rule = rule_find(use, facts_of(m));
	const struct mixture_example *culprit = find_culprit(m);
	char shown[3][KEY_TEXT_MAX];

	if (m->is_partial && m->is_mixed)
		return KV_EUNAVAILABLE;
	if (rule->treatment != TREAT_AS_MISTAKE) {
		*order = rule->treatment;
		return 0;
	}
	key_text(name.text, shown[0]);
	if (rule->why != nullptr)
		return err_set(KV_EDATA, "cannot order '%s': %s", shown[0],
			       rule->why);
	if (use == USE_EXTREME && m->counts[MIXTURE_WORD] != 0)
		culprit = &m->examples[MIXTURE_WORD];
	key_text(hit_key(s, culprit->hit), shown[1]);
	key_text(text_of(culprit), shown[2]);
	if (use == USE_EXTREME)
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

void mixture_append_key(struct buf *key, enum treatment order,
			struct slice json)
{
	const size_t at = key->len;
	char text[FIGURE_MAX];
	size_t len;

	if (order == TREAT_AS_TEXT && *json.data == '"' && json.len > 2)
		scalar_of_text(key, unquoted(json), true);
	else
		scalar_of_json(key, json);
	if (order != TREAT_AS_FIGURES || buf_failed(key) ||
	    key->data[at] != SCALAR_FIGURE)
		return;
	len = MIN(key->len - at - 1, sizeof(text));
	memcpy(text, key->data + at + 1, len);
	key->len = at;
	figure_append_key(key, slice_of(text, len));
}
