/*
 * rename_preview.h - what kv-mv --dry-run prints.
 */
#ifndef CLI_RENAME_PREVIEW_H
#define CLI_RENAME_PREVIEW_H

#include "cli/out.h"
#include "kv.h"
#include "txn/request.h"

/* Prints the old and the new name of each key that the OP_RENAME would move,
 * and counts them. 0 or KV_E... with err_text(); KV_ECONDITION: a name is
 * taken. */
[[nodiscard]] int rename_preview(kv *db, const struct request *req,
				 struct out *out, uint64_t *count);

#endif
