/*
 * log.c - a replicated log in memory: its pending entries, and the chain of
 * segments whose entries can be read, from the oldest on, without a gap.
 *
 * Pending entries wait in a list; what applying one did to the index is in a
 * second list, until the entry is committed and its undo is forgotten, or until
 * it is taken back, from the newest to the oldest. Both are runs of memory that
 * grow at their end and shrink at either.
 */
#include "store/log/log.h"

#include <assert.h>
#include <stdlib.h>

#define UNDO_KEEP ((size_t)1 << 18) /* entries: 4 MiB */

int log_new(struct store *s)
{
	log_free(s->log); /* of the attempt before an upgrade */
	s->log = calloc(1, sizeof(*s->log));
	if (s->log == NULL)
		return err_set(KV_ENOMEM, "cannot open '%s': out of memory",
			       s->dir);
	s->commit.agreed = 0;
	return 0;
}

void log_free(struct store_log *log)
{
	if (log == NULL)
		return;
	free(log->parts);
	free(log->pending);
	free(log->undo);
	free(log->doomed);
	free(log);
}

/* Makes room for `more` elements behind list[*head .. *head + n): moves them to
 * the front if that half frees the list, or grows it. NULL: out of memory. */
static void *list_reserve(void *list, size_t *head, size_t n, size_t *cap,
			  size_t more, size_t size)
{
	size_t want = *cap ? *cap : 64;
	char *bytes = list;

	if (*cap != 0 && *head + n + more <= *cap)
		return list;
	if (*head != 0)
		memmove(bytes, bytes + *head * size, n * size);
	*head = 0;
	if (*cap != 0 && 2 * (n + more) <= *cap)
		return list;
	while (want < 2 * (n + more))
		want *= 2;
	bytes = reallocarray(list, want, size);
	if (bytes != NULL)
		*cap = want;
	return bytes;
}

int log_reserve_undo(struct store_log *log, size_t n)
{
	struct undo *undo = list_reserve(log->undo, &log->undo_head, log->nundo,
					 &log->undo_cap, n, sizeof(*undo));

	if (undo == NULL)
		return err_set(KV_ENOMEM, "out of memory for a write");
	log->undo = undo;
	return 0;
}

int log_chain_reserve(struct store_log *log, size_t n)
{
	size_t more = 2 * (log->nparts + n);
	struct log_part **parts;

	if (log->nparts + n <= log->parts_cap)
		return 0;
	parts = reallocarray(log->parts, more, sizeof(struct log_part *));
	if (parts == NULL)
		return err_set(KV_ENOMEM, "out of memory for a segment");
	log->parts = parts;
	log->parts_cap = more;
	return 0;
}

void log_chain_add(struct store_log *log, struct log_part *p)
{
	if (log->nparts == 0)
		log->before_term = p->seg->header.base_term;
	log->parts[log->nparts++] = p;
}

int log_reserve(struct store *s, struct segment *seg, size_t n)
{
	struct store_log *log = s->log;
	struct log_entry *pending =
		list_reserve(log->pending, &log->pending_head, log->npending,
			     &log->pending_cap, 1, sizeof(*pending));
	int r;

	if (pending == NULL)
		return err_set(KV_ENOMEM, "out of memory for a write");
	log->pending = pending;
	r = log_reserve_undo(log, n);
	if (r != 0)
		return r;
	if (seg->part == NULL) {
		seg->part = log_part_new(seg);
		if (seg->part == NULL)
			return err_set(KV_ENOMEM,
				       "out of memory for a segment");
	}
	r = log_chain_reserve(log, 1);
	return r == 0 ? log_part_reserve(seg->part) : r;
}

struct undo *log_undo(struct store_log *log)
{
	return log->undo + log->undo_head + log->nundo;
}

void log_clear_undo(struct store_log *log)
{
	log->undo_head = 0;
	if (log->undo_cap <= UNDO_KEEP)
		return;
	free(log->undo);
	log->undo = NULL;
	log->undo_cap = 0;
}

void log_note(struct store *s, struct segment *seg, uint64_t at, uint64_t term)
{
	struct store_log *log = s->log;

	if (log->nparts == 0 || log->parts[log->nparts - 1] != seg->part)
		log_chain_add(log, seg->part);
	log_part_add(seg->part, at, term);
	log->last_term = term;
}

