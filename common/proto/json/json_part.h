/*
 * json_part.h - collections (types/part.h) and numbered databases in JSON.
 *
 *	hash		{"field":"value"}
 *	list, set	["member"]
 *	zset		[["member",1.5]], with "inf" and "-inf" as strings
 *	stream		[["1-0",["field","value"]]]
 *
 * A string that is not text is {"base64":"..."}. A hash field must be a JSON
 * string, so there it is "base64:...", as is a field that begins like that.
 */
#ifndef PROTO_JSON_PART_H
#define PROTO_JSON_PART_H

#include "types/part.h"

struct json_fields;

/* Appends the part's elements. Those of all parts of a collection, one after
 * the other, are one JSON value. */
void json_elements_write(struct buf *out, const struct part *p);

/* The same as a record's "value", which a stream's "groups" may follow. */
void json_value_write(struct buf *out, const struct part *p);

/* Appends ,"type":... and a stream's state. */
void json_type_write(struct buf *out, const struct part *p);

/* Appends the members that describe one part by itself: the above, "continued",
 * "value" and a stream's "groups". */
void json_part_write(struct buf *out, const struct part *p);

/* The reverse, for fields that have "type"; also reads "count" and "more".
 * "value" may be missing. *bytes lives as long as the fields. */
int json_part_read(const struct json_fields *f, struct slice *bytes);

/* Appends "key":... and, for a key of a database other than 0, ,"db":N. */
void json_key_write(struct buf *out, struct slice key);

/* Turns the name into the key that is stored, if the fields have "db". */
int json_database_read(const struct json_fields *f, struct slice *key);

#endif
