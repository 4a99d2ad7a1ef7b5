/*
 * solo.c - see coord.h. The simplest coordinator: the local store decides.
 *
 * Faults on demand are drawn here and not in the store, which knows how a sync
 * fails but has no business with luck, nor in a session, which does not know
 * what a request leads to.
 */
#include "coord/coord.h"

#include "base/clock.h"
#include "coord/locks.h"
#include "exec/exec.h"
#include "ops/ops.h"
#include "store/store.h"
#include "txn/txn.h"

#include <stdio.h>
#include <stdlib.h>

#define MILLION 1000000u
#define INFO_MAX 64 /* lines of the store's and ours */

struct solo {
	struct coord coord;
	struct store *store;
	struct solo_options options;
	uint64_t random; /* never 0 */
	struct locks locks;
	uint64_t rollbacks; /* of the store, at the last flush */
};

/* xorshift64* by Marsaglia and Vigna: few states, but a seed replays it. */
static uint64_t next_random(struct solo *solo)
{
	uint64_t x = solo->random;

	x ^= x >> 12;
	x ^= x << 25;
	x ^= x >> 27;
	solo->random = x;
	return x * 0x2545f4914f6cdd1du;
}

static bool draw(struct solo *solo)
{
	return (next_random(solo) >> 20) % MILLION < solo->options.debug_rate;
}

/* The store's lines and ours, for the duration of the callback. */
static void reply_info(struct solo *solo, const struct request *req,
		       const struct reply *reply, coord_reply_fn *fn, void *arg)
{
	struct reply extended = *reply;
	struct info_line lines[INFO_MAX];
	char seed[24], rate[24], waiting[24], running[24];
	size_t n = reply->ninfo < INFO_MAX - 5 ? reply->ninfo : INFO_MAX - 5;

	if (n != 0)
		memcpy(lines, reply->info, n * sizeof(*lines));
	snprintf(seed, sizeof(seed), "%llu",
		 (unsigned long long)solo->options.debug_seed);
	snprintf(rate, sizeof(rate), "%g",
		 solo->options.debug_rate * 100.0 / MILLION);
	/* The seed may be above 2^53: text. */
	lines[n++] =
		(struct info_line){.name = "mode", .text = slice_str("solo")};
	lines[n++] = (struct info_line){.name = "debug_seed",
					.text = slice_str(seed)};
	lines[n++] = (struct info_line){.name = "debug_rate",
					.text = slice_str(rate),
					.is_number = true};
	snprintf(waiting, sizeof(waiting), "%llu",
		 (unsigned long long)solo->locks.waiters.count);
	lines[n++] = (struct info_line){.name = "lock_waiters",
					.text = slice_str(waiting),
					.is_number = true};
	snprintf(running, sizeof(running), "%zu",
		 solo->coord.exec.long_txns.count);
	lines[n++] = (struct info_line){.name = "long_transactions",
					.text = slice_str(running),
					.is_number = true};
	extended.info = lines;
	extended.ninfo = n;
	fn(arg, req, &extended);
}

/* Drawn for each write that asks, so that the n-th one of a run meets the same
 * fate in the next run with that seed. */
static void injure(struct solo *solo, const struct reply *reply,
		   bool unreliable)
{
	if (unreliable && reply->wrote && draw(solo))
		store_inject_sync_failure(solo->store);
}

static void run_lock(void *arg, const struct request *req, struct reply *reply)
{
	struct solo *solo = arg;

	store_execute(solo->store, req, reply);
	injure(solo, reply, req->debug_unreliable);
}

static void key_changed(void *arg, struct slice key)
{
	struct solo *solo = arg;

	locks_key_changed(&solo->locks, key);
	coord_key_changed(&solo->coord, key);
}

static void solo_tick(struct coord *c, uint64_t now_ms)
{
	struct locks *locks = &((struct solo *)c)->locks;

	/* A lock request would finish a long write in one go. */
	if (!c->busy)
		locks_tick(locks, now_ms);
	c->backlog = locks_have_work(locks);
	c->rests = locks->leases.count == 0 && locks->waiters.count == 0;
}

static void solo_end_waits(struct coord *c)
{
	struct locks *locks = &((struct solo *)c)->locks;

	locks->closed = true;
	locks_end(locks);
}

static bool blocks(const struct solo *solo, const struct request *req)
{
	return long_txns_block(&solo->coord.exec.long_txns, req) ||
	       (solo->coord.busy && store_holds_up(solo->store, req)) ||
	       store_postpones_expiry(solo->store, req);
}

static void pause_for_keys(struct executor *e, const struct request *req,
			   coord_reply_fn *fn, void *arg)
{
	struct pending *w = executor_keep(e, req, PENDING_PAUSED, fn, arg);

	if (w != NULL)
		w->progress.done++;
	e->due = true;
}

