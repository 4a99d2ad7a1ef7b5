/*
 * key_list.h - reads the keys of --keys-from.
 */
#ifndef CLI_KEY_LIST_H
#define CLI_KEY_LIST_H

#include "cli/batch.h"

/* Adds a deletion for each key in the file; "-" is standard input. `flags`
 * are those of cli/lines.h. `atomic_in`, unless NULL, is the store that is to
 * get them in one request. 0 or KV_E... with err_text(). */
int keys_read(struct batch *keys, const char *file, unsigned flags,
	      unsigned database, const struct kv_options *atomic_in);

#endif
