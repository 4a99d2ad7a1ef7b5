/*
 * sim_net.h - a whole cluster in one process, determined by one seed: nodes
 * (real servers, solo or of either kind of cluster, on a simulated file system
 * and event loop; see sim_wrap.h), the connections between them, clocks that
 * disagree, and clients that speak JSON and RESP.
 *
 * Time is virtual and passes only in sim_run_*(). Frames take their time. What
 * belongs to the core, to snapshots or to masterless nodes may also be lost,
 * doubled or overtaken (sim_weather); forwarded requests keep the order of
 * their link, as on TCP, and are lost only together with it. Cut links hold
 * frames back, and break after a while.
 *
 * A sync ends some time after it began. A crash takes with it what no sync
 * covered, in any combination (simfs.h).
 *
 * After each step the cluster is checked:
 *
 *	at most one leader a term, and it has all that was committed before
 *	what a node has committed is what any other has at that index, for ever
 *	nobody votes twice in a term, and no term or vote that was told to
 *	others is forgotten by a crash
 *	no acknowledgement is for what is not on disk
 *	no value is written twice that was to be written once
 *	nobody believes to have lost what is on its disk
 *
 * and now and then (sim_audit()) what a node has applied is what comes of the
 * committed entries, one after the other. Of masterless nodes, whose log has
 * only the members and the locks:
 *
 *	a tag stands for one write, also after its node was restarted
 *	what a node says it has on disk is there, also after a crash
 *	no client sees less than was known when it asked, nor half of a batch
 *	no key ends before its time has come by a majority's clocks
 *
 * sim_broken() tells.
 *
 * Threads: one in the process.
 */
#ifndef CHECK_SIM_NET_H
#define CHECK_SIM_NET_H

#include "base/buf.h"
#include "check/simfs/simfs.h"
#include "coord/primary/primary.h"
#include "txn/request.h"

struct quorum;
struct search_options;

#define SIM_NODES_MAX 9u
#define SIM_DIR "/d" /* of a node's store */

struct sim_net;

struct sim_options {
	uint64_t seed;
	bool masterless;      /* nodes of quorum.h */
	bool solo;	      /* n1 is a server without a cluster */
	unsigned members;     /* the first ones: n1, n2, ... */
	unsigned nodes;	      /* all that may ever be; the others join */
	unsigned patience_ms; /* as in primary.h */
	size_t uncommitted_max;
	uint64_t segment_size; /* of the stores; 0: 64 KiB */
	uint64_t segment_max;  /* to which they may grow; 0: they do not */
	uint64_t log_keep;     /* bytes; 0: one segment */
	bool compresses; /* but the second node turns it off when it leads */
	size_t file_max; /* of simfs; 0: 4 MiB */
	unsigned miss_every; /* see struct fetcher; of Raft nodes */
	bool unique_values;  /* no two writes of the clients write the same */
	bool collections;    /* a client changes a large hash */
	bool ballast;	     /* see simfs_share() */
	const struct search_options *search; /* NULL: no search index */
	/* Of the stores, see store.h; 0: the default. Otherwise steps and jobs
	 * take time. */
	unsigned step;
	bool overlaps; /* syncs do, and end in any order */
	bool jobs;     /* jobs take time even without `step` */
	/* As in primary.h: */
	size_t piece_bytes, locks_max;
	uint64_t group_log_bytes;
	/* A line of a node's log, and what happens to links and nodes; NULL:
	 * nobody listens. */
	void (*log)(void *arg, const char *line);
	void *log_arg;
};

/* Times in microseconds, chances in ten thousand. */
struct sim_weather {
	uint32_t delay_min, delay_max;
	uint32_t flush_min, flush_max;
	uint32_t drop, duplicate;
	/* Of each connection between nodes; 0: unlimited. With a rate, a packet
	 * may hold up its connection for a round trip. */
	uint32_t bytes_per_ms, retransmit;
	bool reorder; /* frames of the core overtake each other */
	bool split;   /* servers read requests in parts, or several at once */
};

