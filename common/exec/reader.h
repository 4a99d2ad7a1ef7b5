/*
 * reader.h - lookups that change nothing in the store, so that several threads
 * can do them at once while no thread makes any other call on it.
 *
 * Only the plain case is answered: durable, intact values that are in memory
 * and have not expired. Anything else is left to store_execute().
 */
#ifndef STORE_READER_H
#define STORE_READER_H

#include "store/store.h"

struct fetcher;
struct store_reader; /* one thread's */

struct store_reader *store_reader_new(void);	/* NULL: out of memory */
void store_reader_free(struct store_reader *r); /* NULL is allowed */

/* As store_hint(). The advice lasts until the store changes: give it again,
 * with no keys, before a reader is used after that. */
void store_reader_hint(struct store_reader *r, const struct store *s,
		       const struct slice *keys, size_t n, bool values);

/* As store_execute(), for a request that only looks keys up; the reply needs no
 * wait. False: nothing was done, and req->out is as before. */
bool store_reader_execute(struct store_reader *r, const struct store *s,
			  const struct fetcher *f, const struct request *req,
			  struct reply *reply);

/* After that false: makes the next store_execute() wait for the disk elsewhere,
 * if that was the reason. */
void store_reader_hand_over(struct store_reader *r, struct fetcher *f);

/* Whether they decline every request for now, as values may be on disk. */
bool store_readers_rest(const struct fetcher *f);

#endif
