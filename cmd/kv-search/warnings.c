/*
 * warnings.c - see warnings.h.
 *
 * The evidence comes from further searches, called probes, so it respects the
 * user's rights and needs nothing of a server but filters. What the answer has
 * already proved is not probed. A probe for the wrong type is a range of the
 * index that is empty if the query is sound. A probe that fails proves nothing,
 * and its warning is left out: the answer itself was complete.
 */
#include "warnings.h"

#include "cli/progress.h"
#include "members.h"
#include "proto/json/json.h"
#include "search/text/json_values.h"
#include "search/text/scalar.h"
#include "txn/query.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>

#define SAMPLE_VALUES 8u
#define LOCAL_SAMPLE_VALUES 1000u
/* So many matches can be grouped in a few milliseconds. */
#define FEW_MATCHES 20000u
/* So many keys take that long to compare with a prefix. */
#define MANY_MATCHES 250000u

/* The member under examination. */
struct suspect {
	struct answered_search *a;
	const char *option;
	struct slice written;
	struct buf name;
	struct buf path; /* the name, quoted */
	char shown[KEY_TEXT_MAX];
	struct kv_search options;	 /* of probes */
	struct client_search everything; /* under the prefix */
	struct client_search matches;
	bool failed; /* a probe did */
	char advice[4 * KEY_TEXT_MAX];
};

static void suspect_init(struct suspect *s, struct answered_search *a,
			 const char *option, struct where_word path)
{
	const struct client_search *w = a->what;

	*s = (struct suspect){
		.a = a,
		.option = option,
		.written = path.text,
		.options = {.prefix = w->options->prefix,
			    .prefix_len = w->options->prefix_len,
			    .any = w->options->any,
			    .fuzzy = w->options->fuzzy},
		.everything = {.options = &s->options},
		.matches = {.options = &s->options,
			    .text = w->similar ? slice_str("") : w->text,
			    .field = w->field,
			    .where = w->where,
			    .nwhere = w->nwhere,
			    .alternatives = w->alternatives},
	};
	members_name(&s->name, path);
	key_text(buf_slice(&s->name), s->shown);
	/* A name with a NUL, which stands for key order, is not examined. */
	s->failed = buf_failed(&s->name) || !json_is_text(buf_slice(&s->name));
	if (!s->failed)
		json_write_string(&s->path, buf_slice(&s->name));
}

static void suspect_release(struct suspect *s)
{
	buf_release(&s->name);
	buf_release(&s->path);
}

__attribute__((format(printf, 2, 3))) static void report(
	const struct suspect *s, const char *format, ...)
{
	char text[4096];
	va_list args;

	if (s->failed)
		return;
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	fprintf(stderr, "kv-search: %s: %s\n", s->option, text);
	s->a->nwarnings++;
}

/* ---- probes ---- */

/* Returns the number of matches. `fn` gets a sample of them, with values. */
static uint64_t probe(struct suspect *s, struct client_search what,
		      kv_hit_fn *fn, void *arg)
{
	struct kv_search options = *what.options;
	uint64_t total = 0;

	options.values = fn != NULL;
	if (options.limit == 0)
		options.limit = fn != NULL ? SAMPLE_VALUES : SAMPLE_GROUPS;
	what.options = &options;
	s->failed = s->failed || buf_failed(&s->path) ||
		    client_search(s->a->db, &what, fn, arg, &total) != 0;
	progress_erase(s->a->progress);
	return total;
}

/* The same with one more condition: the path, and then `test`. */
static uint64_t probe_member(struct suspect *s, struct client_search what,
			     const char *test, kv_hit_fn *fn, void *arg)
{
	const char *where[SEARCH_WHERE_MAX + 1];
	struct buf condition = {0};
	uint64_t total;

	buf_append_slice(&condition, buf_slice(&s->path));
	buf_append(&condition, test, strlen(test) + 1);
	s->failed |= buf_failed(&condition);
	for (size_t i = 0; i < what.nwhere; i++)
		where[i] = what.where[i];
	where[what.nwhere++] = condition.data;
	what.where = where;
	total = probe(s, what, fn, arg);
	buf_release(&condition);
	return total;
}

