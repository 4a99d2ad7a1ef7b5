/*
 * members.c - see members.h.
 */
#include "members.h"

#include "search/text/json_scan.h"

void members_unescape(struct buf *out, struct slice text)
{
	const char *at = text.data, *end = at + text.len;
	char room[4];

	while (at < end) {
		const char *escape = memchr(at, '\\', (size_t)(end - at));

		buf_append(out, at,
			   (size_t)((escape != NULL ? escape : end) - at));
		if (escape == NULL)
			break;
		at = escape;
		buf_append_slice(out, json_scan_unescape(&at, end, room));
	}
}

void members_name(struct buf *out, struct where_word path)
{
	struct slice rest = path.text;
	bool more;

	do {
		struct where_word name =
			path.has_quoted_names ? where_take_name(&rest) : path;

		if (name.quote == '"')
			members_unescape(out, name.text);
		else
			buf_append_slice(out, name.text);
		more = path.has_quoted_names && rest.data != NULL;
		buf_append(out, ".", more);
	} while (more);
}
