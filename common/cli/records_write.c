/*
 * records_write.c - see records.h. vis(3) itself would ask the locale what is
 * printable, escape all text beyond ASCII in the C locale, and allocate for
 * each call; what is written here is a subset of its output, found in one
 * pass, and read back by the same unvis(3).
 */
#include "cli/records.h"

#include "base/algo/byte_scan.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/text.h"
#include "cli/dump.h"
#include "proto/json/json.h"
#include "proto/json/json_item.h"
#include "proto/json/json_part.h"
#include "proto/json/json_text.h"

#include <utf8proc.h>

static inline bytes16 is_not_plain(bytes16 v)
{
	return (v < ' ') | (v == '\\') | (v == 0x7f);
}

/* The length of the UTF-8 sequence at s, or 0 if it is ASCII, invalid or a
 * control character: a terminal may obey U+0080 to U+009F as it obeys ESC. */
static inline size_t text_sequence(const unsigned char *s, size_t left)
{
	utf8proc_int32_t c;
	utf8proc_ssize_t n;

	if (left < 2 || s[0] < 0xc2 || (s[1] & 0xc0) != 0x80)
		return 0;
	n = utf8proc_iterate(s, (utf8proc_ssize_t)left, &c);
	return n > 0 && c >= 0xa0 ? (size_t)n : 0;
}

#define ESCAPE_MAX 4u

/* Returns the length of the escape. */
static size_t format_escape(char to[ESCAPE_MAX], unsigned char c)
{
	char letter = c == '\\'	  ? '\\'
		      : c == '\t' ? 't'
		      : c == '\n' ? 'n'
		      : c == '\r' ? 'r'
				  : 0;

	to[0] = '\\';
	if (letter != 0) {
		to[1] = letter;
		return 2;
	}
	/* Always three digits: a digit may follow. */
	to[1] = (char)('0' + (c >> 6));
	to[2] = (char)('0' + (c >> 3 & 7));
	to[3] = (char)('0' + (c & 7));
	return ESCAPE_MAX;
}

static void escape_byte(struct buf *out, unsigned char c)
{
	char *p = buf_reserve(out, ESCAPE_MAX);

	if (p != NULL)
		buf_advance(out, format_escape(p, c));
}

void record_escape(struct buf *out, struct slice s)
{
	const unsigned char *p = (const unsigned char *)s.data;
	size_t kept = 0, at = 0;

	while (at < s.len) {
		size_t n;

		at = (size_t)(byte_scan(s.data + at, s.data + s.len,
					is_not_plain) -
			      s.data);
		if (at == s.len)
			break;
		n = text_sequence(p + at, s.len - at);
		if (n != 0) {
			for (; n != 0; n = text_sequence(p + at, s.len - at))
				at += n;
			continue;
		}
		buf_append(out, p + kept, at - kept);
		escape_byte(out, p[at]);
		kept = ++at;
	}
	buf_append(out, p + kept, at - kept);
}

bool record_unescape(char *text, size_t *len)
{
	static const char letters[] = "\\tnr", bytes[] = "\\\t\n\r";
	size_t to = 0;

	for (size_t at = 0; at < *len; at++) {
		const unsigned char *p = (unsigned char *)text + at;
		size_t left = *len - at;
		const char *letter =
			left > 1 ? memchr(letters, p[1], strlen(letters))
				 : NULL;

		if (*p != '\\') {
			text[to++] = text[at];
		} else if (letter != NULL) {
			text[to++] = bytes[letter - letters];
			at++;
		} else if (left >= ESCAPE_MAX && (p[1] & ~3) == '0' &&
			   (p[2] & ~7) == '0' && (p[3] & ~7) == '0') {
			text[to++] = (char)((p[1] & 3) << 6 | (p[2] & 7) << 3 |
					    (p[3] & 7));
			at += ESCAPE_MAX - 1;
		} else {
			return false;
		}
	}
	*len = to;
	return true;
}

char *message_escape(char *to, size_t size, const char *message)
{
	const unsigned char *p = (const unsigned char *)message;
	size_t left = strlen(message), len = 0;

	while (left != 0 && len + ESCAPE_MAX < size) {
		size_t n = *p >= ' ' && *p <= '~' ? 1 : text_sequence(p, left);

		if (n != 0) {
			memcpy(to + len, p, n);
			len += n;
		} else {
			len += format_escape(to + len, *p);
			n = 1;
		}
		p += n;
		left -= n;
	}
	to[len] = '\0';
	return to;
}

