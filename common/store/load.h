/*
 * load.h - filling the key directory from keys in ascending order, within the
 * memory limit.
 *
 * With store_options.must_fit, a directory that outgrows the limit is measured
 * and emptied, so loading runs to its end in bounded memory and can report the
 * total.
 *
 * Functions return 0 or KV_ENOMEM. Threads: the store's owner.
 */
#ifndef STORE_LOAD_H
#define STORE_LOAD_H

#include "segment/location.h"
#include "store/store.h"

/* The key that was just loaded has this expiry time. */
[[nodiscard]] int store_load_expiry(struct store *s, struct slice key,
				    location at, uint64_t expires_ms);

/* After each key. It may replace the indexes. */
[[nodiscard]] int store_limit_load(struct store *s);

/* After the last: builds the expiry index, or says how much memory is needed.
 */
[[nodiscard]] int store_finish_load(struct store *s);

#endif
