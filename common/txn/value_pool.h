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

/* txn_write_at() for a string that is stored whole. After an error nothing was
 * changed. */
int value_pool_write_at(struct txn *t, struct slice key, const struct item *old,
			size_t offset, struct slice bytes);

/* A buffer with one reference, for value_pool_drop(). NULL: txn.failed. */
char *value_pool_take(struct txn *t, size_t size);

/* The same, but txn_return_lent() drops the reference. Between the commands of
 * a transaction, that keeps their reads from adding up. */
char *txn_lend(struct txn *t, size_t size);
const void *value_pool_last_lent(const struct value_pool *pool);
void value_pool_return_lent(struct value_pool *pool, const void *mark);

/* A mark for txn_return_lent_since(). */
static inline const void *txn_last_lent(const struct txn *t)
{
	return t->writes.values != NULL ? value_pool_last_lent(t->writes.values)
					: NULL;
}

static inline void txn_return_lent_since(struct txn *t, const void *mark)
{
	if (t->writes.values != NULL)
		value_pool_return_lent(t->writes.values, mark);
}

static inline void txn_return_lent(struct txn *t)
{
	txn_return_lent_since(t, NULL);
}

/* As txn_get_any(), for a caller that does not use the value. */
static inline bool txn_has_key(struct txn *t, struct slice key,
			       struct item *item)
{
	const void *mark = txn_last_lent(t);
	bool found = txn_get_any(t, key, item);

	txn_return_lent_since(t, mark);
	return found;
}

/* For the write set: a change has begun or ceased to refer to the value, which
 * need not be one of the pool's. */
void value_pool_hold(struct value_pool *pool, struct slice value);
void value_pool_drop(struct value_pool *pool, struct slice value);

#endif
