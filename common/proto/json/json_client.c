/*
 * json_client.c - the client's side of replies; see json.h. A server is
 * checked as strictly as a client, save that it may say more than is known
 * here.
 */
#include "base/clock.h"
#include "base/err.h"
#include "proto/json/json_field.h"
#include "proto/json/json_part.h"
#include "proto/json/json_search.h"
#include "proto/json/json_text.h"
#include "proto/json/json_vector.h"

#include <stdio.h>

struct answer {
	struct json_fields f;
	uint64_t now_ms;
	struct reply *reply;
};

/* Keeps the text that is set, and says what it is about. */
static int not_understood(int code)
{
	if (code == KV_ENOMEM)
		return code;
	return err_set(KV_EPROTO, "invalid reply from the server: %s",
		       err_text());
}

static int demand(const struct json_fields *f, field_set fields)
{
	return json_fields_only(f, ~(field_set)0, fields, "");
}

/* The string with a NUL behind it. */
static int read_sentence(struct arena *a, const struct json_value *v,
			 const char **out)
{
	struct slice text;
	char *copy;
	int code = json_text(a, v, &text);

	if (code != 0)
		return code;
	copy = arena_alloc(a, 1, text.len + 1);
	if (copy == NULL)
		return json_no_memory();
	memcpy(copy, text.data, text.len);
	copy[text.len] = '\0';
	*out = copy;
	return 0;
}

static int read_summary(const struct json_fields *f, struct item *item)
{
	struct value_summary *s = arena_alloc(f->arena, 1, sizeof(*s));
	struct slice type = {0};
	int code;

	if (s == NULL)
		return json_no_memory();
	code = json_field_bytes(f, FIELD_TYPE, SIZE_MAX, &type);
	*s = (struct value_summary){.type = type_from_name(type)};
	if (code == 0 && slice_eq(type, slice_str("folder"))) {
		s->type = TYPE_STRING;
		code = json_field_count(f, FIELD_KEYS, &s->keys);
	}
	if (code == 0 && s->type == VALUE_TYPES)
		code = err_set(KV_EDATA, "'type' is unknown");
	if (code == 0)
		code = json_field_count(f, FIELD_BYTES, &s->bytes);
	if (code == 0)
		code = json_field_count(f, FIELD_COUNT, &s->elements);
	item->value = slice_of(s, sizeof(*s));
	item->summary = true;
	return code ? code : json_field_bool(f, FIELD_ESTIMATED, &s->estimated);
}

static int read_value(const struct json_fields *f, struct item *item)
{
	if (json_field_given(f, FIELD_BYTES) &&
	    !json_field_given(f, FIELD_VALUE))
		return read_summary(f, item);
	item->part = json_field_given(f, FIELD_TYPE);
	return item->part ? json_part_read(f, &item->value)
			  : json_field_bytes(f, FIELD_VALUE, SIZE_MAX,
					     &item->value);
}

/* Where there may be no such key, "found" says so. */
static int read_item(struct answer *a, const struct json_fields *f,
		     struct item *item)
{
	bool scan = a->reply->op == OP_SCAN || a->reply->op == OP_LOCKS;
	int code = 0;

	*item = (struct item){.found = true};
	if (a->reply->op != OP_GET && a->reply->op != OP_TAKE)
		code = demand(f, FIELD_BIT(FIELD_KEY));
	if (code == 0 && !scan)
		code = demand(f, FIELD_BIT(FIELD_FOUND));
	if (code == 0)
		code = json_field_bytes(f, FIELD_KEY, SIZE_MAX, &item->key);
	if (code == 0 && !scan)
		code = json_field_bool(f, FIELD_FOUND, &item->found);
	if (code == 0)
		code = json_field_bool(f, FIELD_DAMAGED, &item->damaged);
	if (code == 0 && scan && json_field_given(f, FIELD_KEYS))
		return read_summary(f, item);
	if (code != 0 || !item->found || item->damaged)
		return code;
	code = demand(f, FIELD_BIT(FIELD_VERSION) |
				 (scan ? 0 : FIELD_BIT(FIELD_VALUE)));
	if (code == 0)
		code = read_value(f, item);
	if (code == 0)
		code = json_field_vector(f, &item->vector);
	if (code == 0)
		code = json_field_version(f, FIELD_VERSION, &item->version);
	if (code == 0)
		code = json_field_ttl(f, a->now_ms, &item->expires_ms);
	a->reply->keys_only |= !json_field_given(f, FIELD_VALUE);
	return code;
}

