/*
 * kv-edit_run.h - passes a text through a filter or an editor.
 *
 * Both return 0, KV_E... with err_text(), or the program's exit status if it
 * has failed.
 */
#ifndef CMD_KV_EDIT_RUN_H
#define CMD_KV_EDIT_RUN_H

#include "base/buf.h"

#include <limits.h>

int run_filter(char *const *argv, struct slice text, struct buf *result);

/* `path` becomes the name of the editor's file, for the caller to remove; it is
 * empty if that holds nothing new. Termination signals stay blocked, so that
 * the caller gets to store the text or to name the file. Unless *force is set,
 * a person is asked about broken JSON, and may set it. */
int run_editor(struct slice key, struct slice text, struct buf *result,
	       char path[PATH_MAX], bool *force);

#endif
