/*
 * cmd_zset.h - what the files of the sorted-set commands share. cmd_zset.c has
 * their rows.
 */
#ifndef PROTO_RESP_CMD_ZSET_H
#define PROTO_RESP_CMD_ZSET_H

#include "proto/resp/types/elements.h"
#include "types/set_algebra.h"

/* How the members of a sorted set appear in an array. */
enum scored_form {
	SCORED_MEMBERS, /* without scores */
	SCORED_FLAT,	/* member, score, member, score */
	SCORED_PAIRS,	/* an array of two for each */
};

/* ---- cmd_zset_range.c ---- */

/* The form that WITHSCORES selects in the client's protocol. */
enum scored_form scored_form_of(const struct call *c, bool with_scores);

/* Appends the array. False: it is too large, and the call has failed. */
bool scored_reply(struct call *c, struct scores m, enum scored_form form);

command_fn cmd_zrange, cmd_zrevrange, cmd_zrangebyscore, cmd_zrevrangebyscore,
	cmd_zrangebylex, cmd_zrevrangebylex, cmd_zrangestore;
command_fn cmd_zcount, cmd_zlexcount;
command_fn cmd_zremrangebyrank, cmd_zremrangebyscore, cmd_zremrangebylex;

/* ---- cmd_zset_pop.c ---- */

command_fn cmd_zpopmin, cmd_zpopmax, cmd_zmpop, cmd_bzpopmin, cmd_bzpopmax,
	cmd_bzmpop;

/* ---- cmd_zset_algebra.c ---- */

command_fn cmd_zunion, cmd_zinter, cmd_zdiff, cmd_zunionstore, cmd_zinterstore,
	cmd_zdiffstore, cmd_zintercard;

#endif
