/*
 * expiry_floor.c - keeps expired keys expired when the clock steps back, in a
 * store that is used without a server.
 *
 * A server logs a tombstone before it reports a key as expired. A program that
 * shares the directory's lock with other readers cannot append to the log. It
 * creates an empty file instead, whose name holds the latest expiry time that
 * it saw pass. The highest such name is the floor of the clock for expiry.
 * Concurrent readers need no lock to raise it, it takes no data block on a full
 * disk, and recovery lists the directory anyway.
 *
 * A floor ahead of the clock would also expire new keys early. So a writer that
 * finds one first logs tombstones for all keys up to it, and removes it. A
 * writer that is already running would not find it, so its readers create none.
 */
#include "store/demand/demand.h"

#include <assert.h>

/* Tombstones between two syncs, which bounds the memory that they take. */
#define BATCH 65536u

void store_raise_expiry_floor(struct store *s)
{
	const struct live_snapshot *bitmaps = &s->segs.live.snapshot;
	uint64_t ms = MAX(store_last_expired(s), s->keys.reported_ms);

	/* A search hides expired keys without loading them. */
	if (bitmaps->valid && bitmaps->last_expiry_ms > ms)
		ms = bitmaps->last_expiry_ms;
	if (ms <= s->keys.expiry_floor)
		return;
	s->keys.expiry_floor = ms;
	if (!codec_is_old(s->ident.format) && fs_published(s->fs) == 0)
		(void)directory_move_marker(s, FLOOR_PREFIX, ms);
}

int expiry_floor_apply(struct store *s)
{
	int r = s->demand != NULL ? demand_all(s) : 0;

	assert(s->duties.logs_expiry != UPKEEP_NONE);
	if (r != 0)
		return r;
	/* If there is no space for the tombstones, the floor goes all the same:
	 * a key that lives too long is better than a write that is lost. */
	while (store_expire(s, BATCH) != 0 && (s->serves || store_sync(s) == 0))
		continue;
	r = directory_remove_markers(s, FLOOR_PREFIX, UINT64_MAX);
	if (r != 0)
		return r;
	r = fs_sync_dir(s->fs, s->dir);
	if (r != 0)
		return err_sys(-r, "cannot sync '%s'", s->dir);
	s->keys.expiry_floor = 0;
	return 0;
}
