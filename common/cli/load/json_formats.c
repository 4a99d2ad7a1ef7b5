/*
 * json_formats.c - the formats json, object, consul and etcd. The outer arrays
 * and objects are streamed here, so only one element is in memory at a time.
 */
#include "cli/load/source.h"

#include "base/clock.h"
#include "cli/load/json_types.h"
#include "cli/sheet/row_key.h"
#include "proto/json/json_import.h"

#include <inttypes.h>

/* Expiry times in this range, before March 1973, were given in seconds. */
#define SECONDS_FROM UINT64_C(1000000000)
#define SECONDS_BELOW UINT64_C(100000000000)

#define NESTING_MAX 64u

/* An array or object that is being streamed. */
struct container {
	char closer; /* 0: there is none */
	bool begun;  /* it has had an element */
};

struct document {
	struct container outer;
	struct container kvs;	    /* etcd's */
	bool seen;		    /* an outer container */
	bool has_header, has_value; /* etcd's */
	struct buf name;     /* of the current member; the key of a row */
	const char *key;     /* the members that make it; NULL: for records */
	bool has_key_member; /* the first row has, so all must */
	bool may_be_wrapper; /* the only row so far has an array of objects */
	struct json_types *types; /* of --type; or NULL */
	/* With --flatten: the objects that are open within `outer`. */
	struct {
		struct container object;
		size_t path_len; /* up to the names of its members */
	} nested[NESTING_MAX];
	unsigned depth;
	struct buf path;
};

/* ---- the stream ---- */

/* Skips white space: 1 and the next byte, 0 at the end, or KV_E... */
static int peek(struct source *s, char *c)
{
	for (;;) {
		struct slice text = text_unread(&s->in);
		size_t want = text.len != 0 && *text.data == *TEXT_BOM ? 3 : 1;
		int r = text.len < want ? text_need(&s->in, want) : 0;

		s->line = s->lines + 1;
		if (r != 0 || text_unread(&s->in).len == 0)
			return r;
		if (text.len == 0)
			continue;
		text = text_unread(&s->in);
		*c = *text.data;
		if (*c == ' ' || *c == '\t' || *c == '\n' || *c == '\r')
			text_skip(&s->in, 1);
		else if (text_without_bom(text).len != text.len)
			text_skip(&s->in, 3);
		else
			return 1;
		s->lines += *c == '\n';
	}
}

/* The same inside a container: 0 or KV_E... */
static int peek_inside(struct source *s, char *c)
{
	int r = peek(s, c);

	if (r == 0)
		return source_fail(s, KV_EDATA,
				   "not valid JSON: the input is truncated");
	return r < 0 ? r : 0;
}

/* Consumes a value without checking it. It is valid until more is read. */
static int take_value(struct source *s, struct slice *value)
{
	struct json_split split = {0};
	char c;
	int r = peek_inside(s, &c);

	while (r == 0 && !json_split(&split, text_unread(&s->in))) {
		size_t len = text_unread(&s->in).len;

		if (len > RECORD_MAX)
			return source_too_long(s);
		r = text_need(&s->in, len + 1);
		if (text_unread(&s->in).len == len)
			break;
	}
	if (r != 0)
		return r;
	*value = slice_of(text_unread(&s->in).data, split.len);
	source_skip(s, split.len);
	return 0;
}

/* `c` is the next byte. */
static void enter(struct source *s, struct container *x, char c)
{
	text_skip(&s->in, 1);
	*x = (struct container){.closer = c == '[' ? ']' : '}'};
}

/* 1: an element follows. 0: the container has ended. Or KV_E... */
static int next_element(struct source *s, struct container *x)
{
	char c = '\0';
	int r = peek_inside(s, &c);

	if (r != 0)
		return r;
	if (c == x->closer) {
		text_skip(&s->in, 1);
		x->closer = '\0';
		return 0;
	}
	if (x->begun && c != ',')
		return source_fail(s, KV_EDATA,
				   "not valid JSON: a ',' or '%c' is missing",
				   x->closer);
	text_skip(&s->in, x->begun);
	x->begun = true;
	r = peek_inside(s, &c);
	if (r == 0 && c == x->closer)
		return source_fail(s, KV_EDATA,
				   "not valid JSON: a ',' stands before '%c'",
				   c);
	return r != 0 ? r : 1;
}

