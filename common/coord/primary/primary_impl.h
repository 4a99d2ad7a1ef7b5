/*
 * primary_impl.h - what the files of the primary coordinator share.
 *
 * Each part of a node keeps its own state, and has a header of its own. The
 * others read it, and change it only through its functions.
 *
 *	primary_core.h		drives the consensus core
 *	primary_messages.h	its messages as frames
 *	primary_pieces.h	large entries, in pieces
 *	primary_steps.h		long work on the store, in steps
 *	primary_members.h	who takes part, by name; who may vote
 *	primary_handshake.h	who was met, and what was promised
 *	primary_founding.c	two foundings of one cluster
 *	primary_survivor.c	the nodes that a survivor has left out
 *	primary_requests.h	requests: carried out here, elsewhere, or later
 *	primary_snapshot.h	snapshots, in and out
 *	primary_admin.h		admin commands, and what a leader does by itself
 *	primary_heal.h		damage on the disk
 *	primary_clock.h		the time of the majority
 *
 * primary.c has the life of a node and the events that come in, and leads
 * from what is on disk to a core that runs.
 *
 * Events feed the core and then take its actions (primary_pump). What can be
 * done once for all events of a turn is done by primary_settle(): new entries
 * are reported, reads confirmed, replies released. Requests are submitted
 * between events, and never from inside the core's actions; where one may come
 * from inside an event of ours (lost, progress), the state says already what is
 * to become of it.
 */
#ifndef REPLICA_PRIMARY_IMPL_H
#define REPLICA_PRIMARY_IMPL_H

#include "coord/health.h"
#include "coord/locks.h"
#include "coord/primary/primary_admin.h"
#include "coord/primary/primary_clock.h"
#include "coord/primary/primary_core.h"
#include "coord/primary/primary_cramped.h"
#include "coord/primary/primary_handshake.h"
#include "coord/primary/primary_heal.h"
#include "coord/primary/primary_members.h"
#include "coord/primary/primary_messages.h"
#include "coord/primary/primary_pieces.h"
#include "coord/primary/primary_requests.h"
#include "coord/primary/primary_snapshot.h"
#include "coord/primary/primary_steps.h"

/* How often what may have failed for lack of a link is tried again. */
#define PRIMARY_RETRY_MS 50u

enum primary_phase {
	PRIMARY_ACTIVE,
	PRIMARY_SILENT,	  /* kv.raft, which has its promises, cannot be written
			   * now: until then it makes none */
	PRIMARY_SWAPPING, /* another store is being put in place */
	PRIMARY_DEAD,	  /* it takes no part until the server is restarted */
};

/* See primary_disk.c. Each state leads to the next, or back to the first. */
enum disk_state { DISK_OK, DISK_STALLED, DISK_SUSPENDED };

/* An empty entry by which a stalled leader times the others' disks. */
struct disk_probe {
	uint64_t index; /* 0: not appended yet */
	uint64_t began_ms;
	uint64_t yield_ms; /* when to hand over; 0: not committed yet */
};

struct primary_disk {
	enum disk_state state;
	bool waits;	   /* for a sync, at the last check; */
	uint64_t durable;  /* the log has been durable up to here */
	uint64_t since_ms; /* since then */
	struct disk_probe probe;
};

struct primary {
	struct replica replica; /* first: calls come with a pointer to it */
	struct primary_options options; /* texts are ours */
	struct replica_events events;
	struct fs *fs;
	struct store *store; /* NULL while another one takes its place */
	struct primary_state state;
	uint64_t now;
	uint64_t led_ms;     /* when it last knew a leader */
	uint64_t elected_ms; /* when it last did not lead */
	unsigned rtt_ms;     /* see primary_links.c */
	uint64_t measured_ms;
	uint64_t started_ms;
	uint64_t founding_ms; /* until when: see primary_is_founding() */
	uint64_t pulse_ms, pulse_index; /* kv.pulse: when next; as of when */
	bool pulsing;			/* a job is writing it, */
	struct primary_holdings pulse_held; /* with these */

	enum primary_phase phase;
	uint64_t save_ms;  /* silent: when saving is tried again, */
	bool anew;	   /* and whether the core is then made anew from it */
	bool store_failed; /* the store is read-only: it is left alone */

	struct primary_core core;
	struct messages messages;
	struct pieces pieces;
	struct primary_steps steps;
	struct membership members;
	struct handshakes handshakes;
	struct rivalry rivalry;
	struct requests requests;
	struct snapshot_in fetch;
	struct snapshots_out snapshots;
	struct admin admin;
	struct heal heal;
	struct {
		uint64_t look_ms;   /* when to look who has room, */
		uint64_t yield_ms;  /* and when to hand over for want of it */
		uint64_t passed_ms; /* when it last did for one large write */
		uint64_t short_ms;  /* since when too few seem to have any; 0:
				     * they do */
	} room;
	struct cramped cramped;
	struct primary_disk disk;
	struct peer_clocks clocks;
	struct health_reports health;
	struct locks locks;  /* of a leader, */
	uint64_t locks_term; /* in that term; 0: none */
};

