/*
 * searches.c - see searches.h.
 */
#include "coord/mirror/searches.h"

#include "base/clock.h"
#include "coord/mirror/hit_check.h"
#include "exec/exec.h"
#include "ops/ops.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define ACTIVE_MAX 16u

/* Waiting searches that are answered or moved on in one iteration. */
#define ADMIT_MAX 256u

/* A search that is repeated asks for twice as many hits, and this many more. */
#define SPARE_HITS 16u

enum search_state {
	STATE_ASKS,    /* for the barrier with `ticket` */
	STATE_SYNCS,   /* until the copy has reached `goal` */
	STATE_READY,   /* for its turn */
	STATE_BORROWS, /* the value of query.like, which is not in the copy */
	STATE_RUNS,    /* on the local store */
	STATE_CHECKS,
};

/* What only an active search needs. */
struct work {
	uint64_t generation; /* of the tailer, when it became active */
	uint64_t limit;	     /* of the local search */
	struct progress progress;
	struct hit_check check;
	struct lookup lookup;
	bool is_looking; /* the lookup is under way */
	bool has_looked; /* it has ended */
	bool has_upstream_failed;
	bool is_borrowed, like_exists;
	struct buf like;
};

struct search {
	struct task task;
	struct drive drive;
	TAILQ_ENTRY(search) next;
	struct searches *all;
	enum search_state state;
	struct request *asked; /* holds the query */
	uint64_t ticket, goal;
	uint64_t reported; /* tailer.bytes, at the last progress reply */
	bool met_damage;
	struct work *work;
	int code; /* it has failed */
	enum cause cause;
	char *why;
};

static struct store *store_of(const struct search *s)
{
	return s->all->tailer->options->store;
}

static void wake(const struct searches *all)
{
	all->tailer->options->events.wake(all->tailer->options->events.arg, 0);
}

static void set_error(struct search *s, int code, enum cause cause,
		      const char *why)
{
	if (s->code != 0)
		return;
	s->code = code;
	s->cause = cause;
	s->why = strdup(why);
}

/* ---- the runs of the request ---- */

static int check_query(const struct search *s, const struct search_query *q)
{
	char text[KEY_TEXT_MAX];

	if (q->near.len != 0 &&
	    capability_check(s->all->capabilities, CAN_VECTOR) != 0)
		return KV_EUSAGE;
	if (!copy_overlaps(&s->all->tailer->copy, q->prefix))
		return err_set(KV_EUSAGE,
			       "this front end does not index keys that begin "
			       "with '%s'; use one that was started with "
			       "--search for them",
			       key_text(q->prefix, text));
	return 0;
}

static int keep_query(struct search *s, const struct search_query *query)
{
	struct request req = {.op = OP_SEARCH_FULL_TEXT,
			      .search = query,
			      .rights = query->rights};
	size_t size;
	int r = check_query(s, query);

	if (r != 0)
		return r;
	s->asked = request_clone(&req, &size);
	return s->asked != NULL ? 0 : KV_ENOMEM;
}

static int do_search(struct txn *t, const struct search_query *query,
		     struct search_result *result)
{
	struct txn_run *run = (struct txn_run *)t;
	struct search *s = (struct search *)run->task;
	int r;

	if (s->code != 0)
		return err_cause_set(s->cause, s->code, "%s",
				     s->why != NULL ? s->why : "out of memory");
	if (s->work != NULL) {
		*result = s->work->check.result;
		return 0;
	}
	r = keep_query(s, query);
	return r != 0 ? r : run_miss(run);
}

static uint64_t do_now(struct txn *t)
{
	(void)t;
	return clock_wall_ms();
}

static bool begin_run(struct txn_run *run)
{
	static const struct txn_ops ops = {.search = do_search,
					   .now_ms = do_now};

	txn_begin(&run->txn, &ops, &run->memory, 0, 0);
	return true;
}

/* ---- lists ---- */

static struct search_list *list_of(const struct search *s)
{
	if (s->state <= STATE_SYNCS)
		return &s->all->syncing;
	return s->state == STATE_READY ? &s->all->ready : &s->all->active;
}

static void end_work(struct search *s)
{
	if (s->work == NULL)
		return;
	progress_release(&s->work->progress);
	hit_check_release(&s->work->check);
	buf_release(&s->work->like);
	free(s->work);
	s->work = NULL;
	s->all->nactive--;
	wake(s->all);
}

