/*
 * sim_locks.c - clients of a simulated run that need locks, and do jobs.
 *
 * They ask for what kv-lock asks for, and count their time as it does: from
 * before they asked, each by a clock that is a little slow or fast. Some are
 * gone without a word, some give back late, and some write when their time is
 * over. All that somebody had is noted and judged at the end: of one lock, or
 * job, each had it after the other, and wrote nothing under its token once the
 * next one had his; a job was held until it was done, and by nobody after that.
 *
 * One of the locks is also shared. It never has more holders than any of them
 * tolerates.
 *
 * Jobs are also delayed, fail, and lose their workers. Whichever node leads,
 * their attempts only grow, none is taken during its delay or backoff or after
 * LIMIT failures, and one that has left the queue unfinished is among the dead
 * letters, which are taken last. A job has no result while it is in the queue,
 * and then one, from the write that took it out.
 *
 * In a masterless cluster they only take, renew and release locks.
 */
#include "check/sim/sim_run_impl.h"

#include "base/err.h"
#include "check/sim/sim_impl.h"
#include "coord/primary/primary_heal.h"
#include "txn/lock_name.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define WORKERS 3u
#define LOCKS 2u
#define SHARED "l1"
#define QUEUE "j"
#define DEAD "i"    /* as long as QUEUE */
#define RESULTS "h" /* likewise */
#define LIMIT 2u    /* of failures */
#define DELAY_MAX_MS 3000u
/* Two clocks that count whole milliseconds. */
#define ROUNDING_MS 2u
#define FENCED "f" /* the key that is written under locks */
#define TTL_MIN_MS 400u
#define TTL_MORE_MS 1000u
#define REST_MS 300u /* of a job that has failed */
#define PAUSE_US 200000u
/* Of a thousand: as much may a clock be slow or fast. */
#define DRIFT 5u
/* So often the same is asked for, at most. */
#define TRIES 5u

enum worker_task { PUSH, TAKE, RENEW, WRITE, LOOK, END, PUT_OFF, LEAVE, DIE };

static const char *const tasks[] = {
	[PUSH] = "push",
	[TAKE] = "take",
	[RENEW] = "renew",
	[WRITE] = "write under",
	[LOOK] = "read the result of",
	[END] = "end",
	[PUT_OFF] = "put off",
	[LEAVE] = "leave",
	[DIE] = "report the death for",
};

/* Somebody had the lock or job; or the job was pushed. */
struct hold {
	char name[SIM_NAME_MAX];
	uint64_t token;		    /* 0: it was pushed */
	uint64_t from_us, until_us; /* in true time */
	uint64_t written;	    /* the version of its last write */
	uint64_t attempt;
	unsigned slots;
	uint64_t next_try_us; /* the job is not to be taken before */
	unsigned failures;    /* that the server has acknowledged */
	bool moved;	      /* the server has reported the job as dead */
	bool dead;	      /* it was taken from the dead letters */
	bool pushed;
	bool ended;   /* the server was told that the job is done, */
	bool deleted; /* and has deleted it */
};

struct worker {
	enum worker_task task;
	struct sim_op *op;
	uint64_t next_us, asked_us;
	unsigned tries; /* so often it has asked for this task in vain */
	char holder[SIM_NAME_MAX], name[SIM_NAME_MAX];
	bool queues;	  /* it wants jobs, and not a lock */
	size_t has;	  /* the place in holds, from 1; 0: nothing */
	uint64_t version; /* of its job */
	uint64_t ttl_ms, wait_ms, delay_ms;
	bool may_have_more; /* than its job: a take may have run unanswered */
	bool takes_dead;    /* the queue is empty: it takes dead letters */
	uint64_t lasts_us;  /* the ttl by its clock, in true time */
	bool looks;	    /* at the result of its job next */
	uint64_t
		left_in; /* the version of the write with which that job left */
	bool had_lock, finished; /* once nothing new is begun */
};

struct sim_locks {
	struct worker workers[WORKERS];
	struct hold *holds;
	size_t nholds, cap;
	int64_t skew_min_ms, skew_max_ms; /* of any wall clock so far */
	bool lost_state;
	bool over; /* nothing new is begun */
};

static struct hold *hold_of(const struct sim_run *run, const struct worker *w)
{
	return &run->load.locks->holds[w->has - 1];
}

/* How many holders it tolerates. That follows from its name, as its seat does.
 */
static unsigned slots_of(const struct worker *w)
{
	static const unsigned choices[] = {1, 2, 2, 2, SLOTS_ANY};

	return w->queues || strcmp(w->name, SHARED) != 0
		       ? 1
		       : choices[(size_t)w->holder[strlen(w->holder) - 1] %
				 countof(choices)];
}

