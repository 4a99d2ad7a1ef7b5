/*
 * redis_link.h - a pipelined connection to a Redis server, in RESP2.
 *
 * A command stays queued until it is answered. After a temporary error, such as
 * LOADING, or a lost connection it is sent again, with backoff, until the
 * timeout. So every command must be idempotent.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef LOAD_REDIS_LINK_H
#define LOAD_REDIS_LINK_H

#include "base/algo/backoff.h"
#include "client/resp_client.h"

#define REDIS_NO_KEY slice_of(NULL, 0)

struct redis_link {
	struct resp_client client;
	size_t taken; /* of client.in */
	unsigned timeout_ms;

	struct buf queue;      /* commands in RESP; append here */
	size_t answered, sent; /* offsets in it */
	/* After a failure, the rest of the queue is not pipelined: the replies
	 * may have exceeded the server's output buffer limit. */
	bool one_by_one;

	/* What a new connection needs, unless `is_ready`. */
	bool is_ready;
	struct buf password;
	unsigned db;
	bool readonly; /* send READONLY, for a replica in a Redis Cluster */
	bool is_pinned;
	uint64_t process; /* see redis_pin() */
};

/* Connects. The password comes from $KV_REDIS_PASSWORD_FILE or $REDISCLI_AUTH,
 * the user from $KV_REDIS_USER. Close it also if this fails. */
int redis_open(struct redis_link *l, const char *address, unsigned timeout_ms);
void redis_close(struct redis_link *l);

/* From now on, reconnects only to the process that gave this reply to INFO. The
 * cursors of one process mean nothing to another. */
void redis_pin(struct redis_link *l, struct slice info);

/* Queues a command: the words of `before`, then `key` unless its data are NULL,
 * then the words of `after`. Words are separated by single spaces. */
void redis_send(struct redis_link *l, const char *before, struct slice key,
		const char *after);

/* Queues SCAN, or one of its relatives with a key. A cursor may hold any bytes;
 * an empty one begins the scan. */
void redis_send_scan(struct redis_link *l, const char *command,
		     struct slice key, struct slice cursor, size_t count);

/* The next reply, which may be a permanent error. It lasts until the next call.
 */
int redis_receive(struct redis_link *l, struct resp_reply *reply);

/* The same, but it fails unless the reply has that type. */
int redis_expect(struct redis_link *l, const char *command, char type,
		 struct resp_reply *reply);

/* Sends SELECT; the queue must be empty. A refusal is in *reply. */
int redis_select(struct redis_link *l, unsigned db, struct resp_reply *reply);

/* The error for a reply to `command` that is a refusal or makes no sense. */
int redis_fail(const struct redis_link *l, const char *command,
	       const struct resp_reply *reply);

/* Starts as zeros. */
struct redis_retry {
	uint64_t deadline_ms;
	struct backoff pause;
};

/* Pauses before another attempt. Once the timeout has passed, it instead adds
 * that to err_text() and returns KV_EUNAVAILABLE. */
int redis_back_off(const struct redis_link *l, struct redis_retry *retry);

/* Whether the reply is an error that begins with `prefix`. */
bool redis_is_error(const struct resp_reply *reply, const char *prefix);

/* Takes the first element off an array. False: there is none. */
bool redis_element(struct resp_reply *array, struct resp_reply *element);

/* Splits a reply to a scan. *cursor is empty at the end of the scan. False: it
 * is no such reply. */
bool redis_split_scan(struct resp_reply reply, struct slice *cursor,
		      struct resp_reply *elements);

/* The rest of the line after `name` in a text like INFO's; its data are NULL if
 * there is no such line. */
struct slice redis_field(struct slice text, const char *name);

#endif
