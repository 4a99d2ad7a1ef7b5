/*
 * replay.c - entries of a replicated log take effect: when they are committed,
 * or all of them when the node becomes leader.
 *
 * Short entries are applied whole, until the work of a step is done. A long one
 * has steps of its own (write/steps.h): its digest is verified first, then its
 * items are applied while lookups see the state before it.
 */
#include "store/replica/replica.h"
#include "store/write/collect.h"
#include "store/write/steps.h"

#include <stdlib.h>

struct replay {
	struct steps steps; /* first: steps_close() frees it */
	struct log_walk walk;
	uint32_t count;
	int *result; /* of the caller that takes a step; or NULL */
};

static struct replay *replay_of(const struct store *s)
{
	return (struct replay *)s->commit.steps;
}

/* The next entry has had its effect, by so many changes. */
static void note_applied(struct store *s, size_t n)
{
	s->commit.applied++;
	log_pending(s, s->commit.applied)->nundo = n;
	s->log->nundo += n;
}

/* The first pending entry needs no undo any more. */
static inline void agree(struct store *s)
{
	struct store_log *log = s->log;
	size_t n = log->pending[log->pending_head].nundo;

	log->undo_head += n;
	log->nundo -= n;
	log->pending_head++;
	log->npending--;
	if (log->npending == 0)
		log->pending_head = 0;
	s->commit.agreed++;
	s->commit.revealed = s->commit.agreed;
	if (s->commit.applied == s->commit.agreed && s->commit.steps != NULL)
		store_log_reveal(s);
	/* A write in steps has its undo entries at log_undo(). */
	if (log->nundo == 0 && s->commit.steps == NULL)
		log_clear_undo(log);
}

/* ---- a long entry ---- */

/* What was applied of it is rolled back like a whole entry. */
static void abandon(struct store *s)
{
	size_t applied = s->commit.steps->hidden.applied;

	steps_close(s);
	if (applied != 0)
		note_applied(s, applied);
}

static void fail(struct store *s, int code)
{
	if (replay_of(s)->result != NULL)
		*replay_of(s)->result = code;
	store_log_step_down(s);
}

/* The disk may have changed since the digest was verified. A damaged value does
 * not keep an entry from taking effect, but a damaged key does. */
static bool read_item(const struct log_entry *e, const char *record,
		      uint64_t room, uint64_t at, struct stored_item *item)
{
	struct record head;

	if (!item_decode(record + at, room - at, item))
		return false;
	if (e->at >= e->seg->durable)
		return true;
	segment_read_ahead(e->seg, e->at + at, item->size);
	return item_sound(record + at, item) ||
	       record_decode(record, room, e->seg->seed, true, &head);
}

static void apply_some(struct store *s)
{
	struct replay *x = replay_of(s);
	struct hidden *h = &x->steps.hidden;
	const struct log_entry *e = log_pending(s, h->seq);
	uint64_t room;
	const char *record = log_record(s, e->seg, e->at, &room);

	for (size_t work = 0; h->applied < x->count;) {
		uint64_t at = h->to - e->at;
		struct stored_item item;
		int r;

		if (work >= s->options.step)
			return;
		r = read_item(e, record, room, at, &item)
			    ? hidden_apply(s, h, record + at, &item)
			    : log_note_damage(s, e->seg, e->at, h->seq);
		if (r != 0) {
			fail(s, r);
			return;
		}
		work += steps_cost(item.size);
	}
	hidden_reveal(s, h);
	note_applied(s, h->applied);
	steps_close(s);
	if (s->log->role == LOG_FOLLOWING)
		agree(s);
}

/* To verify an item takes a fraction of the time to apply it. */
#define VERIFY_FACTOR 8u

static void verify_some(struct store *s)
{
	struct replay *x = replay_of(s);
	const struct log_entry *e = log_pending(s, x->steps.hidden.seq);
	int r = log_verify(s, e->seg, e->at, x->steps.hidden.seq, LOG_HEADS,
			   x->walk.at + VERIFY_FACTOR * steps_bytes(s),
			   &x->walk);

	if (r != 0)
		fail(s, r);
	else if (x->walk.done)
		x->steps.step = apply_some;
}

