/*
 * json_field.c - see json_field.h.
 */
#include "proto/json/json_field.h"

#include "base/err.h"
#include "base/number.h"
#include "proto/json/json_part.h"
#include "proto/json/json_text.h"
#include "proto/json/json_vector.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>

#define WHOLE_MAX 9007199254740992.0 /* 2^53 */

static_assert(FIELDS <= 128, "each field has a bit");

static const char *const names[FIELDS] = {
	[FIELD_OP] = "op",
	[FIELD_KEY] = "key",
	[FIELD_VALUE] = "value",
	[FIELD_PREFIX] = "prefix",
	[FIELD_FROM] = "from",
	[FIELD_REPLACE] = "replace",
	[FIELD_QUERY] = "query",
	[FIELD_TO] = "to",
	[FIELD_ID] = "id",
	[FIELD_VERSION] = "version",
	[FIELD_KEYS] = "keys",
	[FIELD_ITEMS] = "items",
	[FIELD_TTL] = "ttl",
	[FIELD_EXPIRES_MS] = "expires_ms",
	[FIELD_IF] = "if",
	[FIELD_IF_VERSION] = "if_version",
	[FIELD_DELETE] = "delete",
	[FIELD_LIMIT] = "limit",
	[FIELD_REVERSE] = "reverse",
	[FIELD_KEYS_ONLY] = "keys_only",
	[FIELD_CURSOR] = "cursor",
	[FIELD_DEBUG] = "debug_unreliable",
	[FIELD_NODE] = "node",
	[FIELD_ADDRESS] = "address",
	[FIELD_NODES] = "nodes",
	[FIELD_CLIENT] = "client",
	[FIELD_NUMBER] = "number",
	[FIELD_AGAIN] = "again",
	[FIELD_STALE] = "stale",
	[FIELD_OFFSET] = "offset",
	[FIELD_TOP_K] = "top_k",
	[FIELD_ANY] = "any",
	[FIELD_FUZZY] = "fuzzy",
	[FIELD_SKIP_DAMAGED] = "skip_damaged",
	[FIELD_HYBRID] = "hybrid",
	[FIELD_VALUES] = "values",
	[FIELD_SNIPPETS] = "snippets",
	[FIELD_MARK] = "mark",
	[FIELD_UNMARK] = "unmark",
	[FIELD_BY] = "by",
	[FIELD_OK] = "ok",
	[FIELD_FOUND] = "found",
	[FIELD_DAMAGED] = "damaged",
	[FIELD_RAW] = "raw",
	[FIELD_RESULTS] = "results",
	[FIELD_DELETED] = "deleted",
	[FIELD_STORED] = "stored",
	[FIELD_COUNT] = "count",
	[FIELD_TOTAL] = "total",
	[FIELD_SCORE] = "score",
	[FIELD_SNIPPET] = "snippet",
	[FIELD_LENGTH] = "length",
	[FIELD_INFO] = "info",
	[FIELD_ERROR] = "error",
	[FIELD_MESSAGE] = "message",
	[FIELD_CAUSE] = "cause",
	[FIELD_RENEW] = "renew",
	[FIELD_FINAL] = "final",
	[FIELD_ITEM] = "item",
	[FIELD_LAG] = "lag",
	[FIELD_TOKEN] = "token",
	[FIELD_WHOLE] = "whole",
	[FIELD_LOCK] = "lock",
	[FIELD_WAIT] = "wait_ms",
	[FIELD_LAG_MS] = "lag_ms",
	[FIELD_AFTER] = "after",
	[FIELD_AT] = "at",
	[FIELD_CHANGE] = "change",
	[FIELD_PROGRESS] = "progress",
	[FIELD_VECTOR] = "vector",
	[FIELD_FIELD] = "field",
	[FIELD_DEAD] = "dead",
	[FIELD_DELAY] = "delay_ms",
	[FIELD_TRIES] = "tries",
	[FIELD_NESTED] = "nested",
	[FIELD_CANCEL] = "cancel",
	[FIELD_KEEP] = "keep",
	[FIELD_RESULT] = "result",
	[FIELD_DUE_MS] = "due_ms",
	[FIELD_RESUMED] = "resumed",
	[FIELD_STATUS] = "status",
	[FIELD_DIED] = "died",
	[FIELD_HOLD] = "hold",
	[FIELD_JOBS] = "jobs",
	[FIELD_SIZES] = "sizes",
	[FIELD_SAMPLE] = "sample",
	[FIELD_SEPARATORS] = "separators",
	[FIELD_TIMINGS] = "timings",
	[FIELD_WHERE] = "where",
	[FIELD_SORT] = "sort",
	[FIELD_COUNT_BY] = "count_by",
	[FIELD_SUM] = "sum",
	[FIELD_SUMMARIES] = "summaries",
	[FIELD_CALENDAR] = "calendar",
	[FIELD_SLOTS] = "slots",
	[FIELD_FIRST] = "first",
	[FIELD_ROW] = "row",
	[FIELD_SUMMED] = "summed",
	[FIELD_SKIPPED] = "skipped",
	[FIELD_BYTES] = "bytes",
	[FIELD_ESTIMATED] = "estimated",
	[FIELD_TIMES] = "times",
	[FIELD_COMMITTED_MS] = "committed_ms",
	[FIELD_COLLECTIONS] = "collections",
	[FIELD_TYPE] = "type",
	[FIELD_CONTINUED] = "continued",
	[FIELD_MORE] = "more",
	[FIELD_LAST_ID] = "last_id",
	[FIELD_MAX_DELETED_ID] = "max_deleted_id",
	[FIELD_ENTRIES_ADDED] = "entries_added",
	[FIELD_GROUPS] = "groups",
	[FIELD_DB] = "db",
};