/* Passes on the result of parsing `text`. A document may be one long line. */
static int blame(const struct source *s, struct slice text, int code)
{
	if (code == 0)
		return 0;
	if (code == KV_EDATA && source_require_text(s, text) != 0)
		return KV_EDATA;
	if (s->lines >= s->line)
		return source_fail(s, code,
				   "in the value from here to line %" PRIu64
				   ": %s",
				   s->lines + 1, err_text());
	if (s->line > s->records)
		return source_fail(s, code, "%s", err_text());
	return source_fail(s, code, "record %" PRIu64 ": %s", s->records + 1,
			   err_text());
}

static int parse_value(struct source *s, struct slice text, struct slice *out)
{
	return blame(s, text, json_import_value(&s->arena, text, out));
}

/* Consumes a member's name and its colon. */
static int take_name(struct source *s, struct buf *name)
{
	struct slice text = {0};
	char c = '\0';
	int r = peek_inside(s, &c);

	if (r == 0 && c != '"')
		return source_fail(s, KV_EDATA,
				   "not valid JSON: a member name is missing");
	if (r == 0)
		r = take_value(s, &text);
	if (r == 0)
		r = parse_value(s, text, &text);
	if (r != 0)
		return r;
	buf_clear(name);
	buf_append_slice(name, text);
	r = buf_failed(name) ? source_no_memory(s) : peek_inside(s, &c);
	if (r == 0 && c != ':')
		return source_fail(s, KV_EDATA,
				   "not valid JSON: a ':' is missing");
	if (r == 0)
		text_skip(&s->in, 1);
	return r;
}

/* As next_element(), through containers that start with `opener` and follow
 * each other. The input must have at least one; `what` describes it. */
static int next_in_documents(struct source *s, struct document *d, char opener,
			     const char *what)
{
	for (;;) {
		char c = '\0';
		int r = d->outer.closer != '\0' ? next_element(s, &d->outer)
						: 0;

		if (r != 0)
			return r;
		r = peek(s, &c);
		if (r < 0 || (r == 0 && d->seen))
			return r;
		if (r == 0 || c != opener)
			return source_fail(s, KV_EDATA, "%sexpected %s",
					   r == 0 ? "the input is empty: " : "",
					   what);
		enter(s, &d->outer, c);
		d->seen = true;
	}
}

/* ---- json ---- */

static int check_expiry(struct source *s, uint64_t expires_ms, uint64_t now_ms)
{
	if (expires_ms >= SECONDS_FROM && expires_ms < SECONDS_BELOW)
		return source_fail(s, KV_EDATA,
				   "the expiry time %" PRIu64 " is in seconds, "
				   "but expires_ms is in milliseconds",
				   expires_ms);
	if (expires_ms != 0 && expires_ms <= now_ms)
		source_warn(s, WARN_EXPIRED,
			    "the expiry time %" PRIu64
			    " is in the past, so the "
			    "key is deleted",
			    expires_ms);
	return 0;
}

/* Records stand in arrays, or simply follow each other. */
static int find_record(struct source *s, struct document *d)
{
	for (;;) {
		char c = '\0';
		int r = d->outer.closer != '\0' ? next_element(s, &d->outer)
						: 0;

		if (r != 0)
			return r;
		r = peek(s, &c);
		if (r != 1 || c != '[')
			return r;
		enter(s, &d->outer, c);
	}
}

/* A member that has the whole name goes before a list and before @row. */
static int make_key(struct source *s, struct document *d, struct slice row)
{
	struct slice list = slice_str(d->key), cell = {0};
	int r = 0;

	buf_clear(&d->name);
	if (s->records == 0)
		d->has_key_member = json_import_key(&s->arena, row, list,
						    &cell) != KV_ENOTFOUND;
	while (r == 0 && list.data != NULL) {
		struct slice name =
			d->has_key_member ? list : row_key_next_name(&list);

		if (d->has_key_member)
			list.data = NULL;
		r = json_import_key(&s->arena, row, name, &cell);
		if ((r == 0 || r == KV_ENOTFOUND) && !d->has_key_member &&
		    slice_eq(name, slice_str(ROW_KEY_NUMBER))) {
			s->numbers_rows = true;
			row_key_add_number(&d->name, s->records + 1,
					   list.data == NULL);
			r = 0;
		} else if (r == 0) {
			row_key_add(&d->name, cell, list.data == NULL);
		}
	}
	return buf_failed(&d->name) ? source_no_memory(s) : r;
}

static int parse_row(struct source *s, struct document *d, struct slice row,
		     struct change *out)
{
	int r = make_key(s, d, row);

