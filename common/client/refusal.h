/*
 * refusal.h - the cause of a reply with an error. Servers up to 0.8.0 send
 * none, so this is the one place that looks at their messages.
 */
#ifndef CLIENT_REFUSAL_H
#define CLIENT_REFUSAL_H

#include "base/cause.h"
#include "txn/request.h"

enum cause refusal_cause(const struct reply *reply);

#endif
