/*
 * export.h - turns a stored collection into parts (part.h), and back.
 *
 * Where parts end depends only on the elements, so the same collection gives
 * the same parts from a store and from a backup.
 */
#ifndef TYPES_EXPORT_H
#define TYPES_EXPORT_H

#include "types/part.h"

/* Gets a part, which is valid during the call. `next` is the name of the entry
 * that begins the next part, or empty after the last. False ends the export. */
typedef bool export_fn(void *arg, struct slice part, struct slice next);

struct exporter {
	struct collection collection;
	struct entries entries; /* those to pass to export_entry(), in order */
	export_fn *fn;
	void *arg;
	struct part part;
	struct buf bytes;
	size_t elements; /* of this part */
	bool in_groups;	 /* the last element was of a group */
	bool stopped;
};

/* `from` is empty, or a `next` of an earlier export. False: txn.failed, and
 * there is nothing to end. Only txn.failed is used unless the caller scans the
 * subkeys with this transaction. */
bool export_begin(struct exporter *x, struct txn *t, const struct item *head,
		  struct slice from, export_fn *fn, void *arg);

/* An entry_fn. */
bool export_entry(void *exporter, struct slice name, struct slice value);

/* Passes the last part on, unless the export was stopped or txn.failed. True if
 * it has. */
bool export_end(struct exporter *x);

/* Stores a change that has `part`. 0 or KV_E...; KV_EDATA if it does not fit
 * the collection that it continues. */
int import_part(struct txn *t, const struct change *change);

#endif
