/*
 * quorum_impl.h - what the files of the masterless coordinator share.
 *
 *	quorum.c	 life and turns; who takes part
 *	quorum_outbox.c	 messages for other members
 *	quorum_inbox.c	 received messages, and those that have to wait
 *	quorum_transit.h when an answer is overdue
 *	quorum_job.c	 large batches, a step per event-loop iteration
 *	quorum_group.c	 the Raft group that keeps the members and the locks
 *	quorum_locks.c	 lock requests, and replies that wait for that group
 *	quorum_local.c	 what this node has of a key; tags
 *	quorum_ask.c	 rounds of questions, and what follows from the answers
 *	quorum_run.c	 requests: their runs and replies
 *	quorum_store.c	 writes on their way to a majority
 *	quorum_txn.h	 what one run sees and changes
 *	quorum_pages.c	 ranges
 *	quorum_search.c	 searches, on a node that has all acknowledged writes
 *	quorum_sweep.h	 nodes are compared, and deletions forgotten
 *	quorum_ranges.h	 the ranges of one such pass
 *	quorum_expiry.c	 expired keys are deleted
 *	quorum_cold.c	 items that are not in the page cache are fetched first
 *	quorum_info.c	 what a node says of itself
 *	quorum_wire.h	 messages
 *
 * A tag is the version of a key: a counter (53 bits), the number of the node
 * that gave it out (10), and whether the key's deadline has passed (1). All
 * tags that a node gives out are higher than any that it has seen, and than any
 * that a majority had seen when it asked.
 *
 * Members are numbered by their place in the list; sets of them are bits.
 */
#ifndef REPLICA_QUORUM_IMPL_H
#define REPLICA_QUORUM_IMPL_H

#include "base/arena.h"
#include "base/err.h"
#include "coord/quorum/quorum.h"
#include "coord/quorum/quorum_coverage.h"
#include "coord/quorum/quorum_sweep.h"
#include "coord/quorum/quorum_wire.h"
#include "exec/driver.h"
#include "store/register.h"
#include "txn/txn.h"

#include <sys/queue.h>

/* A member's time to answer, besides the time in transit. Then a question is
 * put to more nodes, and what is to be stored is sent again. */
#define QUORUM_ASK_MS 30u
#define QUORUM_STORE_MS 200u
#define QUORUM_PING_MS 250u
/* While members are busy (QUORUM_BUSY), timeouts are so much longer. */
#define QUORUM_BUSY_MS 15000u
/* A member gets this much longer to apply and sync a large write. */
static inline uint64_t quorum_takes_ms(size_t bytes)
{
	return bytes / 4096;
}

/* So may an operation whose keys hold large values. Every node verifies those,
 * even if only their tags are compared. */
static inline uint64_t quorum_verifies_ms(uint64_t bytes)
{
	return bytes / 65536;
}

/* An atomic range delete is one batch, whose list of keys is stored as one
 * value. */
#define QUORUM_DELETE_KEYS 2000000u
#define QUORUM_DELETE_BYTES ((size_t)KV_VALUE_MAX)
#define QUORUM_PAGE_BYTES ((size_t)256 << 10)
#define QUORUM_PARCEL_BYTES ((size_t)8 << 20)
#define QUORUM_WRITING_MAX ((size_t)16 << 20) /* see coord.congested */
#define QUORUM_EXPIRY_KEYS 1024u

#define QUORUM_COUNTER_SHIFT 11u
#define QUORUM_ENDED 1u /* of a tag: its deadline has passed */

/* The key of the store's own that has what a node must remember. */
#define QUORUM_STATE_KEY KEY_SYSTEM_PREFIX "state"
/* With a tag (8, big-endian) behind it: the keys of that batch. */
#define QUORUM_BATCH_PREFIX KEY_SYSTEM_PREFIX "batch:"
#define QUORUM_BATCH_KEY_LEN (sizeof(QUORUM_BATCH_PREFIX) - 1 + 8)

