/*
 * level.h - one level of the key tree: its keys, and totals for its folders.
 *
 * The walk consists of scans and counts, so it runs in a client or in a server.
 * A client asks the server to do it, with request.separators. It then only
 * joins the folders that span pages.
 */
#ifndef OPS_LEVEL_H
#define OPS_LEVEL_H

#include "types/part.h"

/* A key, or a folder: all keys that begin with a name. */
struct level_entry {
	struct slice name;
	bool is_folder, damaged;
	uint64_t keys;
	struct value_summary summary; /* of a folder: only its bytes */
	uint64_t version, expires_ms;
};

struct level {
	struct slice prefix, separators;
	bool exact;	 /* no folder is estimated */
	bool database_0; /* leave out the keys of other databases */
	bool delegates;	 /* ask the server to add up the folders */
	/* Runs a scan or a count. The reply is valid until the next call. */
	int (*ask)(void *source, const struct request *req,
		   struct reply *reply);
	void *source;
	/* Gets the entries in the order of their names. A result other than 0
	 * ends the listing, and is returned. */
	int (*fn)(void *arg, const struct level_entry *e);
	void *arg;
};

int level_read(const struct level *level);

#endif
