/*
 * request.h - what one asks of a store, and what it answers: the vocabulary
 * that protocols, coordinators, the store and the client library share.
 *
 * A request is built by a protocol (from bytes) or by the client library (from
 * arguments), carried out by an operation (ops/ops.h), and answered with a
 * reply that a protocol turns into bytes. Both are plain data; every slice in
 * them points into memory that the builder owns, and is valid during the call
 * that passes it. Whoever keeps one for longer clones it.
 */
#ifndef BASE_REQUEST_H
#define BASE_REQUEST_H

#include "base/cause.h"
#include "base/slice.h"
#include "kv.h"

#include <stdatomic.h>
#include <stdint.h>

enum op {
	OP_PING,
	OP_GET,	     /* keys[0] */
	OP_MGET,     /* keys[0..nkeys) */
	OP_SET,	     /* changes[0] */
	OP_DELETE,   /* changes[0..nchanges) or, with has_range, range.prefix;
			a condition only with one change */
	OP_BULK_SET, /* changes[0..nchanges): all or none; with has_range they
			replace all that begins with range.prefix */
	OP_ADD,	     /* changes[0] without a value, by */
	OP_APPEND,   /* changes[0] */
	OP_PUSH,   /* changes[0..nchanges), each with the queue's prefix as its
		      key; delay_ms, is_first; it also deletes keys[0..nkeys) */
	OP_TOUCH,  /* changes[0] without a value */
	OP_SCAN,   /* range, cursor */
	OP_COUNT,  /* range */
	OP_FOLLOW, /* range.prefix, cursor: see store/follow.h; each change is
		      a reply */
	OP_INFO,
	OP_AUTH,   /* keys[0]: the token of whoever asks from now on */
	OP_LOCK,   /* changes[0]: name and holder; ttl_ms, wait_ms, token */
	OP_UNLOCK, /* changes[0]: name and holder, and with if_version the key
			of that name goes, too; token, ttl_ms; or, instead of a
			name, range.prefix */
	OP_LOCKS,  /* range.prefix */
	OP_TAKE,   /* range.prefix, changes[0]: holder; ttl_ms, wait_ms */
	OP_FLOOR,  /* see ops/floor.h */
	OP_RAISE_FLOOR,	     /* floor */
	OP_SEARCH_FULL_TEXT, /* search, of kind SEARCH_WORDS */
	OP_SEARCH_EMBEDDING, /* search, of another kind */
	OP_COMMAND,	     /* call, out: see txn.h */
	OP_CLUSTER,	     /* order */
	/* The keys of changes[0] and changes[1], which may have KV_IF_ABSENT.
	 * With has_range they are prefixes, and the first is also range.prefix.
	 */
	OP_RENAME,
};

/* What an administrator asks of a cluster; see kv-protocol(7). */
enum cluster_order_kind {
	CLUSTER_ADD,	  /* node, address: takes part from now on */
	CLUSTER_REMOVE,	  /* node */
	CLUSTER_TRANSFER, /* node: is to lead */
	CLUSTER_REPAIR,	  /* node: is emptied and filled again by the others */
	CLUSTER_UPDATE,	  /* node, address: is reached there from now on */
	CLUSTER_CUT,	  /* nodes: links to exactly these are cut; a debug
			     order that is obeyed only if the server allows it */
};

struct cluster_order {
	enum cluster_order_kind kind;
	struct slice node;
	struct slice address;
	struct slice nodes; /* "n2,n3"; empty: none */
};

struct buf;
struct progress;
struct rights;
struct txn_call;
struct search_query;
struct search_hit;

enum change_kind {
	CHANGE_SET,
	CHANGE_DELETE,
	CHANGE_EXPIRE,	/* a deletion because the key's time has come */
	CHANGE_NOTHING, /* only its condition counts: of OP_BULK_SET */
};

/* What a change is called, for programs and for people. */
static inline const char *change_name(enum kv_change_kind kind)
{
	static const char *const names[] = {
		[KV_CHANGE_NONE] = "at",       [KV_CHANGE_RESET] = "reset",
		[KV_CHANGE_SET] = "set",       [KV_CHANGE_DELETE] = "del",
		[KV_CHANGE_EXPIRE] = "expire", [KV_CHANGE_DAMAGED] = "damaged",
	};

	return names[kind];
}