/* The length of DEL or a C1 control at p[at] in valid UTF-8, else 0. Its last
 * byte is also its code point. */
static size_t control_length(const unsigned char *p, size_t at, size_t len)
{
	if (p[at] == 0x7f)
		return 1;
	return p[at] == 0xc2 && at + 1 < len && p[at + 1] < 0xa0 ? 2 : 0;
}

void record_escape_json(struct buf *out, size_t from)
{
	static const char hex[] = "0123456789abcdef";
	const size_t escape_len = sizeof("\\u007f") - 1;
	unsigned char *p = (unsigned char *)out->data;
	size_t end = out->len, more = 0;

	if (from == end || (memchr(p + from, 0x7f, end - from) == NULL &&
			    memchr(p + from, 0xc2, end - from) == NULL))
		return;
	for (size_t at = from; at < end; at++) {
		size_t n = control_length(p, at, end);

		more += n != 0 ? escape_len - n : 0;
	}
	if (more == 0 || buf_reserve(out, more) == NULL)
		return;
	buf_advance(out, more);
	/* Move the text to the end, and rewrite it from there. */
	p = (unsigned char *)out->data;
	memmove(p + from + more, p + from, end - from);
	for (size_t at = from + more, to = from; to < at;) {
		size_t n = control_length(p, at, out->len);
		unsigned char c = p[n == 2 ? at + 1 : at];

		if (n == 0) {
			p[to++] = p[at++];
			continue;
		}
		memcpy(p + to, "\\u00", escape_len - 2);
		to += escape_len - 2;
		p[to++] = (unsigned char)hex[c >> 4];
		p[to++] = (unsigned char)hex[c & 15];
		at += n;
	}
}

void record_json_string(struct buf *out, const char *text)
{
	size_t from = out->len;

	json_write_lossy(out, slice_str(text));
	record_escape_json(out, from);
}

static void write_key(struct buf *out, struct slice key)
{
	/* A reader would drop it. */
	if (slice_has_prefix(key, slice_str(TEXT_BOM))) {
		buf_append_str(out, "\\357\\273\\277");
		key = text_without_bom(key);
	} else if (slice_has_prefix(key, slice_str(DUMP_BEGIN))) {
		/* And it would take this for a dump. */
		buf_printf(out, "\\%03o", (unsigned)DUMP_BEGIN[0]);
		key = slice_from(key, 1);
	}
	record_escape(out, key);
}

static void write_line(struct buf *out, struct slice key,
		       const struct slice *value)
{
	write_key(out, key);
	if (value != NULL) {
		buf_append_char(out, '\t');
		record_escape(out, *value);
	}
	buf_append_char(out, '\n');
}

static void write_json(struct buf *out, const struct item *item, bool keys_only)
{
	buf_append_char(out, '{');
	json_key_write(out, item->key);
	if (!keys_only)
		json_write_value(out, item->value, item->vector);
}

static void write_json_end(struct buf *out, const struct item *item,
			   enum record_format format)
{
	if (item->expires_ms != 0 && format == RECORD_DUMP) {
		json_write_deadline(out, item->expires_ms);
	} else if (item->expires_ms != 0) {
		buf_append_str(out, ",\"ttl\":");
		json_write_ttl(out, item->expires_ms, clock_wall_ms());
	}
	buf_append_str(out, "}\n");
}

static bool has_nul(struct slice s)
{
	return s.len != 0 && memchr(s.data, '\0', s.len) != NULL;
}

static int write_nul(struct buf *out, struct slice key,
		     const struct slice *value)
{
	if (has_nul(key))
		return err_set(KV_EDATA, "a key contains a NUL byte, which -0 "
					 "cannot represent: use --json");
	if (value != NULL && has_nul(*value)) {
		struct buf name;

		buf_init(&name);
		record_escape(&name, key);
		err_set(KV_EDATA,
			"the value of '%.*s' contains a NUL byte, which -0 "
			"cannot represent: use --json",
			(int)(name.len < 200 ? name.len : 200), name.data);
		buf_release(&name);
		return KV_EDATA;
	}
	buf_append_slice(out, key);
	buf_append_char(out, '\0');
	if (value != NULL) {
		buf_append_slice(out, *value);
		buf_append_char(out, '\0');
	}
	return 0;
}