/* What is left of its time. */
static uint64_t left_us(const struct sim_run *run, const struct worker *w)
{
	uint64_t until = hold_of(run, w)->until_us;
	uint64_t now = sim_now_us(run->net);

	return until > now ? until - now : 0;
}

static struct hold *note(struct sim_run *run, struct slice name)
{
	struct sim_locks *l = run->load.locks;
	struct hold *h;

	l->holds =
		sim_grow(l->holds, &l->cap, l->nholds + 1, sizeof(*l->holds));
	h = &l->holds[l->nholds++];
	*h = (struct hold){.from_us = sim_now_us(run->net)};
	snprintf(h->name, sizeof(h->name), "%.*s", (int)name.len, name.data);
	return h;
}

/* ---- what to do ---- */

/* A kv-lock that has lost its lock, or given it back, ends. */
static void be_another(struct sim_run *run, struct worker *w)
{
	snprintf(w->holder, sizeof(w->holder), "w%u.%llu",
		 (unsigned)(w - run->load.locks->workers),
		 (unsigned long long)++run->load.serial);
	w->has = 0;
	w->may_have_more = w->looks = false;
	w->ttl_ms = TTL_MIN_MS + sim_run_draw(run, TTL_MORE_MS);
	w->lasts_us =
		w->ttl_ms * (1000 - DRIFT + sim_run_draw(run, 2 * DRIFT + 1));
	w->queues = !run->masterless && sim_run_draw(run, 2) != 0;
	snprintf(w->name, sizeof(w->name), "l%llu",
		 (unsigned long long)sim_run_draw(run, LOCKS));
}

/* Each lock is had once more, and then all jobs are done. */
static enum worker_task choose_last(struct sim_run *run, struct worker *w)
{
	size_t number = (size_t)(w - run->load.locks->workers);

	if (w->has != 0)
		return w->queues ? END : LEAVE;
	w->queues = number >= LOCKS || w->had_lock;
	w->finished = w->queues && run->masterless;
	snprintf(w->name, sizeof(w->name), "l%zu", number);
	return TAKE;
}

static enum worker_task choose(struct sim_run *run, struct worker *w)
{
	static const enum worker_task usual[] = {RENEW, WRITE, WRITE, WRITE,
						 LEAVE};
	static const enum worker_task ends[] = {END, END, PUT_OFF, PUT_OFF,
						DIE};
	bool late = w->has != 0 && left_us(run, w) == 0;

	if (w->looks)
		return LOOK;
	if (late && !run->masterless && sim_run_draw(run, 2) != 0)
		return WRITE;
	if (late || (w->has != 0 && sim_run_draw(run, 16) == 0))
		be_another(run, w);
	if (run->load.locks->over)
		return choose_last(run, w);
	if (w->has == 0)
		return !run->masterless && sim_run_draw(run, 4) == 0 ? PUSH
								     : TAKE;
	if (left_us(run, w) < w->lasts_us / 3 * 2)
		return RENEW;
	if (run->masterless)
		return sim_run_draw(run, 3) == 0 ? RENEW : LEAVE;
	if (w->queues && sim_run_draw(run, 3) == 0)
		return ends[sim_run_draw(run, 5)];
	return usual[sim_run_draw(run, 5)];
}

/* ---- asking ---- */

static void fill_job(const struct worker *w, struct request *req)
{
	if (w->task == PUSH)
		req->delay_ms = w->delay_ms;
	if (w->task == PUT_OFF) {
		req->ttl_ms = REST_MS;
		req->job = (struct job_options){.end = JOB_EXITED, .status = 1};
	}
	if (w->task == DIE)
		req->job.end = JOB_DIED;
	if (w->queues && (w->task == TAKE || w->task >= LEAVE)) {
		req->changes->key = slice_of(NULL, 0);
		req->range.prefix = slice_str(w->takes_dead ? DEAD : QUEUE);
	}
	if (!w->queues || w->task != TAKE)
		return;
	req->op = OP_TAKE;
	req->changes->condition = KV_IF_PRESENT;
	if (!w->takes_dead)
		req->job = (struct job_options){.tries = LIMIT,
						.dead = slice_str(DEAD),
						.results = slice_str(RESULTS)};
}

