/*
 * libzstd.h - the functions of libzstd that a store uses. It is loaded when
 * first needed, so that programs start without it.
 */
#ifndef SEGMENT_LIBZSTD_H
#define SEGMENT_LIBZSTD_H

#include "base/err.h"
#include "fs/fs.h"

#include <zdict.h>
#include <zstd.h>

/* clang-format off */
#define ZSTD_FUNCTIONS(F) \
	F(ZSTD_createCCtx) \
	F(ZSTD_freeCCtx) \
	F(ZSTD_createCDict) \
	F(ZSTD_freeCDict) \
	F(ZSTD_compress_usingCDict) \
	F(ZSTD_compressCCtx) \
	F(ZSTD_createDCtx) \
	F(ZSTD_freeDCtx) \
	F(ZSTD_createDDict) \
	F(ZSTD_freeDDict) \
	F(ZSTD_decompress_usingDDict) \
	F(ZDICT_trainFromBuffer)
/* clang-format on */

#define ZSTD_POINTER(name) typeof(name) *(name);
struct zstd {
	ZSTD_FUNCTIONS(ZSTD_POINTER)
};

extern struct zstd zstd; /* after zstd_load() */

/* 0 or KV_EUNAVAILABLE. Any thread. */
[[nodiscard]] int zstd_load(void);

#endif