enum sim_crash {
	SIM_KILL,  /* kill -9: the machine stays up */
	SIM_POWER, /* what was not synced is there, or not */
	SIM_STOP,  /* in good order */
};

/* A request of a client, and at last its reply. The client's connection to the
 * node breaks when the node crashes: then code is KV_EUNREACHABLE. */
struct sim_op {
	bool done;
	int code;
	char message[160];
	enum op op;
	unsigned node;
	bool found;
	struct buf value;   /* get: of the first item */
	struct buf value_2; /* mget: of the second, if there is one */
	bool found_2;
	float vector_first; /* get: the first number of its vector; or 0 */
	uint64_t version, count;
	unsigned interims; /* replies that came before the final one */
	struct buf key;	   /* push, take: of the job */
	uint64_t token;	   /* take: it is held under this one */
	/* The reply as it came, with a NUL. Of follow, which is done when its
	 * connection ends: the stream so far, without one. */
	struct buf text;
	uint64_t began_us, ended_us;
	struct sim_op *next;
};

/* All members are started. NULL: out of memory or failed to start (see
 * err_text()). */
struct sim_net *sim_net_new(const struct sim_options *options);
void sim_net_free(struct sim_net *net); /* NULL is allowed */

void sim_weather(struct sim_net *net, const struct sim_weather *weather);
/* A generator for whoever drives the net: below n. */
uint64_t sim_draw(struct sim_net *net, uint64_t n);

/* ---- time ---- */

uint64_t sim_now_us(const struct sim_net *net);
/* Steps taken: frames that arrived, flushes that ended, deadlines that came. */
uint64_t sim_steps(const struct sim_net *net);
uint64_t sim_bytes_sent(const struct sim_net *net); /* between nodes */
/* Of all that happened so far: two runs that did the same have the same. */
uint64_t sim_trace_hash(const struct sim_net *net);
/* A line for options.log, with the time in front. */
__attribute__((format(printf, 2, 3))) void sim_log(const struct sim_net *net,
						   const char *fmt, ...);
void sim_run_ms(struct sim_net *net, uint64_t ms);
/* Until it is true, at most so long; whether it became true. */
typedef bool sim_condition(struct sim_net *net, void *arg);
bool sim_run_until(struct sim_net *net, sim_condition *condition, void *arg,
		   uint64_t ms);

/* ---- nodes, from 1 ---- */

/* 0, or why it could not be started (primary_new(), store_open()). */
int sim_start(struct sim_net *net, unsigned node);
void sim_crash(struct sim_net *net, unsigned node, enum sim_crash kind);
/* Told to stop, it hands over leadership; it goes on until it is crashed. */
void sim_resign(struct sim_net *net, unsigned node);
/* Its directory is empty afterwards; it must be down. */
void sim_wipe(struct sim_net *net, unsigned node);
/* Puts an empty disk in the place of its own, and later the reverse; it must be
 * down. In between it is of another cluster, and is not checked. */
void sim_unmount(struct sim_net *net, unsigned node);
void sim_mount(struct sim_net *net, unsigned node);
/* Keeps what is on its disk now, in place of what was kept before; and puts
 * that back into a node that is down: the files one by one, as a backup does,
 * in the place of the old ones or over them; or the disk below them, as a
 * snapshot of a virtual machine does. */
void sim_back_up(struct sim_net *net, unsigned node);
bool sim_has_backup(const struct sim_net *net, unsigned node);
enum sim_restore { SIM_FILES, SIM_FILES_OVER, SIM_DISK };
void sim_restore(struct sim_net *net, unsigned node, enum sim_restore kind);
/* Whether that other node remembers that this one, which runs, once promised
 * more than it has now. */
bool sim_knows_better(const struct sim_net *net, unsigned other, unsigned node);
/* The same of a masterless node's writes. */
bool sim_counted_more(const struct sim_net *net, unsigned other, unsigned node);
/* Stands for its term, its vote and the end of its log. */
uint64_t sim_promised(const struct sim_net *net, unsigned node);
/* Whether the node's disk has all that it promised: then it must not believe to
 * have lost anything. Not so after a wipe or a restore, until it is repaired.
 */
