/*
 * write_size.h - refuses an atomic write as soon as it is known to be too
 * large, so that a program need not gather the rest of it.
 */
#ifndef CLI_WRITE_SIZE_H
#define CLI_WRITE_SIZE_H

#include "txn/request.h"

struct write_size {
	const struct kv_options *where;
	const char *remedy; /* ends the message; it may be empty */
	bool is_divided;    /* a server gets it in several requests */
	uint64_t payload, on_disk;
	uint64_t line_max; /* of the server; 0: not asked yet */
};

/* Begins the next write to the same place. */
static inline void write_size_clear(struct write_size *w)
{
	w->payload = w->on_disk = 0;
}

/* Reads only the lengths in the change. 0 or KV_ETOOBIG. */
[[nodiscard]] int write_size_add(struct write_size *w, const struct change *c);

#endif
