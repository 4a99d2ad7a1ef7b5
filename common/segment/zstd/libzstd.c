/*
 * libzstd.c - see libzstd.h.
 */
#include "segment/zstd/libzstd.h"

#include "base/library.h"

#define SYMBOL(name) {#name, offsetof(struct zstd, name)},
static const struct library_symbol symbols[] = {ZSTD_FUNCTIONS(SYMBOL){0}};
static struct library library = {
	.file = "libzstd.so.1", .symbols = symbols, .table = &zstd};

struct zstd zstd;

int zstd_load(void)
{
	const char *failure = library_load(&library);

	return failure == NULL ? 0
			       : err_set(KV_EUNAVAILABLE,
					 "cannot load zstd, which compression "
					 "requires: %s; install libzstd1",
					 failure);
}
