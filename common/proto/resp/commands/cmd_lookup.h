/*
 * cmd_lookup.h - reads of any number of keys, in steps if they are many.
 */
#ifndef PROTO_CMD_LOOKUP_H
#define PROTO_CMD_LOOKUP_H

#include "proto/resp/command.h"

/* Replies with the values of the keys from argv[1] on, or with how many of them
 * exist. */
void call_look_up(struct call *c, bool values);

#endif
