/*
 * relay.c - see relay.h.
 *
 * A write is acknowledged before it is published, so a front end can die with
 * pieces in any bucket. Each front end therefore keeps a heartbeat in the
 * journal. Another that sees it stop visits all buckets, and then removes
 * it. An idle store thus costs the same whatever its size. What this misses,
 * the next barrier or sweep publishes.
 */
#include "coord/ceph/relay.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/thread.h"
#include "coord/ceph/pool/publisher.h"
#include "coord/ceph/pool/token_floor.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#define BEAT_MS 1000u
#define BEAT_PREFIX slice_of("w", 1)
#define BEAT_NAME_SIZE 9u

/* In this many beats, each live front end has one, and each live subscriber
 * reads what was published before them. */
#define PERIOD_BEATS 3u

/* Publishing costs the OSDs as much for one write as for many. After it, the
 * relay rests this many times as long as it took, up to a limit. */
#define REST_FACTOR 8u
#define REST_MAX_MS 100u

/* Beyond it, writes are refused: outboxes must not grow without bound. */
#define BACKLOG_MAX 16384u

struct order {
	STAILQ_ENTRY(order) next;
	enum relay_order kind;
	uint64_t floor;
	coord_reply_fn *fn;
	void *arg;
	struct reply reply;
	char why[ERR_TEXT_MAX];
};

STAILQ_HEAD(orders, order);

struct relay {
	struct rados_events events;
	struct hints *hints;
	pthread_t thread;
	_Atomic uint64_t backlog;

	pthread_mutex_t lock; /* of this paragraph */
	pthread_cond_t wake;
	struct buf hashes;
	bool is_unsure, stops;
	struct orders orders, answered;
	struct relay_status status;

	/* The thread's own */
	struct layout layout;
	struct publisher publisher;
	char name[BEAT_NAME_SIZE];
	uint64_t beats, beat_ms; /* so far; when the next is due */
	bool has_beaten;
	uint64_t rest_ms;	 /* until then nothing is published */
	uint64_t rescan_ms;	 /* 0: no write has an unknown outcome */
	uint64_t taken;		 /* of the backlog, what is in the queue */
	struct ceph_call period; /* the heartbeats when the period began, */
	uint64_t period_last;	 /* and the position */
	uint64_t trim_limit;
	int complained;
};

/* ---- publishing ---- */

/* Once for each kind of failure in a row. */
static void complain(struct relay *r, int code)
{
	if (code == KV_ECONDITION || code == r->complained)
		return;
	r->complained = code;
	if (code == 0)
		return;
	log_printf(r->events.log, r->events.arg,
		   "cannot use the change log, and will retry: %s", err_text());
}

/* Positions and cursors are those of the first journal that was seen. */
static int check_same(const struct relay *r, const struct journal *j)
{
	uint64_t first = r->status.journal.id;

	if (first == 0 || j->id == first)
		return 0;
	return err_set(KV_EUNAVAILABLE,
		       "Ceph object '" JOURNAL_OBJECT "' was %s; restart this "
		       "front end with --change-log",
		       j->id == 0 ? "removed" : "replaced");
}

static void show(struct relay *r, const struct journal *j)
{
	pthread_mutex_lock(&r->lock);
	r->status.is_cut_off = j == NULL;
	if (j != NULL)
		r->status.journal = *j;
	r->status.conflicts = r->publisher.conflicts;
	pthread_mutex_unlock(&r->lock);
	if (j != NULL)
		hints_note_position(r->hints, j->last);
}

static int publish(struct relay *r)
{
	struct publisher *p = &r->publisher;
	uint64_t began = clock_monotonic_ms(), now;
	int code;

	if (bucket_queue_is_empty(&p->queue))
		return 0;
	p->is_current &= hints_position(r->hints) <= p->journal.last;
	code = publisher_run(p);
	complain(r, code);
	now = clock_monotonic_ms();
	r->rest_ms = now + (code != 0 ? BEAT_MS
				      : MIN(REST_FACTOR * (now - began),
					    REST_MAX_MS));
	hints_note_position(r->hints, p->journal.last);
	if (code == 0 || !p->is_blocked) {
		r->backlog -= r->taken;
		r->taken = 0;
	}
	return code;
}

