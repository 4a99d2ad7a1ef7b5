/*
 * text.h - reads text files as editors and spreadsheets save them.
 *
 * Decoding removes a byte order mark, converts what that or the caller
 * declares to UTF-8, and turns CRLF into LF. A lone CR ends a line only in a
 * file without LF, or as the last byte. All other bytes pass unchanged, whether
 * or not they are UTF-8. Compressed input is KV_EDATA, with the command that
 * decompresses it.
 *
 * Functions return 0 or KV_E... with err_text(), unless noted.
 */
#ifndef BASE_TEXT_H
#define BASE_TEXT_H

#include "base/buf.h"

#include <iconv.h>

#define TEXT_BOM "\xef\xbb\xbf"

enum text_state {
	TEXT_EXACT,
	TEXT_STARTS,	/* the encoding is not known yet */
	TEXT_UNDECIDED, /* nor is it known what ends a line */
	TEXT_LF,
	TEXT_CR,
};

/* A buffered stream. The first four members are for the caller. */
struct text_input {
	/* The command to name after the pipe for compressed input; or NULL. */
	const char *consumer;
	/* The encoding, unless the text has a byte order mark; or NULL. */
	const char *declared;
	/* Called before each read, which may block; or NULL. */
	void (*before_read)(void *arg, int fd);
	void *arg;

	const char *name;
	int fd;
	enum text_state state;
	struct buf data; /* [at, end) is unread; more input decides the rest */
	size_t at, end;
	bool ended;
	uint64_t dropped; /* decoded bytes before `data` */
	uint64_t read;	  /* bytes from fd */

	const char *encoding; /* NULL: no conversion */
	iconv_t converter;
	struct buf raw; /* not converted yet */
};

/* For text_input.declared. */
int text_check_encoding(const char *name);

/* Starts with exact bytes. `fd` stays the caller's; `name` is for messages. */
void text_init(struct text_input *t, int fd, const char *name);
void text_release(struct text_input *t);

/* Decodes from the first unread byte on. */
void text_decode(struct text_input *t);

/* What is buffered. It may be modified, and is valid until more is read. */
static inline struct slice text_unread(const struct text_input *t)
{
	return slice_of(t->data.data != NULL ? t->data.data + t->at : "",
			t->end - t->at);
}

/* The start of the text, until more than this has been skipped; then empty. */
#define TEXT_START_SIZE 4096u
static inline struct slice text_start(const struct text_input *t)
{
	return t->dropped == 0 && t->end != 0 ? slice_of(t->data.data, t->end)
					      : slice_str("");
}

static inline char *text_writable(const char *unread)
{
	union {
		const char *from;
		char *to;
	} cast = {unread};

	return cast.to;
}

static inline void text_skip(struct text_input *t, size_t n)
{
	t->at += n;
}

/* Goes back over bytes that were skipped since the input ended. */
static inline void text_unskip(struct text_input *t, size_t n)
{
	t->at -= n;
}

/* Reads until n bytes are unread or the input has ended. */
int text_need(struct text_input *t, size_t n);

/* Reads up to the first `byte` at or after offset `from` of the unread text.
 * 1: it is at offset *len. 0: the input has ended or more than `max` bytes are
 * unread, and *len is their number. Or KV_E... */
int text_find(struct text_input *t, char byte, size_t from, size_t max,
	      size_t *len);

/* The number of decoded bytes that were skipped. */
static inline uint64_t text_offset(const struct text_input *t)
{
	return t->dropped + t->at;
}

/* An estimate of the same position in the undecoded input. */
uint64_t text_input_offset(const struct text_input *t);

/* input_read_all(), decoded. */
int text_read_all(int fd, const char *name, size_t max, struct buf *b);

/* Converts UTF-16 and UTF-32 in place, and changes nothing else. It leaves no
 * copy in memory, so the text may be a secret. */
int text_convert(struct buf *b, const char *name);

static inline struct slice text_without_bom(struct slice s)
{
	return s.len >= 3 && memcmp(s.data, TEXT_BOM, 3) == 0
		       ? slice_of(s.data + 3, s.len - 3)
		       : s;
}

#endif
