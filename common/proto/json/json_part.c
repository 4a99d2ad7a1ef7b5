/*
 * json_part.c - see json_part.h.
 */
#include "proto/json/json_part.h"

#include "base/err.h"
#include "base/number.h"
#include "proto/json/json_field.h"
#include "proto/json/json_text.h"
#include "txn/database.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define ENCODED_NAME "base64:"
#define ENCODED_NAME_LEN (sizeof(ENCODED_NAME) - 1)

/* ---- writing ---- */

static void write_string(struct buf *out, struct slice s)
{
	if (json_is_text(s)) {
		json_write_string(out, s);
		return;
	}
	LITERAL(out, "{\"base64\":\"");
	base64_write(out, s);
	LITERAL(out, "\"}");
}

static void write_name(struct buf *out, struct slice s)
{
	if (json_is_text(s) && !slice_has_prefix(s, slice_str(ENCODED_NAME))) {
		json_write_string(out, s);
		return;
	}
	LITERAL(out, "\"" ENCODED_NAME);
	base64_write(out, s);
	buf_append_char(out, '"');
}

static void write_id(struct buf *out, struct stream_id id)
{
	char room[STREAM_ID_TEXT_MAX];

	buf_append_char(out, '"');
	buf_append_slice(out, stream_id_text(id, room));
	buf_append_char(out, '"');
}

static void write_scored(struct buf *out, const struct element *e)
{
	const char *quote = isinf(e->score) ? "\"" : "";
	char room[DOUBLE_TEXT_MAX];

	buf_append_char(out, '[');
	write_string(out, e->name);
	buf_append_char(out, ',');
	buf_append_str(out, quote);
	/* 0.1 rather than 0.10000000000000001. */
	snprintf(room, sizeof(room), "%.15g", e->score);
	if (strtod(room, NULL) == e->score)
		buf_append_str(out, room);
	else
		buf_append(out, room, double_to_text(room, e->score));
	buf_append_str(out, quote);
	buf_append_char(out, ']');
}

static void write_entry(struct buf *out, const struct element *e)
{
	struct slice rest = e->value, s;

	buf_append_char(out, '[');
	write_id(out, e->id);
	LITERAL(out, ",[");
	for (bool first = true; stream_next_word(&rest, &s); first = false) {
		if (!first)
			buf_append_char(out, ',');
		write_string(out, s);
	}
	LITERAL(out, "]]");
}

static void write_element(struct buf *out, enum value_type type,
			  const struct element *e)
{
	if (type == TYPE_HASH) {
		write_name(out, e->name);
		buf_append_char(out, ':');
		write_string(out, e->value);
	} else if (type == TYPE_ZSET) {
		write_scored(out, e);
	} else if (type == TYPE_STREAM) {
		write_entry(out, e);
	} else {
		write_string(out, e->name);
	}
}

void json_elements_write(struct buf *out, const struct part *p)
{
	struct part rest = *p;
	struct element e;

	if (!p->continued)
		buf_append_char(out, p->type == TYPE_HASH ? '{' : '[');
	for (bool first = !p->continued; part_next(&rest, &e) && !e.of_group;
	     first = false) {
		if (!first)
			buf_append_char(out, ',');
		write_element(out, p->type, &e);
	}
	if (!p->more)
		buf_append_char(out, p->type == TYPE_HASH ? '}' : ']');
}

void json_type_write(struct buf *out, const struct part *p)
{
	buf_printf(out, ",\"type\":\"%s\"", type_name(p->type));
	if (p->type != TYPE_STREAM)
		return;
	LITERAL(out, ",\"last_id\":");
	write_id(out, p->stream.last);
	LITERAL(out, ",\"max_deleted_id\":");
	write_id(out, p->stream.max_deleted);
	buf_append_char(out, ',');
	json_write_version(out, "entries_added", p->stream.added);
}

static void write_group_record(struct buf *out, const struct group_record *r)
{
	buf_printf(out, "[\"%s\",",
		   r->kind == KIND_GROUP      ? "group"
		   : r->kind == KIND_CONSUMER ? "consumer"
					      : "pending");
	write_string(out, r->group);
	if (r->kind != KIND_GROUP) {
		buf_append_char(out, ',');
		write_string(out, r->consumer);
		buf_printf(out, ",%" PRIu64, r->time_ms);
	}
	if (r->kind != KIND_CONSUMER) {
		buf_append_char(out, ',');
		write_id(out, r->id);
		buf_printf(out, ",%" PRId64, r->count);
	}
	buf_append_char(out, ']');
}