static void fill(struct sim_run *run, const struct worker *w,
		 struct request *req, char value[SIM_NAME_MAX])
{
	static const enum op ops[] = {
		[PUSH] = OP_PUSH,    [TAKE] = OP_LOCK,	[RENEW] = OP_LOCK,
		[WRITE] = OP_SET,    [END] = OP_UNLOCK, [PUT_OFF] = OP_UNLOCK,
		[LEAVE] = OP_UNLOCK, [DIE] = OP_UNLOCK,
	};
	struct change *c = req->changes;

	req->op = ops[w->task];
	if (w->task == PUSH || w->task == WRITE) {
		snprintf(value, SIM_NAME_MAX, "v%llu",
			 (unsigned long long)++run->load.serial);
		c->key = slice_str(w->task == PUSH ? QUEUE : FENCED);
		c->value = slice_str(value);
	}
	if (w->task == WRITE)
		req->lock = slice_str(w->name);
	if (w->task != PUSH && w->task != TAKE && w->task < LEAVE)
		req->token = hold_of(run, w)->token;
	if (w->task == TAKE || w->task == RENEW)
		req->ttl_ms = w->ttl_ms;
	if (w->task == TAKE)
		req->wait_ms = w->wait_ms;
	if (w->task == END) {
		c->condition = KV_IF_VERSION;
		c->if_version = w->version;
	}
	fill_job(w, req);
}

static void ask(struct sim_run *run, struct worker *w)
{
	const struct seat seat = {slice_str(w->name), slots_of(w)};
	char room[SIM_NAME_MAX + SEAT_SUFFIX_BYTES];
	struct change c = {.key = seat_name(seat, slice_str(w->holder), room),
			   .value = slice_str(w->holder)};
	struct request req = {.changes = &c, .nchanges = 1};
	unsigned node = sim_any_node(run);
	char value[SIM_NAME_MAX];
	struct slice key;

	w->asked_us = sim_now_us(run->net);
	w->wait_ms = sim_run_draw(run, w->ttl_ms / 3);
	if (w->task == PUSH)
		w->delay_ms = sim_run_draw(run, 3) == 0
				      ? sim_run_draw(run, DELAY_MAX_MS)
				      : 0;
	/* What it has is given back before it says so. */
	if (w->has != 0 && w->task >= END && left_us(run, w) != 0)
		hold_of(run, w)->until_us = w->asked_us;
	if (w->task == END)
		hold_of(run, w)->ended = true;
	if (w->task == LOOK) {
		snprintf(value, sizeof(value), RESULTS "%s", w->name + 1);
		key = slice_str(value);
		req = (struct request){.op = OP_GET, .keys = &key, .nkeys = 1};
	} else {
		fill(run, w, &req, value);
	}
	sim_log(run->net, "%s asks n%u: %s %s, token %llu", w->holder, node,
		tasks[w->task], w->queues && w->has == 0 ? QUEUE : w->name,
		(unsigned long long)req.token);
	w->op = sim_submit(run->net, node, &req);
}

/* ---- answers ---- */

static void take(struct sim_run *run, struct worker *w)
{
	const struct sim_op *op = w->op;
	struct hold *h;

	if (w->queues && !op->found) { /* there is no job */
		w->finished = w->takes_dead;
		w->takes_dead = run->load.locks->over;
		return;
	}
	if (w->queues)
		snprintf(w->name, sizeof(w->name), "%.*s", (int)op->key.len,
			 op->key.data);
	h = note(run, slice_str(w->name));
	h->token = w->queues ? op->token : op->version;
	h->until_us = w->asked_us + w->lasts_us;
	h->slots = slots_of(w);
	h->attempt = w->queues ? op->count + 1 : 0;
	h->dead = w->queues && w->takes_dead;
	if (h->dead) /* it is judged with the job that it was */
		h->name[0] = QUEUE[0];
	w->version = op->version;
	w->has = run->load.locks->nholds;
	w->had_lock = run->load.locks->over;
	w->looks = w->queues;
}

/* An unlock has taken the job out of the queue. */
static void note_left(struct worker *w)
{
	w->looks = !w->takes_dead;
	w->left_in = w->op->version;
}

static void judge_result(struct sim_run *run, const struct worker *w)
{
	const struct sim_op *op = w->op;
	const char *fault = NULL;

	if (w->has == 0 || hold_of(run, w)->dead)
		fault = !op->found ? "has left the queue without a result"
			: w->has == 0 && op->version != w->left_in
				? "has a result from another write"
				: NULL;
	else if (op->found && left_us(run, w) != 0)
		fault = "has a result while it is in the queue";
	if (fault != NULL && !run->load.locks->lost_state)
		sim_break(run->net, "the job '%s' %s", w->name, fault);
}

