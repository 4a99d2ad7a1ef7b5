/*
 * space.h - free disk space and spare files; space.c has the rules.
 *
 * Each of spares[0..nspares) is open and fully allocated. Compaction borrows at
 * most one. Functions that take the store also depend on its segments or clock.
 */
#ifndef STORE_SPACE_H
#define STORE_SPACE_H

#include "base/err.h"
#include "fs/ballast.h"
#include "segment/group.h"

#define STORE_SPARES 3
#define STORE_RESERVE_SEGMENTS 8 /* of the smallest size */

struct store;

/* What a record is for: not everybody may use all the room there is. */
enum space_use {
	SPACE_GROWTH,	 /* sets of clients */
	SPACE_DELETIONS, /* they make room */
	SPACE_ENTRIES,	 /* of a replicated log, which cannot be refused */
};

struct space {
	/* Deleted spares. Closing one waits for the disk, so a task does. */
	struct file *shed[STORE_SPARES];
	unsigned nshed;
	struct spare spares[STORE_SPARES];
	unsigned nspares;

	uint64_t free;	     /* bytes free on the disk, when last asked */
	uint64_t checked_ms; /* when that was; 0: ask now */
	bool lacks_inodes;   /* that is why `free` is 0 */
	bool tight;	     /* there is little: some spares are kept back */
	bool lent;	     /* one of them is with compaction */
	/* A file for the next segment could not be made, and why. */
	bool full;
	uint64_t full_ms; /* when one was tried last */
	char full_why[ERR_TEXT_MAX];
	/* An overwrite found no space, or a task no inode; see full_why. */
	bool starved;
	uint64_t starved_ms;
	uint64_t group_bytes;  /* decaying mean of what one sync covers */
	bool needs_reserve;    /* see fs_needs_reserve() */
	struct file *reserve;  /* NULL: there is none */
	uint64_t reserve_size; /* what is left of it */
	uint64_t drawn;	       /* what was freed of it */
	uint64_t drawn_ms;     /* when space_free() last freed any */
	uint64_t sized_ms;     /* when reserve and ballast were last sized */
	uint64_t sized_bytes;  /* written by then */
	bool cannot_reserve;   /* the file system has no fs_reserve() */
	bool has_sealed;       /* this process has indexed a segment */
	uint64_t ballast_size; /* as last filled; 0: it may be incomplete */
	uint64_t ballast_left; /* for compaction; known while `tight` */
	/* Why what grows the store is refused although there is room; or "". */
	char refuses[ERR_TEXT_MAX];
};

void space_release(struct space *sp);
/* The size that a new segment should have, at least `need` bytes. */
uint64_t store_segment_size(const struct store *s, uint64_t need);

/* Whether a new segment's file is only allocated, and not filled with zeros. */
bool space_allocates(const struct store *s);

/* Whether what failed with -errno for lack of room, files or memory may work
 * later, if nothing was written. */
bool space_is_short(int r);
/* A file of that size could not be made: -errno, and the text. */
void space_note(struct store *s, int r, uint64_t size, const char *why);
/* Whether -errno means that the disk or a quota is full. */
static inline bool space_is_out(int r)
{
	return r == -ENOSPC || r == -EDQUOT;
}

/* Overwriting a file has failed for that reason. */
void space_starve(struct store *s, const char *why);
/* Frees an inode and `bytes` from the reserve and the ballast, or what is left
 * of them. False: nothing is. */
bool space_free(struct store *s, uint64_t bytes,
		enum ballast_priority priority);
/* The same for the log. */
static inline bool space_draw(struct store *s, uint64_t bytes)
{
	return space_free(s, bytes, BALLAST_LOG);
}

/* The same for background work that failed with KV_EFULL, if the disk is the
 * cause. */
bool space_rescue(struct store *s, uint64_t bytes,
		  enum ballast_priority priority);
/* The size that the ballast should be given now, or 0. */
uint64_t space_wants_ballast(const struct store *s);
/* If space is tight, frees the part of the reserve that is no longer needed. */
void space_trim_reserve(struct store *s);
/* True: a task is to close renewal->file, which may wait for the disk, and to
 * make a reserve of renewal->size bytes, unless that is 0. */
bool space_renews_reserve(struct store *s, struct spare *renewal);
/* There may be more than there was: nothing stands against a try. */
void space_made(struct space *sp);
/* Whether a segment more is free than `before`. That ends all delays. */
bool space_has_grown(struct store *s, uint64_t before);
/* 0, or KV_EFULL: what grows the store has to wait although it would fit. */
MUST_CHECK int space_for_growth(const struct store *s);
/* The size of a new segment for a record of so many bytes; or KV_EFULL. */
MUST_CHECK int space_for_segment(struct store *s, uint64_t need,
				 enum space_use use, uint64_t *size);
/* Gives a group that opens a segment its file, if there is a spare of at least
 * that size for it. */
void space_take_spare(struct store *s, struct group *g, uint64_t size,
		      enum space_use use);
/* One that was not used; *spare is empty then. */
void space_give_back(struct store *s, struct spare *spare);
/* Deletes all but `keep`, and leaves it to tasks to free their blocks. */
void space_shed_spares(struct store *s, unsigned keep);
/* A group waits for a file that cannot be made now. */
bool space_is_awaited(const struct store *s);
/* The size of the spare that should be made next; 0: none. */
uint64_t space_wants_spare(struct store *s, uint64_t now_ms);
/* How many of the segments that go now should become spares. */
unsigned space_recycles(const struct store *s);
/* There is none, or nothing is kept back. */
bool space_is_wanted(const struct store *s);
/* The part of a segment's file that must be of no use to make it worth
 * compacting for the room alone; 0: there is enough. */
double space_waste(const struct store *s);
/* How large what it writes may be. */
uint64_t space_for_copy(const struct store *s);
/* Provides space for an output of `bytes`. The spare to write to, if any, is
 * the caller's. A size without a file was freed, and is to be allocated at
 * once. */
void space_lend(struct store *s, uint64_t bytes, struct spare *out);

#endif
