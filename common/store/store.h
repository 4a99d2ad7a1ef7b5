/*
 * store.h - a durable, ordered key-value store in one directory.
 *
 * The log is the database: numbered segment files hold records, an index in
 * memory holds where each live one lies (kv-store(5) describes the files).
 *
 * Threads: the store has none, and no locks. One thread owns a store and makes
 * all calls; the two kinds of slow work are handed out as jobs, whose _run
 * function may be called on any other thread while the owner goes on:
 *
 *	job = store_flush_begin(s);   owner: takes what is waiting
 *	store_flush_run(job);         anywhere: writes and syncs it
 *	store_flush_end(s, job);      owner: learns the outcome
 *
 * and the same for store_task_*, the background work (preparing segments, side
 * files, compaction). Without other threads, store_sync() and
 * store_maintain() do the same in place; tests rely on that being the very
 * same code.
 *
 * Sequence numbers: each write gets the next one; store_durable() says up to
 * which they are on disk. A reply must not leave before its `after` is durable.
 *
 * Errors: 0 or a negative KV_E... with err_text() set.
 */
#ifndef STORE_STORE_H
#define STORE_STORE_H

#include "base/buf.h"
#include "fs/fs.h"
#include "txn/request.h"

struct store;
struct store_flush;
struct store_task;
struct secondary;
struct memory_budget;

enum store_compress {
	STORE_COMPRESS_KEEP,
	STORE_COMPRESS_ON,
	STORE_COMPRESS_OFF,
};

/* Who has the store open; role.c lists what each does. */
enum store_role {
	STORE_SERVER,	     /* also a tool that rewrites the store */
	STORE_DEMAND_SERVER, /* an on-demand server: see store_serve() */
	STORE_WRITER,	     /* a program without a server */
	STORE_READER,	     /* the same, which shares the lock */
	STORE_INSPECTOR,     /* loads all keys, and changes nothing */
};

struct store_options {
	enum store_role role;
	struct fs *fs; /* NULL: fs_posix() */
	/* Wall clock in ms; NULL: the real one. */
	uint64_t (*now_ms)(void *arg);
	void *now_arg;
	/* Called before a store of an older format is upgraded, which rewrites
	 * all of it. May be NULL. */
	void (*upgrading)(void *arg, unsigned format);
	void *upgrading_arg;
	/* Sizes of segments in bytes, powers of two; 0: 1 MiB and 64 MiB. A
	 * segment's size follows the live data between the two. */
	uint64_t segment_min;
	uint64_t segment_max;
	/* Compaction copies at most about this many bytes a second; 0: as fast
	 * as it can. */
	uint64_t compact_rate;
	/* How many bytes a second are read again to find damage (scrub.h); or
	 * with 0, how long a pass takes. Both 0: there is no scrub. */
	uint64_t scrub_rate, scrub_period_ms;
	/* store_expire_step() makes this the stored setting. */
	enum store_compress compress;
	/* Changes that a step of a long write applies; 0:
	 * STORE_STEP. */
	unsigned step;
	/* While a sync covers this many bytes on average, segments are
	 * preallocated instead of zero-filled; 0: 64 KiB. */
	unsigned group_large;
	unsigned lock_timeout_ms; /* wait this long for another owner */
	/* With FS_BESIDE, a reader's store is a snapshot (open/reader.h), and
	 * KV_ELOCKED may also mean that it has to be opened again. */
	enum fs_company company;
	bool unlocked;	/* an inspector beside a writer: store_check() only */
	bool create;	/* make the directory and an empty store */
	bool salvaging; /* it may have SALVAGE_MARKER */
	/* The log is replicated: see store_log.h. Which of the two a store is
	 * never changes. */
	bool replicated;
	/* Bytes of the log that compaction leaves alone for those who read it:
	 * peers that lag, and followers (follow.h). 0: of a replicated one
	 * 64 MiB, else none. */
	uint64_t log_keep;
	bool keeps_history; /* also when idle: see write/tidy.h */
	/* Its keys are registers: see register.h. Not with `replicated`. */
	bool registers;
	/* Recorded in the lock file so that a client that is given the
	 * directory finds the server; NULL: none. */
	const char *address;
	/* An index of what is in the values, see secondary.h; NULL: none. The
	 * caller's, who keeps it until the store is closed. */
	struct secondary *secondary;
	/* The memory limit, see memory.h; NULL: none. The caller's. With
	 * must_fit, opening fails if the keys need more than the limit. */
	struct memory_budget *memory;
	bool must_fit;
	/* For store_lock() alone: the directory is that of a server without a
	 * store. It is marked, so that no program makes one there while that
	 * server is away. */
	bool front_end;
};

