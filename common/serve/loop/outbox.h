/*
 * outbox.h - published messages that wait for their transactions to commit.
 *
 * A batch (proto/resp/channels.h) waits for the same watermarks as the reply to
 * its publisher, and is dropped when that reply turns into an error. Batches
 * leave in the order in which their transactions ran. A publisher's reply also
 * waits for the batches before its own. A full outbox makes the hubs busy.
 *
 * Threads: one for the server, inside the gate.
 */
#ifndef SERVE_OUTBOX_H
#define SERVE_OUTBOX_H

#include "serve/loop/reply_queue.h"

struct posted;

/* Empty if zeroed. */
struct outbox {
	struct posted *first, *last;
	_Atomic size_t bytes; /* for any thread */
};

/* Copies the batch, and raises the gate to that of the one before. False: out
 * of memory. */
bool outbox_post(struct outbox *o, struct slice batch, struct reply_gate *gate);

/* The first batch, if it may leave; else it is empty. */
struct slice outbox_peek(const struct outbox *o,
			 const struct reply_gate *reached);
void outbox_pop(struct outbox *o);

/* More than `reached` will never happen. NULL: drop all. */
void outbox_drop(struct outbox *o, const struct reply_gate *reached);

#endif
