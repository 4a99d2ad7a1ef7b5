/*
 * sim_impl.h - what the files of the simulated cluster share.
 *
 *	sim_net.c	time, and what happens when
 *	sim_node.c	a node: a server on a simulated disk; see sim_wrap.h
 *	sim_client.c	clients' connections, requests and replies
 *	sim_check.c	what must hold of leaders, votes, entries and stores
 *	sim_tags.c	what must hold of what masterless nodes tell each other
 *			and their clients
 */
#ifndef CHECK_SIM_IMPL_H
#define CHECK_SIM_IMPL_H

#include "check/sim/sim_net.h"
#include "coord/quorum/quorum.h"
#include "segment/compress.h"
#include "serve/loop/hub.h"
#include "serve/node/node.h"
#include "store/log/store_log.h"
#include "txn/txn.h"

#include <sys/param.h>

struct arena;

/* One end of a connection. It is freed with the net. */
struct sim_socket {
	struct sim_net *net;
	unsigned node; /* 0: a client's */
	int fd;
	union {
		uv_stream_t *stream;
		struct sim_connection *connection; /* of a client */
	};
	struct buf input; /* has arrived, and was not read yet */
	int error;	  /* follows the input: UV_EOF, UV_ECONNRESET; or 0 */
	/* Arrival of the last bytes that keep order, and of the handshake. */
	uint64_t last_us, handshake_us;
	uint64_t sent_us; /* when its last byte leaves, at a limited rate */
	bool closed, is_ready, is_bulk;
	uint64_t stalled_us; /* it has sent more than sim_link.mtu; or 0 */
	TAILQ_ENTRY(sim_socket) open, ready;
};

/* Bytes on their way; none: the end of the stream. */
struct sim_packet {
	uint64_t at_us, serial;
	struct sim_socket *to;
	struct buf bytes;
};

struct sim_loop {
	uv_handle_t **events; /* timers and async handles */
	size_t nevents, events_cap;
	uv_prepare_t *prepare;
	uv_handle_t *closing; /* a list */
	TAILQ_HEAD(, sim_job) jobs;
	void (*run_sync)(void *job); /* tells the sync threads */
	uint64_t due_us; /* of the next iteration, unless input comes */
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
	struct dictionaries dictionaries;
	struct decompressor decompressor;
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
	struct simfs *volume; /* while it is unmounted; see sim_unmount() */
	bool touched;	      /* not to be trusted, see sim_trust() */
	struct node_options options;
	struct server *server;
	struct hub *hub;
	struct quorum *quorum;	 /* masterless; else NULL */
	struct primary *primary; /* of its members, then */
	struct replica *replica; /* the one that requests go to */
	uint64_t clock_us;	 /* its monotonic clock is this far ahead */
	int64_t skew_ms;
	int64_t followed_ms; /* see clock_follow() */
	uint64_t doubt_ms;
	uint64_t wall_ms; /* the latest that its clock showed before it was set
			   */
	uint64_t slow_us; /* longer a flush takes */
	uint64_t hung_us; /* see sim_hang_disk() */
	struct sim_loop loop;
	TAILQ_HEAD(, sim_socket) sockets, ready; /* open; with input */
	uint64_t busy_us; /* no iteration before: a step takes its time */
	bool dirty;	  /* it had input: an iteration is due */
	/* Checks */
	uint64_t committed, log_id;
	/* The highest term it told others, and its vote in it (0: none seen),
	 * under which id. */
	uint64_t told_id, told_term, told_vote;
	struct sim_model told; /* masterless: the tag that it said it has of
				* each key, in place of the hash */
	uint64_t told_as;      /* its id then */
};

/* One direction between two nodes. */
struct sim_link {
	bool cut;
	uint64_t cut_us;
	size_t mtu; /* 0: any frame passes */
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
	void (*on_push)(void *arg, struct slice push); /* of RESP3; or NULL */
	void *push_arg;
	struct sim_options options;
	struct sim_weather weather;
	uint64_t now_us, random, serial;
	struct sim_node nodes[SIM_NODES_MAX + 1]; /* [0]: the clients */
	struct sim_link links[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
	struct sim_packet *packets; /* a heap: the earliest is first */
	size_t npackets, packets_cap;
	struct sim_socket **sockets; /* by descriptor */
	size_t nsockets, sockets_cap;
	TAILQ_HEAD(, peer_dial) dials;
	uint64_t connect_us;
	struct members first;
	struct sim_op *ops;
	struct arena *arena;
	uint64_t steps, hash, bytes_sent;
	uint64_t wakeups;   /* the steps in which a node was due by itself */
	uint64_t data_sent; /* of those, in writes of at least a packet */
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

/* The node whose code runs, or ran last; NULL: there is no net. */
extern struct sim_node *sim_current;

/* Before a call into a node from outside its loop. */
static inline void sim_enter(struct sim_node *n)
{
	sim_current = n;
	n->dirty = true;
}

/* sim_net.c */
uint64_t sim_between(struct sim_net *net, uint64_t from, uint64_t to);
bool sim_chance(struct sim_net *net, uint32_t of_ten_thousand);
uint64_t sim_node_us(const struct sim_node *n); /* its monotonic clock */
uint64_t sim_node_ms(const struct sim_node *n);
struct sim_node *sim_find(struct sim_net *net, const char *name);
uint64_t sim_wall_ms(void *node);
/* As clock_wall_ms() has it there. */
uint64_t sim_server_ms(void *node);
/* What happens becomes part of the trace's hash. */
void sim_mark(struct sim_net *net, uint64_t a, uint64_t b);
void sim_deliver_at(struct sim_socket *to, struct slice bytes, uint64_t at_us);

/* sim_loop.c: one iteration of the node's event loop. */
void sim_loop_iterate(struct sim_node *n);

/* sim_socket.c */
/* `to` is up. Returns the end that `from` has. */
struct sim_socket *sim_socket_connect(struct sim_node *from,
				      struct sim_node *to);
void sim_socket_send(struct sim_socket *s, struct slice bytes); /* a client's */
void sim_socket_receive(struct sim_socket *s, struct slice bytes);
/* Takes a socket that has input or an error from the node's list; or NULL. */
struct sim_socket *sim_socket_next_ready(struct sim_node *n);
void sim_socket_close(struct sim_socket *s);
/* Connects nodes that dial, and breaks links that were cut for too long. */
void sim_sockets_tick(struct sim_net *net);

/* sim_node.c */
/* The store whose entries are agreed on; NULL: it is being replaced. */
struct store *sim_log_of(const struct sim_node *n);
void sim_turn(struct sim_node *n);

/* sim_client.c */
void sim_read_replies(struct sim_net *net);
void sim_free_clients(struct sim_net *net);

/* sim_check.c */
void *sim_new(size_t size); /* zeroed; aborts without memory */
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
/* A frame is sent. */
void sim_check_tags(struct sim_node *from, const struct sim_node *to,
		    struct slice head, struct slice body);
void sim_check_told(struct sim_node *n); /* it has just started */
void sim_free_questions(struct sim_net *net);
/* A client of a masterless cluster has an answer; key: of a get. */
void sim_see(struct sim_net *net, const struct sim_op *op, struct slice key,
	     const struct reply *reply);

#endif
