/*
 * mirror.c - see mirror.h. This file is the coordinator: it hands searches to
 * searches.c, and everything else to the upstream.
 */
#include "coord/mirror/mirror.h"

#include "base/number.h"
#include "coord/info_lines.h"
#include "coord/mirror/searches.h"
#include "ops/ops.h"
#include "store/memory.h"

#include <stdlib.h>

struct mirror {
	struct coord coord;
	struct coord_ops ops;
	struct capabilities capabilities;
	struct mirror_options options;
	struct coord *upstream;
	struct tailer tailer;
	struct barrier barrier;
	struct searches searches;
};

static struct mirror *mirror_of(struct coord *c)
{
	return (struct mirror *)c;
}

static void on_barrier(void *arg, uint64_t ticket, const struct reply *reply)
{
	struct mirror *m = arg;

	if (reply->code == 0)
		tailer_set_target(&m->tailer, reply->version);
	searches_synced(&m->searches, ticket, reply);
}

/* The upstream's info has the last position that it has heard of. Unlike a
 * barrier, that costs it nothing. */
static void note_position(void *arg, const struct request *req,
			  const struct reply *reply)
{
	int64_t position;

	(void)req;
	for (size_t i = 0; reply->code == 0 && i < reply->ninfo; i++)
		if (strcmp(reply->info[i].name, "log_position") == 0 &&
		    int_from_text(reply->info[i].text, &position))
			tailer_set_target(arg, (uint64_t)position);
}

static void measure_lag(struct mirror *m)
{
	const struct request req = {.op = OP_INFO};

	coord_submit(m->upstream, &req, note_position, &m->tailer);
}

/* ---- requests ---- */

struct info_call {
	const struct tailer *tailer;
	uint64_t dropped;
	coord_reply_fn *fn;
	void *arg;
};

static void extend_info(void *arg, const struct request *req,
			const struct reply *reply)
{
	const struct info_call *call = arg;
	const struct tailer *t = call->tailer;
	struct info_lines l = {0};

	info_add_number(&l, "search_lag", tailer_lag(t));
	info_add_number(&l, "search_lag_ms", tailer_lag_ms(t));
	info_add_number(&l, "search_building", !t->written.is_whole);
	info_add_number(&l, "search_failed", t->code != 0);
	info_add_text(&l, "search_failed_reason", "%s",
		      t->code != 0 ? t->why : "");
	info_add_counter(&l, "search_builds", t->resets);
	info_add_counter(&l, "search_dropped_hits", call->dropped);
	info_reply(&l, req, reply, call->fn, call->arg);
}

/* The upstream answers it during the call. */
static void submit_info(struct mirror *m, const struct request *req,
			coord_reply_fn *fn, void *arg)
{
	struct info_call call = {&m->tailer, m->searches.dropped, fn, arg};

	m->upstream->ops->submit(m->upstream, req, extend_info, &call);
}

static void mirror_submit(struct coord *c, const struct request *req,
			  coord_reply_fn *fn, void *arg)
{
	struct mirror *m = mirror_of(c);

	if (req->spreads || op_searches(req->op))
		searches_submit(&m->searches, req, fn, arg);
	else if (req->op == OP_INFO)
		submit_info(m, req, fn, arg);
	else if (request_traits(req)->queues_search)
		request_refuse(req, fn, arg, KV_EUSAGE,
			       "in Ceph mode, a search cannot be part of a "
			       "transaction; send it without MULTI");
	else
		m->upstream->ops->submit(m->upstream, req, fn, arg);
}

static bool mirror_publish(struct coord *c, struct slice batch)
{
	return coord_publish(mirror_of(c)->upstream, batch);
}

static bool mirror_poll_leader(struct coord *c)
{
	return coord_poll_leader(mirror_of(c)->upstream);
}

static int mirror_subscribe(struct coord *c, const struct request *req,
			    const struct subscriber *who,
			    struct subscription **out)
{
	struct coord *upstream = mirror_of(c)->upstream;

	return upstream->ops->subscribe(upstream, req, who, out);
}

static void mirror_hang_up(struct coord *c, uint64_t stream)
{
	coord_hang_up(mirror_of(c)->upstream, stream);
}

/* ---- the loop ---- */

static void mirror_turn(struct coord *c)
{
	coord_turn(mirror_of(c)->upstream);
}

static void mirror_resume(struct coord *c)
{
	struct mirror *m = mirror_of(c);

	coord_resume(m->upstream);
	tailer_resume(&m->tailer);
	searches_resume(&m->searches);
	barrier_resume(&m->barrier);
}

static void mirror_tick(struct coord *c, uint64_t now_ms)
{
	struct mirror *m = mirror_of(c);

	coord_tick(m->upstream, now_ms);
	c->backlog = m->upstream->backlog;
	measure_lag(m);
	tailer_tick(&m->tailer, now_ms);
	searches_tick(&m->searches, now_ms);
	/* Nobody subscribes to the local store. */
	store_shed_history(m->options.store);
	store_trim_memory(m->options.store);
	store_report_memory(m->options.store);
}

static void mirror_flushed(struct coord *c, int failed)
{
	(void)failed; /* the next write reports it */
	tailer_flushed(&mirror_of(c)->tailer);
}

static void mirror_end_waits(struct coord *c)
{
	struct mirror *m = mirror_of(c);

	coord_end_waits(m->upstream);
	tailer_stop(&m->tailer);
	searches_close(&m->searches);
}

static void mirror_free(struct coord *c)
{
	struct mirror *m = mirror_of(c);

	tailer_stop(&m->tailer);
	searches_close(&m->searches);
	coord_free(m->upstream);
	searches_release(&m->searches);
	tailer_release(&m->tailer);
	free(m);
}

int mirror_new(struct coord **out, struct coord *upstream,
	       const struct mirror_options *options)
{
	static const struct coord_ops ops = {
		.submit = mirror_submit,
		.turn = mirror_turn,
		.tick = mirror_tick,
		.end_waits = mirror_end_waits,
		.flushed = mirror_flushed,
		.resume = mirror_resume,
		.hang_up = mirror_hang_up,
		.subscribe = mirror_subscribe,
		.publish = mirror_publish,
		.poll_leader = mirror_poll_leader,
		.free = mirror_free,
	};
	struct mirror *m = calloc(1, sizeof(*m));
	int r;

	if (m == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	m->capabilities = *upstream->ops->capabilities;
	m->capabilities.refusal[CAN_SEARCH] = NULL;
	m->ops = ops;
	m->ops.capabilities = &m->capabilities;
	m->coord = (struct coord){.ops = &m->ops,
				  .unordered = upstream->unordered};
	m->options = *options;
	m->upstream = upstream;
	m->barrier = (struct barrier){.upstream = upstream,
				      .events = &m->options.events,
				      .fn = on_barrier,
				      .arg = m};
	searches_init(&m->searches, &m->tailer, &m->barrier, &m->capabilities);
	r = tailer_init(&m->tailer, upstream, &m->options);
	if (r != 0) {
		tailer_release(&m->tailer);
		free(m);
		return r;
	}
	*out = &m->coord;
	return 0;
}
