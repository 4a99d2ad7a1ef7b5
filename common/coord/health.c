/*
 * health.c - see health.h.
 */
#include "coord/health.h"

#include <assert.h>
#include <stdio.h>

struct slice health_encode(enum health_state state, char room[HEALTH_TEXT_MAX])
{
	int n = snprintf(room, HEALTH_TEXT_MAX, "%s%c%c", health_text(state),
			 '\0', (char)state);

	assert(n < (int)HEALTH_TEXT_MAX);
	return slice_of(room, (size_t)n);
}

static enum health_state decode(struct slice body)
{
	unsigned char state;

	if (body.len < 2 || body.data[body.len - 2] != '\0')
		return HEALTH_OTHER;
	state = (unsigned char)body.data[body.len - 1];
	return state < HEALTH_STATES ? (enum health_state)state : HEALTH_OTHER;
}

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
	slot->state = decode(f->body);
	snprintf(slot->text, sizeof(slot->text), "%.*s", (int)f->body.len,
		 f->body.data);
}

void health_forget(struct health_reports *h, uint64_t id)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		if (h->reports[i].id == id)
			h->reports[i].expires_ms = 0;
	h->due_ms = 0;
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
