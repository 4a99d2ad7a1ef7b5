/*
 * all_members.c - see all_members.h.
 */
#include "all_members.h"

#include "base/err.h"
#include "base/text.h"
#include "search/text/json_values.h"

#include <stdlib.h>

/* As many as a spreadsheet takes. */
#define COLUMNS_MAX 16384U

/* Lists the names in all->row; none unless the value is an object. */
static void read_names(struct all_members *all, struct slice value)
{
	const char *end = value.data + value.len;
	const char *at = json_skip_space(text_without_bom(value).data, end);

	all->row.len = 0;
	for (char before = '{'; at != end && *at == before; before = ',') {
		const char *quote = json_skip_space(at + 1, end);
		struct slice name;

		at = json_skip_name(quote, end, NULL);
		if (at == NULL || (at = json_skip_value(at, end, NULL)) == NULL)
			break;
		name = slice_of(
			quote + 1,
			(size_t)(json_skip_string(quote, end, NULL) - quote) -
				2);
		buf_append(&all->row, &name, sizeof(name));
		at = json_skip_space(at, end);
	}
	if (at == NULL || at == end || *at != '}')
		all->row.len = 0;
}

/* The place of the name, looking from `from` on first; or n. */
static size_t find(const struct all_members *all, struct slice name,
		   size_t from)
{
	uint64_t hash;

	for (size_t i = from; i < from + all->n; i++)
		if (slice_eq(all->names[i % all->n], name))
			return i % all->n;
	hash = path_extend(PATH_ROOT, name, true);
	for (size_t i = 0; i < all->n; i++)
		if (path_extend(PATH_ROOT, all->names[i], true) == hash)
			return i;
	return all->n;
}

static int insert(struct all_members *all, size_t at, struct slice name)
{
	char *copy = arena_alloc(&all->memory, 1, name.len + 1);

	if (all->is_closed)
		return err_set(KV_EDATA, "a value got a new member while the "
					 "rows were read: search again");
	if (all->n == COLUMNS_MAX)
		return err_set(KV_ETOOBIG,
			       "the values have over %u different members: "
			       "name the columns",
			       COLUMNS_MAX);
	if (copy == NULL || all->names == NULL)
		return err_no_memory("the columns");
	memmove(all->names + at + 1, all->names + at,
		(all->n++ - at) * sizeof(name));
	all->names[at] = slice_of(memcpy(copy, name.data, name.len), name.len);
	return 0;
}

static int merge(struct all_members *all, const struct slice *names, size_t n)
{
	size_t next = 0;
	int r = 0;

	for (size_t i = 0; r == 0 && i < n; i++) {
		size_t at = find(all, names[i], next);

		if (at == all->n) {
			at = i != 0 ? next : all->n;
			r = insert(all, at, names[i]);
		}
		next = at + 1;
	}
	return r;
}

int all_members_note(struct all_members *all, struct slice value)
{
	const struct slice *row;
	struct slice *earlier = all->names;
	size_t n, before = all->n;
	int r;

	all->values++;
	if (value.len == 0)
		return 0;
	read_names(all, value);
	if (buf_failed(&all->row))
		return err_no_memory("the columns");
	row = (const void *)all->row.data;
	n = all->row.len / sizeof(*row);
	if (n <= all->widest || all->is_closed)
		return merge(all, row, n);
	all->names = calloc(COLUMNS_MAX, sizeof(*all->names));
	all->widest = n;
	all->n = 0;
	r = all->names != NULL ? merge(all, row, n)
			       : err_no_memory("the columns");
	if (r == 0)
		r = merge(all, earlier, before);
	free(earlier);
	return r;
}

void all_members_release(struct all_members *all)
{
	free(all->names);
	buf_release(&all->row);
	arena_release(&all->memory);
}
