/*
 * cmd_set_operands.h - arguments and results that the commands of sets and of
 * sorted sets share. False: the error has been written, or the call has failed.
 */
#ifndef PROTO_RESP_CMD_SET_OPERANDS_H
#define PROTO_RESP_CMD_SET_OPERANDS_H

#include "proto/resp/types/elements.h"
#include "types/set_algebra.h"

/* Word i as an integer of at least `min`; anything else gets this error. */
bool call_at_least(struct call *c, size_t i, int64_t min, const char *error,
		   uint64_t *value);

/* The count of SPOP and ZPOPMIN; a numkeys; the LIMIT of SINTERCARD. */
bool call_pop_count(struct call *c, size_t i, uint64_t *count);
bool call_numkeys(struct call *c, size_t i, uint64_t *numkeys);
bool call_card_limit(struct call *c, size_t i, uint64_t *limit);

/* Fills how.operands from how.n keys that begin at word `first`. A command of
 * TYPE_ZSET also accepts sets. */
bool call_operands(struct call *c, size_t first, enum value_type type,
		   struct combination *how);

/* Stores the members under word 1 and replies with their number. */
void call_store_members(struct call *c, enum value_type type, struct scores m);

/* Before a command reads a source. The rights of a call follow from its first
 * key, which for the STORE forms is only written. */
static inline void call_reads_sources(struct call *c)
{
	c->txn->tells_nothing = false;
}

#endif
