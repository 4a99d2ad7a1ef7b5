/*
 * follow_impl.h - shared by the two sources of a change stream: the log
 * (follow.c) and the listing of all keys (follow_list.c).
 */
#ifndef STORE_FOLLOW_IMPL_H
#define STORE_FOLLOW_IMPL_H

#include "store/access/access.h"
#include "store/follow.h"
#include "txn/chunks.h"
#include "txn/rights.h"

/* What a step may cost, in bytes that are looked at: a millisecond or two. An
 * item or a record costs at least this. */
#define FOLLOW_WORK (1u << 20)
#define FOLLOW_ITEM_WORK 128u

struct follow_event {
	enum kv_change_kind kind;
	uint64_t at, term; /* the position */
	uint64_t time;	   /* as in struct record */
	const struct stored_item *item;
	bool more;
};

void follow_tell(struct follow *f, struct follow_step *step,
		 const struct follow_event *e);

/* Assembles or decompresses the value of an item that needs_value(). */
int follow_read_value(struct store *s, const struct stored_item *item,
		      struct buf *out);

/* The next piece of the listing. The log was read to its end. */
int follow_list(struct store *s, struct follow *f, struct follow_step *step);

/* follow_expiry.c: updates f->due_ms, before the event is reported. */
void follow_note_expiry(const struct store *s, struct follow *f,
			const struct follow_event *e);
/* Whether a key of a subscriber at f->version may be gone without a trace. */
bool follow_may_miss_expiry(const struct store *s, const struct follow *f);
/* At the end of the log: reports the expiries that it lacks. */
[[nodiscard]] int follow_report_expired(struct store *s, struct follow *f,
					struct follow_step *step);

/* Whether every expiry of a key that a subscriber is shown reaches the log. */
static inline bool follow_logs_expiry(const struct store *s)
{
	return !commit_is_local(s) ||
	       s->duties.logs_expiry == UPKEEP_BACKGROUND;
}

/* Whether the follower is shown that key. */
static inline bool follow_sees(const struct follow *f,
			       const struct follow_step *step, struct slice key)
{
	if (key_is_system(key))
		return f->system_prefix.len != 0 &&
		       slice_has_prefix(key, f->system_prefix);
	return slice_has_prefix(key, f->prefix) &&
	       (step->rights == NULL ||
		rights_allow(step->rights, RIGHT_READ, key));
}

static inline bool needs_value(const struct follow *f,
			       const struct stored_item *item)
{
	return f->system_prefix.len == 0 &&
	       (item->flags & ITEM_TYPED ? head_is_chunked(item->value)
					 : item->flags & ITEM_COMPRESSED);
}

static inline size_t reported_bytes(const struct follow *f,
				    const struct stored_item *item)
{
	if (!needs_value(f, item))
		return item_payload(item);
	return item->flags & ITEM_TYPED
		       ? chunked_length(item->value)
		       : item_plain_length(item) + item->vector.len;
}

/* Gives the item the value that was read for it, if any. */
static inline void use_value(struct stored_item *item, const struct buf *value)
{
	if (value->len != 0) {
		item->value = buf_slice(value);
		item->flags &= ~(unsigned)ITEM_TYPED;
	}
}

/* Ends the step before a damaged value that may yet be repaired. */
static inline bool awaits_repair(struct follow_step *step)
{
	step->heals = step->may_heal != NULL && step->may_heal(step->arg);
	step->waits = step->heals;
	return step->heals;
}

/* The sequence number up to which the log can be read. The other nodes may
 * commit an entry before it is on this one's disk. */
static inline uint64_t readable_to(const struct store *s)
{
	return s->commit.revealed < s->commit.durable ? s->commit.revealed
						      : s->commit.durable;
}

#endif