void json_value_write(struct buf *out, const struct part *p)
{
	struct part entries = *p, rest = *p;
	struct group_record r;
	struct element first;
	bool in_groups =
		p->continued && part_next(&rest, &first) && first.of_group;

	entries.more = true;
	json_elements_write(out, &entries);
	for (rest = *p; p->type == TYPE_STREAM && part_next_group(&rest, &r);
	     in_groups = true) {
		buf_append_str(out, in_groups ? "," : "],\"groups\":[");
		write_group_record(out, &r);
	}
	if (!p->more)
		buf_append_char(out, p->type == TYPE_HASH ? '}' : ']');
}

void json_part_write(struct buf *out, const struct part *p)
{
	struct part alone = *p;

	json_type_write(out, p);
	if (p->continued)
		LITERAL(out, ",\"continued\":true");
	LITERAL(out, ",\"value\":");
	alone.continued = alone.more = false;
	json_value_write(out, &alone);
}

void json_key_write(struct buf *out, struct slice key)
{
	struct slice name;
	unsigned db = key_database(key, &name);

	json_write_bytes(out, "key", name);
	if (db != 0)
		buf_printf(out, ",\"db\":%u", db);
}

/* ---- reading ---- */

struct reading {
	const struct json_fields *f;
	struct part part;
	struct buf elements, fields;
	size_t n;	     /* elements so far */
	struct stream_id id; /* of the last one */
};

static int refuse(const struct reading *r, const char *expected)
{
	return err_because(CAUSE_BAD_ELEMENT,
			   json_refuse(&r->f->place, KV_EDATA,
				       "element %zu of the %s must be %s",
				       r->n + 1, type_name(r->part.type),
				       expected));
}

static int decode(const struct reading *r, struct slice text, struct slice *out)
{
	char *bytes = arena_alloc(r->f->arena, 1, base64_decoded_max(text.len));

	if (bytes == NULL)
		return json_no_memory();
	out->data = bytes;
	return base64_decode(text.data, text.len, bytes, &out->len)
		       ? 0
		       : refuse(r, "standard base64 with padding");
}

/* A number stands for its text. */
static int read_string(const struct reading *r, const struct json_value *v,
		       struct slice *out)
{
	struct json_reader reader = {0};
	struct json_member m;
	int code;

	if (v->type == '"' || v->type == '0') {
		code = json_text(r->f->arena, v, out);
	} else {
		if (v->type == '{' && v->n == 1)
			json_read_value(&reader, v);
		if (v->type != '{' || v->n != 1 || !json_next(&reader, &m) ||
		    !slice_eq(m.name.text, slice_str("base64")) ||
		    m.value.type != '"')
			return refuse(r, "a string or {\"base64\":...}");
		code = json_text(r->f->arena, &m.value, out);
		if (code == 0)
			code = decode(r, *out, out);
	}
	if (code == 0 && out->len > KV_VALUE_MAX)
		return json_refuse(&r->f->place, KV_ETOOBIG,
				   "an element has %zu bytes, over the limit "
				   "of %u",
				   out->len, KV_VALUE_MAX);
	return code;
}

static int read_field(const struct reading *r, const struct json_member *m,
		      struct element *e)
{
	int code = read_string(r, &m->name, &e->name);

	if (code == 0 && slice_has_prefix(e->name, slice_str(ENCODED_NAME)))
		code = decode(r,
			      slice_of(e->name.data + ENCODED_NAME_LEN,
				       e->name.len - ENCODED_NAME_LEN),
			      &e->name);
	return code != 0 ? code : read_string(r, &m->value, &e->value);
}

static bool split_pair(const struct json_value *v, struct json_member pair[2])
{
	struct json_reader reader;

	if (v->type != '[' || v->n != 2)
		return false;
	json_read_value(&reader, v);
	return json_next(&reader, &pair[0]) && json_next(&reader, &pair[1]);
}

static int read_scored(const struct reading *r, const struct json_value *v,
		       struct element *e)
{
	struct json_member pair[2];

