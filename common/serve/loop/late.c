/*
 * late.c - see late.h.
 */
#include "serve/loop/late.h"

#include "base/arena.h"
#include "serve/loop/hub.h"
#include "serve/loop/threads.h"

#include <stdlib.h>

struct late {
	STAILQ_ENTRY(late) next;
	struct hub *hub;
	coord_reply_fn *fn;
	void *arg;
	struct reply reply;
	struct arena memory; /* of the reply */
};

static void keep(struct late *l, const struct reply *reply)
{
	if (!reply_clone(&l->reply, reply, &l->memory))
		l->reply = (struct reply){
			.op = reply->op,
			.code = reply->wrote ? KV_EUNKNOWN : KV_ENOMEM,
			.message = "out of memory for the reply",
		};
}

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	struct late *l = arg;

	if (l->hub->view.inside) {
		l->fn(l->arg, req, reply);
		free(l);
		return;
	}
	keep(l, reply);
	STAILQ_INSERT_TAIL(&l->hub->mailbox.late, l, next);
	uv_async_send(&l->hub->mailbox.wake);
}

bool late_redirect(struct hub *hub, struct task *task)
{
	struct late *l;

	if (hub->threads->n == 1)
		return true;
	l = malloc(sizeof(*l));
	if (l == NULL)
		return false;
	*l = (struct late){.hub = hub, .fn = task->fn, .arg = task->arg};
	task->fn = on_reply;
	task->arg = l;
	return true;
}

void late_take(struct hub *hub)
{
	struct late *l;

	while ((l = STAILQ_FIRST(&hub->mailbox.late)) != NULL) {
		STAILQ_REMOVE_HEAD(&hub->mailbox.late, next);
		l->fn(l->arg, NULL, &l->reply);
		arena_release(&l->memory);
		free(l);
	}
}

void late_roll_back(struct hub *hub, uint64_t kept, int code, const char *why)
{
	struct late *l;

	STAILQ_FOREACH (l, &hub->mailbox.late, next)
		if (l->reply.after > kept)
			keep(l, &(struct reply){.op = l->reply.op,
						.code = code,
						.message = why});
}
