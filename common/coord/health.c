/*
 * health.c - see health.h.
 */
#include "coord/health.h"

#include <stdio.h>

void health_take(struct health_reports *h, const struct frame *f,
		 uint64_t now_ms)
{
	struct health_report *slot = h->reports;

	for (unsigned i = 0; i < MEMBERS_MAX && slot->id != f->health.node; i++)
		if (h->reports[i].id == f->health.node ||
		    h->reports[i].expires_ms < slot->expires_ms)
			slot = &h->reports[i];
	slot->id = f->health.node;
	slot->expires_ms = now_ms + HEALTH_VALID_MS;
	snprintf(slot->state, sizeof(slot->state), "%.*s", (int)f->body.len,
		 f->body.data);
}

void health_forget(struct health_reports *h, uint64_t id)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		if (h->reports[i].id == id)
			h->reports[i].expires_ms = 0;
	h->due_ms = 0;
}

/* These words are part of the protocol. */
bool health_is_loss(const char *state)
{
	return strstr(state, "to be repaired") != NULL ||
	       strstr(state, "damaged") != NULL ||
	       strstr(state, "failed") != NULL;
}

const struct health_report *health_find(const struct health_reports *h,
					const char *name, uint64_t now_ms)
{
	const struct health_report *newest = NULL;

	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		const struct health_report *r = &h->reports[i];

		if (r->expires_ms > now_ms && member_id_is_of(r->id, name) &&
		    (newest == NULL || r->expires_ms > newest->expires_ms))
			newest = r;
	}
	return newest;
}
