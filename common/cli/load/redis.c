/*
 * redis.c - see redis.h.
 *
 * Each page of SCAN takes three round trips: the names, their types and TTLs,
 * and the first page of every value. Collections that have more are then read
 * one at a time, so a part need not follow the previous part of its key. Where
 * INFO reports fields with TTLs, HPTTL follows each page of a hash.
 */
#include "cli/load/redis.h"

#include "base/clock.h"
#include "base/number.h"
#include "cli/load/redis_info.h"
#include "proto/resp/resp_write.h"
#include "txn/database.h"
#include "types/part.h"

#include <inttypes.h>
#include <stdio.h>

#define PAGE 256
#define PAGE_TEXT "256"
#define CURSOR_MAX STREAM_ID_TEXT_MAX
#define WARNINGS_MAX 20u
#define NO_KEY slice_of(NULL, 0)

struct key {
	struct slice stored, name;
	enum value_type type; /* VALUE_TYPES: it is not copied */
	uint64_t expires_ms;
	bool begun, more;
	bool asked_ttls, has_ttls; /* of a hash's fields */
	char cursor[CURSOR_MAX];   /* of the next page: a number, or a stream ID
				    */
	uint64_t index;		   /* of a list's next page */
};

struct redis {
	struct source *source;
	struct redis_link link;
	bool is_open;
	struct redis_info info; /* at the start; `databases` are those left */
	unsigned db;
	char cursor[CURSOR_MAX]; /* of SCAN; empty at the end of a database */
	struct arena memory;	 /* of the keys */
	struct key *keys;
	size_t nkeys, firsts, rests; /* keys that have had each kind of page */
	size_t ttls_asked;	     /* replies to HPTTL that are due */
	struct buf elements, fields, part;
	bool too_large; /* an element of the page */
	uint64_t omissions;
};

static void warn(const struct redis *r)
{
	if (r->source->options->warn != NULL)
		r->source->options->warn();
}

static void omit(struct redis *r, const struct key *k, const char *what,
		 struct slice why)
{
	char text[KEY_TEXT_MAX];

	if (r->omissions++ >= WARNINGS_MAX)
		return;
	err_set(0, "warning: '%s' in database %u %s%.*s",
		key_text(k->name, text), r->db, what, (int)why.len,
		why.len != 0 ? why.data : "");
	warn(r);
}

int redis_result(const void *state)
{
	const struct redis *r = state;

	if (r->omissions == 0)
		return 0;
	return err_set(KV_EDATA,
		       "the copy lacks what kv cannot hold (%" PRIu64
		       " case%s%s); all the rest was copied",
		       r->omissions, r->omissions == 1 ? "" : "s",
		       r->omissions > WARNINGS_MAX
			       ? ", of which the first are shown"
			       : "");
}

static int invalid(const struct redis *r)
{
	return err_set(KV_EPROTO, "unexpected reply from '%s'",
		       r->link.client.name);
}

static void keep_cursor(char cursor[CURSOR_MAX], struct slice text)
{
	snprintf(cursor, CURSOR_MAX, "%.*s", (int)text.len, text.data);
}

/* ---- the server ---- */

static int begin(struct redis *r)
{
	const struct reader_options *o = r->source->options;
	int code = redis_open(&r->link, o->redis, o->timeout_ms);

	if (code == 0)
		code = redis_info_read(&r->link, &r->info);
	if (r->info.is_cluster != 0) {
		err_set(0, "warning: this is a node of a Redis Cluster; copy "
			   "each of its masters");
		warn(r);
	}
	if (r->info.beyond != 0) {
		r->omissions++;
		err_set(0,
			"warning: database %" PRId64
			" is not copied%s: kv has databases 0 to %u",
			r->info.first_beyond,
			r->info.beyond > 1 ? ", nor are higher ones" : "",
			DATABASES - 1);
		warn(r);
	}
	if (r->info.libraries != 0) {
		r->omissions++;
		err_set(0, "warning: the libraries of FUNCTION LOAD are not "
			   "copied: kv has no functions");
		warn(r);
	}
	return code;
}

static int finish(struct redis *r)
{
	struct redis_info now;
	int code = redis_info_read(&r->link, &now);

	/* A save resets the count. */
	if (code != 0 || now.changes == r->info.changes || now.changes == 0)
		return code;
	err_set(0, "warning: Redis was written to during the copy, which is "
		   "not a snapshot; stop the writers and copy again");
	warn(r);
	return 0;
}

