/*
 * json_request.c - see json.h. A table says which fields each op may and must
 * have; what is common to all of them is read in one place.
 */
#include "base/err.h"
#include "ops/ops.h"
#include "proto/json/json_field.h"
#include "proto/json/json_search.h"
#include "proto/json/json_text.h"
#include "proto/json/json_vector.h"
#include "txn/lock_name.h"
#include "txn/name.h"

#include <inttypes.h>
#include <stdcountof.h>

#define KEY FIELD_BIT(FIELD_KEY)
#define VALUE FIELD_BIT(FIELD_VALUE)
#define VECTOR FIELD_BIT(FIELD_VECTOR)
#define PREFIX FIELD_BIT(FIELD_PREFIX)
#define KEYS FIELD_BIT(FIELD_KEYS)
#define ITEMS FIELD_BIT(FIELD_ITEMS)
#define NODE FIELD_BIT(FIELD_NODE)
#define NODE_ADDRESS (NODE | FIELD_BIT(FIELD_ADDRESS))
#define NODES FIELD_BIT(FIELD_NODES)
#define STALE FIELD_BIT(FIELD_STALE)
#define TOKEN FIELD_BIT(FIELD_TOKEN)
#define WHOLE FIELD_BIT(FIELD_WHOLE)
#define PROGRESS FIELD_BIT(FIELD_PROGRESS)
#define COLLECTIONS FIELD_BIT(FIELD_COLLECTIONS)
/* What goes with every write. */
#define WRITE                                               \
	(FIELD_BIT(FIELD_DEBUG) | FIELD_BIT(FIELD_CLIENT) | \
	 FIELD_BIT(FIELD_NUMBER) | FIELD_BIT(FIELD_AGAIN) | \
	 FIELD_BIT(FIELD_LOCK) | TOKEN)
#define RANGE (PREFIX | FIELD_BIT(FIELD_FROM) | FIELD_BIT(FIELD_TO))
#define PAGE                                                 \
	(FIELD_BIT(FIELD_LIMIT) | FIELD_BIT(FIELD_REVERSE) | \
	 FIELD_BIT(FIELD_KEYS_ONLY) | FIELD_BIT(FIELD_CURSOR) | WHOLE)

/* What goes with every search. */
#define SEARCH                                                       \
	(FIELD_BIT(FIELD_QUERY) | PREFIX | FIELD_BIT(FIELD_VALUES) | \
	 FIELD_BIT(FIELD_SNIPPETS) | FIELD_BIT(FIELD_MARK) |         \
	 FIELD_BIT(FIELD_UNMARK) | FIELD_BIT(FIELD_OFFSET) |         \
	 FIELD_BIT(FIELD_WHERE) | FIELD_BIT(FIELD_CALENDAR) |        \
	 FIELD_BIT(FIELD_SKIP_DAMAGED) | STALE)

struct parse {
	struct json_fields f;
	uint64_t now_ms;
	struct request *req;
};

/* ---- lists ---- */

/* A member of "keys": a string, or an object with "key" or "key64". */
static int read_key(struct json_list *l, struct slice *out)
{
	struct json_value member;
	struct json_fields f;
	int code;

	json_list_next(l, &member);
	if (member.type != '"' && member.type != '{')
		return json_refuse(
			&l->place, KV_EDATA,
			"must be a string or an object with 'key64'");
	code = json_list_fields(l, &member, &f);
	if (code == 0 && member.type == '"')
		json_field_add(&f, FIELD_KEY, &member);
	if (code == 0)
		code = json_fields_only(&f, KEY, KEY, "a key");
	return code ? code : json_field_key(&f, out);
}

static int read_keys(struct parse *p)
{
	struct request *req = p->req;
	struct json_list l;
	int code = json_list_begin(&l, &p->f, FIELD_KEYS);

	if (code != 0)
		return code;
	req->keys = arena_alloc(p->f.arena, l.n, sizeof(*req->keys));
	if (req->keys == NULL)
		return json_no_memory();
	for (; code == 0 && req->nkeys < l.n; req->nkeys++)
		code = read_key(&l, &req->keys[req->nkeys]);
	return code;
}

static int new_changes(struct parse *p, size_t n)
{
	struct request *req = p->req;

	req->changes = arena_alloc(p->f.arena, n, sizeof(*req->changes));
	if (req->changes == NULL)
		return json_no_memory();
	req->nchanges = n;
	return 0;
}

/* [key, value], or an object. */
/* As json_record_read(), but a string may be a delayed job. */
static int read_job_record(struct json_fields *f, uint64_t now_ms,
			   struct change *out)
{
	uint64_t due_ms = 0;
	int code = json_field_count(f, FIELD_DUE_MS, &due_ms);

	f->have &= ~FIELD_BIT(FIELD_DUE_MS);
	if (code == 0)
		code = json_record_read(f, now_ms, out);
	if (code != 0 || due_ms == 0)
		return code;
	if (out->kind != CHANGE_SET || out->part || out->condition != KV_ALWAYS)
		return err_set(KV_EDATA, "'due_ms' requires a string value and "
					 "no condition");
	out->due_ms = due_ms;
	return 0;
}

