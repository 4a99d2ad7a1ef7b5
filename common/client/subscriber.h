/*
 * subscriber.h - for a handle that is about to read changes from a snapshot.
 */
#ifndef CLIENT_SUBSCRIBER_H
#define CLIENT_SUBSCRIBER_H

#include "client/client.h"

/* Tells an on-demand server to keep its history, if the handle cannot leave
 * the marker that does, as on a read-only mount. */
void subscriber_request_history(kv *db);

#endif
