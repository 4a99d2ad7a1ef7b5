/*
 * cmd_hash.c - hashes: maps from fields to values.
 */
#include "base/number.h"
#include "proto/resp/families.h"
#include "proto/resp/types/elements.h"
#include "types/map.h"

#include <math.h>
#include <stdckdint.h>

static bool open_hash(struct call *c, struct collection *h)
{
	return call_open(c, h, c->argv[1], TYPE_HASH);
}

/* *added is the number of new fields. */
static bool set_fields(struct call *c, int64_t *added)
{
	struct collection h;

	*added = 0;
	if (c->argc % 2 != 0) {
		call_arity_error(c);
		return false;
	}
	for (size_t i = 2; i < c->argc; i += 2)
		if (!call_check_length(c, c->argv[i + 1].len))
			return false;
	if (!open_hash(c, &h))
		return false;
	for (size_t i = 2; i < c->argc; i += 2)
		*added += map_put(&h, c->argv[i], c->argv[i + 1]);
	return call_save(c, &h, "hset");
}

static void cmd_hset(struct call *c)
{
	int64_t added;

	if (set_fields(c, &added))
		resp_integer(c->out, added);
}

static void cmd_hmset(struct call *c)
{
	int64_t added;

	if (set_fields(c, &added))
		call_ok(c);
}

static void cmd_hsetnx(struct call *c)
{
	struct collection h;
	bool added;

	if (!open_hash(c, &h))
		return;
	added = !map_has(&h, c->argv[2]) && map_put(&h, c->argv[2], c->argv[3]);
	if (call_save(c, &h, "hset"))
		resp_integer(c->out, added);
}

static void write_field(struct call *c, struct collection *h,
			struct slice field)
{
	struct slice value;

	if (map_get(h, field, &value))
		resp_bulk(c->out, value);
	else
		call_null(c);
}

static void cmd_hget(struct call *c)
{
	struct collection h;

	if (open_hash(c, &h))
		write_field(c, &h, c->argv[2]);
}

static void cmd_hmget(struct call *c)
{
	struct collection h;

	if (!open_hash(c, &h))
		return;
	resp_array(c->out, c->argc - 2);
	for (size_t i = 2; i < c->argc && elements_have_room(c); i++)
		write_field(c, &h, c->argv[i]);
}

static void cmd_hdel(struct call *c)
{
	struct collection h;
	int64_t deleted = 0;

	if (!open_hash(c, &h))
		return;
	for (size_t i = 2; i < c->argc; i++)
		deleted += map_delete(&h, c->argv[i]);
	if (call_save(c, &h, "hdel"))
		resp_integer(c->out, deleted);
}

static void cmd_hlen(struct call *c)
{
	struct collection h;

	if (open_hash(c, &h))
		resp_integer(c->out, (int64_t)h.count);
}

static void cmd_hexists(struct call *c)
{
	struct collection h;

	if (open_hash(c, &h))
		resp_integer(c->out, map_has(&h, c->argv[2]));
}

static void cmd_hstrlen(struct call *c)
{
	struct collection h;
	struct slice value = {0};

	if (!open_hash(c, &h))
		return;
	(void)map_get(&h, c->argv[2], &value);
	resp_integer(c->out, (int64_t)value.len);
}

static void cmd_hincrby(struct call *c)
{
	struct collection h;
	struct slice old;
	char text[INT_TEXT_MAX];
	int64_t by, value = 0;

	if (!call_int(c, 3, &by) || !open_hash(c, &h))
		return;
	if (map_get(&h, c->argv[2], &old) && !int_from_text(old, &value)) {
		resp_error(c->out, "ERR hash value is not an integer");
		return;
	}
	if (ckd_add(&value, value, by)) {
		resp_error(c->out, "ERR increment or decrement would overflow");
		return;
	}
	(void)map_put(&h, c->argv[2], slice_of(text, int_to_text(text, value)));
	if (call_save(c, &h, "hincrby"))
		resp_integer(c->out, value);
}

static void cmd_hincrbyfloat(struct call *c)
{
	struct collection h;
	struct slice old, sum;
	char text[FLOAT_TEXT_MAX];
	long double by, value = 0;

	if (!float_from_text(c->argv[3], &by)) {
		resp_error(c->out, "ERR value is not a valid float");
		return;
	}
	if (isinf(by)) {
		resp_error(c->out, "ERR value is NaN or Infinity");
		return;
	}
	if (!open_hash(c, &h))
		return;
	if (map_get(&h, c->argv[2], &old) && !float_from_text(old, &value)) {
		resp_error(c->out, "ERR hash value is not a float");
		return;
	}
	value += by;
	if (isnan(value) || isinf(value)) {
		resp_error(c->out,
			   "ERR increment would produce NaN or Infinity");
		return;
	}
	sum = slice_of(text, float_to_text(text, value));
	(void)map_put(&h, c->argv[2], sum);
	if (call_save(c, &h, "hincrbyfloat"))
		resp_bulk(c->out, sum);
}

