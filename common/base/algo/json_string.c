/*
 * json_string.c - see json_string.h.
 */
#include "base/algo/json_string.h"

#include "base/algo/json_grammar.h"

#include <sys/param.h>
#include <utf8proc.h>

static inline bytes16 is_nul_or_not_ascii(bytes16 v)
{
	return v <= 0;
}

bool json_is_text(struct slice s)
{
	const char *p = s.data, *end = s.data + s.len;

	while ((p = byte_scan(p, end, is_nul_or_not_ascii)) != end)
		if (*p == '\0' || (p = json_skip_utf8(p, end)) == NULL)
			return false;
	return true;
}

static void write_control(struct buf *out, unsigned char c)
{
	static const char hex[] = "0123456789abcdef";
	static const char letters[' '] = {['\b'] = 'b',
					  ['\f'] = 'f',
					  ['\n'] = 'n',
					  ['\r'] = 'r',
					  ['\t'] = 't'};
	char six[6] = {'\\', 'u', '0', '0', hex[c >> 4], hex[c & 15]};

	if (letters[c] != 0)
		six[1] = letters[c];
	buf_append(out, six, letters[c] != 0 ? 2 : 6);
}

static inline bytes16 needs_escape(bytes16 v)
{
	return json_is_special(v) & (v >= 0);
}

/* The inside of a string. Where quotes are close together, as in JSON, the
 * bytes are copied without a branch for those. */
static void write_escaped(struct buf *out, const char *p, const char *end)
{
	static const bool is_quoted[256] = {['"'] = true, ['\\'] = true};

	while (p < end) {
		const char *run = p;
		size_t most, n = 0;
		char *to;

		p = byte_scan(p, end, needs_escape);
		buf_append(out, run, (size_t)(p - run));
		most = MIN((size_t)(end - p), p - run < 16 ? 48 : 1);
		if (most == 0 || (to = buf_reserve(out, 2 * most)) == NULL)
			return;
		for (; most != 0 && (unsigned char)*p >= ' '; most--) {
			char c = *p++;

			to[n] = '\\';
			n += is_quoted[(unsigned char)c];
			to[n++] = c;
		}
		buf_advance(out, n);
		if (most != 0)
			write_control(out, (unsigned char)*p++);
	}
}

void json_write_string(struct buf *out, struct slice s)
{
	buf_append_char(out, '"');
	if (s.len != 0)
		write_escaped(out, s.data, s.data + s.len);
	buf_append_char(out, '"');
}

void json_write_lossy(struct buf *out, struct slice bytes)
{
	const char *s = bytes.data, *end = bytes.len != 0 ? s + bytes.len : s;

	buf_append_char(out, '"');
	while (s < end) {
		const char *good = s;
		utf8proc_int32_t c;
		utf8proc_ssize_t n = 1;

		while (s < end &&
		       (n = utf8proc_iterate((const utf8proc_uint8_t *)s,
					     end - s, &c)) > 0)
			s += n;
		write_escaped(out, good, s);
		if (n <= 0) {
			buf_append(out, "\xef\xbf\xbd", 3);
			s++;
		}
	}
	buf_append_char(out, '"');
}
