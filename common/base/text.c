/*
 * text.c - see text.h. UTF-8 is read straight into the caller's buffer, so a
 * file with LF line ends costs one search for CR beyond the read.
 */
#include "base/text.h"

#include "base/err.h"

#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <unistd.h>

#define READ_SIZE (1u << 18)
/* The longest signature below. */
#define SIGNATURE_MAX 10u
/* How far to look for an LF before CR is taken for the line end. */
#define LOOKAHEAD (1u << 20)

/* ---- what the first bytes say ---- */

static bool starts(struct slice s, const char *bytes, size_t len)
{
	return s.data != NULL && slice_has_prefix(s, slice_of(bytes, len));
}

#define STARTS(s, literal) starts(s, literal, sizeof(literal) - 1)

/* bzip2's signature could be the start of a key. */
static bool has_binary_byte(struct slice s)
{
	for (size_t i = 0; i < s.len && i < 64; i++)
		if ((unsigned char)s.data[i] < '\t')
			return true;
	return false;
}

static const char *compressor(struct slice s)
{
	if (STARTS(s, "\x1f\x8b\x08"))
		return "gzip";
	if (STARTS(s, "\x28\xb5\x2f\xfd") || STARTS(s, "\x50\x2a\x4d\x18"))
		return "zstd";
	if (STARTS(s, "\xfd\x37zXZ\0"))
		return "xz";
	if (STARTS(s, "\x04\x22\x4d\x18"))
		return "lz4";
	if (STARTS(s, "BZh") && s.len >= 10 &&
	    memcmp(s.data + 4, "1AY&SY", 6) == 0 && has_binary_byte(s))
		return "bzip2";
	return NULL;
}

static int refuse_packed(const struct text_input *t, struct slice s)
{
	const char *program = compressor(s);

	if (program != NULL)
		return err_set(
			KV_EDATA,
			"%s is compressed with %s: use '%s -dc FILE %s%s'",
			t->name, program, program,
			t->consumer != NULL ? "| " : "> ",
			t->consumer != NULL ? t->consumer : "NEW");
	if (s.data != NULL && (STARTS(s, "REDIS00") || STARTS(s, "VALKEY0")) &&
	    s.len > 9 && (unsigned char)s.data[9] >= 0xfa)
		return err_set(
			KV_EDATA,
			"%s is an RDB file: start redis-server on it, and "
			"use 'kv-set --bulk --from-redis ADDRESS'",
			t->name);
	if (t->declared == NULL && s.data != NULL && s.len >= 4 &&
	    (s.data[0] == 0) != (s.data[1] == 0) &&
	    (s.data[0] == 0) == (s.data[2] == 0) &&
	    (s.data[1] == 0) == (s.data[3] == 0))
		return err_set(KV_EDATA,
			       "%s may be UTF-16 without a byte order mark: "
			       "convert it with iconv, "
			       "or import it with --encoding UTF-16%s",
			       t->name, s.data[0] == 0 ? "BE" : "LE");
	if (STARTS(s, "PK\3\4") || STARTS(s, "\xd0\xcf\x11\xe0"))
		return err_set(KV_EDATA,
			       "%s is a spreadsheet, document or zip archive: "
			       "export or extract it as text",
			       t->name);
	return 0;
}

/* By the byte order mark; NULL: it has none, or that of UTF-8. */
static const char *wide_encoding(struct slice s)
{
	if (STARTS(s, "\xff\xfe\0\0"))
		return "UTF-32LE";
	if (STARTS(s, "\0\0\xfe\xff"))
		return "UTF-32BE";
	if (STARTS(s, "\xff\xfe"))
		return "UTF-16LE";
	if (STARTS(s, "\xfe\xff"))
		return "UTF-16BE";
	return NULL;
}

/* ---- conversion ---- */

static int no_memory(const struct text_input *t)
{
	return err_sys(ENOMEM, "cannot read %s", t->name);
}

static int open_converter(struct text_input *t, const char *encoding)
{
	t->converter = iconv_open("UTF-8", encoding);
	if ((intptr_t)t->converter == -1)
		return err_sys(errno, "cannot convert %s from %s", t->name,
			       encoding);
	t->encoding = encoding;
	t->raw = t->data;
	buf_init(&t->data);
	return 0;
}

