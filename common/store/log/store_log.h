/*
 * store_log.h - a store whose log is replicated: for coordinators that agree on
 * the log's entries before they count.
 *
 * Open it with store_options.replicated. The log is still the database, with
 * one copy of each value: an entry is a record of the store's own log, its
 * index is the record's version, its term is in the record.
 *
 *	first .. committed	in the index: what readers see
 *	committed+1 .. last	appended, on disk or about to be, not agreed on
 *
 * A store that follows holds back the latter: they take effect when they are
 * committed. A store that leads applies them at once, so that a condition or an
 * increment sees all that came before; what a reply reveals of them is held
 * back by reply.after, which is an index here: nobody may be told before
 * store_log_commit() has reached it. Whatever takes effect before it is
 * committed keeps an undo entry until then.
 *
 * Sequence numbers are indexes: store_appended() is the last index,
 * store_durable() the last one on disk. An entry that was truncated gives its
 * index back.
 *
 * A failed sync makes a replicated store read-only at once: others have the
 * data, and the node is to leave the leading to them.
 *
 * Segments are sealed and compacted only when all in them is committed, and
 * the newest entries (store_options.log_keep bytes, default 64 MiB, of sealed
 * segments) are kept for peers that lag.
 *
 * Threads and errors: as in store.h.
 */
#ifndef STORE_STORE_LOG_H
#define STORE_STORE_LOG_H

#include "store/store.h"

/* What opening found: entries from `first` to store_appended() can be read. */
uint64_t store_log_first(const struct store *s);
uint64_t store_log_committed(const struct store *s);

/* Compaction leaves the entries from `index` on in the log, unless disk space
 * is short. 0: no longer. */
void store_log_retain(struct store *s, uint64_t index);

/* An index from which the log takes over half the bytes of a snapshot, or 0. */
uint64_t store_log_outweighs(const struct store *s);

/* The term of an entry in first-1 .. last. KV_ENOTFOUND: not in the log. */
int store_log_term(const struct store *s, uint64_t index, uint64_t *term);

/* The commit time of the last entry, in seconds; 0: unknown. */
uint64_t store_log_last_time(const struct store *s);

/* Calls fn for each stretch of entries of one term in first..last, in order;
 * and what the term of first-1 is. */
typedef void store_log_span_fn(void *arg, uint64_t first, uint64_t term);
uint64_t store_log_spans(const struct store *s, store_log_span_fn *fn,
			 void *arg);

/*
 * Entries on their way between nodes: stamp (8), length of the items (4), count
 * of the items (4), items as in the log. The index is implied.
 *
 * store_log_read() appends the entries from..to to `out` as long as they come
 * to at most max bytes, at least one; *last says how far it got. Going on where
 * the last call ended is cheap. KV_ENOTFOUND: no longer, or not yet, in the
 * log. KV_ENOMEM, KV_EDAMAGED. After an error `out` is as it was.
 */
[[nodiscard]] int store_log_read(struct store *s, uint64_t from, uint64_t to,
				 size_t max, struct buf *out, uint64_t *last);

/* Calls fn for each entry from `from` on, which is in the log or behind it,
 * that sets the key, until one call returns an error. That, or KV_EDAMAGED:
 * such an entry, or whether it is one, cannot be read. */
typedef int store_log_found_fn(void *arg, uint64_t index, struct slice value);
int store_log_search(struct store *s, uint64_t from, struct slice key,
		     store_log_found_fn *fn, void *arg);

/* How many of the entries from..to come to at most max bytes: the last index,
 * at least from. */
uint64_t store_log_fit(struct store *s, uint64_t from, uint64_t to, size_t max);

/* One entry out of received bytes, checked: moves *bytes on. KV_EDATA: not an
 * entry. The slice points into the bytes. */
struct store_log_entry {
	uint64_t term;
	uint64_t time;	    /* see struct record */
	struct slice items; /* as they came */
	uint32_t count;
	uint64_t version; /* of all its items: its index; 0: it has none */
	uint64_t digest;  /* of the items; see segment/format.h */
	/* Holds the items, and store_log_append() may take it; or NULL. */
	struct buf *buffer;
};
[[nodiscard]] int store_log_entry_next(struct slice *bytes,
				       struct store_log_entry *entry);
