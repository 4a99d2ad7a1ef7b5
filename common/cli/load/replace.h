/*
 * replace.h - keeps --replace with a bare name (txn/name.h) from deleting its
 * neighbours. Functions return 0 or KV_E... with err_text().
 */
#ifndef LOAD_REPLACE_H
#define LOAD_REPLACE_H

#include "base/slice.h"
#include "kv.h"

/* KV_EDATA if the key is outside the prefix; KV_EUSAGE if it is a neighbour. */
int replace_check_key(const char *prefix, struct slice key);

/* KV_EUSAGE if the store has a neighbour. */
int replace_check_store(const char *prefix, kv *db);

#endif
