/*
 * dumped.h - reads a dump (cli/dump.h) twice: to verify it, and to load it.
 */
#ifndef LOAD_DUMPED_H
#define LOAD_DUMPED_H

#include "cli/load/source.h"
#include "proto/json/json_range.h"

struct dumped {
	struct dump_sum *sum;
	uint64_t floor;
	struct key_range range; /* in `bounds` */
	struct buf bounds;
	bool begun;
};

extern const struct format format_dump;

/* Skips empty lines. 1: a dump follows; 0: it does not; or KV_E... */
int dumped_recognise(struct source *s);

/* After that. */
int dumped_open(struct source *s, struct dumped *d);
int dumped_rewind(struct source *s, struct dumped *d);

/* After its first record: KV_EUSAGE if the dump is of a range that does not
 * include all keys with that prefix. The prefix is of keys as they are stored,
 * after source_place_key(). */
int dumped_check_range(struct source *s, const struct dumped *d,
		       struct slice prefix);

#endif