static int read_item(struct parse *p, struct json_list *l, struct change *out)
{
	static const enum json_field pair[] = {FIELD_KEY, FIELD_VALUE};
	struct json_value member;
	struct json_fields f;
	int code;

	json_list_next(l, &member);
	if (member.type != '[' && member.type != '{')
		return json_refuse(&l->place, KV_EDATA,
				   "must be a pair, [key, value], or an "
				   "object");
	code = json_list_fields(l, &member, &f);
	if (code == 0 && member.type == '[') {
		struct json_reader r;
		struct json_member part;

		json_read_value(&r, &member);
		for (int i = 0; i < 2 && json_next(&r, &part); i++)
			if (part.value.type == '"')
				json_field_add(&f, pair[i], &part.value);
		if (member.n != 2 || f.have != (KEY | VALUE))
			return json_refuse(&l->place, KV_EDATA,
					   "a pair must be two strings, key "
					   "and value");
	}
	if (code == 0 && p->req->op == OP_PUSH)
		return read_job_record(&f, p->now_ms, out);
	return code ? code : json_record_read(&f, p->now_ms, out);
}

static int read_items(struct parse *p)
{
	struct json_list l;
	int code = json_list_begin(&l, &p->f, FIELD_ITEMS);

	if (code == 0)
		code = new_changes(p, l.n);
	for (size_t i = 0; code == 0 && i < l.n; i++)
		code = read_item(p, &l, &p->req->changes[i]);
	p->req->has_range = json_field_given(&p->f, FIELD_REPLACE);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_KEEP,
				       &p->req->keeps_checked);
	return code ? code
		    : json_field_bytes(&p->f, FIELD_REPLACE, KV_KEY_MAX,
				       &p->req->range.prefix);
}

/* ---- operations ---- */

static int read_set(struct parse *p)
{
	struct change *c;
	int code = new_changes(p, 1);

	if (code != 0)
		return code;
	c = p->req->changes;
	*c = (struct change){.kind = CHANGE_SET};
	code = json_field_key(&p->f, &c->key);
	if (code == 0)
		code = json_field_bytes(&p->f, FIELD_VALUE, KV_VALUE_MAX,
					&c->value);
	if (code == 0 && json_field_given(&p->f, FIELD_VECTOR))
		code = json_field_vector(&p->f, &c->vector);
	if (code == 0)
		code = json_field_integer(&p->f, FIELD_BY, &p->req->by);
	if (code == 0 && (p->f.have & FIELD_CONDITION) != 0)
		code = json_field_condition(&p->f, c);
	return code ? code : json_field_ttl(&p->f, p->now_ms, &c->expires_ms);
}

/* A whole number from min to max, if it is given. */
static int read_bounded(struct parse *p, enum json_field field,
			const char *name, uint64_t min, uint64_t max,
			uint64_t *out)
{
	int code = json_field_count(&p->f, field, out);

	if (code == 0 && json_field_given(&p->f, field) &&
	    (*out < min || *out > max))
		code = err_set(KV_EDATA,
			       "'%s' must be a whole number from %" PRIu64
			       " to %" PRIu64,
			       name, min, max);
	return code;
}

/* Repeats the change of a push for each member of "values". */
static int read_values(struct parse *p)
{
	const struct change common = p->req->changes[0];
	struct json_list l;
	int code = json_list_begin(&l, &p->f, FIELD_VALUES);

	if (code == 0 && l.n == 0)
		code = err_set(KV_EDATA, "'values' must not be empty");
	if (code == 0)
		code = push_check_count(common.key, l.n, p->req->delay_ms != 0);
	if (code == 0)
		code = new_changes(p, l.n);
	for (size_t i = 0; code == 0 && i < l.n; i++) {
		struct json_value member;
		struct json_fields f;

		json_list_next(&l, &member);
		if (member.type != '"' && member.type != '{')
			return json_refuse(
				&l.place, KV_EDATA,
				"must be a string or an object with 'value64'");
		code = json_list_fields(&l, &member, &f);
		if (code == 0 && member.type == '"')
			json_field_add(&f, FIELD_VALUE, &member);
		if (code == 0)
			code = json_fields_only(&f, VALUE, VALUE, "a value");
		p->req->changes[i] = common;
		if (code == 0)
			code = json_field_bytes(&f, FIELD_VALUE, KV_VALUE_MAX,
						&p->req->changes[i].value);
	}
	return code;
}