	*out = (struct change){.kind = CHANGE_SET, .key = buf_slice(&d->name)};
	if (r == 0)
		r = json_import_row(&s->arena, row, s->options->value_column,
				    &out->value);
	d->may_be_wrapper =
		r == 0 && s->numbers_rows && s->records == 0 &&
		!d->outer.begun &&
		memmem(out->value.data, out->value.len, "\":[{", 4) != NULL;
	return r == KV_ENOTFOUND ? KV_EDATA : r;
}

/* As opposed to a row with members of its own. */
static bool is_record(struct source *s, struct slice text)
{
	struct slice unused;

	return json_import_key(&s->arena, text, slice_str("key"), &unused) !=
		       KV_ENOTFOUND ||
	       json_import_key(&s->arena, text, slice_str("key64"), &unused) !=
		       KV_ENOTFOUND;
}

static int next_json(struct source *s, void *state, struct change *out)
{
	const struct reader_options *o = s->options;
	struct slice text = {0};
	uint64_t now_ms;
	struct document *d = state;
	int r = find_record(s, d);

	if (r == 0 && d->may_be_wrapper && !o->force)
		return source_fail_at(
			s, 1, KV_EDATA,
			"the whole input is one record: if a member holds the "
			"records, extract it with 'jq .NAME'; otherwise use "
			"--force");
	if (r == 0 && d->types != NULL)
		return json_types_check(d->types);
	if (r != 1)
		return r;
	r = take_value(s, &text);
	if (r != 0)
		return r;
	if (text.len == 0 || text.data[0] != '{')
		return source_fail(s, KV_EDATA,
				   "a record must be an object with \"key\" "
				   "and \"value\"");
	now_ms = clock_wall_ms();
	if (s->records == 0)
		d->key = o->named != NAMED_NOTHING && o->key_column == NULL &&
					 !is_record(s, text)
				 ? ROW_KEY_NUMBER
				 : o->key_column;
	s->has_rows = d->key != NULL;
	r = d->key != NULL ? parse_row(s, d, text, out)
			   : json_import_record(&s->arena, text, now_ms, out);
	if (r == KV_EDATA && d->key == NULL && err_cause() == CAUSE_NONE)
		return err_because(CAUSE_NOT_RECORD, blame(s, text, r));
	if (r == 0 && o->types.n != 0 && d->types == NULL)
		r = json_types_new(&d->types, &o->types);
	if (r == 0 && d->types != NULL && !out->part)
		r = json_types_apply(d->types, &out->value);
	r = blame(s, text, r);
	if (r == 0)
		r = check_expiry(s, out->expires_ms, now_ms);
	return r != 0 ? r : 1;
}

/* ---- object ---- */

/* As next_element(), in the innermost object that has not ended. */
static int next_member(struct source *s, struct document *d)
{
	for (; d->depth != 0; d->depth--) {
		int r = next_element(s, &d->nested[d->depth - 1].object);

		d->path.len = d->nested[d->depth - 1].path_len;
		if (r != 0)
			return r;
	}
	d->path.len = 0;
	return d->outer.closer != '\0' ? next_element(s, &d->outer) : 0;
}

/* Enters the objects that the member begins with. 1: the last is empty. */
static int descend(struct source *s, struct document *d)
{
	for (;;) {
		struct container object;
		char c = '\0';
		int r = take_name(s, &d->name);

		buf_append_slice(&d->path, buf_slice(&d->name));
		if (r == 0)
			r = buf_failed(&d->path) ? source_no_memory(s)
						 : peek_inside(s, &c);
		if (r != 0 || c != '{' || !s->options->flattens)
			return r;
		if (d->depth == NESTING_MAX || d->path.len > KV_KEY_MAX)
			return source_fail(
				s, KV_ETOOBIG,
				"objects are nested too deeply for a key");
		enter(s, &object, c);
		r = next_element(s, &object);
		if (r != 1)
			return r == 0 ? 1 : r;
		buf_append_char(&d->path, s->options->delimiter != '\0'
						  ? s->options->delimiter
						  : ':');
		d->nested[d->depth].object = object;
		d->nested[d->depth++].path_len = d->path.len;
	}
}

