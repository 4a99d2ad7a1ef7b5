/*
 * json.h - the JSON lines protocol: bytes <-> request and reply.
 *
 * One request object a line, one reply object a line; kv-protocol(7) has the
 * whole of it. These functions see single lines and keep no state between
 * them: what follows what, and where a line ends, is the session's affair.
 *
 * The line is checked in full, strictly, before anything is believed: grammar,
 * UTF-8, depth, field names and types, limits. An unknown field is refused, so
 * that a mistyped option is never silently ignored.
 *
 * Threads: those of the arena.
 *
 * Errors: 0 or a negative KV_E... with err_text() set, as everywhere.
 */
#ifndef PROTO_JSON_H
#define PROTO_JSON_H

#include "base/algo/json_grammar.h"
#include "base/algo/json_string.h"
#include "base/arena.h" /* of one parse; the next one empties it */
#include "base/buf.h"
#include "txn/request.h"

/* Limits of one line, besides KV_KEY_MAX and KV_VALUE_MAX. */
#define JSON_ID_MAX 256u	     /* bytes of the raw text of "id" */
#define JSON_LIST_MAX 4000000u	     /* members of "keys" or "items" */
#define JSON_TTL_MAX_S 31557600000.0 /* a thousand years */

/*
 * Reads one request from a line (without its LF; a CR at the end is blank
 * space). On success *req is filled, `reply_max` excepted; its slices live
 * until the next parse with the same arena, and as long as `line` does.
 * now_ms, the wall clock, turns a time to live into the moment of expiry.
 *
 * *id gets the raw JSON text of "id", which points into `line` (empty: none);
 * also on failure if it stood before what was wrong. `line` need not end in a
 * NUL.
 *
 * KV_EDATA, KV_ETOOBIG or KV_ENOMEM.
 */
int json_request_parse(struct arena *a, struct slice line, uint64_t now_ms,
		       struct request *req, struct slice *id);
/* Replaces its cursor, also in the line that a follower would forward. */
int json_request_set_cursor(struct arena *a, struct request *req,
			    struct slice cursor);

/*
 * Appends the reply as a line with its LF, `id` first if it is not empty.
 * now_ms turns the moment of expiry into a time to live. Bytes of the message
 * that are not UTF-8 appear as U+FFFD. Ask buf_failed() before sending.
 */
void json_reply_write(struct buf *out, const struct reply *reply,
		      struct slice id, uint64_t now_ms);
/* The cursor in what that has written for a scan; empty if there is none. */
struct slice json_reply_cursor(struct slice line);

/* Appends the members of a change, which is a reply to OP_FOLLOW: "at",
 * "change", and what else it has. A collection that was written is a change
 * "collection", with its type and count but without its elements. */
void json_change_write(struct buf *out, const struct reply *reply,
		       uint64_t now_ms);

/* The same in a server's reply, which any release must be able to read: a key
 * is the one that is stored, and a collection is a "del" with a "type". */
void json_change_reply(struct buf *out, const struct reply *reply,
		       uint64_t now_ms);

/* Reads an object with those members, and ignores any others. Otherwise as
 * json_reply_parse(), but invalid input is KV_EDATA. */
int json_change_parse(struct arena *a, struct slice line, uint64_t now_ms,
		      struct reply *change, bool *has_resumed);

/* The client's side: appends the request as a line with its LF, without "id".
 * `reply_max` does not travel. Deadlines travel as times to live, for clocks
 * differ; with now_ms 0, here and in the reply, as they are. */
void json_request_write(struct buf *out, const struct request *req,
			uint64_t now_ms);

/* Whether such a line asks for interim replies without an ID; parses nothing.
 */
bool json_request_wants_progress(struct slice line);

/*
 * Reads the reply to a request of kind `op`. An error that the server reports
 * is a success of this call, told by reply->code and reply->message. Fields
 * that are not known are ignored: servers may say more one day. Slices live as
 * with json_request_parse(); `after` is 0. A get leaves items[0].key empty.
 *
 * An interim reply (request.wants_progress) is REPLY_INTERIM, with a count.
 *
 * KV_EPROTO if the line is not such a reply, or KV_ENOMEM.
 */
int json_reply_parse(struct arena *a, struct slice line, enum op op,
		     uint64_t now_ms, struct reply *reply);

/* Reads one record: an object with "key" or "key64", "value" or "value64", and
 * perhaps "ttl" or "expires_ms"; or "delete"; or a condition, with or without
 * them. With "type" it is a part of a collection, and with "db" a key of that
 * database: see json_part.h. Otherwise as json_request_parse(). */
int json_record_parse(struct arena *a, struct slice line, uint64_t now_ms,
		      struct change *out);
/* The same with "due_ms"; see change_due_ms(). */
int json_dump_record_parse(struct arena *a, struct slice line, uint64_t now_ms,
			   struct change *out);

/* Appends a group of a search as an object, with its sum unless that is NULL. A
 * number that is too long for the protocol becomes a string. */
void json_sum_write(struct buf *out, const struct kv_sum *sum);
/* A JSON value, or an object with "value64". */
struct search_cell;
void json_cell_write(struct buf *out, const struct search_cell *cell);

void json_write_rest(struct buf *out, struct slice s);

/* Appends "name":"..." if s is text, else "name64":"..." in base64. */
static inline void json_write_bytes(struct buf *out, const char *name,
				    struct slice s)
{
	buf_append_char(out, '"');
	buf_append(out, name, strlen(name)); /* which is known there */
	json_write_rest(out, s);
}

/* Appends the time from now until then in seconds, as in 2.5; at least one
 * millisecond, at most JSON_TTL_MAX_S. */
void json_write_ttl(struct buf *out, uint64_t expires_ms, uint64_t now_ms);

/* Appends ,"expires_ms":... */
void json_write_deadline(struct buf *out, uint64_t expires_ms);

#endif
