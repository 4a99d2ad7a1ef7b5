/*
 * info_lines.h - what a coordinator adds to the lines of info.
 */
#ifndef REPLICA_INFO_LINES_H
#define REPLICA_INFO_LINES_H

#include "base/buf.h"
#include "coord/coord.h"
#include "peer/health_state.h"

#define INFO_LINES_MAX 76u /* ours and what the store has */

/* Made of {0}; info_reply() releases it. */
struct info_lines {
	struct info_line list[INFO_LINES_MAX];
	size_t n;
	struct buf text; /* of all of them */
};

__attribute__((format(printf, 3, 4))) void info_add_text(struct info_lines *l,
							 const char *name,
							 const char *fmt, ...);
void info_add_number(struct info_lines *l, const char *name, uint64_t value);
void info_add_counter(struct info_lines *l, const char *name, uint64_t value);
void info_add_signed(struct info_lines *l, const char *name, int64_t value);
/* "state" and "state_code". */
void info_add_state(struct info_lines *l, enum health_state state);
/* What was appended to l.text since it had that length. */
void info_add_since(struct info_lines *l, const char *name, size_t before);

/* Replies with these lines and, behind them, those of `reply`. */
void info_reply(struct info_lines *l, const struct request *req,
		const struct reply *reply, coord_reply_fn *fn, void *arg);

#endif