/* A key that an operation needs, and what the nodes say of it. */
struct reading {
	size_t key_at, key_len; /* in op.text */
	uint64_t asked;		/* the tag here when others were asked */
	uint64_t tag;		/* the newest of all answers */
	uint64_t listed;	/* the tag for which a page omitted the key */
	unsigned answered;	/* members that could say */
	unsigned agreed;	/* members that have the newest on disk */
	unsigned damaged;	/* members that cannot read it */
	bool is_lost;		/* the others are no majority */
	bool in_doubt;		/* a majority has yet to store the newest */
	bool is_bare;		/* a majority has the rest of its batch */
	bool is_live;		/* the newest is no deletion */
	/* Of a durable value that was verified ahead of the round; or 0. */
	uint64_t verified_tag, verified_expires_ms;
	size_t value_at; /* in op.pack, once that holds all readings */
	/* What another one sent and this node has no room for: a pack in
	 * op.kept. 0: nothing. */
	uint64_t kept_tag;
	size_t kept_at, kept_len;
};

enum op_state {
	OP_IS_NEW,    /* for the next round of questions */
	OP_ASKS,      /* in a round */
	OP_IS_READY,  /* to be given a tag, when one can be given out */
	OP_IS_LARGE,  /* op.pack is for a job: see quorum_begin_large() */
	OP_BACKS_OFF, /* it asks again later: see batch_job.fresh */
	OP_STORES,    /* a majority is to have op.pack */
	OP_PAGES,     /* see quorum_pages.c */
	OP_NEXT_PAGE, /* for quorum_turn_pages() */
	OP_FETCHES,   /* waits for this node's disk; see quorum_cold.c */
	OP_CHECKS,    /* a search waits for the coverage of a majority */
	OP_IS_QUEUED, /* behind a request of its connection for that key */
	OP_STATES
};

/* A request on its way, or something that the node does by itself. */
struct quorum_op {
	struct task task; /* without a request: it only reads its keys */
	struct drive drive;
	TAILQ_ENTRY(quorum_op) next;
	enum op_state state;
	struct quorum *q;
	uint64_t id;
	uint64_t began_ms, sent_ms;
	struct transit transit; /* in OP_STORES, OP_PAGES and OP_CHECKS */
	/* What it reads */
	struct buf text;
	struct reading *readings;
	size_t nreadings;
	size_t keys_read;    /* in windows so far; 0: it reads all at once */
	uint64_t item_bytes; /* of those keys here, if they are several */
	size_t verified;     /* readings so far, if those bytes are many */
	bool is_contended; /* a key changed while its reply was made in steps */
	struct buf kept;
	struct progress progress; /* in OP_FETCHES */
	bool is_fetched; /* its keys, or its next page, were checked for that */
	/* A hash of a client that numbers its writes, and so knows other nodes.
	 * 0 if it has come back after being sent to them. */
	uint64_t client;
	bool ask_all;	  /* a majority could not tell */
	bool is_read;	  /* op.pack has all values: a majority has them, too */
	bool is_outdated; /* they were packed later than they were judged */
	TAILQ_ENTRY(quorum_op) next_read; /* in requests.reads, ... */
	uint64_t stream;		  /* ... unless this is 0 */
	bool asks_again; /* an earlier read may have seen a newer value */
	struct pages *pages;
	uint64_t listed;  /* live keys in all pages so far */
	unsigned checked; /* members whose coverage is in op.kept */
	/* What it writes, and then replies */
	bool writes;
	bool has_deadline; /* one of the changes */
	bool is_untimed;   /* it arrived before the majority's time was known */
	size_t write_bytes; /* its part of requests.write_bytes */
	uint64_t seen;	    /* a majority had no higher tag; 0: not asked yet */
	uint64_t tag;
	uint64_t previous; /* the tag given out before; 0: not known */
	struct reply reply;
	struct buf encoded;
	/* What is to be stored */
	struct buf pack;
	struct buf copy;  /* of its first part, to be sent; made by a job */
	size_t store_len; /* of it; the rest is only read. 0: not known yet */
	size_t items;	  /* in that part */
	unsigned flags;
	uint64_t own_seq; /* it is on this disk when this is durable; 0: not */
	unsigned stored, refused; /* members */
	unsigned refusal;
	bool found_full; /* this node's store did not admit it */
	bool is_resent;	 /* a member that has refused may have stored it too */
};
TAILQ_HEAD(op_list, quorum_op);