static int select_next(struct redis *r)
{
	struct resp_reply reply;
	unsigned db = (unsigned)__builtin_ctz(r->info.databases);
	char number[INT_TEXT_MAX];

	r->info.databases &= ~(1u << db);
	keep_cursor(r->cursor, slice_str("0"));
	if (db == r->db)
		return 0;
	r->db = db;
	snprintf(number, sizeof(number), "%u", db);
	redis_send(&r->link, "SELECT", NO_KEY, number);
	return redis_expect(&r->link, "SELECT", '+', &reply);
}

/* ---- a page of keys ---- */

static int add_key(struct redis *r, struct slice name)
{
	char *bytes =
		arena_alloc(&r->memory, 1, DATABASE_PREFIX_BYTES + name.len);
	size_t len;

	if (bytes == NULL)
		return source_no_memory(r->source);
	len = database_prefix(bytes, r->db).len;
	if (name.len != 0)
		memcpy(bytes + len, name.data, name.len);
	r->keys[r->nkeys++] = (struct key){
		.stored = slice_of(bytes, len + name.len),
		.name = slice_of(bytes + len, name.len),
		.cursor = "0",
	};
	return 0;
}

static int read_names(struct redis *r)
{
	struct resp_reply reply, cursor, names, name;
	int code;

	redis_send(&r->link, "SCAN", slice_str(r->cursor), "COUNT " PAGE_TEXT);
	code = redis_expect(&r->link, "SCAN", '*', &reply);
	if (code != 0)
		return code;
	if (!redis_element(&reply, &cursor) || !redis_element(&reply, &names) ||
	    names.type != '*' || names.null)
		return invalid(r);
	keep_cursor(r->cursor, cursor.text);
	if (strcmp(r->cursor, "0") == 0)
		r->cursor[0] = '\0';
	arena_empty(&r->memory);
	r->nkeys = r->firsts = r->rests = 0;
	r->keys = arena_alloc(&r->memory, (size_t)names.number + 1,
			      sizeof(*r->keys));
	if (r->keys == NULL)
		return source_no_memory(r->source);
	while (code == 0 && redis_element(&names, &name))
		code = add_key(r, name.text);
	return code;
}

static const char *name_problem(const struct key *k)
{
	if (k->name.len == 0)
		return "its name is empty";
	if (k->stored.len > KV_KEY_MAX)
		return "its name is too long";
	return slice_has_prefix(k->stored, slice_str(KEY_SYSTEM_PREFIX)) &&
			       k->stored.len == k->name.len
		       ? "its name has a reserved prefix"
		       : NULL;
}

static int read_type(struct redis *r, struct key *k)
{
	const char *problem = name_problem(k);
	struct resp_reply reply;
	int code = redis_receive(&r->link, &reply);

	if (code != 0)
		return code;
	k->type = problem == NULL ? type_from_name(reply.text) : VALUE_TYPES;
	if (problem != NULL)
		omit(r, k, "is not copied: ", slice_str(problem));
	else if (reply.type == '-')
		omit(r, k, "is not copied: ", reply.text);
	else if (k->type == VALUE_TYPES &&
		 !slice_eq(reply.text, slice_str("none")))
		omit(r, k, "is not copied: kv has no type ", reply.text);
	if (k->type == VALUE_TYPES)
		return redis_receive(&r->link, &reply);
	code = redis_expect(&r->link, "PTTL", ':', &reply);
	if (code == 0 && reply.number >= 0)
		k->expires_ms = clock_wall_ms() + (uint64_t)reply.number;
	else if (code == 0 && reply.number != -1)
		k->type = VALUE_TYPES;
	return code;
}

static void ask_page(struct redis *r, const struct key *k)
{
	static const char *const commands[VALUE_TYPES] = {
		[TYPE_STRING] = "GET",	[TYPE_HASH] = "HSCAN",
		[TYPE_LIST] = "LRANGE", [TYPE_SET] = "SSCAN",
		[TYPE_ZSET] = "ZSCAN",	[TYPE_STREAM] = "XRANGE",
	};
	char rest[2 * CURSOR_MAX] = "";

	if (k->type == TYPE_LIST)
		snprintf(rest, sizeof(rest), "%" PRIu64 " %" PRIu64, k->index,
			 k->index + PAGE - 1);
	else if (k->type != TYPE_STRING)
		snprintf(rest, sizeof(rest), "%s%s COUNT " PAGE_TEXT, k->cursor,
			 k->type == TYPE_STREAM ? " +" : "");
	redis_send(&r->link, commands[k->type], k->name, rest);
	if (k->type == TYPE_STREAM)
		redis_send(&r->link, "XINFO STREAM", k->name, "");
}