static int publish_all(struct relay *r)
{
	bucket_queue_add_all(&r->publisher.queue, &r->layout);
	return publish(r);
}

/* With the lock. */
static void take_notes(struct relay *r)
{
	struct bucket_queue *queue = &r->publisher.queue;
	size_t n = r->hashes.len / sizeof(uint64_t);

	for (size_t i = 0; i < n; i++)
		bucket_queue_add(queue,
				 layout_find(&r->layout,
					     get_le64(r->hashes.data + 8 * i)));
	if (buf_failed(&r->hashes))
		bucket_queue_add_all(queue, &r->layout);
	buf_clear(&r->hashes);
	r->taken = r->backlog;
	if (r->is_unsure && r->rescan_ms == 0) {
		r->rescan_ms =
			clock_monotonic_ms() + ceph_timeout_ms(r->layout.ceph);
		r->is_unsure = false;
	}
}

/* ---- heartbeats ---- */

static int write_beat(struct relay *r)
{
	struct ceph_call call = journal_call(CEPH_UPDATE);

	call_add_entry(
		&call, &call.set, slice_of(r->name, BEAT_NAME_SIZE),
		&(struct entry){.kind = ENTRY_VALUE, .version = r->beats});
	r->has_beaten = true;
	return ceph_write(r->layout.ceph, &call);
}

/* Does the work of the front ends that had no beat in this period. */
static int replace_dead(struct relay *r, const struct pairs *beats)
{
	struct ceph_call call = journal_call(CEPH_UPDATE);
	int code = 0;

	for (size_t i = 0; i < pairs_count(beats); i++) {
		struct pair p = pairs_at(beats, i);

		if (slice_eq(p.value, pairs_find(&r->period.listed, p.name))) {
			pairs_add(&call.expect, p.name, p.value);
			pairs_add_name(&call.unset, p.name);
		}
	}
	if (pairs_count(&call.unset) != 0 && (code = publish_all(r)) == 0)
		code = ceph_run(r->layout.ceph, &call);
	ceph_call_release(&call);
	return code;
}

static void beat(struct relay *r)
{
	struct ceph_call read = journal_call(CEPH_READ);
	bool ends_period = r->beats++ % PERIOD_BEATS == 0;
	struct journal j;
	int code;

	read.list.prefix = BEAT_PREFIX;
	read.list.max = ends_period ? CEPH_PAGE_MAX : 0;
	(void)ceph_run(r->layout.ceph, &read);
	code = journal_result(&read, &j);
	if (code == 0)
		code = check_same(r, &j);
	if (code != 0 && !r->status.is_cut_off && r->status.journal.id != 0)
		complain(r, code);
	show(r, code == 0 ? &j : NULL);
	if (code == 0 && j.id != 0) {
		/* In a full pool this fails, and the rest must go on. */
		if (write_beat(r) == 0 && ends_period)
			(void)replace_dead(r, &read.listed);
		if (ends_period) {
			r->trim_limit = r->period_last;
			r->period_last = j.last;
		}
		code = journal_tidy(r->layout.ceph, &j, r->trim_limit);
		if (code != 0)
			complain(r, code);
	}
	ceph_call_release(ends_period ? &r->period : &read);
	if (ends_period)
		r->period = read;
	r->beat_ms = clock_monotonic_ms() + BEAT_MS;
}

/* ---- orders ---- */

static int barrier(struct relay *r, struct reply *reply)
{
	struct journal j;
	int code = journal_read(r->layout.ceph, &j);

	if (code == 0 && j.is_ready && (code = publish_all(r)) == 0)
		code = journal_read(r->layout.ceph, &j);
	if (code == 0)
		code = check_same(r, &j);
	if (code != 0)
		return code;
	show(r, &j);
	if (j.id != 0 && !j.is_ready)
		return err_set(KV_EUNAVAILABLE,
			       "the change log is being turned on; if that "
			       "was interrupted, restart a front end");
	reply->version = j.last;
	reply->count = j.id;
	return 0;
}

