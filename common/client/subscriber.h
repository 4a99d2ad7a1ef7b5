/*
 * subscriber.h - for a handle that is about to read changes. These do nothing
 * unless it has a snapshot.
 */
#ifndef CLIENT_SUBSCRIBER_H
#define CLIENT_SUBSCRIBER_H

#include "client/client.h"

/* Has a writer log the expiry of the keys with the prefix, and then takes a new
 * snapshot. After an error, the handle can only be closed. */
int subscriber_log_expiries(kv *db, struct slice prefix);

/* Tells an on-demand server to keep its history, if the handle cannot leave
 * the marker that does, as on a read-only mount. */
void subscriber_request_history(kv *db);

#endif