static int read_keys(struct redis *r)
{
	int code = r->cursor[0] == '\0' ? select_next(r) : 0;

	if (code == 0)
		code = read_names(r);
	for (size_t i = 0; code == 0 && i < r->nkeys; i++) {
		redis_send(&r->link, "TYPE", r->keys[i].name, "");
		redis_send(&r->link, "PTTL", r->keys[i].name, "");
	}
	for (size_t i = 0; code == 0 && i < r->nkeys; i++)
		code = read_type(r, &r->keys[i]);
	for (size_t i = 0; code == 0 && i < r->nkeys; i++)
		if (r->keys[i].type != VALUE_TYPES)
			ask_page(r, &r->keys[i]);
	return code;
}

/* ---- a page of a value ---- */

static bool take_entry(struct redis *r, struct resp_reply entry,
		       struct element *e)
{
	struct resp_reply id, words, word;

	if (!redis_element(&entry, &id) || !redis_element(&entry, &words) ||
	    !stream_id_parse(id.text, 0, &e->id))
		return false;
	buf_clear(&r->fields);
	while (redis_element(&words, &word))
		part_add_string(&r->fields, word.text);
	e->value = buf_slice(&r->fields);
	return !buf_failed(&r->fields);
}

/* Fills r->elements, and moves the key's cursor. False: it is no such reply. */
static bool take_elements(struct redis *r, struct key *k,
			  struct resp_reply page)
{
	struct resp_reply list = page, first, second;
	char room[STREAM_ID_TEXT_MAX];
	struct element e = {0};

	k->more = list.number == PAGE;
	k->index += PAGE;
	if (k->type != TYPE_LIST && k->type != TYPE_STREAM) {
		if (!redis_element(&page, &first) ||
		    !redis_element(&page, &list))
			return false;
		keep_cursor(k->cursor, first.text);
		k->more = strcmp(k->cursor, "0") != 0;
	}
	while (redis_element(&list, &first)) {
		e.name = first.text;
		if (k->type == TYPE_HASH || k->type == TYPE_ZSET) {
			if (!redis_element(&list, &second))
				return false;
			e.value = second.text;
		}
		if (k->type == TYPE_ZSET &&
		    !double_from_text(e.value, &e.score))
			return false;
		if (k->type == TYPE_STREAM && !take_entry(r, first, &e))
			return false;
		r->too_large |= e.name.len + e.value.len > KV_VALUE_MAX;
		part_add(&r->elements, k->type, &e);
	}
	if (k->type == TYPE_STREAM) {
		k->more = k->more && stream_id_next(&e.id);
		keep_cursor(k->cursor, stream_id_text(e.id, room));
	}
	return list.type == '*';
}

/* Servers before Redis 7 report only the last ID. *exists is false if the
 * stream is gone. */
static int read_stream_state(struct redis *r, const struct key *k,
			     struct stream_state *state, bool *exists)
{
	struct resp_reply info, name, value;
	int code = redis_receive(&r->link, &info);

	if (code != 0 || !*exists)
		return code;
	*exists = info.type == '*';
	if (!*exists)
		omit(r, k, "is not copied whole: ", info.text);
	while (redis_element(&info, &name) && redis_element(&info, &value)) {
		if (slice_is_word(name.text, "last-generated-id"))
			(void)stream_id_parse(value.text, 0, &state->last);
		else if (slice_is_word(name.text, "max-deleted-entry-id"))
			(void)stream_id_parse(value.text, 0,
					      &state->max_deleted);
		else if (slice_is_word(name.text, "entries-added"))
			state->added = (uint64_t)value.number;
		else if (slice_is_word(name.text, "groups") &&
			 value.number != 0 && !k->begun)
			omit(r, k, "is copied without its consumer groups",
			     NO_KEY);
		else if (slice_is_word(name.text, "iids-tracked") &&
			 value.number != 0 && !k->begun)
			omit(r, k, "is copied without its idempotency IDs",
			     NO_KEY);
	}
	return 0;
}

