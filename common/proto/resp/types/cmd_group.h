/*
 * cmd_group.h - what the commands for consumer groups share.
 */
#ifndef PROTO_RESP_CMD_GROUP_H
#define PROTO_RESP_CMD_GROUP_H

#include "proto/resp/types/cmd_stream.h"
#include "types/group.h"

/* An open stream, and one of its groups. */
struct group_call {
	struct call *call;
	struct collection stream;
	struct group_record group;
};

/* These return false if the error has been written, or the call has failed. */

/* Opens the stream. *found: it has that group. */
bool group_open(struct group_call *g, struct call *c, struct slice key,
		struct slice name, bool *found);
/* The same for words 1 and 2; it must have it. */
bool group_open_existing(struct group_call *g, struct call *c);

/* The two wordings of NOGROUP. `suffix` ends the first. */
void group_refuse_key_or_name(const struct group_call *g, const char *suffix);
void group_refuse_name(const struct group_call *g);

/* Notes that the consumer was seen now, and creates it if need be. */
void group_see(struct group_call *g, struct slice consumer, bool is_active);
/* When a consumer last got a new or claimed entry; -1: never. */
int64_t group_active_ms(const struct group_call *g,
			const struct group_record *r);

/* Saves a change for which Redis has no event. */
static inline bool group_save(struct group_call *g)
{
	return call_save(g->call, &g->stream, EVENT_SILENT);
}

/* A record of the group. */
static inline struct group_record group_item(const struct group_call *g,
					     enum group_kind kind,
					     struct slice consumer,
					     struct stream_id id)
{
	return (struct group_record){.kind = kind,
				     .group = g->group.group,
				     .consumer = consumer,
				     .id = id};
}

static inline int64_t group_idle_ms(const struct group_call *g,
				    const struct group_record *r)
{
	uint64_t now = txn_now(g->call->txn);

	return now > r->time_ms ? (int64_t)(now - r->time_ms) : 0;
}

/* cmd_group_deliver.c */
command_fn cmd_xreadgroup, cmd_xack, cmd_xclaim, cmd_xautoclaim;

/* cmd_group_info.c */
command_fn cmd_xpending, cmd_xinfo_groups, cmd_xinfo_consumers;
/* The groups of XINFO STREAM FULL, with `max` pending entries in each list. */
void group_write_all(struct call *c, struct slice key, uint64_t max);

#endif
