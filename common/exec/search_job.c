/*
 * search_job.c - a transaction's search of the secondary index, in place or as
 * a job; see exec/search_job.h.
 *
 * A search always begins in a run of its request, because the coordinator and
 * store_execute() have then checked that the store may be read. A waiting job
 * is therefore only called, and its slot reserved until the request returns.
 */
#include "exec/search_job.h"

#include "base/cause.h"
#include "exec/txn_internal.h"
#include "store/secondary.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Smaller results are encoded faster than they are handed to a thread. */
#define ENCODE_BYTES_MIN ((size_t)32 << 10)
#define HIT_OVERHEAD 64u
/* For the start of the reply, and for earlier replies that are still unsent. */
#define HEADROOM_MAX ((size_t)8 << 20)

enum job_state {
	JOB_WAITS,  /* for the index or a slot */
	JOB_CALLED, /* a slot is reserved for it */
	JOB_IDLE,   /* it has no slot, and its request may run again */
	JOB_BEGUN,  /* it has a view, and waits for a thread */
	JOB_RUNS,
	JOB_DONE,
};

struct search_job {
	TAILQ_ENTRY(search_job) next;
	struct search_queue *queue; /* NULL: that has been freed */
	enum job_state state;
	bool due;	/* its request may run, to report progress */
	bool abandoned; /* by its request, while it runs */
	bool only_filters;
	bool retried; /* see may_have_healed() */
	_Atomic bool cancelled;

	/* From JOB_BEGUN on. */
	const struct secondary_ops *ops;
	struct secondary_search *search;
	struct request *owned; /* holds what `query` points to */
	struct search_query query;
	uint64_t applied, rollbacks, term; /* of the store, at the view */

	/* After search_end(). */
	bool encodes; /* the job runs a second time, for this: */
	struct buf encoded;
	struct search_result result;
	int code;
	struct err_saved why;
};

TAILQ_HEAD(job_list, search_job);

struct search_queue {
	struct store *store;
	struct job_list waiting, others;
	unsigned slots; /* in use */
	uint64_t indexed;
	bool closed;
};

/* ---- jobs ---- */

static bool has_slot(enum job_state state)
{
	return state == JOB_CALLED || state == JOB_BEGUN || state == JOB_RUNS;
}

static void delist(struct search_job *job)
{
	struct search_queue *q = job->queue;
	struct job_list *list =
		job->state == JOB_WAITS ? &q->waiting : &q->others;

	TAILQ_REMOVE(list, job, next);
	q->slots -= has_slot(job->state);
}

/* One that has to wait again has had its turn, so it goes to the front. */
static void move(struct search_job *job, enum job_state to)
{
	struct search_queue *q = job->queue;
	struct job_list *list = to == JOB_WAITS ? &q->waiting : &q->others;

	if (job->state == to)
		return;
	delist(job);
	job->state = to;
	q->slots += has_slot(to);
	TAILQ_INSERT_HEAD(list, job, next);
}

static void drop_search(struct search_job *job)
{
	if (job->search != NULL)
		job->ops->search_free(job->search);
	request_free(job->owned);
	job->search = NULL;
	job->owned = NULL;
	buf_release(&job->encoded);
	job->result = (struct search_result){0};
	job->cancelled = job->encodes = false;
}

static void job_free(struct search_job *job)
{
	drop_search(job);
	if (job->queue != NULL)
		delist(job);
	free(job);
}

static void cancel(struct search_job *job)
{
	job->cancelled = true;
	job->ops->search_cancel(job->search);
}

static bool is_worth_encoding(const struct search_job *job)
{
	const struct search_result *r = &job->result;
	size_t bytes = 0;

	for (size_t i = 0; i < r->nhits && bytes < ENCODE_BYTES_MIN; i++)
		bytes += HIT_OVERHEAD + search_hit_size(&r->hits[i]);
	return bytes >= ENCODE_BYTES_MIN && job->query.encoder.write != NULL;
}

