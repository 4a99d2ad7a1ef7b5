/*
 * profile.h - what a backup knows about a store that has no feed.
 */
#ifndef BACKUP_PROFILE_H
#define BACKUP_PROFILE_H

#include "fs/fs.h"
#include "kv.h"

struct profile {
	uint64_t id;	   /* 0: unknown */
	uint64_t clock_ms; /* the server's; 0: unknown */
	bool in_ceph;
	const char *no_log;    /* why its mode may lack a log; or NULL */
	const char *guarantee; /* of a full backup */
};

/* Asks the store. 0, or KV_E... with err_text(). */
[[nodiscard]] int profile_read(kv *db, struct profile *out);

/* The same for its token floor. */
[[nodiscard]] int profile_floor(kv *db, uint64_t *floor);

#endif