static int carry_out(struct relay *r, struct order *o)
{
	int code;

	if (o->kind == RELAY_BARRIER)
		return barrier(r, &o->reply);
	code = publish(r); /* the layout has one queue at a time */
	if (code != 0)
		return code;
	return o->kind == RELAY_FLOOR
		       ? token_floor_read(&r->layout, &o->reply.count)
		       : token_floor_raise(&r->layout, o->floor);
}

/* All orders are idempotent. */
static void set_result(struct order *o, int code, const char *why)
{
	o->reply.code = code == KV_EUNKNOWN || code == KV_ECONDITION
				? KV_EUNAVAILABLE
				: code;
	snprintf(o->why, sizeof(o->why), "%s", code != 0 ? why : "");
}

/* Equal orders that have arrived together share the work. */
static void answer(struct relay *r, struct orders *orders)
{
	const struct order *last[RELAY_RAISE_FLOOR + 1] = {0};
	struct order *o;

	STAILQ_FOREACH (o, orders, next) {
		const struct order *same = last[o->kind];

		if (same != NULL && same->floor == o->floor) {
			o->reply = same->reply;
			set_result(o, same->reply.code, same->why);
		} else {
			int code = carry_out(r, o);

			set_result(o, code, err_text());
		}
		last[o->kind] = o;
	}
	pthread_mutex_lock(&r->lock);
	STAILQ_CONCAT(&r->answered, orders);
	pthread_mutex_unlock(&r->lock);
	r->events.wake(r->events.arg);
}

/* ---- the thread ---- */

/* False: it is to stop. */
static bool wait_for_work(struct relay *r, struct orders *orders)
{
	bool stops;

	pthread_mutex_lock(&r->lock);
	for (;;) {
		uint64_t due = r->backlog != 0 || !bucket_queue_is_empty(
							  &r->publisher.queue)
				       ? MIN(r->rest_ms, r->beat_ms)
				       : r->beat_ms;
		struct timespec until = {(time_t)(due / 1000),
					 (long)(due % 1000 * 1000000)};

		if (r->stops || !STAILQ_EMPTY(&r->orders) ||
		    clock_monotonic_ms() >= due)
			break;
		pthread_cond_clockwait(&r->wake, &r->lock, CLOCK_MONOTONIC,
				       &until);
	}
	take_notes(r);
	stops = r->stops;
	if (!stops)
		STAILQ_CONCAT(orders, &r->orders);
	pthread_mutex_unlock(&r->lock);
	return !stops;
}

/* Without a heartbeat, nobody has to visit all buckets for this front end. */
static void leave(struct relay *r)
{
	struct ceph_call call = journal_call(CEPH_UPDATE);

	if (!r->has_beaten || r->status.is_cut_off || r->complained != 0 ||
	    publish(r) != 0 || r->rescan_ms != 0)
		return;
	pairs_add_name(&call.unset, slice_of(r->name, BEAT_NAME_SIZE));
	(void)ceph_write(r->layout.ceph, &call);
}

static void *run(void *arg)
{
	struct orders orders = STAILQ_HEAD_INITIALIZER(orders);
	struct relay *r = arg;

	while (wait_for_work(r, &orders)) {
		uint64_t now = clock_monotonic_ms();

		if (now >= r->beat_ms || (r->taken != 0 && !r->has_beaten))
			beat(r);
		if (r->rescan_ms != 0 && now >= r->rescan_ms) {
			bucket_queue_add_all(&r->publisher.queue, &r->layout);
			r->rescan_ms = 0;
		}
		if (!STAILQ_EMPTY(&orders))
			answer(r, &orders);
		else if (now >= r->rest_ms)
			(void)publish(r);
	}
	leave(r);
	return NULL;
}

/* ---- for the front end ---- */

static void relay_free(struct relay *r)
{
	ceph_call_release(&r->period);
	publisher_release(&r->publisher);
	layout_close(&r->layout);
	ceph_close(r->layout.ceph);
	buf_release(&r->hashes);
	pthread_cond_destroy(&r->wake);
	pthread_mutex_destroy(&r->lock);
	free(r);
}

/* The front end that ran here before may have died. */
static int open_journal(struct relay *r, const struct journal_options *options)
{
	struct journal j;
	int code = journal_open(&r->layout, options, &j);

	if (code != 0)
		return code;
	show(r, &j);
	if (j.id != 0) {
		(void)write_beat(r);
		bucket_queue_add_all(&r->publisher.queue, &r->layout);
	}
	return 0;
}

