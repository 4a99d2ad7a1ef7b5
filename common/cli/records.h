/*
 * records.h - the formats in which kv-get writes records. load/reader.h reads
 * them.
 *
 *   RECORD_LINES  KEY<TAB>VALUE<LF>, escaped as vis(3) does: any bytes fit on
 *                 a line, and UTF-8 text stays readable.
 *   RECORD_JSON   one object a line: "key", "value", or "key64", "value64" in
 *                 base64 where the bytes are not plain UTF-8 text; "ttl" if it
 *                 has a time to live. All control characters are escaped.
 *   RECORD_NUL    KEY<NUL>VALUE<NUL>, raw; neither may hold a NUL.
 *   RECORD_DUMP   as RECORD_JSON, but with the absolute expiry time, DEL and C1
 *                 controls unescaped, and a first and a last line: see dump.h.
 *   RECORD_CSV    KEY,VALUE<LF> as in RFC 4180, safe for a spreadsheet: a cell
 *                 that could be a formula gets a ' in front, and control
 *                 characters are escaped. RECORD_CSV_EXACT changes nothing.
 *
 * Except in RECORD_CSV, what is written reads back as the same bytes. A
 * collection's value is JSON (proto/json/json_part.h); only the JSON formats
 * have its type, and the database as a number. In a dump each of its parts is a
 * record. In the other formats its parts, written in order, make one record.
 */
#ifndef CLIENT_RECORDS_H
#define CLIENT_RECORDS_H

#include "base/buf.h"
#include "txn/request.h"

enum record_format {
	RECORD_LINES,
	RECORD_JSON,
	RECORD_NUL,
	RECORD_DUMP,
	RECORD_CSV,
	RECORD_CSV_EXACT,
};

/* The options that were given. */
struct record_choice {
	bool json, null, csv, exact, bom;
};

/* 0, or KV_EUSAGE if they conflict. */
int record_choose_format(const struct record_choice *c,
			 enum record_format *out);

/* Appends a record: key, value and deadline of the item, or its key alone. 0,
 * or KV_EDATA with RECORD_NUL and a NUL in it: nothing is appended then. */
int record_write(struct buf *out, enum record_format format,
		 const struct item *item, bool keys_only);

/* Appends one cell of RECORD_CSV, or of RECORD_CSV_EXACT. */
void record_csv_cell(struct buf *out, struct slice s, bool exact);

/*
 * Appends bytes as vis(3) text: a backslash, a tab, a newline and a carriage
 * return become \\ \t \n \r; other control characters (also those of Unicode)
 * and bytes that are no part of valid UTF-8 become \ and three octal digits;
 * the rest stays. No locale has a say. strunvis(3) gives the bytes back.
 */
void record_escape(struct buf *out, struct slice s);

/* Decodes such text in place. False: it has an invalid escape. */
bool record_unescape(char *text, size_t *len);

/* JSON allows DEL and the C1 controls in a string, but a terminal may obey
 * them. Rewrites them as \u escapes in the JSON text from offset `from` on. */
void record_escape_json(struct buf *out, size_t from);

/* Appends a JSON string for output; invalid UTF-8 is replaced. */
void record_json_string(struct buf *out, const char *text);

/* Copies a message as one line of text, truncated to fit `size` bytes (at least
 * 1). It escapes like record_escape(), except that backslashes stay: keys in
 * messages are already escaped. Allocates nothing, and returns `to`. */
char *message_escape(char *to, size_t size, const char *message);

#endif
