/*
 * timeline.h - which states an archive can restore, and from which files.
 *
 * A period is a base and the unbroken sequence of changes after it. Every
 * second and position of a period can be restored, and no other. If a store or
 * its clock went back, several files claim the same one. That moment is
 * ambiguous, and the user chooses. Functions need archive_list(), and return 0
 * or KV_E... with err_text().
 */
#ifndef BACKUP_TIMELINE_H
#define BACKUP_TIMELINE_H

#include "backup/archive.h"
#include "backup/moment.h"

struct period {
	size_t base, end; /* its members; `end` is the first after them */
	bool is_full;	  /* a VOLUME_FULL or VOLUME_UNDO alone */
	uint64_t first, until_ms;
	uint64_t last; /* second; after until_ms if the clock was set back */
	uint64_t from, to; /* positions */
	uint64_t bytes;
	/* It goes on where the previous one ends, so there is no gap. */
	bool adjoins;
	char broken[256]; /* why the changes before it are unusable, or "" */
};

struct timeline {
	struct period *periods;
	size_t count;
	char broken[256];     /* the same for those after the last period */
	uint64_t floor;	      /* the highest */
	struct buf summaries; /* see timeline.c */
};

/* Reads all summaries. Missing and damaged files are no error here. */
[[nodiscard]] int timeline_read(struct timeline *t, struct archive *a);
void timeline_release(struct timeline *t);

/* What timeline_read() found of a member of a period. */
struct member_info {
	uint64_t first, until_ms, to, bytes;
	uint64_t id, stamp; /* of the store, and of position `to` */
	uint64_t committed; /* the second of position `to`, if that is known */
	uint64_t since;	    /* the period's first second, as of this member */
	struct clocks written;
	uint64_t boot, uptime_ms; /* as in the summary */
	uint64_t steady_ms; /* written.host_ms without the jumps of this boot */
	struct clocks peak; /* the highest readings up to this member */
	bool has_repairs;
};

const struct member_info *timeline_member(const struct timeline *t, size_t i);

/* The end of a file that follows `before`. Its own until_ms is a lower bound:
 * it ends earlier than `before` only if the store or its clock went back. */
uint64_t timeline_until(const struct summary *s, const struct summary *before);

/* The first second of a base that follows the file `before`. It is later than
 * base->first if the store was rolled back, at some unknown time. */
uint64_t timeline_base_start(const struct summary *base,
			     const struct summary *before);

/* A state: that of a period's members up to `last`, and up to a version. */
struct point {
	const struct timeline *timeline;
	const struct period *period;
	size_t last;
	uint64_t version;
	uint64_t time_ms; /* keys that expire until then are gone */
};

/* KV_EDATA: no period has the moment. KV_EDAMAGED: a file that may have it is
 * missing or damaged. KV_EUSAGE: it is ambiguous without a->choice. */
[[nodiscard]] int timeline_find(const struct timeline *t, struct archive *a,
				struct moment at, struct point *out);

/* Whether the moment will mean the same state when the archive has grown. */
bool timeline_is_fixed(const struct timeline *t, struct moment at);

/* Sets such a moment for the state, and the choice that it needs, or 0. */
void timeline_fix(struct archive *a, const struct point *p, struct moment *at,
		  unsigned *choice);

/* Adds the runs of that state to the merger. */
[[nodiscard]] int timeline_merge(struct archive *a, const struct point *p,
				 struct merger *m);

#endif
