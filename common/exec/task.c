/*
 * task.c - see task.h.
 */
#include "exec/task.h"

#include "ops/ops.h"

#define PROGRESS_MS 100u

int task_keep(struct task *t, const struct request *req)
{
	if (t->req == NULL)
		t->req = request_clone(req, &t->size);
	return t->req != NULL ? 0 : KV_ENOMEM;
}

void task_release(struct task *t)
{
	request_free(t->req);
	t->req = NULL;
}

const struct request *task_request(struct task *t)
{
	if (t->req->op == OP_COMMAND)
		buf_clear(t->req->out);
	return t->req;
}

void task_reply(struct task *t, const struct reply *reply)
{
	coord_reply_fn *fn = t->fn;
	struct reply late = *reply;

	if (reply->op == OP_COMMAND && reply->raw.len != 0)
		late.encoded = reply->raw;
	if (t->req != NULL && t->req->op == OP_COMMAND && late.holder == NULL)
		late.holder = t->req->out;
	t->fn = NULL;
	if (t->req != NULL)
		t->req->source.presence = NULL;
	if (fn != NULL)
		fn(t->arg, NULL, &late);
}

bool progress_is_due(uint64_t *last_ms, uint64_t now_ms)
{
	if (*last_ms == 0)
		*last_ms = now_ms; /* a quick request needs none */
	if (now_ms < *last_ms + PROGRESS_MS)
		return false;
	*last_ms = now_ms;
	return true;
}

void task_progress(struct task *t, uint64_t done, uint64_t now_ms)
{
	if (t->fn != NULL && t->req != NULL && t->req->wants_progress &&
	    progress_is_due(&t->progress_ms, now_ms))
		t->fn(t->arg, NULL,
		      &(struct reply){.op = t->req->op,
				      .unfinished = true,
				      .count = done});
}

bool task_cancel_if_abandoned(struct task *t)
{
	if (t->req == NULL || request_presence(t->req) != CLIENT_GONE ||
	    !request_traits(t->req)->reads_only)
		return false;
	task_reply(t,
		   &(struct reply){.op = t->req->op,
				   .code = KV_EUNAVAILABLE,
				   .message = "the client has disconnected"});
	return true;
}
