/*
 * replacement.h - writes a difference, so that a range of the store equals the
 * records. It serves kv-backup --restore, and kv-set --replace with a dump.
 *
 * Functions return 0 or KV_E... with err_text(). Both ways of writing also
 * raise the store's token floor.
 */
#ifndef LOAD_REPLACEMENT_H
#define LOAD_REPLACEMENT_H

#include "cli/load/difference.h"

struct replacement {
	kv *db;
	struct difference *difference; /* found in that store */
	uint64_t floor;
	/* On a full disk, keys may be deleted before they are written. */
	bool may_delete_first;
	bool debug_unreliable;
	uint64_t stored; /* records so far */
};

/* For a small difference. The write is atomic, except that delayed jobs follow
 * in writes of their own, and that Ceph takes one hash tag at a time. After
 * KV_ETOOBIG, KV_ENOMEM or KV_EFULL, replacement_write_in_steps() may work. */
[[nodiscard]] int replacement_write_at_once(struct replacement *x);

/* Deletes the keys that the records lack, and then writes the others in chunks.
 */
[[nodiscard]] int replacement_write_in_steps(struct replacement *x);

#endif
