/*
 * report.c - the statistics of a store.
 */
#include "store/access/access.h"
#include "store/trim.h"

/* An estimate. */
static uint64_t saved_of_live(const struct segment *seg)
{
	uint64_t items =
		seg->tail - SEGMENT_RECORDS_AT - seg->records * RECORD_HEADER;

	return seg->live >= items
		       ? segment_saved_bytes(seg)
		       : (uint64_t)((double)segment_saved_bytes(seg) *
				    (double)seg->live / (double)items);
}

/* What the files take. */
static void measure(const struct store *s, struct txn_stats *stats)
{
	for (unsigned i = 0; i < s->segs.nslots; i++) {
		const struct segment *seg = s->segs.slots[i];

		if (seg == NULL || seg->state == SEGMENT_FORMING)
			continue;
		stats->segments++;
		if (seg->durable != SEGMENT_RECORDS_AT) /* it has a file */
			stats->disk_bytes += trim_disk_bytes(seg);
		stats->tombstone_bytes += seg->tombstones;
		if (seg->live != 0)
			stats->compress_saved_bytes += saved_of_live(seg);
		if (seg->index != NULL)
			stats->disk_bytes += segment_index_bytes(seg->index);
		else if (seg->front != NULL)
			stats->disk_bytes += segment_index_bytes(seg->front);
	}
	stats->disk_bytes += spares_bytes(&s->spares);
	stats->disk_free_bytes = s->space.free;
}

/* A store that is only read cannot remove its expired keys. */
static void omit_expired(const struct store *s, struct txn_stats *stats)
{
	uint64_t now = store_expiry_clock(s);
	struct index_cursor cur;
	struct expiry_entry e;
	struct buf key = {0};

	for (index_seek(s->keys.expiries, slice_of(NULL, 0), &cur);
	     cur.valid && expiry_read(s, &cur, &key, &e) && e.ms <= now;
	     index_next(&cur)) {
		stats->keys -= !e.of_system;
		stats->keys_with_ttl -= !e.of_system;
		stats->live_bytes -= location_size(e.at);
	}
	buf_release(&key);
}

static void add_census(const struct store *s, struct census *c,
		       struct txn_stats *stats)
{
	uint64_t saved = 0;

	stats->keys += c->keys;
	stats->keys_with_ttl += c->ttls;
	stats->live_bytes += c->live_bytes;
	stats->tombstone_bytes += c->tombstone_bytes;
	SEGMENTS_FOREACH (seg, &s->segs)
		saved += segment_saved_bytes(seg);
	if (stats->used_bytes != 0)
		stats->compress_saved_bytes +=
			(uint64_t)((double)saved * (double)c->live_bytes /
				   (double)stats->used_bytes);
	if (c->ttls != 0) /* it goes out of date */
		census_reset(c);
}

void store_report(struct store *s, struct txn_stats *stats)
{
	const char *full;

	space_look(s);
	*stats = (struct txn_stats){
		.dir = s->dir,
		.replicated = !commit_is_local(s),
		.keys = keydir_count(&s->keys),
		.keys_with_ttl =
			index_count(s->keys.expiries) - s->keys.system_expiries,
		.version = s->commit.version,
		.index_bytes = index_memory(s->keys.index) +
			       index_memory(s->keys.system) +
			       index_memory(s->keys.expiries),
		.live_bytes = segments_live_bytes(&s->segs),
		.used_bytes = segments_used_bytes(&s->segs),
		.spare_segments = s->spares.n,
		.waiting_bytes = s->commit.waiting,
		.syncs = s->stats.syncs,
		.sync_failures = s->stats.sync_failures,
		.injected_failures = s->stats.injected_failures,
		.written_bytes = s->stats.written_bytes,
		.compacted_bytes = s->stats.compacted_bytes,
		.released_segments = s->stats.released_segments,
		.expired_keys = s->stats.expired_keys,
		.damaged_items = store_damaged(s),
		.healed_items = s->stats.healed_items,
		.healed_entries = s->stats.healed_entries,
		.compress = compression_refresh(s)->setting.on,
		.scrub_passes = s->scrub.passes,
		.scrub_last_ms = s->scrub.ended_ms,
		.scrub_last_found = s->scrub.found,
		.scrub_mended = s->scrub.mended,
		.read_only_reason = s->health.failed != 0 ? s->health.why
				    : !s->duties.writes	  ? "opened read-only"
							  : NULL,
		.full_reason = store_is_full(s, &full) ? full : NULL,
	};
	if (s->duties.logs_expiry == UPKEEP_NONE && commit_is_local(s) &&
	    !s->ident.registers)
		omit_expired(s, stats);
	/* The entries of a deleted range are removed in the background. */
	if (stats->keys_with_ttl > stats->keys)
		stats->keys_with_ttl = stats->keys;
	stats->compress_dictionaries = (unsigned)__builtin_popcountll(
		s->compression.dictionaries.used);
	measure(s, stats);
	if (store_is_partial(s) && s->demand->census.is_done)
		add_census(s, &s->demand->census, stats);
	if (!s->duties.writes &&
	    space_would_suffice(s, stats->used_bytes - MIN(stats->used_bytes,
							   stats->live_bytes)))
		stats->full_reason = NULL;
}
