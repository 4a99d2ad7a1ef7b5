/*
 * value_pool.h - values that a transaction builds piece by piece, as APPEND and
 * SETRANGE do.
 *
 * Such a value lies in a buffer that later edits change in place, so memory and
 * copying are proportional to the final values, not to the number of edits.
 * Keys share a buffer after COPY, until one of them overwrites bytes in it. A
 * buffer that no change refers to is reused.
 *
 * An item read from the transaction's own changes is therefore valid only until
 * its key is changed again.
 */
#ifndef TXN_VALUE_POOL_H
#define TXN_VALUE_POOL_H

#include "txn/txn.h"

/*
 * Sets the key to its value with `bytes` written at `offset`; a gap is filled
 * with zeros. `old` is what txn_get() has just returned for the key, or has an
 * empty value; its expiry time is used. The result must not be longer than
 * KV_VALUE_MAX. Errors as txn_set(); then nothing was changed.
 */
int txn_write_at(struct txn *t, struct slice key, const struct item *old,
		 size_t offset, struct slice bytes);

/* For the write set: a change has begun or ceased to refer to the value, which
 * need not be one of the pool's. */
void value_pool_hold(struct value_pool *pool, struct slice value);
void value_pool_drop(struct value_pool *pool, struct slice value);

#endif