/* Keys that begin like this are the store's own: no client can write, read or
 * count them. The exception is DATABASE_PREFIX; see database.h. */
#define KEY_SYSTEM_PREFIX "\xff\xffkv:"
#define DATABASE_PREFIX KEY_SYSTEM_PREFIX "db"
/* Never stored. Its tombstone marks a record as that of FLUSHALL or FLUSHDB. */
#define FLUSH_KEY KEY_SYSTEM_PREFIX "notify:flush"

static inline bool key_has_database(struct slice key)
{
	return key.len != 0 && key.data[0] == DATABASE_PREFIX[0] &&
	       slice_has_prefix(key, slice_str(DATABASE_PREFIX));
}

static inline bool key_is_system(struct slice key)
{
	return key.len != 0 && key.data[0] == KEY_SYSTEM_PREFIX[0] &&
	       slice_has_prefix(key, slice_str(KEY_SYSTEM_PREFIX)) &&
	       !key_has_database(key);
}

/* Whether a client could have stored it. */
static inline bool key_can_exist(struct slice key)
{
	return key.len != 0 && key.len <= KV_KEY_MAX && !key_is_system(key);
}

/* A key's hash tag: what stands between the first { and the next }, if that is
 * a byte at least; else the whole key. The rule is Redis Cluster's. */
struct slice key_tag(struct slice key);

static inline bool key_has_braces(struct slice key)
{
	return key_tag(key).len != key.len;
}

/* KV_EUSAGE, with the text. */
int key_refuse_system(void);

/* A key for a message: printable, and cut if it is long. Returns `text`. */
#define KEY_TEXT_SHOWN 60u
#define KEY_TEXT_MAX (4 * KEY_TEXT_SHOWN + 4)
char *key_text(struct slice key, char text[KEY_TEXT_MAX]);

/* One change to one key. If its condition is not met, nothing of the request
 * happens; the conditions of a request see what was there before it. */
struct change {
	struct slice key;
	struct slice value;
	struct slice vector; /* of CHANGE_SET: see vector.h; empty: none */
	uint64_t expires_ms; /* wall clock, ms since 1970; 0: never */
	uint64_t tag;	     /* see store/register.h; 0: none */
	enum change_kind kind;
	enum kv_condition condition;
	bool typed; /* of CHANGE_SET: the value is a head, see typed.h */
	/* Of CHANGE_SET in OP_BULK_SET: the value is a part of a collection,
	 * see types/part.h. */
	bool part;
	union {
		uint64_t if_version;
		uint64_t due_ms; /* without a condition: see change_due_ms() */
	};
};

/* When a job of a dump may be taken, by the wall clock; 0: it has no delay. */
static inline uint64_t change_due_ms(const struct change *c)
{
	return c->condition == KV_ALWAYS ? c->due_ms : 0;
}

/* The bytes of its key, value and vector. */
static inline size_t change_bytes(const struct change *c)
{
	return c->key.len + c->value.len + c->vector.len;
}

/* Keys that begin with prefix and lie in from <= key < to; an empty slice is
 * no bound. */
struct range {
	struct slice prefix;
	struct slice from;
	struct slice to;
	uint64_t limit; /* 0: as many as one reply may hold */
	bool reverse;
	bool keys_only;
	/* KV_EPERM if there is a key that may not be read, or not written;
	 * otherwise what may not be read is left out. */
	bool whole, to_write;
};

#define REQUEST_CLIENT 16u		      /* bytes of a client's name */
#define REQUEST_CLIENT_MS (15u * 60u * 1000u) /* it is remembered */

/* Keys and values in one reply: a scan gives pages of the first size and a
 * cursor; a get or mget may have as much as the longest line by default. */
#define REQUEST_PAGE_MAX ((size_t)1 << 20)
#define REQUEST_REPLY_MAX ((size_t)256 << 20)

/* Stands for the cursor that the connection's previous scan has returned. */
#define CURSOR_NEXT "next"