/* Questions that were put together. */
struct round {
	TAILQ_ENTRY(round) next;
	uint64_t id;
	uint64_t sent_ms;
	bool all; /* as many answers as can be had */
	struct transit transit;
	uint64_t wait_ms; /* until it is repeated */
	unsigned asked, from;
	uint64_t seen;
	uint64_t clocks[MEMBERS_MAX];
	struct op_list ops;
	struct buf question;
};
TAILQ_HEAD(round_list, round);

/* Messages that may not leave before this node's disk has got there. */
struct held {
	TAILQ_ENTRY(held) next;
	uint64_t seq;
	unsigned to;
	struct buf bytes;
};
TAILQ_HEAD(held_list, held);

/* What a majority has stored and others may not have yet. */
struct tail {
	TAILQ_ENTRY(tail) next;
	uint64_t id, since_ms, items;
	uint64_t own_seq;
	unsigned missing; /* members */
};
TAILQ_HEAD(tail_list, tail);

/* Another member. */
struct peer {
	bool up;
	uint64_t heard_ms;   /* 0: never */
	uint64_t silent_ms;  /* it left a question unanswered, then */
	uint64_t damaged_ms; /* it said that a key is damaged there, then */
	uint64_t durable;    /* the most that it said it has on disk */
	uint64_t swept;	     /* this node has its writes up to this tag */
	uint64_t missed, deleted, purged; /* see struct quorum_head */
	uint64_t busy_until;		  /* see quorum_note_busy() */
	uint64_t writing_until, writing;  /* see quorum_note_writing() */
	struct buf out;			  /* messages for it, */
	struct buf later;   /* and those that wait for the disk, */
	uint64_t later_seq; /* up to here */
};

/* Disk work on the Raft group's store, one job at a time. */
struct group_job {
	struct store_flush *flush; /* under way; or NULL */
	struct store_task *task;   /* the same */
	uint64_t task_ms;	   /* when to look for the next task */
	bool flushed_last;
	/* Replaces the store once no job is under way; or NULL. */
	int (*swap)(void *swap_arg);
	void *swap_arg;
};

/* The committed list of members, and this node's place in it. */
struct quorum_group {
	struct primary *primary; /* replicates the list and the locks */
	struct store *store;	 /* holds them */
	struct group_job job;
	struct members members; /* as of the entry `list`; 0: none yet */
	uint64_t list;
	bool caught_up;	     /* with the lists in its log, since the start */
	uint64_t id, dir_id; /* of this node */
	unsigned self;	     /* place in the list; MEMBERS_MAX: not in it */
	unsigned voters;     /* members that count */
	uint64_t started_ms; /* or the members changed */
};

/* Liveness of the other members, and output queued for them. */
struct links {
	struct peer peers[MEMBERS_MAX];
	struct buf broadcast; /* messages for all */
	struct held_list held;
	struct request_owner *parcel; /* the last large message; or NULL */
	bool heard_out;		      /* see quorum_hear_out() */
	uint64_t ping_ms;	      /* when all are sent a sign of life */
	uint64_t busy_ms;  /* with a large write, all may be until then */
	uint64_t told_ms;  /* when peers' `durable` was last written down, */
	uint64_t told_sum; /* and their sum then */
};

/* A message from another member. */
struct inbound {
	unsigned from;
	enum quorum_message kind;
	uint64_t id;
	struct quorum_head head; /* of its frame */
	struct slice payload;
	struct request_owner *owner; /* of the payload; or NULL */
};

struct deferred_list {
	TAILQ_HEAD(, deferred) all;
	size_t bytes;
};

/* Messages that wait. */
struct inbox_queues {
	struct deferred_list cold;    /* for the disk */
	struct deferred_list backlog; /* for a job, in order */
};

