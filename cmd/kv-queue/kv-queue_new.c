/*
 * kv-queue_new.c - see kv-queue_new.h.
 *
 * Workers go on meanwhile. A job moves atomically from the queue to the dead
 * letters or the results, so the queue is read before those. It moves back with
 * "retry", so the dead letters are also read before the queue.
 */
#include "kv-queue_new.h"

#include "base/algo/hash_index.h"
#include "base/algo/json_string.h"
#include "base/err.h"
#include "client/client.h"
#include "client/open.h"
#include "ops/job_result.h"
#include "txn/name.h"

#include <stdcountof.h>
#include <stdlib.h>

#define LEASE_MS 10000U

struct candidate {
	XXH128_hash_t digest;
	bool is_known;
};

struct selection {
	kv *db;
	struct client_lock *lock;
	const struct client_queue *queue;
	struct candidate *candidates; /* one for each job */
	struct hash_index index;      /* of the first with each value */
	struct slice prefix;	      /* that is being read */
	struct job_success success;
};

/* ---- taking turns ---- */

/* A server has granted the lock, and has made way for this process since. */
static int is_taken(kv *db, struct slice name, bool *taken)
{
	const struct request req = {.op = OP_LOCKS,
				    .range = {.prefix = name, .limit = 1}};
	struct reply reply;
	int r = client_ask(db, &req, &reply);

	*taken = r == 0 && reply.nitems != 0;
	return r;
}

int new_jobs_begin(struct new_jobs_turn *turn, kv **db, struct kv_options where,
		   struct slice prefix)
{
	bool taken = false;
	int r = lock_name_holder(&turn->holder);

	buf_append_slice(&turn->name, prefix);
	buf_append_str(&turn->name, ADD_LOCK_SUFFIX);
	if (r != 0 || buf_failed(&turn->name))
		return err_no_memory("the name of a lock");
	turn->lock = (struct client_lock){.name = buf_slice(&turn->name),
					  .holder = buf_slice(&turn->holder),
					  .ttl_ms = LEASE_MS};
	r = kv_open(db, &where);
	if (r == 0 && client_is_embedded(*db)) {
		r = is_taken(*db, turn->lock.name, &taken);
		if (!taken)
			return r;
		kv_close(*db);
		*db = NULL;
		where.server_only = true;
		r = kv_open(db, &where);
	}
	if (r == 0)
		r = lock_refuse_masterless(*db, "job queues");
	return r != 0 ? r
		      : lock_take(*db, &turn->lock, UINT64_MAX,
				  open_timeout_ms(&where));
}

/* If that fails, the lease expires. */
void new_jobs_end(struct new_jobs_turn *turn, kv *db)
{
	struct err_saved earlier;

	err_save(&earlier);
	if (turn->lock.token != 0)
		(void)lock_leave(db, &turn->lock);
	(void)err_restore(0, &earlier);
	buf_release(&turn->name);
	buf_release(&turn->holder);
}

static int keep_turn(void *arg)
{
	const struct selection *s = arg;

	return s->lock->token != 0 &&
			       lock_clock_ms() - s->lock->from_ms > LEASE_MS / 3
		       ? lock_renew(s->db, s->lock)
		       : 0;
}

/* ---- comparing ---- */

static struct candidate *find(const struct selection *s, XXH128_hash_t digest)
{
	size_t place;

	for (size_t probe = 0; hash_index_next(
		     &s->index, (uint32_t)digest.low64, &probe, &place);)
		if (XXH128_isEqual(s->candidates[place].digest, digest))
			return &s->candidates[place];
	return NULL;
}

static void note_known(const struct selection *s, XXH128_hash_t digest)
{
	struct candidate *c = find(s, digest);

	if (c != NULL)
		c->is_known = true;
}

static bool has_job(const struct selection *s, struct slice prefix,
		    struct slice key)
{
	return slice_has_prefix(key, prefix) &&
	       (s->queue->nested || name_has_job(prefix, key, ISSUED_UNKNOWN));
}

static int note_job(void *arg, const struct item *item)
{
	const struct selection *s = arg;

	if (!item->part && has_job(s, s->prefix, item->key))
		note_known(s, job_digest(item->value));
	return 0;
}

/* Several queues may share a prefix for their results. */
static int note_result(void *arg, const struct item *item)
{
	struct selection *s = arg;
	struct job_success *done = &s->success;

	if (item->part || !job_result_succeeded(item->value, done))
		return 0;
	if (buf_failed(&done->key_text) || buf_failed(&done->job_text))
		return err_no_memory("a result");
	if (has_job(s, s->queue->prefix, done->key))
		note_known(s, done->digest);
	return 0;
}

static int read_all(struct selection *s, struct slice prefix,
		    client_item_fn *fn)
{
	const struct range range = {.prefix = prefix, .whole = true};

	s->prefix = prefix;
	return client_scan(s->db, &range,
			   s->lock->token != 0 ? SCAN_INTERLEAVED : 0, fn,
			   keep_turn, s);
}

static int compare(struct selection *s, const struct change *jobs, size_t n)
{
	const struct client_queue *q = s->queue;
	const struct slice order[] = {q->dead, q->prefix, q->dead};
	int r = 0;

	for (size_t i = 0; i < n; i++) {
		XXH128_hash_t digest = job_digest(jobs[i].value);

		s->candidates[i] =
			(struct candidate){digest, find(s, digest) != NULL};
		if (!s->candidates[i].is_known)
			hash_index_add(&s->index, (uint32_t)digest.low64, i);
	}
	for (size_t i = 0; r == 0 && i < countof(order); i++)
		r = read_all(s, order[i], note_job);
	if (r == 0 && q->results.len != 0)
		r = read_all(s, q->results, note_result);
	return r != 0 ? r : keep_turn(s);
}

int new_jobs_select(struct new_jobs_turn *turn, kv *db,
		    const struct client_queue *queue, struct change *jobs,
		    size_t *n)
{
	struct selection s = {.db = db, .lock = &turn->lock, .queue = queue};
	size_t kept = 0;
	int r;

	if (queue->results.len != 0 && !json_is_text(queue->prefix))
		return err_set(
			KV_EUSAGE,
			"--new with --results requires a PREFIX in UTF-8");
	s.candidates = calloc(*n, sizeof(*s.candidates));
	if (s.candidates == NULL ||
	    hash_index_reserve(&s.index, *n, NULL) != 0) {
		free(s.candidates);
		return err_no_memory("the new jobs");
	}
	r = compare(&s, jobs, *n);
	for (size_t i = 0; r == 0 && i < *n; i++)
		if (!s.candidates[i].is_known)
			jobs[kept++] = jobs[i];
	*n = kept;
	free(s.candidates);
	hash_index_release(&s.index);
	buf_release(&s.success.key_text);
	buf_release(&s.success.job_text);
	return r;
}