/* The state of the connection that a request came on. */
enum presence {
	CLIENT_CONNECTED,
	CLIENT_SHUT_DOWN, /* it has sent its last request, and may have left */
	CLIENT_GONE,
};

/* Reference-counted memory that holds all that a request points to, apart from
 * its rights. A clone shares it instead of copying. One thread at a time. */
struct request_owner {
	unsigned refs;
	void (*free)(struct request_owner *owner);
	size_t request_size; /* of the request that names it as its owner */
};

/* Takes the memory of the buffer over. NULL: out of memory. */
struct request_owner *request_owner_new(struct buf *memory);

static inline void request_owner_drop(struct request_owner *owner)
{
	if (--owner->refs == 0)
		owner->free(owner);
}

/* Makes a write idempotent. Asked for again, the last number of a client is
 * answered as it was the first time (for 15 minutes); a smaller one is
 * KV_EUSAGE. What changed nothing is not remembered, except for a retry in a
 * Raft cluster. */
struct request_once {
	struct slice client; /* 16 bytes that no other has; empty: not used */
	uint64_t number;     /* from 1 on; grows from write to write */
	/* An earlier try may have been carried out. A cluster that cannot tell
	 * says so (KV_EUNKNOWN) and does nothing. */
	bool again;
};

/* The fencing token of a forwarded request: coord/forward/fence.h. */
struct request_fence {
	uint64_t sender; /* 0: there is none */
	uint32_t term, epoch;
};

/* Where a request came from. */
struct request_source {
	/* The request as it came, where its protocol has it as bytes. */
	struct slice raw;
	struct request_owner *owner; /* NULL: the memory is the caller's */
	/* Valid until the reply, on any thread; NULL: always connected. */
	const _Atomic(enum presence) *presence;
	/* It must not start while claim_is_blocked(); or NULL. Valid from the
	 * end of its submission until the reply. */
	const struct claim *claim;
	/* Another node has forwarded it: it is carried out here or not at all.
	 */
	bool from_peer;
	struct request_fence fence;
	/* The client's connection: the ID of the session, shifted left by
	 * STREAM_BITS. If it is a peer's, the low bits tell its clients apart.
	 * Requests of one stream run in order. */
	uint64_t stream;
};

#define STREAM_BITS 24u

/* Whether a stream is `of`, or was forwarded through it. */
static inline bool stream_is_within(uint64_t stream, uint64_t of)
{
	return stream == of || stream >> STREAM_BITS << STREAM_BITS == of;
}

/* How an attempt at a job has ended. The numbers are stored. */
enum job_end {
	JOB_RELEASED, /* a failure only with request.ttl_ms */
	JOB_EXITED,   /* it failed with job_options.status */
	JOB_DIED,     /* its worker died, or its lease expired */
};

/* Variants of the lock operations. The protocol has JOB_LIST, JOB_RESULTS,
 * JOB_DEATHS, JOB_CENSUS and JOB_END_HOLD. */
enum job_action {
	JOB_PLAIN,
	JOB_LIST,    /* OP_LOCKS: locks and jobs, with their states */
	JOB_NAMES,   /* OP_LOCKS: the names of the jobs that have state */
	JOB_RESULTS, /* OP_LOCKS: those, each with the key of its result */
	JOB_DEATHS,  /* OP_LOCKS: dead letters whose worker died */
	JOB_CENSUS,  /* OP_LOCKS: one job of a queue, or else one dead letter */
	JOB_PEEK,    /* OP_TAKE: pass locked jobs, and take none */
	JOB_PURGE,   /* OP_UNLOCK: only delete the job's state if it is stale */
	JOB_END_HOLD, /* OP_UNLOCK: only if the lock is a hold */
};

#define JOB_TRIES_MAX 1000000000u

#define LOCK_KEY_PREFIX KEY_SYSTEM_PREFIX "lock:"

/* The store has to recognise a job's state that names a result, which needs
 * format 5. It has this bit in the 32-bit field at JOB_QUEUE_LEN_AT. */
#define JOB_KEY_PREFIX KEY_SYSTEM_PREFIX "job:"
#define JOB_QUEUE_LEN_AT 20u
#define JOB_HAS_RESULT 0x80000000u