static void note_failure(struct sim_run *run, const struct worker *w,
			 uint64_t backoff_ms)
{
	struct hold *h = hold_of(run, w);

	if (w->op->count == 0) /* it was too late, or a repeat */
		return;
	h->failures = 1;
	h->moved = w->op->key.len != 0;
	h->next_try_us = w->asked_us + backoff_ms * 1000;
}

static void succeed(struct sim_run *run, struct worker *w)
{
	const struct sim_op *op = w->op;
	struct hold *h;

	switch (w->task) {
	case PUSH:
		h = note(run, buf_slice(&op->key));
		h->pushed = true;
		h->next_try_us = w->asked_us + w->delay_ms * 1000;
		break;
	case TAKE:
		take(run, w);
		break;
	case RENEW:
		hold_of(run, w)->until_us = w->asked_us + w->lasts_us;
		break;
	case WRITE:
		hold_of(run, w)->written = op->version;
		break;
	case LOOK:
		judge_result(run, w);
		w->looks = false;
		break;
	case END:
		hold_of(run, w)->deleted = op->count != 0;
		if (op->count != 0)
			note_left(w);
		w->has = 0;
		break;
	case PUT_OFF:
		note_failure(run, w, REST_MS);
		if (op->key.len != 0)
			note_left(w);
		w->has = 0;
		break;
	case DIE:
		/* With more, the count does not say which jobs it was about. */
		if (!w->may_have_more)
			note_failure(run, w, 1000);
		be_another(run, w);
		break;
	case LEAVE:
		be_another(run, w);
		break;
	}
}

/* Whether it asks for the same again. */
static bool fail(struct sim_run *run, struct worker *w, int code)
{
	bool passes = code == KV_EUNREACHABLE || code == KV_EUNAVAILABLE ||
		      code == KV_ETIMEOUT || code == KV_EUNKNOWN;

	w->may_have_more |= passes;
	if ((w->task == RENEW || w->task == WRITE) && code == KV_ECONDITION &&
	    left_us(run, w) != 0)
		sim_break(run->net,
			  "%s lost the lock '%s' %llu us before its lease "
			  "expired",
			  w->holder, w->name,
			  (unsigned long long)left_us(run, w));
	w->looks = false;
	if (w->task == PUSH || w->task == RENEW || w->task == WRITE ||
	    w->task == LOOK)
		return false;
	if (w->tries < TRIES && (passes || w->task == TAKE))
		return true;
	if (w->task != TAKE)
		be_another(run, w);
	return false;
}

/* One that gets no answer asks another node: what it asked for may still be
 * done. */
static bool is_patient(const struct sim_run *run, const struct worker *w)
{
	uint64_t ms = w->ttl_ms / 6 + (w->task == TAKE ? w->wait_ms : 0);

	return w->task == PUSH || w->task == WRITE ||
	       sim_now_us(run->net) - w->asked_us < ms * 1000;
}

static void serve(struct sim_run *run, struct worker *w)
{
	const struct sim_op *op = w->op;
	uint64_t now = sim_now_us(run->net);
	int code;

	if (op != NULL && (op->done || !is_patient(run, w))) {
		code = op->done ? op->code : KV_ETIMEOUT;
		sim_log(run->net, "%s: %s %s", w->holder, err_name(code),
			op->message);
		w->tries++;
		if (code == 0)
			succeed(run, w);
		if (code == 0 || !fail(run, w, code))
			w->tries = 0;
		w->op = NULL;
		w->next_us = now + sim_run_draw(run, PAUSE_US);
	}
	if (w->op != NULL || w->next_us > now || w->finished)
		return;
	if (w->tries == 0)
		w->task = choose(run, w);
	if (!w->finished)
		ask(run, w);
}

/* ---- a run ---- */

/* Such a leader discards damaged job state; see ops/lock.c. */
static bool cannot_heal(const struct primary *p)
{
	return p != NULL && primary_leads(p) && primary_lacks_values(p) &&
	       primary_heals_in_vain(p);
}

void sim_locks_step(struct sim_run *run)
{
	struct sim_locks *l = run->load.locks;

	for (unsigned i = 1; i <= run->nodes; i++) {
		l->skew_min_ms =
			MIN(l->skew_min_ms, run->net->nodes[i].skew_ms);
		l->skew_max_ms =
			MAX(l->skew_max_ms, run->net->nodes[i].skew_ms);
		l->lost_state |= cannot_heal(sim_primary(run->net, i));
	}
	for (unsigned i = 0; i < WORKERS; i++)
		serve(run, &l->workers[i]);
}

