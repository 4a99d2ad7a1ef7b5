/*
 * census.h - measures a bucket, and decides whether a split would help.
 *
 * A deep scrub reports LARGE_OMAP_OBJECTS for an object with more omap entries,
 * or more bytes of omap values, than its thresholds. The layout stores no byte
 * count, so the keeper adds up the entries that it reads.
 *
 * A hash tag cannot be split. So the largest tag is set aside, and the other
 * entries may fill a fraction of what it leaves below the threshold.
 */
#ifndef RADOS_CENSUS_H
#define RADOS_CENSUS_H

#include "coord/ceph/pool/layout.h"

/* Entries or bytes. */
struct tally {
	uint64_t total;
	/* Of the tag with the majority, if there is one. It may be too low by
	 * as much as all the other tags have. */
	uint64_t largest;
	uint64_t hash, votes;
	char tag[KEY_TEXT_SHOWN + 4]; /* its first bytes */
	size_t tag_len;
};

/* Made of {0}. */
struct census {
	struct tally entries, bytes;
};

/* Ignores names that a split does not divide between the halves. */
void census_add(struct census *c, const struct layout *l, struct pair p);

bool census_wants_split(const struct census *c, struct omap_size limit);

enum census_level {
	CENSUS_SAFE,
	CENSUS_NEAR, /* over three quarters of a threshold */
	CENSUS_OVER,
};

/* Above CENSUS_SAFE, *tag is the largest tag; it points into the census. */
enum census_level census_level(const struct census *c, struct omap_size limit,
			       struct slice *tag);

/* False: a bucket with this count is small enough whatever its values are. */
bool census_is_needed(uint64_t count, struct omap_size limit);

/* A front end's writes to one bucket. Made of {0}. */
struct growth {
	uint64_t next_count; /* at which a census is due */
	int64_t bytes_left;  /* until one is due; 0: not drawn yet */
};

/* Records a write that left `count` entries and added `bytes`. True: the bucket
 * has grown enough for a new census. */
bool growth_add(struct growth *g, uint64_t count, int64_t bytes,
		struct omap_size limit);

#endif
