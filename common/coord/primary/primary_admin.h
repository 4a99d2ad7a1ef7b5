/*
 * primary_admin.h - administration: members come and go, leadership is handed
 * over, a node is repaired.
 *
 * One admin command at a time. It is a goal, and each turn does what can be
 * done for it.
 */
#ifndef REPLICA_PRIMARY_ADMIN_H
#define REPLICA_PRIMARY_ADMIN_H

#include "coord/primary/primary.h"

struct admin_command {
	enum {
		ADMIN_IDLE, /* there is none */
		ADMIN_BEGUN,
		ADMIN_HALF_DONE, /* transfer: the core has been told */
	} phase;
	enum cluster_order_kind kind;
	bool resigns; /* transfer: of a node that is to end */
	bool resumes; /* an earlier repair */
	struct member member;
	uint64_t begun_ms, deadline_ms;
	uint64_t match, moved_ms; /* of an heir; when that last grew */
	enum cause cause;	  /* of its refusal */
	coord_reply_fn *fn;
	void *arg;
};

struct admin {
	struct admin_command command;
	/* Additions and repairs that wait for their learner to catch up. */
	struct admin_command joins[MEMBERS_MAX];
	unsigned njoins;
	uint64_t naming_term; /* in which it has named so many new members */
	uint64_t named;
	uint64_t
		promote_ms; /* when to look whether a learner can be promoted */
};

/* Begins to carry out an admin command. */
void primary_admin(struct primary *p, const struct request *req,
		   coord_reply_fn *fn, void *arg);
/* Does what can be done for it now. */
void primary_admin_step(struct primary *p);
/* Nothing more will come of it here: of any; because leadership is lost; or
 * because the link to that node is. */
void primary_admin_end(struct primary *p, const char *why);
void primary_admin_lost(struct primary *p);
void primary_admin_link_lost(struct primary *p, uint64_t id);

static inline bool admin_is_busy(const struct admin *a)
{
	return a->command.phase != ADMIN_IDLE || a->njoins != 0;
}

/* Nothing is carried out while leadership is handed over. */
static inline bool admin_hands_over(const struct admin *a)
{
	return a->command.phase != ADMIN_IDLE &&
	       a->command.kind == CLUSTER_TRANSFER;
}

/* A command is about to remove or replace the member with that id. */
static inline bool admin_takes_out(const struct admin *a, uint64_t id)
{
	return a->command.phase == ADMIN_BEGUN && a->command.member.id == id &&
	       (a->command.kind == CLUSTER_REMOVE ||
		a->command.kind == CLUSTER_REPAIR);
}

/* See replica_resign(). */
void primary_resign(struct replica *r);
bool primary_resigns(const struct replica *r);

/* ---- what a leader does without being told ---- */

/* Turns learners that have caught up into voters. */
void primary_promote(struct primary *p);
/* Puts a learner of that name, with a new id, in the member's place. Only the
 * directory `dir_id` will be erased for it; 0: any.
 * KV_ECONDITION, KV_EUNAVAILABLE: not now. */
int primary_replace(struct primary *p, struct member *m, uint64_t dir_id);
/* Hands over to a node whose disk has room, unless a command is being carried
 * out. `trouble` is for the log: "full", "stalled". */
void primary_yield(struct primary *p, const char *trouble);
/* For a node that has just been elected; see primary_clock_heir(). */
void primary_yield_in_doubt(struct primary *p);
/* Once its list of one member is committed, it is a cluster like any other. */
void primary_end_alone(struct primary *p);

#endif
