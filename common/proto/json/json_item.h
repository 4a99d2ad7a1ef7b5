/*
 * json_item.h - the members that carry a key's value and vector.
 */
#ifndef PROTO_JSON_ITEM_H
#define PROTO_JSON_ITEM_H

#include "proto/json/json.h"
#include "proto/json/json_text.h"
#include "proto/json/json_vector.h"

/* Appends ,"value":... and, unless the vector is empty, ,"vector":[...] */
static inline void json_write_value(struct buf *out, struct slice value,
				    struct slice vector)
{
	buf_append_char(out, ',');
	json_write_bytes(out, "value", value);
	if (vector.len != 0) {
		buf_append_str(out, ",\"vector\":");
		json_vector_write(out, vector);
	}
}

#endif
