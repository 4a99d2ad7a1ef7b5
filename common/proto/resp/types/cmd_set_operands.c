/*
 * cmd_set_operands.c - see cmd_set_operands.h.
 */
#include "proto/resp/types/cmd_set_operands.h"

#include "base/number.h"
#include "types/map.h"

bool call_at_least(struct call *c, size_t i, int64_t min, const char *error,
		   uint64_t *value)
{
	int64_t n;

	if (!int_from_text(c->argv[i], &n) || n < min) {
		resp_error(c->out, "ERR %s", error);
		return false;
	}
	*value = (uint64_t)n;
	return true;
}

bool call_pop_count(struct call *c, size_t i, uint64_t *count)
{
	return call_at_least(c, i, 0, "value is out of range, must be positive",
			     count);
}

bool call_numkeys(struct call *c, size_t i, uint64_t *numkeys)
{
	return call_at_least(c, i, 1, "numkeys should be greater than 0",
			     numkeys);
}

bool call_card_limit(struct call *c, size_t i, uint64_t *limit)
{
	return call_at_least(c, i, 0, "LIMIT can't be negative", limit);
}

bool call_operands(struct call *c, size_t first, enum value_type type,
		   struct combination *how)
{
	how->operands = call_alloc(c, how->n * sizeof(*how->operands));
	if (how->operands == NULL)
		return false;
	call_reads_sources(c);
	for (size_t i = 0; i < how->n; i++) {
		struct operand o = {c->argv[first + i], type, 0, 1, i};
		struct collection source;
		struct item head;

		if (type == TYPE_ZSET && txn_get_any(c->txn, o.key, &head) &&
		    item_type(&head) == TYPE_SET)
			o.type = TYPE_SET;
		if (!call_open(c, &source, o.key, o.type))
			return false;
		o.count = source.count;
		how->operands[i] = o;
	}
	return true;
}

void call_store_members(struct call *c, enum value_type type, struct scores m)
{
	bool existed = call_key_existed(c, c->argv[1]);

	if (!members_store(c->txn, c->argv[1], type, m))
		return;
	call_stored(c, c->argv[1], type, existed, m.n, c->command->name);
	resp_integer(c->out, (int64_t)m.n);
}
