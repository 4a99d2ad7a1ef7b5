/*
 * redis.c - see redis.h.
 *
 * Each page of SCAN takes three round trips: the names, their types and TTLs,
 * and the first page of every value. Collections that have more are then read
 * one at a time, so a part need not follow the previous part of its key. Where
 * a hash may have fields with TTLs, HPTTL follows each of its pages.
 *
 * A key's first record replaces the key, so it is safe to read one again: when
 * SCAN repeats it, when its type changes, or when a list shifts.
 */
#include "cli/load/redis.h"

#include "base/clock.h"
#include "cli/load/redis_info.h"
#include "cli/load/redis_value.h"
#include "proto/resp/resp_write.h"
#include "txn/database.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#define SCAN_COUNT 256u
#define REREADS_MAX 3u
#define WARNINGS_MAX 20u
/* The count recognises a key that SCAN repeats among this many: 16 MiB. */
#define HASHES_MAX ((size_t)2 << 20)

struct key {
	struct slice stored;
	struct redis_value value; /* `more` is false when the key is done */
	uint64_t expires_ms;
	bool must_reread;
	unsigned rereads;
	bool asked_ttls, has_ttls; /* of a hash's fields */
	bool has_groups;	   /* that are still to be read */
};

struct redis {
	struct source *source;
	struct redis_link link;
	bool is_open;
	struct redis_info info; /* at the start; `databases` are those left */
	struct buf cursor;	/* of SCAN; empty at the end of a database */

	struct arena memory; /* of the keys */
	struct key *keys;
	size_t nkeys, firsts, rests; /* keys that have had each kind of page */
	size_t ttls_asked;	     /* replies to HPTTL that are due */

	struct key *paged;	    /* the key of the last page */
	struct resp_reply elements; /* what is left of that page */
	struct buf part;
	struct redis_groups groups; /* of keys[rests] */

	uint64_t copied;    /* keys, without those in `hashes` */
	struct buf hashes;  /* a uint64_t for each key that was copied lately */
	uint64_t omissions; /* what kv cannot hold */
	uint64_t failures;  /* keys that could not be read */
	int failure;	    /* the code for the last of them */
};

/* ---- the report ---- */

static void warn(const struct redis *r)
{
	if (r->source->options->warn != NULL)
		r->source->options->warn();
}

static void warn_about(const struct redis *r, const struct key *k,
		       const char *what, struct slice why)
{
	char text[KEY_TEXT_MAX];

	err_set(0, "warning: '%s' in database %u %s%.*s",
		key_text(k->value.name, text), r->link.db, what, (int)why.len,
		why.len != 0 ? why.data : "");
	warn(r);
}

static void omit(struct redis *r, const struct key *k, const char *what,
		 struct slice why)
{
	if (r->omissions++ < WARNINGS_MAX)
		warn_about(r, k, what, why);
}

static void fail_key(struct redis *r, const struct key *k, int code,
		     struct slice why)
{
	r->failure = code;
	if (r->failures++ < WARNINGS_MAX)
		warn_about(r, k, "could not be read: ", why);
}