static int read_due_jobs(struct parse *p)
{
	struct request *req = p->req;
	int code = json_fields_only(&p->f,
				    ~(FIELD_BIT(FIELD_PREFIX) | VALUE | VECTOR |
				      FIELD_DEADLINE | FIELD_BIT(FIELD_DELAY) |
				      FIELD_BIT(FIELD_VALUES) |
				      FIELD_BIT(FIELD_FIRST) | KEYS),
				    0, "'push' with 'items'");

	req->delay_ms = DELAY_UNTIL_DUE;
	if (code == 0)
		code = read_items(p);
	if (code == 0 && (req->nchanges == 0 || req->nchanges > DUE_JOBS_MAX))
		return err_set(KV_EDATA, "'push' takes 1 to %u items",
			       DUE_JOBS_MAX);
	for (size_t i = 0; code == 0 && i < req->nchanges; i++)
		if (change_due_ms(&req->changes[i]) == 0)
			code = err_set(KV_EDATA, "each item needs 'due_ms'");
	return code;
}

static int put_first(struct parse *p, struct slice *prefix)
{
	char *marked = arena_alloc(p->f.arena, 1, prefix->len + 1);

	if (name_is_bare(*prefix))
		return err_set(
			KV_EDATA,
			"'first' requires a prefix that ends with a separator");
	if (marked == NULL)
		return json_no_memory();
	*(char *)mempcpy(marked, prefix->data, prefix->len) = *FIRST_MARK;
	*prefix = slice_of(marked, prefix->len + 1);
	return 0;
}

static int read_push(struct parse *p)
{
	struct slice *key;
	int code;

	if (json_field_given(&p->f, FIELD_ITEMS))
		return read_due_jobs(p);
	code = json_fields_only(&p->f, p->f.have, FIELD_BIT(FIELD_PREFIX),
				"'push'");
	if (code == 0)
		code = read_set(p);
	if (code != 0)
		return code;
	key = &p->req->changes[0].key;
	code = json_field_bytes(&p->f, FIELD_PREFIX, KV_KEY_MAX, key);
	if (code == 0)
		code = read_bounded(p, FIELD_DELAY, "delay_ms", 0,
				    (uint64_t)JSON_TTL_MAX_S * 1000,
				    &p->req->delay_ms);
	if (code != 0)
		return code;
	if (key->len == 0)
		return err_set(KV_EDATA, "'prefix' must not be empty");
	code = json_field_bool(&p->f, FIELD_FIRST, &p->req->is_first);
	if (code == 0 && p->req->is_first)
		code = put_first(p, key);
	if (code == 0 && json_field_given(&p->f, FIELD_KEYS))
		code = read_keys(p);
	if (code != 0)
		return code;
	if (!json_field_given(&p->f, FIELD_VALUES))
		return json_fields_only(&p->f, p->f.have, VALUE, "'push'");
	code = json_fields_only(&p->f, ~(VALUE | VECTOR), 0,
				"'push' with 'values'");
	return code ? code : read_values(p);
}

static int new_key(struct request *req, struct arena *a)
{
	req->keys = arena_alloc(a, 1, sizeof(*req->keys));
	if (req->keys == NULL)
		return json_no_memory();
	req->nkeys = 1;
	return 0;
}

static int read_get(struct parse *p)
{
	int code = new_key(p->req, p->f.arena);

	return code ? code : json_field_key(&p->f, &p->req->keys[0]);
}

static int read_auth(struct parse *p)
{
	int code = new_key(p->req, p->f.arena);

	return code ? code
		    : json_field_bytes(&p->f, FIELD_TOKEN, SIZE_MAX,
				       &p->req->keys[0]);
}

static int read_delete(struct parse *p)
{
	field_set which = p->f.have & (KEY | KEYS | PREFIX);
	struct request *req = p->req;
	int code;

	if (which != KEY && which != KEYS && which != PREFIX)
		return err_set(KV_EDATA, "'delete' takes exactly one of 'key', "
					 "'keys' and 'prefix'");
	if (which != KEY && (p->f.have & FIELD_CONDITION))
		return err_set(KV_EDATA, "'if' and 'if_version' require 'key', "
					 "not 'keys' or 'prefix'");
	if (which == PREFIX && json_field_given(&p->f, FIELD_CANCEL))
		return err_set(KV_EDATA, "'cancel' requires 'key' or 'keys'");
	if (which == PREFIX) {
		req->has_range = true;
		return json_field_bytes(&p->f, FIELD_PREFIX, KV_KEY_MAX,
					&req->range.prefix);
	}
	code = which == KEYS ? read_keys(p) : read_get(p);
	if (code == 0)
		code = new_changes(p, req->nkeys);
	for (size_t i = 0; code == 0 && i < req->nkeys; i++)
		req->changes[i] = (struct change){.key = req->keys[i],
						  .kind = CHANGE_DELETE};
	req->keys = NULL;
	req->nkeys = 0;
	if (code == 0 && which == KEY)
		code = json_field_condition(&p->f, req->changes);
	return code ? code
		    : json_field_bool(&p->f, FIELD_CANCEL, &req->cancels);
}

