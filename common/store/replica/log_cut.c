/*
 * log_cut.c - truncation: entries that a new leader does not have go again.
 *
 * Nothing on disk changes at once. In memory the segment where the cut lies is
 * full and ends there, and those behind it are put out of force. The next entry
 * begins a new segment, whose header tells the cut (base_version, prev_number,
 * prev_end); giving it its name is the one operation that makes the truncation
 * so, and what the truncated entries are replaced with is on disk by then. Only
 * after it the files of the others are removed. Opening finds either the old
 * log, whole, or the new one, and perhaps segments that the new one has
 * replaced: those in front of it, by number, that do not begin before it does.
 *
 * Entries that still wait to be written go without a trace. If a write ran
 * out of space after some of them, they have to be written first.
 */
#include "store/replica/replica.h"

#include <assert.h>
#include <stdlib.h>

/* A segment in which nothing is left, if the log ends before `index`. Those
 * that hold anything committed begin before. */
static bool is_behind(const struct segment *seg, uint64_t index)
{
	return seg != NULL && !seg->header.compacted &&
	       seg->state != SEGMENT_FORMING &&
	       seg->header.base_version + 1 >= index;
}

/* Room for the numbers of all that will be doomed. */
static int doomed_reserve(struct store *s, uint64_t index)
{
	struct store_log *log = s->log;
	size_t n = log->ndoomed;
	uint64_t *more;

	SEGMENTS_FOREACH (seg, &s->segs)
		n += is_behind(seg, index);
	if (n <= log->doomed_cap)
		return 0;
	more = reallocarray(log->doomed, n, sizeof(*more));
	if (more == NULL)
		return err_set(KV_ENOMEM,
			       "cannot truncate the log: out of memory");
	log->doomed = more;
	log->doomed_cap = n;
	return 0;
}

static void doom_behind(struct store *s, uint64_t index)
{
	struct store_log *log = s->log;

	while (log->nparts != 0 && log->parts[log->nparts - 1]->first >= index)
		log_chain_pop(log);
	for (unsigned i = 0; i < s->segs.nslots; i++) {
		struct segment *seg = s->segs.slots[i];

		if (!is_behind(seg, index))
			continue;
		if (seg->file != NULL)
			log->doomed[log->ndoomed++] = seg->header.number;
		if (s->segs.active == seg)
			s->segs.active = NULL;
		segments_drop(&s->segs, seg);
	}
}

/* The last part that is left, whether it is cut or not, takes no more. */
static void end_last_part(struct store *s, uint64_t index,
			  const struct log_entry *first)
{
	struct store_log *log = s->log;
	struct log_part *p;

	if (log->nparts == 0)
		return;
	p = log->parts[log->nparts - 1];
	if (p->last >= index) {
		log_part_cut(p, index - 1);
		p->seg->tail = p->seg->durable = first->at;
		p->seg->records = index - p->first;
	}
	segment_set_full(p->seg);
	s->segs.active = p->seg;
}

/* Drops a group of which nothing is left. If it was to begin a segment, the log
 * ends in the one before, which takes no more: on disk it may have ended in a
 * truncation. */
static void drop_group(struct store *s, struct group *g)
{
	struct segment *seg = g->seg;

	TAILQ_REMOVE(&s->commit.groups, g, next);
	spares_give_back(s, &g->spare);
	if (g->opens) {
		log_chain_pop(s->log);
		s->segs.active =
			segments_numbered(&s->segs, seg->header.prev_number);
		segments_drop(&s->segs, seg);
	} else {
		log_part_cut(seg->part, g->last_seq);
	}
	group_free(g);
}

/* Takes the entries from `index` on out of the groups that wait. */
static void cut_waiting(struct store *s, uint64_t index)
{
	struct group *g;

	while ((g = TAILQ_LAST(&s->commit.groups, group_queue)) != NULL &&
	       g->last_seq >= index) {
		uint64_t before = g->last_seq - g->records;
		uint64_t last = before < index ? index - 1 : before;
		uint64_t end =
			last == before ? g->base : log_pending(s, last + 1)->at;

		s->commit.waiting -= group_end(g) - end;
		g->bytes.len = end - g->base;
		g->seg->tail = end;
		g->seg->replaced++;
		g->seg->records -= g->last_seq - last;
		g->records = last - before;
		g->last_seq = last;
		if (last == before)
			drop_group(s, g);
		else
			log_part_cut(g->seg->part, last);
	}
}

static int may_truncate(struct store *s, uint64_t index)
{
	const struct group *head = TAILQ_FIRST(&s->commit.groups);
	int r = store_writable(s);

	if (r == 0)
		r = log_settle(s);
	if (r != 0)
		return r;
	if (s->log->role == LOG_LEADING || s->commit.flush != NULL)
		return err_set(
			KV_EUSAGE,
			"cannot truncate the log: a write is in progress");
	if (index <= s->commit.agreed)
		return err_set(
			KV_EUSAGE,
			"cannot truncate the log: entry %llu is committed",
			(unsigned long long)index);
	/* What is in the file would follow the entries that replace it. */
	if (head != NULL && head->landed && index <= head->last_seq)
		return err_set(KV_EFULL, "cannot truncate the log: %s",
			       s->space.full_why);
	return doomed_reserve(s, index);
}

int store_log_truncate(struct store *s, uint64_t index)
{
	struct store_log *log = s->log;
	struct log_entry first;
	int r;

	if (index > s->commit.appended)
		return 0;
	r = may_truncate(s, index);
	if (r != 0)
		return r;
	log_forget_readers(log);
	cut_waiting(s, index);
	if (index <= s->commit.durable) {
		first = *log_pending(s, index);
		doom_behind(s, index);
		end_last_part(s, index, &first);
		s->commit.durable = index - 1;
	}
	assert(s->commit.applied == s->commit.agreed);
	log->npending = index - 1 - s->commit.agreed;
	s->commit.version = s->commit.appended = index - 1;
	return store_log_term(s, index - 1, &log->last_term);
}