/* Moves the complete characters of t->raw to t->data. */
static int convert(struct text_input *t)
{
	size_t left = t->raw.len, size = 4 * (left + 2), space = size;
	char *from = t->raw.data, *to = buf_reserve(&t->data, size + 1);

	if (to == NULL)
		return no_memory(t);
	if (iconv(t->converter, &from, &left, &to, &space) == (size_t)-1 &&
	    (errno != EINVAL || t->ended))
		return err_set(KV_EDATA,
			       "%s is not valid %s at byte %" PRIu64 "%s",
			       t->name, t->encoding, t->read - left + 1,
			       errno == EINVAL ? ": it is truncated" : "");
	if (t->ended) /* a letter may be waiting for its accent */
		iconv(t->converter, NULL, NULL, &to, &space);
	buf_advance(&t->data, size - space);
	buf_consume(&t->raw, t->raw.len - left);
	return 0;
}

static int start(struct text_input *t)
{
	const char *encoding = wide_encoding(buf_slice(&t->data));
	int r = refuse_packed(t, buf_slice(&t->data));

	if (encoding == NULL && !STARTS(buf_slice(&t->data), TEXT_BOM))
		encoding = t->declared;
	if (r == 0 && encoding != NULL && t->data.len != 0 &&
	    fnmatch("UTF?(-)@(16|32)", encoding, FNM_EXTMATCH | FNM_CASEFOLD) ==
		    0)
		r = err_set(KV_EDATA,
			    "%s has no byte order mark: give --encoding %sLE "
			    "or %sBE",
			    t->name, encoding, encoding);
	if (r == 0 && encoding != NULL)
		r = open_converter(t, encoding);
	if (r == 0 && encoding != NULL)
		r = convert(t);
	if (r != 0)
		return r;
	while (STARTS(buf_slice(&t->data), TEXT_BOM))
		buf_consume(&t->data, sizeof(TEXT_BOM) - 1);
	t->state = TEXT_UNDECIDED;
	return 0;
}

/* ---- line ends ---- */

/* Makes the bytes after t->end available, except for CRs that an LF may still
 * follow. CR CR LF is what Windows makes of CRLF that is written as text. */
static void normalise(struct text_input *t)
{
	char *from = t->data.data + t->end, *to = from;
	char *end = t->data.data + t->data.len;

	for (;;) {
		char *cr = memchr(from, '\r', (size_t)(end - from));
		size_t plain = (size_t)((cr != NULL ? cr : end) - from);
		const char *next;

		if (to != from)
			memmove(to, from, plain);
		to += plain;
		from += plain;
		if (cr == NULL)
			break;
		next = cr + 1 < end && cr[1] == '\r' ? cr + 2 : cr + 1;
		if (next == end && !t->ended)
			break;
		from++;
		if (next == end || *next != '\n')
			*to++ = t->state == TEXT_CR || next == end ? '\n'
								   : '\r';
	}
	memmove(to, from, (size_t)(end - from));
	t->end = (size_t)(to - t->data.data);
	t->data.len = t->end + (size_t)(end - from);
}

static void choose_line_end(struct text_input *t)
{
	const char *from = t->data.data + t->end;
	size_t len = t->data.len - t->end;
	const char *cr = memchr(from, '\r', len);
	size_t plain = cr != NULL ? (size_t)(cr - from) : len;
	bool is_enough = len - plain >= LOOKAHEAD;

	if (memchr(from, '\n', is_enough ? plain + LOOKAHEAD : len) != NULL)
		t->state = TEXT_LF;
	else if (cr != NULL && (t->ended || is_enough))
		t->state = TEXT_CR;
	t->end += plain;
}

/* ---- reading ---- */

static int digest(struct text_input *t)
{
	int r = 0;

	if (t->state == TEXT_EXACT)
		t->end = t->data.len;
	else if (t->encoding != NULL)
		r = convert(t);
	else if (t->state == TEXT_STARTS &&
		 (t->ended || t->data.len >= SIGNATURE_MAX))
		r = start(t);
	if (r != 0 || t->end == t->data.len)
		return r;
	if (t->state == TEXT_UNDECIDED)
		choose_line_end(t);
	if (t->state == TEXT_CR &&
	    memchr(t->data.data + t->end, '\n', t->data.len - t->end) != NULL)
		return err_set(KV_EDATA,
			       "%s has both CR and LF line ends: use one kind, "
			       "and escape a CR in a value as \\r",
			       t->name);
	if (t->state == TEXT_LF || t->state == TEXT_CR)
		normalise(t);
	return 0;
}