int sim_locks_begin(struct sim_run *run)
{
	struct sim_locks *l = calloc(1, sizeof(*l));

	if (l == NULL)
		return err_set(KV_ENOMEM, "out of memory for locks");
	run->load.locks = l;
	for (unsigned i = 0; i < WORKERS; i++)
		be_another(run, &l->workers[i]);
	return 0;
}

bool sim_locks_finish(struct sim_run *run)
{
	struct sim_locks *l = run->load.locks;
	bool all = true;

	l->over = true;
	sim_locks_step(run);
	for (unsigned i = 0; i < WORKERS; i++)
		all = all && l->workers[i].finished;
	return all;
}

static int by_name_and_token(const void *a, const void *b)
{
	const struct hold *x = a, *y = b;
	int c = strcmp(x->name, y->name);

	return c != 0 ? c : (x->token > y->token) - (x->token < y->token);
}

/* What is wrong with attempt `b` at a job after all of `a`, or NULL. A new
 * leader continues a wait by its own wall clock. */
static const char *judge_attempt(const struct sim_locks *l,
				 const struct hold *a, const struct hold *b)
{
	uint64_t slack_ms =
		(uint64_t)(l->skew_max_ms - l->skew_min_ms) + ROUNDING_MS;

	if (b->attempt == 0 && b->token != 0 && a->token == b->token)
		return "held by another client";
	if (b->attempt == 0 || b->dead)
		return NULL;
	if (a->token == b->token)
		return a->attempt != b->attempt ? "counted differently" : NULL;
	if (a->dead || a->moved)
		return "dead";
	if (a->failures >= LIMIT)
		return "out of tries";
	if (a->attempt >= b->attempt && !l->lost_state)
		return "counted as often";
	return b->from_us + slack_ms * 1000 < a->next_try_us ? "still waiting"
							     : NULL;
}

/* `b` came after `a`, and now stands for all that came before, too. */
static void compare(struct sim_run *run, const struct hold *a, struct hold *b)
{
	const char *what = a->until_us > b->from_us ? "still held"
			   : a->written > b->token  ? "used for a later write"
			   : a->deleted ? "done"
					: judge_attempt(run->load.locks, a, b);

	if (what != NULL)
		sim_break(run->net,
			  "'%s' was %s under fencing token %llu when it was "
			  "granted under token %llu",
			  a->name, what, (unsigned long long)a->token,
			  (unsigned long long)b->token);
	if (b->until_us < a->until_us)
		b->until_us = a->until_us;
	b->pushed = b->pushed || a->pushed;
	b->ended = b->ended || a->ended;
	b->moved = b->moved || a->moved;
	b->failures += a->failures;
	b->next_try_us = MAX(b->next_try_us, a->next_try_us);
}

/* The holds from `first` on have got the shared lock before `b`. */
static void count_holders(struct sim_run *run, const struct hold *first,
			  const struct hold *b)
{
	unsigned holders = 1, tolerated = b->slots;

	for (const struct hold *a = first; a != b; a++)
		if (a->until_us > b->from_us || a->written > b->token ||
		    a->token == b->token) {
			holders++;
			tolerated = MIN(tolerated,
					a->token != b->token ? a->slots : 1);
		}
	if (holders > tolerated)
		sim_break(
			run->net,
			"'%s' had %u holders when it was granted under fencing "
			"token %llu, and one of them tolerates %u",
			b->name, holders, (unsigned long long)b->token,
			tolerated);
}

void sim_locks_judge(struct sim_run *run)
{
	struct sim_locks *l = run->load.locks;
	struct hold *h, *shared = NULL;

	if (l->nholds == 0)
		return;
	qsort(l->holds, l->nholds, sizeof(*l->holds), by_name_and_token);
	for (h = l->holds; h < l->holds + l->nholds; h++) {
		bool last = h + 1 == l->holds + l->nholds ||
			    strcmp(h->name, h[1].name) != 0;

		if (shared == NULL && strcmp(h->name, SHARED) == 0)
			shared = h;
		if (strcmp(h->name, SHARED) == 0)
			count_holders(run, shared, h);
		else if (!last)
			compare(run, h, h + 1);
		else if (h->pushed && !h->ended)
			sim_break(run->net, "the job '%s' was lost", h->name);
		else if (h->moved && !h->dead && !h->ended)
			sim_break(run->net, "the dead letter of '%s' was lost",
				  h->name);
	}
}

void sim_locks_end(struct sim_run *run)
{
	if (run->load.locks != NULL)
		free(run->load.locks->holds);
	free(run->load.locks);
}