/* See ops/job.h. */
struct job_options {
	struct slice dead; /* take: where a job goes */
	uint32_t tries;	   /* after this many failures; 0: never */
	enum job_action action;
	struct slice
		results; /* take: the prefix of the job's result; or empty */
	struct slice
		result;	  /* unlock: its value, if the job leaves the queue */
	enum job_end end; /* unlock */
	uint8_t status;
	bool nested; /* every key with the prefix is a job; see txn/name.h */
	/* Set by the coordinator: */
	bool yields; /* lock: others wait before it, so it may join no holder */
	bool stays;  /* the move has failed: back off instead */
	bool lenient;	  /* it met damage that does not heal; see ops/lock.c */
	bool found_dead;  /* it may have died as soon as it had the lock */
	bool unconfirmed; /* its holder may never have received the job */
	union {
		uint64_t stamp; /* unlock in Ceph: the lock's; 0: any */
		uint64_t after; /* JOB_DEATHS: only those of later versions */
	};
};

/* What a push, take or unlock has left of a job, for the coordinator. */
struct job_outcome {
	uint64_t wait_ms; /* it was locked without a holder for this long */
	uint64_t wall_ms; /* when jobs were restored */
	uint32_t attempts;
	bool has_state;
	bool is_gone;	    /* a purge or a failure: the job has been deleted */
	bool wants_renewal; /* a take: to confirm that the job has arrived */
	bool moved; /* to its dead-letter key; with an error: that was tried */
	bool died;  /* ... because its worker died */
	struct slice dead; /* that key; only until the next request */
};

struct request {
	enum op op;
	const struct rights *rights; /* of whoever asks; NULL: all */
	struct request_source source;
	/* See progress.h; NULL: it cannot pause. A clone has none. */
	struct progress *progress;

	/* The keys that it is about; see enum op. Unused ones are zero. */
	struct slice *keys;
	size_t nkeys;
	struct change *changes;
	size_t nchanges;
	struct range range;
	bool has_range;
	struct slice cursor; /* of the reply before, for the next page */

	/* The other arguments. Only those of `op` may be read. */
	union {
		int64_t by;		 /* OP_ADD */
		struct slice separators; /* OP_SCAN: see ops/level.h */
		uint64_t floor;		 /* OP_RAISE_FLOOR */
		const struct search_query *search; /* OP_SEARCH_...: query.h */
		struct cluster_order order;	   /* OP_CLUSTER */
		struct {			   /* OP_PING */
			/* A Raft leader answers, with its log's position. */
			bool wants_position;
			bool wants_identity; /* reply.info names the cluster */
		};
		struct { /* OP_FOLLOW: see store/follow.h */
			bool past_damage, has_goal;
			bool raw;	  /* store/feed.h instead */
			bool wants_times; /* reply.committed_ms */
			uint64_t goal;
		};
		struct {		   /* OP_PUSH */
			uint64_t delay_ms; /* until the job may be taken */
			bool is_first;	   /* the prefix ends with FIRST_MARK */
		};
		struct { /* OP_LOCK, OP_UNLOCK, OP_TAKE, OP_LOCKS */
			uint64_t ttl_ms, wait_ms;
			struct job_options job;
		};
		struct { /* OP_COMMAND */
			struct txn_call *call;
			struct buf *out; /* where its reply is appended */
		};
	};

	/* Of a write: it happens only while that lock is held under that token,
	 * see ops/lock.c; an empty name: no such condition. */
	struct slice lock;
	uint64_t token;
	struct request_once once;
	/* Of a client: a request that is pipelined after this one, so that both
	 * share a group commit; or NULL. Both must be safe to repeat, and it
	 * may not be sent at all. To get its reply, ask for it next, with
	 * `was_next`. */
	const struct request *next;
	bool was_next;
	/* About how many keys this and further requests will name; or 0. Only a
	 * store in the same process is told. */
	uint64_t keys_expected;
	bool debug_unreliable;
	/* Joined writes: they fail, without effect, if they would have to wait.
	 */
	bool joined;
	/* Of OP_BULK_SET and OP_DELETE: it is enough that the keys of each tag
	 * change at once. Only a store in Ceph makes use of that. */
	bool per_tag;
	/* Of OP_BULK_SET with has_range: the keys of CHANGE_NOTHING stay. Those
	 * changes come last, in key order. */
	bool keeps_checked;
	/* Of OP_DELETE: the keys are jobs, and their workers are to stop. */
	bool cancels;

