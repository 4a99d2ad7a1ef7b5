/*
 * replay.h - applies the change stream of kv-watch --json to a store.
 *
 * Nothing of a source commit is written before its last line has been read.
 * Commits that arrive together share one atomic write, so the store only passes
 * through states that the source had. The exceptions are a commit of more than
 * options->chunk changes, and a large listing after a reset: they wait in a
 * spool file until they are complete, and are then written in pieces.
 */
#ifndef LOAD_REPLAY_H
#define LOAD_REPLAY_H

#include "cli/load/bulk.h"
#include "cli/load/source.h"

/* Replays to the end of the input, which may never come. The store is closed
 * while the input is idle. *count is the number of changes that were stored or
 * checked. 0 or KV_E...; KV_EDAMAGED at the end if the source reported a
 * corrupt value. */
int replay_changes(const struct kv_options *where, struct source *s,
		   const struct bulk_options *options, uint64_t *count);

#endif
