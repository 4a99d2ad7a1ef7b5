/*
 * glob.h - the patterns of KEYS, SCAN and CONFIG GET: * any bytes, ? any one,
 * [a-c] [^a] one of a set, \ takes the next byte as it is.
 */
#ifndef PROTO_GLOB_H
#define PROTO_GLOB_H

#include "base/slice.h"

#include <stdint.h>

bool glob_match(struct slice pattern, struct slice text, bool ignore_case);

/* Where a match stands; zeroed at first. */
struct glob {
	size_t p, t, star_p, star_t;
	bool star;
};

enum glob_result { GLOB_NO, GLOB_YES, GLOB_UNFINISHED };

/* glob_match() in steps. Adds the pattern bytes that it examines to *cost, and
 * stops when that reaches `max`. */
enum glob_result glob_step(struct glob *g, struct slice pattern,
			   struct slice text, bool ignore_case, uint64_t *cost,
			   uint64_t max);

/* The bytes that everything which matches begins with. *exact: there is
 * nothing else in the pattern. Points into the pattern. */
struct slice glob_prefix(struct slice pattern, bool *exact);

#endif