/* ---- primary.c ---- */

#define primary_say(p, ...) \
	log_printf((p)->events.log, (p)->events.arg, __VA_ARGS__)

/* Gives up for good: kv.raft cannot be written, or the core is out of memory.
 */
void primary_die(struct primary *p, const char *why);

/* Whether the core may be fed now. */
static inline bool primary_takes_part(const struct primary *p)
{
	return p->phase == PRIMARY_ACTIVE && !p->state.emptying;
}

/* All that it may have to talk to; see replica_peers(). */
static inline const struct members *primary_peers(const struct primary *p)
{
	return &p->members.peers;
}

/* Writes kv.raft. 0, or the node is dead now, or silent. */
int primary_save(struct primary *p);
/* The same for what the core is to be made anew from; and then that. */
void primary_begin_anew(struct primary *p);

/* A number that looks random; the same for the same x. */
uint64_t primary_mix(uint64_t x);

/* ---- primary_requests.c ---- */

/* Carries a request about locks out, as locks.h wants it. */
void primary_run_lock(void *arg, const struct request *req,
		      struct reply *reply);
/* For store_watch(), with the struct primary as its argument. */
void primary_key_changed(void *arg, struct slice key);
/* Whoever leads hands out the locks; a node that does not knows of none. */
void primary_mind_locks(struct primary *p);
/* The store has changed: whoever waits for a job may get one. */
void primary_mind_queues(struct primary *p);
void primary_end_locks(struct primary *p);

/* ---- primary_masterless.c ---- */

/* For a leader that is about to run the request: 0, or why the Raft group of a
 * masterless cluster refuses it, with err_text(). */
int primary_admit_lock(struct primary *p, const struct request *req);

/* ---- primary_room.c ---- */

/* Something failed that may work later: the disk is full, there is no memory.
 */
static inline bool primary_passes(int r)
{
	return r == KV_EFULL || r == KV_ENOMEM;
}
/* Tries again what could not be done, tells the others whether there is room,
 * and looks for a leader who has some. */
void primary_mind_room(struct primary *p);
/* The second of these. It is for every iteration: later writes would use up the
 * reserve of the followers. */
void primary_share_room(struct primary *p);
/* The reply says that the disk is full, and a node with room may lead soon. */
bool primary_seeks_room(struct primary *p, const struct reply *reply);

/* ---- primary_disk.c ---- */

static inline bool primary_is_stalled(const struct primary *p)
{
	return p->disk.state != DISK_OK;
}
/* Detects a stall or its end, and makes a stalled leader hand over. */
void primary_mind_disk(struct primary *p);
/* To be called before an event that would make the core save a new term. Does
 * nothing unless the disk is stalled. */
void primary_suspend(struct primary *p);

/* ---- primary_survivor.c ---- */

/* Whether the peer was a member before a survivor rebuilt this cluster. */
bool primary_has_left_out(const struct primary *p,
			  const struct peer_hello *hello);
/* Expels this node if the peer is a survivor that has left it out. */
void primary_notice_survivor(struct primary *p, const struct peer_hello *hello);
/* Without the entries that begin terms. */
struct last_write primary_last_write(const struct primary *p);
/* As SURVIVOR_KEY has it; zeros if there is none. */
struct last_write primary_survivor(const struct primary *p);
/* For a survivor that begins to lead: logs SURVIVOR_KEY. */
int primary_record_survival(struct primary *p);
void primary_send_survivor(struct primary *p, const struct member *learner);
void primary_take_survivor(struct primary *p, const struct frame *f);
/* Whether the node may erase its store, as that leader's message asks. */
bool primary_may_be_erased(struct primary *p, const struct raft_message *m);

/* ---- primary_info.c ---- */

void primary_reply_info(struct primary *p, const struct request *req,
			const struct reply *reply, coord_reply_fn *fn,
			void *arg);
void primary_report_health(struct primary *p); /* if it is time to */
void primary_take_health(struct primary *p, const struct frame *f);
/* It was met with another directory than the one it is a member with. */
bool primary_has_lost(struct primary *p, uint64_t id);
/* That, or it reports loss or damage under its current ID. */
bool primary_needs_repair(struct primary *p, const struct member *m);
enum health_state primary_member_health(struct primary *p,
					const struct member *m);
enum health_state primary_loss_state(enum primary_loss loss);
uint64_t primary_lag(const struct primary *p);
uint64_t primary_lag_ms(const struct primary *p);

#endif