int json_refuse(const struct json_place *place, int code, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	if (place->list == NULL)
		return err_set(code, "%s", text);
	return err_set(code, "%s[%zu]: %s", place->list, place->index, text);
}

/* What belongs to its name if it was given in base64. */
static const char *suffix(const struct json_fields *f, enum json_field field)
{
	return f->base64 & FIELD_BIT(field) ? "64" : "";
}

/* ---- reading them ---- */

static enum json_field find_field(struct slice name, bool *base64)
{
	for (int i = 0; i < FIELDS && name.len != 0; i++) {
		size_t n = 0;

		while (n < name.len && names[i][n] == name.data[n])
			n++;
		if (n == 0 || names[i][n] != '\0')
			continue;
		*base64 = n != name.len;
		if (!*base64 ||
		    (i >= FIELD_KEY && i <= FIELD_TO && name.len - n == 2 &&
		     memcmp(name.data + n, "64", 2) == 0))
			return (enum json_field)i;
	}
	return FIELDS;
}

static int refuse_second(const struct json_fields *f, enum json_field field,
			 bool base64)
{
	if (base64 == ((f->base64 & FIELD_BIT(field)) != 0))
		return json_refuse(&f->place, KV_EDATA, "'%s%s' is given twice",
				   names[field], suffix(f, field));
	return json_refuse(&f->place, KV_EDATA,
			   "'%s' and '%s64' are mutually exclusive",
			   names[field], names[field]);
}

static int add_field(struct json_fields *f, const struct json_member *member)
{
	char room[JSON_SHOWN_MAX];
	enum json_field field;
	struct slice name;
	bool base64 = false;
	int code = json_text(f->arena, &member->name, &name);

	if (code != 0)
		return code;
	field = find_field(name, &base64);
	if (field == FIELDS)
		return f->lenient ? 0
				  : json_refuse(&f->place, KV_EDATA,
						"unknown field '%s'",
						json_shown(name, room));
	if (json_field_given(f, field))
		return refuse_second(f, field, base64);
	json_field_add(f, field, &member->value);
	if (base64)
		f->base64 |= FIELD_BIT(field);
	return 0;
}

/* What is no JSON matters more than what it says. */
static int read_fields(struct json_fields *f, struct json_reader *r)
{
	struct json_member member;
	int code = 0;

	while (json_next(r, &member))
		if (code == 0)
			code = add_field(f, &member);
	return r->code != 0 ? r->code : code;
}