static int next_object(struct source *s, void *state, struct change *out)
{
	struct document *d = state;
	struct slice text = {0};
	char c;
	int r;

	if (!d->seen) {
		r = peek(s, &c);
		if (r != 1 || c != '{')
			return r < 0 ? r
				     : source_fail(s, KV_EDATA,
						   "expected a JSON object");
		enter(s, &d->outer, c);
		d->seen = true;
	}
	r = next_member(s, d);
	if (r == 0 && (r = peek(s, &c)) == 1)
		return source_fail(s, KV_EDATA,
				   "unexpected data after the JSON object; "
				   "records need --json");
	if (r != 1)
		return r;
	r = descend(s, d);
	*out = (struct change){.kind = CHANGE_SET,
			       .key = buf_slice(&d->path),
			       .value = slice_str("{}")};
	if (r == 0)
		r = take_value(s, &text);
	s->has_rows = s->options->flattens;
	if (r == 0 && slice_eq(text, slice_str("null")))
		out->value = slice_str("");
	else if (r == 0)
		r = parse_value(s, text, &out->value);
	return r != 0 ? r : 1;
}

/* ---- consul and etcd ---- */

static int take_entry(struct source *s, bool is_etcd, struct change *out)
{
	struct json_entry entry;
	struct slice text = {0};
	int r = take_value(s, &text);

	if (r == 0)
		r = blame(s, text,
			  json_import_entry(&s->arena, text, is_etcd, &entry));
	if (r != 0)
		return r;
	if (!is_etcd && !entry.has_value)
		return source_fail(s, KV_EDATA, "'value' is missing");
	if (entry.has_flags)
		source_warn(s, WARN_DROPPED, "Consul's flags are not stored");
	if (entry.has_lease && !s->options->has_ttl && !s->options->force)
		return source_fail(
			s, KV_EDATA,
			"this key has an etcd lease, and would never "
			"expire: give --ttl, or --force");
	*out = (struct change){
		.kind = CHANGE_SET, .key = entry.key, .value = entry.value};
	return 1;
}

static int next_consul(struct source *s, void *state, struct change *out)
{
	int r = next_in_documents(s, state, '[',
				  "the array that 'consul kv export' writes");

	return r != 1 ? r : take_entry(s, false, out);
}

#define ETCD_OUTPUT "the object that 'etcdctl get -w json' writes"
#define ETCD_HAS_MORE \
	"etcd has more keys than this export: run etcdctl without --limit"

static bool is_member(const struct document *d, const char *name)
{
	return slice_eq(buf_slice(&d->name), slice_str(name));
}

/* Enters "kvs", and skips any other member of the response. */
static int take_etcd_member(struct source *s, struct document *d)
{
	struct slice text = {0};
	char c = '\0';
	int r = take_name(s, &d->name);

	if (r == 0)
		r = peek_inside(s, &c);
	if (r != 0)
		return r;
	d->has_header |= is_member(d, "header") || is_member(d, "kvs");
	if (is_member(d, "kvs") && c == '[') {
		enter(s, &d->kvs, c);
		return 0;
	}
	if (is_member(d, "kvs") && c != 'n')
		return source_fail(s, KV_EDATA, "'kvs' must be an array");
	r = take_value(s, &text);
	if (r == 0 && !slice_eq(text, slice_str("null")))
		r = parse_value(s, text, &text);
	if (r != 0 || !is_member(d, "more") || c != 't')
		return r;
	return source_fail(s, KV_EDATA, ETCD_HAS_MORE);
}

static int end_etcd(struct source *s, const struct document *d)
{
	if (!d->has_header)
		return source_fail_at(s, 1, KV_EDATA, "expected " ETCD_OUTPUT);
	if (s->records != 0 && !d->has_value && !s->options->force)
		return source_fail_at(s, 1, KV_EDATA,
				      "all values are empty, as with etcdctl "
				      "--keys-only; --force stores them so");
	return 0;
}

static int next_etcd(struct source *s, void *state, struct change *out)
{
	struct document *d = state;

	for (;;) {
		int r = d->kvs.closer != '\0' ? next_element(s, &d->kvs) : 0;

		if (r == 1)
			r = take_entry(s, true, out);
		if (r != 0) {
			d->has_value |= r == 1 && out->value.len != 0;
			return r;
		}
		r = next_in_documents(s, d, '{', ETCD_OUTPUT);
		if (r != 1)
			return r != 0 ? r : end_etcd(s, d);
		r = take_etcd_member(s, d);
		if (r != 0)
			return r;
	}
}

static void release(void *state)
{
	struct document *d = state;

	buf_release(&d->name);
	buf_release(&d->path);
	json_types_free(d->types);
}

const struct format format_json = {sizeof(struct document), next_json, release};
const struct format format_object = {sizeof(struct document), next_object,
				     release};
const struct format format_consul = {sizeof(struct document), next_consul,
				     release};
const struct format format_etcd = {sizeof(struct document), next_etcd, release};
