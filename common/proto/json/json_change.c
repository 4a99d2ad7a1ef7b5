/*
 * json_change.c - changes that a follower is told of; see json.h.
 */
#include "proto/json/json.h"
#include "proto/json/json_item.h"
#include "proto/json/json_text.h"

void json_change_write(struct buf *out, const struct reply *reply,
		       uint64_t now_ms)
{
	const struct item *item = reply->nitems != 0 ? reply->items : NULL;

	json_write_version(out, "at", reply->version);
	LITERAL(out, ",\"change\":\"");
	buf_append_str(out, change_name(reply->change));
	buf_append_char(out, '"');
	if (item != NULL) {
		buf_append_char(out, ',');
		json_write_bytes(out, "key", item->key);
	}
	if (item != NULL && reply->change == KV_CHANGE_SET) {
		json_write_value(out, item->value, item->vector);
		buf_append_char(out, ',');
		json_write_version(out, "version", item->version);
		if (item->expires_ms != 0) {
			LITERAL(out, ",\"ttl\":");
			json_write_ttl(out, item->expires_ms, now_ms);
			json_write_deadline(out, item->expires_ms);
		}
	}
	if (reply->cursor.len != 0) {
		LITERAL(out, ",\"cursor\":");
		json_write_string(out, reply->cursor);
	}
}