/* Leaves results that may be refused to the operation. */
static void encode(struct search_job *job)
{
	const struct search_query *q = &job->query;
	struct search_result *r = &job->result;
	size_t bytes = 0;

	buf_init_headroom(&job->encoded,
			  (uint32_t)MIN(r->nhits * HIT_OVERHEAD, HEADROOM_MAX));
	for (size_t i = 0; i < r->nhits; i++) {
		const struct search_hit *hit = &r->hits[i];

		bytes += search_hit_size(hit);
		if (job->cancelled || buf_failed(&job->encoded) ||
		    (q->reply_max != 0 && bytes > q->reply_max) ||
		    (hit->text != NULL && hit->text->damaged) ||
		    search_text_has_changed(hit->text)) {
			buf_release(&job->encoded);
			return;
		}
		q->encoder.write(&job->encoded, hit, i == 0, q->encoder.flags);
	}
	if (!buf_failed(&job->encoded))
		r->encoded = &job->encoded;
}

void search_job_run(struct search_job *job)
{
	if (job->encodes)
		encode(job);
	else
		job->ops->search_run(job->search);
}

static enum job_state after_run(struct search_job *job)
{
	if (job->cancelled)
		return JOB_IDLE;
	if (job->encodes)
		return JOB_DONE;
	job->code = job->ops->search_end(job->search, &job->result);
	if (job->code == SECONDARY_AGAIN)
		return JOB_IDLE;
	if (job->code != 0)
		err_save(&job->why);
	job->encodes = job->code == 0 && is_worth_encoding(job);
	return job->encodes ? JOB_BEGUN : JOB_DONE;
}

void search_job_end(struct search_job *job)
{
	if (job->abandoned) {
		job_free(job);
		return;
	}
	move(job, after_run(job));
	if (job->state == JOB_IDLE)
		drop_search(job);
}

bool search_job_is_ready(const struct search_job *job)
{
	return job->due || job->state == JOB_CALLED || job->state == JOB_IDLE ||
	       job->state == JOB_DONE;
}

void search_job_drop(struct progress *p)
{
	struct search_job *job = p->search;

	p->search = NULL;
	if (job->state == JOB_RUNS) {
		job->abandoned = true;
		cancel(job);
	} else {
		job_free(job);
	}
}

/* ---- the queue ---- */

struct search_queue *search_queue_new(void)
{
	struct search_queue *q = calloc(1, sizeof(*q));

	if (q != NULL) {
		TAILQ_INIT(&q->waiting);
		TAILQ_INIT(&q->others);
	}
	return q;
}

void search_queue_set_store(struct search_queue *q, struct store *s)
{
	struct search_job *job;

	TAILQ_CONCAT(&q->others, &q->waiting, next);
	TAILQ_FOREACH (job, &q->others, next) {
		assert(job->state != JOB_RUNS);
		drop_search(job);
		job->state = JOB_IDLE;
	}
	q->slots = 0;
	if (q->store != NULL)
		store_set_searches(q->store, NULL);
	q->store = s;
	if (s != NULL)
		store_set_searches(s, q);
}

void search_queue_free(struct search_queue *q)
{
	struct search_job *job;

	search_queue_set_store(q, NULL);
	TAILQ_FOREACH (job, &q->others, next)
		job->queue = NULL;
	free(q);
}

/* The first waiting job that lags, or that does not; or NULL. */
static struct search_job *first_waiting(const struct search_queue *q, bool lags)
{
	bool is_ruled_out[2] = {false, false};
	struct search_job *job;

	TAILQ_FOREACH (job, &q->waiting, next) {
		if (is_ruled_out[job->only_filters])
			continue;
		if (store_search_lags(q->store, job->only_filters) == lags)
			break;
		is_ruled_out[job->only_filters] = true;
	}
	return job;
}

bool search_queue_lags(const struct search_queue *q)
{
	return first_waiting(q, true) != NULL;
}