/* See quorum_job.c. */
struct batch_job {
	int (*work)(struct quorum *q, void *arg); /* NULL: there is none */
	void (*done)(struct quorum *q, void *arg, int result);
	void *arg;
	struct coroutine *coroutine;
	int result;
	uint64_t appended; /* by the store, after its last step */
	uint64_t batch;	   /* the large one that it takes or packs; or 0 */
	/* The batch of the last job, until no member is busy. It is in transit,
	 * so only anti-entropy packs it again. */
	uint64_t fresh;
	bool has_ended; /* so another turn is due */
	bool was_own;	/* the last one was for an operation of this node */
};

/* The logical clock. Changed only by quorum_local.c. */
struct tag_clock {
	uint64_t highest; /* seen or given out */
	uint64_t high;	  /* none above this is given out: it is on disk */
	uint64_t new_high, new_high_seq; /* on its way there */
};

/* Progress of anti-entropy and tombstone collection; see quorum_sweep.h. */
struct watermarks {
	uint64_t closed, sealed, purged, pass;
	uint64_t equal;	     /* all have the same up to here */
	uint64_t missed;     /* items that others did not get */
	uint64_t missed_tag; /* the highest of them */
};

/* Versions of the store: of the last write for a client, of one before it, and
 * the highest that is known to be on disk. Where they end. */
struct durability {
	uint64_t written, half, on_disk;
	uint64_t written_seq, half_seq;
};

/* Writes that came from their coordinators; see quorum_search.c. */
struct stored_writes {
	struct coverage coverage;
	struct buf unsynced; /* not in it yet */
};

/* Condition of the local store. */
struct quorum_health {
	bool failed;		     /* the store is read-only */
	uint64_t deleted_ms;	     /* when a large deletion last began */
	bool has_found_full;	     /* the last quorum_take() did */
	char full_why[ERR_TEXT_MAX]; /* of the last one that did */
	uint64_t whole_ms;	     /* start of the timer of mind_damage() */
	uint64_t heal_ms;	     /* when damaged keys are asked for again */
	size_t heal_at;		     /* the next of them */
	/* No item that was known to be damaged at this store_damage_found() has
	 * a higher tag. */
	uint64_t damaged_max, damage_found;
	uint64_t awaited, awaited_ms; /* the oldest unsynced record; since */
	uint64_t refused_tag, refused_ms; /* see quorum_note_refused() */
};

#define SENT_AWAY 64u

/* Operations in flight. */
struct quorum_requests {
	uint64_t last_id;
	uint64_t last_tag; /* of a write; 0: none since the members changed */
	struct op_list ops[OP_STATES];
	struct op_list reads; /* of keys, by clients, in order of arrival */
	struct round_list rounds;
	struct tail_list tails;
	struct driver driver;
	size_t write_bytes;	       /* of unanswered writes */
	size_t scan_bytes;	       /* that scans of values hold or await */
	uint64_t sent_away[SENT_AWAY]; /* see quorum_op.client */
};

/* Deletion of expired keys, on the node that leads; see quorum_expiry.c. */
struct expiry {
	struct buf cursor; /* for store_register_due() */
	uint64_t next_ms;  /* nothing is started before */
	unsigned running;  /* operations */
	uint64_t written;  /* items with a TTL, since the last one started */
	unsigned in_vain;  /* operations that finished since a key expired */
};

/* Replies that wait for the Raft group; see quorum_locks.c. */
struct lock_replies {
	TAILQ_HEAD(lock_reply_list, lock_reply) list;
	size_t bytes;
};

/* Tests and simulations lower these. */
struct quorum_limits {
	size_t page_bytes;
	size_t parcel_bytes; /* a longer message is sent without a copy */
	uint64_t delete_keys;
	size_t expiry_keys; /* of one operation, if nothing is written */
	size_t range_keys;  /* that anti-entropy compares at once */
};

struct quorum {
	struct replica replica; /* first: calls come with a pointer to it */
	struct primary_options options; /* texts are ours */
	struct replica_events events;
	struct store *store;
	uint64_t now, ticked_ms;

