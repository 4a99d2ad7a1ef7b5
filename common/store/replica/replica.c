/*
 * replica.c - entries of a replicated log are appended, applied and committed.
 * See store_log.h for the promises and log.h for the order of things.
 */
#include "store/replica/replica.h"

#include "segment/prefix_tombstone.h"

#include <stdio.h>

int store_log_append(struct store *s, const struct store_log_entry *entry)
{
	uint64_t size = RECORD_HEADER + entry->items.len, at;
	struct record record = {
		.length = (uint32_t)entry->items.len,
		.count = entry->count,
		.version = s->commit.version + 1,
		.term = entry->term,
	};
	struct group *g;
	char *bytes;
	int r = store_writable(s);

	if (r == 0 && s->log->role == LOG_LEADING)
		r = err_set(KV_EUSAGE,
			    "a leader cannot append entries from another node");
	if (r == 0 && entry->count != 0 && entry->version != record.version)
		r = err_set(KV_EDATA,
			    "an entry has items of version %llu, not %llu",
			    (unsigned long long)entry->version,
			    (unsigned long long)record.version);
	if (r == 0 && entry->count != 0 &&
	    is_prefix_tombstone(item_key(entry->items.data)))
		store_allow_prefix_tombstone(s);
	if (r == 0)
		r = store_group_for(s, size, SPACE_ENTRIES, &g);
	if (r != 0)
		return r;
	bytes = log_reserve(s, g->seg, 0) == 0 ? group_reserve(g, size, 0)
					       : NULL;
	if (bytes == NULL) {
		store_drop_empty(s, g);
		return err_set(KV_ENOMEM, "out of memory for a write");
	}
	at = g->seg->tail;
	record_encode(bytes, &record, entry->digest);
	if (entry->items.len != 0)
		memcpy(bytes + RECORD_HEADER, entry->items.data,
		       entry->items.len);
	group_commit(g, size, s->commit.appended + 1);
	log_add(s, g->seg, at, entry->term, 0);
	s->commit.version++;
	s->commit.appended++;
	s->commit.waiting += size;
	s->stats.written_bytes += size;
	return 0;
}

void store_log_refuse(struct store *s, const char *why)
{
	snprintf(s->space.refuses, sizeof(s->space.refuses), "%s",
		 why != NULL ? why : "");
}

void store_log_allow_prefixes(struct store *s)
{
	s->log->prefixes = true;
	s->segs.format = FORMAT_VERSION;
}

int store_log_propose(struct store *s, const struct change *changes, size_t n)
{
	return store_append(s, changes, n);
}

/* Applies the first entry that is not, leaving its undo at log_undo(). */
static int apply_next(struct store *s, size_t *nundo)
{
	uint64_t index = s->commit.applied + 1, room;
	const struct log_entry *e = log_pending(s, index);
	const char *record = log_record(s, e->seg, e->at, &room);
	uint32_t n = get_le32(record + 36);
	struct record head;
	int r;

	if (e->at < e->seg->durable &&
	    !codec_record(e->seg->format, record, room, e->seg->seed, true,
			  &head))
		return log_note_damage(s, e->seg, e->at, index);
	r = log_reserve_undo(s->log, n);
	if (r == 0)
		r = store_apply(s, e->seg, record + RECORD_HEADER,
				e->at + RECORD_HEADER, n, index,
				log_undo(s->log));
	if (r == 0)
		s->commit.applied = index;
	else
		store_check_rollback(s, r);
	*nundo = n;
	return r;
}

/* The first pending entry needs no undo any more. */
static void agree(struct store *s)
{
	struct store_log *log = s->log;
	size_t n = log->pending[log->pending_head].nundo;

	log->undo_head += n;
	log->nundo -= n;
	log->pending_head++;
	log->npending--;
	if (log->nundo == 0)
		log->undo_head = 0;
	if (log->npending == 0)
		log->pending_head = 0;
	s->commit.agreed++;
	s->commit.revealed = s->commit.agreed;
}

int store_log_commit(struct store *s, uint64_t index)
{
	int r = log_settle(s);
	size_t n;

	if (r == 0 && index > s->commit.appended)
		r = err_set(KV_EUSAGE, "entry %llu is not in the log",
			    (unsigned long long)index);
	while (r == 0 && s->commit.agreed < index) {
		if (s->commit.applied == s->commit.agreed)
			r = apply_next(s, &n);
		if (r == 0)
			agree(s);
	}
	return r;
}

int store_log_lead(struct store *s, uint64_t term)
{
	struct store_log *log = s->log;
	int r = store_writable(s);

	if (r == 0)
		r = log_settle(s);
	while (r == 0 && s->commit.applied < s->commit.appended) {
		size_t n = 0;

		r = apply_next(s, &n);
		if (r == 0) {
			log_pending(s, s->commit.applied)->nundo = n;
			log->nundo += n;
		}
	}
	if (r != 0) {
		store_log_follow(s);
		return r;
	}
	log->role = LOG_LEADING;
	log->term = term;
	log->expired_to = 0;
	return 0;
}

uint64_t store_log_committed(const struct store *s)
{
	return s->commit.agreed;
}
