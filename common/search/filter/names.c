/*
 * names.c - see names.h.
 */
#include "search/filter/names.h"

#include "search/query/log_scan.h"
#include "search/text/scalar.h"
#include "search/text/typo.h"

#include <ctype.h>
#include <stdcountof.h>
#include <strings.h>
#include <sys/param.h>

#define LISTED_MAX 8u
/* Bytes of all sampled values, and so a bound on the work. */
#define SAMPLE_BYTES (1u << 20)

#define TYPO 1u
#define FAR SIZE_MAX
#define ENOUGH 1

/* What a name like lower(city) or total-tax may refer to. */
struct formula {
	struct slice operands[16];
	size_t n;
	uint32_t found; /* bit i: operand i is a member */
	bool needs_all; /* a dash is also usual within a name */
};

struct nearest_name {
	const struct scope *scope;
	struct slice wanted;
	size_t values, bytes;
	struct buf name, best;
	size_t distance;   /* of the best */
	struct buf others; /* a few names, for a message */
	size_t listed;
	struct formula formula;
};

/* Without ASCII case and punctuation. Empty if the name is too long. */
static struct slice fold(struct slice name, char room[WORD_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < name.len && name.len <= WORD_MAX; i++) {
		unsigned char c = (unsigned char)name.data[i];

		if (!isascii(c) || isalnum(c))
			room[n++] = (char)tolower(c);
	}
	return slice_of(room, n);
}

static bool ends_in_digit(struct slice name)
{
	return isdigit((unsigned char)name.data[name.len - 1]) != 0;
}

/* Nearest is another case, then a typo, then a name that contains the other.
 * Numbered names, like line2, are no typos of each other. */
static size_t distance(struct slice wanted, struct slice name)
{
	char rooms[2][WORD_MAX];
	struct slice a = fold(wanted, rooms[0]), b = fold(name, rooms[1]);
	struct slice part = a.len < b.len ? a : b, all = a.len < b.len ? b : a;

	if (part.len == 0)
		return FAR;
	if (slice_eq(a, b))
		return 0;
	if (!ends_in_digit(a) && !ends_in_digit(b) && typo_is_near(all, part))
		return TYPO;
	if (part.len >= 3 &&
	    memmem(all.data, all.len, part.data, part.len) != NULL)
		return TYPO + all.len - part.len;
	return FAR;
}

static bool has_any(struct slice text, const char *set)
{
	for (size_t i = 0; i < text.len; i++)
		if (byte_is_among(text.data[i], set))
			return true;
	return false;
}

static struct formula formula_of(struct slice name)
{
	const char *separators = has_any(name, "(") ? "()*+/%^-." : "*+/%^-";
	struct formula f = {.needs_all = !has_any(name, "(*+/^")};
	struct decimal unused;

	for (size_t from = 0, to = 0;
	     to <= name.len && f.n < countof(f.operands) &&
	     has_any(name, separators) && name.len <= WORD_MAX * 16;
	     to++) {
		struct slice word;

		if (to < name.len && !byte_is_among(name.data[to], separators))
			continue;
		word = slice_strip(slice_of(name.data + from, to - from),
				   " \t\"'");
		from = to + 1;
		if (word.len != 0 && !scalar_parse_decimal(word, &unused) &&
		    (to == name.len || name.data[to] != '('))
			f.operands[f.n++] = word;
		if (f.n != 0 && slice_eq(word, slice_str(WHERE_KEY)))
			f.found |= 1U << (f.n - 1);
	}
	return f;
}

/* !Ship Date names a member that may be missing, but !paid is null does not. */
static bool is_phrase(struct slice name, enum where_op op)
{
	static const char *const words[] = {" is ",  " in (",  " or ",
					    " and ", " like ", " between "};

	for (size_t i = 0; op == WHERE_MISSING && i < countof(words); i++)
		for (size_t at = 0, len = strlen(words[i]);
		     at + len <= name.len; at++)
			if (strncasecmp(name.data + at, words[i], len) == 0)
				return true;
	return op == WHERE_EXISTS && has_any(name, " \t");
}

static bool is_formula(const struct formula *f)
{
	return f->found != 0 && (!f->needs_all || f->found == (1U << f->n) - 1);
}

static void consider(struct nearest_name *n, struct slice name, bool is_outer)
{
	size_t d = distance(n->wanted, name);
	char shown[KEY_TEXT_MAX];

	for (size_t i = 0; i < n->formula.n; i++)
		if (distance(n->formula.operands[i], name) == 0)
			n->formula.found |= 1U << i;
	if (d < n->distance) {
		n->distance = d;
		n->best.len = 0;
		buf_append_slice(&n->best, name);
	}
	if (is_outer && n->listed++ < LISTED_MAX)
		buf_printf(&n->others, "%s'%s'", n->listed > 1 ? ", " : "",
			   key_text(name, shown));
}

