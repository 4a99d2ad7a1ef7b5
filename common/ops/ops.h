/*
 * ops.h - operations: what can be done to the keys and values of a store.
 *
 * An operation is one function over a transaction (txn/txn.h), whoever asks:
 * a client that speaks JSON or RESP, or a program that has the store open
 * itself. The transaction comes from whoever carries the request out. The
 * operation does not know where its values lie.
 *
 * HACKING says how to add one.
 *
 * Threads: those of the transaction.
 */
#ifndef OPS_OPS_H
#define OPS_OPS_H

#include "txn/txn.h"

/* ---- requests ---- */

struct operation {
	/* Fills the reply, whose memory is from txn_alloc(). 0 or KV_E... with
	 * err_text(); then nothing is changed. */
	int (*run)(struct txn *t, const struct request *req,
		   struct reply *reply);
	enum reach reach;
	struct traits traits;
};

/* By enum op. The entry of OP_COMMAND stands for what its call says. */
extern const struct operation operations[];

/* A holder asks for its lock again; a store changes nothing for that. */
static inline bool request_renews(const struct request *req)
{
	return req->op == OP_LOCK && req->token != 0;
}

extern const struct traits renewal_traits;

/* What is known of the request before it runs. */
static inline const struct traits *request_traits(const struct request *req)
{
	if (req->op == OP_COMMAND)
		return &req->call->traits;
	return request_renews(req) ? &renewal_traits
				   : &operations[req->op].traits;
}

/* Which keys the request may read or write; with REACH_KEYS, `fn` is told each
 * of them. Known before it runs. */
enum reach request_reach(const struct request *req, reach_fn *fn, void *arg);

/* Runs the request in a transaction, and commits that. 0 or KV_E... with
 * err_text(): then nothing was stored. See also reply.stage. */
int request_run(struct txn *t, const struct request *req, struct reply *reply);

/* Returns the refusal that a store has recorded for an earlier copy of the
 * request, with err_text(). The record has no cause, so the lock of a fenced
 * write is checked again. */
int request_repeat_refusal(struct txn *t, const struct request *req, int code,
			   struct slice text);

/* The reply becomes this error, with err_text(). What a command has written is
 * taken back. */
void request_fail(const struct request *req, struct reply *reply, int code);

/* ---- operations that several protocols have ---- */

/* Each returns 0 or KV_E... with err_text(), and then has changed nothing. */

/* *deleted is raised by 1 if the key was there. Its value may be damaged. */
int op_delete(struct txn *t, struct slice key, uint64_t *deleted);

/* Deletes every key of a range. */
int op_delete_range(struct txn *t, const struct range *range,
		    uint64_t *deleted);

/*
 * The two that follow make a key that is not there, which then expires at
 * expires_ms (0: never). One that is there keeps its deadline.
 */

/* Adds `by` to a value that is a number in decimal digits; none counts as 0.
 * KV_EDATA: it is no such number, or the sum has more than 64 bits. */
int op_add(struct txn *t, struct slice key, int64_t by, uint64_t expires_ms,
	   int64_t *sum);

/* Puts `more` behind the value; *len is its length then. KV_ETOOBIG. */
int op_append(struct txn *t, struct slice key, struct slice more,
	      uint64_t expires_ms, uint64_t *len);

/* The error of a reply with more than `max` bytes of values. */
int op_refuse_values(size_t max);

/* ---- locks: lock.c ---- */

/* So that there is room for more in front of it. */
#define LOCK_NAME_MAX (KV_KEY_MAX - 64u)
#define LOCK_HOLDER_MAX 1024u

/* What the value of an item in the reply to OP_LOCKS says. */
struct lock_facts {
	struct slice holder;
	uint64_t since_ms, ttl_ms;
};
struct lock_facts lock_read(struct slice value);

/* What is left of a delay or backoff: at most all, if the clock went back. */
uint64_t lock_wait_left_ms(const struct lock_facts *lock, uint64_t wall_ms);

/* 0 if the lock is held under that token, else KV_ECONDITION. */
int op_check_lock(struct txn *t, struct slice name, uint64_t token);

/* For the table. Who has the lock already gets it again: reply.version is the
 * token. With request.token, only who has it under that one. KV_ECONDITION: the
 * text says who holds it. */
int op_lock(struct txn *t, const struct request *req, struct reply *reply);
/* reply.count: 1 if it was held. An empty holder is whoever has it. With
 * request.ttl_ms nobody has the lock then, and nobody gets it: that is for a
 * job that failed. The same holds for any failure, unless it is the last: then
 * reply.made is the job's dead-letter key. */
int op_unlock(struct txn *t, const struct request *req, struct reply *reply);
/* Locks the first key below the prefix that is not locked yet: reply.items has
 * the key, reply.version is the token. None: there is no key at all.
 * KV_ECONDITION: all are locked; reply.count says how many. If the first free
 * job has used up its tries, it is moved or put into backoff instead of taken;
 * reply.job says which, and reply.cursor is its key. If only damaged jobs are
 * left, it fails, and reply.made is the first. */
int op_take(struct txn *t, const struct request *req, struct reply *reply);
int op_locks(struct txn *t, const struct request *req, struct reply *reply);

/* What is left of a restored job's delay; never 0. */
static inline uint64_t op_delay_left_ms(const struct change *job,
					uint64_t now_ms)
{
	return job->due_ms > now_ms ? job->due_ms - now_ms : 1;
}

/* Keeps jobs that this transaction has stored from being taken for so long, or
 * with DELAY_UNTIL_DUE until each is due. */
int op_delay_jobs(struct txn *t, const struct change *jobs, size_t n,
		  uint64_t delay_ms, struct reply *reply);

/* A write that depends on the version of a delayed job edits it, so the delay
 * goes on. Any other makes a new job. */
int op_keep_delay(struct txn *t, const struct change *c);
/* For a transaction that commits later than it has read: a job that has fallen
 * due since then keeps no delay, and a worker that has taken it keeps its lock.
 */
void op_drop_ended_delays(struct txn *t);

/* ---- push.c, scan.c, search.c, info.c: for the table ---- */

/* KV_ETOOBIG if no mode can store n jobs in one push. */
int push_check_count(struct slice prefix, size_t n, bool delayed);
/* The key of job i among the n of a push that returned `made`. It is built in
 * `key`, which has space for made.len + SERIAL_DIGITS bytes. */
struct slice push_key(struct slice made, size_t i, size_t n, char *key);
/* reply.made is the key, or what the keys of several jobs begin with. */
int op_push(struct txn *t, const struct request *req, struct reply *reply);

/* KV_ECONDITION: a new key exists, or an old one is a job that is locked. */
int op_rename(struct txn *t, const struct request *req, struct reply *reply);
int op_scan(struct txn *t, const struct request *req, struct reply *reply);
int op_scan_level(struct txn *t, const struct request *req,
		  struct reply *reply);
int op_search(struct txn *t, const struct request *req, struct reply *reply);
int op_info(struct txn *t, const struct request *req, struct reply *reply);

/* Whether the change may happen to a key in that state: 0, or KV_ECONDITION and
 * why not, which begins with `name`. */
int condition_check(const struct change *c, bool found, uint64_t version,
		    const char *name);

#endif