bool search_queue_admit(struct search_queue *q)
{
	unsigned before = q->slots;
	struct search_job *job;

	while (q->slots < SEARCH_SLOTS &&
	       (job = first_waiting(q, false)) != NULL)
		move(job, JOB_CALLED);
	return q->slots != before;
}

void search_queue_tick(struct search_queue *q, uint64_t indexed)
{
	struct search_job *job, *after;

	q->indexed = indexed;
	TAILQ_FOREACH (job, &q->waiting, next)
		job->due = true;
	for (job = TAILQ_FIRST(&q->others); job != NULL; job = after) {
		after = TAILQ_NEXT(job, next);
		/* Its client may not be reading replies. */
		if (job->state == JOB_CALLED && job->due)
			move(job, JOB_IDLE);
		job->due = true;
	}
}

bool search_queue_is_empty(const struct search_queue *q)
{
	return TAILQ_EMPTY(&q->waiting) && TAILQ_EMPTY(&q->others);
}

void search_queue_interrupt(struct search_queue *q)
{
	struct search_job *job;

	TAILQ_FOREACH (job, &q->others, next)
		if (job->state == JOB_RUNS)
			cancel(job);
}

void search_queue_close(struct search_queue *q)
{
	q->closed = true;
	search_queue_interrupt(q);
	search_queue_tick(q, q->indexed);
}

struct search_job *search_queue_next(struct search_queue *q)
{
	struct search_job *job;

	if (q->slots == 0 || q->closed)
		return NULL;
	TAILQ_FOREACH (job, &q->others, next)
		if (job->state == JOB_BEGUN)
			break;
	if (job != NULL)
		job->state = JOB_RUNS;
	return job;
}

/* ---- runs of the request ---- */

/* The request's job; a new one joins the end of the queue. NULL: no memory. */
static struct search_job *job_of(struct store_txn *x)
{
	struct progress *p = x->txn.progress;

	if (p->search == NULL) {
		p->search = calloc(1, sizeof(*p->search));
		if (p->search == NULL)
			return NULL;
		p->search->queue = store_searches(x->s);
		TAILQ_INSERT_TAIL(&p->search->queue->waiting, p->search, next);
	}
	p->search->due = false;
	return p->search;
}

static int pause_for_job(struct store_txn *x)
{
	x->txn.progress->done = MAX(store_searches(x->s)->indexed, 1);
	return txn_pause(&x->txn);
}

static int begin(struct search_job *job, const struct search_query *query)
{
	struct store *s = job->queue->store;
	struct request req = {.op = OP_SEARCH_FULL_TEXT,
			      .search = query,
			      .rights = query->rights};
	size_t size;
	int r;

	job->owned = request_clone(&req, &size);
	if (job->owned == NULL)
		return KV_ENOMEM;
	job->query = *job->owned->search;
	job->query.rights = job->owned->rights;
	job->ops = store_secondary(s)->ops;
	r = job->ops->search_begin(store_secondary(s), &job->query,
				   &job->search);
	if (r != 0)
		return r;
	job->applied = store_applied(s);
	job->rollbacks = store_rollbacks(s);
	job->term = commit_leading_term(s);
	move(job, JOB_BEGUN);
	return 0;
}

static bool may_begin(const struct search_job *job)
{
	const struct search_queue *q = job->queue;
	bool is_next =
		job->state == JOB_IDLE ||
		(job->state == JOB_WAITS && job == first_waiting(q, false));

	return (job->state == JOB_CALLED ||
		(is_next && q->slots < SEARCH_SLOTS)) &&
	       !store_search_lags(q->store, job->only_filters);
}

/* Sequence numbers are reused after a rollback, so a dependency on one would no
 * longer protect the result. A leader confirms only its current term before it
 * replies. The reply limit rises when buffers are freed. */