static void search_free(struct search *s)
{
	end_work(s);
	task_release(&s->task);
	request_free(s->asked);
	free(s->why);
	free(s);
}

static void discard(struct search *s)
{
	TAILQ_REMOVE(list_of(s), s, next);
	search_free(s);
}

/* Takes a search that is in no list. */
static void run_request(struct search *s)
{
	if (driver_advance(&s->all->driver, &s->task, &s->drive, NULL) == 0)
		return;
	task_reply(&s->task,
		   &(struct reply){.code = KV_ENOMEM, .message = err_text()});
	search_free(s);
}

static void finish(struct search *s)
{
	TAILQ_REMOVE(list_of(s), s, next);
	run_request(s);
}

static void move(struct search *s, enum search_state to)
{
	TAILQ_REMOVE(list_of(s), s, next);
	s->state = to;
	TAILQ_INSERT_TAIL(list_of(s), s, next);
}

/* Takes a search that is in no list. */
static void await_copy(struct search *s)
{
	s->state = STATE_ASKS;
	s->ticket = barrier_want(s->all->barrier);
	TAILQ_INSERT_TAIL(&s->all->syncing, s, next);
}

static void start_over(struct search *s)
{
	TAILQ_REMOVE(list_of(s), s, next);
	end_work(s);
	await_copy(s);
}

/* ---- lookups ---- */

static void on_seen(void *arg, size_t i, const struct item *item)
{
	struct search *s = arg;
	struct work *w = s->work;

	if (s->state == STATE_CHECKS) {
		hit_check_see(&w->check, i, item);
		return;
	}
	buf_clear(&w->like);
	w->like_exists = item != NULL;
	if (item != NULL)
		buf_append(&w->like, item->value.data,
			   MIN(item->value.len, SEARCH_TEXT_MAX));
}

static void on_looked(void *arg, const struct reply *reply)
{
	struct search *s = arg;

	if (reply->code != 0)
		set_error(s, reply->code, reply->cause, reply->message);
	s->work->has_upstream_failed = reply->code != 0;
	s->work->is_looking = false;
	s->work->has_looked = true;
	wake(s->all);
}

static void look_up(struct search *s)
{
	struct work *w = s->work;

	w->lookup.seen = on_seen;
	w->lookup.done = on_looked;
	w->lookup.arg = s;
	w->is_looking = true;
	lookup_start(&w->lookup, s->all->tailer->upstream);
}

/* ---- the steps of an active search ---- */

static void borrow(struct search *s)
{
	struct slice key = s->asked->search->like;
	struct work *w = s->work;
	char text[KEY_TEXT_MAX];
	int r = 0;

	if (!w->has_looked) {
		w->lookup.keys[0] = key;
		w->lookup.nkeys = 1;
		w->lookup.wants_values = true;
		look_up(s);
		return;
	}
	if (!w->like_exists)
		r = err_set(KV_ENOTFOUND, "key '%s' not found",
			    key_text(key, text));
	else if (buf_failed(&w->like))
		r = txn_no_memory();
	if (r != 0)
		set_error(s, r, err_cause(), err_text());
	w->is_borrowed = true;
	s->state = STATE_RUNS;
	wake(s->all);
}

static void execute(struct search *s, struct reply *reply)
{
	struct work *w = s->work;
	struct search_query query = *s->asked->search;
	struct request req = {.op = OP_SEARCH_FULL_TEXT,
			      .search = &query,
			      .rights = s->asked->rights,
			      .progress = &w->progress};

	query.rights = NULL;	      /* txn_search() sets them */
	if (!search_groups(&query)) { /* its hits will be checked */
		query.encoder.write = NULL;
		query.values |= s->task.req->stale_ok;
	}
	/* Otherwise it has more than the reply will. */
	if (w->limit == query.limit && query.values == s->asked->search->values)
		req.reply_max = query.reply_max;
	query.limit = w->limit;
	if (w->is_borrowed) {
		query.like = slice_of(NULL, 0);
		query.text = buf_slice(&w->like);
	}
	w->progress.spent = 0;
	store_execute(store_of(s), &req, reply);
}

static void run_locally(struct search *s)
{
	struct work *w = s->work;
	bool is_stale = s->task.req->stale_ok;
	struct reply reply;

	if (!progress_is_ready(&w->progress))
		return;
	execute(s, &reply);
	wake(s->all);
	if (reply.stage == REPLY_PAUSED) {
		if (w->progress.done != 0)
			task_progress(&s->task, w->progress.done,
				      clock_monotonic_ms());
	} else if (!is_stale && w->generation != s->all->tailer->generation) {
		start_over(s);
	} else if (reply.code != 0) {
		set_error(s, reply.code, reply.cause, reply.message);
	} else {
		hit_check_begin(&w->check, s->asked->search, &reply, is_stale);
		w->has_looked = false;
		s->state = STATE_CHECKS;
	}
}