	/* The answer may come from a node that lags behind: of reads. */
	bool stale_ok;
	/* A read that costs much: any node of a cluster answers it, once it has
	 * applied what the leader had when the request came. Its clock has no
	 * say then: the leader has deleted what has expired. */
	bool spreads;
	/* Deadlines are given, and wanted, as the server's clock has them: for
	 * copies of a store. Otherwise as the client's has them. */
	bool exact_deadlines;
	/* A get, mget or scan returns collections, as items with `part`. */
	bool wants_parts;
	/* A scan returns items with `summary`; and spreads its limit evenly
	 * over the range, where keys can be found by rank. */
	bool wants_sizes, samples;
	/* It continues the client's last scan, with the cursor of its
	 * reply. More such pages will follow, and may be fetched in advance. */
	bool reads_ahead;
	/* Info returns histograms and the slow log instead. */
	bool wants_timings;
	/* The client accepts interim replies: see task_progress(). */
	bool wants_progress;
	/* A scan's first record is not let through either: KV_ETOOBIG, and
	 * nothing was done. */
	bool reply_strict;
	/* The reply is built to at most about this many bytes of keys and
	 * values: a scan ends early with a cursor, a get or mget over it is
	 * KV_ETOOBIG. 0: no bound. */
	size_t reply_max;
};

static inline bool op_searches(enum op op)
{
	return op == OP_SEARCH_FULL_TEXT || op == OP_SEARCH_EMBEDDING;
}

static inline bool op_may_wait(enum op op)
{
	return op == OP_LOCK || op == OP_TAKE;
}

/* As delay_ms of a push that restores jobs: each has its whole key, and its own
 * due_ms. There are at most DUE_JOBS_MAX. */
#define DELAY_UNTIL_DUE UINT64_MAX
#define DUE_JOBS_MAX 256u

static inline bool request_restores_jobs(const struct request *req)
{
	return req->op == OP_PUSH && req->delay_ms == DELAY_UNTIL_DUE;
}

static inline bool request_is_delayed(const struct request *req)
{
	return req->op == OP_PUSH && req->delay_ms != 0;
}

static inline size_t request_reply_max(enum op op)
{
	return op == OP_SCAN ? REQUEST_PAGE_MAX : REQUEST_REPLY_MAX;
}

static inline enum presence request_presence(const struct request *req)
{
	return req->source.presence != NULL ? *req->source.presence
					    : CLIENT_CONNECTED;
}

/* A copy that outlives the call and the connection, and can run any number of
 * times. A command takes along what it needs of its connection, such as the
 * queue of an EXEC, so the original cannot run afterwards. *size is about the
 * bytes that it holds. NULL: out of memory, with err_text(). */
struct request *request_clone(const struct request *req, size_t *size);
/* That size, without a command's part. It visits every key and change. */
size_t request_size(const struct request *req);
void request_free(struct request *clone); /* NULL is allowed */

/* Whether what it does depends on what is there. */
bool request_has_conditions(const struct request *req);

/* Whether one of its changes has a vector. */
bool request_has_vectors(const struct request *req);

/* Whether one of its changes is a part of a collection. */
static inline bool request_has_parts(const struct request *req)
{
	for (size_t i = 0; i < req->nchanges; i++)
		if (req->changes[i].part)
			return true;
	return false;
}

/* KV_EUSAGE, with the text: its number is below the client's last one. */
int request_refuse_number(const struct request *req, uint64_t last);

/* One record in a reply. */
struct item {
	struct slice key;
	struct slice value;
	struct slice vector; /* see vector.h; empty: none */
	uint64_t version;
	uint64_t expires_ms; /* 0: never */
	bool found;
	bool typed;   /* the value is a head: see typed.h */
	bool part;    /* ... a part of a collection: see types/part.h */
	bool summary; /* ... a struct value_summary: see types/part.h */
	bool damaged; /* found, but what is on disk is not its value */
};

