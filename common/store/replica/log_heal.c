/*
 * log_heal.c - damaged entries of the log, and how they heal.
 *
 * An entry of one index and term is the same on every node that has it, and so
 * is its record, but for a header that can be made anew. So another node's
 * entry fits the place byte by byte, and the records around it stay.
 *
 * One damaged entry is remembered, the first: behind it nobody can be sure
 * where a record begins. When it has healed, the next one is looked for.
 */
#include "store/replica/replica.h"

#include <stdlib.h>

/* Writes the entry over what is left of its record. */
static int write_over(struct store *s, const struct log_place *p,
		      const struct store_log_entry *e)
{
	struct segment *seg = s->log->parts[p->part]->seg;
	const struct record head = {
		.length = (uint32_t)e->items.len,
		.count = e->count,
		.version = p->index,
		.term = e->term,
		.time = e->time,
	};
	size_t size = RECORD_HEADER + e->items.len;
	char *record;
	int r;

	if (size > seg->durable - p->at)
		return err_set(KV_EDATA, "cannot repair a log entry: the "
					 "replacement does not fit");
	record = malloc(size);
	if (record == NULL)
		return err_set(KV_ENOMEM,
			       "cannot repair a log entry: out of memory");
	record_encode(record, &head, e->digest);
	if (e->items.len != 0)
		memcpy(record + RECORD_HEADER, e->items.data, e->items.len);
	/* All in front of it is on disk, as its header is to say. */
	record_seal(record, seg->seed, p->at);
	r = store_mend(s, seg, p->at, p->index, slice_of(record, size));
	free(record);
	return r;
}

/* Goes through the entries as far as they are those of this segment; *healed
 * says how many were damaged here and are not any more. */
static int heal_part(struct store *s, struct log_place *p, struct slice entries,
		     uint64_t *healed)
{
	const struct log_part *part = s->log->parts[p->part];
	struct store_log_entry e;
	const char *record;
	uint64_t length;
	int r = 0;

	for (; p->index <= part->last && entries.len != 0; p->index++) {
		r = store_log_entry_next(&entries, &e);
		if (r == 0 && (e.term != log_part_term(part, p->index) ||
			       (e.count != 0 && e.version != p->index)))
			r = err_set(KV_ENOTFOUND,
				    "cannot repair a log entry: the "
				    "replacement is a different entry");
		if (r == 0 &&
		    log_record_at(s, p, LOG_VALUES, &record, &length) != 0) {
			r = write_over(s, p, &e);
			*healed += r == 0;
		}
		if (r != 0)
			return r;
		s->log->damaged = 0;
		p->at += RECORD_HEADER + e.items.len;
	}
	return 0;
}

int store_log_heal(struct store *s, uint64_t index, struct slice entries)
{
	struct log_place p;
	struct segment *seg;
	uint64_t healed = 0;
	int r = store_writable(s);

	if (r == 0 && !log_has(s, index))
		r = err_set(KV_ENOTFOUND, "entry %llu is not in the log",
			    (unsigned long long)index);
	if (r == 0)
		r = log_seek(s, index, LOG_HEADS, &p);
	if (r == 0)
		r = heal_part(s, &p, entries, &healed);
	if (healed == 0)
		return r;
	s->stats.healed_entries += healed;
	seg = s->log->parts[p.part]->seg;
	seg->broken = false;
	damage_forget_sound(s);
	if (s->log->damaged == 0) /* there may be more */
		log_search_damage(s, seg);
	return r;
}

uint64_t store_log_lacks(const struct store *s)
{
	uint64_t committed = store_log_committed(s);

	if (s->health.unsynced_version > committed &&
	    s->commit.appended > committed)
		return committed + 1;
	return store_log_damaged(s) > committed ? store_log_damaged(s) : 0;
}

uint64_t store_log_skipped(const struct store *s)
{
	return s->log->skipped;
}

int store_log_skip(struct store *s)
{
	uint64_t index = store_log_damaged(s);
	struct log_place p;

	if (index == 0)
		return 0;
	if (index > s->commit.agreed)
		return err_set(KV_EUNAVAILABLE, "entry %llu is not committed",
			       (unsigned long long)index);
	if (log_seek(s, index, LOG_HEADER, &p) != 0 ||
	    !log_is_sealable(s, s->log->parts[p.part]->seg, p.at))
		return err_set(KV_EDAMAGED,
			       "cannot skip damaged entry %llu: it is needed "
			       "to seal its segment",
			       (unsigned long long)index);
	s->log->skipped = index;
	s->log->damaged = 0;
	return 0;
}
