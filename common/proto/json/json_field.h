/*
 * json_field.h - the named, typed fields of requests, records and replies
 * (inside proto/ only). Every refusal names the field.
 */
#ifndef PROTO_JSON_FIELD_H
#define PROTO_JSON_FIELD_H

#include "proto/json/json_read.h"

enum json_field {
	FIELD_OP,
	FIELD_KEY, /* from here to FIELD_TO also with 64 behind the name */
	FIELD_VALUE,
	FIELD_PREFIX,
	FIELD_FROM,
	FIELD_REPLACE,
	FIELD_LOCK,
	FIELD_QUERY,
	FIELD_MARK,
	FIELD_UNMARK,
	FIELD_SNIPPET, /* of replies */
	FIELD_DEAD,
	FIELD_SEPARATORS,
	FIELD_RESULTS,
	FIELD_RESULT,
	FIELD_TO,
	FIELD_ID,
	FIELD_VERSION,
	FIELD_KEYS,
	FIELD_ITEMS,
	FIELD_TTL,
	FIELD_EXPIRES_MS,
	FIELD_IF,
	FIELD_IF_VERSION,
	FIELD_DELETE,
	FIELD_LIMIT,
	FIELD_REVERSE,
	FIELD_KEYS_ONLY,
	FIELD_CURSOR,
	FIELD_DEBUG,
	FIELD_NODE,
	FIELD_ADDRESS,
	FIELD_NODES,
	FIELD_CLIENT,
	FIELD_NUMBER,
	FIELD_AGAIN,
	FIELD_STALE,
	FIELD_OFFSET,
	FIELD_TOP_K,
	FIELD_ANY,
	FIELD_FUZZY,
	FIELD_SKIP_DAMAGED,
	FIELD_HYBRID,
	FIELD_VALUES,
	FIELD_SNIPPETS,
	FIELD_BY,
	FIELD_TOKEN,
	FIELD_WHOLE,
	FIELD_WAIT,
	FIELD_AFTER,
	FIELD_PROGRESS,
	FIELD_VECTOR,
	FIELD_FIELD,
	FIELD_DELAY,
	FIELD_TRIES,
	FIELD_STATUS,
	FIELD_DIED,
	FIELD_HOLD,
	FIELD_JOBS,
	FIELD_NESTED,
	FIELD_CANCEL,
	FIELD_KEEP,
	FIELD_DUE_MS,
	FIELD_RESUMED,
	FIELD_SIZES,
	FIELD_SAMPLE,
	FIELD_TIMINGS,
	FIELD_WHERE,
	FIELD_SORT,
	FIELD_COUNT_BY,
	FIELD_SUM,
	FIELD_SUMMARIES,
	FIELD_CALENDAR,
	FIELD_SLOTS,
	FIELD_FIRST,
	/* Of replies */
	FIELD_OK,
	FIELD_FOUND,
	FIELD_DAMAGED,
	FIELD_RAW,
	FIELD_TIMES,
	FIELD_COMMITTED_MS,
	FIELD_DELETED,
	FIELD_STORED,
	FIELD_COUNT,
	FIELD_TOTAL,
	FIELD_SCORE,
	FIELD_SUMMED,
	FIELD_ROW,
	FIELD_SKIPPED,
	FIELD_LENGTH,
	FIELD_BYTES,
	FIELD_ESTIMATED,
	FIELD_INFO,
	FIELD_ERROR,
	FIELD_MESSAGE,
	FIELD_CAUSE,
	FIELD_RENEW,
	FIELD_FINAL,
	FIELD_ITEM,
	FIELD_LAG,
	FIELD_LAG_MS,
	FIELD_AT,
	FIELD_CHANGE,
	/* Of collections and databases */
	FIELD_COLLECTIONS,
	FIELD_TYPE,
	FIELD_CONTINUED,
	FIELD_MORE,
	FIELD_LAST_ID,
	FIELD_MAX_DELETED_ID,
	FIELD_ENTRIES_ADDED,
	FIELD_GROUPS,
	FIELD_DB,
	FIELDS,
};

typedef unsigned __int128 field_set;