int redis_result(const void *state)
{
	const struct redis *r = state;

	if (r->source->options->redis_keys != NULL)
		*r->source->options->redis_keys = r->copied;
	if (r->failures != 0)
		return err_set(r->failure,
			       "the copy is incomplete: %" PRIu64
			       " key%s could not be read; copy again",
			       r->failures, r->failures == 1 ? "" : "s");
	/* Over Ceph, INFO counts no keys. */
	if (r->info.hides_keys &&
	    (r->copied != r->info.keys || r->info.keys == 0))
		return err_set(KV_EPERM, "the copy may be incomplete: the user "
					 "may not read all keys");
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

static int by_hash(const void *left, const void *right)
{
	const uint64_t *a = left, *b = right;

	return (*a > *b) - (*a < *b);
}

static int count_hashes(struct redis *r)
{
	uint64_t *hashes = (void *)r->hashes.data;
	size_t n = r->hashes.len / sizeof(*hashes);

	if (buf_failed(&r->hashes))
		return source_no_memory(r->source);
	if (n != 0)
		qsort(hashes, n, sizeof(*hashes), by_hash);
	for (size_t i = 0; i < n; i++)
		r->copied += i == 0 || hashes[i] != hashes[i - 1];
	buf_clear(&r->hashes);
	return 0;
}

static void count_key(struct redis *r, const struct key *k)
{
	uint64_t hash = XXH3_64bits(k->stored.data, k->stored.len);

	buf_append(&r->hashes, &hash, sizeof(hash));
}

/* ---- the server ---- */

static void report_server(struct redis *r)
{
	if (r->info.is_cluster) {
		err_set(0,
			"warning: this is a node of a Redis Cluster, with "
			"only the keys of its slots; copy each of its masters");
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
}

static int begin(struct redis *r)
{
	const struct reader_options *o = r->source->options;
	struct resp_reply reply;
	int code = redis_open(&r->link, o->redis, o->timeout_ms);

	if (code == 0)
		code = redis_info_read(&r->link, &r->info);
	/* If it is refused, so are the keys. */
	if (code == 0 && r->info.is_cluster && r->info.is_replica) {
		redis_send(&r->link, "READONLY", REDIS_NO_KEY, "");
		code = redis_receive(&r->link, &reply);
		r->link.readonly = true;
	}
	if (code == 0)
		code = redis_info_probe(&r->link, &r->info);
	if (code == 0 && r->info.is_stale && !o->force)
		return err_set(KV_EDATA,
			       "this replica has lost its master, and may lack "
			       "the latest writes; --force copies it as it is");
	if (code == 0)
		report_server(r);
	return code;
}

static int finish(struct redis *r)
{
	struct redis_info now;
	enum redis_writes writes;
	int code = redis_info_read(&r->link, &now);

	if (code == 0)
		code = count_hashes(r);
	if (code != 0)
		return code;
	r->info.hides_keys |= now.hides_keys;
	writes = redis_info_writes(&r->info, &now);
	if (writes == REDIS_NOT_WRITTEN)
		return 0;
	err_set(0,
		"warning: Redis %s written to during the copy, which is not a "
		"snapshot; stop the writers and copy again",
		writes == REDIS_WRITTEN ? "was" : "may have been");
	warn(r);
	return 0;
}

static int select_next(struct redis *r)
{
	unsigned db = (unsigned)__builtin_ctz(r->info.databases);
	struct resp_reply reply;
	int code;

	r->info.databases &= ~(1U << db);
	if (db == r->link.db)
		return 0;
	code = redis_select(&r->link, db, &reply);
	return code != 0 || db == r->link.db
		       ? code
		       : redis_fail(&r->link, "SELECT", &reply);
}

/* ---- a page of keys ---- */

static void drop_keys(struct redis *r)
{
	for (size_t i = 0; i < r->nkeys; i++)
		buf_release(&r->keys[i].value.cursor);
	arena_empty(&r->memory);
	r->nkeys = r->firsts = r->rests = 0;
}

static int add_key(struct redis *r, struct slice name)
{
	char *bytes =
		arena_alloc(&r->memory, 1, DATABASE_PREFIX_BYTES + name.len);
	size_t len;

	if (bytes == NULL)
		return source_no_memory(r->source);
	len = database_prefix(bytes, r->link.db).len;
	if (name.len != 0)
		memcpy(bytes + len, name.data, name.len);
	r->keys[r->nkeys++] = (struct key){
		.stored = slice_of(bytes, len + name.len),
		.value.name = slice_of(bytes + len, name.len),
	};
	return 0;
}

static int by_name(const void *left, const void *right)
{
	const struct key *a = left, *b = right;

	return slice_cmp(a->stored, b->stored);
}

/* The pages of two readings of one key would be interleaved. */
static void drop_duplicates(struct redis *r)
{
	size_t n = 0;

	qsort(r->keys, r->nkeys, sizeof(*r->keys), by_name);
	for (size_t i = 0; i < r->nkeys; i++)
		if (n == 0 || by_name(&r->keys[n - 1], &r->keys[i]) != 0)
			r->keys[n++] = r->keys[i];
	r->nkeys = n;
}

static int read_names(struct redis *r)
{
	struct resp_reply reply, names, name;
	struct slice cursor;
	int code;

	redis_send_scan(&r->link, "SCAN", REDIS_NO_KEY, buf_slice(&r->cursor),
			SCAN_COUNT);
	code = redis_receive(&r->link, &reply);
	if (code != 0)
		return code;
	if (!redis_split_scan(reply, &cursor, &names))
		return redis_fail(&r->link, "SCAN", &reply);
	buf_clear(&r->cursor);
	buf_append_slice(&r->cursor, cursor);
	drop_keys(r);
	r->keys = arena_alloc(&r->memory, (size_t)names.number + 1,
			      sizeof(*r->keys));
	if (r->keys == NULL || buf_failed(&r->cursor))
		return source_no_memory(r->source);
	while (code == 0 && redis_element(&names, &name))
		code = add_key(r, name.text);
	drop_duplicates(r);
	return code;
}

static const char *name_problem(const struct key *k)
{
	if (k->value.name.len == 0)
		return "its name is empty";
	if (k->stored.len > KV_KEY_MAX)
		return "its name is too long";
	return slice_has_prefix(k->stored, slice_str(KEY_SYSTEM_PREFIX)) &&
			       k->stored.len == k->value.name.len
		       ? "its name has a reserved prefix"
		       : NULL;
}

/* Reads the key again later, unless that has been tried too often. */
static void reread(struct redis *r, struct key *k)
{
	k->must_reread = k->rereads < REREADS_MAX;
	if (k->rereads++ == REREADS_MAX)
		fail_key(r, k, KV_EUNAVAILABLE,
			 slice_str("it keeps changing; stop the writers"));
}

/* Ends this reading of the key after an error. */
static void refuse_key(struct redis *r, struct key *k,
		       const struct resp_reply *error)
{
	k->value.more = false;
	if (redis_is_error(error, "WRONGTYPE"))
		reread(r, k);
	else if (!redis_is_error(error, "ERR no such key"))
		fail_key(r, k,
			 redis_is_error(error, "NOPERM") ? KV_EPERM
							 : KV_EUNAVAILABLE,
			 error->text);
}

static void ask_type(struct redis *r, const struct key *k)
{
	redis_send(&r->link, "TYPE", k->value.name, "");
	redis_send(&r->link, "PTTL", k->value.name, "");
}

/* VALUE_TYPES: the key is not copied. */
static enum value_type take_type(struct redis *r, struct key *k,
				 const struct resp_reply *reply)
{
	const char *problem = name_problem(k);
	/* In Kvrocks that is a type of its own, which GET reads. */
	enum value_type type = slice_eq(reply->text, slice_str("bitmap"))
				       ? TYPE_STRING
				       : type_from_name(reply->text);

	if (problem != NULL) {
		omit(r, k, "is not copied: ", slice_str(problem));
		return VALUE_TYPES;
	}
	if (reply->type == '-')
		refuse_key(r, k, reply);
	else if (type == VALUE_TYPES &&
		 !slice_eq(reply->text, slice_str("none")))
		omit(r, k, "is not copied: kv has no type ", reply->text);
	return type;
}

static int read_type(struct redis *r, struct key *k)
{
	struct resp_reply reply;
	enum value_type type;
	int code = redis_receive(&r->link, &reply);

	k->value.more = k->must_reread = false;
	if (code != 0)
		return code;
	type = take_type(r, k, &reply);
	code = redis_receive(&r->link, &reply);
	if (code != 0 || type == VALUE_TYPES)
		return code;
	if (reply.type == '-') {
		refuse_key(r, k, &reply);
		return 0;
	}
	if (reply.type != ':')
		return redis_fail(&r->link, "PTTL", &reply);
	k->expires_ms = reply.number < 0
				? 0
				: MIN(clock_wall_ms() + (uint64_t)reply.number,
				      (uint64_t)INT64_MAX);
	/* -2: the key is gone. */
	if (reply.number >= -1)
		redis_value_rewind(&k->value, type);
	return 0;
}

static bool needs_stream_state(const struct key *k)
{
	return k->value.type == TYPE_STREAM && !k->value.begun;
}

static void ask_page(struct redis *r, const struct key *k)
{
	if (needs_stream_state(k))
		redis_send(&r->link, "XINFO STREAM", k->value.name, "");
	redis_value_ask(&k->value, &r->link);
}

static int read_keys(struct redis *r)
{
	int code = r->hashes.len >= HASHES_MAX * sizeof(uint64_t)
			   ? count_hashes(r)
			   : 0;

	if (code == 0 && r->cursor.len == 0)
		code = select_next(r);
	if (code == 0)
		code = read_names(r);
	for (size_t i = 0; code == 0 && i < r->nkeys; i++)
		ask_type(r, &r->keys[i]);
	for (size_t i = 0; code == 0 && i < r->nkeys; i++)
		code = read_type(r, &r->keys[i]);
	for (size_t i = 0; code == 0 && i < r->nkeys; i++)
		if (r->keys[i].value.more)
			ask_page(r, &r->keys[i]);
	return code;
}

/* ---- what kv cannot hold of a value ---- */

/* Servers before Redis 7 report only the last ID. */
static int read_stream_state(struct redis *r, struct key *k)
{
	struct stream_state *state = &k->value.stream;
	struct resp_reply info, name, value;
	int code = redis_receive(&r->link, &info);

	if (code != 0)
		return code;
	if (info.type == '-')
		refuse_key(r, k, &info);
	else if (info.type != '*')
		return redis_fail(&r->link, "XINFO", &info);
	while (redis_element(&info, &name) && redis_element(&info, &value)) {
		if (slice_is_word(name.text, "last-generated-id"))
			(void)stream_id_parse(value.text, 0, &state->last);
		else if (slice_is_word(name.text, "max-deleted-entry-id"))
			(void)stream_id_parse(value.text, 0,
					      &state->max_deleted);
		else if (slice_is_word(name.text, "entries-added"))
			state->added = (uint64_t)value.number;
		else if (slice_is_word(name.text, "groups"))
			k->has_groups = value.number != 0;
		else if (slice_is_word(name.text, "iids-tracked") &&
			 value.number != 0)
			omit(r, k, "is copied without its idempotency IDs",
			     slice_str(""));
	}
	return 0;
}

/* For the fields in r->elements. */
static void ask_field_ttls(struct redis *r, struct key *k)
{
	struct resp_reply page = r->elements, field, value;
	size_t n = (size_t)page.number / 2;
	struct buf *out = &r->link.queue;
	char room[DIGITS_MAX];

	if (n == 0 || k->has_ttls ||
	    (r->info.with_field_ttls >> r->link.db & 1) == 0)
		return;
	resp_array(out, 4 + n);
	resp_bulk_str(out, "HPTTL");
	resp_bulk(out, k->value.name);
	resp_bulk_str(out, "FIELDS");
	resp_bulk(out, u64_digits(n, room));
	while (redis_element(&page, &field) && redis_element(&page, &value))
		resp_bulk(out, field.text);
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
			     slice_str(""));
		/* A server without the command has no such TTLs. */
		if (redis_is_error(&ttls, "ERR unknown command"))
			r->info.with_field_ttls = 0;
		if (ttls.type != '-' || r->info.with_field_ttls == 0)
			continue;
		k->has_ttls = true;
		omit(r, k, "may have lost the TTLs of its fields: ", ttls.text);
	}
	return 0;
}

