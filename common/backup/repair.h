/*
 * repair.h - adds the values that an archive lacks because they were damaged
 * when it received them.
 *
 * Another node may have such a value, or the store may have healed since. The
 * value is written to a file without commits, under its original key and
 * version. A later run wins among equal entries, so it replaces the damaged one
 * in every state that has it.
 */
#ifndef BACKUP_REPAIR_H
#define BACKUP_REPAIR_H

#include "backup/recorder.h"

#include <stdatomic.h>

struct repair_options {
	kv *db; /* NULL: the store has no feed, so only count them */
	uint64_t patience_ms;	 /* for a node to heal */
	const atomic_bool *stop; /* or NULL */
};

/* Call it between two files. It reads the archive's latest state, and leaves
 * the number of values that still lack in r->last.lost. After a stop it has
 * changed nothing. 0 or KV_E... with err_text(). */
[[nodiscard]] int repair_archive(struct recorder *r,
				 const struct repair_options *o);

#endif
