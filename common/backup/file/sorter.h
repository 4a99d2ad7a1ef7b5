/*
 * sorter.h - turns entries in any order into runs, in bounded memory.
 *
 * Of entries with the same key and version, the one that was added last counts:
 * it is the only one in its run, or lies in a later run.
 */
#ifndef BACKUP_SORTER_H
#define BACKUP_SORTER_H

#include "backup/file/run.h"

#define SORTER_BYTES (32u << 20)

/* Gets each run, and takes it over whatever it returns. */
typedef int sorter_run_fn(void *arg, struct run *run);

struct sorter {
	struct pack *pack; /* the caller's */
	size_t max;	   /* bytes of memory */
	sorter_run_fn *fn;
	void *arg;
	struct buf bytes, refs; /* start with zeros */
};

/* 0 or KV_E... */
[[nodiscard]] int sorter_add(struct sorter *s, const struct entry *e);
[[nodiscard]] int sorter_flush(struct sorter *s);
void sorter_release(struct sorter *s);

#endif
