/*
 * paused.c - see paused.h. Every pause wakes the hub, so the fetches of one
 * iteration start together in the next. They run in libuv's thread pool.
 */
#include "serve/session/paused.h"

#include "base/clock.h"
#include "coord/coord.h"
#include "serve/loop/committer.h"
#include "serve/loop/threads.h"
#include "serve/session/blocked.h"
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
		fetch_end(&hub->coord->exec.fetcher, job->fetch);
		hub_leave(hub);
		threads_wake(hub->threads);
	}
	free(job);
}

static void start_fetches(struct hub *hub)
{
	struct fetcher *f = &hub->coord->exec.fetcher;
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
	struct executor *e;
	struct session *s;

	if (hub->coord == NULL)
		return;
	e = &hub->coord->exec;
	hub_enter(hub);
	TAILQ_FOREACH (s, &hub->sessions.lists[SESSIONS_STALLED],
		       links[SESSIONS_STALLED]) {
		struct pipeline *p = &s->pipeline;
		bool resumes = p->stall == STALL_PAUSE &&
			       progress_is_ready(&p->progress);

		if ((resumes ? p->progress.search != NULL
			     : p->stall == STALL_TASK && p->task_reads) &&
		    paused_client_is_gone(s))
			session_doom(s);
		else if (resumes || p->stall == STALL_POLL)
			p->stall = STALL_NONE;
	}
	e->due = e->polls = false;
	coord_resume(hub->coord);
	if (e->polls)
		hub_poll(hub);
	if (e->wakes_all) {
		e->wakes_all = false;
		(void)blocked_serve(hub); /* before any other command */
		threads_wake(hub->threads);
	}
	start_fetches(hub);
	committer_start_searches(hub->committer);
	hub_leave(hub);
}

void paused_stall(struct session *s, const struct feed *feed)
{
	const struct request *req = &feed->request;
	struct pipeline *p = &s->pipeline;

	uv_async_send(&s->hub->mailbox.wake);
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

void paused_forget(struct session *s)
{
	struct pipeline *p = &s->pipeline;

	progress_release(&p->progress);
	p->progress_ms = 0;
}

void paused_hang_up(struct session *s)
{
	if (s->pipeline.scanned)
		coord_hang_up(s->hub->coord, s->id << STREAM_BITS);
	s->pipeline.scanned = false;
}
