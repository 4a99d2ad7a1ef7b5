/*
 * session_resume.c - see sessions_resume() in session.h. Every pause wakes the
 * hub, so the fetches of one iteration start together in the next. They run in
 * libuv's thread pool.
 */
#include "serve/session/session.h"

#include "coord/coord.h"
#include "serve/loop/committer.h"
#include "serve/loop/threads.h"
#include "serve/session/blocked.h"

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

bool session_client_is_gone(const struct session *s)
{
	struct pollfd p = {0};

	return uv_fileno(&s->transport.io.handle, &p.fd) == 0 &&
	       poll(&p, 1, 0) == 1;
}

/* A stalled session does not read, so it would not see its client leave. */
static bool is_abandoned(const struct session *s)
{
	const struct pending *w = session_pending(s);

	return w != NULL && !w->order.writes &&
	       (w->state == PENDING_LONG || w->progress.search != NULL) &&
	       session_client_is_gone(s);
}

static bool limit_reply(const void *loop, struct request *req, bool may_wait)
{
	const struct hub *hub = loop;
	bool tight = may_wait && !budget_has_room(hub->budget);

	hub_limit_reply(hub, req, tight);
	if (tight)
		budget_await(hub->budget);
	return tight;
}

void sessions_resume(struct hub *hub)
{
	struct executor *e;
	struct session *s;

	if (hub->coord == NULL)
		return;
	e = &hub->coord->exec;
	hub_enter(hub);
	TAILQ_FOREACH (s, &hub->sessions.lists[SESSIONS_STALLED],
		       links[SESSIONS_STALLED]) {
		if (s->pipeline.stall == STALL_POLL)
			s->pipeline.stall = STALL_NONE;
		else if (s->pipeline.stall == STALL_PENDING && is_abandoned(s))
			session_doom(s);
	}
	e->due = false;
	e->limit_reply = limit_reply;
	coord_resume(hub->coord);
	if (executor_first(e, PENDING_LONG) != NULL)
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
