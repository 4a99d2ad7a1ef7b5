/*
 * json_vector.h - vectors as JSON arrays of numbers. In memory they are
 * as in txn/vector.h.
 *
 * Errors: 0, KV_EDATA, KV_ETOOBIG or KV_ENOMEM, with err_text() set.
 */
#ifndef PROTO_JSON_VECTOR_H
#define PROTO_JSON_VECTOR_H

#include "base/buf.h"

struct json_fields;

/* Appends the vector that is all of the text, such as a file, to the empty
 * buffer `out`. */
int json_vector_parse(struct slice text, struct buf *out);

/* The member "vector", in the arena. Leaves *out alone if it is absent. */
int json_field_vector(const struct json_fields *f, struct slice *out);

void json_vector_write(struct buf *out, struct slice vector);

#endif
