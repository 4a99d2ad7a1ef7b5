/*
 * seats.h - the holders of a shared lock; see txn/lock_name.h.
 *
 * These functions read system keys. They return 0 or KV_E...
 */
#ifndef OPS_SEATS_H
#define OPS_SEATS_H

#include "txn/lock_name.h"
#include "txn/txn.h"

struct occupancy {
	bool is_taken;	   /* there is a seat */
	bool is_full;	   /* one more holder would not be tolerated */
	struct item first; /* the least tolerant seat */
};

/* `lock` is the system key of the exclusive lock with that name. The newcomer
 * tolerates `slots` holders. */
[[nodiscard]] int seats_count(struct txn *t, struct slice lock, unsigned slots,
			      struct occupancy *out);

/* Whether one of the seats has this fencing token. */
[[nodiscard]] int seats_have_token(struct txn *t, struct slice lock,
				   uint64_t token, bool *has);

#endif
