/*
 * primary_members.h - who takes part, by name, and whom this node may have to
 * talk to.
 *
 * The consensus core knows ids only, and goes back to an earlier membership
 * when the entry that changed it is truncated. So this keeps the list that is
 * in force at the commit index, and those behind it.
 */
#ifndef REPLICA_PRIMARY_MEMBERS_H
#define REPLICA_PRIMARY_MEMBERS_H

#include "coord/primary/primary.h"
#include "coord/primary/primary_state.h"
#include "store/store.h"

#define PRIMARY_MEMBERS_KEY KEY_SYSTEM_PREFIX "members"

/* The last write of a survivor, as text, when it became the only member. */
#define SURVIVOR_KEY KEY_SYSTEM_PREFIX "survivor"
/* Its term is so much higher than elections make it between a copy and the day
 * that it is needed: IDs are made of terms, and none may be given out twice. */
#define SURVIVOR_TERMS 1024u
#define SURVIVOR_ADVICE                                                     \
	"has data from before 'kv-serve --survivor', maybe with newer "     \
	"writes: keep its directory, and run 'kv-cluster status' with all " \
	"addresses"

/* The members as of an entry of the log. */
struct members_at {
	uint64_t index;
	struct members list;
};
/* A change at a time is not committed; a few more while leaders change. */
#define MEMBERS_AT_MAX 16u

/* The search for an address at which a peer answers. */
struct peer_search {
	char listed[MEMBER_ADDRESS_MAX + 1]; /* in the member list */
	unsigned turn;	   /* which candidate was tried last */
	unsigned tries;	   /* since it answered or called */
	uint64_t since_ms; /* or since the last try began */
};

struct membership {
	struct members_at known[MEMBERS_AT_MAX]; /* the newest last */
	unsigned nknown;
	/* Ids that messages came from that the members in force do not have:
	 * this node lags, and must answer them all the same. */
	uint64_t strangers[MEMBERS_MAX];
	unsigned nstrangers;
	struct members configured; /* --members, as of this start */
	/* All that it may have to talk to, at the addresses that it dials. */
	struct members peers;
	struct peer_search searches[MEMBERS_MAX]; /* in the order of `peers` */
	uint64_t probe_ms; /* when primary_probe_peers() is due */
	bool removed;	   /* see primary_note_removal() */
	bool expelled;	   /* and it ignores the Raft messages for its ID */
	struct last_write survivor; /* as a leader has told it, */
	uint64_t survivor_ms;	    /* and when */
	bool has_newer_writes;	    /* than that, so it is not erased */
	bool moved;		    /* the owner is to be told them */
};

/* The value of that system key: the entry's index (8), the list. KV_EDATA. */
void members_at_encode(const struct members *list, uint64_t index,
		       struct buf *out);
int members_at_decode(struct slice value, struct members_at *at);

void primary_to_raft(const struct members *list, uint64_t index,
		     struct raft_members *out);
/* After the lists have been loaded: restores what primary_save_commit() and
 * primary_note_removal() have saved. */
void primary_read_markers(struct primary *p);
/* Knows none. */
void membership_begin(struct membership *m);
/* The list is in force from that entry on; 0: from the beginning. */
void membership_know(struct membership *m, uint64_t index,
		     const struct members *list);
/* The same of one that comes with an entry that is just being received, if it
 * has one. */
bool primary_know_received(struct primary *p, uint64_t index);
/* The one that came with the entry `index` is in force; later ones are gone. */
void primary_adopt(struct primary *p, uint64_t index);
/* Those that are not needed any more, now that all up to index is committed. */
void membership_commit(struct membership *m, uint64_t index);
/* Whether it answers a candidate: one who has entries, and so a membership that
 * all agree on, or any once it has met all of the first members. */
bool primary_may_vote_for(const struct primary *p,
			  const struct raft_message *m);
/* Whether it may be one, should the core want it. */
bool primary_may_stand(const struct primary *p);
/* Whether the members in force have it, itself, as a voter. */
bool primary_is_voter(const struct primary *p);
/* No vote from now on, until it is repaired; the reason is a sentence. */
void primary_lose(struct primary *p, enum primary_loss loss, const char *fmt,
		  ...) __attribute__((format(printf, 3, 4)));
void primary_say_loss(struct primary *p, const char *why);
/* primary_lose() for a node that has nothing left. */
void primary_lose_all(struct primary *p);
/* Whether the store beside a masterless node's log has a key or tombstone. */
bool primary_has_keys(const struct primary *p);
/* Finds out whether the log says that this node lost its data; or a leader. */
void primary_check_dir_id(struct primary *p);
void primary_forgot(struct primary *p, const struct frame *f);
void primary_tell_members(struct primary *p);
/* Members, handshakes or strangers have changed. */
void primary_update_peers(struct primary *p);
/* Checks the links, and tries other addresses for those that are down. */
void primary_probe_peers(struct primary *p);
/* A handshake has shown that the node of that name runs. */
void primary_hurry_search(struct primary *p, const char *name);
void primary_forget_strangers(struct primary *p);
void primary_note_sender(struct primary *p, uint64_t id);
/* Whether the members in force come from the log, and not from --members. */
bool primary_list_is_logged(const struct primary *p);

#endif
