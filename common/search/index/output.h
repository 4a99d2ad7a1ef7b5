/*
 * output.h - the bytes of a part on their way to memory or to a file.
 *
 * A file is written under a temporary name, and appears complete or not at all.
 */
#ifndef SEARCH_OUTPUT_H
#define SEARCH_OUTPUT_H

#include "search/index/part.h"

/* Zeroed, it writes to memory. */
struct output {
	struct buf bytes; /* append here, then call output_drain() */
	uint64_t written; /* to the file, before those */
	uint64_t synced;
	struct buf checksums;
	const struct secondary_home *home;
	uint64_t id;
	struct file *file;
	char *path; /* the temporary one */
};

/* Takes a number from *ids. KV_EFULL: `size` bytes would leave the store too
 * little disk space; or the error of creating a file. */
[[nodiscard]] int output_to_file(struct output *o,
				 const struct secondary_home *home,
				 _Atomic uint64_t *ids, uint64_t size);

static inline uint64_t output_offset(const struct output *o)
{
	return o->written + o->bytes.len;
}

/* Writes to the file if enough has been appended. */
[[nodiscard]] int output_drain(struct output *o);

/* Adds the checksums, the directory and the trailer. */
[[nodiscard]] int output_finish(struct output *o, struct slice directory,
				struct memory_budget *budget,
				struct part **out);

/* Deletes a file that was not finished. */
void output_release(struct output *o);

#endif
