/*
 * cmd_list.c - lists: the table, and the commands that push, index and edit.
 */
#include "proto/resp/types/cmd_list.h"

#include "proto/resp/families.h"

#include <sys/param.h>

static bool open_list(struct call *c, struct collection *l)
{
	return call_open(c, l, c->argv[1], TYPE_LIST);
}

static void push(struct call *c, enum list_end end, bool creates)
{
	struct collection l;

	for (size_t i = 2; i < c->argc; i++)
		if (!call_check_length(c, c->argv[i].len))
			return;
	if (!open_list(c, &l))
		return;
	for (size_t i = 2; i < c->argc && (creates || l.exists); i++)
		list_push(&l, end, c->argv[i]);
	if (!call_save(c, &l, end == LIST_LEFT ? "lpush" : "rpush"))
		return;
	for (unsigned later = c->repeats; later-- > 1;)
		resp_integer(c->out, (int64_t)(l.count - later));
	resp_integer(c->out, (int64_t)l.count);
}

static void cmd_lpush(struct call *c)
{
	push(c, LIST_LEFT, true);
}

static void cmd_rpush(struct call *c)
{
	push(c, LIST_RIGHT, true);
}

static void cmd_lpushx(struct call *c)
{
	push(c, LIST_LEFT, false);
}

static void cmd_rpushx(struct call *c)
{
	push(c, LIST_RIGHT, false);
}

static void cmd_llen(struct call *c)
{
	struct collection l;

	if (open_list(c, &l))
		resp_integer(c->out, (int64_t)l.count);
}

/* A negative index counts from the right end. */
static int64_t from_left(const struct collection *l, int64_t index)
{
	return index < 0 ? index + (int64_t)l->count : index;
}

static void cmd_lindex(struct call *c)
{
	struct collection l;
	struct slice element;
	int64_t given = 0;
	uint64_t index;

	if (!open_list(c, &l) || (l.exists && !call_int(c, 2, &given)))
		return;
	index = (uint64_t)from_left(&l, given);
	if (index < l.count && list_get(&l, index, &element))
		resp_bulk(c->out, element);
	else
		call_null(c);
}

static void cmd_lset(struct call *c)
{
	struct collection l;
	int64_t given;
	uint64_t index;

	if (!open_list(c, &l))
		return;
	if (!l.exists) {
		resp_error(c->out, "ERR no such key");
		return;
	}
	if (!call_int(c, 2, &given) || !call_check_length(c, c->argv[3].len))
		return;
	index = (uint64_t)from_left(&l, given);
	if (index >= l.count) {
		resp_error(c->out, "ERR index out of range");
		return;
	}
	list_set(&l, index, c->argv[3]);
	if (call_save(c, &l, "lset"))
		call_ok(c);
}

/* Opens the list; words 2 and 3 select *n of its elements from *index on. */
static bool open_range(struct call *c, struct collection *l, uint64_t *index,
		       uint64_t *n)
{
	int64_t first, last;

	if (!call_int(c, 2, &first) || !call_int(c, 3, &last) ||
	    !open_list(c, l))
		return false;
	first = MAX(from_left(l, first), 0);
	last = MIN(from_left(l, last), (int64_t)l->count - 1);
	*index = first <= last ? (uint64_t)first : 0;
	*n = first <= last ? (uint64_t)(last - first) + 1 : 0;
	return true;
}

static void write_element(struct buf *out, struct slice name,
			  struct slice value, bool resp3)
{
	(void)name;
	(void)resp3;
	resp_bulk(out, value);
}

static void cmd_lrange(struct call *c)
{
	char room[LIST_NAME_MAX];
	struct entries which = {0};
	struct collection l;
	uint64_t index, n;

	if (!open_range(c, &l, &index, &n))
		return;
	if (index != 0)
		which = list_from(&l, index, room);
	resp_array(c->out, n);
	elements_reply(c, &l, &which, n, write_element);
}

static void cmd_ltrim(struct call *c)
{
	struct collection l;
	uint64_t index, n;

	if (!open_range(c, &l, &index, &n))
		return;
	if (l.exists && n == l.count) /* Redis reports it all the same */
		call_event(c, EVENT_LIST, "ltrim", l.key);
	else
		list_trim(&l, index, n);
	if (call_save(c, &l, "ltrim"))
		call_ok(c);
}

static void cmd_lrem(struct call *c)
{
	struct collection l;
	uint64_t max, removed;
	int64_t count;

	if (!call_int(c, 2, &count) || !open_list(c, &l))
		return;
	max = count < 0 ? -(uint64_t)count : (uint64_t)count;
	removed = list_remove(&l, count < 0 ? LIST_RIGHT : LIST_LEFT,
			      c->argv[3], max != 0 ? max : UINT64_MAX);
	if (call_save(c, &l, "lrem"))
		resp_integer(c->out, (int64_t)removed);
}