/* Value of the item with that key in the entry; false: it has none. */
bool store_log_entry_get(const struct store_log_entry *entry, struct slice key,
			 struct slice *value);

/*
 * A large entry travels in pieces, whose concatenation is what store_log_read()
 * gives. Both ends verify it as they go.
 */
struct log_walk {
	uint64_t at; /* bytes of items that are verified */
	uint64_t digest;
	uint32_t items;
	bool done;
};

/* The bytes of an entry; 0: it cannot be read. */
uint64_t store_log_size(struct store *s, uint64_t index);

/* Begins as zeros, but for `index`. */
struct store_log_cursor {
	uint64_t index;
	uint64_t offset, size; /* of the next piece; of all, once one is read */
	struct log_walk walk;
};
/* Appends the next piece, of at most max bytes, to `out`. KV_ENOTFOUND,
 * KV_EDAMAGED, KV_ENOMEM. */
int store_log_piece(struct store *s, struct store_log_cursor *c, size_t max,
		    struct buf *out);

/* Begins as zeros. The entry is complete when walk.done. */
struct store_log_stage {
	struct store_log_entry entry;
	uint64_t offset; /* of the next piece */
	struct buf bytes;
	struct log_walk walk;
};
/* KV_EDATA, KV_ENOMEM: release it. */
int store_log_stage_add(struct store_log_stage *stage, struct slice piece);
/* NULL: it is incomplete, or was appended. */
const struct store_log_entry *store_log_staged(
	const struct store_log_stage *stage);
void store_log_stage_release(struct store_log_stage *stage);

/*
 * Damage. An entry whose record is not what was written is KV_EDAMAGED for who
 * reads it, and for store_log_commit() and store_log_lead(), which can be
 * called again when it has healed. The first that is known; 0: none.
 */
uint64_t store_log_damaged(const struct store *s);
/* From this uncommitted entry on, the log may not be intact on disk; or 0. */
uint64_t store_log_lacks(const struct store *s);
/* Takes entries, as store_log_read() gives them, that begin with `index`, and
 * puts them in the place of those that are damaged; nobody may count on them
 * before store_sync_healed(). KV_ENOTFOUND: it is another one, or not in the
 * log; KV_EDAMAGED: one before it is, and is known now; KV_EIO, KV_ENOMEM,
 * KV_EDATA. */
int store_log_heal(struct store *s, uint64_t index, struct slice entries);

/* Does without the damaged entry, which has taken effect and need not be read
 * again: no peer is to be sent any up to there. KV_EDAMAGED: without it the log
 * cannot go on for ever; KV_EUNAVAILABLE: it is not committed. */
int store_log_skip(struct store *s);
uint64_t store_log_skipped(const struct store *s); /* the last one, or 0 */

/* A follower appends what the leader sent as entry store_appended() + 1; it is
 * durable with the next flush. KV_EREADONLY, KV_ENOMEM, KV_EFULL, KV_EDATA (the
 * entry was made for another index). */
int store_log_append(struct store *s, const struct store_log_entry *entry);

/* Agreed on up to `index`: takes effect (which can fail only for lack of
 * memory: KV_ENOMEM, tried again with the next call). An index that is not in
 * the log is KV_EUSAGE. */
int store_log_commit(struct store *s, uint64_t index);

/* Removes the entries from `index` on, none of them committed. No flush may be
 * under way, and the store must follow (KV_EUSAGE). After a crash those that
 * were on disk may be there again, unless something was appended (and flushed)
 * since. KV_ENOMEM: nothing was removed. */
int store_log_truncate(struct store *s, uint64_t index);

/* From now on this store leads in `term`: all entries take effect at once,
 * store_execute() may write, and its entries get the term. */
int store_log_lead(struct store *s, uint64_t term);
/* Follows: what is not committed has no effect any more; writes are refused
 * with KV_EUNAVAILABLE, and store_expire() does nothing. How it starts. */
