/*
 * searches.h - the searches of a mirror.
 *
 * A request runs twice, in a transaction that can only search. The first run
 * yields its query and the second writes its reply, in either protocol. In
 * between, a search
 *
 *	1. waits until the copy has all writes that were acknowledged before it
 *	   arrived, unless it accepts a stale answer;
 *	2. waits for its turn, since only a few hold results at a time;
 *	3. runs on the local store;
 *	4. has its hits checked. If too few pass, it returns to 3 for more.
 */
#ifndef COORD_MIRROR_SEARCHES_H
#define COORD_MIRROR_SEARCHES_H

#include "coord/mirror/barrier.h"
#include "coord/mirror/tailer.h"
#include "exec/driver.h"

TAILQ_HEAD(search_list, search);

struct searches {
	struct tailer *tailer;
	struct barrier *barrier;
	const struct capabilities *capabilities;
	struct search_list syncing, ready,
		active; /* steps 1, 2, and the rest */
	unsigned nactive;
	bool is_closed;
	uint64_t dropped; /* hits that did not pass, so far */
	struct driver driver;
};

void searches_init(struct searches *all, struct tailer *tailer,
		   struct barrier *barrier,
		   const struct capabilities *capabilities);

/* All searches fail from now on, once the upstream has answered them. */
void searches_close(struct searches *all);
/* After that, and after the upstream has been freed. */
void searches_release(struct searches *all);

void searches_submit(struct searches *all, const struct request *req,
		     coord_reply_fn *fn, void *arg);

/* The barrier with that ticket has ended. */
void searches_synced(struct searches *all, uint64_t ticket,
		     const struct reply *reply);

/* One step of each search that can go on. */
void searches_resume(struct searches *all);

/* Reports progress to waiting clients, and notices those that have left. */
void searches_tick(struct searches *all, uint64_t now_ms);

#endif