static int new_items(struct answer *a, size_t n)
{
	struct reply *r = a->reply;

	r->items = arena_alloc(a->f.arena, n, sizeof(*r->items));
	if (r->items == NULL)
		return json_no_memory();
	r->nitems = n;
	return 0;
}

static int read_get(struct answer *a)
{
	int code = new_items(a, 1);

	return code ? code : read_item(a, &a->f, &a->reply->items[0]);
}

static int read_taken(struct answer *a)
{
	struct reply *r = a->reply;
	int code = read_get(a);

	if (code != 0)
		return code;
	if (!r->items[0].found) {
		r->nitems = 0;
		return 0;
	}
	code = demand(&a->f, FIELD_BIT(FIELD_KEY) | FIELD_BIT(FIELD_TOKEN));
	if (code == 0)
		code = json_field_version(&a->f, FIELD_TOKEN, &r->version);
	return code ? code : json_field_count(&a->f, FIELD_COUNT, &r->count);
}

static int read_items(struct answer *a, enum json_field field)
{
	struct json_value member;
	struct json_fields f;
	struct json_list l;
	int code = demand(&a->f, FIELD_BIT(field));

	if (code == 0)
		code = json_list_begin(&l, &a->f, field);
	if (code != 0)
		return code;
	code = new_items(a, l.n);
	for (size_t i = 0; code == 0 && i < l.n; i++) {
		json_list_next(&l, &member);
		if (member.type != '{')
			return json_refuse(&l.place, KV_EDATA,
					   "must be an object");
		code = json_list_fields(&l, &member, &f);
		if (code == 0)
			code = read_item(a, &f, &a->reply->items[i]);
	}
	return code;
}

static int read_info(struct answer *a)
{
	const struct json_value *info = &a->f.at[FIELD_INFO];
	struct reply *r = a->reply;
	struct json_member member;
	struct json_reader reader;
	int code = demand(&a->f, FIELD_BIT(FIELD_INFO));

	if (code != 0)
		return code;
	if (info->type != '{')
		return err_set(KV_EDATA, "'info' must be an object");
	r->info = arena_alloc(a->f.arena, info->n, sizeof(*r->info));
	if (r->info == NULL)
		return json_no_memory();
	json_read_value(&reader, info);
	while (code == 0 && json_next(&reader, &member)) {
		struct info_line *line = &r->info[r->ninfo++];

		line->is_number = member.value.type == '0';
		if (!line->is_number && member.value.type != '"')
			return err_set(
				KV_EDATA,
				"'info' must contain only strings and numbers");
		code = read_sentence(a->f.arena, &member.name, &line->name);
		if (code == 0)
			code = json_text(a->f.arena, &member.value,
					 &line->text);
	}
	return code;
}

static int read_error(struct answer *a)
{
	const struct json_fields *f = &a->f;
	const char *name = "", *cause = "";
	int code = demand(f, FIELD_BIT(FIELD_ERROR) | FIELD_BIT(FIELD_MESSAGE));

	if (code != 0)
		return code;
	if (f->at[FIELD_ERROR].type == '"')
		code = read_sentence(f->arena, &f->at[FIELD_ERROR], &name);
	if (code == 0 && f->at[FIELD_MESSAGE].type == '"')
		code = read_sentence(f->arena, &f->at[FIELD_MESSAGE],
				     &a->reply->message);
	if (code == 0 && json_field_given(f, FIELD_CAUSE) &&
	    f->at[FIELD_CAUSE].type == '"')
		code = read_sentence(f->arena, &f->at[FIELD_CAUSE], &cause);
	if (code == 0)
		code = json_field_bool(f, FIELD_FINAL, &a->reply->final);
	if (code == 0)
		code = json_field_count(f, FIELD_ITEM, &a->reply->count);
	if (code != 0)
		return code;
	a->reply->code = err_from_name(name);
	a->reply->cause = cause_from_name(cause);
	if (a->reply->code == 0 || a->reply->message == NULL)
		return err_set(
			KV_EDATA,
			"'error' must be an error code and 'message' a string");
	return 0;
}

/* How far behind the node was; it does not know if it never heard of a leader.
 */