	struct quorum_group group;
	struct lock_replies lock_replies;
	struct links links;
	struct inbox_queues inbox;
	struct batch_job job;
	struct tag_clock tags;
	struct watermarks marks;
	struct durability disk;
	struct stored_writes stored;
	struct quorum_health health;
	struct quorum_requests requests;
	struct sweep sweep;
	struct expiry expiry;
	struct quorum_limits limits;
};

static inline unsigned quorum_count(unsigned members)
{
	return (unsigned)__builtin_popcount(members);
}

static inline unsigned quorum_majority(const struct quorum_group *g)
{
	return quorum_count(g->voters) / 2 + 1;
}

static inline unsigned quorum_everyone(const struct quorum_group *g)
{
	return (1u << g->members.n) - 1;
}

/* Enough of those that count. */
static inline bool quorum_is_majority(const struct quorum_group *g,
				      unsigned members)
{
	return quorum_count(members & g->voters) >= quorum_majority(g);
}

static inline uint64_t quorum_new_id(struct quorum_requests *requests)
{
	return ++requests->last_id;
}

/* ---- quorum.c ---- */

#define quorum_say(q, ...) \
	log_printf((q)->events.log, (q)->events.arg, __VA_ARGS__)
/* Call whenever the Raft group may have committed something. */
void quorum_adopt_members(struct quorum *q);

/* Another member has said lately that it cannot read a key. */
bool quorum_others_are_damaged(const struct quorum *q);

/* The set of members whose link is up, this one included. */
unsigned quorum_who_is_up(const struct quorum *q);
/* Members that can be reached now, this one included. */
unsigned quorum_reached(const struct quorum *q);
/* A write of that size is under way: nobody is taken for lost because of it. */
void quorum_be_patient(struct quorum *q, size_t bytes);
/* It is known that they are too few. */
bool quorum_is_hopeless(const struct quorum *q);
/* A member is busy with a large batch. */
void quorum_note_busy(struct quorum *q, unsigned member);
/* A member has reported its quorum_oldest_write(). */
void quorum_note_writing(struct quorum *q, unsigned member, uint64_t tag);
bool quorum_has_timed_out(const struct quorum *q, const struct quorum_op *op,
			  const struct transit *t);
/* What timeouts are extended by for that reason; mostly 0. */
uint64_t quorum_grace_ms(const struct quorum *q);
/* A write up to that tag may not have reached a majority yet. */
bool quorum_is_writing(const struct quorum *q, uint64_t tag);

void quorum_receive(struct quorum *q, const struct frame *f,
		    struct request_owner *owner);
/* A job has ended: what waited for it goes on, with later timeouts. */
void quorum_end_wait(struct quorum *q);

/* It is one of those that decide. */
static inline bool quorum_is_voter(const struct quorum_group *g)
{
	return g->self != MEMBERS_MAX && (g->voters >> g->self & 1) != 0 &&
	       !primary_is_lost(g->primary);
}
/* And it does so now. */
static inline bool quorum_counts(const struct quorum *q)
{
	return quorum_is_voter(&q->group) && q->links.heard_out;
}

/* It runs anti-entropy and expiry for the cluster. */
static inline bool quorum_leads(const struct quorum *q)
{
	return primary_leads(q->group.primary) && quorum_counts(q) &&
	       !q->health.failed;
}

/* ---- quorum_outbox.c ---- */

/* Where a message for that member goes: at once, or when what is written so far
 * is on disk up to `seq`. */
struct buf *quorum_to(struct quorum *q, unsigned member, uint64_t seq);
/* Adds a message to that buffer and releases it. A large one is moved, and may
 * overtake the others. */
void quorum_post(struct buf *to, struct buf *message);
/* Sends a frame with `head`, of at most QUORUM_STORE_HEAD_MAX bytes, and
 * `body`. If that is large and in `memory`, it takes the buffer over. */
void quorum_send_now(struct quorum *q, unsigned members, struct slice head,
		     struct slice body, struct buf *memory);
/* All that waits for the end of a turn. */
void quorum_send_all(struct quorum *q);
/* Call it after a sync, or after a rollback of unsynced writes. */
void quorum_release_held(struct quorum *q);
/* All that waits to be sent, and what is known of the others. */
void quorum_forget_peers(struct links *links);