#define HAS_TEXT ">\"\"" /* an empty string is an empty cell */

static bool any_has(struct suspect *s, struct client_search among,
		    const char *test)
{
	return probe_member(s, among, test, NULL, NULL) != 0;
}

static bool any_has_number(struct suspect *s, struct client_search among)
{
	return any_has(s, among, "<0") || any_has(s, among, ">=0");
}

/* ---- what a sample has at the path ---- */

static struct member_sample sample_of(const struct suspect *s)
{
	return (struct member_sample){
		.path = path_extend(PATH_ROOT, buf_slice(&s->name), false)};
}

/* Samples the values that come first in a sort by the member. */
static uint64_t sample_end(struct suspect *s, struct client_search among,
			   bool descending, struct member_sample *m)
{
	struct buf order = {0};
	uint64_t total;

	buf_append(&order, "-", descending);
	buf_append_slice(&order, buf_slice(&s->path));
	s->failed |= buf_failed(&order);
	among.sort = buf_slice(&order);
	total = probe(s, among, sample_hit, m);
	buf_release(&order);
	return total;
}

/* Both ends can have one width, as in 1, 10, 9. Grouping is cheap if there are
 * few values, or short numerals and so few distinct ones. */
static void sample_groups(struct suspect *s, uint64_t values,
			  struct member_sample *m)
{
	struct client_search groups = s->matches;

	if (values > FEW_MATCHES &&
	    (m->is_misordered || m->numerals == 0 || strlen(m->shape) > 3))
		return;
	groups.count_by = buf_slice(&s->path);
	groups.on_group = sample_group;
	probe(s, groups, NULL, m);
}

/* The import is suggested only if it converts all of the sample. */
static const char *advice(struct suspect *s, const struct member_sample *m)
{
	const char *type = sample_type(m);
	char quote = strchr(s->shown, '\'') != NULL ? '"' : '\'';

	if (m->numerals != 0 && m->iso_dates == m->numerals)
		return "write dates like 2026-01-01";
	if (type == NULL)
		return "store numbers in one unit, or text of one width like "
		       "08:30 and 2026-01";
	snprintf(s->advice, sizeof(s->advice),
		 "%simport CSV with kv-set --numbers --type %c%s=%s%c%s",
		 *type != 'n' ? "use YYYY-MM-DD; " : "", quote, s->shown, type,
		 quote,
		 *type == 'd' && m->dates[0] == m->dates[1] ? " or =mdy" : "");
	return s->advice;
}

/* The rule for sorts and ranges of text. */
static void check_order(struct suspect *s, const struct member_sample *m)
{
	const char *type = sample_type(m);

	if (!sample_has_numerals(m) || !m->is_misordered)
		return;
	if (type != NULL && *type != 'n')
		report(s,
		       "'%s' holds dates such as \"%s\", which sort as text; "
		       "%s",
		       s->shown, m->numeral, advice(s, m));
	else
		report(s,
		       "'%s' holds numbers as text, such as \"%s\", which do "
		       "not sort by size; %s",
		       s->shown, m->numeral, advice(s, m));
}

static void report_no_date(const struct suspect *s, const char *text)
{
	report(s,
	       "'%s' holds dates, but \"%s\" is not a date; exclude such "
	       "values with --where '%.*s>=0000-01' --where "
	       "'%.*s<=9999-12-31'",
	       s->shown, text, (int)s->path.len, s->path.data, (int)s->path.len,
	       s->path.data);
}

/* ---- unknown members ---- */

/* Names are indexed as words, so a word search finds the values that may have
 * this one, or with `fuzzy` a similar one. Returns how many there are. */
static uint64_t sample_names(struct suspect *s, bool fuzzy,
			     struct nearest_member *n)
{
	struct kv_search options = s->options;
	struct buf words = {0};
	uint64_t total;