/* For the fields in r->elements. */
static void ask_field_ttls(struct redis *r, struct key *k)
{
	struct part p = {.type = TYPE_HASH,
			 .elements = buf_slice(&r->elements)};
	size_t n = part_elements(&p);
	struct buf *out = &r->link.client.out;
	char count[INT_TEXT_MAX];
	struct element e;

	if (n == 0)
		return;
	snprintf(count, sizeof(count), "%zu", n);
	resp_array(out, 4 + n);
	resp_bulk_str(out, "HPTTL");
	resp_bulk(out, k->name);
	resp_bulk_str(out, "FIELDS");
	resp_bulk_str(out, count);
	while (part_next(&p, &e))
		resp_bulk(out, e.name);
	k->asked_ttls = true;
	r->ttls_asked++;
}

static int read_field_ttls(struct redis *r)
{
	for (struct key *k = &r->keys[r->rests]; r->ttls_asked != 0; k++) {
		struct resp_reply ttls, ttl;
		int code;

		if (!k->asked_ttls)
			continue;
		k->asked_ttls = false;
		r->ttls_asked--;
		code = redis_receive(&r->link, &ttls);
		if (code != 0)
			return code;
		while (redis_element(&ttls, &ttl))
			k->has_ttls |= ttl.number >= 0;
		if (k->has_ttls)
			omit(r, k, "is copied without the TTLs of its fields",
			     NO_KEY);
		if (ttls.type != '-')
			continue;
		k->has_ttls = true;
		omit(r, k, "may have lost the TTLs of its fields: ", ttls.text);
	}
	return 0;
}

static int make_part(struct redis *r, struct key *k, bool exists,
		     struct change *out)
{
	struct part p = {.type = k->type, .continued = k->begun};
	int code = k->type == TYPE_STREAM
			   ? read_stream_state(r, k, &p.stream, &exists)
			   : 0;

	k->begun = true;
	k->more = k->more && exists;
	if (code != 0 || !exists)
		return code;
	if (k->type == TYPE_HASH && !k->has_ttls &&
	    (r->info.with_field_ttls >> r->db & 1) != 0)
		ask_field_ttls(r, k);
	buf_clear(&r->part);
	part_begin(&r->part, &p);
	buf_append_slice(&r->part, buf_slice(&r->elements));
	if (buf_failed(&r->part) || buf_failed(&r->elements))
		return source_no_memory(r->source);
	out->value = buf_slice(&r->part);
	out->part = true;
	return 1;
}

/* 1 and a record, 0 if the reply makes none, or KV_E... */
static int read_page(struct redis *r, struct key *k, struct change *out)
{
	const char *lost =
		k->begun ? "is not copied whole: " : "is not copied: ";
	struct resp_reply reply;
	int code = redis_receive(&r->link, &reply);
	bool exists;

	if (code != 0)
		return code;
	exists = reply.type != '-' && !reply.null;
	if (reply.type == '-')
		omit(r, k, lost, reply.text);
	buf_clear(&r->elements);
	r->too_large = k->type == TYPE_STRING && reply.text.len > KV_VALUE_MAX;
	if (exists && k->type != TYPE_STRING && !take_elements(r, k, reply))
		return invalid(r);
	if (r->too_large)
		omit(r, k, lost, slice_str("a value exceeds 64 MiB"));
	exists = exists && !r->too_large;
	*out = (struct change){.kind = CHANGE_SET,
			       .key = k->stored,
			       .value = reply.text,
			       .expires_ms = k->expires_ms};
	return k->type == TYPE_STRING ? exists : make_part(r, k, exists, out);
}

static int next_redis(struct source *s, void *state, struct change *out)
{
	struct redis *r = state;
	int code = 0;

	if (!r->is_open) {
		r->source = s;
		r->is_open = true;
		code = begin(r);
	}
	while (code == 0) {
		if (r->firsts < r->nkeys) {
			struct key *k = &r->keys[r->firsts++];

			code = k->type != VALUE_TYPES ? read_page(r, k, out)
						      : 0;
		} else if (r->ttls_asked != 0) {
			code = read_field_ttls(r);
		} else if (r->rests < r->nkeys && !r->keys[r->rests].more) {
			r->rests++;
		} else if (r->rests < r->nkeys) {
			ask_page(r, &r->keys[r->rests]);
			code = read_page(r, &r->keys[r->rests], out);
		} else if (r->cursor[0] != '\0' || r->info.databases != 0) {
			code = read_keys(r);
		} else {
			return finish(r);
		}
	}
	return code;
}

static void release(void *state)
{
	struct redis *r = state;

	if (r->is_open)
		redis_close(&r->link);
	arena_release(&r->memory);
	buf_release(&r->elements);
	buf_release(&r->fields);
	buf_release(&r->part);
}

const struct format format_redis = {sizeof(struct redis), next_redis, release};
