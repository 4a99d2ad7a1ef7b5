/*
 * timings_report.h - the reply to info with "timings"; see kv-protocol(7).
 */
#ifndef SERVE_TIMINGS_REPORT_H
#define SERVE_TIMINGS_REPORT_H

#include "base/arena.h"
#include "txn/request.h"

struct hub;

/* Sets reply->info, in `memory`. 0 or KV_ENOMEM. */
int timings_report(const struct hub *hub, const struct rights *rights,
		   struct arena *memory, struct reply *reply);

#endif
