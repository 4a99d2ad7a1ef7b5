/*
 * journal_cache.h - reads the journal for a front end's subscribers. Pages are
 * cached, so subscribers at the same position share one read.
 *
 * Threads: that of the struct ceph. Nothing here waits.
 */
#ifndef RADOS_JOURNAL_CACHE_H
#define RADOS_JOURNAL_CACHE_H

#include "base/err.h"
#include "coord/ceph/pool/journal.h"

/* The changes of the pieces that follow a name. */
struct journal_page {
	uint64_t serial; /* no other page has it */
	/* KV_ENOTFOUND: they are no longer there, or damaged. */
	int code;
	char why[ERR_TEXT_MAX];
	struct journal journal; /* when they were read */
	struct buf changes;
	uint64_t first;		      /* position of the first change */
	char last[JOURNAL_NAME_SIZE]; /* name of the last piece */
	bool is_open;		      /* see piece_version() */
};

/* Made with the first three, and zeros. */
struct journal_cache {
	struct ceph *ceph;
	void (*wake)(void *arg); /* a read has ended */
	void *arg;
	LIST_HEAD(, page_read) reads; /* the last used first */
	unsigned busy;
	uint64_t serial;
};

/* NULL: ask again after `wake`. The page is valid until the next call. */
const struct journal_page *journal_cache_get(
	struct journal_cache *t, const char after[JOURNAL_NAME_SIZE]);

/* Drops the pages that nobody has used lately. */
void journal_cache_tick(struct journal_cache *t, uint64_t now_ms);

/* No read may be under way. */
void journal_cache_release(struct journal_cache *t);

#endif
