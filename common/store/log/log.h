/*
 * log.h - the inside of a replicated store's log, for the files of store/
 * only; store_log.h is the outside.
 *
 * Indexes, in order (all but the first in struct pipeline):
 *
 *	first		of the chain: the oldest that can be read
 *	agreed		committed; all up to here are in the index for good
 *	applied		in the index; each behind `agreed` with undo entries
 *	appended	the last one; behind `applied` they have no effect yet
 */
#ifndef STORE_LOG_H
#define STORE_LOG_H

#include "segment/log_part.h"
#include "store/log/store_log.h"
#include "store/store_internal.h"

/* Where some readers of the log will go on. */
#define LOG_READERS 8u

struct log_reader {
	const struct segment *seg; /* NULL: none */
	uint64_t index;
	uint64_t at;
};

/* An entry that is not committed. */
struct log_entry {
	struct segment *seg;
	uint64_t at; /* offset of its record */
	size_t nundo;
};

enum log_role {
	LOG_FOLLOWING, /* applied == agreed */
	LOG_UNWINDING, /* the same, once the rollback is complete */
	LOG_RISING,    /* it applies what is left, to lead then */
	LOG_LEADING,   /* applied == appended */
};

struct store_log {
	/* The chain: each part begins where the one before ends. */
	struct log_part **parts;
	size_t nparts, parts_cap;
	uint64_t before_term; /* of the entry before the first */
	uint64_t last_term;

	enum log_role role;
	bool stuck;	     /* the last try to roll back failed */
	uint64_t term;	     /* of the entries that a leader makes */
	uint64_t expired_to; /* it has deleted what ended until then */
	/* Following: what the log has not deleted has not expired. The request
	 * that is carried out says so; else the clock decides. */
	bool no_clock;
	uint64_t expiry_steps[2]; /* where the last two ended, oldest first */
	bool held;		  /* see store_log_hold() */

	/* Entries agreed+1 .. appended are pending[pending_head..+npending);
	 * the undo of those that are applied, in order, is
	 * undo[undo_head..+nundo). */
	struct log_entry *pending;
	size_t pending_head, npending, pending_cap;
	struct undo *undo;
	size_t undo_head, nundo, undo_cap;

	/* Segments that a truncation has put out of force; their files go when
	 * the log goes on in another one. */
	uint64_t *doomed;
	size_t ndoomed, doomed_cap;

	struct log_reader readers[LOG_READERS];
	unsigned next_reader;

	uint64_t damaged; /* the first entry known to be; 0: none */
	uint64_t skipped; /* up to here it does not matter any more */

	unsigned snapshots; /* under way */
	uint64_t retained;  /* see store_log_retain() */
};

/* Gives a replicated store its log. 0 or KV_ENOMEM. */
[[nodiscard]] int log_new(struct store *s);
void log_free(struct store_log *log); /* NULL is allowed */

/* ---- log.c ---- */

/* A pending entry. */
static inline struct log_entry *log_pending(const struct store *s,
					    uint64_t index)
{
	return &s->log->pending[s->log->pending_head +
				(index - s->commit.agreed) - 1];
}

/* Room for one more entry in the segment, and for the undo of n changes. */
[[nodiscard]] int log_reserve(struct store *s, struct segment *seg, size_t n);
[[nodiscard]] int log_reserve_undo(struct store_log *log, size_t n);
/* Where the undo of the next entry to be applied goes. */
struct undo *log_undo(struct store_log *log);
/* There are no undo entries: a long entry's memory is given back. */
void log_clear_undo(struct store_log *log);
/* An entry has got its place: into the directory only, ... */
void log_note(struct store *s, struct segment *seg, uint64_t at, uint64_t term);
/* ... or pending as well. It is applied already, with n undo entries at
 * log_undo(), or not (n is 0 then, and s->commit.applied stays). */
void log_add(struct store *s, struct segment *seg, uint64_t at, uint64_t term,
	     size_t n);
/* An item of a pending entry, whose value may be damaged: the record knows that
 * key and head are not. 0 or KV_EDAMAGED. */
[[nodiscard]] int log_item_head(const struct store *s, location l,
				struct stored_item *item);

/* Room for n more parts in the chain, and one of them. */
[[nodiscard]] int log_chain_reserve(struct store_log *log, size_t n);
void log_chain_add(struct store_log *log, struct log_part *p);
/* Drops the parts up to that of `seg` from the chain, if it is in there. */
void log_chain_trim(struct store_log *log, const struct segment *seg);
/* Takes the last part out. */
void log_chain_pop(struct store_log *log);

/* Segments have gone. */
void log_forget_readers(struct store_log *log);

/* A record of the log, wherever it is now, and how many bytes may be read. */
const char *log_record(const struct store *s, const struct segment *seg,
		       uint64_t at, uint64_t *room);

/* The caller's from now on: to be removed as soon as the segment after them has
 * its name, and freed. `log` may be NULL. */
void log_take_doomed(struct store_log *log, uint64_t **numbers, size_t *n);
/* It did not get one; nothing was truncated since. */
void log_put_doomed(struct store_log *log, uint64_t **numbers, size_t *n);

/* ---- log_read.c ---- */

/* Where an entry lies, whose parts[part] has it. */
struct log_place {
	size_t part;
	uint64_t at;
	uint64_t index;
};

static inline bool log_has(const struct store *s, uint64_t index)
{
	return s->log != NULL && s->log->nparts != 0 &&
	       index >= s->log->parts[0]->first && index <= s->commit.appended;
}

/* What is checked of a record that comes from disk: its header; also the heads
 * and keys of its items, and so its length; also their values. */
enum log_check { LOG_HEADER, LOG_HEADS, LOG_VALUES };

/* Finds an entry that is in the log: where the last reading ended, or from a
 * mark; but with LOG_HEADS the place is right whatever the disk has.
 * KV_EDAMAGED, and noted. */
[[nodiscard]] int log_seek(const struct store *s, uint64_t index,
			   enum log_check check, struct log_place *p);
/* The record there; *length is that of its items. KV_EDAMAGED, and noted. */
[[nodiscard]] int log_record_at(const struct store *s,
				const struct log_place *p, enum log_check check,
				const char **record, uint64_t *length);

/* Verifies the items of that record that begin before `until`, going on from
 * *walk; with the last one, the record. KV_EDAMAGED, and noted. */
[[nodiscard]] int log_verify(const struct store *s, const struct segment *seg,
			     uint64_t at, uint64_t index, enum log_check check,
			     uint64_t until, struct log_walk *walk);

/* The record of that entry, at that offset, is damaged: KV_EDAMAGED, with the
 * text. */
int log_note_damage(const struct store *s, const struct segment *seg,
		    uint64_t at, uint64_t index);
/* Its segment has an index, or can have one, so the entry itself may be done
 * without. */
bool log_is_sealable(const struct store *s, const struct segment *seg,
		     uint64_t at);
/* Reads the entries of the segment until one is damaged, and notes it.
 * Nothing happens if it has none. */
void log_search_damage(const struct store *s, const struct segment *seg);

#endif