/* ---- CSV ---- */

/* Of the e-05 that ends 1.5e-05; or 0. Without a digit before it, E5 is a cell.
 */
static size_t exponent_length(struct slice s)
{
	struct slice rest = slice_strip_end(s, "0123456789");

	if (rest.len == s.len || rest.len == 0)
		return 0;
	rest.len -= byte_is_among(rest.data[rest.len - 1], "+-");
	return rest.len > 2 && (rest.data[rest.len - 1] | 0x20) == 'e' &&
			       byte_is_among(rest.data[rest.len - 2],
					     "0123456789")
		       ? s.len - rest.len + 1
		       : 0;
}

/* A spreadsheet evaluates a cell with one of these in front, unless it is a
 * negative amount. Some skip spaces first. */
static bool may_be_formula(struct slice s)
{
	size_t at = 0, end = s.len;
	bool is_number = true;

	if (s.len != 0 && s.data[0] >= '0' && s.data[0] != '=' &&
	    s.data[0] != '@')
		return false;
	while (at < s.len && strchr(" \t\n", s.data[at]) != NULL)
		at++;
	if (at == s.len || strchr("=+-@", s.data[at]) == NULL)
		return false;
	/* A currency such as EUR may follow; it can call nothing. */
	while (end > 1 && end + 3 > s.len && s.data[end - 1] >= 'A' &&
	       s.data[end - 1] <= 'Z')
		end--;
	if (s.data[end - 1] != ' ')
		end = s.len;
	end -= exponent_length(slice_of(s.data, end));
	for (size_t i = 1; i < end; i++)
		is_number &= (signed char)s.data[i] < 0 ||
			     (s.data[i] != '\0' &&
			      strchr("0123456789.,' $%", s.data[i]) != NULL);
	return !is_number || s.data[0] != '-';
}

static inline bytes16 is_quote_or_unprintable(bytes16 v)
{
	return (v == '"') | (v < ' ') | (v == 0x7f);
}

static void write_csv_text(struct buf *out, struct slice s, bool exact)
{
	const unsigned char *p = (const unsigned char *)s.data;

	for (size_t at = 0, n; at < s.len; at += n) {
		bool is_plain;

		n = (size_t)(byte_scan(s.data + at, s.data + s.len,
				       is_quote_or_unprintable) -
			     (s.data + at));
		buf_append(out, p + at, n);
		at += n;
		if (at == s.len)
			break;
		is_plain =
			exact || p[at] == '"' || p[at] == '\t' ||
			p[at] == '\n' ||
			(p[at] == '\r' && at + 1 < s.len && p[at + 1] == '\n');
		n = is_plain ? 1 : text_sequence(p + at, s.len - at);
		buf_append(out, p + at, n);
		if (p[at] == '"')
			buf_append_char(out, '"');
		if (n == 0)
			escape_byte(out, p[at++]);
	}
}

/* Other locales split at semicolons or tabs, so these are quoted, too. */
static inline bytes16 needs_quotes(bytes16 v)
{
	return (v == '"') | (v == ',') | (v == ';') | (v == '\t') |
	       (v == '\r') | (v == '\n') | (v == '\0');
}

static inline bytes16 may_end_cell(bytes16 v)
{
	return (v == ';') | (v == '\n');
}

/* Where the separator is a semicolon, a spreadsheet ignores the quotes of all
 * but the first cell of a row. A new cell then begins within the text. */
static void write_safe_text(struct buf *out, struct slice s)
{
	for (bool is_first = true; is_first || s.len != 0; is_first = false) {
		const size_t len = (size_t)(byte_scan(s.data, s.data + s.len,
						      may_end_cell) -
					    s.data);
		const size_t next = len + (len != s.len);
		struct slice cell = slice_of(s.data, len);

		if (len != s.len && s.data[len] == '\n')
			cell = slice_strip_end(cell, "\r");
		/* The doubled quote before a formula reads as an empty string.
		 */
		while (!is_first && cell.len != 0 && *cell.data == '"')
			cell = slice_from(cell, 1);
		if (may_be_formula(is_first ? s : cell))
			buf_append_char(out, '\'');
		write_csv_text(out, slice_of(s.data, next), false);
		s = slice_from(s, next);
	}
}