static int read_rename(struct parse *p)
{
	struct request *req = p->req;
	bool force = false;
	int code = new_changes(p, 2);

	if (code != 0)
		return code;
	req->changes[0] = (struct change){.kind = CHANGE_DELETE};
	req->changes[1] = (struct change){.kind = CHANGE_SET};
	req->has_range = json_field_given(&p->f, FIELD_PREFIX);
	if (req->has_range == json_field_given(&p->f, FIELD_KEY))
		return err_set(
			KV_EDATA,
			"'rename' takes exactly one of 'key' and 'prefix'");
	code = json_field_bytes(&p->f,
				req->has_range ? FIELD_PREFIX : FIELD_KEY,
				KV_KEY_MAX, &req->changes[0].key);
	if (code == 0)
		code = json_field_bytes(&p->f, FIELD_TO, KV_KEY_MAX,
					&req->changes[1].key);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_REPLACE, &force);
	req->changes[1].condition = force ? KV_ALWAYS : KV_IF_ABSENT;
	if (req->has_range)
		req->range.prefix = req->changes[0].key;
	return code;
}

/* The name of a lock, or how the keys of a queue begin. */
static int read_names(struct parse *p, struct change *c)
{
	struct slice *prefix = &p->req->range.prefix;
	int code = json_field_key(&p->f, &c->key);

	if (code == 0)
		code = json_field_bytes(&p->f, FIELD_PREFIX, KV_KEY_MAX,
					prefix);
	if (code == 0 && (c->key.len != 0) == (prefix->len != 0))
		code = err_set(KV_EDATA, "exactly one of 'key' and 'prefix' is "
					 "required, and it must not be empty");
	return code;
}

/* The limit of a take, or the failure that an unlock reports. */
static int read_job(struct parse *p)
{
	struct job_options *job = &p->req->job;
	bool exited = json_field_given(&p->f, FIELD_STATUS), died = false;
	uint64_t tries = 0, status = 0;
	int code =
		read_bounded(p, FIELD_TRIES, "tries", 1, JOB_TRIES_MAX, &tries);

	if (code == 0)
		code = json_field_bytes(&p->f, FIELD_DEAD, KV_KEY_MAX,
					&job->dead);
	if (code == 0)
		code = json_field_bytes(&p->f, FIELD_RESULTS, KV_KEY_MAX,
					&job->results);
	if (code == 0)
		code = json_field_bytes(&p->f, FIELD_RESULT, KV_VALUE_MAX,
					&job->result);
	if (code == 0)
		code = read_bounded(p, FIELD_STATUS, "status", 1, UINT8_MAX,
				    &status);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_DIED, &died);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_NESTED, &job->nested);
	if (code == 0 &&
	    exited + died + json_field_given(&p->f, FIELD_IF_VERSION) > 1)
		code = err_set(KV_EDATA, "'status', 'died' and 'if_version' "
					 "are mutually exclusive");
	job->tries = (uint32_t)tries;
	job->status = (uint8_t)status;
	job->end = exited ? JOB_EXITED : died ? JOB_DIED : JOB_RELEASED;
	return code;
}

static int read_seat(struct parse *p, struct change *c)
{
	uint64_t slots = 0;
	int code = read_bounded(p, FIELD_SLOTS, "slots", 0, SLOTS_MAX, &slots);
	char *room = arena_alloc(p->f.arena, 1, c->key.len + SEAT_SUFFIX_BYTES);

	if (code == 0)
		code = json_fields_only(&p->f,
					~(PREFIX | FIELD_BIT(FIELD_HOLD)), KEY,
					"a lock with 'slots'");
	if (code != 0 || room == NULL)
		return code ? code : json_no_memory();
	c->key = seat_name(
		(struct seat){c->key, slots != 0 ? (unsigned)slots : SLOTS_ANY},
		c->value, room);
	return 0;
}

/* What it is about, and who asks. */
static int read_lock(struct parse *p)
{
	struct request *req = p->req;
	uint64_t until = p->now_ms;
	struct change *c;
	int code = new_changes(p, 1);

	if (code != 0)
		return code;
	c = req->changes;
	*c = (struct change){.kind = CHANGE_NOTHING};
	code = read_names(p, c);
	if (code == 0)
		code = json_field_condition(&p->f, c);
	if (code == 0)
		code = json_field_bytes(&p->f, FIELD_VALUE, LOCK_HOLDER_MAX,
					&c->value);
	if (code == 0 && c->value.len == 0)
		code = err_set(KV_EDATA,
			       "'value' must identify the lock holder");
	if (code == 0 && json_field_given(&p->f, FIELD_SLOTS))
		code = read_seat(p, c);
	if (code == 0)
		code = json_field_ttl(&p->f, p->now_ms, &until);
	if (code == 0)
		code = json_field_count(&p->f, FIELD_WAIT, &req->wait_ms);
	if (code == 0)
		code = json_field_version(&p->f, FIELD_TOKEN, &req->token);
	req->ttl_ms = until - p->now_ms;
	return code ? code : read_job(p);
}

