/*
 * receipt.h - the keys that a request of a caching client has used.
 *
 * Only the run of a command shows what it writes, and what a script reads. That
 * run may come later or on another node, so the receipt travels at the end of
 * the reply, and the client's session takes it off:
 *
 *	{use (1), key length (4), key}...  their size (4)  ticket (8)
 *	version (8)  NUL
 *
 * An empty key stands for any key. No RESP reply ends in a NUL, though a wait
 * report (resp_wait.h) may.
 */
#ifndef PROTO_RESP_RECEIPT_H
#define PROTO_RESP_RECEIPT_H

#include "txn/txn.h"

struct call;
struct command;

enum receipt_use { RECEIPT_READ, RECEIPT_WRITE, RECEIPT_FLUSH };

/* Of the connection that runs the request. */
struct receipt_draft {
	uint64_t ticket; /* returned to the session; 0: it wants no receipt */
	struct buf reads;
	size_t puts;	    /* write_set.puts at the last read */
	size_t early_bytes; /* of the reads that a write has followed */
};

/* Visits the keys that the command reads, unless it is a script. */
void command_each_read_key(const struct command *command,
			   const struct slice *argv, size_t argc, reach_fn *fn,
			   void *arg);

/* After each command of a script. */
void receipt_note_reads(const struct call *c);
/* Appends the receipt to the reply. */
void receipt_write(const struct call *c);

struct receipt {
	struct slice uses;
	size_t size; /* of all of it */
	uint64_t ticket;
	uint64_t version; /* of the write, if it was forwarded; or 0 */
};

/* False: the reply has none. */
bool receipt_read(struct slice reply, struct receipt *r);
bool receipt_next(struct slice *uses, enum receipt_use *use, struct slice *key);

/* Completes the receipt, if any, of the reply that begins at `mark`. */
void receipt_set_version(struct buf *out, size_t mark, uint64_t version);

#endif
