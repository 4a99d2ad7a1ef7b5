/*
 * json_range.h - a range of keys as members of a JSON object: "prefix", "from"
 * and "to", as in a scan request, and "db":0 if the numbered databases are left
 * out.
 */
#ifndef PROTO_JSON_RANGE_H
#define PROTO_JSON_RANGE_H

#include "proto/json/json.h"

struct key_range {
	struct slice prefix, from, to; /* of stored keys; empty: no bound */
	bool database_0;
};

static inline bool key_range_is_all(const struct key_range *r)
{
	return r->prefix.len == 0 && r->from.len == 0 && r->to.len == 0 &&
	       !r->database_0;
}

/* Appends the members, each after a comma. */
void json_range_write(struct buf *out, const struct key_range *r);

/* Ignores other members. *out lives as long as the line and the arena's memory.
 * 0, or KV_E... with err_text(). */
int json_range_parse(struct arena *a, struct slice line, struct key_range *out);

#endif
