/*
 * sim_subscriber.c - a client that follows the changes of the documents, and
 * often disconnects and resumes.
 *
 * At each cursor its copy is a state of the model. Unless the stream reports a
 * reset, it skips none.
 */
#include "check/sim/sim_documents.h"

#include "check/sim/sim_impl.h"
#include "proto/json/json.h"

#include <stdio.h>

#define STREAM (UINT64_MAX - 2)
#define PAUSE_US 600000u

static void apply(struct sim_run *run, const struct reply *change)
{
	struct sim_subscriber *s = &run->documents->subscriber;
	size_t state;

	if (change->change == KV_CHANGE_RESET) {
		s->next = (struct sim_copy){0};
		s->was_reset = true;
	} else if (change->change != KV_CHANGE_NONE) {
		s->next.hashes[sim_document_of(run, change->items->key)] =
			change->change == KV_CHANGE_DAMAGED ? SIM_UNREADABLE
			: change->change == KV_CHANGE_SET
				? sim_hash(change->items->value)
				: 0;
	}
	if (change->cursor.len == 0)
		return;
	state = sim_documents_match(run, &s->next, s->was_reset ? 0 : s->state,
				    "a subscriber's copy");
	/* An unreadable value matches several states. */
	for (unsigned i = 0; i < SIM_DOCUMENTS; i++)
		s->was_reset |= s->copy.hashes[i] == SIM_UNREADABLE;
	if (state > s->state + 1 && !s->was_reset)
		sim_break(run->net,
			  "the change stream of n%u skipped from state %zu to "
			  "%zu",
			  s->op->node, s->state, state);
	s->state = state;
	s->copy = s->next;
	s->was_reset = false;
	snprintf(s->cursor, sizeof(s->cursor), "%.*s", (int)change->cursor.len,
		 change->cursor.data);
	if (sim_run_draw(run, 16) == 0)
		sim_disconnect(run->net, s->op->node, STREAM);
}

void sim_subscriber_step(struct sim_run *run)
{
	struct sim_subscriber *s = &run->documents->subscriber;

	if (s->op != NULL)
		sim_read_changes(run, s->op, STREAM, apply);
	if (s->op != NULL && s->op->done) {
		s->op = NULL;
		s->next_us = sim_now_us(run->net) + sim_run_draw(run, PAUSE_US);
	}
	if (s->op != NULL || s->next_us > sim_now_us(run->net))
		return;
	s->next = s->copy;
	s->was_reset = false;
	s->op = sim_submit(run->net, sim_stream_node(run),
			   &(struct request){.op = OP_FOLLOW,
					     .range.prefix = slice_str(
						     SIM_DOCUMENT_PREFIX),
					     .cursor = slice_str(s->cursor),
					     .past_damage = run->solo,
					     .source.stream = STREAM});
}

static bool is_current(struct sim_net *net, void *arg)
{
	struct sim_run *run = arg;

	(void)net;
	sim_subscriber_step(run);
	return run->documents->subscriber.state == run->documents->sent;
}

void sim_subscriber_finish(struct sim_run *run)
{
	run->documents->subscriber.next_us = 0;
	sim_await(run, is_current, "a subscriber did not catch up");
}
