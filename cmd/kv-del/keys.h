/*
 * keys.h - kv-del's dry run, and its check of a list. Functions return 0 or
 * KV_E... with err_text().
 */
#ifndef KV_DEL_KEYS_H
#define KV_DEL_KEYS_H

#include "cli/key_list.h"
#include "cli/print.h"

/* Prints in key order the keys that an OP_DELETE would delete, and counts them
 * in p->printed. */
int keys_preview(struct printer *p, const struct request *req);

/* KV_EDATA if a key is missing, but exists without its outer spaces, and that
 * key is not listed. */
int keys_check_spaces(kv *db, const struct request *req);

#endif
