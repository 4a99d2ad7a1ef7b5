/*
 * keys.h - kv-del's list of keys, and its dry run. Functions return 0 or
 * KV_E... with err_text().
 */
#ifndef KV_DEL_KEYS_H
#define KV_DEL_KEYS_H

#include "cli/batch.h"
#include "cli/print.h"

/* Adds a deletion for each key in the file; "-" is standard input. `flags`
 * are those of cli/lines.h.
 * `atomic_in`, unless NULL, is the store that is to get them in one request. */
int keys_read(struct batch *keys, const char *file, unsigned flags,
	      unsigned database, const struct kv_options *atomic_in);

/* Prints in key order the keys that an OP_DELETE would delete, and counts them
 * in p->printed. */
int keys_preview(struct printer *p, const struct request *req);

/* KV_EDATA if a key is missing, but exists without its outer spaces. */
int keys_check_spaces(kv *db, const struct request *req);

#endif