/* In n->name, each name follows a dot, which is dropped for the first. */
static int read_names(struct nearest_name *n, const struct json_values *v)
{
	size_t outer[JSON_NESTING_MAX + 1] = {0}, depth = 0;
	struct slice string = slice_str("");

	n->name.len = 0;
	for (const char *at = v->start; at < v->end && n->bytes < SAMPLE_BYTES;
	     at++, n->bytes++) {
		if (*at == '"') {
			string.data = at + 1;
			at = json_skip_value(at, v->end, NULL) - 1;
			string.len = (size_t)(at - string.data);
		} else if (*at == '{') {
			outer[++depth] = n->name.len;
		} else if (*at == '}') {
			n->name.len = outer[depth--];
		} else if (*at == ':') {
			n->name.len = outer[depth];
			scalar_of_text(&n->name, string, true);
			if (buf_failed(&n->name))
				return no_memory();
			n->name.data[outer[depth]] = '.';
			consider(n, slice_from(buf_slice(&n->name), 1),
				 depth == 1);
		}
	}
	if (n->listed != 0)
		n->listed = LISTED_MAX;
	return ++n->values == SCAN_SAMPLE ? ENOUGH : 0;
}

static int read_hit(void *arg, uint64_t hit)
{
	struct nearest_name *n = arg;
	int r = member_json(n->scope, hit);

	if (r != 0)
		return r != KV_EDAMAGED ? r : 0;
	return read_names(n, n->scope->json);
}

static int read_scanned(void *arg)
{
	struct nearest_name *n = arg;

	return read_hit(n, n->scope->scan->hit);
}

static int refuse_question(const char *name, const char *why)
{
	return err_set(KV_EDATA,
		       "no value has the member '%s', and %s. If it is a name, "
		       "put it in double quotes",
		       name, why);
}

static int refuse(const struct scope *s, struct where_word name, size_t within,
		  enum where_op op)
{
	struct nearest_name n = {.scope = s,
				 .wanted = name.text,
				 .distance = FAR,
				 .formula = formula_of(name.text)};
	const char *under =
		s->query->prefix.len != 0 ? " under the prefix" : "";
	char shown[2][KEY_TEXT_MAX];
	int r = s->scan != NULL
			? scan_documents(s, &s->scan->sample, read_scanned, &n)
			: member_visit_all(s, read_hit, &n);

	key_text(name.text, shown[0]);
	if (r >= 0 && n.distance > TYPO && is_formula(&n.formula))
		r = refuse_question(
			shown[0],
			"there are no functions or arithmetic: compare a "
			"member itself, or print it with --columns");
	else if (r >= 0 && n.distance > TYPO && is_phrase(name.text, op))
		r = refuse_question(
			shown[0],
			"a condition is PATH, !PATH, or PATH and a value with "
			"=, !=, ~, !~, <, <=, > or >= between them");
	else if (r < 0 || n.distance > within)
		r = MIN(r, 0);
	else if (n.distance != FAR)
		r = err_set(
			KV_EDATA,
			"no value%s has the member '%s'; did you mean '%s'?%s",
			under, shown[0], key_text(buf_slice(&n.best), shown[1]),
			" If not, put the name in double quotes");
	else
		r = err_set(KV_EDATA, "no value%s has the member '%s'%s%.*s",
			    under, shown[0],
			    n.others.len != 0 ? "; members include " : "",
			    (int)n.others.len,
			    n.others.len != 0 ? n.others.data : "");
	buf_release(&n.name);
	buf_release(&n.best);
	buf_release(&n.others);
	return r;
}

static bool is_trusted(struct where_word name)
{
	return name.quote != 0 || name.has_quoted_names;
}

int names_check(const struct scope *s, struct where_word name, enum where_op op)
{
	char shown[KEY_TEXT_MAX];

	if (where_is_date_part(name))
		return err_set(KV_EDATA,
			       "no value has the member '%s': a condition "
			       "takes a period, as in day=2026-03",
			       key_text(name.text, shown));
	return is_trusted(name) ? 0 : refuse(s, name, TYPO, op);
}

int names_refuse(const struct scope *s, struct where_word name)
{
	return is_trusted(name) ? 0 : refuse(s, name, FAR, WHERE_EQ);
}

int names_require(const struct scope *s, struct where_word name, uint64_t path)
{
	char shown[KEY_TEXT_MAX];
	int r = member_has_types(s, path, SCALAR_NULL, SCALAR_BLANK);

	if (r != 0)
		return MIN(r, 0);
	r = member_is_seen(s, path);
	if (r <= 0)
		return r < 0 ? r : names_refuse(s, name);
	key_text(name.text, shown);
	return err_set(KV_EDATA,
		       "'%s' has only objects or empty arrays; name a member "
		       "inside it, as in '%s.NAME'",
		       shown, shown);
}
