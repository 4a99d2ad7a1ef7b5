/*
 * refusal.h - classifies a reply with an error. The protocol carries only a
 * code and a message, so this is the one place that looks at the message.
 */
#ifndef CLIENT_REFUSAL_H
#define CLIENT_REFUSAL_H

#include "base/cause.h"
#include "txn/request.h"

struct refusal {
	int code;
	const char *words; /* part of the message, in every release */
	enum cause cause;
	const char *too_old_to; /* of a search; or NULL */
};

/* Never NULL: any other reply has CAUSE_NONE. */
const struct refusal *refusal_of(const struct reply *reply);

#endif