static int read_stale(const struct json_fields *f, struct reply *r)
{
	int code = json_field_bool(f, FIELD_STALE, &r->stale);

	if (json_field_given(f, FIELD_STALE))
		r->lag_ms = UINT64_MAX;
	if (code == 0)
		code = json_field_count(f, FIELD_LAG, &r->lag);
	return code ? code : json_field_count(f, FIELD_LAG_MS, &r->lag_ms);
}

static int read_number(const struct answer *a, enum json_field field)
{
	int code = demand(&a->f, FIELD_BIT(field));

	return code ? code : json_field_count(&a->f, field, &a->reply->count);
}

static int read_scan(struct answer *a)
{
	int code = json_field_bytes(&a->f, FIELD_CURSOR, SIZE_MAX,
				    &a->reply->cursor);

	return code ? code : read_items(a, FIELD_ITEMS);
}

static int read_locks(struct answer *a)
{
	struct reply *r = a->reply;
	int code = json_field_count(&a->f, FIELD_COUNT, &r->count);

	if (code == 0)
		code = json_field_version(&a->f, FIELD_VERSION, &r->version);
	if (code == 0)
		code = json_field_bytes(&a->f, FIELD_FROM, SIZE_MAX,
					&r->cursor);
	return code ? code : read_items(a, FIELD_ITEMS);
}

static int read_floor(const struct answer *a)
{
	int code = demand(&a->f, FIELD_BIT(FIELD_VALUE));

	return code ? code
		    : json_field_version(&a->f, FIELD_VALUE, &a->reply->count);
}

static int read_change_kind(const struct json_fields *f,
			    enum kv_change_kind *kind)
{
	char room[JSON_SHOWN_MAX];
	struct slice name = {0};
	int code = json_field_bytes(f, FIELD_CHANGE, SIZE_MAX, &name);

	if (code != 0)
		return code;
	*kind = KV_CHANGE_SET;
	if (json_field_given(f, FIELD_TYPE))
		return 0;
	for (int i = KV_CHANGE_NONE; i <= KV_CHANGE_DAMAGED; i++) {
		*kind = (enum kv_change_kind)i;
		if (slice_eq(name, slice_str(change_name(*kind))))
			return 0;
	}
	return err_set(KV_EDATA, "unknown change '%s'", json_shown(name, room));
}

static int read_change_item(const struct json_fields *f, uint64_t now_ms,
			    struct reply *reply)
{
	struct item *item = arena_alloc(f->arena, 1, sizeof(*item));
	int code;

	if (item == NULL)
		return json_no_memory();
	*item = (struct item){.found = true};
	reply->items = item;
	reply->nitems = 1;
	code = json_field_bytes(f, FIELD_KEY, SIZE_MAX, &item->key);
	if (code == 0)
		code = json_database_read(f, &item->key);
	if (code == 0)
		code = read_value(f, item);
	if (code == 0)
		code = json_field_vector(f, &item->vector);
	if (code == 0)
		code = json_field_version(f, FIELD_VERSION, &item->version);
	return code ? code : json_field_ttl(f, now_ms, &item->expires_ms);
}

/* A reply to "follow". KV_EDATA, KV_ENOMEM. */
static int read_change(const struct json_fields *f, uint64_t now_ms,
		       struct reply *reply)
{
	int code = json_fields_only(
		f, ~(field_set)0, FIELD_BIT(FIELD_AT) | FIELD_BIT(FIELD_CHANGE),
		"");

	if (code == 0)
		code = json_field_version(f, FIELD_AT, &reply->version);
	if (code == 0)
		code = read_change_kind(f, &reply->change);
	if (code == 0)
		code = json_field_bytes(f, FIELD_CURSOR, SIZE_MAX,
					&reply->cursor);
	if (code == 0)
		code = json_field_count(f, FIELD_COMMITTED_MS,
					&reply->committed_ms);
	if (code == 0 && json_field_given(f, FIELD_KEY))
		code = read_change_item(f, now_ms, reply);
	return code;
}

int json_change_parse(struct arena *a, struct slice line, uint64_t now_ms,
		      struct reply *change, bool *has_resumed)
{
	struct json_fields f;
	int code = json_fields_read(&f, a, line, true);

