/*
 * kv-ls_level.h - reads one level of the key tree.
 */
#ifndef CMD_KV_LS_LEVEL_H
#define CMD_KV_LS_LEVEL_H

#include "client/client.h"
#include "types/part.h"

/* A key, or a folder: all keys that begin with a name. */
struct entry {
	struct slice name;
	bool is_folder, damaged;
	uint64_t keys;
	struct value_summary summary; /* of a folder: only its bytes */
	uint64_t version, expires_ms;
};

struct level {
	struct slice prefix;
	const char *separators;
	bool exact;	 /* no folder is estimated */
	bool database_0; /* leave out the keys of other databases */
	/* Gets the entries in the order of their names. A result other than 0
	 * ends the listing, and is returned. */
	int (*fn)(void *arg, const struct entry *e);
	void *arg;
};

int level_read(kv *db, const struct level *level);

#endif
