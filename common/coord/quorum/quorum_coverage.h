/*
 * quorum_coverage.h - a summary of the writes that a node has stored, small
 * enough to be compared with another node's for every search.
 *
 * A coordinator sends each write with the tag of its previous one. A node thus
 * knows whether it has missed any, and describes what it has as a few runs of
 * consecutive writes. Only writes that came from their coordinator and are on
 * disk are counted. Every write that the node has confirmed is in a run, or its
 * tag is at most `floor`.
 *
 * A zeroed struct is empty.
 */
#ifndef COORD_QUORUM_COVERAGE_H
#define COORD_QUORUM_COVERAGE_H

#include "base/buf.h"

#include <stdint.h>

/* Room for a gap or a restart of every member. */
#define COVERAGE_RUNS 32u

/* All writes of one coordinator with after < tag <= last. */
struct tag_run {
	uint64_t after, last;
};

struct coverage {
	uint64_t floor;
	unsigned n;
	struct tag_run runs[COVERAGE_RUNS];
};

/* The node may have confirmed any write up to that tag. */
void coverage_raise_floor(struct coverage *c, uint64_t tag);

/* If there are too many runs, the oldest is replaced by a higher floor. */
void coverage_add(struct coverage *c, struct tag_run run);

/* Whether one run holds all of `run`. */
bool coverage_has(const struct coverage *c, struct tag_run run);

void coverage_write(const struct coverage *c, struct buf *out);

/* Whether `c` has every write above the tag `base` that the node which wrote
 * `other` may have confirmed. False if `other` is malformed. */
bool coverage_includes(const struct coverage *c, uint64_t base,
		       struct slice other);

#endif