void record_csv_cell(struct buf *out, struct slice s, bool exact)
{
	bool quotes = s.len == 0 || s.data[0] == ' ' ||
		      s.data[s.len - 1] == ' ' ||
		      byte_scan(s.data, s.data + s.len, needs_quotes) !=
			      s.data + s.len;

	buf_append(out, "\"", quotes);
	if (exact)
		write_csv_text(out, s, true);
	else
		write_safe_text(out, s);
	buf_append(out, "\"", quotes);
}

static void write_csv(struct buf *out, const struct item *item, bool keys_only,
		      bool exact)
{
	struct buf json = {0};
	struct part p = {0};
	bool is_part = item->part && !keys_only && item_part(item, &p);

	if (!p.continued) {
		record_csv_cell(out, item->key, exact);
		buf_append_str(out, keys_only ? "" : is_part ? ",\"" : ",");
	}
	if (is_part) {
		json_elements_write(&json, &p);
		if (exact)
			write_csv_text(out, buf_slice(&json), true);
		else
			write_safe_text(out, buf_slice(&json));
		out->failed |= json.failed;
		buf_release(&json);
	} else if (!keys_only) {
		record_csv_cell(out, item->value, exact);
	}
	if (!p.more)
		buf_append_str(out, is_part ? "\"\n" : "\n");
}

/* ---- collections ---- */

static void write_json_part(struct buf *out, enum record_format format,
			    const struct item *item, const struct part *p)
{
	size_t from = out->len;

	if (format == RECORD_DUMP) {
		write_json(out, item, true);
		json_part_write(out, p);
		write_json_end(out, item, format);
		return;
	}
	if (!p->continued) {
		write_json(out, item, true);
		json_type_write(out, p);
		buf_append_str(out, ",\"value\":");
	}
	json_value_write(out, p);
	if (!p->more)
		write_json_end(out, item, format);
	record_escape_json(out, from);
}

static int write_part(struct buf *out, enum record_format format,
		      const struct item *item, const struct part *p)
{
	struct buf json = {0};
	int r = 0;

	if (format == RECORD_JSON || format == RECORD_DUMP) {
		write_json_part(out, format, item, p);
		return 0;
	}
	if (!p->continued && format == RECORD_NUL) {
		r = write_nul(out, item->key, NULL);
	} else if (!p->continued) {
		write_key(out, item->key);
		buf_append_char(out, '\t');
	}
	if (r != 0)
		return r;
	json_elements_write(format == RECORD_NUL ? out : &json, p);
	record_escape(out, buf_slice(&json));
	if (!p->more)
		buf_append_char(out, format == RECORD_NUL ? '\0' : '\n');
	if (buf_failed(&json))
		r = err_set(KV_ENOMEM, "out of memory for a collection");
	buf_release(&json);
	return r;
}

int record_write(struct buf *out, enum record_format format,
		 const struct item *item, bool keys_only)
{
	const struct slice *value = keys_only ? NULL : &item->value;
	size_t from = out->len;
	struct part part;

	if (format < RECORD_CSV && item->part && !keys_only &&
	    item_part(item, &part))
		return write_part(out, format, item, &part);
	switch (format) {
	case RECORD_LINES:
		write_line(out, item->key, value);
		return 0;
	case RECORD_JSON:
	case RECORD_DUMP:
		write_json(out, item, keys_only);
		write_json_end(out, item, format);
		if (format == RECORD_JSON)
			record_escape_json(out, from);
		return 0;
	case RECORD_NUL:
		return write_nul(out, item->key, value);
	case RECORD_CSV:
	case RECORD_CSV_EXACT:
		write_csv(out, item, keys_only, format == RECORD_CSV_EXACT);
		return 0;
	}
	return err_set(KV_EUSAGE, "unknown record format");
}

int record_choose_format(const struct record_choice *c, enum record_format *out)
{
	if (c->json + c->null + c->csv > 1)
		return err_set(KV_EUSAGE,
			       c->csv ? "--csv cannot be combined with --json "
					"or --null"
				      : "--json and --null are mutually "
					"exclusive");
	if (c->exact && !c->csv)
		return err_set(KV_EUSAGE, "--exact requires --csv");
	if (c->bom && !c->csv)
		return err_set(KV_EUSAGE, "--bom requires --csv");
	*out = c->json	  ? RECORD_JSON
	       : c->null  ? RECORD_NUL
	       : c->exact ? RECORD_CSV_EXACT
	       : c->csv	  ? RECORD_CSV
			  : RECORD_LINES;
	return 0;
}
