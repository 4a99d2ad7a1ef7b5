/*
 * sim_documents.h - JSON documents with one writer, and their model. It is the
 * reference for all that reads a store by another path than a lookup:
 *
 *	sim_search.c	 searches, filters and scans
 *	sim_subscriber.c the change stream
 *	sim_archive.c	 backups and restores
 *	sim_salvage.c	 salvage
 *
 * The writer repeats each write until it is acknowledged. So the documents pass
 * through a known sequence of states, of which only the last can be uncertain.
 * No two states are equal.
 */
#ifndef CHECK_SIM_DOCUMENTS_H
#define CHECK_SIM_DOCUMENTS_H

#include "backup/recorder.h"
#include "check/sim/sim_run_impl.h"

#define SIM_DOCUMENT_PREFIX "doc:" /* followed by a letter */
#define SIM_DOCUMENTS 26u
#define SIM_CHUNKED 2u /* the first documents; not in a masterless cluster */
#define SIM_COLOURS 4u
#define SIM_FIRST_NUMBER 100000u

extern const char sim_colours[SIM_COLOURS][5];

/* {"n":NUMBER,"text":"...","colour":"COLOUR","m":...} */
struct sim_document {
	uint64_t hash; /* of its value; 0: it does not exist */
	unsigned number, colour;
};

struct sim_state {
	struct sim_document documents[SIM_DOCUMENTS];
};

/* What a reader has found: sim_hash() of each value, 0 or SIM_UNREADABLE. */
struct sim_copy {
	uint64_t hashes[SIM_DOCUMENTS];
};

#define SIM_UNREADABLE 2u /* it was reported as damaged */

struct sim_documents {
	struct sim_state *states; /* [0] is empty */
	size_t states_cap;
	size_t acked, sent; /* numbers of states */
	struct sim_writer {
		struct sim_op *op;
		uint64_t next_us;
		unsigned document;
		struct buf values[SIM_DOCUMENTS];
		bool frozen[SIM_DOCUMENTS];
	} writer;
	struct sim_searcher {
		struct sim_op *op;
		uint64_t next_us;
		unsigned kind, colour, above;
		unsigned answers; /* to sim_search_finish() */
		size_t oldest;	  /* state that the reply may show */
	} searcher;
	struct sim_subscriber {
		struct sim_op *op;
		uint64_t next_us;
		char cursor[64];
		/* At the cursor, and with the changes since. */
		struct sim_copy copy, next;
		size_t state; /* the oldest that `copy` may be */
		bool was_reset;
	} subscriber;
	struct sim_archiver {
		struct sim_op *op;
		uint64_t next_us;
		struct simfs *disk;
		struct archive archive;
		struct recorder recorder;
		size_t oldest; /* state that this backup may end with */
		bool wants_base, is_current;
		unsigned bases;
	} archiver;
};

/* Creates run->documents. */
void sim_documents_begin(struct sim_run *run);
/* Runs the writer and the readers. */
void sim_documents_step(struct sim_run *run);
/* Completes the last write. Each reader must then arrive at its state. */
void sim_documents_finish(struct sim_run *run);
void sim_documents_end(struct sim_run *run);

/* The number of the document; any other key fails the run. */
unsigned sim_document_of(struct sim_run *run, struct slice key);
/* The first state from `oldest` on that matches the copy. If there is none, the
 * run fails, and `reader` is named. */
size_t sim_documents_match(struct sim_run *run, const struct sim_copy *copy,
			   size_t oldest, const char *reader);

void sim_search_step(struct sim_run *run);
void sim_search_finish(struct sim_run *run);

void sim_subscriber_step(struct sim_run *run);
void sim_subscriber_finish(struct sim_run *run);

void sim_archive_begin(struct sim_run *run);
void sim_archive_step(struct sim_run *run);
void sim_archive_finish(struct sim_run *run);
void sim_archive_end(struct sim_run *run);

/* Damages a copy of the node's disk in one place, and salvages it. The node's
 * log is undamaged, and has all acknowledged writes. */
void sim_salvage(struct sim_run *run, unsigned node);

#endif
