/*
 * follow.h - the changes of a store, in order, for somebody who follows them.
 *
 * A follower is one more reader of the log. It notes where it stands, and
 * nothing else: no change is kept for it, and a write does not know that it is
 * there. So it costs the same however slow it is.
 *
 * A position is the version of a record, with a number that tells which history
 * that record is from. Each time a store is opened for writing it draws such a
 * number, and writes it into all its records; in a replicated log the term
 * takes its place. A record that was written at a certain time has only one
 * past: if version and number are those of a record in this log, all that came
 * before it is the same here, too. A copy of a store that went its own way has
 * another number at that version, or no such record.
 *
 * There is never a gap. These are the ways in which changes could be missed,
 * and each ends in a `reset`, which is followed by all records that there are:
 *
 *	- The position is of another history, or compaction has taken its
 *	  record: no such record is found.
 *	- Compaction has taken something behind it. It copies what is live to
 *	  segments that are no part of the log, and leaves the others as they
 *	  are. Each segment of the log names the one before it and where that
 *	  ends; a follower goes on only to the one that names the place where it
 *	  stands.
 *	- The keys that a prefix tombstone deleted are no longer known. They
 *	  are not in the log, but in memory for a while (history.h).
 *	- A record is damaged. All bytes up to the end of a segment are records,
 *	  so one that cannot be read is noticed.
 *	- The log has only the changed parts of a chunked string, and compaction
 *	  has taken the others (chunk_log.h).
 *	- A program has freed an expired key that the subscriber may have
 *	  (stream/follow_expiry.c).
 *
 * During a listing, a change to a chunked string is left out if later writes
 * have superseded it. The listing then ends after those writes.
 *
 * A subscriber that sets `past_damage` gets KV_CHANGE_DAMAGED for a value that
 * is corrupt, in the listing and in the log, and the stream continues.
 *
 * The listing is made in pieces, each of what the store has at that moment. In
 * front of each piece the log is read to its end, and what it says about keys
 * that were listed already is told. So the log has to reach back only to the
 * last piece. What is told until the end of the listing belongs together: only
 * then it is the state at one position.
 *
 * The nodes of a cluster have the same entries, so a follower can go on at
 * another one. That may not have all of them yet: then it is waited for.
 *
 * Only what can no longer be taken back is read from the log. The index is
 * ahead of it; so a piece of a listing must not be told before `after` is
 * revealed, like any reply.
 *
 * Threads and errors: as in store.h.
 */
#ifndef STORE_FOLLOW_H
#define STORE_FOLLOW_H

#include "store/chunk_log.h"
#include "store/store.h"

#define FOLLOW_CURSOR_MAX 56u

struct follow {
	struct slice prefix; /* of the keys; the caller's */
	/* System keys with it are reported too, from the log only; empty: none.
	 * Such a subscriber wants events, and gets chunked strings as heads. */
	struct slice system_prefix;
	uint64_t id;  /* of the history */
	uint64_t run; /* of the store when it began */
	/* When a position that a node has not reached yet is taken for one that
	 * it never will. */
	uint64_t patience_ms;
	unsigned failures; /* in a row */
	bool past_damage;  /* the caller's, after follow_begin() */
	bool wants_times;  /* likewise: reply.committed_ms */
	bool skips_gaps;   /* it began with "oldest" */
	bool has_goal;	   /* see follow_set_goal() */
	uint64_t goal;

	/* All up to here was told: a record, and its number as above. */
	uint64_t version, term;
	/* Where the next record is: in the segment of that number, which had
	 * that slot. Number 0: to be looked for. */
	uint64_t number, at;
	unsigned slot;
	/* Records up to this version are passed by; UINT64_MAX: all that there
	 * are, 0: none. The last of them must be of this origin, unless 0. */
	uint64_t pass_to, origin;
	/* In the middle of a record: where the next item is, how many are left,
	 * what they add up to so far; and the one that is told when it is known
	 * whether another follows. 0: none. */
	uint64_t item, held, digest;
	uint32_t left;
	bool held_verified; /* in this step */
	bool held_damaged;  /* its key is sound, its value is not */
	/* In the middle of a prefix tombstone: the last key that was looked at,
	 * and the deleted key that is held in place of an item. */
	struct buf deleted, held_key;
	struct buf held_value; /* if the log does not have it as it is */
	struct chunk_log chunks;
	struct buf expiring; /* see demand_expiring_step() */
	bool has_expiring;
	/* The subscriber has no key that expires earlier; UINT64_MAX: none that
	 * expires at all. A replicated log has every expiry, and ignores it. */
	uint64_t due_ms;
	bool was_at_end; /* of the log */
	/* A change may be left out because of writes up to this sequence
	 * number, which are not committed; 0: none. And store.rollbacks then.
	 */
	uint64_t superseded, rollbacks;

