/*
 * sim_run_impl.h - what the files of a simulated run share.
 *
 *	sim_run.c	a run from its seed to its verdict
 *	sim_faults.c	what breaks, and when
 *	sim_damage.c	disks that damage what is on them
 *	sim_load.c	the clients, and their history
 *	sim_locks.c	clients that need locks, and do jobs
 *	sim_pipelines.c	clients that pipeline, in both protocols
 *	sim_backup.c	a client that follows the change stream
 *	sim_progress.c	a client that writes while the cluster recovers
 *	sim_ranges.c	a client that counts and deletes prefixes
 *	sim_collections.c a client that uses a hash
 *	sim_documents.h	a writer of documents, and their readers
 *	sim_endings.c	scenarios that follow the verdict on the history
 *	sim_volumes.c	one of them: all nodes start without their volumes
 */
#ifndef CHECK_SIM_RUN_IMPL_H
#define CHECK_SIM_RUN_IMPL_H

#include "check/history/history.h"
#include "check/sim/sim_net.h"
#include "check/sim/sim_run.h"

#define SIM_CLIENTS 6u
#define SIM_NAME_MAX 24u
/* On every member before the first fault, and never written again. */
#define SIM_CONSTANT_KEY "s0"

enum sim_ask {
	SIM_GET,
	SIM_GET_STALE,
	SIM_MGET,
	SIM_SCAN,
	SIM_SET,
	SIM_SET_TTL,
	SIM_DELETE,
	SIM_SET_IF_ABSENT,
	SIM_SET_IF_VERSION,
	SIM_BULK,
	SIM_COUNT,
};

struct sim_client {
	enum sim_ask what;
	struct sim_op *op;
	uint64_t next_us; /* when it asks again */
	char key[SIM_NAME_MAX], value[SIM_NAME_MAX];
	char key_2[SIM_NAME_MAX]; /* of a bulk or mget */
	struct history_op record;
	/* Once-only writes */
	char name[REQUEST_CLIENT];
	uint64_t number; /* of this write; 0: it is not one of these */
	uint64_t numbers;
	unsigned tries;
	bool doubtful; /* an earlier try may have happened */
	bool stale;    /* its read may be */
	/* What it read last: for conditions. */
	char seen_key[SIM_NAME_MAX], seen_value[SIM_NAME_MAX];
	uint64_t seen_version;
};

/* An increment. */
struct sim_count {
	uint64_t value; /* 0: unknown */
	uint64_t invoke, ret;
};

struct sim_locks;

struct sim_load {
	struct sim_client clients[SIM_CLIENTS];
	struct history *history;
	struct sim_count *counts;
	size_t ncounts, counts_cap;
	uint64_t serial; /* of values: none is written twice */
	struct sim_locks *locks;
};

#define SIM_PIPELINES 2u
/* Requests of one connection. They may time out one by one, in a second each,
 * and all must be answered within the time for recovery. */
#define SIM_PIPELINE_MAX 24u
#define SIM_PIPELINE_PREFIX "p"

/* Starts as zeros. Requests are numbered from 1. */
struct sim_pipeline {
	uint64_t id; /* the stream of its connection */
	unsigned node;
	const struct sim_key_kind *kind;
	char key[SIM_NAME_MAX];
	struct {
		struct sim_op *op;
		bool writes;
	} requests[SIM_PIPELINE_MAX + 1];
	unsigned sent, checked;
	uint64_t applied; /* the last write known to have taken effect; or 0 */
	uint64_t version; /* of the last acknowledged write */
	uint64_t next_us;
};

#define SIM_RANGE_KEYS 8u

/* Starts as zeros. */
struct sim_ranges {
	struct sim_op *op;
	unsigned step;	     /* of its script */
	unsigned generation; /* in its prefix */
	unsigned keys;	     /* that the prefix has, or is about to get */
	bool expire;
};

#define SIM_BACKUP_KEYS 3u

/* Starts as zeros. */
struct sim_backup {
	struct sim_op *op;
	uint64_t next_us;
	char cursor[64];
	/* Hashes of the values at the cursor, and with the changes since. */
	uint64_t values[SIM_BACKUP_KEYS], next[SIM_BACKUP_KEYS];
};

struct sim_progress {
	struct sim_op *op;
	uint64_t next_us;
	/* In this round, members are to commit `goal` in these stores. */
	uint64_t round_end_us, goal, log_ids[SIM_NODES_MAX + 1];
	unsigned acked;
	bool is_fast;
};

struct sim_faults {
	uint64_t strike_us;			/* when the next thing breaks */
	uint64_t restart_us[SIM_NODES_MAX + 1]; /* 0: not due */
	uint64_t resume_us[SIM_NODES_MAX + 1];	/* 0: not paused */
	uint64_t room_us[SIM_NODES_MAX + 1];	/* 0: there is room */
	bool sound[SIM_NODES_MAX +
		   1];	/* its disk has not failed since started */
	unsigned wiped; /* the node that waits for repair; 0: none */
	/* Bits of the members, that one among them, that have lost their disks
	 * and must recover without an admin command. */
	unsigned emptied;
	/* Until when it has to find out by itself; 0: it need not. */
	uint64_t notice_us;
	uint64_t notice_id; /* of that node, when it went back */
	struct sim_op *repair;
	unsigned hurt;	  /* the node whose disk has damaged something; or 0 */
	uint64_t look_us; /* whether it still lacks that: not before */
	unsigned healed;  /* the founding member that was hurt last; or 0 */
	unsigned hung;	  /* the leader whose disk hangs at the end; or 0 */
	unsigned touched; /* bits of nodes that may have damage of old */
	bool has_damaged_data; /* ever; an index is not data */
};

#define SIM_CACHED 4u

