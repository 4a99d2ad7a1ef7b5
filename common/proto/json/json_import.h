/*
 * json_import.h - JSON files that other programs wrote: records whose values
 * need not be strings, and the exports of Consul and etcd.
 *
 * json_split() finds the end of a value in a stream; the other functions check
 * it strictly. They empty the arena, and their results live as long as the text
 * and the arena's memory. They return 0, KV_EDATA, KV_ETOOBIG or KV_ENOMEM.
 */
#ifndef PROTO_JSON_IMPORT_H
#define PROTO_JSON_IMPORT_H

#include "proto/json/json.h"

/* Starts as {0}. */
struct json_split {
	size_t len; /* of the value so far, without white space at its end */
	size_t scanned;
	size_t depth;
	bool in_string;
	char last; /* the last byte outside strings and white space */
};

/* `text` starts with a value and grows from call to call. True: s->len bytes
 * are the value, or enough to show that it is invalid. */
bool json_split(struct json_split *s, struct slice text);

/* A string's contents, or any other value's JSON text without white space.
 * null is refused. */
int json_import_value(struct arena *a, struct slice text, struct slice *out);

/* json_record_parse(), but "value" is read as by json_import_value(). */
int json_import_record(struct arena *a, struct slice text, uint64_t now_ms,
		       struct change *out);

/* Checks any object, and finds its member of that name, which must be a string
 * or a number. KV_ENOTFOUND: it has none. */
int json_import_key(struct arena *a, struct slice text, struct slice name,
		    struct slice *out);
/* After that: any member as a value, or with NULL the whole object. */
int json_import_row(struct arena *a, struct slice text, const char *name,
		    struct slice *out);

/* An object with "key" and a base64 "value", which may be null or missing. */
struct json_entry {
	struct slice key, value;
	bool has_value;
	bool has_flags, has_lease; /* other than 0 */
};

int json_import_entry(struct arena *a, struct slice text, bool key_is_base64,
		      struct json_entry *out);

#endif