static int read_unlock(struct parse *p)
{
	const field_set others = PREFIX | FIELD_BIT(FIELD_TTL) |
				 FIELD_CONDITION | FIELD_BIT(FIELD_STATUS) |
				 FIELD_BIT(FIELD_DIED);
	bool hold = false;
	int code = json_field_bool(&p->f, FIELD_HOLD, &hold);

	if (code == 0 && hold)
		code = json_fields_only(&p->f, ~others, KEY,
					"'unlock' with 'hold'");
	p->req->job.action = hold ? JOB_END_HOLD : JOB_PLAIN;
	return code ? code : read_lock(p);
}

static int read_range(struct parse *p)
{
	const struct json_fields *f = &p->f;
	struct range *r = &p->req->range;
	int code = json_field_bytes(f, FIELD_PREFIX, KV_KEY_MAX, &r->prefix);

	if (code == 0)
		code = json_field_bytes(f, FIELD_FROM, KV_KEY_MAX, &r->from);
	if (code == 0)
		code = json_field_bytes(f, FIELD_TO, KV_KEY_MAX, &r->to);
	if (code == 0)
		code = json_field_count(f, FIELD_LIMIT, &r->limit);
	if (code == 0)
		code = json_field_bool(f, FIELD_REVERSE, &r->reverse);
	if (code == 0)
		code = json_field_bool(f, FIELD_KEYS_ONLY, &r->keys_only);
	if (code == 0)
		code = json_field_bool(f, FIELD_WHOLE, &r->whole);
	if (code == 0)
		code = json_field_bytes(f, FIELD_CURSOR, SIZE_MAX,
					&p->req->cursor);
	return code;
}

static int read_scan(struct parse *p)
{
	struct request *req = p->req;
	int code = read_range(p);

	if (code == 0)
		code = json_field_bool(&p->f, FIELD_SIZES, &req->wants_sizes);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_SAMPLE, &req->samples);
	if (code == 0 && req->wants_sizes && req->range.keys_only)
		code = err_set(KV_EDATA,
			       "'sizes' cannot be combined with 'keys_only'");
	if (code == 0 && req->samples &&
	    (!req->wants_sizes || req->cursor.len != 0))
		code = err_set(
			KV_EDATA,
			"'sample' requires 'sizes', and has no 'cursor'");
	if (code == 0)
		code = json_field_bytes(&p->f, FIELD_SEPARATORS, 256,
					&req->separators);
	if (code == 0 && req->separators.len != 0 &&
	    (!req->wants_sizes || req->samples || req->range.reverse ||
	     req->range.whole || req->range.to.len != 0))
		code = err_set(KV_EDATA,
			       "'separators' requires 'sizes', and excludes "
			       "'sample', 'reverse', 'whole' and 'to'");
	return code;
}

static int read_info(struct parse *p)
{
	return json_field_bool(&p->f, FIELD_TIMINGS, &p->req->wants_timings);
}

static int read_ping(struct parse *p)
{
	int code = json_field_bool(&p->f, FIELD_AT, &p->req->wants_position);

	if (code != 0)
		return code;
	return json_field_bool(&p->f, FIELD_INFO, &p->req->wants_identity);
}

static int read_census(struct parse *p)
{
	const field_set names = PREFIX | FIELD_BIT(FIELD_DEAD);
	const field_set others =
		FIELD_BIT(FIELD_FROM) | FIELD_BIT(FIELD_LIMIT) |
		FIELD_BIT(FIELD_JOBS) | FIELD_BIT(FIELD_RESULTS) |
		FIELD_BIT(FIELD_DIED) | FIELD_BIT(FIELD_AFTER);
	int code = json_fields_only(&p->f, ~others, names,
				    "'locks' with 'dead' or 'nested'");

	p->req->job.action = JOB_CENSUS;
	if (code == 0)
		code = read_job(p);
	if (code == 0 && p->req->job.dead.len == 0)
		code = err_set(KV_EDATA, "'dead' must not be empty");
	return code ? code : read_range(p);
}

static int read_locks(struct parse *p)
{
	bool jobs = false, results = false, died = false;
	int code = json_field_bool(&p->f, FIELD_JOBS, &jobs);

	if (p->f.have & (FIELD_BIT(FIELD_DEAD) | FIELD_BIT(FIELD_NESTED)))
		return read_census(p);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_RESULTS, &results);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_DIED, &died);
	if (code == 0 && jobs + results + died > 1)
		code = err_set(KV_EDATA, "'jobs', 'results' and 'died' are "
					 "mutually exclusive");
	if (code == 0 && !died && json_field_given(&p->f, FIELD_AFTER))
		code = err_set(KV_EDATA, "'after' needs 'died'");
	if (code == 0)
		code = json_field_version(&p->f, FIELD_AFTER,
					  &p->req->job.after);
	p->req->job.action = jobs      ? JOB_LIST
			     : results ? JOB_RESULTS
			     : died    ? JOB_DEATHS
				       : JOB_PLAIN;
	return code ? code : read_range(p);
}

