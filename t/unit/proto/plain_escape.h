/*
 * plain_escape.h - the writers of text, a byte at a time, to compare with.
 */
#ifndef T_PLAIN_ESCAPE_H
#define T_PLAIN_ESCAPE_H

#include "cli/records.h"
#include "proto/json/json.h"
#include "search/text/words.h"

/* Table 3-7 of the Unicode standard; 0: the sequence is ill-formed. */
static size_t plain_sequence(const unsigned char *p, size_t left)
{
	size_t n = *p < 0x80 ? 1 : *p < 0xe0 ? 2 : *p < 0xf0 ? 3 : 4;
	unsigned low = *p == 0xe0 ? 0xa0 : *p == 0xf0 ? 0x90 : 0x80;
	unsigned high = *p == 0xed ? 0x9f : *p == 0xf4 ? 0x8f : 0xbf;

	if (n > left || (n > 1 && (*p < 0xc2 || *p > 0xf4)))
		return 0;
	for (size_t i = 1; i < n; i++, low = 0x80, high = 0xbf)
		if (p[i] < low || p[i] > high)
			return 0;
	return n;
}

static bool plain_is_utf8(const unsigned char *p, size_t len)
{
	for (size_t at = 0, n; at < len; at += n) {
		n = plain_sequence(p + at, len - at);
		if (n == 0)
			return false;
	}
	return true;
}

static bool plain_letter(struct buf *out, unsigned char c, const char *bytes,
			 const char *letters)
{
	const char *found = c != 0 ? strchr(bytes, c) : NULL;

	if (found != NULL)
		buf_printf(out, "\\%c", letters[found - bytes]);
	return found != NULL;
}

static void plain_json(struct buf *out, const unsigned char *p, size_t len)
{
	buf_append_char(out, '"');
	for (size_t i = 0; i < len; i++) {
		if (plain_letter(out, p[i], "\"\\\b\f\n\r\t", "\"\\bfnrt"))
			continue;
		if (p[i] < ' ')
			buf_printf(out, "\\u%04x", p[i]);
		else
			buf_append(out, p + i, 1);
	}
	buf_append_char(out, '"');
}

static void plain_record(struct buf *out, const unsigned char *p, size_t len)
{
	for (const unsigned char *end = p + len; p < end;) {
		size_t n = plain_sequence(p, (size_t)(end - p));

		if (plain_letter(out, *p, "\\\t\n\r", "\\tnr")) {
			p++;
		} else if (n == 0 || *p < ' ' || *p == 0x7f ||
			   (*p == 0xc2 && p[1] < 0xa0)) {
			buf_printf(out, "\\%03o", *p++);
		} else {
			buf_append(out, p, n);
			p += n;
		}
	}
}

static bool escapes_as_plain_loops(const unsigned char *p, size_t len)
{
	struct slice s = slice_of(p, len);
	struct buf got = {0}, expected = {0};
	bool is_utf8 = plain_is_utf8(p, len), same;

	json_write_string(&got, s);
	plain_json(&expected, p, len);
	record_escape(&got, s);
	plain_record(&expected, p, len);
	same = slice_eq(buf_slice(&got), buf_slice(&expected));
	buf_release(&got);
	buf_release(&expected);
	return same && (text_is_searchable(s) || !is_utf8) &&
	       json_is_text(s) == (is_utf8 && memchr(p, 0, len) == NULL);
}

#endif
