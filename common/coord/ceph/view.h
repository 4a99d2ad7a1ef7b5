/*
 * view.h - what was read from a pool, and what is to be written if nobody was
 * faster: optimistic concurrency control (Kung and Robinson, 1981).
 *
 * Each entry has a guard, which changes whenever the entry does and never
 * changes back. The guard of a key with braces is the entry of its tag. Any
 * other entry is its own; so a key without braces leaves a tombstone. Whoever
 * removes a guard changes the head of the bucket.
 *
 * A guard is read along with all that it guards. If it differs between two
 * reads, the view fails. A write expects the head and the guards as they were
 * read. So a tag is seen and changed at one moment, and writers of different
 * tags do not disturb each other.
 *
 *	cell = view_key(v, key);	as many as are needed
 *	while (view_fetch(v))		wait until v->busy is 0
 *	view_put(v, cell, &entry);
 *	while (view_commit(v))		wait until v->busy is 0
 *
 * If the bucket logs, each change of a key is recorded in the same write.
 *
 * The first failure is kept in the view, and nothing is begun after it.
 *
 * Threads: that of the layout.
 */
#ifndef RADOS_VIEW_H
#define RADOS_VIEW_H

#include "base/err.h"
#include "coord/ceph/pool/changes.h"

#include <bsd/sys/tree.h>

/* An entry, as the view has it. */
struct cell {
	RB_ENTRY(cell) tree;
	enum name_kind kind;
	struct slice rest; /* of its name */
	struct cell *guard;
	struct entry entry;  /* with the view's changes */
	struct slice stored; /* as it was read; data NULL: there was none */
	uint64_t floor;	     /* the version of its bucket's head */
	uint64_t old_large;  /* the large value that `stored` refers to */
	bool is_read, is_changed;
	bool is_expected; /* the write depends on it */
	char *roster;	  /* of a tag: room for its value; or NULL */
	struct cell *next_wanted;
};

static inline struct slice cell_name(const struct cell *cell)
{
	return slice_of(cell->rest.data - 1, cell->rest.len + 1);
}

/* Made with the first five, and zeros. */
struct view {
	struct layout *layout;
	/* All entries lie in it. NULL: anywhere, and nothing is written. */
	struct bucket *bucket;
	bool writes;
	bool is_lax; /* it only reads, and needs no snapshot of a tag */
	void (*on_idle)(struct view *v); /* `busy` is 0 again; may be NULL */

	unsigned busy; /* calls under way */
	/* KV_ECONDITION: somebody was faster, or a bucket is split; nothing is
	 * written. Only after KV_EUNKNOWN may something be. */
	int failed;
	char why[ERR_TEXT_MAX];
	struct entry head; /* of `bucket`, from the first read */
	uint64_t count;	   /* its keys and tags, if the view writes */
	uint64_t grown;	   /* how many more it has after the write */
	/* Bytes that the write adds to its values. A value that was replaced
	 * unread counts as empty. */
	int64_t added;
	uint64_t version; /* no entry that was read has a higher one */
	size_t bytes;	  /* of memory */
	bool has_system;  /* some cell is that of a system key */
	bool issues; /* set by the owner: a version is used as a serial number
		      */
	struct buf changes;	 /* for the change log */
	size_t last_change;	 /* where the last begins */
	uint64_t object_version; /* the highest that a read saw */

	RB_HEAD(cells, cell) cells;
	struct cell *wanted;
	struct arena memory;
	bool is_changed, changes_head;
	unsigned commit_step;
	struct view_call *write; /* is being built, */
	struct cell *unwritten;	 /* and goes on with this cell */
};

/* No call may be under way. */
void view_release(struct view *v);

/* Keeps the code and err_text(), unless the code is 0. */
void view_fail(struct view *v, int code);

/* Counts memory that is used for the view. False: it is too much. */
bool view_charge(struct view *v, size_t bytes);

/* These live as long as the view. NULL, or data NULL: it has failed. */
void *view_alloc(struct view *v, size_t size);
struct slice view_copy(struct view *v, struct slice bytes);
struct slice view_name(struct view *v, enum name_kind kind, struct slice rest);

/* The cell of a name. A new one is read by view_fetch(). */
struct cell *view_cell(struct view *v, enum name_kind kind, struct slice rest);

static inline struct cell *view_key(struct view *v, struct slice key)
{
	return view_cell(v, key_is_system(key) ? NAME_SYSTEM : NAME_KEY, key);
}

/* The same for the value that an ENTRY_LARGE refers to. It is read as
 * ENTRY_VALUE or ENTRY_DAMAGED; as ENTRY_NONE if its object is missing. */
struct cell *view_large(struct view *v, const struct entry *large);

/* All cells, in order. NULL: there are no more. */
struct cell *view_first_cell(struct view *v);
struct cell *view_next_cell(struct cell *cell);

/* Begins to read new cells. False: there is nothing to wait for. */
bool view_fetch(struct view *v);

/* Whether a value can be put there: it was read, or its tag tells enough. */
bool view_can_set(const struct cell *cell);

/* Of such a cell: whether it has any entry. */
bool view_has(const struct view *v, const struct cell *cell);

/* Such a cell counts as read, before its tag changes. A value must be put next.
 */
void view_skip_read(const struct view *v, struct cell *cell);

/* Changes a cell that was read, and its tag. The value is copied. ENTRY_NONE
 * leaves no trace of it, ENTRY_TOMBSTONE what has to be left. */
void view_put(struct view *v, struct cell *cell, const struct entry *entry);

/* Gives the entry of a lock, which was read, a new stamp and that TTL. */
void view_renew(struct view *v, struct cell *cell, uint64_t ttl_ms);

/* Begins the next step of writing. False: it has ended. A large write is built
 * in several steps, after which `busy` is 0. A bucket that is frozen is open
 * afterwards. */
bool view_commit(struct view *v);

/* ---- reads of others that count as the view's ---- */

struct view_call {
	struct ceph_call call;
	struct view *view;
	struct bucket *bucket;
	struct entry head; /* what a read of the bucket has found */
	void (*then)(struct view_call *c);
	void *arg;
};

/* A read for the caller to fill and give to view_start(). The names in its
 * `get` must be those of cells. `then` is called if it went well, also if the
 * bucket is split. NULL: the view has failed. */
struct view_call *view_read(struct view *v, struct bucket *b,
			    void (*then)(struct view_call *c), void *arg);
void view_start(struct view_call *c);

#endif
