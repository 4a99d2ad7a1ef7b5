/*
 * sim_impl.h - what the files of the simulated cluster share.
 *
 *	sim_net.c	time, and what happens when; frames between nodes
 *	sim_node.c	a node: its store, its coordinator, its flushes
 *	sim_client.c	requests, how they travel, and the gates that replies
 *			wait at
 *	sim_check.c	what must hold of leaders, votes, entries and stores
 *	sim_tags.c	what must hold of what masterless nodes tell each other
 *			and their clients
 */
#ifndef CHECK_SIM_IMPL_H
#define CHECK_SIM_IMPL_H

#include "check/sim/sim_net.h"
#include "coord/quorum/quorum.h"
#include "store/log/store_log.h"
#include "txn/txn.h"

struct arena;

/* A frame on its way. */
struct sim_frame {
	uint64_t at_us, serial;
	unsigned from, to;
	uint64_t link; /* the link's number: of a broken one it is gone */
	struct buf bytes;
};

/* A reply that may not leave yet. */
struct sim_held {
	uint64_t after, confirm;
	bool wrote;
	unsigned origin; /* node that forwarded it; 0: a client of ours */
	uint64_t id;	 /* of the forwarded request */
	uint64_t link;	 /* that it came on */
	struct sim_op *op;
	int code;
	struct buf bytes;
	struct sim_held *next;
};

/* What an entry did to a key; or what a tag stands for. */
struct sim_fact {
	uint64_t index;
	uint64_t key, value; /* hashes; value 0: deleted */
	uint64_t expires_ms;
	uint64_t list; /* masterless: of members, when it was first sent */
};

struct sim_live {
	struct buf key;
	uint64_t hash; /* of value, version and expiry; 0: it is not there */
};

/* What the entries 1..index come to. */
struct sim_model {
	uint64_t index;
	bool unknown;	       /* nobody was seen to commit one of them */
	struct sim_live *live; /* in order of the keys */
	size_t nlive, live_cap;
	struct sim_fact *facts; /* by index */
	size_t nfacts, facts_cap;
};

struct sim_node {
	struct sim_net *net;
	unsigned number; /* from 1 */
	char name[8], address[32];
	bool up, paused;
	struct simfs *disk, *backup;
	bool touched; /* not to be trusted, see sim_trust() */
	struct store *store;
	struct quorum *quorum;	 /* masterless; else NULL */
	struct primary *primary; /* of its members, then */
	struct replica *replica; /* the one that requests go to */
	int64_t skew_ms;
	uint64_t wall_ms; /* the latest that its clock showed before it was set
			   */
	uint64_t slow_us; /* longer a flush takes */
	struct store_flush *flush;
	uint64_t flush_end_us;
	bool flush_has_run;
	uint64_t task_us; /* when background work is done next */
	struct members members;
	struct sim_held *held, **held_tail;
	/* The store is to be replaced when the flush has ended. */
	int (*swap)(void *arg);
	void *swap_arg;
	uint64_t turn_us; /* no turn before: a step takes its time; or 0 */
	/* On another thread, until the next turn; NULL: nothing is. */
	void (*job_run)(void *job), (*job_done)(void *job);
	void *job;
	bool dirty; /* it had input: a turn is due */
	/* Checks */
	uint64_t committed, log_id;
	unsigned starts;
	/* The highest term it told others, and its vote in it (0: none seen),
	 * under which id. */
	uint64_t told_id, told_term, told_vote;
	struct sim_model told; /* masterless: the tag that it said it has of
				* each key, in place of the hash */
	uint64_t told_as;      /* its id then */
};

struct sim_link {
	uint64_t number; /* of the one that stands; 0: none */
	bool cut;	 /* this direction */
	uint64_t cut_us;
	uint64_t last_us; /* arrival of the last frame that keeps order */
};

/* A committed entry, as the first node had it that committed it. */
struct sim_entry {
	uint64_t hash, term;  /* hash 0: nobody was seen to commit it */
	uint64_t commit_term; /* in which that node was by then */
};

struct sim_reign {
	uint64_t term;
	unsigned node;
};

struct sim_vote {
	uint64_t term, voter, dir_id, candidate;
};