void store_log_follow(struct store *s);

/*
 * The same three in steps, for an event loop. *work says how many changes may
 * be applied, and is lowered; store_step_size() is that of one step.
 *
 * While store_is_in_steps(), a request for which store_holds_up() is true
 * completes the work first, in one go. Until store_log_is_settled(), so do all
 * reads and truncations.
 */
/* As far as *work allows; not while a rollback is under way. */
int store_log_commit_some(struct store *s, uint64_t index, size_t *work);
/* Repeat it until store_log_is_settled(); then it leads. */
int store_log_lead_some(struct store *s, uint64_t term, size_t *work);
/* Begins to follow. A long write that is not complete fails with
 * KV_EUNAVAILABLE. */
void store_log_step_down(struct store *s);
/* One step of the rollback, if there is one. KV_ENOMEM, KV_EDAMAGED. */
int store_log_unwind(struct store *s);
bool store_log_is_settled(const struct store *s);
/* Whether one step would roll back all that is not committed. */
bool store_log_unwinds_at_once(const struct store *s);
/* A leader's long write is in the log, but lookups do not see it before it is
 * committed or revealed. */
bool store_log_hides(const struct store *s);
void store_log_reveal(struct store *s);

/* A leader's own entry: the changes may be to system keys; n 0: an empty one.
 */
int store_log_propose(struct store *s, const struct change *changes, size_t n);

/* While it is held, a leader logs neither expiry nor garbage collection. */
void store_log_hold(struct store *s, bool held);

/* While the others have no room for more: what would grow the store is refused
 * with KV_EFULL and this text. NULL: no longer. */
void store_log_refuse(struct store *s, const char *why);

/* A system key's value as committed (and, leading, applied). KV_ENOTFOUND,
 * KV_EDAMAGED. */
[[nodiscard]] int store_system_get(struct store *s, struct slice key,
				   struct slice *value);

/*
 * Snapshots: all live items (own ones too) as of one committed index, read in
 * pieces that any crash or pause of the reader may interrupt.
 *
 * _begin pins what it needs; at most a few at once (KV_EUNAVAILABLE). _next
 * appends at most about max bytes of items, each with its own version, to
 * `out`; *done after the last. They come in key order. KV_EDAMAGED: the next
 * one is; go on when it has healed. KV_ENOTFOUND: so it is, but it is out of
 * date: only a new snapshot helps. KV_ENOMEM.
 */
struct store_snapshot;
int store_snapshot_begin(struct store *s, struct store_snapshot **out,
			 uint64_t *index, uint64_t *term);
[[nodiscard]] int store_snapshot_next(struct store *s,
				      struct store_snapshot *snap, size_t max,
				      struct buf *out, bool *done);
void store_snapshot_end(struct store *s, struct store_snapshot *snap);

/*
 * And their other end: a new store in the directory DIR/incoming, filled piece
 * by piece, and at last put in the place of the one in DIR, atomically: after a
 * crash either the old or the new one is there. DIR's store must be closed
 * before store_import_switch(), and opened again after it. An unfinished
 * import is removed by the next _begin or when DIR is opened.
 */
struct store_import;
int store_import_begin(struct store_import **out, const char *dir,
		       const struct store_options *options);
int store_import_add(struct store_import *im, struct slice items);
/* All is on disk; the log of the new store goes on behind index. */
int store_import_finish(struct store_import *im, uint64_t index, uint64_t term);
void store_import_free(struct store_import *im);
/* About the disk space that a node needs for a snapshot of this store. */
uint64_t store_snapshot_bytes(const struct store *s);
/* The disk space that there would be without this store. */
uint64_t store_import_capacity(struct store *s);
/* Deletes the files of an import that has failed. */
void store_import_discard(const char *dir, struct fs *fs);
/* Frees what the disk lacks for so many bytes of an import, from the store's
 * reserve. A store that is to be replaced needs no room for compaction. */
void store_import_claim(struct store *s, uint64_t bytes);
int store_import_switch(const char *dir, struct fs *fs);

#endif
