/*
 * lines.c - see lines.h.
 */
#include "cli/lines.h"

#include "base/err.h"
#include "cli/records.h"
#include "proto/json/json.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

/* A key and a value, each byte escaped. */
#define LINE_MAX_BYTES (4 * ((size_t)KV_KEY_MAX + KV_VALUE_MAX) + 1024)

/* ---- escapes that were not meant ---- */

static bool is_octal(char c)
{
	return c >= '0' && c <= '7';
}

/* `p` is at a backslash: the length of the escape if kv-get writes it, or 0. */
static size_t own_escape(const char *p, const char *end)
{
	if (end - p >= 2 &&
	    (p[1] == '\\' || p[1] == 't' || p[1] == 'n' || p[1] == 'r'))
		return 2;
	return end - p >= 4 && p[1] >= '0' && p[1] <= '3' && is_octal(p[2]) &&
			       is_octal(p[3])
		       ? 4
		       : 0;
}

/* A:, B: and Q: label paragraphs more often than drives. */
#define DRIVE_LETTERS "CDEFGHIJKLMNOPRSTUVWXYZcde"

/* As in "Part I:\nThe end": the letter follows a capitalised word, and no
 * folder has a name such as "nThe". After the usual drives, "nVidia" may be
 * one, so a further word has to follow. */
static bool follows_heading(struct slice text, const char *p)
{
	const char *word = p - 3, *next = p + 2, *end = text.data + text.len;

	if (p - text.data < 4 || *word != ' ' || p[1] != 'n' ||
	    islower((unsigned char)*next))
		return false;
	while (word != text.data && islower((unsigned char)word[-1]))
		word--;
	while (next != end && *next != ' ' && *next != '\\')
		next++;
	return word != text.data && isupper((unsigned char)word[-1]) &&
	       (strchr("CDEcde", p[-2]) == NULL ||
		(next != end && *next == ' '));
}

/* As in C:\temp, but not in the YAML "c:\n  b". */
static bool follows_drive(struct slice text, const char *p)
{
	size_t at = (size_t)(p - text.data);

	return at >= 2 && p[-1] == ':' &&
	       memchr(DRIVE_LETTERS, p[-2], sizeof(DRIVE_LETTERS) - 1) !=
		       NULL &&
	       (at == 2 ||
		((signed char)p[-3] > 0 && !isalnum((unsigned char)p[-3]) &&
		 p[-3] != '\\' && p[-3] != '_')) &&
	       (at < 4 || p[-4] != '\\') && at + 2 < text.len && p[1] != '\\' &&
	       (isalnum((unsigned char)p[2]) || (signed char)p[2] < 0) &&
	       !follows_heading(text, p);
}

/* Adjacent octal escapes show binary data, which has drive letters by chance.
 */
const char *line_find_unescaped(struct slice text)
{
	const char *p = text.data, *end = p + text.len, *path = NULL;
	bool is_binary = false;

	while ((p = memchr(p, '\\', (size_t)(end - p))) != NULL) {
		size_t len = own_escape(p, end);

		if (len == 0)
			return p;
		if (path == NULL && follows_drive(text, p))
			path = p;
		p += len;
		is_binary |= len == 4 && p < end && *p == '\\' &&
			     own_escape(p, end) == 4;
	}
	return is_binary ? NULL : path;
}

/* JSON has no control characters in strings, so unescaping has broken it. */
bool line_is_broken_json(struct slice text)
{
	bool in_string = false;

	if (text.len < 2 || (text.data[0] != '{' && text.data[0] != '[') ||
	    text.data[text.len - 1] != text.data[0] + 2 || !json_is_text(text))
		return false;
	for (size_t i = 0; i < text.len; i++) {
		char c = text.data[i];

		if (in_string && (c == '\n' || c == '\t' || c == '\r'))
			return true;
		i += c == '\\';
		in_string ^= c == '"';
	}
	return false;
}

