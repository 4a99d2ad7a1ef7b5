/*
 * json_vector.c - see json_vector.h.
 */
#include "proto/json/json_vector.h"

#include "base/arena.h"
#include "base/err.h"
#include "proto/json/json_field.h"
#include "txn/vector.h"

#include <float.h>
#include <math.h>

static int append_number(struct buf *out, const struct json_value *v)
{
	size_t n = vector_dims(buf_slice(out)) + 1;
	char bytes[VECTOR_NUMBER_BYTES];
	double x = 0;
	int code = vector_check_dims(n);

	if (code == 0 && v->type != '0')
		code = err_cause_set(
			CAUSE_BAD_ELEMENT, KV_EDATA,
			"element %zu of the vector is not a number", n);
	if (code == 0)
		code = json_number(v, &x);
	if (code != 0)
		return code;
	/* FLT_MAX printed with nine digits is slightly above it. */
	if (fabs(x) > FLT_MAX * (1 + 1e-8))
		return err_set(KV_EDATA,
			       "number %zu of the vector is too large for a "
			       "32-bit float",
			       n);
	vector_put(bytes, 0, (float)x);
	buf_append(out, bytes, sizeof(bytes));
	return 0;
}

int json_vector_parse(struct slice text, struct buf *out)
{
	const struct slice bom = slice_str("\xef\xbb\xbf");
	size_t at = slice_has_prefix(text, bom) ? bom.len : 0;
	struct json_member member;
	struct json_reader r;
	int code = 0;

	while (at < text.len && text.data[at] != '\0' &&
	       strchr(" \t\r\n", text.data[at]) != NULL)
		at++;
	if (at == text.len || text.data[at] != '[')
		return err_set(KV_EDATA, "a vector must be a JSON array of "
					 "numbers in UTF-8, such as [0.5, -1]");
	r = (struct json_reader){.start = text.data,
				 .at = text.data + at + 1,
				 .end = text.data + text.len,
				 .strict.depth = 1,
				 .closes = ']'};
	while (code == 0 && json_next(&r, &member))
		code = append_number(out, &member.value);
	/* Python writes these, although JSON has no such numbers. */
	if (r.code != 0 && (memmem(text.data, text.len, "NaN", 3) != NULL ||
			    memmem(text.data, text.len, "Infinity", 8) != NULL))
		return err_set(KV_EDATA,
			       "a vector must not contain NaN or Infinity");
	if (code != 0 || r.code != 0)
		return code != 0 ? code : r.code;
	return buf_failed(out) ? json_no_memory()
			       : vector_check(buf_slice(out));
}

int json_field_vector(const struct json_fields *f, struct slice *out)
{
	const struct json_value *v = &f->at[FIELD_VECTOR];
	struct buf vector = {0};
	char *copy;
	int code;

	if (!json_field_given(f, FIELD_VECTOR))
		return 0;
	if (v->type != '[')
		return json_refuse(&f->place, KV_EDATA,
				   "'vector' must be an array of numbers");
	code = json_vector_parse(v->text, &vector);
	copy = code == 0 && vector.data != NULL
		       ? arena_alloc(f->arena, vector.len, 1)
		       : NULL;
	if (copy != NULL)
		*out = slice_of(memcpy(copy, vector.data, vector.len),
				vector.len);
	else if (code == 0)
		code = json_no_memory();
	buf_release(&vector);
	return code;
}

void json_vector_write(struct buf *out, struct slice vector)
{
	buf_append_char(out, '[');
	for (size_t i = 0; i < vector_dims(vector); i++) {
		size_t at;

		if (i != 0)
			buf_append_char(out, ',');
		at = out->len;
		buf_printf(out, "%.9g", (double)vector_get(vector, i));
		/* The program's locale may have a decimal comma. */
		for (; at < out->len; at++)
			if (out->data[at] == ',')
				out->data[at] = '.';
	}
	buf_append_char(out, ']');
}
