/*
 * json_change.c - changes that a follower is told of; see json.h.
 */
#include "proto/json/json.h"
#include "proto/json/json_item.h"
#include "proto/json/json_part.h"
#include "proto/json/json_text.h"

static void write_change(struct buf *out, const struct reply *reply,
			 uint64_t now_ms, bool is_reply)
{
	const struct item *item = reply->nitems != 0 ? reply->items : NULL;
	bool sets = item != NULL && reply->change == KV_CHANGE_SET;
	const char *name = change_name(reply->change);
	struct part part;
	bool is_collection = sets && item_part(item, &part);

	if (is_collection)
		name = is_reply ? change_name(KV_CHANGE_DELETE) : "collection";
	json_write_version(out, "at", reply->version);
	LITERAL(out, ",\"change\":\"");
	buf_append_str(out, name);
	buf_append_char(out, '"');
	if (item != NULL) {
		buf_append_char(out, ',');
		if (is_reply)
			json_write_bytes(out, "key", item->key);
		else
			json_key_write(out, item->key);
	}
	if (is_collection) {
		buf_printf(out,
			   ",\"type\":\"%s\",\"count\":", type_name(part.type));
		buf_append_u64(out, part.count);
	} else if (sets) {
		json_write_value(out, item->value, item->vector);
	}
	if (sets) {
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

void json_change_write(struct buf *out, const struct reply *reply,
		       uint64_t now_ms)
{
	write_change(out, reply, now_ms, false);
}

void json_change_reply(struct buf *out, const struct reply *reply,
		       uint64_t now_ms)
{
	write_change(out, reply, now_ms, true);
}
