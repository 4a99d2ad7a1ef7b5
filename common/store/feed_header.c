/*
 * feed_header.c - the bytes of a feed's chunk headers and cursors; see feed.h.
 */
#include "base/bytes.h"
#include "store/feed.h"

#include <inttypes.h>
#include <stdio.h>

void feed_cursor(const struct feed_position *p, char text[FEED_CURSOR_MAX])
{
	snprintf(text, FEED_CURSOR_MAX,
		 "%" PRIx64 ".%" PRIx64 ".%" PRIx64 ".%" PRIx64, p->version,
		 p->stamp, p->segment, p->offset);
}

void feed_key_cursor(struct slice key, struct buf *out)
{
	buf_append_str(out, FEED_KEY_CURSOR);
	for (size_t i = 0; i < key.len; i++)
		buf_printf(out, "%02x", (unsigned char)key.data[i]);
}

void feed_header_encode(char *to, const struct feed_header *h)
{
	put_le64(to, h->flags);
	put_le64(to + 8, h->id);
	put_le64(to + 16, h->seed);
	put_le64(to + 24, h->now_ms);
	put_le64(to + 32, h->at.version);
	put_le64(to + 40, h->at.stamp);
	put_le64(to + 48, h->at.segment);
	put_le64(to + 56, h->at.offset);
}

void feed_header_decode(const char *from, struct feed_header *h)
{
	*h = (struct feed_header){
		.flags = get_le64(from),
		.id = get_le64(from + 8),
		.seed = get_le64(from + 16),
		.now_ms = get_le64(from + 24),
		.at = {get_le64(from + 32), get_le64(from + 40),
		       get_le64(from + 48), get_le64(from + 56)},
	};
}
