/*
 * rados.c - see rados.h. It owns the parts of a front end, and passes each
 * request to the one that answers it.
 */
#include "coord/ceph/rados.h"

#include "coord/ceph/contenders.h"
#include "coord/ceph/election.h"
#include "coord/ceph/stream.h"
#include "coord/info_lines.h"
#include "ops/floor.h"
#include "ops/ops.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define SWEEP_MS ((uint64_t)10 * 60 * 1000)

struct rados {
	struct coord coord;
	const char *pool;
	struct layout layout;
	struct probe probe;
	struct hints hints;
	struct broadcast broadcast;
	struct rados_events events;
	struct keeper *keeper;
	struct relay *relay;
	struct election *election;
	struct scheduler *scheduler;
	struct contenders contenders;
	struct streams streams;
};

static void add_log_info(struct info_lines *l, struct rados *r)
{
	struct relay_status status = relay_status(r->relay);

	info_add_number(l, "change_log", status.journal.is_ready);
	if (status.journal.id == 0)
		return;
	info_add_number(l, "log_position", hints_position(&r->hints));
	info_add_number(l, "log_trimmed", status.journal.trimmed);
	info_add_number(l, "log_bytes", status.journal.bytes);
	info_add_number(l, "log_history", status.journal.history);
	info_add_number(l, "log_backlog", status.backlog);
	info_add_counter(l, "log_conflicts", status.conflicts);
}

static void reply_info(struct rados *r, const struct request *req,
		       coord_reply_fn *fn, void *arg)
{
	struct scheduler_stats work = scheduler_stats(r->scheduler);
	struct keeper_stats stats = keeper_stats(r->keeper);
	bool is_full = r->probe.code == KV_EFULL;
	struct info_lines l = {0};

	info_add_text(&l, "program_version", KV_VERSION);
	info_add_number(&l, "pid", (uint64_t)getpid());
	info_add_text(&l, "mode", "rados");
	info_add_text(&l, "pool", "%s", r->pool);
	info_add_number(&l, "pool_failed", r->probe.code != 0 && !is_full);
	info_add_text(&l, "pool_failed_reason", "%s",
		      is_full ? "" : r->probe.why);
	info_add_number(&l, "full", is_full);
	info_add_text(&l, "full_reason", "%s", is_full ? r->probe.why : "");
	info_add_number(&l, "waiting_bytes", work.waiting_bytes);
	info_add_counter(&l, "rounds", work.rounds);
	info_add_counter(&l, "retries", work.retries);
	info_add_counter(&l, "failures", work.failures);
	info_add_counter(&l, "splits", stats.splits);
	info_add_counter(&l, "sweeps", stats.sweeps);
	info_add_counter(&l, "swept", stats.swept);
	info_add_number(&l, "lock_waiters", r->contenders.waiters.count);
	add_log_info(&l, r);
	info_reply(&l, req, &(struct reply){.op = OP_INFO}, fn, arg);
}

/* Locks are not logged. */
static int check(const struct rados *r, const struct request *req)
{
	if (req->op == OP_RAISE_FLOOR)
		return floor_check_raise(req);
	return request_traits(req)->reads_only || req->op == OP_LOCK
		       ? 0
		       : relay_check_backlog(r->relay);
}

static void rados_submit(struct coord *c, const struct request *req,
			 coord_reply_fn *fn, void *arg)
{
	struct rados *r = (struct rados *)c;
	int code = check(r, req);

	if (code == 0 && req->op == OP_TAKE && req->job.results.len != 0)
		keeper_upgrade(r->keeper);
	if (code != 0)
		request_refuse(req, fn, arg, code, "%s", err_text());
	else if (req->op == OP_INFO)
		reply_info(r, req, fn, arg);
	else if (req->op == OP_PING && req->wants_position)
		relay_order(r->relay, RELAY_BARRIER, 0, fn, arg);
	else if (req->op == OP_FLOOR)
		relay_order(r->relay, RELAY_FLOOR, 0, fn, arg);
	else if (req->op == OP_RAISE_FLOOR)
		relay_order(r->relay, RELAY_RAISE_FLOOR, req->floor, fn, arg);
	else if (req->op == OP_UNLOCK || op_may_wait(req->op))
		contenders_submit(&r->contenders, req, fn, arg);
	else
		scheduler_submit(r->scheduler, req, fn, arg);
}

static int rados_subscribe(struct coord *c, const struct request *req,
			   const struct subscriber *who,
			   struct subscription **out)
{
	return streams_open(&((struct rados *)c)->streams, req, who, out);
}

static bool rados_publish(struct coord *c, struct slice batch)
{
	return broadcast_add(&((struct rados *)c)->broadcast, batch);
}

static bool rados_poll_leader(struct coord *c)
{
	return election_poll(((struct rados *)c)->election);
}

