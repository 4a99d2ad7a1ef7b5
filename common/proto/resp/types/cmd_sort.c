/*
 * cmd_sort.c - SORT and SORT_RO, over a list, a set or a sorted set.
 */
#include "proto/resp/families.h"
#include "proto/resp/types/elements.h"
#include "txn/database.h"
#include "txn/pace.h"
#include "types/list.h"
#include "types/map.h"
#include "types/sequence.h"
#include "types/zset.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

struct row {
	struct slice element;
	struct slice text; /* what ALPHA compares */
	double number;
	bool has_text;
};

struct sort {
	struct call *call;
	bool descending, alpha, unsorted;
	int64_t offset, count;
	const struct slice *by, *target; /* may be NULL */
	struct slice *columns;		 /* the patterns of GET */
	size_t ncolumns;
	/* Pointers are sorted: qsort() would move larger elements into place in
	 * one pass, without a comparison at which to yield. */
	struct row **rows;
	size_t nrows;
};

static const char *find_star(struct slice pattern)
{
	return pattern.len != 0 ? memchr(pattern.data, '*', pattern.len) : NULL;
}

/* Leaves *i at the option's last word. */
static bool parse_option(struct call *c, size_t *i, struct sort *s)
{
	struct slice word = c->argv[*i];
	size_t left = c->argc - *i - 1;

	if (word_is(word, "asc") || word_is(word, "desc")) {
		s->descending = word_is(word, "desc");
	} else if (word_is(word, "alpha")) {
		s->alpha = true;
	} else if (left >= 2 && word_is(word, "limit")) {
		*i += 2;
		return call_int(c, *i - 1, &s->offset) &&
		       call_int(c, *i, &s->count);
	} else if (left >= 1 && word_is(word, "store") &&
		   c->command->flags & CMD_WRITE) {
		s->target = &c->argv[++*i];
	} else if (left >= 1 && word_is(word, "by")) {
		s->by = &c->argv[++*i];
		s->unsorted |= find_star(*s->by) == NULL;
	} else if (left >= 1 && word_is(word, "get")) {
		s->columns[s->ncolumns++] = c->argv[++*i];
	} else {
		call_syntax_error(c);
		return false;
	}
	return true;
}

/* ---- patterns ---- */

/* The parts, joined, as a key of the call's database. */
static struct slice join_key(struct call *c, const struct slice parts[3])
{
	size_t len = parts[0].len + parts[1].len + parts[2].len;
	char *key = call_alloc(c, DATABASE_PREFIX_BYTES + len), *at;

	if (key == NULL)
		return slice_of(NULL, 0);
	at = key + database_prefix(key, c->db).len;
	for (size_t i = 0; i < 3; i++)
		if (parts[i].len != 0)
			at = mempcpy(at, parts[i].data, parts[i].len);
	return slice_of(key, (size_t)(at - key));
}

/* The value that "KEY*" or "KEY*->FIELD" names for the element. */
static bool look_up(struct call *c, struct slice pattern, struct slice element,
		    struct slice *value)
{
	const char *star = find_star(pattern), *end, *arrow;
	struct slice parts[3], key;
	struct collection hash;
	struct item item;

	*value = element;
	(void)txn_pace(c->txn, 1);
	if (star == NULL)
		return word_is(pattern, "#");
	end = pattern.data + pattern.len;
	arrow = memmem(star, (size_t)(end - star) - 1, "->", 2);
	parts[0] = slice_of(pattern.data, (size_t)(star - pattern.data));
	parts[1] = element;
	parts[2] = slice_of(star + 1,
			    (size_t)((arrow != NULL ? arrow : end) - star) - 1);
	key = join_key(c, parts);
	if (key.len == 0 || c->txn->failed != 0 ||
	    !call_get_any(c, key, &item) ||
	    item_type(&item) != (arrow != NULL ? TYPE_HASH : TYPE_STRING) ||
	    !txn_load_string(c->txn, &item))
		return false;
	*value = item.value;
	item.key = key;
	return arrow == NULL ||
	       (collection_of(&hash, c->txn, &item) &&
		map_get(&hash, slice_of(arrow + 2, (size_t)(end - arrow) - 2),
			value));
}

