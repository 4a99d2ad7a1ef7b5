/*
 * names.c - see names.h.
 */
#include "search/filter/names.h"

#include "search/query/log_scan.h"
#include "search/text/scalar.h"
#include "search/text/typo.h"

#include <ctype.h>
#include <sys/param.h>

#define LISTED_MAX 8u
/* Bytes of all sampled values, and so a bound on the work. */
#define SAMPLE_BYTES (1u << 20)

#define TYPO 1u
#define FAR SIZE_MAX
#define ENOUGH 1

struct nearest_name {
	const struct scope *scope;
	struct slice wanted;
	size_t values, bytes;
	struct buf name, best;
	size_t distance;   /* of the best */
	struct buf others; /* a few names, for a message */
	size_t listed;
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

static void consider(struct nearest_name *n, struct slice name, bool is_outer)
{
	size_t d = distance(n->wanted, name);
	char shown[KEY_TEXT_MAX];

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

static int refuse(const struct scope *s, struct where_word name, size_t within)
{
	struct nearest_name n = {
		.scope = s, .wanted = name.text, .distance = FAR};
	const char *under =
		s->query->prefix.len != 0 ? " under the prefix" : "";
	char shown[2][KEY_TEXT_MAX];
	int r = s->scan != NULL
			? scan_documents(s, &s->scan->sample, read_scanned, &n)
			: member_visit_all(s, read_hit, &n);

	key_text(name.text, shown[0]);
	if (r < 0 || n.distance > within)
		r = MIN(r, 0);
	else if (n.distance != FAR)
		r = err_set(
			KV_EDATA,
			"no value%s has the member '%s'; did you mean '%s'?%s",
			under, shown[0], key_text(buf_slice(&n.best), shown[1]),
			within != FAR ? " If not, put the name in double "
					"quotes"
				      : "");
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

int names_check(const struct scope *s, struct where_word name)
{
	char shown[KEY_TEXT_MAX];

	if (where_is_date_part(name))
		return err_set(KV_EDATA,
			       "no value has the member '%s': a condition "
			       "takes a period, as in day=2026-03",
			       key_text(name.text, shown));
	return name.quote != 0 ? 0 : refuse(s, name, TYPO);
}

int names_refuse(const struct scope *s, struct where_word name)
{
	return refuse(s, name, FAR);
}

int names_require(const struct scope *s, struct where_word name, uint64_t path)
{
	char shown[KEY_TEXT_MAX];
	int r = member_has_scalar(s, path);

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