/* ---- a page of a value ---- */

/* These return 1 and a record, 0 if they make none, or KV_E... */

static int make_record(const struct key *k, struct slice value,
		       struct change *out)
{
	*out = (struct change){.kind = CHANGE_SET,
			       .key = k->stored,
			       .value = value,
			       .part = k->value.type != TYPE_STRING,
			       .expires_ms = k->expires_ms};
	return 1;
}

static int take_string(struct redis *r, struct key *k,
		       const struct resp_reply *reply, struct change *out)
{
	k->value.more = false;
	if (reply->null)
		return 0;
	if (reply->type != '$' && reply->type != '+')
		return redis_fail(&r->link, "GET", reply);
	if (reply->text.len > KV_VALUE_MAX) {
		omit(r, k, "is not copied: ", slice_str("it exceeds 64 MiB"));
		return 0;
	}
	count_key(r, k);
	return make_record(k, reply->text, out);
}

static int invalid_page(const struct redis *r, const struct key *k)
{
	char text[KEY_TEXT_MAX];

	return err_set(KV_EPROTO, "unexpected reply from '%s' for the %s '%s'",
		       r->link.client.name, type_name(k->value.type),
		       key_text(k->value.name, text));
}

static int make_part(struct redis *r, struct change *out)
{
	struct key *k = r->paged;
	bool too_large = false;

	if (!k->value.begun)
		count_key(r, k);
	if (!redis_value_part(&k->value, &r->elements, &r->part, &too_large))
		return invalid_page(r, k);
	if (buf_failed(&r->part))
		return source_no_memory(r->source);
	if (too_large)
		omit(r, k, "is not copied whole: ",
		     slice_str("an element exceeds 64 MiB"));
	return make_record(k, buf_slice(&r->part), out);
}