#define FIELD_BIT(field) ((field_set)1 << (field))
#define FIELD_DEADLINE (FIELD_BIT(FIELD_TTL) | FIELD_BIT(FIELD_EXPIRES_MS))
#define FIELD_CONDITION (FIELD_BIT(FIELD_IF) | FIELD_BIT(FIELD_IF_VERSION))
#define FIELD_STREAM                                                  \
	(FIELD_BIT(FIELD_LAST_ID) | FIELD_BIT(FIELD_MAX_DELETED_ID) | \
	 FIELD_BIT(FIELD_ENTRIES_ADDED) | FIELD_BIT(FIELD_GROUPS))

/* Where in a line something is: the member `index` of the list `list`, or, with
 * list NULL, the outermost object. */
struct json_place {
	const char *list;
	size_t index;
};

struct json_fields {
	struct arena *arena;
	struct json_place place;
	bool lenient; /* fields that are not known are ignored: in replies */
	field_set have;
	field_set base64;	      /* given under the name with 64 */
	struct json_value at[FIELDS]; /* where `have` has the bit */
};

/* Empties the arena and reads the object that is all of the line. Each field is
 * given once. KV_EDATA. */
int json_fields_read(struct json_fields *f, struct arena *a, struct slice line,
		     bool lenient);

/* Refuses fields outside `allowed` and demands those of `required`; `what` is
 * what they belong to, in quotes where it is a name. */
int json_fields_only(const struct json_fields *f, field_set allowed,
		     field_set required, const char *what);

static inline bool json_field_given(const struct json_fields *f,
				    enum json_field field)
{
	return (f->have & FIELD_BIT(field)) != 0;
}

int json_field_decode(const struct json_fields *f, enum json_field field,
		      size_t max, struct slice *out);

/* The getters. Each leaves *out alone if the field was not given. */
static inline int json_field_bytes(const struct json_fields *f,
				   enum json_field field, size_t max,
				   struct slice *out)
{
	const struct json_value *v = &f->at[field];

	if (!json_field_given(f, field))
		return 0;
	if (v->type != '"' || v->escaped || v->text.len > max ||
	    (f->base64 & FIELD_BIT(field)) != 0)
		return json_field_decode(f, field, max, out);
	*out = v->text;
	return 0;
}
/* 1 to KV_KEY_MAX bytes. */
int json_field_key(const struct json_fields *f, struct slice *out);
int json_field_bool(const struct json_fields *f, enum json_field field,
		    bool *out);
/* A whole number from 0 to 2^53, which a double holds exactly. */
int json_field_count(const struct json_fields *f, enum json_field field,
		     uint64_t *out);
/* 32 hexadecimal digits: 16 bytes. */
int json_field_client(const struct json_fields *f, struct slice *out);
/* Digits in a string: all 64 bits. */
int json_field_version(const struct json_fields *f, enum json_field field,
		       uint64_t *out);
/* The same with a sign, or a number that a double holds exactly. */
int json_field_integer(const struct json_fields *f, enum json_field field,
		       int64_t *out);
/* Of "ttl" or "expires_ms". A reply has both: now_ms 0 chooses the second. */
int json_field_ttl(const struct json_fields *f, uint64_t now_ms,
		   uint64_t *expires_ms);

/* Of "if" or "if_version". */
int json_field_condition(const struct json_fields *f, struct change *c);

/* The members of a list, one after the other. */
struct json_list {
	const struct json_fields *outer;
	struct json_reader reader;
	struct json_place place; /* of the one that was handed out last */
	size_t n;
};

/* Of a field that is there. KV_EDATA, or KV_ETOOBIG: over JSON_LIST_MAX. */
int json_list_begin(struct json_list *l, const struct json_fields *f,
		    enum json_field field);
/* To be called n times. */
void json_list_next(struct json_list *l, struct json_value *out);
/* The fields of the member that was handed out last, if it is an object; else
 * none, for the caller to add. */
int json_list_fields(const struct json_list *l, const struct json_value *member,
		     struct json_fields *f);
static inline void json_field_add(struct json_fields *f, enum json_field field,
				  const struct json_value *value)
{
	f->have |= FIELD_BIT(field);
	f->at[field] = *value;
}

/* The record of a "bulk_set" item or of a line: see json_record_parse(). */
int json_record_read(const struct json_fields *f, uint64_t now_ms,
		     struct change *out);

/* Returns `code`; the text is prefixed with the place, as in "items[3]: ". */
int json_refuse(const struct json_place *place, int code, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

#endif