/*
 * Locks the directory for longer than one store is open there: a node of a
 * cluster replaces its store. Makes the directory if options->create. *out goes
 * into store_options.fs, and to whatever else deals with the directory, until
 * fs_unlock(). Without this, store_open() locks it until store_close().
 * KV_ELOCKED: others have it, and had for lock_timeout_ms.
 */
[[nodiscard]] int store_lock(struct fs **out, const char *dir,
			     const struct store_options *options);

/* Opens and recovers; everything that it will serve is on disk on return. */
[[nodiscard]] int store_open(struct store **out, const char *dir,
			     const struct store_options *options);

/* Whether another process may be writing; see open/reader.h. */
bool store_is_snapshot(const struct store *s);

/* What options.secondary does, for a store that is open and has none. */
void store_attach(struct store *s, struct secondary *index);
/* Whether a search would have to read so much first that it should be put off
 * until background work has done that (store_task_begin()). One that only
 * filters does not need the index. */
bool store_search_lags(struct store *s, bool only_filters);

/* Writes out what is waiting and frees the store; no job may be under way.
 * The result is that of the last write; the store is gone either way. */
int store_close(struct store *s);

/* A large record is applied in steps of a millisecond or two (write/steps.h).
 * While store_is_in_steps(), only reads go on: any other use of the store
 * completes the record first, in one go. */
#define STORE_STEP 2000u /* changes; a write of no more has no steps */
size_t store_step_size(const struct store *s); /* that, or options.step */
bool store_is_in_steps(const struct store *s);
/* A long transaction is writing a new collection, record by record. */
bool store_is_building(const struct store *s);

/* The client of that stream (txn/request.h) has disconnected. Its snapshots end
 * in a few seconds, unless it reconnects and continues. */
void store_hang_up(struct store *s, uint64_t stream);
/* Whether a connected client is in the middle of a snapshot. */
bool store_has_scans(const struct store *s);

/* Bytes that open snapshots hold besides the key directory's memory. Under
 * memory pressure, store_shed_history() ends the large snapshots of scans, and
 * frees the deleted keys that are kept for subscribers. */
size_t store_history_memory(const struct store *s);
void store_shed_history(struct store *s);

/* A subscriber or a backup may want to resume later, also after a restart. */
void store_note_reader(struct store *s);
bool store_has_readers(const struct store *s);

/* `fn` is called with each key that is set, deleted, expired or rolled back,
 * system keys included. The clients' keys of a prefix tombstone follow from
 * background work; when one is rolled back, an empty key stands for them all.
 * It must not use the store. NULL: no more calls. */
typedef void store_watch_fn(void *arg, struct slice key);
void store_watch(struct store *s, store_watch_fn *fn, void *arg);

/*
 * Says which keys the next requests will ask for, so that what they need is
 * fetched from memory all at once and not one after the other. `values`: they
 * will be read. It is only advice; nothing depends on it being right, nor on
 * the keys' bytes staying where they are.
 */
#define STORE_HINTS_MAX 64u
void store_hint(struct store *s, const struct slice *keys, size_t n,
		bool values);

/*
 * Damage. A live item that is not what once came in is KV_EDAMAGED for who asks
 * for it (in a list, item.damaged), and remembered until it is overwritten, or
 * healed: somebody else has the item whole. How many are known, and their keys
 * (each until the next call that may change the list):
 */
size_t store_damaged(struct store *s);
struct slice store_damaged_key(const struct store *s, size_t i);
/* The list has a limit. For when its items cannot be healed now: replaces some
 * by damaged items that did not fit, in a bounded step. */
void store_rotate_damaged(struct store *s);
/* How many there ever were. */
uint64_t store_damage_found(const struct store *s);
/* Whether the store might not open again, as far as is known: the index of a
 * segment is damaged or missing, or its file was deleted, cut short, or has
 * lost more than values. That is put right in the background, but not
 * (*for_good) where records are damaged as well as their index, or where the
 * file that is gone has the newest entries of a replicated log. What is known
 * of them is still answered. */