/* Hits were dropped, and the local store may have others for their places. */
static bool wants_more(const struct search *s)
{
	const struct hit_check *c = &s->work->check;

	return c->result.nhits < c->query->limit && c->nfound == s->work->limit;
}

static void search_again(struct search *s)
{
	struct work *w = s->work;

	hit_check_release(&w->check);
	progress_release(&w->progress);
	w->limit = 2 * w->limit + SPARE_HITS;
	s->state = STATE_RUNS;
	wake(s->all);
}

static void check(struct search *s)
{
	struct work *w = s->work;
	struct hit_check *c = &w->check;
	int r = w->has_looked ? hit_check_take(c, w->lookup.nkeys) : 0;

	if (r == 0 && hit_check_next(c, &w->lookup)) {
		task_progress(&s->task, s->all->tailer->bytes,
			      clock_monotonic_ms());
		look_up(s);
	} else if (r != 0) {
		set_error(s, r, err_cause(), err_text());
		finish(s);
	} else if (c->is_damaged) {
		set_error(s, KV_EDAMAGED, CAUSE_NONE,
			  "the search index is damaged");
		wake(s->all);
	} else if (wants_more(s)) {
		search_again(s);
	} else {
		s->all->dropped += c->next - c->result.nhits;
		finish(s);
	}
}

/* The first time, it waits for a new copy. */
static void recover(struct search *s)
{
	if (s->work->generation == s->all->tailer->generation)
		tailer_rebuild(s->all->tailer);
	s->met_damage = true;
	s->code = 0;
	free(s->why);
	s->why = NULL;
	start_over(s);
}

static void step(struct search *s)
{
	if (s->work->is_looking)
		return;
	if (s->all->is_closed)
		set_error(s, KV_EUNAVAILABLE, CAUSE_NONE,
			  "the server is stopping");
	if (task_cancel_if_abandoned(&s->task))
		discard(s);
	else if (s->code == KV_EDAMAGED && !s->met_damage &&
		 !s->work->has_upstream_failed && !s->all->is_closed)
		recover(s);
	else if (s->code != 0)
		finish(s);
	else if (s->state == STATE_BORROWS)
		borrow(s);
	else if (s->state == STATE_RUNS)
		run_locally(s);
	else
		check(s);
}

/* ---- waiting ---- */

static void activate(struct search *s)
{
	struct searches *all = s->all;
	const struct search_query *q = s->asked->search;

	if (!s->task.req->stale_ok &&
	    !tailer_has_reached(all->tailer, s->goal)) {
		start_over(s);
		return;
	}
	s->work = calloc(1, sizeof(*s->work));
	if (s->work == NULL) {
		set_error(s, KV_ENOMEM, CAUSE_NONE, "out of memory");
		finish(s);
		return;
	}
	all->nactive++;
	s->work->generation = all->tailer->generation;
	s->work->limit = q->limit;
	move(s, q->like.len != 0 && !copy_covers(&all->tailer->copy, q->like)
			? STATE_BORROWS
			: STATE_RUNS);
}

static void refuse_behind(struct search *s)
{
	const struct tailer *tailer = s->all->tailer;
	char why[ERR_TEXT_MAX + 64];

	snprintf(why, sizeof(why), "the search index cannot be updated: %s",
		 tailer->why);
	set_error(s, KV_EUNAVAILABLE, CAUSE_NONE, why);
}

/* False: it has to wait, and so do those after it, whose goals are no lower. */
static bool end_sync(struct search *s)
{
	const struct tailer *tailer = s->all->tailer;
	bool is_current =
		s->state == STATE_SYNCS && tailer_has_reached(tailer, s->goal);

	if (s->state == STATE_SYNCS && !is_current && tailer->code != 0)
		refuse_behind(s);
	if (s->code != 0)
		finish(s);
	else if (is_current)
		move(s, STATE_READY);
	else
		return false;
	return true;
}

