/*
 * capability.c - see capability.h.
 */
#include "txn/capability.h"

#include "base/err.h"
#include "txn/lock_name.h"

int capability_check(const struct capabilities *c, enum capability which)
{
	if (c == NULL)
		return 0;
	if (c->refusal[which] == NULL &&
	    (which == CAN_SHARE || which == CAN_QUEUE || which == CAN_FENCE))
		which = CAN_LOCK;
	return c->refusal[which] == NULL
		       ? 0
		       : err_set(KV_EUSAGE, "%s", c->refusal[which]);
}

/* The unlock deletes a job, reports its failure or leaves a queue. */
static bool ends_job(const struct request *req)
{
	return req->range.prefix.len != 0 || req->job.end != JOB_RELEASED ||
	       req->changes[0].condition != KV_ALWAYS;
}

static int check_op(const struct capabilities *c, const struct request *req)
{
	switch (req->op) {
	case OP_LOCK:
		return capability_check(c, name_is_seat(req->changes[0].key)
						   ? CAN_SHARE
						   : CAN_LOCK);
	case OP_LOCKS:
		return capability_check(c, req->job.action == JOB_CENSUS
						   ? CAN_QUEUE
						   : CAN_LOCK);
	case OP_FLOOR:
	case OP_RAISE_FLOOR:
		return capability_check(c, CAN_LOCK);
	case OP_UNLOCK:
		return capability_check(c,
					ends_job(req) ? CAN_QUEUE : CAN_LOCK);
	case OP_TAKE:
		return capability_check(c, CAN_QUEUE);
	case OP_TOUCH:
		return capability_check(c, CAN_TOUCH);
	case OP_ADD:
	case OP_APPEND:
	case OP_PUSH:
	case OP_RENAME:
		return capability_check(c, CAN_CONDITION);
	case OP_FOLLOW:
		return capability_check(c, CAN_FOLLOW);
	case OP_SEARCH_FULL_TEXT:
	case OP_SEARCH_EMBEDDING:
		return capability_check(c, CAN_SEARCH);
	case OP_CLUSTER:
		if (req->order.kind == CLUSTER_TRANSFER &&
		    c->refusal[CAN_TRANSFER] != NULL)
			return capability_check(c, CAN_TRANSFER);
		return capability_check(c, CAN_ADMINISTER);
	default:
		return 0;
	}
}

int capability_check_request(const struct capabilities *c,
			     const struct request *req)
{
	int r = req->lock.len != 0 ? capability_check(c, CAN_FENCE) : 0;

	if (r == 0 && (request_is_delayed(req) || req->cancels))
		r = capability_check(c, CAN_QUEUE);
	if (r == 0)
		r = check_op(c, req);
	if (r == 0 && c->refusal[CAN_CONDITION] != NULL &&
	    request_has_conditions(req))
		r = capability_check(c, CAN_CONDITION);
	if (r == 0 && c->refusal[CAN_TYPES] != NULL && request_has_parts(req))
		r = capability_check(c, CAN_TYPES);
	if (r == 0 && c->refusal[CAN_VECTOR] != NULL &&
	    request_has_vectors(req))
		r = capability_check(c, CAN_VECTOR);
	if (r == 0 && req->debug_unreliable)
		r = capability_check(c, CAN_INJECT);
	return r;
}