/* ---- quorum_inbox.c ---- */

void quorum_inbox_init(struct inbox_queues *inbox);
void quorum_inbox_clear(struct inbox_queues *inbox);
/* Handles the message now, or keeps it for later. */
void quorum_inbox_add(struct quorum *q, const struct inbound *m);
/* Goes on with the messages whose items have been fetched. */
void quorum_inbox_resume(struct quorum *q);
/* Handles part of the backlog, up to a message that needs a job. */
void quorum_inbox_turn(struct quorum *q);
/* Starts that job. False: there is no such message. */
bool quorum_inbox_begin_job(struct quorum *q);

/* ---- quorum_job.c ---- */

/* A job has the store to itself: only its own code may use it. */
static inline bool quorum_is_busy(const struct quorum *q)
{
	return q->job.work != NULL;
}

/* Whether verifying so many bytes of values takes more than one iteration. */
static inline bool quorum_values_are_large(const struct quorum *q,
					   uint64_t bytes)
{
	return bytes > q->limits.parcel_bytes;
}

/* Whether so many bytes of keys, or this pack, are work for a job. */
bool quorum_keys_are_many(const struct quorum *q, size_t bytes);
bool quorum_pack_is_large(const struct quorum *q, struct slice pack);
/* `work` runs as a coroutine, and must not reply to clients or send frames.
 * `done` gets its result on the event loop, and may start another job. */
void quorum_job_start(struct quorum *q, int (*work)(struct quorum *, void *),
		      void (*done)(struct quorum *, void *, int), void *arg);
/* Starts a job if none runs and one is due; then does a step of it. */
void quorum_job_turn(struct quorum *q);
/* Ends it now: coroutine_spend() fails, but a record is not left half done. */
void quorum_job_cancel(struct quorum *q);

/* ---- quorum_group.c ---- */

/* Errors as of primary_new(); close it after one, too. */
int quorum_group_open(struct quorum *q);
void quorum_group_close(struct quorum_group *g);
void quorum_group_turn(struct quorum *q);
uint64_t quorum_group_deadline(const struct quorum *q);

static inline struct coord *quorum_group_coord(const struct quorum_group *g)
{
	return &primary_replica(g->primary)->coord;
}

/* ---- quorum_locks.c ---- */

void quorum_submit_lock(struct quorum *q, const struct request *req,
			coord_reply_fn *fn, void *arg);
/* For the Raft group's replica_events.progress and .lost. */
void quorum_send_lock_replies(struct quorum *q);
void quorum_fail_lock_replies(struct quorum *q);

/* ---- quorum_local.c ---- */

/* What the store remembers of tags; and that this is the disk of the one who
 * has the list of members. */
int quorum_open_tags(struct quorum *q);
/* What this node has of a client's key. Where nothing is left it is a deletion
 * with the tag that everything was purged up to. KV_EDAMAGED, with the tag. */
[[nodiscard]] int quorum_look(struct quorum *q, struct slice key,
			      struct register_item *item);
/* Appends the key's item to `out`, if there is any, and all that must not be
 * seen apart from it and is not in the same message. Nobody may be told of it
 * before *seq is durable, which is raised. KV_EDAMAGED, KV_ENOMEM; KV_ETOOBIG:
 * that takes a job; KV_EUNAVAILABLE: see batch_job.fresh. */
[[nodiscard]] int quorum_pack(struct quorum *q, struct slice key,
			      struct packed *packed, struct buf *out,
			      uint64_t *seq);
/* The same without the rest of its batch, for when a majority has that. */
[[nodiscard]] int quorum_pack_bare(struct quorum *q, struct slice key,
				   struct buf *out, uint64_t *seq);
/* Takes what is newer of a pack, all in one step. All of it, or what is newer
 * still, is on disk when *seq is, which is raised. 0, an enum quorum_refusal,
 * or KV_EDATA. */
[[nodiscard]] int quorum_take(struct quorum *q, struct slice pack,
			      unsigned flags, uint64_t *seq);
/* Keeps health.damaged_max true. The sooner after a finding, the lower it is.
 */