static int take_collection(struct redis *r, struct key *k,
			   const struct resp_reply *reply, struct change *out)
{
	struct resp_reply elements;
	enum redis_page page = redis_value_take(&k->value, *reply,
						r->info.is_kvrocks, &elements);

	if (page == REDIS_PAGE_INVALID)
		return invalid_page(r, k);
	if (buf_failed(&k->value.cursor))
		return source_no_memory(r->source);
	if (page == REDIS_PAGE_SHIFTED)
		reread(r, k);
	/* Only a stream exists without elements. */
	if (k->must_reread || (elements.number == 0 && !needs_stream_state(k)))
		return 0;
	r->paged = k;
	r->elements = elements;
	if (k->value.type == TYPE_HASH)
		ask_field_ttls(r, k);
	return make_part(r, out);
}

static int read_page(struct redis *r, struct key *k, struct change *out)
{
	struct resp_reply reply;
	int code = needs_stream_state(k) ? read_stream_state(r, k) : 0;

	if (code == 0)
		code = redis_receive(&r->link, &reply);
	if (code != 0 || !k->value.more)
		return code;
	if (reply.type == '-') {
		refuse_key(r, k, &reply);
		return 0;
	}
	return k->value.type == TYPE_STRING
		       ? take_string(r, k, &reply, out)
		       : take_collection(r, k, &reply, out);
}