static void begin(struct json_fields *f, struct arena *a,
		  struct json_place place, bool lenient)
{
	f->arena = a;
	f->place = place;
	f->lenient = lenient;
	f->have = 0;
	f->base64 = 0;
}

int json_fields_read(struct json_fields *f, struct arena *a, struct slice line,
		     bool lenient)
{
	struct json_reader r;

	arena_empty(a);
	begin(f, a, (struct json_place){0}, lenient);
	json_read_line(&r, line);
	return read_fields(f, &r);
}

static enum json_field first_field(field_set fields)
{
	int i = 0;

	while ((fields & FIELD_BIT(i)) == 0)
		i++;
	return (enum json_field)i;
}

int json_fields_only(const struct json_fields *f, field_set allowed,
		     field_set required, const char *what)
{
	field_set extra = f->have & ~allowed, lacking = required & ~f->have;
	enum json_field field;

	if (extra != 0) {
		field = first_field(extra);
		return json_refuse(&f->place, KV_EDATA,
				   "'%s%s' is not allowed in %s", names[field],
				   suffix(f, field), what);
	}
	if (lacking != 0)
		return json_refuse(&f->place, KV_EDATA, "'%s' is missing",
				   names[first_field(lacking)]);
	return 0;
}

/* ---- lists ---- */

int json_list_begin(struct json_list *l, const struct json_fields *f,
		    enum json_field field)
{
	const struct json_value *list = &f->at[field];

	if (list->type != '[')
		return err_set(KV_EDATA, "'%s' must be a list", names[field]);
	if (list->n > JSON_LIST_MAX)
		return err_set(KV_ETOOBIG,
			       "'%s' has %u elements, over the limit of %u",
			       names[field], list->n, JSON_LIST_MAX);
	json_read_value(&l->reader, list);
	l->outer = f;
	l->place = (struct json_place){names[field], (size_t)-1};
	l->n = list->n;
	return 0;
}

void json_list_next(struct json_list *l, struct json_value *out)
{
	struct json_member member;

	(void)json_next(&l->reader, &member); /* it was checked before */
	*out = member.value;
	l->place.index++;
}

int json_list_fields(const struct json_list *l, const struct json_value *member,
		     struct json_fields *f)
{
	struct json_reader r;

	begin(f, l->outer->arena, l->place, l->outer->lenient);
	if (member->type != '{')
		return 0;
	json_read_value(&r, member);
	return read_fields(f, &r);
}

/* ---- what they say ---- */

static int refuse_type(const struct json_fields *f, enum json_field field,
		       const char *type)
{
	return json_refuse(&f->place, KV_EDATA, "'%s%s' must be %s",
			   names[field], suffix(f, field), type);
}

int json_field_decode(const struct json_fields *f, enum json_field field,
		      size_t max, struct slice *out)
{
	struct slice s;
	char *bytes;
	int code;

	if (f->at[field].type != '"')
		return refuse_type(f, field, "a string");
	code = json_text(f->arena, &f->at[field], &s);
	if (code != 0)
		return code;
	if (f->base64 & FIELD_BIT(field)) {
		bytes = arena_alloc(f->arena, 1, base64_decoded_max(s.len));
		if (bytes == NULL)
			return json_no_memory();
		if (!base64_decode(s.data, s.len, bytes, &s.len))
			return refuse_type(f, field,
					   "standard base64 with padding");
		s.data = bytes;
	}
	if (s.len > max)
		return json_refuse(&f->place, KV_ETOOBIG,
				   "'%s%s' has %zu bytes, over the limit of "
				   "%zu",
				   names[field], suffix(f, field), s.len, max);
	*out = s;
	return 0;
}

int json_field_key(const struct json_fields *f, struct slice *out)
{
	int code = json_field_bytes(f, FIELD_KEY, KV_KEY_MAX, out);

	if (code == 0 && out->len == 0 && json_field_given(f, FIELD_KEY))
		code = json_refuse(&f->place, KV_EDATA,
				   "'%s%s' must not be empty", names[FIELD_KEY],
				   suffix(f, FIELD_KEY));
	return code;
}

