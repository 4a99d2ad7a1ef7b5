/*
 * archived.h - the keys of one state of an archive, as a store's clients see
 * them.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_ARCHIVED_H
#define BACKUP_ARCHIVED_H

#include "backup/collections.h"
#include "backup/undo.h"
#include "cli/delays.h"

/* It points into itself, so it must not be copied. */
struct archived {
	struct timeline history;
	uint64_t owner; /* the ID of the store at the history's end; or 0 */
	uint64_t floor; /* the newest, since later tokens may be in use */
	struct point point;
	struct scope scope; /* at most what an undo file has saved */
	struct delays delays;

	struct archive *source; /* the caller's, or that of `undo` */
	struct undo undo;
	struct timeline saved; /* of `undo` */
	struct subkeys subkeys;
};

/* The archive must be listed, and outlive the state, as must the scope's
 * prefix. Errors as timeline_find(). Close the state whatever this returns. */
[[nodiscard]] int archived_open(struct archived *s, struct archive *a,
				struct moment at, struct scope scope);
void archived_close(struct archived *s);

/* Gets a key, or each part of a collection, in order. `due_ms` is 0 unless it
 * is a delayed job. A result other than 0 ends the reading, and is returned. */
typedef int archived_item_fn(void *arg, const struct item *item,
			     uint64_t due_ms);

/* KV_EDAMAGED after all the others, if the store had lost some values. */
[[nodiscard]] int archived_read(struct archived *s, archived_item_fn *fn,
				void *arg);

#endif