void searches_resume(struct searches *all)
{
	struct search *s, *after;
	unsigned left = ADMIT_MAX;

	for (s = TAILQ_FIRST(&all->syncing); s != NULL && left != 0;
	     s = after) {
		after = TAILQ_NEXT(s, next);
		if (!end_sync(s))
			break;
		left--;
	}
	if (left == 0)
		wake(all);
	for (s = TAILQ_FIRST(&all->ready);
	     s != NULL && all->nactive < ACTIVE_MAX; s = after) {
		after = TAILQ_NEXT(s, next);
		activate(s);
	}
	for (s = TAILQ_FIRST(&all->active); s != NULL; s = after) {
		after = TAILQ_NEXT(s, next);
		step(s);
	}
}

void searches_synced(struct searches *all, uint64_t ticket,
		     const struct reply *reply)
{
	struct search *s;

	TAILQ_FOREACH (s, &all->syncing, next) {
		if (s->state != STATE_ASKS || s->ticket > ticket)
			continue;
		s->state = STATE_SYNCS;
		s->goal = reply->version;
		if (reply->code != 0)
			set_error(s, reply->code, reply->cause, reply->message);
	}
}

/* A client's timeout runs only while the copy stands still. */
static void tick_waiting(struct searches *all, struct search_list *list,
			 uint64_t now_ms)
{
	struct search *s, *after;

	for (s = TAILQ_FIRST(list); s != NULL; s = after) {
		after = TAILQ_NEXT(s, next);
		if (task_cancel_if_abandoned(&s->task)) {
			discard(s);
		} else if (s->state == STATE_READY ||
			   s->reported != all->tailer->bytes) {
			s->reported = all->tailer->bytes;
			task_progress(&s->task, s->reported, now_ms);
		}
	}
}

void searches_tick(struct searches *all, uint64_t now_ms)
{
	tick_waiting(all, &all->syncing, now_ms);
	tick_waiting(all, &all->ready, now_ms);
	if (!TAILQ_EMPTY(&all->syncing))
		wake(all);
}

/* ---- beginning and end ---- */

void searches_submit(struct searches *all, const struct request *req,
		     coord_reply_fn *fn, void *arg)
{
	struct search *s = calloc(1, sizeof(*s));

	if (s == NULL || task_keep(&s->task, req) != 0) {
		free(s);
		request_refuse(req, fn, arg, KV_ENOMEM,
			       "out of memory for a request");
		return;
	}
	s->task.fn = fn;
	s->task.arg = arg;
	s->all = all;
	if (all->is_closed)
		set_error(s, KV_EUNAVAILABLE, CAUSE_NONE,
			  "the server is stopping");
	run_request(s);
}

static void enqueue(struct txn_run *run)
{
	struct search *s = (struct search *)run->task;

	assert(s->asked != NULL && s->work == NULL);
	if (run->req->stale_ok) {
		s->state = STATE_READY;
		TAILQ_INSERT_TAIL(&s->all->ready, s, next);
		wake(s->all);
	} else {
		await_copy(s);
	}
}

static void answer(struct txn_run *run)
{
	struct search *s = (struct search *)run->task;
	const struct tailer *tailer = s->all->tailer;

	run->reply.stale = run->req->stale_ok;
	run->reply.lag = tailer_lag(tailer);
	run->reply.lag_ms =
		tailer->written.is_whole ? tailer_lag_ms(tailer) : UINT64_MAX;
	task_reply(&s->task, &run->reply);
	search_free(s);
}

void searches_init(struct searches *all, struct tailer *tailer,
		   struct barrier *barrier,
		   const struct capabilities *capabilities)
{
	static const struct driver_ops ops = {.size = sizeof(struct txn_run),
					      .begin = begin_run,
					      .fetch = enqueue,
					      .commit = answer};

	*all = (struct searches){.driver.ops = &ops,
				 .tailer = tailer,
				 .barrier = barrier,
				 .capabilities = capabilities};
	TAILQ_INIT(&all->syncing);
	TAILQ_INIT(&all->ready);
	TAILQ_INIT(&all->active);
}

static void fail_all(struct search_list *list)
{
	struct search *s, *after;

	for (s = TAILQ_FIRST(list); s != NULL; s = after) {
		after = TAILQ_NEXT(s, next);
		set_error(s, KV_EUNAVAILABLE, CAUSE_NONE,
			  "the server is stopping");
		finish(s);
	}
}

void searches_close(struct searches *all)
{
	all->is_closed = true;
	fail_all(&all->syncing);
	fail_all(&all->ready);
	wake(all);
}

void searches_release(struct searches *all)
{
	fail_all(&all->active);
	driver_release(&all->driver);
}
