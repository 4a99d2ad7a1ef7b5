/*
 * salvage.h - makes a new store from a damaged one.
 */
#ifndef SALVAGE_SALVAGE_H
#define SALVAGE_SALVAGE_H

#include "store/store.h"

/*
 * Copies everything that is sound in a damaged store into a new one, of each
 * key the newest item, and calls `lost` with a line of text for each file, each
 * range of bytes and each key that could not be read. 0 even if much is lost:
 * the report tells. After a failure or a crash, nothing opens the new store,
 * and another salvage may replace it.
 */
typedef void store_lost_fn(void *arg, const char *line);
struct store_salvage_report {
	uint64_t segments, records;
	uint64_t kept;	     /* keys in the new store */
	uint64_t older_keys; /* of them, those whose newest value is lost */
	uint64_t lost_bytes, lost_keys;
	bool unnamed;	 /* more keys may be lost, or older */
	uint64_t losses; /* calls of `lost` */
};
[[nodiscard]] int store_salvage(const char *dir, const char *to_dir,
				struct fs *fs, store_lost_fn *lost, void *arg,
				struct store_salvage_report *report);

#endif