	options.any = options.fuzzy = fuzzy;
	buf_append(&words, "\"", !fuzzy);
	for (size_t i = 0; i < s->name.len; i++) {
		unsigned char c = (unsigned char)s->name.data[i];

		if (!fuzzy && (c == '.' || c == '"'))
			buf_append_str(&words, "\" \"");
		else
			buf_append_char(&words,
					(char)(fuzzy && ispunct(c) ? ' ' : c));
	}
	s->failed |= buf_failed(&words);
	total = probe(s,
		      (struct client_search){.options = &options,
					     .text = buf_slice(&words)},
		      members_compare, n);
	buf_release(&words);
	return total;
}

/* Returns whether these were all values under the prefix. */
static bool sample_first(struct suspect *s, size_t limit,
			 struct nearest_member *n)
{
	struct kv_search options = s->options;
	const struct client_search first = {.options = &options,
					    .sort = buf_slice(&s->path)};

	options.limit = limit;
	return probe(s, first, members_compare, n) <= limit;
}

enum member_use {
	USE_REQUIRED,
	USE_ABSENT,    /* !PATH is sound if no value has it, unless misspelt */
	USE_UNFILTERED /* a filter as a probe would rebuild the index */
};

/* Returns whether some value under the prefix may have the member. */
static bool check_exists(struct suspect *s, enum member_use use)
{
	struct nearest_member n = {.wanted = buf_slice(&s->name)};
	/* There, a word search may have to build the whole index. */
	bool is_local = client_is_embedded(s->a->db) && use != USE_UNFILTERED;
	const char *none = s->options.prefix_len != 0
				   ? "no value under the prefix"
				   : "no value";
	char shown[KEY_TEXT_MAX];
	bool is_certain = true;

	if (use == USE_UNFILTERED)
		is_certain = sample_names(s, false, &n) <= SAMPLE_VALUES &&
			     isalnum((unsigned char)s->shown[0]);
	else
		n.found = any_has(s, s->everything, "");
	if (!n.found &&
	    (!is_local ||
	     (!sample_first(s, LOCAL_SAMPLE_VALUES, &n) && n.best.len == 0)))
		sample_names(s, true, &n);
	if (!n.found && n.best.len == 0 && use == USE_REQUIRED && !is_local)
		sample_first(s, SAMPLE_VALUES, &n);
	/* The quotes that were written may be part of a member's name. */
	if (n.found || slice_eq(buf_slice(&n.best), s->written) ||
	    (use == USE_ABSENT && n.distance > MEMBERS_TYPO))
		goto out;
	if (n.best.len != 0)
		report(s, "%s has the member '%s'; did you mean '%s'?",
		       is_certain ? none : "no sampled value", s->shown,
		       key_text(buf_slice(&n.best), shown));
	else if (use == USE_REQUIRED && n.others.len != 0)
		report(s, "%s has the member '%s'; members include %.*s", none,
		       s->shown, (int)n.others.len, n.others.data);
	else if (use == USE_REQUIRED ? n.nvalues != 0
				     : use == USE_UNFILTERED && is_certain)
		report(s, "%s has the member '%s'", none, s->shown);
out:
	buf_release(&n.best);
	buf_release(&n.others);
	return n.found;
}

/* For a member at which no match has a scalar. */
static void check_scalar(struct suspect *s)
{
	struct member_sample m = sample_of(s);

	if (!check_exists(s, USE_REQUIRED))
		return;
	sample_end(s, s->everything, false, &m);
	if (!m.has_scalar)
		report(s,
		       "'%s' holds only objects or empty arrays; name a member "
		       "inside it, as in '%s.NAME'",
		       s->shown, s->shown);
}

/* ---- conditions ---- */

static bool is_alternative(const struct client_search *what, size_t i)
{
	return i < what->nwhere && (what->alternatives >> i & 1) != 0;
}

/* Removes from s->matches each group of alternatives that tests this path, so
 * that the values remain on which it decides. `kept` holds the others. */