static void write_name(struct buf *out, struct slice name, struct slice stored,
		       bool resp3)
{
	(void)resp3;
	resp_bulk(out, map_decode(name, stored).name);
}

static void write_value(struct buf *out, struct slice name, struct slice stored,
			bool resp3)
{
	(void)resp3;
	resp_bulk(out, map_decode(name, stored).value);
}

static void write_both(struct buf *out, struct slice name, struct slice stored,
		       bool resp3)
{
	write_name(out, name, stored, resp3);
	write_value(out, name, stored, resp3);
}

static void list_fields(struct call *c, element_fn *write)
{
	struct entries all = map_entries(write != write_name);
	struct collection h;

	if (!open_hash(c, &h))
		return;
	if (write == write_both)
		resp_map(c->out, h.count, c->resp3);
	else
		resp_array(c->out, h.count);
	elements_reply(c, &h, &all, h.count, write);
}

static void cmd_hkeys(struct call *c)
{
	list_fields(c, write_name);
}

static void cmd_hvals(struct call *c)
{
	list_fields(c, write_value);
}

static void cmd_hgetall(struct call *c)
{
	list_fields(c, write_both);
}

static void write_bulk(struct buf *out, struct slice value, bool resp3)
{
	(void)resp3;
	resp_bulk(out, value);
}

static void cmd_hscan(struct call *c)
{
	elements_scan(c, TYPE_HASH, &(struct map_reply){write_bulk});
}

static void cmd_hrandfield(struct call *c)
{
	bool with_values = c->argc == 4 && word_is(c->argv[3], "withvalues");
	struct map_reply how = {with_values ? write_bulk : NULL};
	struct collection h;
	int64_t count;

	if (c->argc == 2)
		elements_random_one(c, TYPE_HASH);
	else if (!elements_random_count(c, 2, with_values, &count))
		return;
	else if (c->argc != 3 && !with_values)
		call_syntax_error(c);
	else if (open_hash(c, &h))
		elements_random(c, &h, count, &how);
}

#define ADDS (CMD_WRITE | CMD_GROWS | CMD_FAST)
#define HASH(name, run, arity, flags, key_flags, since, tips, summary)   \
	COMMAND(name, run, arity, flags, 1, 1, 1, key_flags, GROUP_HASH, \
		since, tips, summary, NULL)

const struct command hash_commands[] = {
	HASH("hdel", cmd_hdel, -3, CMD_WRITE | CMD_FAST, RW_DELETE, "2.0.0", "",
	     "Delete fields"),
	HASH("hexists", cmd_hexists, 3, LOOKUP, KEY_RO, "2.0.0", "",
	     "Test whether a field exists"),
	HASH("hget", cmd_hget, 3, LOOKUP, RO_ACCESS, "2.0.0", "",
	     "Return a field's value"),
	HASH("hgetall", cmd_hgetall, 2, CMD_READ, RO_ACCESS, "2.0.0",
	     "nondeterministic_output_order", "Return all fields and values"),
	HASH("hincrby", cmd_hincrby, 4, ADDS, RW_ACCESS_UPDATE, "2.0.0", "",
	     "Increment a field's integer"),
	HASH("hincrbyfloat", cmd_hincrbyfloat, 4, ADDS, RW_ACCESS_UPDATE,
	     "2.6.0", "", "Increment a field's floating-point number"),
	HASH("hkeys", cmd_hkeys, 2, CMD_READ, RO_ACCESS, "2.0.0",
	     "nondeterministic_output_order", "Return all fields"),
	HASH("hlen", cmd_hlen, 2, LOOKUP, KEY_RO, "2.0.0", "",
	     "Count the fields"),
	HASH("hmget", cmd_hmget, -3, LOOKUP, RO_ACCESS, "2.0.0", "",
	     "Return the values of several fields"),
	HASH("hmset", cmd_hmset, -4, ADDS, RW_UPDATE, "2.0.0", "",
	     "Set fields"),
	HASH("hrandfield", cmd_hrandfield, -2, CMD_READ, RO_ACCESS, "6.2.0",
	     "nondeterministic_output", "Return random fields"),
	HASH("hscan", cmd_hscan, -3, CMD_READ, RO_ACCESS, "2.8.0",
	     "nondeterministic_output", "Iterate over fields and values"),
	HASH("hset", cmd_hset, -4, ADDS, RW_UPDATE, "2.0.0", "",
	     "Set fields and count the new ones"),
	HASH("hsetnx", cmd_hsetnx, 4, ADDS, RW_INSERT, "2.0.0", "",
	     "Set a field unless it exists"),
	HASH("hstrlen", cmd_hstrlen, 3, LOOKUP, KEY_RO, "3.2.0", "",
	     "Return the length of a field's value"),
	HASH("hvals", cmd_hvals, 2, CMD_READ, RO_ACCESS, "2.0.0",
	     "nondeterministic_output_order", "Return all values"),
	COMMANDS_END,
};
