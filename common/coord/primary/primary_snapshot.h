/*
 * primary_snapshot.h - snapshots that come in from another node, and those that
 * others read from this one.
 */
#ifndef REPLICA_PRIMARY_SNAPSHOT_H
#define REPLICA_PRIMARY_SNAPSHOT_H

#include "base/buf.h"
#include "coord/primary/primary.h"
#include "store/log/store_log.h"

/* Pieces that may be on their way at once. */
#define SNAPSHOT_WINDOW 8u

struct snapshot_piece {
	struct buf items;
	bool has_arrived, is_last;
};

/* The snapshot that this node fetches. */
struct snapshot_in {
	enum { FETCH_NONE, FETCH_ASKS, FETCH_COMPLETE } phase;
	uint64_t source;   /* whom it asks */
	uint64_t snapshot; /* the source's name for it; 0: not known yet */
	uint64_t index, term;
	uint64_t bytes;	  /* that have arrived */
	uint32_t piece;	  /* the next one to store, */
	uint32_t unasked; /* and to ask for */
	struct snapshot_piece window[SNAPSHOT_WINDOW];
	uint64_t asked_ms;
	uint64_t pause_ms; /* none before: one could not be taken */
	unsigned repeats;  /* of questions; each doubles the wait */
	unsigned misfits;  /* tries in a row that found the disk full */
	struct store_import *import;
	struct import_job *job; /* under way: it has the import; or NULL */
};

void primary_fetch_begin(struct primary *p, uint64_t source);
void primary_fetch_chunk(struct primary *p, const struct frame *f);
/* The source cannot answer any more: it is asked again with the next tick. */
void snapshot_in_link_lost(struct snapshot_in *s, uint64_t source);
/* Part of a frame has come from that node: it may be the piece. */
void primary_fetch_hear(struct primary *p, uint64_t id);
void primary_fetch_retry(struct primary *p);
void snapshot_in_end(struct snapshot_in *s);
/* Puts a complete snapshot, or an empty store, in the place of the store. */
void primary_swap(struct primary *p);
/* See replica_set_store(). */
void primary_set_store(struct replica *r, struct store *store);

/* A snapshot that another node reads from this one, and then the log after it.
 */
struct snapshot_reader {
	uint64_t snapshot; /* 0: free */
	uint64_t id;	   /* of the node */
	uint64_t index, term;
	uint64_t made, wanted; /* pieces */
	bool done;
	bool lacking; /* the next one cannot be read yet: something is damaged
		       */
	uint64_t used_ms;
	uint64_t least_lag; /* in entries, since it installed the snapshot */
	struct store_snapshot *snap;
	struct buf last[SNAPSHOT_WINDOW];
};
#define SNAPSHOT_READERS 4u

struct snapshots_out {
	struct snapshot_reader readers[SNAPSHOT_READERS];
	uint64_t waiting[SNAPSHOT_READERS]; /* nodes that asked during a long
					       write */
	unsigned nwaiting;
	uint64_t begun;
};

void primary_serve_fetch(struct primary *p, const struct frame *f);
/* Ends the readers that are done or gone, and retains the log for the rest. */
void primary_readers_tick(struct primary *p);
/* All of them: the store goes. */
void primary_readers_end(struct primary *p);
/* Something has healed. */
void primary_readers_go_on(struct primary *p);
/* Serves the nodes that waited for a long write, before the next one begins. */
void primary_readers_begin(struct primary *p);
/* Whether that node waits for a piece that cannot be made. */
bool snapshots_out_lack(const struct snapshots_out *s, uint64_t id);

#endif
