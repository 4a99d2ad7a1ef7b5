/*
 * json_types.c - see json_types.h. Records may come through a pipe, so each is
 * converted by what the earlier ones have shown.
 */
#include "cli/load/json_types.h"

#include "base/err.h"
#include "cli/sheet/column.h"
#include "search/text/json_values.h"
#include "search/text/scalar.h"
#include "txn/request.h"

#include <stdlib.h>

struct typed_member {
	struct slice name;
	uint64_t path;
	bool is_seen;
	struct sheet_column column;
};

struct json_types {
	struct json_values json;
	struct buf cell, value;
	size_t n;
	struct typed_member members[];
};

int json_types_new(struct json_types **out,
		   const struct reader_words *arguments)
{
	struct json_types *t =
		calloc(1, sizeof(*t) + (arguments->n * sizeof(*t->members)));
	int r = 0;

	*out = t;
	if (t == nullptr)
		return err_no_memory("the types");
	for (; r == 0 && t->n < arguments->n; t->n++) {
		struct typed_member *m = &t->members[t->n];

		r = sheet_type_parse(arguments->words[t->n], &m->name,
				     &m->column.declared);
		m->path = path_extend(PATH_ROOT, m->name, false);
	}
	return r;
}

void json_types_free(struct json_types *t)
{
	if (t == nullptr)
		return;
	buf_release(&t->cell);
	buf_release(&t->value);
	free(t);
}

/* The last --type of a member counts. */
static struct typed_member *find_member(struct json_types *t, uint64_t path)
{
	struct typed_member *found = nullptr;

	for (size_t i = 0; i < t->n; i++)
		if (t->members[i].path == path) {
			found = &t->members[i];
			found->is_seen = true;
		}
	return found;
}

/* Appends what the scalar becomes. */
static int convert(struct json_types *t, struct typed_member *m,
		   struct slice json)
{
	struct sheet_column *c = &m->column;
	char shown[2][KEY_TEXT_MAX];
	struct decimal unused;
	struct slice cell;

	if (*json.data != '"') {
		const bool is_number = scalar_parse_decimal(json, &unused);
		const bool quotes = is_number && c->declared == SHEET_TEXT;

		c->seen[TRAIT_NUMBER] += is_number;
		buf_append(&t->value, "\"", quotes);
		buf_append_slice(&t->value, json);
		buf_append(&t->value, "\"", quotes);
		return 0;
	}
	t->cell.len = 0;
	scalar_of_text(&t->cell, slice_of(json.data + 1, json.len - 2), true);
	if (buf_failed(&t->cell))
		return err_no_memory("a record");
	cell = slice_from(buf_slice(&t->cell), 1);
	if (!sheet_column_follow(c, cell))
		return err_set(KV_EDATA,
			       "'%s' may have either decimal mark: decide with "
			       "--type '%s=decimal-point' or =decimal-comma",
			       key_text(cell, shown[0]),
			       key_text(m->name, shown[1]));
	if (sheet_column_convert(c, cell, &t->value) != CELL_CONVERTED)
		buf_append_slice(&t->value, json);
	return 0;
}

int json_types_apply(struct json_types *t, struct slice *value)
{
	struct json_values *v = &t->json;
	const char *copied = value->data;
	int r = 0;

	buf_clear(&t->value);
	for (json_values_open(v, *value); r == 0 && json_values_next(v);) {
		struct typed_member *m = find_member(t, v->path);

		if (m == nullptr || json_is_container(v->text))
			continue;
		buf_append(&t->value, copied, (size_t)(v->text.data - copied));
		copied = v->text.data + v->text.len;
		r = convert(t, m, v->text);
	}
	if (r != 0 || copied == value->data)
		return r;
	buf_append_slice(&t->value,
			 slice_from(*value, (size_t)(copied - value->data)));
	*value = buf_slice(&t->value);
	return buf_failed(&t->value) ? err_no_memory("a record") : 0;
}

int json_types_check(const struct json_types *t)
{
	char shown[KEY_TEXT_MAX];

	for (const struct typed_member *m = t->members; m < t->members + t->n;
	     m++)
		if (!m->is_seen || sheet_column_misfits(&m->column))
			return err_set(KV_EDATA,
				       m->is_seen
					       ? "no value of the member '%s' "
						 "fits its --type"
					       : "no record has the member "
						 "'%s' of --type",
				       key_text(m->name, shown));
	return 0;
}
