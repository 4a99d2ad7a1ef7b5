/*
 * cmd_list.h - what the files of the list commands share.
 */
#ifndef PROTO_RESP_CMD_LIST_H
#define PROTO_RESP_CMD_LIST_H

#include "proto/resp/types/elements.h"
#include "types/list.h"

/* cmd_list_pop.c */
command_fn cmd_lpop, cmd_rpop, cmd_blpop, cmd_brpop, cmd_lmpop, cmd_blmpop,
	cmd_lmove, cmd_blmove, cmd_rpoplpush, cmd_brpoplpush;
/* cmd_list_pos.c */
command_fn cmd_lpos;

/* Word i as an integer of at least `min`; false: `error` has been written. */
bool list_argument(struct call *c, size_t i, int64_t min, const char *error,
		   uint64_t *value);

#endif
