/*
 * members.c - see members.h. The index knows paths only by their hashes, so
 * names have to come from values.
 */
#include "members.h"

#include "search/text/json_scan.h"
#include "search/text/typo.h"
#include "txn/request.h"

#include <ctype.h>

#define OTHERS_MAX 8u
#define FAR SIZE_MAX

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

/* Without ASCII case and punctuation. Empty if the name is too long. */
static struct slice fold(struct slice name, char room[WORD_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < name.len && name.len <= WORD_MAX; i++) {
		unsigned char c = (unsigned char)name.data[i];

		if (!isascii(c) || isalnum(c))
			room[n++] = (char)tolower(c);
	}
	return slice_of(room, n);
}

/* Nearest is another case, then a typo, then a name that contains the other. */
static size_t distance(struct slice wanted, struct slice name)
{
	char rooms[2][WORD_MAX];
	struct slice a = fold(wanted, rooms[0]), b = fold(name, rooms[1]);
	struct slice part = a.len < b.len ? a : b, all = a.len < b.len ? b : a;

	if (part.len == 0)
		return FAR;
	if (slice_eq(a, b))
		return 0;
	if (typo_is_near(all, part))
		return MEMBERS_TYPO;
	if (part.len >= 3 && memmem(all.data, all.len, part.data, part.len))
		return MEMBERS_TYPO + all.len - part.len;
	return FAR;
}

static void consider(struct nearest_member *n, struct slice name)
{
	size_t d = distance(n->wanted, name);

	n->found |= slice_eq(n->wanted, name);
	if (d != FAR && (n->best.len == 0 || d < n->distance)) {
		n->distance = d;
		n->best.len = 0;
		buf_append_slice(&n->best, name);
	}
}

int members_compare(void *arg, const struct kv_hit *hit)
{
	struct nearest_member *n = arg;
	const char *at = hit->value, *end = at + hit->value_len;
	/* The length of the name of each open object. */
	size_t outer[JSON_SCAN_DEPTH_MAX + 1] = {0}, depth = 0;
	size_t listed = n->others.len != 0 ? OTHERS_MAX : 0;
	struct slice string = slice_str("");
	struct buf name = {0};
	char shown[KEY_TEXT_MAX];
	bool failed;

	n->nvalues++;
	if (at == end || !json_scan_valid(slice_of(at, hit->value_len)))
		return 0;
	for (; at < end && !buf_failed(&name); at++) {
		if (*at == '"') {
			string.data = at + 1;
			at = json_scan_skip(at, end) - 1;
			string.len = (size_t)(at - string.data);
		} else if (*at == '{') {
			outer[++depth] = name.len;
		} else if (*at == '}') {
			name.len = outer[depth--];
		} else if (*at == ':') {
			name.len = outer[depth];
			buf_append(&name, ".", depth > 1);
			members_unescape(&name, string);
			consider(n, buf_slice(&name));
			if (depth == 1 && listed++ < OTHERS_MAX)
				buf_printf(&n->others, "%s'%s'",
					   listed > 1 ? ", " : "",
					   key_text(buf_slice(&name), shown));
		}
	}
	failed = buf_failed(&name);
	buf_release(&name);
	return failed ? err_set(KV_ENOMEM, "out of memory") : 0;
}
