/*
 * primary_messages.h - messages of the consensus core as frames, with the
 * entries that belong to them.
 */
#ifndef REPLICA_PRIMARY_MESSAGES_H
#define REPLICA_PRIMARY_MESSAGES_H

#include "base/buf.h"
#include "coord/primary/primary_members.h"
#include "store/log/store_log.h"

/* Entries in one message at most about this much. */
#define PRIMARY_MESSAGE_MAX ((size_t)1 << 20)

struct messages {
	/* The one that is being received, and its entries. */
	struct raft_message incoming;
	struct store_log_entry *entries;
	size_t nentries, entries_cap;
	struct members_at changes[RAFT_CHANGES_MAX]; /* in them */
	unsigned nchanges;
	/* While a truncation is held: its frame, and those that came since */
	struct buf kept, queue;
	/* The entries that were sent last: all followers get the same. */
	struct buf wire, body;
	uint64_t body_from, body_to; /* to 0: none */
};

void primary_send_message(struct primary *p, const struct raft_message *out);
/* To the node with that id; false: there is no link now. */
bool primary_send(struct primary *p, uint64_t to, const struct frame *f);

/* The same for a forwarded request: the frame's body is followed by the
 * request's raw bytes, which are not copied if they have an owner. */
bool primary_send_request(struct primary *p, uint64_t to, const struct frame *f,
			  const struct request_source *source, bool urgent);

/* Takes a frame apart into `incoming` and `entries`, which point into it.
 * An append without a body is of the staged entry. False: it makes no sense, or
 * there is no memory. */
bool messages_parse(struct messages *m, struct slice frame,
		    const struct store_log_stage *stage);
/* Turns the append that was parsed into a heartbeat. */
void messages_drop_entries(struct messages *m);
/* The same of a copy of the frame, until messages_done(). */
bool messages_keep(struct messages *m, struct slice frame,
		   const struct store_log_stage *stage);
void messages_done(struct messages *m);
/* Keeps a frame in the queue; what is too much is lost, as on a network. */
void messages_queue(struct messages *m, struct slice frame);

/* The log, or what stands in it, has changed: nothing is sent from memory. */
static inline void messages_forget(struct messages *m)
{
	m->body_to = 0;
}
void messages_release(struct messages *m);

/* ---- primary_links.c ---- */

struct link_meter *primary_meter(const struct primary *p, uint64_t id);
/* With each tick. */
void primary_mind_links(struct primary *p);

unsigned primary_election_ms(const struct primary *p);
/* How long a request waits for a leader. */
uint64_t primary_patience_ms(const struct primary *p);

/* Sends a copy on the control connection, if it is a heartbeat or a vote that
 * may be held up. */
void primary_expedite(struct primary *p, const struct member *to,
		      const struct raft_message *m);

#endif
