/*
 * families.h - the rows of the command table. Each family keeps its rows beside
 * its functions; commands/command_table.c merges them.
 */
#ifndef PROTO_RESP_FAMILIES_H
#define PROTO_RESP_FAMILIES_H

#include "proto/resp/command.h"

#define LOOKUP (CMD_READ | CMD_FAST | CMD_LOOKS_UP)

#define RO_ACCESS (KEY_RO | KEY_ACCESS)
#define RW_UPDATE (KEY_RW | KEY_UPDATE)
#define RW_INSERT (KEY_RW | KEY_INSERT)
#define RW_DELETE (KEY_RW | KEY_DELETE)
#define RW_ACCESS_UPDATE (RW_UPDATE | KEY_ACCESS)
#define RW_ACCESS_DELETE (RW_DELETE | KEY_ACCESS)
#define OW_UPDATE (KEY_OW | KEY_UPDATE)
#define OW_INSERT (KEY_OW | KEY_INSERT)
#define RM_DELETE (KEY_RM | KEY_DELETE)

/* The first members of struct command, in order. Any other may follow as a
 * designated initializer. */
#define COMMAND(name_, run_, arity_, flags_, first, last, step, key_flags_, \
		group_, since_, tips_, summary_, partial_, ...)             \
	{.name = (name_),                                                   \
	 .run = (run_),                                                     \
	 .arity = (arity_),                                                 \
	 .flags = (flags_),                                                 \
	 .first_key = (first),                                              \
	 .last_key = (last),                                                \
	 .key_step = (step),                                                \
	 .key_flags = (key_flags_),                                         \
	 .group = (group_),                                                 \
	 .since = (since_),                                                 \
	 .tips = (tips_),                                                   \
	 .summary = (summary_),                                             \
	 .partial = (partial_),                                             \
	 __VA_ARGS__}

#define KEYLESS(name, run, arity, flags, ...) \
	COMMAND(name, run, arity, flags, 0, 0, 0, 0, __VA_ARGS__)

/* A command that only has subcommands; and which of Redis's it lacks. */
#define CONTAINER(name, arity, group, since, summary, list, lacks)           \
	COMMAND(name, NULL, arity, 0, 0, 0, 0, 0, group, since, "", summary, \
		NULL, .subcommands = (list), .absent = (lacks))

#define COMMANDS_END {.name = NULL}

extern const struct command hash_commands[];

extern const struct command list_commands[], stream_commands[],
	group_commands[], sort_commands[];

extern const struct command set_commands[], zset_commands[];

extern const struct command bit_commands[], hll_commands[];

extern const struct command script_commands[];

extern const struct command pubsub_commands[], sentinel_commands[],
	cluster_commands[], slowlog_commands[];

#endif
