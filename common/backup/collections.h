/*
 * collections.h - collections in an archive.
 *
 * From a store's log come a head (ENTRY_TYPED) and its subkeys (txn/typed.h),
 * as the store has them. A scan gives parts instead (types/part.h). The first
 * is the key's entry (ENTRY_PARTS), after a number of 8 bytes that takes the
 * place of a generation; the others are its subkeys, named by their index.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_COLLECTIONS_H
#define BACKUP_COLLECTIONS_H

#include "backup/file/sorter.h"
#include "backup/timeline.h"
#include "types/part.h"

/* Starts with zeros. */
struct part_numbers {
	uint64_t collection, part;
};

/* Adds an item of a scan that has `part`. */
[[nodiscard]] int collections_add(struct sorter *s, struct part_numbers *n,
				  const struct item *item);

/* The type and count of the entry's collection. False: it is a string. */
bool collections_describe(unsigned flags, struct slice value, struct part *p);

/* The subkeys of one state. They are merged into a temporary file when the
 * first is needed. The rest starts with zeros. */
struct subkeys {
	struct archive *archive;
	const struct point *point;
	struct slice prefix; /* of those that are needed; empty: all */
	struct run_writer merged;
	struct buf blocks; /* see run_list_blocks() */
	struct buf payload;
	bool is_merged;
};

/* Gets each part; a result other than 0 is returned. */
typedef int collections_part_fn(void *arg, const struct item *item);

/* Reads the collection of an entry. *intact becomes false if elements are
 * missing or damaged; some parts may have been passed on by then. */
[[nodiscard]] int collections_read(struct subkeys *s, const struct entry *head,
				   collections_part_fn *fn, void *arg,
				   bool *intact);

static inline bool collections_is_chunked(unsigned flags, struct slice value)
{
	return (flags & ENTRY_TYPED) && head_is_chunked(value);
}

/* Reads the value of a chunked string into `out`. *intact as above. */
[[nodiscard]] int collections_read_string(struct subkeys *s, struct slice head,
					  struct buf *out, bool *intact);

void subkeys_release(struct subkeys *s);

#endif