static void on_round(void *arg, struct view *v, const struct listing *listings,
		     uint64_t hash)
{
	struct rados *r = arg;

	if (v->changes.len != 0 && (v->failed == 0 || v->failed == KV_EUNKNOWN))
		relay_note(r->relay, hash, v->failed != 0);
	if (v->failed == 0)
		contenders_observe(&r->contenders, v, listings);
}

static void rados_turn(struct coord *c)
{
	struct rados *r = (struct rados *)c;

	relay_turn(r->relay);
	scheduler_turn(r->scheduler);
	contenders_turn(&r->contenders);
	streams_turn(&r->streams);
	scheduler_start(r->scheduler);
	broadcast_send(&r->broadcast, r->layout.ceph);
	broadcast_receive(&r->broadcast, r->events.published, r->events.arg);
}

static void rados_tick(struct coord *c, uint64_t now_ms)
{
	struct rados *r = (struct rados *)c;

	ceph_update_timeouts(r->layout.ceph);
	hints_listen(&r->hints, r->layout.ceph);
	probe_tick(&r->probe, now_ms);
	scheduler_resume(r->scheduler);
	contenders_tick(&r->contenders, now_ms);
	streams_tick(&r->streams, now_ms);
}

static void rados_end_waits(struct coord *c)
{
	contenders_end_waits(&((struct rados *)c)->contenders);
}

/* The relay publishes the last writes, so it stops after the scheduler. */
static void rados_free(struct coord *c)
{
	struct rados *r = (struct rados *)c;

	if (r->scheduler != NULL) {
		contenders_end_waits(&r->contenders);
		scheduler_free(r->scheduler);
		contenders_release(&r->contenders);
		streams_release(&r->streams);
		broadcast_send(&r->broadcast, r->layout.ceph);
	}
	election_stop(r->election);
	keeper_stop(r->keeper);
	relay_stop(r->relay);
	layout_close(&r->layout);
	ceph_close(r->layout.ceph);
	hints_release(&r->hints);
	broadcast_release(&r->broadcast);
	free(r);
}

static int start_threads(struct rados *r, const struct rados_options *options,
			 const struct rados_events *events)
{
	const struct keeper_options keeper = {
		.sweep_ms =
			options->sweep_ms != 0 ? options->sweep_ms : SWEEP_MS,
		.log = events->log,
		.log_arg = events->arg,
	};
	const struct journal_options journal = {
		.creates = options->change_log,
		.sets_history = options->sets_history,
		.history = options->history,
	};
	int code = relay_start(&r->relay, r->layout.ceph, &r->hints, &journal,
			       events);

	if (code == 0)
		code = election_start(&r->election, r->layout.ceph);
	return code != 0 ? code
			 : keeper_start(&r->keeper, r->layout.ceph, &keeper);
}

static int start_scheduler(struct rados *r, const struct rados_events *events)
{
	struct ceph *ceph = r->layout.ceph;

	r->probe = (struct probe){
		.ceph = ceph, .log = events->log, .log_arg = events->arg};
	r->scheduler = scheduler_new(&(struct scheduler_options){
		.layout = &r->layout,
		.keeper = r->keeper,
		.probe = &r->probe,
		.events = *events,
		.round_ended = on_round,
		.arg = r,
	});
	if (r->scheduler == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	contenders_init(&r->contenders, r->scheduler, &r->hints);
	streams_init(&r->streams, ceph, r->scheduler, r->relay, &r->hints);
	hints_listen(&r->hints, ceph);
	return 0;
}

int rados_new(struct coord **out, const struct rados_options *options,
	      const struct rados_events *events)
{
	static const struct coord_ops ops = {
		.capabilities = &rados_capabilities,
		.submit = rados_submit,
		.turn = rados_turn,
		.tick = rados_tick,
		.end_waits = rados_end_waits,
		.subscribe = rados_subscribe,
		.publish = rados_publish,
		.poll_leader = rados_poll_leader,
		.free = rados_free,
	};
	struct rados *r = calloc(1, sizeof(*r));
	struct ceph *ceph;
	int code;

	if (r == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	r->coord = (struct coord){.ops = &ops, .unordered = true};
	r->pool = options->ceph.pool;
	r->events = *events;
	broadcast_init(&r->broadcast, events->wake, events->arg);
	hints_init(&r->hints, events->wake, events->arg);
	r->hints.broadcast = &r->broadcast;
	code = ceph_open(&ceph, &options->ceph, events->wake, events->arg);
	if (code == 0)
		code = layout_open(&r->layout, ceph, options->buckets,
				   options->bucket_keys);
	if (code == 0)
		code = start_threads(r, options, events);
	if (code == 0)
		code = start_scheduler(r, events);
	if (code != 0) {
		rados_free(&r->coord);
		return code;
	}
	log_printf(events->log, events->arg, "%s store in Ceph pool '%s'",
		   r->layout.is_new ? "created a new, empty" : "serving the",
		   r->pool);
	*out = &r->coord;
	return 0;
}
