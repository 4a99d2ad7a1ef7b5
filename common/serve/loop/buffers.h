/*
 * buffers.h - the I/O buffers that the sessions of one event loop share.
 *
 * A connection at rest holds no buffers: input is read into one buffer of the
 * hub and output is built in others, which are lent. Only a request that has
 * begun, or output that the peer does not take, makes a session keep its own.
 */
#ifndef SERVE_BUFFERS_H
#define SERVE_BUFFERS_H

#include "base/buf.h"

/* One read takes as much as a Unix socket's buffer holds (208 KiB) at once,
 * so that a batch of pipelined requests costs a single system call. */
#define BUFFERS_READ_SIZE ((size_t)256 << 10)

/* So many sessions may have output of one turn that is sent at its end; each
 * has a buffer then, and buffers up to this size are kept for the next ones. */
#define BUFFERS_SPARES 64u
#define BUFFERS_SPARE_MAX ((size_t)16 << 10)
#define BUFFERS_KEEP ((size_t)1 << 20) /* one may be that large */

struct buffers {
	char *read;	    /* BUFFERS_READ_SIZE, for input not yet begun */
	struct buf plain;   /* the same when it is decrypted */
	struct buf scratch; /* a reply on its way into a queue */
	struct buf command; /* a command's, on its way elsewhere */
	struct buf spares[BUFFERS_SPARES]; /* lent to sessions with output */
	unsigned nspares;
};

/* Gives `buf` a spare's memory if it has none of its own. */
static inline void buffers_borrow(struct buffers *b, struct buf *buf)
{
	if (buf->cap == 0 && b->nspares != 0)
		*buf = b->spares[--b->nspares];
}

/* Takes the memory back if `buf` is empty. */
static inline void buffers_return(struct buffers *b, struct buf *buf)
{
	size_t most = b->nspares == 0 ? BUFFERS_KEEP : BUFFERS_SPARE_MAX;

	if (buf->len != 0)
		return;
	if (b->nspares < BUFFERS_SPARES && buf->cap <= most) {
		if (buf->cap != 0)
			b->spares[b->nspares++] = *buf;
		buf_init(buf);
	} else {
		buf_release(buf);
	}
}

/* Frees what an unusually large reply has left. */
static inline void buffers_trim(struct buffers *b)
{
	buf_trim(&b->scratch, BUFFERS_KEEP);
	buf_trim(&b->command, BUFFERS_KEEP);
}

#endif