static void widen_matches(struct suspect *s, struct where_word path,
			  const char **kept)
{
	const struct client_search *all = s->a->what;
	struct client_search *m = &s->matches;

	m->where = kept;
	m->nwhere = m->alternatives = 0;
	for (size_t from = 0, to = 0; from < all->nwhere; from = to) {
		bool tests_path = false;
		struct where w;

		do {
			tests_path |= where_parse(slice_str(all->where[to]),
						  &w) == 0 &&
				      slice_eq(w.path.text, path.text);
		} while (is_alternative(all, ++to));
		for (size_t i = from; i < to && !tests_path; i++) {
			m->alternatives |= (uint32_t)(i != from) << m->nwhere;
			kept[m->nwhere++] = all->where[i];
		}
	}
}

/* A count under a prefix looks at each key, which a lookup that merely misses
 * should not pay for. Without the prefix, it only counts bits. */
static bool is_widespread(const struct suspect *s)
{
	struct suspect trial = *s; /* a server may index only some prefixes */
	const struct kv_search anywhere = {0};

	/* In a directory, such a probe could index all values. */
	if (client_is_embedded(s->a->db))
		return false;
	return s->options.prefix_len != 0 &&
	       probe_member(&trial,
			    (struct client_search){.options = &anywhere}, "",
			    NULL, NULL) > MANY_MATCHES;
}

/* A range whose bound is a numeral. */
static void check_numerals(struct suspect *s, struct slice operand)
{
	struct member_sample m = sample_of(s), bound = {0}, found = m;
	struct client_search matches = s->matches;
	unsigned before = s->a->nwarnings;

	sample_string(&bound, operand);
	if (s->a->ends.path != m.path) {
		sample_end(s, s->matches, true, &m);
		sample_groups(s, sample_end(s, s->matches, false, &m), &m);
		if (s->failed)
			return;
		s->a->ends = m;
	}
	m = s->a->ends;
	if (bound.is_misordered && bound.dates[0] + bound.dates[1] != 0)
		report(s, "\"%s\" is compared as text, not as a date; %s",
		       bound.text, advice(s, m.numerals != 0 ? &m : &bound));
	else
		check_order(s, &m);
	if (s->a->nwarnings != before || m.numerals == 0)
		return;
	if (sample_has_numerals(&m) &&
	    strncmp(bound.shape, m.shape, strlen(bound.shape)) != 0) {
		report(s,
		       "\"%s\" is compared as text; write it like \"%s\", or "
		       "%s",
		       bound.text, m.numeral, advice(s, &m));
	} else if (m.has_empty || (m.iso_dates != 0 && m.word[0] != '\0')) {
		matches.where = s->a->what->where;
		matches.nwhere = s->a->what->nwhere;
		matches.alternatives = s->a->what->alternatives;
		sample_end(s, matches, true, &found);
		sample_end(s, matches, false, &found);
		if (m.iso_dates != 0 && found.word[0] != '\0')
			report_no_date(s, found.word);
		else if (found.has_empty && matches.alternatives == 0)
			report(s,
			       "'%s' is empty in some matches; leave those out "
			       "with --where '%.*s" HAS_TEXT "'",
			       s->shown, (int)s->path.len, s->path.data);
	}
}

/* An equality with a number misses other spellings of it. The usual ones are
 * looked up; without a match, a sample shows the rest. */
static void check_spellings(struct suspect *s, const char *number)
{
	static const char *const affixes[][2] = {
		{"", ""},	 {"\"0", "\""},	   {"\"00", "\""},
		{"\"000", "\""}, {"\"0000", "\""}, {"\"", ".0\""},
		{"\"", ".00\""}};
	enum { N = sizeof(affixes) / sizeof(*affixes) };
	struct client_search any = s->everything;
	struct member_sample m = sample_of(s);
	char conditions[N][2 * KEY_TEXT_MAX];
	const char *where[N];
	size_t zeros = 0;

	while (number[zeros] == '0' &&
	       isdigit((unsigned char)number[zeros + 1]))
		zeros++;
	for (size_t i = 0; i < N; i++) {
		snprintf(conditions[i], sizeof(*conditions), "%.*s=%s%s%s",
			 (int)s->path.len, s->path.data, affixes[i][0],
			 number + zeros, affixes[i][1]);
		if (i != zeros)
			where[any.nwhere++] = conditions[i];
	}
	any.where = where;
	any.alternatives = (1u << any.nwhere) - 2;
	if (probe(s, any, sample_hit, &m) == 0) {
		if (s->a->matches != 0 || is_widespread(s))
			return;
		sample_end(s, s->everything, false, &m);
		if (!sample_has_numerals(&m) ||
		    m.numeral[strspn(m.numeral, "0123456789")] == '\0')
			return;
	}
	if (m.numerals == 0)
		report(s, "%s is text, but '%s' holds numbers; write %s",
		       number, s->shown, number + zeros);
	else
		report(s,
		       "%s does not equal text such as \"%s\" at '%s'; write "
		       "it in that way, or %s",
		       number, m.numeral, s->shown, advice(s, &m));
}

