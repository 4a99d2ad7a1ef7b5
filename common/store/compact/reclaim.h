/*
 * reclaim.h - background steps that settle and free deleted ranges (history.h),
 * and give the key directory's unused memory back.
 */
#ifndef STORE_RECLAIM_H
#define STORE_RECLAIM_H

#include "store/store_internal.h"

/* Whether reclaim_step() has work. Ends the ranges that nobody needs. */
bool reclaim_is_due(struct store *s, uint64_t now_ms);

/* A bounded step, on the owner's thread. 0 or KV_ENOMEM. */
[[nodiscard]] int reclaim_step(struct store *s);

/* Settles and frees all ranges at once; they must be committed. For a store
 * without views or subscribers. */
[[nodiscard]] int reclaim_all(struct store *s);

#endif