int json_field_bool(const struct json_fields *f, enum json_field field,
		    bool *out)
{
	char type;

	if (!json_field_given(f, field))
		return 0;
	type = f->at[field].type;
	if (type != 't' && type != 'f')
		return refuse_type(f, field, "true or false");
	*out = type == 't';
	return 0;
}

int json_field_count(const struct json_fields *f, enum json_field field,
		     uint64_t *out)
{
	double v = -1;
	int code = 0;

	if (!json_field_given(f, field))
		return 0;
	if (f->at[field].type == '0')
		code = json_number(&f->at[field], &v);
	if (code != 0)
		return code;
	if (!(v >= 0 && v <= WHOLE_MAX) || (double)(uint64_t)v != v)
		return refuse_type(f, field, "a whole number from 0 to 2^53");
	*out = (uint64_t)v;
	return 0;
}

/* Empty: it is not a string. */
static int string_of(const struct json_fields *f, enum json_field field,
		     struct slice *out)
{
	*out = (struct slice){0};
	return f->at[field].type != '"'
		       ? 0
		       : json_text(f->arena, &f->at[field], out);
}

int json_field_client(const struct json_fields *f, struct slice *out)
{
	struct slice digits;
	char *to;
	int code;

	if (!json_field_given(f, FIELD_CLIENT))
		return 0;
	code = string_of(f, FIELD_CLIENT, &digits);
	to = arena_alloc(f->arena, 1, REQUEST_CLIENT);
	if (code != 0 || to == NULL)
		return json_no_memory();
	for (size_t i = 0; i < REQUEST_CLIENT; i++) {
		const char *two = digits.data + 2 * i;

		if (digits.len != 2 * REQUEST_CLIENT || hex_value(two[0]) < 0 ||
		    hex_value(two[1]) < 0)
			return refuse_type(f, FIELD_CLIENT,
					   "32 hexadecimal digits");
		to[i] = (char)(hex_value(two[0]) << 4 | hex_value(two[1]));
	}
	*out = slice_of(to, REQUEST_CLIENT);
	return 0;
}

int json_field_version(const struct json_fields *f, enum json_field field,
		       uint64_t *out)
{
	struct slice digits;
	int code;

	if (!json_field_given(f, field))
		return 0;
	code = string_of(f, field, &digits);
	if (code != 0 || json_parse_u64(digits, out))
		return code;
	return refuse_type(f, field,
			   "a string of decimal digits within 64 bits");
}

int json_field_integer(const struct json_fields *f, enum json_field field,
		       int64_t *out)
{
	struct slice digits;
	double v = NAN;
	int code;

	if (!json_field_given(f, field))
		return 0;
	code = string_of(f, field, &digits);
	if (code == 0 && f->at[field].type == '0')
		code = json_number(&f->at[field], &v);
	if (code != 0 || int_from_text(digits, out))
		return code;
	if (!(fabs(v) <= WHOLE_MAX) || (double)(int64_t)v != v)
		return refuse_type(f, field,
				   "a whole number within 2^53, or a string of "
				   "decimal digits within 64 bits");
	*out = (int64_t)v;
	return 0;
}

int json_field_ttl(const struct json_fields *f, uint64_t now_ms,
		   uint64_t *expires_ms)
{
	const struct json_value *given = &f->at[FIELD_TTL];
	bool absolute = json_field_given(f, FIELD_EXPIRES_MS);
	uint64_t ms;
	double v;
	int code;

	if (absolute && json_field_given(f, FIELD_TTL) && !f->lenient)
		return refuse_type(f, FIELD_EXPIRES_MS,
				   "omitted when 'ttl' is given");
	if (absolute && (now_ms == 0 || !json_field_given(f, FIELD_TTL)))
		return json_field_count(f, FIELD_EXPIRES_MS, expires_ms);
	if (!json_field_given(f, FIELD_TTL))
		return 0;
	if (given->type != '0')
		return refuse_type(f, FIELD_TTL, "a number of seconds");
	code = json_number(given, &v);
	if (code != 0)
		return code;
	if (!(v > 0 && v <= JSON_TTL_MAX_S))
		return refuse_type(f, FIELD_TTL,
				   "above 0 and at most 31557600000 seconds");
	ms = (uint64_t)(v * 1000.0 + 0.5);
	*expires_ms = now_ms + (ms ? ms : 1);
	return 0;
}