static void check_types(struct suspect *s, const struct where *w, bool was_met)
{
	struct member_sample m = sample_of(s);
	struct slice operand = w->operand.text;
	struct buf key = {0};
	bool is_number =
		w->operand.quote == 0 && scalar_of_number(&key, operand);
	bool is_name = w->operand.quote == 0 && scalar_of_name(&key, operand);
	bool is_range = w->op >= WHERE_LT;
	char shown[KEY_TEXT_MAX];

	buf_release(&key);
	key_text(operand, shown);
	if (is_number && is_range && any_has(s, s->everything, HAS_TEXT)) {
		uint64_t n =
			probe_member(s, s->matches, HAS_TEXT, sample_hit, &m);

		if (n != 0)
			report(s,
			       "%s is a number, but '%s' is text in %" PRIu64
			       " value%s, such as \"%s\"; %s",
			       shown, s->shown, n, n == 1 ? "" : "s", m.text,
			       m.numerals > m.iso_dates ||
					       any_has_number(s, s->matches)
				       ? advice(s, &m)
				       : "to compare text, put the number "
					 "in double quotes");
	} else if (is_number && !is_range) {
		check_spellings(s, shown);
	} else if (!is_number && !was_met && (is_range || !is_name) &&
		   operand.len != 0 && any_has_number(s, s->everything) &&
		   (is_range ? any_has_number(s, s->matches)
			     : !any_has(s, s->everything, HAS_TEXT))) {
		report(s,
		       "\"%s\" is text, but '%s' holds numbers; write a number "
		       "without quotes, units or commas",
		       shown, s->shown);
	} else if (!is_number && is_range) {
		sample_string(&m, operand);
		if (m.numerals != 0)
			check_numerals(s, operand);
	}
}

static void check_conditions(struct answered_search *a)
{
	const struct client_search *what = a->what;
	struct slice reported = {0}; /* once for both bounds of a range */

	for (size_t i = 0; i < what->nwhere; i++) {
		bool was_met = a->matches != 0 && !is_alternative(what, i) &&
			       !is_alternative(what, i + 1);
		unsigned before = a->nwarnings;
		const char *kept[SEARCH_WHERE_MAX];
		struct suspect s;
		struct where w;

		if (where_parse(slice_str(what->where[i]), &w) != 0 ||
		    slice_eq(w.path.text, reported))
			continue;
		suspect_init(&s, a,
			     is_alternative(what, i) ? "--or" : "--where",
			     w.path);
		widen_matches(&s, w.path, kept);
		if (w.op == WHERE_MISSING)
			check_exists(&s, USE_ABSENT);
		else if ((was_met || (w.op == WHERE_EQ && is_widespread(&s)) ||
			  check_exists(&s, USE_REQUIRED)) &&
			 w.op >= WHERE_EQ)
			check_types(&s, &w, was_met && w.op == WHERE_EQ);
		if (a->nwarnings != before)
			reported = w.path.text;
		suspect_release(&s);
	}
}

/* ---- the other options ---- */