/* The bytes of its key, value and vector. */
static inline size_t item_bytes(const struct item *item)
{
	return item->key.len + item->value.len + item->vector.len;
}

struct info_line {
	const char *name;  /* [a-z_]+, static */
	struct slice text; /* the value as text */
	bool is_number;	   /* JSON shows it as a number (below 2^53) */
	bool counts;	   /* a number that only grows while a server runs */
	/* "thread": the text is a number for each of them, "3 4"; of nodes they
	 * have names, "n1=17 n2=9/away". NULL: it is not. */
	const char *each;
};

enum reply_stage {
	REPLY_FINAL,
	REPLY_INTERIM, /* only `count` and `stale`: see session/interim.h */
	/* The run had no effect. These reach no session. */
	REPLY_PAUSED, /* see txn_pause() and progress.h */
	REPLY_LONG,   /* see exec/long_txn.h */
};

/*
 * code is 0 or KV_E...; with an error only `message` has a meaning besides, and
 * what says so.
 * A missing key is not an error: found is false.
 */
struct reply {
	enum op op;
	int code;
	enum cause cause;
	const char *message; /* with an error: a sentence */
	/* KV_EUNAVAILABLE: this node knows that waiting is of no use;
	 * KV_EUNKNOWN: nobody will ever tell. */
	bool final;
	enum reply_stage stage;
	struct item *items; /* get (1), mget (nkeys, in order), scan */
	size_t nitems;
	/* Of a write; 0: nothing was changed. Lock, take: the token. Follow:
	 * the position; there is a cursor if one can go on there. */
	uint64_t version;
	union {
		/* count; delete, touch, rename: how many existed; bulk_set: how
		 * many were stored or deleted or, with KV_ECONDITION, the place
		 * in changes of the one that it is about; append: bytes that
		 * the value has now; search: all that match; take: how often
		 * the job was taken before, and not done; locks: the wall
		 * clock, for the coordinator */
		uint64_t count;
		int64_t sum; /* add: the value now */
	};
	/* The other results. Only those of `op` may be read. */
	union {
		/* push: the key; unlock: the job's dead-letter key; empty for
		 * other writes */
		struct slice made;
		/* of a command: see txn.messages */
		struct slice messages;
		struct { /* get, mget, scan, follow, locks */
			struct slice
				cursor; /* where to go on; empty at the end */
			bool keys_only; /* values are absent */
			enum kv_change_kind
				change; /* follow: that of items[0] */
			/* follow, in Ceph: the writer's wall clock; else 0 */
			uint64_t committed_ms;
		};
		struct { /* search: see query.h */
			struct search_hit *hits;
			size_t nhits;
			struct buf *encoded_hits; /* or NULL */
		};
		struct { /* info */
			struct info_line *info;
			size_t ninfo;
			bool timings; /* see request.wants_timings */
		};
	};
	struct job_outcome job;
	struct slice raw; /* command: finished, the last bytes of req->out */
	/* The whole reply in the protocol of the one who asked, when another
	 * node has made it, or a command that had paused. */
	struct slice encoded;
	/* The buffer of `raw`, if the receiver may swap it for an empty one
	 * rather than copy a large reply. May be NULL. */
	struct buf *holder;
	/* Nobody may be told this reply before coord->revealed has reached
	 * this: what it reveals could still be undone. 0: at once. */
	uint64_t after;
	/* Nor before coord->confirmed has reached this: see coord.h. */
	uint64_t confirm;
	bool wrote;    /* it appended to the log */
	bool budgeted; /* the budget of buffers has counted it: exec/long_txn.h
			*/
	/* It may be out of date (stale_ok, and the node does not lead): by at
	 * least so many entries of the log, and heard of the leader so long
	 * ago. UINT64_MAX: never. */
	bool stale;
	uint64_t lag, lag_ms;
};

struct arena;

/* A reply is valid during the call that delivers it. This copies it, and all
 * that it points to into `memory`. False: out of memory. */
bool reply_clone(struct reply *to, const struct reply *from,
		 struct arena *memory);

/* Bytes of its keys and values, or of what is encoded. */
size_t reply_size(const struct reply *reply);

#endif
