/*
 * kv-edit_many.h - --keys-from: changes many values in one atomic write.
 */
#ifndef CMD_KV_EDIT_MANY_H
#define CMD_KV_EDIT_MANY_H

#include "cli/batch.h"
#include "cli/out.h"
#include "cli/write_size.h"
#include "kv.h"

/* Makes the new value, which lasts until the next call. `old` need not be
 * found. It may close the store. 0, KV_E..., or a command's exit status. */
typedef int edit_fn(void *arg, const struct item *old, struct slice *value);

struct edit_many {
	const struct kv_options *where;
	kv **db; /* is opened when it is NULL */
	struct batch keys;
	edit_fn *edit;
	void *arg;

	/* For each key, the change, or only a condition; and for a dry run the
	 * old value. */
	struct batch changes, olds;
	bool keeps_olds;
	struct write_size size; /* of the changes */

	/* The values of the changes from `first_spooled` on are in a file. */
	struct out spool;
	char *spooled; /* its mapping */
	size_t spooled_len;
	size_t first_spooled;
};

/* Sorts the keys, and drops those that are repeated. */
void many_begin(struct edit_many *m);
/* Reads and edits all values. Results as edit_fn, with the key in the text. */
int many_prepare(struct edit_many *m);
/* KV_ECONDITION: a key has changed since then. */
int many_write(struct edit_many *m);
void many_release(struct edit_many *m);

/* The conditional change that replaces `old`. If that has the value already, it
 * is only the condition. */
struct change edit_change(const struct item *old, struct slice value);

#endif
