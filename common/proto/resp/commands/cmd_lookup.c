/*
 * cmd_lookup.c - see cmd_lookup.h.
 */
#include "proto/resp/commands/cmd_lookup.h"

#include "ops/ops.h"
#include "txn/pace.h"
#include "txn/value_pool.h"

void call_look_up(struct call *c, bool values)
{
	struct txn *t = c->txn;
	int64_t count = 0;
	struct item item;

	if (values)
		resp_array(c->out, c->argc - 1);
	for (size_t i = 1; i < c->argc; i++) {
		bool found;

		if (values && !call_has_room(c, c->mark)) {
			call_fail(c, op_refuse_values(call_reply_max(c)));
			return;
		}
		found = call_get_any(c, c->argv[i], &item);
		if (t->failed != 0 ||
		    (values && found && item.typed &&
		     !txn_load_string(t, &item)) ||
		    txn_pace(t, 1 + (found ? item.value.len : 0) /
						PACE_UNIT_BYTES))
			return;
		count += found;
		if (values && found && !item.typed)
			resp_bulk(c->out, item.value);
		else if (values)
			call_null(c);
		txn_return_lent(t);
	}
	if (!values)
		resp_integer(c->out, count);
}