struct sim_cache {
	unsigned node, key, checked;
	struct sim_op *read; /* of that key, under way; or NULL */
	bool is_tracked;
	struct sim_cached {
		const struct sim_op *read; /* NULL: it is not cached */
		bool is_stale;
	} values[SIM_CACHED];
};

/* Sets of entries have a bit for each ID. */
struct sim_groups {
	struct sim_op *op; /* under way, or NULL */
	unsigned step, last;
	uint64_t entry; /* that it is about */
	uint64_t added, tried, acknowledged;
};

struct sim_run {
	struct sim_net *net;
	unsigned members, nodes;
	bool masterless, solo;
	unsigned stream_node; /* serves all subscribers and backups; 0: any */
	struct sim_documents *documents; /* or NULL */
	uint64_t first_write;		 /* the log index of SIM_CONSTANT_KEY */
	struct sim_load load;
	struct sim_pipeline pipelines[SIM_PIPELINES];
	struct sim_ranges ranges;
	struct sim_op *hash_op; /* the last one of sim_collections.c */
	struct sim_groups groups;
	struct sim_cache cache;
	struct sim_backup backup;
	struct sim_progress progress;
	struct sim_faults faults;
	struct sim_run_report *report;
};

static inline uint64_t sim_run_draw(struct sim_run *run, uint64_t n)
{
	return sim_draw(run->net, n);
}

static inline unsigned sim_any_node(struct sim_run *run)
{
	return 1 + (unsigned)sim_draw(run->net, run->nodes);
}

static inline unsigned sim_stream_node(struct sim_run *run)
{
	return run->stream_node != 0 ? run->stream_node : sim_any_node(run);
}

/* sim_run.c: fails the run unless the condition, which gets `run`, comes true.
 */
void sim_await(struct sim_run *run, sim_condition *condition, const char *what);

/* sim_endings.c */
void sim_run_ending(struct sim_run *run);

/* sim_volumes.c */
void sim_found_again(struct sim_run *run);

/* sim_load.c */
int sim_load_begin(struct sim_run *run); /* KV_ENOMEM */
void sim_load_step(struct sim_run *run);
/* What is still under way counts as unknown; then the history is judged. */
int sim_load_judge(struct sim_run *run);
void sim_load_end(struct sim_run *run);

/* sim_locks.c */
int sim_locks_begin(struct sim_run *run); /* KV_ENOMEM */
void sim_locks_step(struct sim_run *run);
/* To be called until it is true: all locks could be had, and no job is left. */
bool sim_locks_finish(struct sim_run *run);
void sim_locks_judge(struct sim_run *run);
void sim_locks_end(struct sim_run *run);

/* sim_pipelines.c */
void sim_pipelines_step(struct sim_run *run);
/* Checks the replies that have come. True: none is outstanding. */
bool sim_pipelines_check(struct sim_run *run);

/* sim_backup.c */
typedef void sim_change_fn(struct sim_run *run, const struct reply *change);
/* Passes on the changes that have arrived, and disconnects after an error. */
void sim_read_changes(struct sim_run *run, struct sim_op *op, uint64_t stream,
		      sim_change_fn *fn);
void sim_backup_step(struct sim_run *run);
/* To be called until it is true: the copy is current. */
bool sim_backup_finish(struct sim_run *run);

/* sim_progress.c */
void sim_progress_begin(struct sim_run *run);
void sim_progress_write(struct sim_run *run);
/* To be called until it is true: writes succeed, and all members keep up. */
bool sim_progress_caught_up(struct sim_run *run);

/* sim_ranges.c */
void sim_ranges_step(struct sim_run *run);

/* sim_collections.c */
void sim_collections_step(struct sim_run *run);
/* To be called until it is true: the hash and all subkeys are deleted. */
bool sim_collections_finish(struct sim_run *run);

/* sim_groups.c; sim_collections_finish() deletes the stream too. */
#define SIM_STREAM "hash:stream"
void sim_groups_step(struct sim_run *run);

/* sim_cache.c; the second is to be called until it is true. */
void sim_cache_step(struct sim_run *run);
bool sim_cache_finish(struct sim_run *run);

/* sim_faults.c */
void sim_fill_disk(struct sim_run *run, unsigned node, enum simfs_cow cow,
		   uint64_t left);
void sim_faults_begin(struct sim_run *run);
void sim_faults_step(struct sim_run *run);
/* All is well again, and every node runs. */
void sim_faults_end(struct sim_run *run);
/* Gives and watches over the order to repair a node that was wiped. True: there
 * is none any more. */
bool sim_faults_repair(struct sim_run *run);
/* Whether all nodes are whole; starts anew who cannot be otherwise. */
bool sim_faults_mend(struct sim_run *run);

/* sim_damage.c */
/* An index is that of a segment, or part of the search index. */
enum sim_files { SIM_LOG_FILE = 1, SIM_INDEX_FILE = 2 };
typedef void sim_key_fn(void *arg, struct slice key);
/* Flips a bit, zeroes two pages or removes a file. `fn`, unless NULL, gets the
 * keys in the records that this touches. */
void sim_damage_once(struct sim_run *run, struct simfs *disk,
		     enum sim_files kind, sim_key_fn *fn, void *arg);
/* The node counts as damaged from now on. False: another one is not whole. */
bool sim_hurt(struct sim_run *run, unsigned node);
/* The node's disk damages or loses a file, unless another one is not whole. */
void sim_damage(struct sim_run *run, unsigned node);
/* The node did not start: KV_EDAMAGED. Does what a server does then: 0, or why
 * it does not start without its store either. */
int sim_start_hurt(struct sim_run *run, unsigned node);
/* Whether all nodes are whole, as far as is known; looks now and then, and has
 * the node started anew if that is what it needs. */
bool sim_damage_is_gone(struct sim_run *run);

#endif