static int read_follow(struct parse *p)
{
	int code = json_field_bytes(&p->f, FIELD_PREFIX, KV_KEY_MAX,
				    &p->req->range.prefix);

	if (code == 0)
		code = json_field_bool(&p->f, FIELD_DAMAGED,
				       &p->req->past_damage);
	p->req->has_goal = json_field_given(&p->f, FIELD_TO);
	if (code == 0)
		code = json_field_version(&p->f, FIELD_TO, &p->req->goal);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_RAW, &p->req->raw);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_TIMES,
				       &p->req->wants_times);
	return code ? code
		    : json_field_bytes(&p->f, FIELD_AFTER, SIZE_MAX,
				       &p->req->cursor);
}

static int read_order(struct parse *p)
{
	struct cluster_order *order = &p->req->order;
	int code = json_field_bytes(&p->f, FIELD_NODE, SIZE_MAX, &order->node);

	if (code == 0)
		code = json_field_bytes(&p->f, FIELD_ADDRESS, SIZE_MAX,
					&order->address);
	return code ? code
		    : json_field_bytes(&p->f, FIELD_NODES, SIZE_MAX,
				       &order->nodes);
}

static int read_floor(struct parse *p)
{
	return json_field_version(&p->f, FIELD_VALUE, &p->req->floor);
}

static int read_search(struct parse *p)
{
	return json_search_read(&p->f, p->req);
}

#define OP(name) {name, sizeof(name) - 1}, "'" name "'"
#define SET (KEY | FIELD_DEADLINE | FIELD_CONDITION | WRITE)
#define BY FIELD_BIT(FIELD_BY)

static const struct op_rule {
	struct slice name;
	const char *shown;
	field_set allowed; /* besides "op", "id" and "progress" */
	field_set required;
	int (*read)(struct parse *p); /* NULL: no members of its own */
	enum op op;
	enum cluster_order_kind order;
} rules[] = {
	{OP("get"), KEY | STALE | COLLECTIONS, KEY, read_get, OP_GET, 0},
	{OP("set"), SET | VALUE | VECTOR, KEY | VALUE, read_set, OP_SET, 0},
	{OP("mget"), KEYS | STALE | COLLECTIONS, KEYS, read_keys, OP_MGET, 0},
	{OP("delete"),
	 KEY | KEYS | PREFIX | FIELD_CONDITION | WRITE | WHOLE |
		 FIELD_BIT(FIELD_CANCEL),
	 0, read_delete, OP_DELETE, 0},
	{OP("add"), SET | BY, KEY | BY, read_set, OP_ADD, 0},
	{OP("append"), SET | VALUE, KEY | VALUE, read_set, OP_APPEND, 0},
	{OP("push"),
	 PREFIX | VALUE | VECTOR | FIELD_DEADLINE | WRITE |
		 FIELD_BIT(FIELD_DELAY) | FIELD_BIT(FIELD_VALUES) | ITEMS |
		 KEYS | FIELD_BIT(FIELD_FIRST),
	 0, read_push, OP_PUSH, 0},
	{OP("touch"), SET, KEY, read_set, OP_TOUCH, 0},
	{OP("rename"),
	 KEY | PREFIX | FIELD_BIT(FIELD_TO) | FIELD_BIT(FIELD_REPLACE) | WRITE,
	 FIELD_BIT(FIELD_TO), read_rename, OP_RENAME, 0},
	{OP("bulk_set"),
	 ITEMS | FIELD_BIT(FIELD_REPLACE) | FIELD_BIT(FIELD_KEEP) | WRITE |
		 WHOLE,
	 ITEMS, read_items, OP_BULK_SET, 0},
	{OP("scan"),
	 RANGE | PAGE | STALE | COLLECTIONS | FIELD_BIT(FIELD_SIZES) |
		 FIELD_BIT(FIELD_SAMPLE) | FIELD_BIT(FIELD_SEPARATORS),
	 0, read_scan, OP_SCAN, 0},
	{OP("count"), RANGE | STALE, 0, read_range, OP_COUNT, 0},
	{OP("follow"),
	 PREFIX | FIELD_BIT(FIELD_AFTER) | FIELD_BIT(FIELD_DAMAGED) |
		 FIELD_BIT(FIELD_TO) | FIELD_BIT(FIELD_RAW) |
		 FIELD_BIT(FIELD_TIMES),
	 0, read_follow, OP_FOLLOW, 0},
	{OP("search_full_text"),
	 SEARCH | FIELD_BIT(FIELD_LIMIT) | FIELD_BIT(FIELD_ANY) |
		 FIELD_BIT(FIELD_FUZZY) | FIELD_BIT(FIELD_FIELD) |
		 FIELD_BIT(FIELD_SORT) | FIELD_BIT(FIELD_COUNT_BY) |
		 FIELD_BIT(FIELD_SUM) | FIELD_BIT(FIELD_SUMMARIES),
	 0, read_search, OP_SEARCH_FULL_TEXT, 0},
	{OP("search_embedding"),
	 SEARCH | KEY | VECTOR | FIELD_BIT(FIELD_TOP_K) |
		 FIELD_BIT(FIELD_HYBRID),
	 0, read_search, OP_SEARCH_EMBEDDING, 0},
	{OP("lock"),
	 KEY | VALUE | FIELD_BIT(FIELD_TTL) | FIELD_BIT(FIELD_WAIT) | TOKEN |
		 FIELD_BIT(FIELD_SLOTS),
	 KEY | VALUE | FIELD_BIT(FIELD_TTL), read_lock, OP_LOCK, 0},
	{OP("unlock"),
	 KEY | PREFIX | VALUE | FIELD_BIT(FIELD_TTL) | TOKEN |
		 FIELD_BIT(FIELD_IF_VERSION) | FIELD_BIT(FIELD_STATUS) |
		 FIELD_BIT(FIELD_DIED) | FIELD_BIT(FIELD_HOLD) |
		 FIELD_BIT(FIELD_TRIES) | FIELD_BIT(FIELD_NESTED) |
		 FIELD_BIT(FIELD_RESULT) | FIELD_BIT(FIELD_SLOTS),
	 VALUE, read_unlock, OP_UNLOCK, 0},
	{OP("take"),
	 PREFIX | VALUE | FIELD_BIT(FIELD_TTL) | FIELD_BIT(FIELD_WAIT) |
		 FIELD_BIT(FIELD_IF) | FIELD_BIT(FIELD_TRIES) |
		 FIELD_BIT(FIELD_DEAD) | FIELD_BIT(FIELD_NESTED) |
		 FIELD_BIT(FIELD_RESULTS),
	 PREFIX | VALUE | FIELD_BIT(FIELD_TTL), read_lock, OP_TAKE, 0},
	{OP("locks"),
	 PREFIX | FIELD_BIT(FIELD_FROM) | FIELD_BIT(FIELD_LIMIT) |
		 FIELD_BIT(FIELD_JOBS) | FIELD_BIT(FIELD_RESULTS) |
		 FIELD_BIT(FIELD_DIED) | FIELD_BIT(FIELD_AFTER) | STALE |
		 FIELD_BIT(FIELD_DEAD) | FIELD_BIT(FIELD_NESTED),
	 0, read_locks, OP_LOCKS, 0},
	{OP("floor"), STALE, 0, NULL, OP_FLOOR, 0},
	{OP("raise_floor"), VALUE | FIELD_BIT(FIELD_LOCK) | TOKEN, VALUE,
	 read_floor, OP_RAISE_FLOOR, 0},
	{OP("info"), FIELD_BIT(FIELD_TIMINGS), 0, read_info, OP_INFO, 0},
	{OP("ping"), FIELD_BIT(FIELD_AT) | FIELD_BIT(FIELD_INFO), 0, read_ping,
	 OP_PING, 0},
	{OP("auth"), FIELD_BIT(FIELD_TOKEN), FIELD_BIT(FIELD_TOKEN), read_auth,
	 OP_AUTH, 0},
	{OP("cluster_add"), NODE_ADDRESS, NODE_ADDRESS, read_order, OP_CLUSTER,
	 CLUSTER_ADD},
	{OP("cluster_remove"), NODE, NODE, read_order, OP_CLUSTER,
	 CLUSTER_REMOVE},
	{OP("cluster_transfer"), NODE, NODE, read_order, OP_CLUSTER,
	 CLUSTER_TRANSFER},
	{OP("cluster_repair"), NODE, NODE, read_order, OP_CLUSTER,
	 CLUSTER_REPAIR},
	{OP("cluster_update"), NODE_ADDRESS, NODE_ADDRESS, read_order,
	 OP_CLUSTER, CLUSTER_UPDATE},
	{OP("cluster_cut"), NODES, NODES, read_order, OP_CLUSTER, CLUSTER_CUT},
};

