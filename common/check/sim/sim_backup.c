/*
 * sim_backup.c - a client that keeps a copy of some keys of a Raft cluster from
 * its change stream, as a continuous backup does.
 *
 * When its stream ends, it resumes at its last cursor on any node. At each
 * cursor, the copy must be what the committed entries up to there come to.
 */
#include "check/sim/sim_run_impl.h"

#include "base/err.h"
#include "check/sim/sim_impl.h"
#include "proto/json/json.h"

#include <stdio.h>

#define PREFIX "k" /* see sim_load.c: they do not expire */
#define STREAM UINT64_MAX
#define PAUSE_US 300000u

/* A hash of the key's value after that entry; 0: it had none. */
static uint64_t value_at(const struct sim_model *m, unsigned key,
			 uint64_t index)
{
	const char name[] = {PREFIX[0], (char)('0' + key)};
	uint64_t hash = sim_hash(slice_of(name, sizeof(name)));

	for (size_t i = m->nfacts; i-- > 0;)
		if (m->facts[i].key == hash && m->facts[i].index <= index)
			return m->facts[i].value;
	return 0;
}

static void check_copy(struct sim_run *run, uint64_t index)
{
	const struct sim_backup *b = &run->backup;
	struct sim_net *net = run->net;

	if (net->model.unknown ||
	    (index > net->model.index && index <= net->unread))
		return;
	for (unsigned i = 0; i < SIM_BACKUP_KEYS; i++)
		if (index > net->model.index ||
		    b->next[i] != value_at(&net->model, i, index))
			sim_break(net,
				  "the change stream of n%u does not match the "
				  "log at entry %llu",
				  b->op->node, (unsigned long long)index);
}

static void apply(struct sim_run *run, const struct reply *change)
{
	struct sim_backup *b = &run->backup;
	const struct item *item = change->items;

	if (change->change == KV_CHANGE_RESET)
		memset(b->next, 0, sizeof(b->next));
	else if (change->change != KV_CHANGE_NONE)
		b->next[item->key.data[1] - '0'] =
			change->change == KV_CHANGE_SET ? sim_hash(item->value)
							: 0;
	if (change->cursor.len == 0)
		return;
	check_copy(run, change->version);
	memcpy(b->values, b->next, sizeof(b->values));
	snprintf(b->cursor, sizeof(b->cursor), "%.*s", (int)change->cursor.len,
		 change->cursor.data);
}

void sim_read_changes(struct sim_run *run, struct sim_op *op, uint64_t stream,
		      sim_change_fn *fn)
{
	struct buf *text = &op->text;
	struct reply change;
	const char *end;

	while (text->len != 0 && (end = memchr(text->data, '\n', text->len))) {
		struct slice line =
			slice_of(text->data, (size_t)(end - text->data));

		if (line.len != 0) { /* else a heartbeat */
			sim_log(run->net, "change from n%u: %.*s", op->node,
				(int)MIN(line.len, 160), line.data);
			if (json_reply_parse(run->net->arena, line, OP_FOLLOW,
					     0, &change) != 0)
				sim_break(run->net, "%s", err_text());
			else if (change.code == 0)
				fn(run, &change);
			else
				sim_disconnect(run->net, op->node, stream);
		}
		buf_consume(text, line.len + 1);
	}
}

void sim_backup_step(struct sim_run *run)
{
	struct sim_backup *b = &run->backup;
	const struct request req = {.op = OP_FOLLOW,
				    .range.prefix = slice_str(PREFIX),
				    .cursor = slice_str(b->cursor),
				    .source.stream = STREAM};

	if (run->masterless || run->solo)
		return;
	if (b->op != NULL)
		sim_read_changes(run, b->op, STREAM, apply);
	if (b->op != NULL && b->op->done) {
		b->op = NULL;
		b->next_us = sim_now_us(run->net) + sim_run_draw(run, PAUSE_US);
	}
	if (b->op == NULL && b->next_us <= sim_now_us(run->net)) {
		memcpy(b->next, b->values, sizeof(b->next));
		b->op = sim_submit(run->net, sim_stream_node(run), &req);
	}
}

bool sim_backup_finish(struct sim_run *run)
{
	const struct sim_model *m = &run->net->model;

	sim_backup_step(run);
	for (unsigned i = 0; i < SIM_BACKUP_KEYS; i++)
		if (!run->masterless && !m->unknown &&
		    run->backup.values[i] != value_at(m, i, m->index))
			return false;
	return true;
}
