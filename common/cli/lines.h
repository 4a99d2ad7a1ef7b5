/*
 * lines.h - reads a list that another program printed: lines with the escapes
 * of record_escape(), or unescaped items that end with NUL.
 *
 * Lines are decoded as in base/text.h. Empty items are skipped. Memory is
 * bounded by the longest line.
 */
#ifndef CLI_LINES_H
#define CLI_LINES_H

#include "base/text.h"

enum lines_flag {
	LINES_NUL = 1,
	LINES_FIRST_COLUMN = 2, /* a tab ends the item, except with LINES_NUL */
	/* For a list that changes the store: refuse a NUL in a line, and a last
	 * item without its NUL. Skip the byte order marks of joined files. */
	LINES_STRICT = 4,
	LINES_RAW = 8, /* lines have no escapes */
	/* Refuse escapes that seem unintended, and name --raw and --escapes. */
	LINES_UNSTATED = 16,
};

struct lines {
	struct text_input in;
	unsigned flags;
	uint64_t number; /* of the last line or item */
};

/* `fd` stays the caller's; `name` is for messages. */
void lines_init(struct lines *l, int fd, const char *name, unsigned flags);
void lines_release(struct lines *l);

/* 1 and an item that is valid until the next call, 0 at the end, or KV_E... */
int lines_next(struct lines *l, struct slice *item);

/* Sets err_text() to `what`, which may be err_text(), at the last line. Returns
 * `code`. */
int lines_fail(const struct lines *l, int code, const char *what);

/* Before unescaping: the first backslash that seems literal, or NULL. */
const char *line_find_unescaped(struct slice text);
/* After it: whether the text was JSON, and no longer is. */
bool line_is_broken_json(struct slice text);

#endif
