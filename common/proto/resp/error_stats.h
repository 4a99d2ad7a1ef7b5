/*
 * error_stats.h - error replies, counted by their first word, for INFO.
 */
#ifndef PROTO_RESP_ERROR_STATS_H
#define PROTO_RESP_ERROR_STATS_H

#include "base/slice.h"

#include <stdint.h>

/* Scripts can make up any code. Further ones are not counted. */
#define ERROR_CODES_MAX 128u
#define ERROR_CODE_BYTES 32u

/* Empty if zeroed. */
struct error_stats {
	size_t n, marked;
	struct error_count {
		char code[ERROR_CODE_BYTES];
		uint64_t count, marked;
	} list[ERROR_CODES_MAX];
};

/* `reply` begins with its '-'. */
void error_stats_note(struct error_stats *stats, struct slice reply);

/* Rewinding returns to the counts at the mark: the run is to be repeated. */
void error_stats_mark(struct error_stats *stats);
void error_stats_rewind(struct error_stats *stats);

void error_stats_merge(struct error_stats *into,
		       const struct error_stats *from);

#endif
