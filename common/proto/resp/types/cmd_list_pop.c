/*
 * cmd_list_pop.c - the commands that pop or move elements, blocking or not.
 */
#include "base/number.h"
#include "proto/resp/types/cmd_list.h"

#include <sys/param.h>

bool list_argument(struct call *c, size_t i, int64_t min, const char *error,
		   uint64_t *value)
{
	int64_t given;

	if (!int_from_text(c->argv[i], &given) || given < min) {
		resp_error(c->out, "ERR %s", error);
		return false;
	}
	*value = (uint64_t)given;
	return true;
}

static bool parse_end(struct call *c, size_t i, enum list_end *end)
{
	*end = word_is(c->argv[i], "left") ? LIST_LEFT : LIST_RIGHT;
	if (*end == LIST_LEFT || word_is(c->argv[i], "right"))
		return true;
	call_syntax_error(c);
	return false;
}

static const char *pop_event(enum list_end end)
{
	return end == LIST_LEFT ? "lpop" : "rpop";
}

static void pop_one(struct call *c, struct collection *l, enum list_end end)
{
	struct slice element;

	if (list_pop(l, end, &element) && call_save(c, l, pop_event(end)))
		resp_bulk(c->out, element);
	else
		call_null(c);
}

static void pop_many(struct call *c, struct collection *l, enum list_end end,
		     uint64_t count)
{
	uint64_t n = MIN(count, l->count);
	const struct pair *popped = list_pop_many(l, end, n);

	if (popped == NULL)
		return;
	if (c->repeats == 0)
		resp_array(c->out, n);
	for (uint64_t i = 0; i < n && elements_have_room(c); i++)
		resp_bulk(c->out, popped[i].value);
	(void)call_save(c, l, pop_event(end));
}

static void pop(struct call *c, enum list_end end)
{
	struct collection l;
	uint64_t count = 0;

	if (c->argc > 3) {
		call_arity_error(c);
		return;
	}
	if (c->argc == 3 &&
	    !list_argument(c, 2, 0, "value is out of range, must be positive",
			   &count))
		return;
	if (!call_open(c, &l, c->argv[1], TYPE_LIST))
		return;
	if (c->repeats != 0) {
		if (l.count > c->repeats)
			pop_many(c, &l, end, c->repeats);
	} else if (c->argc == 2) {
		pop_one(c, &l, end);
	} else if (l.exists) {
		pop_many(c, &l, end, count);
	} else {
		resp_null_array(c->out, c->resp3);
	}
}

void cmd_lpop(struct call *c)
{
	pop(c, LIST_LEFT);
}

void cmd_rpop(struct call *c)
{
	pop(c, LIST_RIGHT);
}

/* ---- the first of several lists ---- */

/* Opens the first list that exists and begins the reply with its key. False:
 * the reply is complete. */
static bool open_first(struct call *c, struct collection *l,
		       struct call_wait wait)
{
	for (size_t i = 0; i < wait.nkeys; i++) {
		if (!call_open(c, l, wait.keys[i], TYPE_LIST))
			return false;
		if (l->exists) {
			resp_array(c->out, 2);
			resp_key(c->out, l->key);
			return true;
		}
	}
	resp_null_array(c->out, c->resp3);
	if (c->command->flags & CMD_BLOCKING)
		call_block(c, wait);
	return false;
}

static void blocking_pop(struct call *c, enum list_end end)
{
	struct call_wait wait = {.keys = c->argv + 1, .nkeys = c->argc - 2};
	struct collection l;

	if (call_timeout(c, c->argc - 1, &wait.timeout_ms) &&
	    open_first(c, &l, wait))
		pop_one(c, &l, end);
}

void cmd_blpop(struct call *c)
{
	blocking_pop(c, LIST_LEFT);
}

void cmd_brpop(struct call *c)
{
	blocking_pop(c, LIST_RIGHT);
}

/* The optional COUNT, from word i on. */
static bool parse_count(struct call *c, size_t i, uint64_t *count)
{
	*count = 1;
	if (i + 1 < c->argc && word_is(c->argv[i], "count")) {
		if (!list_argument(c, i + 1, 1,
				   "count should be greater than 0", count))
			return false;
		i += 2;
	}
	if (i != c->argc)
		call_syntax_error(c);
	return i == c->argc;
}

/* Word `at` is the number of keys. */
static void multiple_pop(struct call *c, size_t at, bool blocks)
{
	struct call_wait wait = {.keys = c->argv + at + 1};
	struct collection l;
	uint64_t nkeys, count;
	enum list_end end;

	if (!list_argument(c, at, 1, "numkeys should be greater than 0",
			   &nkeys))
		return;
	if (nkeys >= c->argc - at - 1) {
		call_syntax_error(c);
		return;
	}
	wait.nkeys = nkeys;
	if (parse_end(c, at + 1 + nkeys, &end) &&
	    parse_count(c, at + 2 + nkeys, &count) &&
	    (!blocks || call_timeout(c, 1, &wait.timeout_ms)) &&
	    open_first(c, &l, wait))
		pop_many(c, &l, end, count);
}

void cmd_lmpop(struct call *c)
{
	multiple_pop(c, 1, false);
}

void cmd_blmpop(struct call *c)
{
	multiple_pop(c, 2, true);
}

/* ---- from one list to another ---- */

static void move_element(struct call *c, struct collection *source,
			 enum list_end from, enum list_end to)
{
	struct collection other, *target = source;
	struct slice element;

	if (!slice_eq(c->argv[1], c->argv[2])) {
		/* The right to write the target is enough. */
		c->txn->tells_nothing = true;
		target = &other;
		if (!call_open(c, target, c->argv[2], TYPE_LIST))
			return;
		collection_touch(target);
	}
	if (!list_pop(source, from, &element))
		return;
	list_push(target, to, element);
	if (!call_save(c, target, to == LIST_LEFT ? "lpush" : "rpush"))
		return;
	if (target == source)
		call_event(c, EVENT_LIST, pop_event(from), source->key);
	if (call_save(c, source, pop_event(from)))
		resp_bulk(c->out, element);
}

/* A user without the right is refused even if there is nothing to move. */
static bool may_write(struct call *c, struct slice key)
{
	struct change change = {.key = key, .kind = CHANGE_DELETE};

	return call_done(c, txn_check_change(c->txn, &change));
}

static void move(struct call *c, enum list_end from, enum list_end to,
		 bool blocks)
{
	struct call_wait wait = {.keys = c->argv + 1, .nkeys = 1};
	struct collection source;

	if ((blocks && !call_timeout(c, c->argc - 1, &wait.timeout_ms)) ||
	    !may_write(c, c->argv[1]) || !may_write(c, c->argv[2]) ||
	    !call_open(c, &source, c->argv[1], TYPE_LIST))
		return;
	if (source.exists) {
		move_element(c, &source, from, to);
	} else if (blocks && !c->nested) {
		resp_null_array(c->out, c->resp3);
		call_block(c, wait);
	} else {
		call_null(c);
	}
}

static void move_as_given(struct call *c, bool blocks)
{
	enum list_end from, to;

	if (parse_end(c, 3, &from) && parse_end(c, 4, &to))
		move(c, from, to, blocks);
}

void cmd_lmove(struct call *c)
{
	move_as_given(c, false);
}

void cmd_blmove(struct call *c)
{
	move_as_given(c, true);
}

void cmd_rpoplpush(struct call *c)
{
	move(c, LIST_RIGHT, LIST_LEFT, false);
}

void cmd_brpoplpush(struct call *c)
{
	move(c, LIST_RIGHT, LIST_LEFT, true);
}