void log_add(struct store *s, struct segment *seg, uint64_t at, uint64_t term,
	     size_t n)
{
	struct store_log *log = s->log;

	log->pending[log->pending_head + log->npending++] =
		(struct log_entry){.seg = seg, .at = at, .nundo = n};
	log->nundo += n;
	log_note(s, seg, at, term);
}

int log_item_head(const struct store *s, location l, struct stored_item *item)
{
	const struct store_log *log = s->log;
	uint64_t at = location_offset(l), room;
	const struct log_entry *e = NULL;
	const char *record;
	struct record head;

	for (size_t i = 0; log != NULL && i < log->npending; i++) {
		const struct log_entry *one =
			&log->pending[log->pending_head + i];

		if (one->seg == store_segment(s, l) && one->at < at)
			e = one;
	}
	if (e == NULL || at >= e->seg->durable)
		return KV_EDAMAGED;
	record = log_record(s, e->seg, e->at, &room);
	return record_decode(record, room, e->seg->seed, true, &head) &&
			       item_decode(record + (at - e->at),
					   room - (at - e->at), item)
		       ? 0
		       : KV_EDAMAGED;
}

/* ---- the chain ---- */

uint64_t store_log_first(const struct store *s)
{
	const struct store_log *log = s->log;

	return log->nparts != 0 ? log->parts[0]->first : s->commit.version + 1;
}

uint64_t store_log_spans(const struct store *s, store_log_span_fn *fn,
			 void *arg)
{
	const struct store_log *log = s->log;
	bool any = false;
	uint64_t term = 0;

	for (size_t i = 0; i < log->nparts; i++) {
		const struct log_part *p = log->parts[i];

		for (size_t j = 0; j < p->nspans; j++) {
			if (!any || p->spans[j].term != term)
				fn(arg, p->spans[j].first, p->spans[j].term);
			term = p->spans[j].term;
			any = true;
		}
	}
	return log->before_term;
}

void log_forget_readers(struct store_log *log)
{
	memset(log->readers, 0, sizeof(log->readers));
}

void log_chain_trim(struct store_log *log, const struct segment *seg)
{
	size_t n = 0;

	if (seg->part == NULL)
		return;
	while (n < log->nparts && log->parts[n]->seg != seg)
		n++;
	if (n == log->nparts)
		return;
	n++;
	log_forget_readers(log);
	for (size_t i = 0; i < n; i++) {
		log->parts[i]->seg->part = NULL;
		log_part_free(log->parts[i]);
	}
	log->nparts -= n;
	memmove(log->parts, log->parts + n,
		log->nparts * sizeof(struct log_part *));
	/* The last part never goes, so there is one. */
	log->before_term = log->parts[0]->seg->header.base_term;
}

void log_chain_pop(struct store_log *log)
{
	struct log_part *p = log->parts[--log->nparts];

	if (log->nparts == 0)
		log->before_term = p->seg->header.base_term;
	p->seg->part = NULL;
	log_part_free(p);
}

const char *log_record(const struct store *s, const struct segment *seg,
		       uint64_t at, uint64_t *room)
{
	const struct group *g;

	if (at < seg->durable) {
		*room = seg->durable - at;
		return seg->base + at;
	}
	g = pipeline_find(&s->commit, seg, at);
	/* An entry of the log is in its segment or on the way there. */
	assert(g != NULL);
	*room = group_end(g) - at;
	return g->bytes.data + (at - g->base);
}

/* ---- segments that a truncation has put out of force ---- */

void log_take_doomed(struct store_log *log, uint64_t **numbers, size_t *n)
{
	if (log == NULL)
		return;
	*numbers = log->doomed;
	*n = log->ndoomed;
	log->doomed = NULL;
	log->ndoomed = log->doomed_cap = 0;
}

void log_put_doomed(struct store_log *log, uint64_t **numbers, size_t *n)
{
	log->doomed = *numbers;
	log->ndoomed = log->doomed_cap = *n;
	*numbers = NULL;
	*n = 0;
}