/* ---- the rows ---- */

static bool open_source(struct call *c, struct collection *source)
{
	enum value_type type = TYPE_LIST;
	struct item head;

	if (txn_has_types(c->txn) && txn_get_any(c->txn, c->argv[1], &head) &&
	    (item_type(&head) == TYPE_SET || item_type(&head) == TYPE_ZSET))
		type = item_type(&head);
	return call_open(c, source, c->argv[1], type);
}

/* Reads `n` elements from that rank on. */
static bool read_rows(struct sort *s, struct collection *source, uint64_t first,
		      uint64_t n)
{
	enum value_type type = source->type;
	struct entries which = {0};
	struct row *rows = call_alloc(s->call, (n + 1) * sizeof(*rows));
	const struct pair *e;

	if (rows != NULL)
		s->rows = call_alloc(s->call, (n + 1) * sizeof(struct row *));
	if (type != TYPE_LIST)
		which = type == TYPE_SET ? map_entries(false) : zset_entries();
	if (first != 0 && n != 0 &&
	    !collection_nth(source, &which, first, &which.from))
		return collection_lacks(source);
	e = rows != NULL && s->rows != NULL ? sequence_read(source, &which, n)
					    : NULL;
	if (e == NULL)
		return false;
	for (size_t i = 0; i < n; i++) {
		struct slice element = e[i].value;

		(void)txn_pace(s->call->txn, 1);
		if (type == TYPE_SET)
			element = map_decode(e[i].name, e[i].value).name;
		if (type == TYPE_ZSET)
			element = zset_decode(e[i].name, e[i].value).member;
		rows[i] = (struct row){.element = element};
		s->rows[s->unsorted && s->descending ? n - 1 - i : i] =
			&rows[i];
	}
	s->nrows = n;
	return true;
}

/* As strtod() reads it; an empty text is 0. */
static bool parse_number(struct call *c, struct slice text, double *number)
{
	char *copy = call_alloc(c, text.len + 1), *end;

	if (copy == NULL)
		return false;
	if (text.len != 0)
		memcpy(copy, text.data, text.len);
	copy[text.len] = '\0';
	errno = 0;
	*number = strtod(copy, &end);
	if (*end == '\0' && errno != ERANGE && !isnan(*number))
		return true;
	resp_error(c->out, "ERR One or more scores can't be converted into "
			   "double");
	return false;
}

static int compare_rows(const void *left, const void *right, void *arg)
{
	const struct sort *s = arg;
	const struct row *a =
		*(struct row *const *)(s->descending ? right : left);
	const struct row *b =
		*(struct row *const *)(s->descending ? left : right);
	int order = (a->number > b->number) - (a->number < b->number);

	if (txn_pace(s->call->txn, 1))
		return 0;
	if (s->alpha)
		order = a->has_text && b->has_text ? slice_cmp(a->text, b->text)
						   : a->has_text - b->has_text;
	return order != 0 ? order : slice_cmp(a->element, b->element);
}

static bool sort_rows(struct sort *s)
{
	struct call *c = s->call;

	for (size_t i = 0; i < s->nrows; i++) {
		struct row *row = s->rows[i];

		row->text = row->element;
		(void)txn_pace(s->call->txn, 1);
		row->has_text = s->by == NULL ||
				look_up(c, *s->by, row->element, &row->text);
		if (c->failed != 0 || c->txn->failed != 0 ||
		    (row->has_text && !s->alpha &&
		     !parse_number(c, row->text, &row->number)))
			return false;
	}
	qsort_r(s->rows, s->nrows, sizeof(struct row *), compare_rows, s);
	return true;
}