	if (!split_pair(v, pair) ||
	    !double_from_text(pair[1].value.text, &e->score))
		return refuse(r, "[member, score]");
	return read_string(r, &pair[0].value, &e->name);
}

static int read_entry(struct reading *r, const struct json_value *v,
		      struct element *e)
{
	struct json_member pair[2] = {0}, m;
	const struct json_value *fields = &pair[1].value;
	struct json_reader reader;
	int code = 0;

	if (!split_pair(v, pair) ||
	    !stream_id_parse(pair[0].value.text, 0, &e->id) ||
	    fields->type != '[' || fields->n == 0 || fields->n % 2 != 0)
		return refuse(r, "[\"MS-SEQ\", [field, value, ...]]");
	if (stream_id_cmp(r->id, e->id) >= 0)
		return refuse(r, "above 0-0 and the ID before it");
	r->id = e->id;
	buf_clear(&r->fields);
	json_read_value(&reader, fields);
	while (code == 0 && json_next(&reader, &m)) {
		struct slice s = {0};

		code = read_string(r, &m.value, &s);
		if (code == 0)
			part_add_string(&r->fields, s);
	}
	e->value = buf_slice(&r->fields);
	return code == 0 && buf_failed(&r->fields) ? json_no_memory() : code;
}

static int read_elements(struct reading *r, const struct json_value *v)
{
	enum value_type type = r->part.type;
	struct json_reader reader;
	struct json_member m;

	if (v->type != (type == TYPE_HASH ? '{' : '[') ||
	    (r->f->base64 & FIELD_BIT(FIELD_VALUE)) != 0)
		return json_refuse(&r->f->place, KV_EDATA,
				   "the 'value' of a %s must be an %s",
				   type_name(type),
				   type == TYPE_HASH ? "object" : "array");
	json_read_value(&reader, v);
	for (; json_next(&reader, &m); r->n++) {
		struct element e = {0};
		int code = type == TYPE_HASH   ? read_field(r, &m, &e)
			   : type == TYPE_ZSET ? read_scored(r, &m.value, &e)
			   : type == TYPE_STREAM
				   ? read_entry(r, &m.value, &e)
				   : read_string(r, &m.value, &e.name);

		if (code != 0)
			return code;
		part_add(&r->elements, type, &e);
	}
	return 0;
}

/* The items of an array, as strings. Returns their number, or 0. */
static size_t read_items(const struct reading *r, const struct json_value *v,
			 struct slice *items, size_t max)
{
	struct json_reader reader;
	struct json_member m;
	size_t n = 0;

	if (v->type != '[' || v->n > max)
		return 0;
	for (json_read_value(&reader, v); json_next(&reader, &m); n++)
		if (read_string(r, &m.value, &items[n]) != 0)
			return 0;
	return n;
}

static bool read_group_record(const struct reading *r,
			      const struct json_value *v,
			      struct group_record *g)
{
	struct slice items[6];
	size_t n = read_items(r, v, items, 6);
	int64_t time = 0;

	if (n == 4 && slice_eq(items[0], slice_str("group")))
		*g = (struct group_record){.kind = KIND_GROUP};
	else if (n == 4 && slice_eq(items[0], slice_str("consumer")))
		*g = (struct group_record){.kind = KIND_CONSUMER};
	else if (n == 6 && slice_eq(items[0], slice_str("pending")))
		*g = (struct group_record){.kind = KIND_PENDING};
	else
		return false;
	g->group = items[1];
	if (g->kind != KIND_GROUP) {
		g->consumer = items[2];
		if (!int_from_text(items[3], &time) || time < 0)
			return false;
	}
	g->time_ms = (uint64_t)time;
	return group_names_fit(g) &&
	       (g->kind == KIND_CONSUMER ||
		(stream_id_parse(items[n - 2], 0, &g->id) &&
		 int_from_text(items[n - 1], &g->count) &&
		 g->count >=
			 (g->kind == KIND_GROUP ? ENTRIES_READ_UNKNOWN : 0)));
}