static void check_sort(struct suspect *s)
{
	struct member_sample m = sample_of(s);

	/* Strings sort last, so this finds one if there is any. */
	sample_end(s, s->matches, true, &m);
	if (!m.has_scalar)
		check_scalar(s);
	if (m.text[0] == '\0' && !m.has_empty)
		return;
	sample_end(s, s->matches, false, &m);
	sample_groups(s, s->a->matches, &m);
	if (m.has_number)
		report(s,
		       "'%s' holds both numbers and text; text such as \"%s\" "
		       "sorts as greater than every number; %s",
		       s->shown, m.text, advice(s, &m));
	else if (!m.is_misordered && m.iso_dates > m.others &&
		 (m.has_empty || m.word[0] != '\0'))
		report_no_date(s, m.word);
	else
		check_order(s, &m);
}

static void check_groups(struct suspect *s)
{
	const struct member_sample *m = &s->a->groups;
	const struct kv_search *asked = s->a->what->options;
	uint64_t having,
		lacking = s->a->matches - MIN(s->a->grouped, s->a->matches);

	if (s->a->grouped == 0) {
		unsigned before = s->a->nwarnings;

		check_scalar(s);
		if (s->a->nwarnings != before)
			return;
	}
	having = probe_member(s, s->matches, "", NULL, NULL);
	/* Some groups were not printed, or arrays put a match into several. */
	if (asked->limit != 0 || asked->offset != 0)
		lacking = 0;
	lacking = MAX(lacking, s->a->matches - MIN(s->a->matches, having));
	if (lacking != 0)
		report(s,
		       "%" PRIu64 " of %" PRIu64
		       " matches %s in no group, for lack of a value at '%s'",
		       lacking, s->a->matches, lacking == 1 ? "is" : "are",
		       s->shown);
	if (m->has_number && m->text[0] != '\0')
		report(s,
		       "'%s' holds both numbers and text such as \"%s\", which "
		       "never share a group; %s",
		       s->shown, m->text, advice(s, m));
	else if (sample_has_numerals(m) && m->has_leading_zero &&
		 m->is_misordered)
		report(s,
		       "'%s' holds numbers as text of different widths, and "
		       "\"09\" is not in the group of \"9\"; %s",
		       s->shown, advice(s, m));
}

static void check_sum(struct suspect *s)
{
	struct member_sample m = sample_of(s);

	/* Null and the empty string are skipped too, but mean no value. */
	if (s->a->skipped != 0 &&
	    probe_member(s, s->matches, HAS_TEXT, sample_hit, &m) != 0)
		report(s, "text at '%s', such as \"%s\", was not added%s%s",
		       s->shown, m.text, m.numerals > m.iso_dates ? "; " : "",
		       m.numerals > m.iso_dates ? advice(s, &m) : "");
	else if (s->a->summed == 0 && check_exists(s, USE_REQUIRED) &&
		 s->a->skipped != 0 && !any_has_number(s, s->everything))
		report(s, "'%s' holds no numbers", s->shown);
}

static void check_name(struct suspect *s)
{
	check_exists(s, has_filter(s->a->what) ? USE_REQUIRED : USE_UNFILTERED);
}

static void examine(struct answered_search *a, const char *option,
		    struct where_word path, void (*check)(struct suspect *))
{
	struct suspect s;

	suspect_init(&s, a, option, path);
	check(&s);
	suspect_release(&s);
}

void warn_about_query(struct answered_search *a)
{
	const struct client_search *what = a->what;
	const struct table *t = a->table;
	struct where_order order;
	struct where_word path = {.text = what->field};

	check_conditions(a);
	if (a->matches == 0) {
		if (what->field.len != 0)
			examine(a, "--field", path, check_name);
		return;
	}
	if (what->sort.data != NULL &&
	    where_parse_order(what->sort, &order) == 0)
		for (size_t i = 0; i < order.n; i++)
			examine(a, i == 0 ? "--sort" : "--then",
				order.keys[i].path, check_sort);
	if (what->count_by.data != NULL)
		examine(a, "--count-by", t->count_by, check_groups);
	if (what->sum.data != NULL && where_parse_path(what->sum, &path) == 0)
		examine(a, "--sum", path, check_sum);
	for (size_t i = 0; i < t->ncolumns; i++)
		if (!t->columns[i].seen && !t->columns[i].is_key)
			examine(a, "--columns", t->columns[i].path, check_name);
}
