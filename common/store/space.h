/*
 * space.h - admits writes by the free disk space; space.c has the rules and
 * their proof.
 */
#ifndef STORE_SPACE_H
#define STORE_SPACE_H

#include "base/err.h"
#include "fs/ballast.h"
#include "segment/group.h"

#include <stdatomic.h>

/* On a small or full disk, segments shrink to this. */
#define SEGMENT_TINY ((uint64_t)32 << 10)

struct change;
struct store;

/* What a record is for. Each may use one D more than the one before it. */
enum space_use {
	SPACE_GROWTH,	 /* sets of clients */
	SPACE_DELETIONS, /* and other system keys of a store that is alone */
	SPACE_ENTRIES,	 /* of a sweep or a replicated log: never refused */
};

/* A record that is to be admitted. */
struct space_request {
	uint64_t size;	/* with its header */
	uint64_t index; /* the sum of index_entry_max() */
	size_t n;	/* items */
	enum space_use use;
	const struct change *changes; /* n of them */
};

struct space_sum {
	uint64_t available; /* free, or in the ballast or a spare */
	uint64_t largest, least, unwritten; /* C, D and U */
	int64_t surplus;  /* what is available beyond C + 2D + U */
	uint64_t garbage; /* if the segments' accounts are known */
};

struct space {
	/* As of the last space_look(). */
	uint64_t checked_ms; /* 0: it is out of date */
	struct space_sum sum;
	uint64_t free;	       /* on the disk */
	uint64_t ballast_left; /* known while `tight` */
	bool lacks_inodes;     /* that is why `free` is 0 */
	bool owes_inodes;      /* those that are free belong to the ballast */
	bool tight;	       /* the surplus is under a GiB */
	bool is_short;	       /* it does not cover another segment */
	bool may_gain;	       /* a sweep has something to do */
	_Atomic uint64_t need; /* C + 2D + U, for other threads */

	int64_t credit;	   /* the surplus, less what was admitted since */
	uint64_t goal;	   /* the surplus that a refused write needs; or 0 */
	uint64_t sweep_ms; /* when a sweep began or advanced */
	bool is_swept;	   /* by a program, which has not written since */
	bool is_mending;   /* in store_register_mend() */
	_Atomic uint64_t copy_bytes; /* of C, that a compaction is using */

	/* Failures that the sum did not foresee. */
	bool full;    /* a file could not be made */
	bool starved; /* an overwrite found no space, or a task no inode */
	uint64_t full_ms, starved_ms;
	char full_why[ERR_TEXT_MAX]; /* also for `is_short` */
	/* Why growth is refused although there is space; or "". */
	char refuses[ERR_TEXT_MAX];
	uint64_t refuses_ms; /* since when */

	uint64_t ballast_size; /* as last filled; 0: it may be incomplete */
	uint64_t drawn_ms;     /* when any was last freed */
	bool resizes;	       /* a program has changed what it should hold */
	bool copies_on_write;
	uint64_t sized_ms, sized_bytes; /* when it was last sized */
	uint64_t group_bytes; /* decaying mean of what one sync covers */
};

void space_init(struct store *s);
/* Asks the file system, and adds up the segments. */
void space_look(struct store *s);
/* The same, if that is due. */
void space_look_again(struct store *s, uint64_t now_ms);

/* 0, or KV_EFULL: the record does not fit. That starts a sweep. */
[[nodiscard]] int space_admit(struct store *s, const struct space_request *w);
/* Whether the next writer's sweep would make room, by freeing so many bytes. */
bool space_would_suffice(const struct store *s, uint64_t garbage);
/* Whether the first group has to wait for disk space. */
bool space_is_awaited(const struct store *s);

/* The size that a new segment should have, at least `need` bytes. */
uint64_t store_segment_size(const struct store *s, uint64_t need);
/* Whether a new segment's file is only allocated, and not filled with zeros. */
bool space_allocates(const struct store *s);

/* ---- for compaction ---- */

/* Whether all garbage is to go, and the history with it. */
bool space_is_wanted(const struct store *s);
/* Whether that is under way, and may yet succeed. */
bool space_is_sweeping(const struct store *s);
/* Whether so little is left that compaction should run earlier than usual. */
bool space_is_low(const struct store *s);
/* Whether others have taken part of C. */
bool space_is_overdrawn(const struct store *s);
/* Whether the segment has an item that is neither live nor a tombstone. */
bool space_has_dead(const struct segment *seg);
/* Whether a sweep gains by ending the log there, and then compacting it. */
bool space_gains_by_ending(const struct store *s, const struct segment *seg);
/* The bytes of its index, or a bound on them. */
uint64_t space_index_bytes(const struct segment *seg);
/* The most that the disk has for an output. */
uint64_t space_for_output(const struct store *s);
/* The highest cost that merging segments may lead to. */
uint64_t space_for_merge(const struct store *s);

/* ---- failures ---- */

/* Whether what failed with -errno for lack of room, files or memory may work
 * later, if nothing was written. */
bool space_is_short(int r);
/* Whether -errno means that the disk or a quota is full. */
static inline bool space_is_out(int r)
{
	return r == -ENOSPC || r == -EDQUOT;
}

/* A file of that size could not be made: -errno, and the text. */
void space_note(struct store *s, int r, uint64_t size, const char *why);
/* Overwriting a file has failed for that reason. */
void space_starve(struct store *s, const char *why);
/* There may be more than there was: nothing stands against a try. */
void space_made(struct space *sp);
/* Whether a file could not be made just now. */
bool space_is_shut(const struct store *s);

/* ---- the ballast ---- */

/* Frees an inode and `bytes`, or what is left. False: nothing is. */
bool space_free(struct store *s, uint64_t bytes,
		enum ballast_priority priority);
/* Before a file of that size is made: frees what the disk lacks for it. */
void space_claim(struct store *s, uint64_t bytes,
		 enum ballast_priority priority);
/* The size that it should be given now, or 0. */
uint64_t space_wants_ballast(const struct store *s, bool is_closing);

#endif
