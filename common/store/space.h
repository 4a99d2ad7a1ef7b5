/*
 * space.h - free disk space and spare files; space.c has the rules.
 *
 * Each of spares[0..nspares) is open and fully allocated. Compaction borrows at
 * most one. Functions that take the store also depend on its segments or clock.
 */
#ifndef STORE_SPACE_H
#define STORE_SPACE_H

#include "base/err.h"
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
	struct spare spares[STORE_SPARES];
	unsigned nspares;

	uint64_t free;	     /* bytes free on the disk, when last asked */
	uint64_t checked_ms; /* when that was; 0: ask now */
	bool tight;	     /* there is little: some spares are kept back */
	bool lent;	     /* one of them is with compaction */
	/* A file for the next segment could not be made, and why. */
	bool full;
	uint64_t full_ms; /* when one was tried last */
	char full_why[ERR_TEXT_MAX];
	/* An overwrite found no space, and when; full_why says where. */
	bool starved;
	uint64_t starved_ms;
	uint64_t group_bytes;  /* decaying mean of what one sync covers */
	bool needs_reserve;    /* see fs_needs_reserve() */
	struct file *reserve;  /* NULL: there is none */
	uint64_t reserve_size; /* what is left of it */
	uint64_t drawn;	       /* what was freed of it */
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
/* Frees enough of the reserve for so many bytes, or all of it. False: there is
 * none. */
bool space_draw(struct store *s, uint64_t bytes);
/* The size of the reserve that should be made now, or 0. The old one goes. */
uint64_t space_wants_reserve(struct store *s);
/* There may be more than there was: nothing stands against a try. */
void space_made(struct space *sp);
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
/* Deletes the smallest; there is one. */
void space_drop_spare(struct store *s);
/* A group waits for a file that cannot be made now. */
bool space_is_awaited(const struct store *s);
/* The size of the spare that should be made next; 0: none. */
uint64_t space_wants_spare(struct store *s, uint64_t now_ms);
/* Whether a segment that goes should become a spare. */
bool space_recycles(const struct space *sp);
/* There is none, or nothing is kept back. */
bool space_is_wanted(const struct store *s);
/* The part of a segment's file that must be of no use to make it worth
 * compacting for the room alone; 0: there is enough. */
double space_waste(const struct store *s);
/* How large what it writes may be. */
uint64_t space_for_copy(const struct store *s);
/* The spare that it is to write to, if any, is the caller's. */
void space_lend(struct space *sp, struct spare *out);

#endif