	enum follow_phase {
		FOLLOW_TAILS,	/* only the log is read */
		FOLLOW_SETTLES, /* what `whole` says is to be revealed */
		FOLLOW_LISTS,	/* the keys behind `listed` are to be told */
		FOLLOW_RESETS,	/* the same, and `reset` before them */
	} phase;
	uint64_t whole;	   /* a sequence number */
	struct buf listed; /* the last key */
	bool open;	   /* what was told last said that more follows */
	bool moved;	   /* the position was not told yet */
	char cursor[FOLLOW_CURSOR_MAX]; /* of what is told */
};

/*
 * Begins. `after` is a cursor that was told; or a version alone, which is not
 * compared; or "now": the position is told, and what comes then; or empty: all
 * records that there are, and then what comes. `id` is the cluster's, whose
 * nodes have one history; 0: the store is alone. KV_EUSAGE: it is none of
 * these, or such a store cannot be followed.
 *
 * "oldest" is position 0, except that a missing segment causes no reset: the
 * next one follows, after a KV_CHANGE_NONE without a cursor.
 */
[[nodiscard]] int follow_begin(struct store *s, struct follow *f, uint64_t id,
			       struct slice prefix, struct slice after);
void follow_end(struct follow *f);

/* It has found its position in the log, and has told all of the last record. */
static inline bool follow_is_between_records(const struct follow *f)
{
	return f->phase == FOLLOW_TAILS && f->pass_to == 0 && f->item == 0 &&
	       !f->open;
}

/* Puts `f` where `to` is, which is between records, and has no prefix. */
void follow_move(struct follow *f, const struct follow *to);

/* Whether a key may have expired so long ago, and the log lacks that. */
bool follow_lacks_expiry(const struct store *s, uint64_t ms);

/* Reads a cursor, or a position alone: *history is then 0. *due_ms is 0 if it
 * has no time. KV_EUSAGE. */
[[nodiscard]] int follow_parse_cursor(struct slice after, uint64_t *position,
				      uint64_t *history, uint64_t *due_ms);

/* Has one KV_CHANGE_NONE reported as soon as the stream has reached both
 * `position` and all that is committed here now. A store that is alone does not
 * wait for a position beyond its log. */
void follow_set_goal(const struct store *s, struct follow *f,
		     uint64_t position);

/* Told of a change: a reply to OP_FOLLOW. It lives during the call. Returns how
 * many bytes became of it. */
typedef size_t follow_fn(void *arg, const struct reply *reply);

struct follow_step {
	const struct rights *rights; /* of the follower; NULL: all */
	size_t max;		     /* bytes to tell, about */
	size_t value_max;	     /* a longer value is not told now */
	bool mark; /* the position is to be told if it has moved */
	follow_fn *fn;
	/* Whether other nodes may yet repair the known damage; NULL: no. */
	bool (*may_heal)(void *arg);
	void *arg;
	struct store *store; /* follow_step() sets it */
	/* out */
	size_t told;	/* bytes */
	uint64_t after; /* what was told must wait until this is revealed */
	bool more;	/* there is more to do at once */
	bool waits;	/* until such a value may be told */
	bool heals;	/* it waits for a repair instead: call again later */
};

/*
 * Reads on, for a millisecond or so, and tells what it finds: at most about
 * step->max bytes, or one change. KV_EDAMAGED: the end of the log, or without
 * `past_damage` a record that is to be listed; KV_EUNAVAILABLE: it is another
 * store now; KV_ENOMEM.
 */
[[nodiscard]] int follow_step(struct store *s, struct follow *f,
			      struct follow_step *step);

#endif