static int read_groups(struct reading *r, const struct json_value *v)
{
	struct group_record record;
	struct json_reader reader;
	struct json_member m;

	if (v->type != '[')
		return json_refuse(&r->f->place, KV_EDATA,
				   "'groups' must be an array");
	json_read_value(&reader, v);
	for (size_t n = 1; json_next(&reader, &m); n++) {
		if (!read_group_record(r, &m.value, &record))
			return json_refuse(
				&r->f->place, KV_EDATA,
				"item %zu of 'groups' is not a valid "
				"group, consumer or pending entry",
				n);
		part_add_group(&r->elements, &record);
	}
	return 0;
}

static int read_id(const struct json_fields *f, enum json_field field,
		   struct stream_id *id)
{
	if (!json_field_given(f, field) ||
	    stream_id_parse(f->at[field].text, 0, id))
		return 0;
	return json_refuse(&f->place, KV_EDATA,
			   "a stream ID must be a string such as \"17-0\"");
}

/* What is not given follows from the entries. */
static int read_stream_state(struct reading *r)
{
	const struct json_fields *f = r->f;
	struct part *p = &r->part;
	int code;

	if (p->type != TYPE_STREAM)
		return json_fields_only(f, ~FIELD_STREAM, 0,
					"a collection other than a stream");
	code = read_id(f, FIELD_MAX_DELETED_ID, &p->stream.max_deleted);
	p->stream.last = stream_id_cmp(r->id, p->stream.max_deleted) > 0
				 ? r->id
				 : p->stream.max_deleted;
	if (code == 0)
		code = read_id(f, FIELD_LAST_ID, &p->stream.last);
	if (code == 0 && json_field_given(f, FIELD_GROUPS))
		code = read_groups(r, &f->at[FIELD_GROUPS]);
	if (code == 0)
		code = json_field_version(f, FIELD_ENTRIES_ADDED,
					  &p->stream.added);
	if (code == 0 && stream_id_cmp(p->stream.last, r->id) < 0)
		code = json_refuse(&f->place, KV_EDATA,
				   "'last_id' is below another ID of the "
				   "stream");
	return code;
}

static int read_part(struct reading *r)
{
	const struct json_fields *f = r->f;
	struct slice name = {0};
	int code = json_field_bytes(f, FIELD_TYPE, SIZE_MAX, &name);

	r->part.type = type_from_name(name);
	if (code == 0 &&
	    (r->part.type == TYPE_STRING || r->part.type == VALUE_TYPES))
		code = json_refuse(&f->place, KV_EDATA,
				   "'type' must be hash, list, set, zset or "
				   "stream");
	if (code == 0)
		code = json_field_bool(f, FIELD_CONTINUED, &r->part.continued);
	if (code == 0)
		code = json_field_bool(f, FIELD_MORE, &r->part.more);
	if (code == 0)
		code = json_field_count(f, FIELD_COUNT, &r->part.count);
	if (code == 0 && json_field_given(f, FIELD_VALUE))
		code = read_elements(r, &f->at[FIELD_VALUE]);
	return code != 0 ? code : read_stream_state(r);
}

static int join(struct arena *a, struct slice first, struct slice second,
		struct slice *out)
{
	char *bytes = arena_alloc(a, 1, first.len + second.len);

	if (bytes == NULL)
		return json_no_memory();
	memcpy(bytes, first.data, first.len);
	if (second.len != 0)
		memcpy(bytes + first.len, second.data, second.len);
	*out = slice_of(bytes, first.len + second.len);
	return 0;
}

int json_part_read(const struct json_fields *f, struct slice *bytes)
{
	struct reading r = {.f = f};
	struct buf head = {0};
	int code = read_part(&r);

	part_begin(&head, &r.part);
	if (code == 0)
		code = buf_failed(&head) || buf_failed(&r.elements)
			       ? json_no_memory()
			       : join(f->arena, buf_slice(&head),
				      buf_slice(&r.elements), bytes);
	buf_release(&head);
	buf_release(&r.elements);
	buf_release(&r.fields);
	return code;
}

int json_database_read(const struct json_fields *f, struct slice *key)
{
	char room[DATABASE_PREFIX_BYTES];
	uint64_t db = 0;

	if (json_field_count(f, FIELD_DB, &db) != 0 || db >= DATABASES)
		return json_refuse(&f->place, KV_EDATA,
				   "'db' must be a whole number from 0 to %u",
				   DATABASES - 1);
	return db == 0 ? 0
		       : join(f->arena, database_prefix(room, (unsigned)db),
			      *key, key);
}
