/*
 * searcher.h - the threads that run a store's searches (exec/search_job.h).
 *
 * They do nothing else, so a long search delays no sync, indexing or disk read.
 *
 * Threads: inside the gate, on any loop. It is made and freed on its own loop,
 * while no other runs.
 */
#ifndef SERVE_SEARCHER_H
#define SERVE_SEARCHER_H

#include <stdint.h>

struct hub;
struct searcher;
struct store;

/* `indexed` returns the bytes of the log that the index has read, for progress
 * replies. 0 or KV_E... with err_text(). */
int searcher_new(struct searcher **out, struct hub *home,
		 uint64_t (*indexed)(void *arg), void *arg);
/* It must be quiet, and its store still open. */
void searcher_free(struct searcher *s);

/* It must be quiet. NULL: there is no store for now. */
void searcher_set_store(struct searcher *s, struct store *store);

/* Starts what can start. True: searches wait for the store's background work.
 */
bool searcher_start(struct searcher *s);

/* To be called at least ten times a second. */
void searcher_tick(struct searcher *s);

/* Make it quiet soon. After the first, searches start over; after the second,
 * they fail. */
void searcher_interrupt(struct searcher *s);
void searcher_close(struct searcher *s);

/* No search is running. */
bool searcher_is_quiet(const struct searcher *s);

#endif