int relay_start(struct relay **out, struct ceph *ceph, struct hints *hints,
		const struct journal_options *options,
		const struct rados_events *events)
{
	struct relay *r = calloc(1, sizeof(*r));
	struct ceph *own = r != NULL ? ceph_share(ceph) : NULL;
	int code, e;

	if (own == NULL) {
		free(r);
		return err_set(KV_ENOMEM, "out of memory");
	}
	r->events = *events;
	r->hints = hints;
	r->publisher.layout = &r->layout;
	r->name[0] = BEAT_PREFIX.data[0];
	put_le64(r->name + 1, layout_new_id());
	STAILQ_INIT(&r->orders);
	STAILQ_INIT(&r->answered);
	pthread_mutex_init(&r->lock, NULL);
	pthread_cond_init(&r->wake, NULL);
	code = layout_open(&r->layout, own, 0, 0);
	if (code == 0)
		code = open_journal(r, options);
	if (code == 0 && (e = thread_start(&r->thread, run, r)) != 0)
		code = err_sys(e, "cannot start a thread");
	if (code != 0)
		relay_free(r);
	else
		*out = r;
	return code;
}

void relay_stop(struct relay *r)
{
	struct order *o;

	if (r == NULL)
		return;
	pthread_mutex_lock(&r->lock);
	r->stops = true;
	pthread_cond_signal(&r->wake);
	pthread_mutex_unlock(&r->lock);
	pthread_join(r->thread, NULL);
	STAILQ_FOREACH (o, &r->orders, next)
		set_result(o, KV_EUNAVAILABLE, "the server is stopping");
	STAILQ_CONCAT(&r->answered, &r->orders);
	relay_turn(r);
	relay_free(r);
}

void relay_note(struct relay *r, uint64_t hash, bool is_unsure)
{
	char bytes[sizeof(hash)];

	put_le64(bytes, hash);
	pthread_mutex_lock(&r->lock);
	if (r->hashes.len == 0)
		pthread_cond_signal(&r->wake);
	buf_append(&r->hashes, bytes, sizeof(bytes));
	r->backlog++;
	r->is_unsure |= is_unsure;
	pthread_mutex_unlock(&r->lock);
}

int relay_check_backlog(const struct relay *r)
{
	return r->backlog <= BACKLOG_MAX
		       ? 0
		       : err_set(KV_EUNAVAILABLE,
				 "too many writes are waiting for the change "
				 "log; see the server's log and 'ceph status'");
}

void relay_order(struct relay *r, enum relay_order order, uint64_t floor,
		 coord_reply_fn *fn, void *arg)
{
	static const enum op ops[] = {OP_PING, OP_FLOOR, OP_RAISE_FLOOR};
	struct order *o = malloc(sizeof(*o));

	if (o == NULL) {
		fn(arg, NULL,
		   &(struct reply){.op = ops[order],
				   .code = KV_ENOMEM,
				   .message = "out of memory"});
		return;
	}
	*o = (struct order){.kind = order,
			    .floor = floor,
			    .fn = fn,
			    .arg = arg,
			    .reply.op = ops[order]};
	pthread_mutex_lock(&r->lock);
	STAILQ_INSERT_TAIL(&r->orders, o, next);
	pthread_cond_signal(&r->wake);
	pthread_mutex_unlock(&r->lock);
}

void relay_turn(struct relay *r)
{
	struct orders answered = STAILQ_HEAD_INITIALIZER(answered);
	struct order *o;

	pthread_mutex_lock(&r->lock);
	STAILQ_CONCAT(&answered, &r->answered);
	pthread_mutex_unlock(&r->lock);
	while ((o = STAILQ_FIRST(&answered)) != NULL) {
		STAILQ_REMOVE_HEAD(&answered, next);
		o->reply.message = o->why;
		o->fn(o->arg, NULL, &o->reply);
		free(o);
	}
}

struct relay_status relay_status(struct relay *r)
{
	struct relay_status status;

	pthread_mutex_lock(&r->lock);
	status = r->status;
	pthread_mutex_unlock(&r->lock);
	status.backlog = r->backlog;
	return status;
}