static int read_groups(struct redis *r, struct key *k, struct change *out)
{
	struct resp_reply reply = {0};
	int code = redis_groups_next(&r->groups, &r->link, &k->value, &r->part,
				     &reply);

	if (code == 1)
		return buf_failed(&r->part)
			       ? source_no_memory(r->source)
			       : make_record(k, buf_slice(&r->part), out);
	if (code == 0 && redis_is_error(&reply, "NOGROUP")) {
		r->groups.group.data = NULL; /* it has been destroyed since */
		return 0;
	}
	if (code == 0 && reply.type == '-')
		refuse_key(r, k, &reply);
	k->has_groups = false;
	redis_groups_release(&r->groups);
	return code;
}

/* One step for the first key that may need more than its first page. */
static int read_rest(struct redis *r, struct change *out)
{
	struct key *k = &r->keys[r->rests];

	assert(r->link.queue.len == 0);
	if (k->must_reread) {
		ask_type(r, k);
		return read_type(r, k);
	}
	if (!k->value.more && k->has_groups && k->value.begun &&
	    k->value.type == TYPE_STREAM)
		return read_groups(r, k, out);
	if (!k->value.more) {
		r->rests++;
		return 0;
	}
	ask_page(r, k);
	return read_page(r, k, out);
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
		/* The elements point into the last reply, so they come first.
		 */
		if (r->elements.text.len != 0) {
			code = make_part(r, out);
		} else if (r->firsts < r->nkeys) {
			struct key *k = &r->keys[r->firsts++];

			code = k->value.more ? read_page(r, k, out) : 0;
		} else if (r->ttls_asked != 0) {
			code = read_field_ttls(r);
		} else if (r->rests < r->nkeys) {
			code = read_rest(r, out);
		} else if (r->cursor.len != 0 || r->info.databases != 0) {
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
	drop_keys(r);
	arena_release(&r->memory);
	buf_release(&r->cursor);
	buf_release(&r->part);
	redis_groups_release(&r->groups);
	buf_release(&r->hashes);
}

const struct format format_redis = {sizeof(struct redis), next_redis, release};
