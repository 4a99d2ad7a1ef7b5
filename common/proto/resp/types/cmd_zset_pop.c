/*
 * cmd_zset_pop.c - popping the lowest or highest members of a sorted set.
 *
 * The reply is written before the members are deleted, so one that exceeds the
 * reply limit loses nothing.
 */
#include "proto/resp/types/cmd_set_operands.h"
#include "proto/resp/types/cmd_zset.h"

static struct scores peek(struct collection *z, bool highest, uint64_t count)
{
	struct zset_range range;

	zset_range_all(z, &range);
	range.reverse = highest;
	zset_range_limit(z, &range, 0, count);
	return zset_range_read(z, &range);
}

static void take(struct call *c, struct collection *z, bool highest,
		 struct scores m)
{
	zset_delete_members(z, m);
	(void)call_save(c, z, highest ? "zpopmax" : "zpopmin");
}

static void pop(struct call *c, bool highest)
{
	struct collection z;
	struct scores m;
	uint64_t count = 1;

	if (c->argc > 3) {
		call_syntax_error(c);
		return;
	}
	if ((c->argc == 3 && !call_pop_count(c, 2, &count)) ||
	    !call_open(c, &z, c->argv[1], TYPE_ZSET))
		return;
	m = peek(&z, highest, count);
	if (scored_reply(c, m,
			 c->argc == 3 ? scored_form_of(c, true) : SCORED_FLAT))
		take(c, &z, highest, m);
}

void cmd_zpopmin(struct call *c)
{
	pop(c, false);
}

void cmd_zpopmax(struct call *c)
{
	pop(c, true);
}

/* Opens the first of the keys that has members. If none has, it writes the null
 * reply, and a blocking command waits. */
static bool open_first(struct call *c, struct call_wait keys,
		       struct collection *z)
{
	for (size_t i = 0; i < keys.nkeys; i++) {
		if (!call_open(c, z, keys.keys[i], TYPE_ZSET))
			return false;
		if (z->count != 0)
			return true;
	}
	resp_null_array(c->out, c->resp3);
	if (c->command->flags & CMD_BLOCKING)
		call_block(c, keys);
	return false;
}

static void blocking_pop(struct call *c, bool highest)
{
	struct call_wait keys = {.keys = c->argv + 1, .nkeys = c->argc - 2};
	struct collection z;
	struct scores m;

	if (!call_timeout(c, c->argc - 1, &keys.timeout_ms) ||
	    !open_first(c, keys, &z))
		return;
	m = peek(&z, highest, 1);
	if (m.n == 0)
		return;
	resp_array(c->out, 3);
	resp_key(c->out, z.key);
	resp_bulk(c->out, m.list->member);
	resp_double(c->out, m.list->score, c->resp3);
	if (elements_have_room(c))
		take(c, &z, highest, m);
}

void cmd_bzpopmin(struct call *c)
{
	blocking_pop(c, false);
}

void cmd_bzpopmax(struct call *c)
{
	blocking_pop(c, true);
}

/* MIN or MAX at word i, and perhaps COUNT. */
static bool parse_end(struct call *c, uint64_t i, bool *highest,
		      uint64_t *count)
{
	*highest = i < c->argc && word_is(c->argv[i], "max");
	*count = 1;
	if (*highest || (i < c->argc && word_is(c->argv[i], "min"))) {
		if (i + 2 < c->argc && word_is(c->argv[i + 1], "count")) {
			i += 2;
			if (!call_at_least(c, i, 1,
					   "count should be greater than 0",
					   count))
				return false;
		}
		if (i + 1 == c->argc)
			return true;
	}
	call_syntax_error(c);
	return false;
}

static void pop_first(struct call *c, bool blocks)
{
	size_t first = blocks ? 3 : 2;
	struct call_wait keys = {.keys = c->argv + first};
	struct collection z;
	struct scores m;
	uint64_t numkeys, count;
	bool highest;

	if (!call_numkeys(c, first - 1, &numkeys) ||
	    !parse_end(c, first + numkeys, &highest, &count) ||
	    (blocks && !call_timeout(c, 1, &keys.timeout_ms)))
		return;
	keys.nkeys = numkeys;
	if (!open_first(c, keys, &z))
		return;
	m = peek(&z, highest, count);
	resp_array(c->out, 2);
	resp_key(c->out, z.key);
	if (scored_reply(c, m, SCORED_PAIRS))
		take(c, &z, highest, m);
}

void cmd_zmpop(struct call *c)
{
	pop_first(c, false);
}

void cmd_bzmpop(struct call *c)
{
	pop_first(c, true);
}
