/*
 * row_key.c - see row_key.h.
 */
#include "cli/sheet/row_key.h"

#include <inttypes.h>

struct slice row_key_next_name(struct slice *list)
{
	const char *comma = memchr(list->data, ',', list->len);
	struct slice name = *list;

	if (comma != NULL)
		name.len = (size_t)(comma - name.data);
	*list = comma != NULL ? slice_from(*list, name.len + 1)
			      : slice_of(NULL, 0);
	while (name.len != 0 && *name.data == ' ')
		name = slice_from(name, 1);
	return name;
}

void row_key_add(struct buf *key, struct slice cell, bool is_last)
{
	if (is_last) {
		buf_append_slice(key, cell);
		return;
	}
	for (size_t i = 0; i < cell.len; i++)
		if (cell.data[i] == ':' || cell.data[i] == '%')
			buf_append_str(key,
				       cell.data[i] == ':' ? "%3A" : "%25");
		else
			buf_append_char(key, cell.data[i]);
	buf_append_char(key, ':');
}

void row_key_add_number(struct buf *key, uint64_t row, bool is_last)
{
	buf_printf(key, "%0*" PRIu64 "%s", (int)ROW_KEY_DIGITS, row,
		   is_last ? "" : ":");
}