void quorum_note_damage(struct quorum *q);
/* The list of the keys of a batch: length (4) and key of each. */
void quorum_put_batch(struct buf *out, uint64_t tag, struct slice keys);
void quorum_note_tag(struct tag_clock *tags, uint64_t tag);
/* A tag above that; 0: none can be given out before something is on disk. */
uint64_t quorum_issue(struct quorum *q, uint64_t seen);
/* The disk has got further: maybe more tags can be given out. */
void quorum_tags_stored(struct tag_clock *tags, struct store *store);
/* Writes down what the node must know after a restart. 0 or KV_E... */
[[nodiscard]] int quorum_remember(struct quorum *q);
/* The disk has got further: how far, in writes that were ever made here. */
void quorum_count_durable(struct durability *disk, struct store *store);
/* What the members have reported of their disks; not all of it is saved yet. */
struct peer_disks {
	uint64_t disk[MEMBERS_MAX], durable[MEMBERS_MAX];
};
struct peer_disks quorum_peer_disks(const struct quorum *q);
/* For a new list of members: from that, and from what was saved. */
void quorum_recall_peers(struct quorum *q, const struct peer_disks *known);
/* Some member may not get so many items. */
void quorum_note_missed(struct quorum *q, uint64_t items);
/* Items that somebody lacks, as far as this node knows: its damaged ones, too.
 */
uint64_t quorum_count_missed(const struct quorum *q);
/* All have the same up to that tag; and have forgotten deletions up to that. */
void quorum_note_equal(struct watermarks *marks, uint64_t tag);
void quorum_note_purged(struct quorum *q, uint64_t tag);
/* Not by one that is still to be filled: what it lacks is not deleted. */
void quorum_mind_purged(struct quorum *q);
/* The key of the list of the batch with that tag. */
struct slice quorum_batch_key(uint64_t tag, char room[QUORUM_BATCH_KEY_LEN]);

/* ---- quorum_ask.c ---- */

/* Puts the questions of all new operations. */
void quorum_begin_round(struct quorum *q);
/* False: nothing was done, because the answer takes a job. */
bool quorum_asked(struct quorum *q, unsigned from, uint64_t id,
		  struct slice payload);
/* Puts the values of all readings into op.pack; first, up to op.store_len,
 * those that a majority has yet to store. Errors as of quorum_pack(). */
[[nodiscard]] int quorum_put_values(struct quorum *q, struct quorum_op *op);
void quorum_answered(struct quorum *q, unsigned from, uint64_t id,
		     const struct quorum_head *head, struct slice payload);
void quorum_tick_rounds(struct quorum *q);
/* Puts all open questions to all members. */
void quorum_widen_rounds(struct quorum *q);
void quorum_restart_rounds(struct quorum *q);

/* ---- quorum_store.c ---- */

/* Those that are ready get their tags. */
void quorum_give_tags(struct quorum *q);
/* Has a majority store op.pack; quorum_resume() or the reply follows. */
void quorum_begin_store(struct quorum_op *op, struct quorum *q);
/* Starts the job of the first OP_IS_LARGE. False: none can start now. */
bool quorum_begin_large(struct quorum *q);
/* The lowest tag of this node's unfinished large writes; or 0. */
uint64_t quorum_large_write(const struct quorum *q);
/* The same for writes of any size. */
uint64_t quorum_oldest_write(const struct quorum *q);
void quorum_store_asked(struct quorum *q, unsigned from, uint64_t id,
			struct slice payload);
void quorum_stored(struct quorum *q, unsigned from, uint64_t id,
		   unsigned refusal);
/* This node's disk has got further. */
void quorum_stored_here(struct quorum *q);
void quorum_tick_stores(struct quorum *q);
/* Keeps track of the members that have not acknowledged op's write yet. */
void quorum_leave_tail(struct quorum *q, const struct quorum_op *op);
void quorum_drop_tails(struct quorum_requests *requests);
/* All that were under way begin anew. */
void quorum_restart_stores(struct quorum *q);

/* ---- quorum_run.c ---- */

