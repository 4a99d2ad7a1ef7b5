/*
 * out.h - output that does not lie: what a program prints is collected in a
 * buffer, written in large pieces, and checked to the very end, the close
 * included, so that a full disk is never taken for success.
 *
 *	out_init(&out, STDOUT_FILENO, "standard output");
 *	buf_append(&out.buf, ...);  r = out_step(&out);   again and again
 *	r = out_close(&out);
 *
 * Errors: 0 or the code that err_sys() chose, with err_text() set. After a
 * failure nothing more is written and each call returns that code.
 */
#ifndef BASE_OUT_H
#define BASE_OUT_H

#include "base/buf.h"

struct out {
	struct buf buf;	  /* append here */
	const char *name; /* for messages; not owned */
	size_t ahead;	  /* bytes to drop: see out_write_ahead() */
	/* How many of these bytes to write at once; NULL: all. */
	size_t (*piece)(const char *data, size_t len);
	int fd;
	bool holds;  /* out_hold() */
	int held;    /* the spool; -1: none yet */
	int failed;  /* 0, or the code of the first failure */
	bool broken; /* it failed because the reader of a pipe has gone */
};

void out_init(struct out *o, int fd, const char *name);

/* Writes `start` at once, except to a terminal. The output must then begin with
 * these bytes, which are not written twice. */
void out_write_ahead(struct out *o, const char *start);

/* From now on nothing is written before out_close(): what does not fit into the
 * buffer waits in a spool. For output whose reader may be slow, a pipe or a
 * terminal; others go on as before. */
void out_hold(struct out *o);

/* Ends that: writes what is in the spool, and later output directly. */
void out_unhold(struct out *o);

/* A nameless file in $TMPDIR or /var/tmp for `what`: a descriptor, to be
 * closed, or KV_E... */
int spool_open(const char *what);
/* TMPDIR, else /var/tmp, or /tmp in a container that lacks it. */
const char *spool_directory(void);

/* Writes all that is waiting. */
int out_flush(struct out *o);

/* Writes it out if enough is waiting to be worth a system call. Call it after
 * each record. */
int out_step(struct out *o);

/* Whether anybody can read what will be written. If not, it has failed as the
 * next write would. */
bool out_is_read(struct out *o);

/* Puts bytes behind what is waiting; many are not copied but written. */
int out_put(struct out *o, const void *data, size_t len);

/* Writes all that is waiting, closes the descriptor and releases the buffer. */
int out_close(struct out *o);

#endif