#define NRULES countof(rules)

struct slice json_op_name(const struct request *req)
{
	size_t i = 0;

	while (rules[i].op != req->op ||
	       (req->op == OP_CLUSTER && rules[i].order != req->order.kind))
		i++;
	return rules[i].name;
}

static int find_rule(const struct parse *p, const struct op_rule **out)
{
	struct slice name = {0};
	char room[JSON_SHOWN_MAX];
	int code = json_field_bytes(&p->f, FIELD_OP, SIZE_MAX, &name);

	if (code != 0)
		return code;
	if (!json_field_given(&p->f, FIELD_OP))
		return err_set(KV_EDATA, "'op' is missing");
	for (size_t i = 0; i < NRULES; i++) {
		if (rules[i].name.len == name.len &&
		    bytes_equal(rules[i].name.data, name.data, name.len)) {
			*out = &rules[i];
			return 0;
		}
	}
	return err_set(KV_EDATA, "unknown op '%s'", json_shown(name, room));
}

/* The write is to happen only under that lock. */
static int read_fence(struct parse *p)
{
	int code = json_field_bytes(&p->f, FIELD_LOCK, LOCK_NAME_MAX,
				    &p->req->lock);

	if (code == 0 &&
	    (p->req->lock.len == 0 || !json_field_given(&p->f, FIELD_TOKEN)))
		code = err_set(KV_EDATA, "'lock' must name a lock and be given "
					 "together with 'token'");
	return code ? code
		    : json_field_version(&p->f, FIELD_TOKEN, &p->req->token);
}

