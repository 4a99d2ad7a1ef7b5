/*
 * pipeline.h - the commit pipeline: records between append and acknowledgement.
 *
 * Flushes hold the first groups, and end in their order; see write/flush.c.
 * durable <= appended, and revealed <= applied <= appended. Only a rollback or
 * a truncation lowers a sequence number, and never below `revealed`.
 */
#ifndef STORE_PIPELINE_H
#define STORE_PIPELINE_H

#include "segment/group.h"
#include "txn/txn.h"

#include <pthread.h>

#define FLUSHES_MAX 4u /* that are under way at once */

/* What the flushes under way have synced of their segment. It is theirs. */
struct synced_ranges {
	pthread_mutex_t lock;
	uint64_t end; /* of the part without a gap */
	struct {
		uint64_t from, to;
	} beyond[FLUSHES_MAX];
	unsigned count;
};

struct pipeline {
	struct group_queue groups; /* not yet durable, in order */
	struct group *retired;	   /* its memory is for the next; or NULL */
	struct store_flush *flush; /* the oldest under way; or NULL */
	struct group *flushing;	   /* that of the newest */
	bool drains;		   /* see store_drain_flushes() */
	struct synced_ranges synced;
	atomic_bool has_stepped; /* see store_flush_has_stepped() */
	struct file *mark_file;	 /* DIR/kv.mark, or NULL; under synced.lock */
	char *stray; /* the flush's: a rolled-back segment's file, or NULL */
	struct steps *steps; /* a record that is being applied; or NULL */
	struct stepped_write *stepped; /* until steps_end(); or NULL */
	uint64_t frozen_ms;	       /* of the expiry clock; 0: it runs */
	/* The time of the transaction that runs, 0 until it is read; or NULL.
	 * No key expires within a transaction. */
	uint64_t *txn_ms;
	size_t waiting; /* bytes in groups */
	/* Sequence numbers; in a replicated store they are versions. */
	uint64_t appended;
	uint64_t durable;
	uint64_t applied;     /* the index shows all up to here */
	uint64_t revealed;    /* anybody may be told of all up to here */
	uint64_t last_delete; /* of the last deletion, except of subkeys */
	/* Items of higher versions are not to be revealed even if they are
	 * durable: committed, in a replicated store, else UINT64_MAX. */
	uint64_t agreed;

	uint64_t version; /* highest given out */
	/* Drawn when it was opened, for all records since: see follow.h. Not of
	 * a replicated store. */
	uint64_t run;
	/* The last record on disk: its version and its run; 0: not known. */
	uint64_t last_version, last_run;
	uint64_t last_change;	/* the same of one with items */
	uint64_t found_version; /* the highest when it was opened */
	/* While records move after a failed sync: the next one's version. */
	uint64_t relocating;
};

/* A segment is getting its name just now: there can be no manifest. */
static inline bool pipeline_is_naming(const struct pipeline *p)
{
	return p->flush != NULL && TAILQ_FIRST(&p->groups)->opens;
}

/* The group that holds that offset of the segment, or NULL. */
static inline const struct group *pipeline_find(const struct pipeline *p,
						const struct segment *seg,
						uint64_t at)
{
	const struct group *g;

	TAILQ_FOREACH (g, &p->groups, next)
		if (g->seg == seg && at >= g->base && at < group_end(g))
			break;
	return g;
}

#endif
