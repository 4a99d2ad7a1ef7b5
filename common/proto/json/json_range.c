/*
 * json_range.c - see json_range.h.
 */
#include "proto/json/json_range.h"

#include "proto/json/json_field.h"

static void write_bound(struct buf *out, const char *name, struct slice key)
{
	if (key.len == 0)
		return;
	buf_append_char(out, ',');
	json_write_bytes(out, name, key);
}

void json_range_write(struct buf *out, const struct key_range *r)
{
	write_bound(out, "prefix", r->prefix);
	write_bound(out, "from", r->from);
	write_bound(out, "to", r->to);
	if (r->database_0)
		buf_append_str(out, ",\"db\":0");
}

int json_range_parse(struct arena *a, struct slice line, struct key_range *out)
{
	struct json_fields f;
	int r = json_fields_read(&f, a, line, true);

	*out = (struct key_range){0};
	if (r != 0)
		return r;
	out->database_0 = json_field_given(&f, FIELD_DB);
	r = json_field_bytes(&f, FIELD_PREFIX, SIZE_MAX, &out->prefix);
	if (r == 0)
		r = json_field_bytes(&f, FIELD_FROM, SIZE_MAX, &out->from);
	return r != 0 ? r : json_field_bytes(&f, FIELD_TO, SIZE_MAX, &out->to);
}
