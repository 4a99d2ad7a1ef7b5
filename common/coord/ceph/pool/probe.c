/*
 * probe.c - see probe.h.
 */
#include "coord/ceph/pool/probe.h"

#include "base/clock.h"
#include "coord/ceph/pool/layout.h"

#include <stdio.h>

#define PAUSE_MS 2000u

static void start(struct probe *p, enum ceph_verb verb);

static void note(struct probe *p, int code)
{
	if (code == p->code)
		return;
	p->code = code;
	snprintf(p->why, sizeof(p->why), "%s", code != 0 ? err_text() : "");
	p->log(p->log_arg,
	       code != 0 ? p->why : "the pool accepts writes again");
}

static void on_done(struct ceph_call *call)
{
	struct probe *p = (void *)((char *)call - offsetof(struct probe, call));

	if (call->verb == CEPH_APPEND)
		note(p, ceph_result(call));
	ceph_call_release(call);
	if (call->verb == CEPH_APPEND && p->code == 0)
		start(p, CEPH_REMOVE);
	else
		p->due_ms = clock_monotonic_ms() + PAUSE_MS;
}

static void start(struct probe *p, enum ceph_verb verb)
{
	p->due_ms = UINT64_MAX;
	p->call = (struct ceph_call){
		.verb = verb,
		.object = LAYOUT_ROOT ".probe",
		.bytes = slice_str("?"),
		.done = on_done,
	};
	ceph_start(p->ceph, &p->call);
}

void probe_tick(struct probe *p, uint64_t now_ms)
{
	if (now_ms >= p->due_ms)
		start(p, CEPH_APPEND);
}
