/*
 * relative.h - times such as today, now, 30 days ago and 2 hours ago.
 *
 * They mean what they do for the client, which sends a calendar with its query.
 * That is a list with commas of TEXT=FROM/TO for a day, and of TEXT=TIME for an
 * instant. Each time is in ISO 8601, with the client's zone.
 */
#ifndef SEARCH_RELATIVE_H
#define SEARCH_RELATIVE_H

#include "base/buf.h"
#include "search/text/notation.h"

/* Adds an entry by this process's clock and zone, if the text is such a time.
 */
void relative_add(struct buf *calendar, struct slice text);

struct relative_time {
	struct time_span span; /* as if the instant or the date was written */
	int64_t from, to;      /* of a day: the seconds between its midnights */
};

/* Without a calendar, this process's own applies. Returns 1, 0 if the text is
 * no such time, or KV_EDATA if the calendar lacks it. */
[[nodiscard]] int relative_read(struct slice calendar, struct slice text,
				struct relative_time *out);

#endif