	*change = (struct reply){.op = OP_FOLLOW};
	if (code == 0)
		code = read_change(&f, now_ms, change);
	if (code == 0)
		code = json_field_bool(&f, FIELD_RESUMED, has_resumed);
	if (code != 0 || change->change == KV_CHANGE_NONE ||
	    change->change == KV_CHANGE_RESET)
		return code;
	code = demand(&f, FIELD_BIT(FIELD_KEY));
	if (code == 0 && change->change == KV_CHANGE_SET &&
	    !json_field_given(&f, FIELD_TYPE))
		code = demand(&f, FIELD_BIT(FIELD_VALUE));
	return code;
}

static int read_answer(struct answer *a)
{
	struct reply *r = a->reply;
	bool found = false;
	int code = 0;

	switch (r->op) {
	case OP_GET:
		return read_get(a);
	case OP_TAKE:
		code = json_field_bool(&a->f, FIELD_RENEW,
				       &r->job.wants_renewal);
		return code != 0 ? code : read_taken(a);
	case OP_MGET:
		return read_items(a, FIELD_RESULTS);
	case OP_PUSH:
		code = demand(&a->f, FIELD_BIT(FIELD_KEY));
		if (code == 0)
			code = json_field_key(&a->f, &r->made);
		break;
	case OP_LOCK:
	case OP_SET:
		code = demand(&a->f, FIELD_BIT(FIELD_VERSION));
		break;
	case OP_ADD:
		code = demand(&a->f, FIELD_BIT(FIELD_VALUE));
		if (code == 0)
			code = json_field_integer(&a->f, FIELD_VALUE, &r->sum);
		break;
	case OP_APPEND:
		code = read_number(a, FIELD_LENGTH);
		break;
	case OP_TOUCH:
		code = demand(&a->f, FIELD_BIT(FIELD_FOUND));
		if (code == 0)
			code = json_field_bool(&a->f, FIELD_FOUND, &found);
		r->count = found;
		break;
	case OP_UNLOCK:
		found = true;
		code = json_field_bool(&a->f, FIELD_FOUND, &found);
		r->job.is_gone = !found;
		if (code == 0)
			code = json_field_bytes(&a->f, FIELD_DEAD, SIZE_MAX,
						&r->made);
		if (code == 0)
			code = read_number(a, FIELD_DELETED);
		break;
	case OP_DELETE:
		code = read_number(a, FIELD_DELETED);
		break;
	case OP_RENAME:
	case OP_BULK_SET:
		code = read_number(a, FIELD_STORED);
		break;
	case OP_LOCKS:
		return read_locks(a);
	case OP_SCAN:
		return read_scan(a);
	case OP_PING:
		return json_field_version(&a->f, FIELD_AT, &r->version);
	case OP_FOLLOW:
		return read_change(&a->f, a->now_ms, r);
	case OP_COUNT:
		return read_number(a, FIELD_COUNT);
	case OP_SEARCH_FULL_TEXT:
	case OP_SEARCH_EMBEDDING:
		return json_hits_read(&a->f, r);
	case OP_INFO:
		return read_info(a);
	case OP_FLOOR:
		return read_floor(a);
	case OP_RAISE_FLOOR:
	case OP_AUTH:
	case OP_CLUSTER:
	case OP_COMMAND: /* not in JSON */
		return 0;
	}
	return code ? code
		    : json_field_version(&a->f, FIELD_VERSION, &r->version);
}

static int read_reply(struct answer *a)
{
	bool ok = false;
	int code;

	if (!json_field_given(&a->f, FIELD_OK) &&
	    json_field_given(&a->f, FIELD_PROGRESS)) {
		a->reply->stage = REPLY_INTERIM;
		code = read_number(a, FIELD_PROGRESS);
		return code ? code : read_stale(&a->f, a->reply);
	}
	code = demand(&a->f, FIELD_BIT(FIELD_OK));
	if (code == 0)
		code = json_field_bool(&a->f, FIELD_OK, &ok);
	if (code != 0)
		return code;
	if (!ok)
		return read_error(a);
	code = read_answer(a);
	return code ? code : read_stale(&a->f, a->reply);
}

int json_reply_parse(struct arena *a, struct slice line, enum op op,
		     uint64_t now_ms, struct reply *reply)
{
	struct answer answer;
	int code;

	*reply = (struct reply){.op = op};
	answer.now_ms = now_ms;
	answer.reply = reply;
	code = json_fields_read(&answer.f, a, line, true);
	if (code == 0)
		code = read_reply(&answer);
	return code ? not_understood(code) : 0;
}
