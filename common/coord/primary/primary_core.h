/*
 * primary_core.h - drives the consensus core (raft.h): tells it what happened
 * and performs the actions that it wants done.
 *
 * A truncation may have to wait until a flush has ended. Until then no further
 * action is performed, the core is told nothing, and frames wait in a queue.
 */
#ifndef REPLICA_PRIMARY_CORE_H
#define REPLICA_PRIMARY_CORE_H

#include "coord/primary/primary.h"

struct primary_core {
	struct raft *raft;
	/* As the core said last. */
	enum raft_role role;
	uint64_t term, leader;
	bool leads;
	bool rising; /* it leads, but has yet to apply its log */
	uint64_t heard_ms, heard_commit; /* of the leader; 0: never */
	/* When it last found that its leader lacks what is committed. */
	uint64_t conflict_term;
	/* As leader: the newest round of messages that reads wait for, and
	 * whether some wait for the next one. */
	uint64_t round;
	bool has_reads;
	/* Bytes that it wrote and that may not be committed yet: up to the
	 * entry `old_index`, and behind it. */
	uint64_t old_bytes, new_bytes, old_index;
	/* The log */
	uint64_t reported;  /* as leader: told the core up to here */
	uint64_t trimmed;   /* told it that the log begins here */
	uint64_t commit_to; /* agreed on; the store may be behind */
	bool held;	    /* a truncation waits for a flush */
	uint64_t held_index;
	/* What the owner was told of coord.revealed and coord.confirmed. */
	uint64_t told_revealed, told_confirmed;
};

/* The store has another log than before. */
void primary_begin_log(struct primary *p);
/* Performs all actions that the core has, or until one has to wait. */
void primary_pump(struct primary *p);
void primary_receive_message(struct primary *p, struct slice frame);
/* The message that was held up is dealt with, unless it still waits. */
void primary_drop_frame(struct primary *p);
/* A read was carried out. Returns what coord->confirmed must reach before its
 * reply may leave. */
uint64_t primary_note_read(struct primary *p);
/* Once a turn: for all reads so far the core finds out whether it led. */
void primary_begin_round(struct primary *p);
/* What the store has got to since is told to the core. */
void primary_note_growth(struct primary *p);
/* Up to where the log is on disk is told to the core. */
void primary_note_durable(struct primary *p);
/* A flush ended: what waited for it goes on. */
void primary_resume(struct primary *p);
/* Applies committed entries, as far as this iteration's work allows. */
void primary_commit(struct primary *p);
/* A new leader applies more of its log; with the last, its term begins. */
void primary_rise(struct primary *p);
/* No peer is sent entries before that one any more. */
void primary_trim(struct primary *p, uint64_t first);
/* Replies that may leave now are released. */
void primary_tell_progress(struct primary *p);
/* Leaves leading to others for now. */
void primary_step_back(struct primary *p, const char *why);
/* It cannot take part for a while, so what is written from now on would not
 * become part of the log. */
void primary_fall_silent(struct primary *p);
/* Never leads or votes again; the store is left alone if it is its fault. */
void primary_retire(struct primary *p, bool store_failed, const char *why);
/* As leader, replaces the members. `next` is what raft_change() gave. */
int primary_propose_members(struct primary *p, const struct members *list,
			    struct raft_members *next);
/* Of the other voters that a leader reaches, the one with most of the log; 0:
 * there is none. */
uint64_t primary_heir(const struct primary *p, bool with_room);

#endif