bool store_may_not_open(const struct store *s, bool *for_good);
/* Gives files of the newest entries that were cut short their length back, once
 * all entries have healed. What fails is tried again by the next call; nothing
 * happens during a flush. */
void store_restore_lengths(struct store *s);

/* The item of a key as bytes, for another store that lacks it, appended to
 * `out`. KV_ENOTFOUND, KV_EDAMAGED, KV_ENOMEM. */
[[nodiscard]] int store_item_bytes(struct store *s, struct slice key,
				   struct buf *out);
/* Puts such an item in the place of the damaged one, if it is the same. Until
 * store_sync_healed() a power cut damages it again. KV_ENOTFOUND: it is
 * another, or not missed; KV_EDATA: it is damaged itself; KV_EIO, KV_ENOMEM. */
int store_heal(struct store *s, struct slice bytes);
/* Not while a flush is under way. If it fails (KV_EIO), the store has. On a
 * full disk it succeeds, and the segment is rewritten later. */
int store_sync_healed(struct store *s);
bool store_is_flushing(const struct store *s);
/* Beginning a segment takes several syncs: whether one has ended since. */
bool store_flush_has_stepped(struct store *s);

uint64_t store_appended(const struct store *s); /* highest number given out */
uint64_t store_durable(const struct store *s);	/* all up to here on disk */
size_t store_waiting(const struct store *s);	/* bytes not yet durable;
						   0 when it has failed */

/* Changes whenever writes may have been rolled back. */
uint64_t store_rollbacks(const struct store *s);

/* NULL if nothing waits or a flush is under way already. */
struct store_flush *store_flush_begin(struct store *s);
/* Begins the next flush while others are under way, if it has `min_bytes` or
 * can grow no more. NULL: it has to wait for them. */
struct store_flush *store_flush_overlap(struct store *s, size_t min_bytes);
/* No flush overlaps until store_is_flushing() has been false. */
void store_drain_flushes(struct store *s);
void store_flush_run(struct store_flush *job);
/*
 * Ends the job. Jobs may end in any order, but take effect in that of the log.
 * A failure includes all later jobs, and takes effect when the last has ended.
 *
 * A failed sync is carried on with by itself: the records move
 * to a fresh segment, and the next flush writes them there. When that fails
 * too, the store turns read-only, takes back what was never durable, and this
 * returns the error; store_failed() then says why. The next owner may find some
 * of what was taken back.
 *
 * KV_EFULL or KV_ENOMEM without that: no file could be made, and nothing was
 * written. What waited was taken back, and its sequence numbers are given out
 * again; all up to store_appended() is on disk. A replicated store takes
 * nothing back, but lets it wait, and this returns 0.
 */
int store_flush_end(struct store *s, struct store_flush *job);

/* Before store_flush_end(): whether the sync failed, other than for lack of
 * disk space. err_text() says why. */
bool store_flush_sync_failed(const struct store_flush *job);

/* Flushes in place until all is durable. */
[[nodiscard]] int store_sync(struct store *s);

/* The next piece of background work; NULL if there is none now or one is under
 * way. A failed task never harms what is stored: it is tried again later. */
struct store_task *store_task_begin(struct store *s);
void store_task_run(struct store_task *job);
int store_task_end(struct store *s, struct store_task *job);
/* While a task is under way: how many tasks should end between two flushes. 0,
 * unless much is being written and the log has outgrown its bound. */
unsigned store_tasks_per_flush(const struct store *s);
/* Frees deleted ranges while a task is under way, which may be waiting for the
 * disk. True: more is due. */
bool store_reclaim_beside_task(struct store *s);

/* All background work that there is, in place. */
[[nodiscard]] int store_maintain(struct store *s);
/* The same after KV_EFULL: it looks for garbage even if little is expected. The
 * next write tells whether that has helped. */
int store_make_room(struct store *s);
/* What a program does of that work after each write. What fails is tried again
 * later, and the write is safe either way. */
void store_keep_up(struct store *s);

/* Removes what has expired, at most max keys; returns how many. Call it now
 * and then: a tick of 100 ms is fine. */
size_t store_expire(struct store *s, size_t max);

/* The same as background work, which also deletes the subkeys of collections
 * that are gone; true if more is due. A leader waits while two such batches are
 * uncommitted, because clients' writes queue behind them. */
