/*
 * replica.c - entries of a replicated log are appended; replay.c applies
 * them. See store_log.h for the promises and log.h for the order of things.
 */
#include "store/replica/replica.h"

#include <stdio.h>
#include <sys/param.h>

/* Puts the items at the end of the group, after room for a header, which is
 * returned. An empty group takes the entry's buffer instead of a copy. */
static char *put_items(struct group *g, const struct store_log_entry *entry)
{
	char *bytes;

	if (entry->buffer != NULL && g->bytes.len == 0) {
		buf_release(&g->bytes);
		g->bytes = *entry->buffer;
		g->bytes.len = 0;
		buf_init(entry->buffer);
		return g->bytes.data;
	}
	bytes = group_reserve(g, RECORD_HEADER + entry->items.len, 0);
	if (bytes != NULL && entry->items.len != 0)
		memcpy(bytes + RECORD_HEADER, entry->items.data,
		       entry->items.len);
	return bytes;
}

/* Returns the format that it needs. A follower may get such an entry before it
 * learns that all members are upgraded. */
static unsigned measure_entry(const struct store_log_entry *entry,
			      uint64_t *index_bytes)
{
	unsigned format = entry->time != 0 ? FORMAT_3 : FORMAT_2;
	struct slice left = entry->items;
	struct stored_item item;

	while (left.len != 0 && item_decode(left.data, left.len, &item)) {
		format = MAX(format, item_format(&item));
		*index_bytes += index_entry_max(&item);
		left = slice_of(left.data + item.size, left.len - item.size);
	}
	return format;
}

int store_log_append(struct store *s, const struct store_log_entry *entry)
{
	uint64_t size = RECORD_HEADER + entry->items.len, index_bytes = 0, at;
	struct record record = {
		.length = (uint32_t)entry->items.len,
		.count = entry->count,
		.version = s->commit.version + 1,
		.term = entry->term,
		.time = entry->time,
	};
	struct group *g;
	char *bytes;
	int r;

	/* A write of its own may still lie at the end of the log. */
	if (s->log->role == LOG_UNWINDING)
		steps_finish(s);
	r = store_writable(s);
	if (r == 0 && s->log->role == LOG_LEADING)
		r = err_set(KV_EUSAGE,
			    "a leader cannot append entries from another node");
	if (r == 0 && entry->count != 0 && entry->version != record.version)
		r = err_set(KV_EDATA,
			    "an entry has items of version %llu, not %llu",
			    (unsigned long long)entry->version,
			    (unsigned long long)record.version);
	if (r == 0)
		store_require_format(s, measure_entry(entry, &index_bytes));
	if (r == 0)
		r = store_group_for(s, size, index_bytes, &g);
	if (r != 0)
		return r;
	bytes = log_reserve(s, g->seg, 0) == 0 ? put_items(g, entry) : NULL;
	if (bytes == NULL) {
		store_drop_empty(s, g);
		return err_set(KV_ENOMEM, "out of memory for a write");
	}
	at = g->seg->tail;
	record_encode(bytes, &record, entry->digest);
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
	if (why != NULL && s->space.refuses[0] == '\0')
		s->space.refuses_ms = store_now(s);
	snprintf(s->space.refuses, sizeof(s->space.refuses), "%s",
		 why != NULL ? why : "");
}

void store_log_hold(struct store *s, bool held)
{
	s->log->held = held;
}

int store_log_propose(struct store *s, const struct change *changes, size_t n)
{
	if (commit_leads(s))
		steps_finish(s);
	return store_append(s, changes, n);
}

uint64_t store_log_committed(const struct store *s)
{
	return s->commit.agreed;
}