static void solo_submit(struct coord *c, const struct request *req,
			coord_reply_fn *fn, void *arg)
{
	struct solo *solo = (struct solo *)c;
	struct reply reply;

	if (blocks(solo, req)) {
		(void)executor_keep(&c->exec, req, PENDING_BLOCKED, fn, arg);
	} else if (store_loads_for(solo->store, req)) {
		pause_for_keys(&c->exec, req, fn, arg);
	} else if (locks_take(req)) {
		locks_submit(&solo->locks, clock_monotonic_ms(), req, fn, arg);
	} else if (executor_run(&c->exec, solo->store, req, &reply, fn, arg)) {
		injure(solo, &reply, req->debug_unreliable);
		locks_note_push(&solo->locks, req, &reply);
		if (req->op == OP_INFO && reply.code == 0)
			reply_info(solo, req, &reply, fn, arg);
		else
			fn(arg, req, &reply);
	}
}

/* ---- pending requests ---- */

static struct solo *solo_of(const struct pending *w)
{
	return (struct solo *)coord_of(w->executor);
}

static struct store *may_step(struct pending *w)
{
	return solo_of(w)->store;
}

static void conclude(struct pending *w, struct reply *reply)
{
	solo_of(w)->coord.busy = store_is_in_steps(solo_of(w)->store);
	injure(solo_of(w), reply, w->task.req->debug_unreliable);
	locks_note_push(&solo_of(w)->locks, w->task.req, reply);
	pending_finish(w, reply);
}

/* Whatever ends a long write comes last, so that the clients that are blocked
 * on its keys are served before any other request. */
static void solo_resume(struct coord *c)
{
	struct solo *solo = (struct solo *)c;
	struct executor *e = &c->exec;
	uint64_t now = clock_monotonic_ms();

	executor_resume(e, now);
	e->due |= executor_step(e, now);
	c->busy = store_is_in_steps(solo->store);
}

static void solo_hint(struct coord *c, const struct slice *keys, size_t n,
		      bool values)
{
	store_hint(((struct solo *)c)->store, keys, n, values);
}

static void solo_hang_up(struct coord *c, uint64_t stream)
{
	executor_hang_up(&c->exec, stream);
	store_hang_up(((struct solo *)c)->store, stream);
}

static void solo_flushed(struct coord *c, int failed)
{
	struct solo *solo = (struct solo *)c;

	/* What was durable before a failure stays so. */
	(void)failed;
	c->revealed = store_durable(solo->store);
	if (solo->rollbacks != store_rollbacks(solo->store))
		locks_reload(&solo->locks);
	solo->rollbacks = store_rollbacks(solo->store);
	if (!c->busy)
		locks_look(&solo->locks, clock_monotonic_ms());
}

static void solo_free(struct coord *c)
{
	struct solo *solo = (struct solo *)c;

	solo_end_waits(c);
	executor_stop(&c->exec);
	store_watch(solo->store, NULL, NULL);
	free(c);
}

const struct capabilities solo_capabilities = {{
	[CAN_ADMINISTER] = REFUSE_ADMINISTER,
	[CAN_TRANSFER] = REFUSE_ADMINISTER,
}};

bool solo_has_holders(const struct coord *c)
{
	const struct locks *locks = &((const struct solo *)c)->locks;

	return locks_have_work(locks) || leases_have_holder(&locks->leases);
}

struct coord *solo_new(struct store *store, const struct solo_options *options)
{
	static const struct coord_ops ops = {
		.capabilities = &solo_capabilities,
		.submit = solo_submit,
		.hint = solo_hint,
		.tick = solo_tick,
		.end_waits = solo_end_waits,
		.flushed = solo_flushed,
		.resume = solo_resume,
		.hang_up = solo_hang_up,
		.free = solo_free,
	};
	static const struct executor_ops executor_ops = {
		pending_keep, coord_resubmit, pending_finish,
		may_step,     conclude,
	};
	struct solo *solo = malloc(sizeof(*solo));

	if (solo == NULL)
		return NULL;
	*solo = (struct solo){
		.coord.ops = &ops,
		.coord.revealed = store_durable(store),
		.store = store,
		.options = *options,
		/* Any seed, 0 too, must give a state other than 0. */
		.random = options->debug_seed ^ 0x9e3779b97f4a7c15u,
	};
	if (solo->random == 0)
		solo->random = 1;
	executor_init(&solo->coord.exec, &executor_ops);
	locks_init(&solo->locks, run_lock, solo);
	solo->locks.holders = options->holders;
	store_watch(store, key_changed, solo);
	return &solo->coord;
}