bool store_expire_step(struct store *s, size_t max);

/* Whether the next call of that, and of the scrub, can wait so long. */
bool store_may_rest(const struct store *s, unsigned ms);

/* Prepares the store of a STORE_DEMAND_SERVER. If it is large, requests load
 * the keys that they need, and it compacts when it is closed. If that cannot
 * wait, store_load_step() loads the other keys; true: call it again soon. */
[[nodiscard]] int store_serve(struct store *s);
bool store_load_step(struct store *s);

/* For a program, before a reply is revealed: keys that have
 * expired without a tombstone stay expired, whatever the clock does. Where the
 * directory cannot be written, that holds only until the store is closed. */
void store_raise_expiry_floor(struct store *s);

/* 0, or the error that made the store read-only; the text in *why. */
int store_failed(const struct store *s, const char **why);

/* Whether the store cannot grow by another segment, and why. Reads, deletions
 * and compaction go on. store_task_begin() looks again about every second. */
bool store_is_full(const struct store *s, const char **why);
/* The same, but also while compaction may yet make room. */
bool store_is_short(const struct store *s);
/* Whether deletions have begun to use the space that is kept for them, and
 * nobody else has taken more. */
bool store_uses_reserve(const struct store *s);
/* After KV_EFULL: whether compaction, here or on other nodes, may yet make room
 * for that write. */
bool store_awaits_room(const struct store *s);

/* Gives back a file that was kept for the store's own use, so that something
 * more important can be written on a full disk. False: there is none. */
bool store_give_room(struct store *s);

/* The sync of the group that holds the last write is to fail as a dying disk
 * would; for tests of the failed-sync procedure. */
void store_inject_sync_failure(struct store *s);

#define STORE_HOW_TO_CREATE                                              \
	"; create it with a write, such as 'kv-set KEY VALUE', or with " \
	"'kv-set --create'"
#define STORE_HOW_TO_CREATE_PARENTS \
	"; 'kv-set --create' creates its parents too"

/* The usual name of a server's socket, in the store's directory. */
#define STORE_SOCKET "kv.sock"

/* Whether a file of that name in a store's directory is part of the store: its
 * data, what was made from that, and what a crash left unfinished of either.
 * What a server or a node keeps there besides is not. */
bool store_owns_file(const char *name);

/* Whether opening the store for writing would convert it from format 1. */
bool store_needs_upgrade(const char *dir);

/* Whoever opens the store in dir next takes what it holds for all that it had,
 * though the end of its log may be gone. */
[[nodiscard]] int store_forget_mark(const char *dir, struct fs *fs);

/* For a store that is not open: if its disk is nearly full, frees space that
 * holds no data. That is its spares and its search index, and if it is
 * `damaged` the zeros at the end of its segments. False: nothing was freed. */
bool store_free_unused(struct fs *fs, const char *dir, bool damaged);

/* Moves the files of a store that does not open, and of the one named `also`
 * (NULL: none), to DIR/damaged-N, whose path goes to `path`. Nothing is
 * deleted.
 */
[[nodiscard]] int store_quarantine(struct fs *fs, const char *dir,
				   const char *also, char *path, size_t size);

/* Deletes the files of a store that is not open. What a crash leaves of it does
 * not open, or is empty. */
[[nodiscard]] int store_destroy(struct fs *fs, const char *dir);

/* Which server holds the store in dir: its address into *address (caller
 * frees; NULL if nobody with an address holds it). If DIR/lock is gone, that is
 * a guess. */
[[nodiscard]] int store_find_server(const char *dir, char **address);

/* Verification: reads every byte and reports. Also of a store that somebody has
 * open for writing; then what was written last may not be looked at. `in_use`:
 * the writer admits no snapshot, so `live` is not known. */
struct store_check_report {
	bool in_use;
	uint64_t segments, records, items, live, bytes;
	char damage[512]; /* first damage: file, offset, what; "" if sound */
};
[[nodiscard]] int store_check(const char *dir, struct fs *fs,
			      struct store_check_report *report);
/* The same, and puts a line into the empty `all` for each damaged value, and
 * for other damage the first of each segment. */
[[nodiscard]] int store_check_all(const char *dir, struct fs *fs,
				  struct store_check_report *report,
				  struct buf *all);

#endif
