/*
 * task.c - see task.h.
 */
#include "exec/task.h"

#include "base/err.h"
#include "ops/ops.h"

#include <stdarg.h>
#include <stdio.h>

#define PROGRESS_MS 100u

void request_refuse(const struct request *req, coord_reply_fn *fn, void *arg,
		    int code, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	struct reply reply = {.op = req->op, .code = code, .message = text};
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	fn(arg, req, &reply);
}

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

void task_progress(struct task *t, uint64_t done, uint64_t now_ms)
{
	if (t->progress_ms == 0)
		t->progress_ms = now_ms; /* a quick request needs none */
	if (now_ms < t->progress_ms + PROGRESS_MS)
		return;
	t->progress_ms = now_ms;
	if (t->fn != NULL && t->req != NULL && t->req->wants_progress)
		t->fn(t->arg, NULL,
		      &(struct reply){.op = t->req->op,
				      .stage = REPLY_INTERIM,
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
