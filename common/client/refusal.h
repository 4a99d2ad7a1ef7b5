/*
 * refusal.h - the cause of a reply with an error. Servers up to 0.8.0 send
 * none, so this is the one place that looks at their messages.
 */
#ifndef CLIENT_REFUSAL_H
#define CLIENT_REFUSAL_H

#include "base/cause.h"
#include "txn/request.h"

struct refusal {
	int code;
	const char *words; /* part of the message */
	enum cause cause;
	const char *too_old_to; /* of a search; or NULL */
};

/* Any other reply has CAUSE_NONE. */
struct refusal refusal_of(const struct reply *reply);

#endif
