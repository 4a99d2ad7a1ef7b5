/*
 * cmd_lookup.c - see cmd_lookup.h.
 */
#include "proto/resp/commands/cmd_lookup.h"

#include "ops/ops.h"
#include "proto/resp/resp_conn.h"

struct lookup {
	size_t next; /* in argv */
	uint64_t found;
	struct buf reply; /* of the runs before */
};

static void release(void *state)
{
	buf_release(&((struct lookup *)state)->reply);
}

/* Writes to c->out, where the reply began at `mark`. */
static void step(struct call *c, struct lookup *l, bool values, size_t mark)
{
	struct txn *t = c->txn;
	struct item item;

	for (; l->next < c->argc && !txn_lookups_pause(t); l->next++) {
		bool found;

		if (values && !call_has_room(c, mark)) {
			call_fail(c, op_refuse_values(call_reply_max(c)));
			return;
		}
		found = txn_get_any(t, c->argv[l->next], &item);
		if (t->paused) {
			txn_get_ahead(t, c->argv + l->next + 1,
				      c->argc - l->next - 1);
			return;
		}
		if (t->failed != 0)
			return;
		txn_charge(t, found ? item.value.len : 0);
		l->found += found;
		if (values && found && !item.typed)
			resp_bulk(c->out, item.value);
		else if (values)
			call_null(c);
	}
}

void call_look_up(struct call *c, bool values)
{
	static const struct range all;
	struct resp_counts *counts = &c->conn->shared->counts;
	struct lookup l = {.next = 1};
	struct buf *out = c->out;
	size_t mark = out->len, from;

	if (txn_resume(c->txn, &l, sizeof(l)))
		c->out = &l.reply;
	else if (values)
		resp_array(out, c->argc - 1);
	from = l.next;
	step(c, &l, values, c->out == out ? mark : 0);
	c->out = out;
	if (c->txn->paused && out->len != mark && txn_may_freeze(c->txn))
		buf_append(&l.reply, out->data + mark, out->len - mark);
	if (txn_may_freeze(c->txn) &&
	    txn_suspend(c->txn,
			&(struct suspension){&l, sizeof(l), release,
					     l.reply.len, &all, l.next - from}))
		return;
	counts->hits += l.found;
	counts->misses += l.next - 1 - l.found;
	if (!values)
		resp_integer(out, (int64_t)l.found);
	else if (!c->txn->paused && c->failed == 0)
		call_append_part(c, &l.reply);
	release(&l);
}
