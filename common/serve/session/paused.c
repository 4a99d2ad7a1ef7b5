/*
 * paused.c - see paused.h. Every pause wakes the hub, so the fetches of one
 * iteration start together in the next. They run in libuv's thread pool.
 */
#include "serve/session/paused.h"

#include "base/clock.h"
#include "coord/coord.h"
#include "serve/loop/committer.h"
#include "serve/loop/threads.h"
#include "txn/txn.h"

#include <poll.h>
#include <stdlib.h>

/* The pool has four threads, and also parses large requests. */
#define JOBS_MAX 3u

struct job {
	uv_work_t work;
	struct hub *hub;
	struct fetch *fetch;
};

static void on_work(uv_work_t *work)
{
	fetch_run(((struct job *)work)->fetch);
}

static void on_fetched(uv_work_t *work, int status)
{
	struct job *job = (struct job *)work;
	struct hub *hub = job->hub;

	(void)status; /* nobody cancels it */
	if (uv_is_closing((uv_handle_t *)&hub->mailbox.wake)) {
		fetch_end(NULL, job->fetch);
	} else {
		hub_enter(hub);
		fetch_end(&hub->coord->fetcher, job->fetch);
		hub_leave(hub);
		threads_wake(hub->threads);
	}
	free(job);
}

static void start_fetches(struct hub *hub)
{
	struct fetcher *f = &hub->coord->fetcher;
	struct fetch *fetch;

	while (f->running < JOBS_MAX && (fetch = fetch_begin(f)) != NULL) {
		struct job *job = malloc(sizeof(*job));

		if (job == NULL) { /* its requests will block */
			fetch_end(f, fetch);
			threads_wake(hub->threads);
			continue;
		}
		*job = (struct job){.hub = hub, .fetch = fetch};
		uv_queue_work(hub->loop, &job->work, on_work, on_fetched);
	}
}

bool paused_client_is_gone(const struct session *s)
{
	struct pollfd p = {0};

	return uv_fileno(&s->transport.io.handle, &p.fd) == 0 &&
	       poll(&p, 1, 0) == 1;
}

void paused_resume(struct hub *hub)
{
	struct session *s;

	if (hub->coord == NULL)
		return;
	hub_enter(hub);
	TAILQ_FOREACH (s, &hub->sessions.lists[SESSIONS_STALLED],
		       links[SESSIONS_STALLED]) {
		const struct progress *p = &s->pipeline.progress;

		if (s->pipeline.stall != STALL_PAUSE || !progress_is_ready(p))
			continue;
		if ((s->pipeline.parked != NULL || p->search != NULL) &&
		    paused_client_is_gone(s))
			session_doom(s);
		else
			s->pipeline.stall = STALL_NONE;
	}
	hub->coord->due = false;
	coord_resume(hub->coord);
	start_fetches(hub);
	committer_start_searches(hub->committer);
	hub_leave(hub);
}

void paused_stall(struct session *s, const struct feed *feed)
{
	const struct request *req = &feed->request;
	struct pipeline *p = &s->pipeline;

	uv_async_send(&s->hub->mailbox.wake);
	if (p->parked != NULL)
		budget_hold_replies(s->hub->budget, &p->parked->claim,
				    p->progress.held);
	if (req->wants_progress && p->progress.done != 0 &&
	    p->queue.count == 0 && transport_unsent(&s->transport) == 0 &&
	    progress_is_due(&p->progress_ms, clock_monotonic_ms()))
		p->protocol->write_reply(&s->transport.out,
					 &(struct reply){
						 .op = req->op,
						 .unfinished = true,
						 .count = p->progress.done,
					 },
					 feed->tag, 0);
}

bool paused_park(struct session *s, struct feed *feed)
{
	struct pipeline *p = &s->pipeline;
	bool searches =
		p->progress.search != NULL && request_may_rerun(&feed->request);
	struct parked *parked;

	if (p->stall != STALL_PAUSE || (p->progress.state == NULL && !searches))
		return false;
	parked = calloc(1, sizeof(*parked));
	if (parked == NULL) {
		session_close(s);
		return false;
	}
	p->parked = parked;
	buf_append_slice(&parked->tag, feed->tag);
	parked->clone = request_clone(&feed->request, &parked->size);
	if (parked->clone == NULL || buf_failed(&parked->tag)) {
		session_close(s); /* out of memory */
		return false;
	}
	/* Separates it from the requests that were joined to it. */
	if (p->protocol->settle != NULL)
		(void)p->protocol->settle(p->own, feed);
	parked->feed = *feed;
	parked->feed.request = *parked->clone;
	parked->feed.rights = parked->clone->rights;
	parked->feed.tag = buf_slice(&parked->tag);
	return true;
}

bool paused_may_reply(const struct session *s)
{
	const struct budget *b = s->hub->budget;

	return budget_replies(b) - s->pipeline.parked->claim.replies < b->max;
}

void paused_forget(struct session *s)
{
	struct pipeline *p = &s->pipeline;

	store_progress_end(s->hub->store, &p->progress);
	p->progress_ms = 0;
	if (p->parked != NULL)
		budget_hold_replies(s->hub->budget, &p->parked->claim, 0);
}

void paused_unpark(struct session *s)
{
	struct parked *parked = s->pipeline.parked;

	if (parked == NULL)
		return;
	budget_hold_replies(s->hub->budget, &parked->claim, 0);
	request_free(parked->clone);
	buf_release(&parked->tag);
	free(parked);
	s->pipeline.parked = NULL;
}

void paused_hang_up(struct session *s)
{
	if (s->pipeline.scanned)
		coord_hang_up(s->hub->coord, s->id << STREAM_BITS);
	s->pipeline.scanned = false;
}