static void drop_skipped(struct text_input *t)
{
	buf_consume(&t->data, t->at);
	t->dropped += t->at;
	t->end -= t->at;
	t->at = 0;
}

static int read_more(struct text_input *t)
{
	struct buf *b = t->encoding != NULL ? &t->raw : &t->data;
	char *to;
	ssize_t n;

	if (t->at >= TEXT_START_SIZE)
		drop_skipped(t);
	to = buf_reserve(b, READ_SIZE);
	if (to == NULL)
		return no_memory(t);
	if (t->before_read != NULL)
		t->before_read(t->arg, t->fd);
	do
		n = read(t->fd, to, READ_SIZE);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return err_sys(errno, "cannot read %s", t->name);
	t->ended = n == 0;
	t->read += (size_t)n;
	buf_advance(b, (size_t)n);
	return 0;
}

int text_check_encoding(const char *name)
{
	iconv_t converter = iconv_open("UTF-8", name);

	if ((intptr_t)converter != -1 && iconv_close(converter) == 0 &&
	    *name != '\0' && strchr(name, '/') == NULL)
		return 0;
	return err_set(KV_EUSAGE,
		       "unknown encoding '%s': use windows-1252, latin1 or "
		       "another name from 'iconv -l'",
		       name);
}

void text_init(struct text_input *t, int fd, const char *name)
{
	*t = (struct text_input){.fd = fd, .name = name};
}

void text_release(struct text_input *t)
{
	if (t->encoding != NULL)
		iconv_close(t->converter);
	buf_release(&t->data);
	buf_release(&t->raw);
}

void text_decode(struct text_input *t)
{
	drop_skipped(t);
	t->end = 0;
	t->state = TEXT_STARTS;
}

int text_need(struct text_input *t, size_t n)
{
	int r = t->state == TEXT_STARTS ? digest(t) : 0;

	while (r == 0 && t->end - t->at < n && !t->ended) {
		r = read_more(t);
		if (r == 0)
			r = digest(t);
	}
	return r;
}

int text_find(struct text_input *t, char byte, size_t from, size_t max,
	      size_t *len)
{
	for (;;) {
		struct slice s = text_unread(t);
		const char *found =
			s.len > from ? memchr(s.data + from, byte, s.len - from)
				     : NULL;
		int r;

		*len = found != NULL ? (size_t)(found - s.data) : s.len;
		if (found != NULL || s.len > max)
			return found != NULL;
		r = text_need(t, s.len + 1);
		if (r != 0 || text_unread(t).len == s.len)
			return r;
		from = s.len > from ? s.len : from;
	}
}

uint64_t text_input_offset(const struct text_input *t)
{
	uint64_t decoded = t->dropped + t->data.len;

	return decoded == 0 ? 0
			    : (uint64_t)((unsigned __int128)text_offset(t) *
					 t->read / decoded);
}

int text_read_all(int fd, const char *name, size_t max, struct buf *b)
{
	struct text_input t;
	int r;

	text_init(&t, fd, name);
	text_decode(&t);
	r = text_need(&t, max + 1);
	if (r == 0)
		buf_append_slice(b, text_unread(&t));
	if (r == 0 && buf_failed(b))
		r = no_memory(&t);
	text_release(&t);
	return r;
}

int text_convert(struct buf *b, const char *name)
{
	const char *encoding = wide_encoding(buf_slice(b));
	struct text_input t = {
		.name = name, .data = *b, .read = b->len, .ended = true};
	int r;

	if (encoding == NULL)
		return 0;
	r = open_converter(&t, encoding);
	if (r != 0)
		return r;
	r = convert(&t);
	explicit_bzero(b->data, b->cap); /* now t.raw */
	*b = t.data;
	buf_init(&t.data);
	text_release(&t);
	if (STARTS(buf_slice(b), TEXT_BOM))
		buf_consume(b, sizeof(TEXT_BOM) - 1);
	return r;
}