/* ---- reading ---- */

void lines_init(struct lines *l, int fd, const char *name, unsigned flags)
{
	*l = (struct lines){.flags = flags};
	text_init(&l->in, fd, name);
	if (!(flags & (LINES_NUL | LINES_STRICT)))
		text_decode(&l->in);
}

void lines_release(struct lines *l)
{
	text_release(&l->in);
}

int lines_fail(const struct lines *l, int code, const char *what)
{
	char text[ERR_TEXT_MAX];

	snprintf(text, sizeof(text), "%s", what);
	return err_set(code, "%s %" PRIu64 " of %s: %s",
		       l->flags & LINES_NUL ? "item" : "line", l->number,
		       l->in.name, text);
}

static int unescape(struct lines *l, struct slice *line)
{
	bool is_unstated = l->flags & LINES_UNSTATED;
	bool is_odd = is_unstated && line_find_unescaped(*line) != NULL;
	size_t len = line->len;

	if (!is_odd && !record_unescape(text_writable(line->data), &line->len))
		return lines_fail(l, KV_EDATA,
				  "invalid escape: write a backslash as \\\\, "
				  "or use --null");
	if (is_odd ||
	    (is_unstated && line->len != len && line_is_broken_json(*line)))
		return lines_fail(
			l, KV_EDATA,
			"its backslashes may not be escapes: use --raw "
			"to take them literally, or --escapes to "
			"decode them");
	return 0;
}

static int decode_line(struct lines *l, struct slice *line)
{
	const char *tab = memchr(line->data, '\t', line->len);

	if (l->flags & LINES_STRICT &&
	    memchr(line->data, '\0', line->len) != NULL)
		return lines_fail(l, KV_EDATA,
				  "unexpected NUL byte: use --null for "
				  "NUL-terminated input, or convert UTF-16 "
				  "to UTF-8");
	if (l->flags & LINES_FIRST_COLUMN && tab != NULL)
		line->len = (size_t)(tab - line->data);
	if (l->flags & LINES_STRICT)
		*line = text_without_bom(*line);
	return l->flags & LINES_RAW ? 0 : unescape(l, line);
}

/* One-letter items that end with NUL look like UTF-16 without a byte order
 * mark. Unless a UTF-16 line end follows, decode_line() must see their NULs. */
static int choose_decoding(struct lines *l)
{
	size_t len;
	int ended = text_find(&l->in, '\n', 0, LINE_MAX_BYTES, &len);
	const char *line = text_unread(&l->in).data;

	if (ended < 0)
		return ended;
	if (len < 2 || (line[0] == '\0') == (line[1] == '\0') ||
	    (ended == 1 && line[len - 1] == '\0'))
		text_decode(&l->in);
	return 0;
}

int lines_next(struct lines *l, struct slice *item)
{
	bool is_nul = l->flags & LINES_NUL;
	int r = 0;

	if (!is_nul && l->number == 0 && l->in.state == TEXT_EXACT)
		r = choose_decoding(l);
	if (r != 0)
		return r;
	do {
		size_t len;
		int ended = text_find(&l->in, is_nul ? '\0' : '\n', 0,
				      LINE_MAX_BYTES, &len);

		if (ended < 0 || (ended == 0 && len == 0))
			return ended;
		l->number++;
		if (len > LINE_MAX_BYTES)
			return lines_fail(l, KV_ETOOBIG, "it is too long");
		*item = slice_of(text_unread(&l->in).data, len);
		text_skip(&l->in, len + (size_t)ended);
		if (!is_nul)
			r = decode_line(l, item);
		else if (ended == 0 && l->flags & LINES_STRICT)
			r = lines_fail(
				l, KV_EDATA,
				"missing final NUL: the input is truncated, or "
				"has lines and needs no --null");
	} while (r == 0 && item->len == 0);
	return r == 0 ? 1 : r;
}