extern const struct driver_ops quorum_driver_ops;

void quorum_submit(struct coord *c, const struct request *req,
		   coord_reply_fn *fn, void *arg);
/* Starts those of OP_IS_QUEUED whose turn has come. */
void quorum_start_queued(struct quorum *q);
struct quorum_op *quorum_op_new(struct quorum *q);
void quorum_op_free(struct quorum *q, struct quorum_op *op);
void quorum_move(struct quorum *q, struct quorum_op *op, enum op_state to);
/* Replies, and frees op. */
void quorum_reply(struct quorum *q, struct quorum_op *op,
		  const struct reply *reply);
/* What it was to read is there: it is carried out. */
void quorum_resume(struct quorum *q, struct quorum_op *op);
__attribute__((format(printf, 4, 5))) void quorum_fail(struct quorum *q,
						       struct quorum_op *op,
						       int code,
						       const char *fmt, ...);
/* Too few nodes can be reached; the client is told. */
void quorum_fail_reach(struct quorum *q, struct quorum_op *op);
/* A key for the operation to read. 0 or KV_ENOMEM. */
[[nodiscard]] int quorum_op_reads(struct quorum_op *op, struct slice key);

/* A connection's reads of a key take effect in order, although their rounds may
 * end in any. quorum_end_read() is for any operation that is freed. */
void quorum_begin_read(struct quorum *q, struct quorum_op *op, uint64_t stream);
void quorum_end_read(struct quorum *q, struct quorum_op *op);

static inline struct slice reading_key(const struct quorum_op *op,
				       const struct reading *rd)
{
	return slice_of(op->text.data + rd->key_at, rd->key_len);
}

/* ---- quorum_search.c ---- */

/* A write from its coordinator was taken, and is on disk when `seq` is. */
void quorum_note_stored(struct quorum *q, struct slice pack, uint64_t previous,
			uint64_t seq);
/* After a flush, before any write is confirmed. */
void quorum_settle_stored(struct quorum *q);
/* These members have the same items up to the fence. */
void quorum_announce_pass(struct quorum *q, unsigned members, uint64_t fence);
void quorum_swept(struct quorum *q, struct slice payload);
void quorum_check_asked(struct quorum *q, unsigned from, uint64_t id);
void quorum_checked(struct quorum *q, unsigned from, uint64_t id,
		    struct slice payload);

/* The executor submits it again for each run. */
void quorum_submit_search(struct quorum *q, const struct request *req,
			  coord_reply_fn *fn, void *arg);
/* Admits or refuses the searches that have waited enough. */
void quorum_check_searches(struct quorum *q);
/* The members have changed. */
void quorum_restart_searches(struct quorum *q);

/* ---- quorum_cold.c ---- */

/* What a walk is going to read, at most. */
struct quorum_span {
	struct range range;
	struct slice after;
	size_t keys, bytes;
};

/* These are true if items have to be fetched first; that is started. */
bool quorum_fetch_range(struct quorum *q, const struct quorum_span *span,
			struct progress *p);
bool quorum_op_is_cold(struct quorum *q, struct quorum_op *op);
bool quorum_message_is_cold(struct quorum *q, const struct inbound *m,
			    struct progress *p);
/* For coord_ops.resume. */
void quorum_resume_cold(struct coord *c);

/* Of a QUORUM_PAGE and a QUORUM_COMPARE. False: it is malformed. */
bool quorum_page_span(const struct quorum *q, struct slice payload,
		      struct quorum_span *span);
bool quorum_compare_span(struct slice payload, struct quorum_span *span);

/* ---- quorum_expiry.c ---- */

void quorum_expiry_turn(struct quorum *q);
uint64_t quorum_expiry_deadline(const struct quorum *q);

/* ---- quorum_info.c ---- */

/* A write was refused or rolled back for lack of disk space. */
void quorum_note_refused(struct quorum *q);
/* For primary_options.health. */
enum health_state quorum_health(void *arg);
void quorum_reply_info(struct quorum *q, const struct request *req,
		       const struct reply *reply, coord_reply_fn *fn,
		       void *arg);

#endif
