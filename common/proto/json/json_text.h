/*
 * json_text.h - text, base64 and numbers of the protocol (inside proto/ only).
 */
#ifndef PROTO_JSON_TEXT_H
#define PROTO_JSON_TEXT_H

#include "base/algo/json_grammar.h"
#include "base/algo/json_string.h"
#include "base/buf.h"
#include "base/bytes.h"

/* Room for a name that a sentence shows, its end included. */
#define JSON_SHOWN_MAX 49

/* The beginning of s, fit to be shown: other than printable ASCII is '?'. */
const char *json_shown(struct slice s, char room[JSON_SHOWN_MAX]);

#define LITERAL(out, text) buf_append(out, text, sizeof(text) - 1)

/* Appends "name":"digits". */
static inline void json_write_version(struct buf *out, const char *name,
				      uint64_t version)
{
	buf_append_char(out, '"');
	buf_append(out, name, strlen(name)); /* which is known there */
	LITERAL(out, "\":\"");
	buf_append_u64(out, version);
	buf_append_char(out, '"');
}

void base64_write(struct buf *out, struct slice s); /* without quotes */

/* Bytes that so many characters of base64 stand for, at most. */
static inline size_t base64_decoded_max(size_t len)
{
	return len / 4 * 3;
}

/* Standard alphabet, padding demanded, nothing else allowed, unused bits zero:
 * each run of bytes has exactly one form. `to` may be `from`. */
bool base64_decode(const char *from, size_t len, char *to, size_t *to_len);

/* Decimal digits without sign or leading zeros, within 64 bits. */
bool json_parse_u64(struct slice s, uint64_t *out);

/* What is asked for, as in "get" and "cluster_add". */
struct request;
struct slice json_op_name(const struct request *req);

#endif
