/*
 * exec.h - runs requests on a store.
 */
#ifndef EXEC_EXEC_H
#define EXEC_EXEC_H

#include "store/store.h"

/* Carries out one request, in a transaction of its own. The reply's slices live
 * until the next call on this store. Writes are applied at once and durable
 * later: see reply.after. */
void store_execute(struct store *s, const struct request *req,
		   struct reply *reply);

/* The same for a caller that can run a long transaction (long_txn.h). False: it
 * has turned out to be one, and nothing was done. */
bool store_execute_short(struct store *s, const struct request *req,
			 struct reply *reply);

/* Whether the request should wait for a large record that is being applied.
 * Running it now would complete that record in one go. */
bool store_holds_up(const struct store *s, const struct request *req);
/* Whether a read has to wait for a large write to end, because it could meet a
 * key whose expiry that write is postponing. */
bool store_postpones_expiry(const struct store *s, const struct request *req);

/* Loads some of the keys that the request needs; see store_serve(). True: more
 * are left, which store_execute() would load in one go. */
bool store_loads_for(struct store *s, const struct request *req);

#endif
