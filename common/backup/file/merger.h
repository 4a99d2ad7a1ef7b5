/*
 * merger.h - the state that a sequence of runs leaves, in key order.
 *
 * Memory is bounded by the fan-in: beyond it, runs are first merged into
 * temporary files. Functions return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_MERGER_H
#define BACKUP_MERGER_H

#include "backup/file/run.h"

#define MERGER_FAN_IN 256u

struct merger {
	struct packer *packer;
	struct fs *fs;
	const char *spool_dir; /* for temporary files */
	size_t fan_in;	       /* at least 4 */
	struct slice prefix;   /* only keys with it */
	uint64_t limit;	       /* only versions up to it */
	struct buf inputs;     /* starts with zeros */
};

/* Takes the run over, also if it fails. Add older runs first. It is a
 * sorter_run_fn. */
[[nodiscard]] int merger_add(void *merger, struct run *run);

/* Gets each key that exists, with its data. A result other than 0 ends the
 * merge and is returned. */
typedef int merger_entry_fn(void *arg, const struct entry *e);
[[nodiscard]] int merger_run(struct merger *m, merger_entry_fn *fn, void *arg);

void merger_release(struct merger *m);

#endif
