/*
 * fill.h - keeps kv-cache from storing output that has been invalidated.
 *
 * The grant of a fill's lock (txn/lock_name.h) gives it the state of a running
 * job, which ends with the lock. A deletion that covers the key also deletes
 * that state, as a cancellation does. The fill is then stale: it keeps its
 * lock, but may make no fenced write.
 *
 * These functions return 0 or KV_E..., and do nothing for other locks.
 */
#ifndef OPS_FILL_H
#define OPS_FILL_H

#include "txn/txn.h"

[[nodiscard]] int fill_begin(struct txn *t, struct slice lock);

/* KV_ECONDITION: it is stale. */
[[nodiscard]] int fill_check(struct txn *t, struct slice lock);

/* For a deletion, whether or not there is anything to delete. */
[[nodiscard]] int fill_invalidate(struct txn *t, struct slice key);
[[nodiscard]] int fill_invalidate_range(struct txn *t,
					const struct range *range);

#endif