static int begin_steps(struct store *s, const struct log_entry *e, uint32_t n)
{
	struct replay *x = calloc(1, sizeof(*x));
	int r;

	if (x == NULL)
		return err_set(KV_ENOMEM, "out of memory for a write");
	r = log_reserve_undo(s->log, n);
	if (r == 0)
		r = hidden_init(&x->steps.hidden, e->seg, e->at, n,
				s->commit.applied + 1, log_undo(s->log),
				s->ident.id);
	if (r != 0) {
		free(x);
		return r;
	}
	x->steps.step = verify_some;
	x->steps.abandon = abandon;
	x->count = n;
	s->commit.steps = &x->steps;
	return 0;
}

static int take_step(struct store *s)
{
	struct replay *x = replay_of(s);
	int r = 0;

	x->result = &r;
	x->steps.step(s);
	if (s->commit.steps != NULL)
		replay_of(s)->result = NULL;
	return r;
}

/* ---- entry after entry ---- */

static void spend(size_t *work, size_t cost)
{
	*work -= cost < *work ? cost : *work;
}

/* Applies the first entry that is not, or a part of it. With *work SIZE_MAX,
 * all at once. */
static int apply_next(struct store *s, size_t *work)
{
	uint64_t index = s->commit.applied + 1, room;
	const struct log_entry *e = log_pending(s, index);
	const char *record = log_record(s, e->seg, e->at, &room);
	bool on_disk = e->at < e->seg->durable, bounded = *work != SIZE_MAX;
	uint32_t n = get_le32(record + 36);
	struct record head;
	int r;

	if (s->commit.steps != NULL) {
		*work = bounded ? 0 : SIZE_MAX;
		return take_step(s);
	}
	if (bounded && n > s->options.step && !codec_is_old(e->seg->format))
		return !on_disk || (record_decode(record, room, e->seg->seed,
						  false, &head) &&
				    n <= head.length / ITEM_HEAD)
			       ? begin_steps(s, e, n)
			       : log_note_damage(s, e->seg, e->at, index);
	if (on_disk)
		segment_read_ahead(e->seg, e->at,
				   RECORD_HEADER + get_le32(record + 12));
	if (on_disk && !codec_record(e->seg->format, record, room, e->seg->seed,
				     true, &head))
		return log_note_damage(s, e->seg, e->at, index);
	r = log_reserve_undo(s->log, n);
	if (r == 0)
		r = store_apply(s, e->seg, record + RECORD_HEADER,
				e->at + RECORD_HEADER, n, index,
				log_undo(s->log));
	if (r != 0) {
		store_check_rollback(s, r);
		return r;
	}
	note_applied(s, n);
	if (bounded)
		spend(work, n != 0 ? n : 1);
	return 0;
}

int store_log_commit_some(struct store *s, uint64_t index, size_t *work)
{
	int r = 0;

	if (index > s->commit.appended)
		return err_set(KV_EUSAGE, "entry %llu is not in the log",
			       (unsigned long long)index);
	while (r == 0 && s->commit.agreed < index &&
	       s->log->role != LOG_UNWINDING) {
		if (s->commit.applied > s->commit.agreed)
			agree(s);
		else if (*work != 0)
			r = apply_next(s, work);
		else
			break;
	}
	return r;
}

int store_log_commit(struct store *s, uint64_t index)
{
	size_t work = SIZE_MAX;
	int r = log_settle(s);

	return r != 0 ? r : store_log_commit_some(s, index, &work);
}

int store_log_lead_some(struct store *s, uint64_t term, size_t *work)
{
	struct store_log *log = s->log;
	int r = store_writable(s);

	if (r == 0 && log->role == LOG_UNWINDING)
		return 0;
	if (r == 0 && log->role == LOG_FOLLOWING)
		log->role = LOG_RISING;
	while (r == 0 && s->commit.applied < s->commit.appended) {
		if (*work == 0)
			return 0;
		r = apply_next(s, work);
	}
	if (r != 0) {
		store_log_step_down(s);
		return r;
	}
	log->role = LOG_LEADING;
	log->term = term;
	log->expired_to = 0;
	collect_request_sweep(s);
	return 0;
}

int store_log_lead(struct store *s, uint64_t term)
{
	size_t work = SIZE_MAX;
	int r = log_settle(s);

	if (r == 0)
		r = store_log_lead_some(s, term, &work);
	if (r != 0)
		store_log_follow(s);
	return r;
}