static bool is_outdated(const struct search_job *job,
			const struct search_query *query)
{
	const struct store *s = job->queue->store;

	return job->rollbacks != store_rollbacks(s) ||
	       job->term != commit_leading_term(s) ||
	       (job->code == KV_ETOOBIG &&
		job->query.reply_max != query->reply_max);
}

/* The search met a damaged value, but the store knows of none any more. True
 * only once, because the store does not list every kind of damage. */
static bool may_have_healed(struct search_job *job)
{
	const struct search_result *r = &job->result;
	struct store *s = job->queue->store;
	bool damaged = job->code == KV_EDAMAGED;

	if (job->retried || store_damage_found(s) == 0)
		return false;
	for (size_t i = 0; i < r->nhits && !damaged; i++)
		damaged = r->hits[i].text != NULL && r->hits[i].text->damaged;
	job->retried = damaged && store_damaged(s) == 0;
	return job->retried;
}

/* Whether the reply would be made from a value that is no longer intact. */
static bool has_new_damage(const struct search_job *job,
			   const struct search_query *query)
{
	if (job->result.encoded != NULL && job->encoded.len != 0 &&
	    query->reply_max == job->query.reply_max)
		return false;
	for (size_t i = 0; job->code == 0 && i < job->result.nhits; i++)
		if (search_text_has_changed(job->result.hits[i].text))
			return true;
	return false;
}

static int search_paused(struct store_txn *x, const struct search_query *query,
			 struct search_result *result)
{
	struct search_job *job;
	int r = 0;

	if (store_searches(x->s)->closed)
		return err_set(KV_EUNAVAILABLE, "the server is stopping");
	job = job_of(x);
	if (job == NULL)
		return txn_no_memory();
	job->only_filters = search_only_filters(query);
	if (job->state == JOB_DONE &&
	    (is_outdated(job, query) || may_have_healed(job) ||
	     has_new_damage(job, query))) {
		drop_search(job);
		move(job, JOB_IDLE);
	}
	if (job->state == JOB_DONE) {
		txn_depends(x, job->applied);
		*result = job->result;
		if (query->reply_max != job->query.reply_max)
			result->encoded = NULL;
		return job->code != 0 ? err_restore(job->code, &job->why) : 0;
	}
	if (may_begin(job))
		r = begin(job, query);
	else if (job->search == NULL)
		move(job, JOB_WAITS);
	if (r == 0)
		return pause_for_job(x);
	txn_depends_on_all(x); /* a key may be missing */
	search_job_drop(x->txn.progress);
	return r;
}

void search_await_index(struct store_txn *x, bool filters)
{
	struct progress *p = x->txn.progress;
	const struct search_queue *q = store_searches(x->s);
	struct secondary *index = store_secondary(x->s);

	if (filters && index != NULL)
		index->ops->expect_filter(index);
	if (q != NULL && !q->closed && store_search_lags(x->s, false) &&
	    job_of(x) != NULL) {
		move(p->search, JOB_WAITS);
		(void)pause_for_job(x);
	} else if (p->search != NULL) {
		search_job_drop(p);
	}
}

int txn_do_search(struct txn *t, const struct search_query *query,
		  struct search_result *result)
{
	struct store_txn *x = txn_of(t);
	struct secondary *index = store_secondary(x->s);

	*result = (struct search_result){0};
	if (index == NULL)
		return err_set(KV_EUSAGE, "search is disabled; start the "
					  "server with --search all");
	if (t->writes.n != 0)
		return err_set(
			KV_EUSAGE,
			"cannot search after a write in the same transaction; "
			"search before or after the transaction");
	if (store_searches(x->s) != NULL && t->progress != NULL &&
	    !t->indivisible) {
		if (search_filters(query) && !search_only_filters(query))
			index->ops->expect_filter(index);
		return search_paused(x, query, result);
	}
	/* What is not among the hits may be missing for any write. */
	txn_depends_on_all(x);
	return store_search(x->s, query, result);
}