int json_field_condition(const struct json_fields *f, struct change *c)
{
	struct slice word = {0};
	int code = json_field_bytes(f, FIELD_IF, SIZE_MAX, &word);

	if (code != 0)
		return code;
	if (json_field_given(f, FIELD_IF_VERSION)) {
		if (json_field_given(f, FIELD_IF))
			return json_refuse(
				&f->place, KV_EDATA,
				"'if' and 'if_version' are mutually exclusive");
		c->condition = KV_IF_VERSION;
		return json_field_version(f, FIELD_IF_VERSION, &c->if_version);
	}
	if (slice_eq(word, slice_str("absent")))
		c->condition = KV_IF_ABSENT;
	else if (slice_eq(word, slice_str("present")))
		c->condition = KV_IF_PRESENT;
	else if (json_field_given(f, FIELD_IF))
		return json_refuse(&f->place, KV_EDATA,
				   "'if' must be \"absent\" or \"present\"");
	return 0;
}

/* One that deletes, or only has a condition, needs no value. */
static int read_kind(const struct json_fields *f, struct change *out)
{
	const field_set value = FIELD_BIT(FIELD_VALUE) | FIELD_DEADLINE |
				FIELD_BIT(FIELD_VECTOR);
	bool deletes = false;
	int code = json_field_bool(f, FIELD_DELETE, &deletes);

	if (code != 0)
		return code;
	if (deletes && json_field_given(f, FIELD_VECTOR))
		return json_refuse(&f->place, KV_EDATA,
				   "a deletion cannot have 'vector'");
	if (deletes && (f->have & value) != 0)
		return json_refuse(&f->place, KV_EDATA,
				   "a deletion cannot have 'value' or 'ttl'");
	if (deletes)
		out->kind = CHANGE_DELETE;
	else if ((f->have & value) == 0 && (f->have & FIELD_CONDITION) != 0)
		out->kind = CHANGE_NOTHING;
	else
		return json_fields_only(f, ~(field_set)0,
					FIELD_BIT(FIELD_VALUE), "a record");
	return 0;
}

int json_record_read(const struct json_fields *f, uint64_t now_ms,
		     struct change *out)
{
	const field_set usual = FIELD_BIT(FIELD_KEY) | FIELD_BIT(FIELD_VALUE);
	const field_set all =
		usual | FIELD_DEADLINE | FIELD_CONDITION | FIELD_BIT(FIELD_DB);
	int code;

	*out = (struct change){.kind = CHANGE_SET,
			       .part = json_field_given(f, FIELD_TYPE)};
	code = out->part ? json_fields_only(f,
					    all | FIELD_BIT(FIELD_TYPE) |
						    FIELD_BIT(FIELD_CONTINUED) |
						    FIELD_STREAM,
					    usual, "a collection")
			 : json_fields_only(f,
					    all | FIELD_BIT(FIELD_DELETE) |
						    FIELD_BIT(FIELD_VECTOR),
					    FIELD_BIT(FIELD_KEY), "a record");
	if (code == 0 && f->have != usual)
		code = read_kind(f, out);
	if (code == 0)
		code = json_field_condition(f, out);
	if (code == 0)
		code = json_field_key(f, &out->key);
	if (code == 0 && json_field_given(f, FIELD_DB))
		code = json_database_read(f, &out->key);
	if (code == 0)
		code = out->part ? json_part_read(f, &out->value)
				 : json_field_bytes(f, FIELD_VALUE,
						    KV_VALUE_MAX, &out->value);
	if (code == 0 && json_field_given(f, FIELD_VECTOR))
		code = json_field_vector(f, &out->vector);
	return code != 0 ? code : json_field_ttl(f, now_ms, &out->expires_ms);
}
