/*
 * run.h - entries in the order of entry_compare(), in the blocks of a pack.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_RUN_H
#define BACKUP_RUN_H

#include "backup/file/pack.h"

struct run {
	struct pack *pack; /* held */
	struct buf
		index; /* per block: its frame, and how its first key begins */
	bool has_prefixes; /* ENTRY_PREFIX, which a reader must not skip */
};

void run_release(struct run *run);

struct run_writer {
	struct run run;
	struct buf block, first_key, last_key;
	struct buf payload;
};

void run_writer_init(struct run_writer *w, struct pack *pack);
/* The entry has its data, and no ENTRY_LARGE. */
[[nodiscard]] int run_writer_add(struct run_writer *w, const struct entry *e);
/* Ends the block; w->run is then complete, until more is added. */
[[nodiscard]] int run_writer_finish(struct run_writer *w);
void run_writer_release(struct run_writer *w); /* with w->run */

struct run_reader {
	const struct run *run;
	struct slice blocks, entries; /* not read yet */
	struct buf block, key;
	uint64_t offset;    /* of the block */
	struct entry entry; /* valid until the next call */
};

/* Skips blocks that have only keys below `from`. */
void run_reader_init(struct run_reader *r, const struct run *run,
		     struct slice from);
/* For many lookups in a run without ENTRY_PREFIX: list its blocks once, and the
 * same takes O(log n). */
[[nodiscard]] int run_list_blocks(const struct run *run, struct buf *list);
void run_reader_seek(struct run_reader *r, const struct run *run,
		     const struct buf *list, struct slice from);
/* 1 and r->entry; 0 at the end; or KV_E... */
[[nodiscard]] int run_reader_next(struct run_reader *r);
/* Gives an entry of this run with ENTRY_LARGE its data, which go to `room`. */
[[nodiscard]] int run_load(const struct run *run, struct entry *e,
			   struct buf *room);
void run_reader_release(struct run_reader *r);

#endif