/* Leaves the rows of the result. Without sorting it reads only those. */
static bool select_rows(struct sort *s, struct collection *source)
{
	uint64_t first = MIN((uint64_t)MAX(s->offset, 0), source->count);
	uint64_t n = MIN((uint64_t)s->count, source->count - first);

	/* A set has no order that could be stored or paged through. */
	if (s->unsorted && source->type == TYPE_SET) {
		s->descending &= s->target != NULL;
		s->unsorted = false;
		s->alpha = true;
		s->by = NULL;
	}
	if (s->unsorted)
		return read_rows(
			s, source,
			s->descending ? source->count - first - n : first, n);
	if (!read_rows(s, source, 0, source->count) || !sort_rows(s))
		return false;
	s->rows += first;
	s->nrows = n;
	return true;
}

/* ---- the result ---- */

/* The value in that place of the result. */
static bool result_at(const struct sort *s, size_t i, struct slice *value)
{
	return look_up(s->call, s->columns[i % s->ncolumns],
		       s->rows[i / s->ncolumns]->element, value);
}

static void reply(struct call *c, const struct sort *s)
{
	size_t n = s->nrows * s->ncolumns;
	struct slice value;

	resp_array(c->out, n);
	for (size_t i = 0;
	     i < n && c->txn->failed == 0 && elements_have_room(c); i++) {
		if (result_at(s, i, &value))
			resp_bulk(c->out, value);
		else
			call_null(c);
	}
}

/* Every lookup precedes the first change, since any of them may be refused. */
static void store(struct call *c, const struct sort *s)
{
	size_t n = s->nrows * s->ncolumns;
	struct slice *values = call_alloc(c, (n + 1) * sizeof(*values));
	bool existed = call_key_existed(c, *s->target);
	struct collection list;

	if (values == NULL)
		return;
	for (size_t i = 0; i < n && c->txn->failed == 0; i++)
		if (!result_at(s, i, &values[i]))
			values[i] = slice_of(NULL, 0);
	collection_replace(&list, c->txn, *s->target, TYPE_LIST);
	collection_expect(&list, n);
	for (size_t i = 0; i < n && c->txn->failed == 0; i++)
		list_push(&list, LIST_RIGHT, values[i]);
	if (!collection_save(&list))
		return;
	call_stored(c, list.key, TYPE_LIST, existed, n, "sortstore");
	resp_integer(c->out, (int64_t)n);
}

static void cmd_sort(struct call *c)
{
	struct sort s = {.call = c, .count = -1};
	struct collection source;

	s.columns = call_alloc(c, c->argc * sizeof(*s.columns));
	if (s.columns == NULL)
		return;
	for (size_t i = 2; i < c->argc; i++)
		if (!parse_option(c, &i, &s))
			return;
	if (s.ncolumns == 0)
		s.columns[s.ncolumns++] = slice_str("#");
	if (!open_source(c, &source) || !select_rows(&s, &source))
		return;
	if (s.target != NULL)
		store(c, &s);
	else
		reply(c, &s);
}

#define SORT(name, flags, key_flags, since, summary)                  \
	COMMAND(name, cmd_sort, -2, (flags) | CMD_DANGEROUS, 1, 1, 1, \
		key_flags, GROUP_GENERIC, since, "", summary,         \
		"ALPHA compares bytes, whatever the locale",          \
		.keys_counted_at = KEYS_OF_SORT)

const struct command sort_commands[] = {
	SORT("sort", CMD_WRITE | CMD_GROWS,
	     KEY_SPECS(RO_ACCESS, KEY_SPECS(RO_ACCESS, OW_UPDATE)), "1.0.0",
	     "Sort a list, a set or a sorted set"),
	SORT("sort_ro", CMD_READ, KEY_SPECS(RO_ACCESS, RO_ACCESS), "7.0.0",
	     "Sort without storing the result"),
	COMMANDS_END,
};