void sim_trust(struct sim_net *net, unsigned node, bool trust);
void sim_pause(struct sim_net *net, unsigned node);
void sim_resume(struct sim_net *net, unsigned node);
/* Each flush takes that much longer. */
void sim_slow_down(struct sim_net *net, unsigned node, uint64_t us);
/* No sync or other job of the node ends before that time. */
void sim_hang_disk(struct sim_net *net, unsigned node, uint64_t until_us);
/* The wall clock runs so far ahead (or behind). */
void sim_skew(struct sim_net *net, unsigned node, int64_t ms);

bool sim_is_up(const struct sim_net *net, unsigned node);
struct primary *sim_primary(const struct sim_net *net, unsigned node);
struct quorum *sim_quorum(const struct sim_net *net, unsigned node);
struct replica *sim_replica(const struct sim_net *net, unsigned node);
struct store *sim_store(const struct sim_net *net, unsigned node);
/* The one with the log that is agreed on: masterless nodes have another. */
struct store *sim_log_store(const struct sim_net *net, unsigned node);
struct simfs *sim_disk(const struct sim_net *net, unsigned node);
/* The node in the member list that `known_to` has; or NULL. */
const struct member *sim_member(const struct sim_net *net, unsigned known_to,
				unsigned node);
/* The node that leads with the highest term; 0: none, as in solo mode. */
unsigned sim_leader(const struct sim_net *net);

/* ---- links ---- */

/* One direction. */
void sim_cut(struct sim_net *net, unsigned from, unsigned to);
/* The nodes of the set (bit n-1) from all others, both ways. */
void sim_partition(struct sim_net *net, unsigned set);
void sim_heal(struct sim_net *net);
/* It is made again soon. */
void sim_break_link(struct sim_net *net, unsigned a, unsigned b);

/* ---- clients ---- */

/* Sends the request as JSON. The op belongs to the net and lives as long.
 * Requests with the same source.stream share a connection to the node, until
 * that breaks; with 0, it takes one that is idle. */
struct sim_op *sim_submit(struct sim_net *net, unsigned node,
			  const struct request *req);
/* The same for a Redis command, whose words end with NULL. A string or number
 * in reply is the op's value; a number is its count too. */
struct sim_op *sim_command(struct sim_net *net, unsigned node, uint64_t stream,
			   const char *const *words);
bool sim_is_connected(struct sim_net *net, unsigned node, uint64_t stream);
void sim_disconnect(struct sim_net *net, unsigned node, uint64_t stream);
/* As sim_submit(), and runs until it is done, at most so long. */
struct sim_op *sim_call(struct sim_net *net, unsigned node,
			const struct request *req, uint64_t ms);
struct sim_op *sim_set(struct sim_net *net, unsigned node, const char *key,
		       const char *value);
struct sim_op *sim_get(struct sim_net *net, unsigned node, const char *key);

/* INCR; not waited for. */
struct sim_op *sim_increment(struct sim_net *net, unsigned node,
			     const char *key);

/* An order about a node, given to another; not waited for. */
struct sim_op *sim_order(struct sim_net *net, unsigned node,
			 enum cluster_order_kind kind, unsigned about);

/* ---- what must hold ---- */

/* NULL: nothing was found wrong so far. */
const char *sim_broken(const struct sim_net *net);
/* Whether each node that has all that is committed has applied it: its state,
 * as a snapshot would hold it, against the entries'. */
void sim_audit(struct sim_net *net);
/* Whether a committed entry, with that index, gave the key that value. */
bool sim_was_written(const struct sim_net *net, struct slice key,
		     struct slice value, uint64_t version);
/* Breaks the net: the first thing that was found wrong stays. */
__attribute__((format(printf, 2, 3))) void sim_break(struct sim_net *net,
						     const char *fmt, ...);
/* Of all keys and values that are committed on the node. */
uint64_t sim_digest(struct sim_net *net, unsigned node);
uint64_t sim_digest_of(struct sim_net *net, unsigned node, const char *prefix);

/* Room for one more of `size` bytes each. */
void *sim_grow(void *list, size_t *cap, size_t need, size_t size);

#endif