static void cmd_linsert(struct call *c)
{
	bool before = word_is(c->argv[2], "before"), found;
	struct collection l;

	if (!before && !word_is(c->argv[2], "after")) {
		call_syntax_error(c);
		return;
	}
	if (!call_check_length(c, c->argv[4].len) || !open_list(c, &l))
		return;
	found = list_insert(&l, c->argv[3], before ? LIST_LEFT : LIST_RIGHT,
			    c->argv[4]);
	if (call_save(c, &l, "linsert"))
		resp_integer(c->out,
			     found || !l.exists ? (int64_t)l.count : -1);
}

#define ADDS (CMD_WRITE | CMD_GROWS)
#define WAITS (CMD_WRITE | CMD_BLOCKING)
#define POPS RW_ACCESS_DELETE
#define MOVES KEY_SPECS(POPS, RW_INSERT)

/* The keys are words 1 to `last`. */
#define LIST(name, run, arity, flags, last, key_flags, since, summary)      \
	COMMAND(name, run, arity, flags, 1, last, 1, key_flags, GROUP_LIST, \
		since, "", summary, NULL)

const struct command list_commands[] = {
	LIST("blmove", cmd_blmove, 6, WAITS | CMD_GROWS, 2, MOVES, "6.2.0",
	     "Wait for an element and move it to another list"),
	COMMAND("blmpop", cmd_blmpop, -5, WAITS, 0, 0, 0, POPS, GROUP_LIST,
		"7.0.0", "",
		"Wait for elements in any of several lists and pop them", NULL,
		.keys_counted_at = 2),
	LIST("blpop", cmd_blpop, -3, WAITS, -2, POPS, "2.0.0",
	     "Wait for an element and pop it from the head"),
	LIST("brpop", cmd_brpop, -3, WAITS, -2, POPS, "2.0.0",
	     "Wait for an element and pop it from the tail"),
	LIST("brpoplpush", cmd_brpoplpush, 4, WAITS | CMD_GROWS, 2, MOVES,
	     "2.2.0", "Wait for an element and move it from a tail to a head"),
	LIST("lindex", cmd_lindex, 3, CMD_READ, 1, RO_ACCESS, "1.0.0",
	     "Return the element at an index"),
	LIST("linsert", cmd_linsert, 5, ADDS, 1, RW_INSERT, "2.2.0",
	     "Insert an element before or after another"),
	LIST("llen", cmd_llen, 2, LOOKUP, 1, KEY_RO, "1.0.0",
	     "Count the elements"),
	LIST("lmove", cmd_lmove, 5, ADDS, 2, MOVES, "6.2.0",
	     "Move an element to another list"),
	COMMAND("lmpop", cmd_lmpop, -4, CMD_WRITE, 0, 0, 0, POPS, GROUP_LIST,
		"7.0.0", "", "Pop elements from the first non-empty list", NULL,
		.keys_counted_at = 1),
	LIST("lpop", cmd_lpop, -2, CMD_WRITE | CMD_FAST | CMD_REPEATS, 1, POPS,
	     "1.0.0", "Pop elements from the head"),
	LIST("lpos", cmd_lpos, -3, CMD_READ, 1, RO_ACCESS, "6.0.6",
	     "Return the indexes of matching elements"),
	LIST("lpush", cmd_lpush, -3, ADDS | CMD_FAST | CMD_REPEATS, 1,
	     RW_INSERT, "1.0.0", "Prepend elements"),
	LIST("lpushx", cmd_lpushx, -3, ADDS | CMD_FAST, 1, RW_INSERT, "2.2.0",
	     "Prepend elements if the list exists"),
	LIST("lrange", cmd_lrange, 4, CMD_READ, 1, RO_ACCESS, "1.0.0",
	     "Return a range of elements"),
	LIST("lrem", cmd_lrem, 4, CMD_WRITE, 1, RW_DELETE, "1.0.0",
	     "Remove matching elements"),
	LIST("lset", cmd_lset, 4, ADDS, 1, RW_UPDATE, "1.0.0",
	     "Replace the element at an index"),
	LIST("ltrim", cmd_ltrim, 4, CMD_WRITE, 1, RW_DELETE, "1.0.0",
	     "Keep only a range of elements"),
	LIST("rpop", cmd_rpop, -2, CMD_WRITE | CMD_FAST | CMD_REPEATS, 1, POPS,
	     "1.0.0", "Pop elements from the tail"),
	LIST("rpoplpush", cmd_rpoplpush, 3, ADDS, 2, MOVES, "1.2.0",
	     "Move an element from a tail to a head"),
	LIST("rpush", cmd_rpush, -3, ADDS | CMD_FAST | CMD_REPEATS, 1,
	     RW_INSERT, "1.0.0", "Append elements"),
	LIST("rpushx", cmd_rpushx, -3, ADDS | CMD_FAST, 1, RW_INSERT, "2.2.0",
	     "Append elements if the list exists"),
	COMMANDS_END,
};
