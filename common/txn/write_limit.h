/*
 * write_limit.h - how much one atomic write may take on disk.
 */
#ifndef TXN_WRITE_LIMIT_H
#define TXN_WRITE_LIMIT_H

#include "base/err.h"

#include <stdint.h>

constexpr uint64_t WRITE_BYTES_MAX = 1152 << 20;

/* KV_ETOOBIG. `remedy` ends the message. */
static inline int write_refuse_size(const char *remedy)
{
	return err_set(KV_ETOOBIG, "one atomic write is limited to %u MiB%s",
		       (unsigned)(WRITE_BYTES_MAX >> 20), remedy);
}

#endif
