/*
 * delete_chunks.h - deletes a prefix in several writes, for stores that cannot
 * delete it in one.
 *
 * The client lists a chunk of keys, deletes those, and continues after the
 * last. So it works with any server, and memory is bounded on both sides. A key
 * that is written meanwhile may survive.
 */
#ifndef CLI_DELETE_CHUNKS_H
#define CLI_DELETE_CHUNKS_H

#include "txn/request.h"

/* A masterless node applies a chunk in one event-loop iteration. */
#define DELETE_CHUNK_MAX 100000u

struct delete_options {
	struct slice prefix;
	struct slice from, to; /* as in struct range */
	/* Unless NULL, these `total` deletions are made instead. */
	const struct change *list;
	/* Whether a key stays; called in key order. NULL: none does. */
	bool (*keeps)(void *arg, struct slice key);
	/* Used instead of client_ask() to delete a chunk; may be NULL. */
	int (*write)(void *arg, struct request *req, struct reply *reply);
	void *arg;
	uint64_t chunk;	 /* keys in one write */
	uint64_t total;	 /* keys expected, for the progress bar; 0: unknown */
	int progress_fd; /* -1: none */
	bool invalidates_fills; /* of kv-cache, with the prefix */
	bool debug_unreliable;
};

/* *deleted is how many existed, in the writes that were acknowledged. An
 * error's text says so too. */
int delete_chunks(kv *db, const struct delete_options *options,
		  uint64_t *deleted);

#endif
