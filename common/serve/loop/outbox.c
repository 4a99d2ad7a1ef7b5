/*
 * outbox.c - see outbox.h. Gates only grow along the list.
 */
#include "serve/loop/outbox.h"

#include <stdlib.h>
#include <sys/param.h>

struct posted {
	struct posted *next;
	struct reply_gate gate;
	size_t len;
	char batch[];
};

bool outbox_post(struct outbox *o, struct slice batch, struct reply_gate *gate)
{
	struct posted *p = malloc(sizeof(*p) + batch.len);

	if (p == NULL)
		return false;
	if (o->last != NULL) {
		gate->after = MAX(gate->after, o->last->gate.after);
		gate->confirm = MAX(gate->confirm, o->last->gate.confirm);
	}
	*p = (struct posted){.gate = *gate, .len = batch.len};
	memcpy(p->batch, batch.data, batch.len);
	*(o->last != NULL ? &o->last->next : &o->first) = p;
	o->last = p;
	o->bytes += p->len;
	return true;
}

struct slice outbox_peek(const struct outbox *o,
			 const struct reply_gate *reached)
{
	return o->first != NULL && reply_gate_open(&o->first->gate, reached)
		       ? slice_of(o->first->batch, o->first->len)
		       : slice_of(NULL, 0);
}

static void remove_at(struct outbox *o, struct posted **at)
{
	struct posted *p = *at;

	*at = p->next;
	o->bytes -= p->len;
	free(p);
}

void outbox_pop(struct outbox *o)
{
	remove_at(o, &o->first);
	if (o->first == NULL)
		o->last = NULL;
}

void outbox_drop(struct outbox *o, const struct reply_gate *reached)
{
	struct posted **at = &o->first;

	o->last = NULL;
	while (*at != NULL && reached != NULL &&
	       reply_gate_open(&(*at)->gate, reached)) {
		o->last = *at;
		at = &(*at)->next;
	}
	while (*at != NULL)
		remove_at(o, at);
}