/* What is not the matter itself. */
static int read_extras(struct parse *p)
{
	struct request *req = p->req;
	int code = json_field_bool(&p->f, FIELD_DEBUG, &req->debug_unreliable);
	bool whole = true;

	if (code == 0 && req->op != OP_SCAN)
		code = json_field_bool(&p->f, FIELD_WHOLE, &whole);
	req->per_tag = !whole;
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_STALE, &req->stale_ok);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_PROGRESS,
				       &req->wants_progress);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_COLLECTIONS,
				       &req->wants_parts);
	if (code == 0)
		code = json_field_client(&p->f, &req->once.client);
	if (code == 0)
		code = json_field_count(&p->f, FIELD_NUMBER, &req->once.number);
	if (code == 0)
		code = json_field_bool(&p->f, FIELD_AGAIN, &req->once.again);
	if (code == 0 && json_field_given(&p->f, FIELD_LOCK))
		code = read_fence(p);
	if (code != 0)
		return code;
	if (json_field_given(&p->f, FIELD_CLIENT) !=
	    json_field_given(&p->f, FIELD_NUMBER))
		return err_set(KV_EDATA,
			       "'client' and 'number' must be given together");
	if (req->once.client.len != 0 && req->once.number == 0)
		return err_set(KV_EDATA, "'number' must be a whole number from "
					 "1 to 2^53");
	return 0;
}

/* As it is written, for the reply to have it; empty: it is not as it must be.
 */
static struct slice id_of(const struct json_fields *f)
{
	const struct json_value *v = &f->at[FIELD_ID];
	size_t quote = v->type == '"';

	if ((v->type != '"' && v->type != '0') ||
	    v->text.len + 2 * quote > JSON_ID_MAX)
		return slice_of(NULL, 0);
	return slice_of(v->text.data - quote, v->text.len + 2 * quote);
}

static int refuse_id(const struct json_value *v)
{
	if (v->type != '"' && v->type != '0')
		return err_set(KV_EDATA, "'id' must be a string or a number");
	return err_set(KV_ETOOBIG, "'id' has %zu bytes, over the limit of %u",
		       v->text.len + (v->type == '"' ? 2 : 0), JSON_ID_MAX);
}

int json_request_parse(struct arena *a, struct slice line, uint64_t now_ms,
		       struct request *req, struct slice *id)
{
	const field_set always = FIELD_BIT(FIELD_OP) | FIELD_BIT(FIELD_ID);
	const struct op_rule *rule = NULL;
	struct parse p;
	int code;

	*req = (struct request){.source.raw = line};
	p.now_ms = now_ms;
	p.req = req;
	code = json_fields_read(&p.f, a, line, false);
	*id = slice_of(NULL, 0);
	if (json_field_given(&p.f, FIELD_ID))
		*id = id_of(&p.f);
	if (code == 0)
		code = find_rule(&p, &rule);
	if (code == 0)
		code = json_fields_only(&p.f, rule->allowed | always | PROGRESS,
					rule->required, rule->shown);
	if (code == 0 && id->len == 0 && json_field_given(&p.f, FIELD_ID))
		code = refuse_id(&p.f.at[FIELD_ID]);
	if (code != 0)
		return code;
	req->op = rule->op;
	req->order.kind = rule->order;
	if ((p.f.have & ~(always | KEY | VALUE)) != 0)
		code = read_extras(&p);
	return code != 0 || rule->read == NULL ? code : rule->read(&p);
}

int json_request_set_cursor(struct arena *a, struct request *req,
			    struct slice cursor)
{
	struct slice old = req->source.raw;
	size_t at = (uintptr_t)req->cursor.data - (uintptr_t)old.data;
	size_t len = old.len - req->cursor.len + cursor.len;
	char *line;

	if (at > old.len || req->source.owner != NULL)
		return err_cause_set(CAUSE_BAD_CURSOR, KV_EDATA,
				     "invalid scan cursor: it has escapes, "
				     "or its line is too long");
	line = arena_alloc(a, 1, len);
	if (line == NULL)
		return json_no_memory();
	memcpy(mempcpy(mempcpy(line, old.data, at), cursor.data, cursor.len),
	       req->cursor.data + req->cursor.len, len - at - cursor.len);
	req->source.raw = slice_of(line, len);
	req->cursor = slice_of(line + at, cursor.len);
	return 0;
}

int json_record_parse(struct arena *a, struct slice line, uint64_t now_ms,
		      struct change *out)
{
	struct json_fields f;
	int code = json_fields_read(&f, a, line, false);

	return code ? code : json_record_read(&f, now_ms, out);
}

int json_dump_record_parse(struct arena *a, struct slice line, uint64_t now_ms,
			   struct change *out)
{
	struct json_fields f;
	int code = json_fields_read(&f, a, line, false);

	return code ? code : read_job_record(&f, now_ms, out);
}