/* A message to another node that wants an answer. */
struct sim_question {
	unsigned from;
	uint64_t id;
	struct buf payload;
};

struct sim_net {
	struct sim_options options;
	struct sim_weather weather;
	uint64_t now_us, random, serial, links_made;
	struct sim_node nodes[SIM_NODES_MAX + 1]; /* [0] is not used */
	struct sim_link links[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
	struct sim_frame *frames; /* a heap: the earliest is first */
	size_t nframes, frames_cap;
	uint64_t connect_us;
	struct members first;
	struct sim_op *ops;
	struct arena *arena;
	uint64_t steps, hash;
	/* Checks */
	struct sim_entry *committed; /* [index - 1] */
	size_t ncommitted, committed_cap;
	struct sim_reign *leaders;
	size_t nleaders, leaders_cap;
	struct sim_vote *votes;
	size_t nvotes, votes_cap;
	/* One above the newest list of members that had so many voters. */
	uint64_t list_behind[MEMBERS_MAX + 1];
	struct sim_model model; /* masterless: of tags instead of entries */
	struct sim_fact *seen;	/* by clients: tag, key, and when */
	size_t nseen, seen_cap;
	struct sim_question *questions; /* between nodes */
	size_t nquestions, questions_cap;
	uint64_t unread; /* up to here somebody has committed what is damaged */
	char broken[200];
};

/* sim_net.c */
uint64_t sim_between(struct sim_net *net, uint64_t from, uint64_t to);
uint64_t sim_node_ms(const struct sim_node *n);
struct sim_node *sim_find(struct sim_net *net, const char *name);
uint64_t sim_wall_ms(void *node);
/* What happens becomes part of the trace's hash. */
void sim_mark(struct sim_net *net, uint64_t a, uint64_t b);
bool sim_send(struct sim_node *from, struct sim_node *to, struct slice head,
	      struct slice body);
void sim_lose_link(struct sim_net *net, unsigned a, unsigned b);

/* sim_node.c */
/* The store whose entries are agreed on; NULL: it is being replaced. */
struct store *sim_log_of(const struct sim_node *n);
void sim_turn(struct sim_node *n);
void sim_end_flush(struct sim_node *n);
void sim_do_task(struct sim_node *n);

/* sim_client.c */
/* Submits a request that another node has forwarded; one that was kept. */
void sim_carry_out(struct sim_node *n, unsigned origin, struct slice forward);
void sim_progress(struct sim_node *n);
void sim_lost(struct sim_node *n);
/* Its disk was full: of what waited for it nothing is left. */
void sim_take_back(struct sim_node *n);
void sim_drop_held(struct sim_node *n);
void sim_free_ops(struct sim_net *net);

/* sim_check.c */
void sim_check(struct sim_net *net);
void sim_promise(struct sim_node *from, struct slice frame);
void sim_check_promises(struct sim_node *n); /* it has just started */
uint64_t sim_hash(struct slice s);	     /* never 0 */
/* The key's place; made if it is not there. */
struct sim_live *sim_model_find(struct sim_model *m, struct slice key);
void sim_model_add(struct sim_model *m, const struct sim_fact *fact);
/* What the entry, or the tag, did to the key with that hash; or NULL. */
const struct sim_fact *sim_model_fact(const struct sim_model *m, uint64_t index,
				      uint64_t key);
void sim_model_release(struct sim_model *m);

/* sim_tags.c */
/* A frame is sent; it has arrived. */
void sim_check_tags(struct sim_node *from, const struct sim_node *to,
		    struct slice head, struct slice body);
void sim_tags_told(const struct sim_node *from, const struct sim_node *to,
		   struct slice frame);
void sim_check_told(struct sim_node *n); /* it has just started */
void sim_free_questions(struct sim_net *net);
/* A client of a masterless cluster has an answer; key: of a get. */
void sim_see(struct sim_net *net, const struct sim_op *op, struct slice key,
	     const struct reply *reply);

/* sim_collections.c: runs a command whose key has this prefix. */
#define SIM_HASH_PREFIX "hash:"
int sim_hash_command(struct txn *t, struct slice command);

#endif
