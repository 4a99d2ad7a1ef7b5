/*
 * json_string.h - writes JSON strings.
 */
#ifndef BASE_ALGO_JSON_STRING_H
#define BASE_ALGO_JSON_STRING_H

#include "base/buf.h"

/* Whether it is UTF-8 without NUL. */
bool json_is_text(struct slice s);

/* Appends such text in quotes. */
void json_write_string(struct buf *out, struct slice s);

/* The same for any bytes: each that is not UTF-8 becomes U+FFFD. */
void json_write_lossy(struct buf *out, struct slice bytes);

#endif
