/*
 * cmd_hll.c - the commands for HyperLogLog sketches.
 */
#include "proto/resp/events.h"
#include "proto/resp/families.h"
#include "txn/pace.h"
#include "types/hll.h"

/* The work of decoding or encoding one. */
#define SKETCH_UNITS (HLL_REGISTERS / PACE_UNIT_BYTES)

/* Adds the sketch of an item, if it was found. False: the error has been
 * written, or the transaction has failed. */
static bool merge_item(struct call *c, const struct item *item, struct hll *h)
{
	if (!item->found)
		return c->txn->failed == 0 && !txn_pace(c->txn, 1);
	if (!hll_has_header(item->value))
		resp_error(c->out, "WRONGTYPE Key is not a valid HyperLogLog "
				   "string value.");
	else if (!hll_merge(h, item->value))
		resp_error(c->out, "INVALIDOBJ Corrupted HLL object detected");
	else
		return !txn_pace(c->txn, SKETCH_UNITS);
	return false;
}

static struct item read_key(struct call *c, struct slice key)
{
	struct item item;

	return txn_get(c->txn, key, &item) ? item : (struct item){0};
}

/* Of all keys; *first is the first one's item. */
static bool merge_keys(struct call *c, struct hll *h, struct item *first)
{
	for (size_t i = 1; i < c->argc; i++) {
		const struct item item = read_key(c, c->argv[i]);

		if (i == 1)
			*first = item;
		if (!merge_item(c, &item, h))
			return false;
	}
	return true;
}

/* The pool reuses the memory when a transaction writes the key again. */
static void store(struct call *c, struct slice sketch, const struct item *old)
{
	const struct item empty = {.expires_ms = old->expires_ms};

	if (call_done(c, txn_write_at(c->txn, c->argv[1], &empty, 0, sketch)))
		call_string_edited(c, !old->found, "pfadd");
}

static void add_to_dense(struct call *c, const struct item *old)
{
	struct slice sketch = old->value;
	char room[HLL_BYTES_MAX];
	bool changed = false;

	for (size_t i = 2; i < c->argc; i++) {
		changed |= hll_add_dense(&sketch, room, c->argv[i]);
		if (txn_pace(c->txn, 1 + c->argv[i].len / PACE_UNIT_BYTES))
			return;
	}
	if (changed)
		store(c, sketch, old);
	resp_integer(c->out, changed);
}

static void add_to_sparse(struct call *c, const struct item *old)
{
	struct hll h = {0};
	char room[HLL_BYTES_MAX];
	bool changed = !old->found;

	if (!merge_item(c, old, &h))
		return;
	for (size_t i = 2; i < c->argc; i++) {
		changed |= hll_add(&h, c->argv[i]);
		if (txn_pace(c->txn, 1 + c->argv[i].len / PACE_UNIT_BYTES))
			return;
	}
	if (changed)
		store(c, hll_encode(&h, room), old);
	resp_integer(c->out, changed);
}

static void cmd_pfadd(struct call *c)
{
	const struct item old = read_key(c, c->argv[1]);

	(hll_is_dense(old.value) ? add_to_dense : add_to_sparse)(c, &old);
}

static void cmd_pfcount(struct call *c)
{
	struct hll h = {0};
	struct item first;

	if (merge_keys(c, &h, &first))
		resp_integer(c->out, hll_count(&h));
}

static void cmd_pfmerge(struct call *c)
{
	struct hll h = {0};
	struct item old = {0};
	char room[HLL_BYTES_MAX];

	if (!merge_keys(c, &h, &old))
		return;
	store(c, hll_encode(&h, room), &old);
	call_ok(c);
}

const struct command hll_commands[] = {
	COMMAND("pfadd", cmd_pfadd, -2, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, RW_INSERT, GROUP_HYPERLOGLOG, "2.8.9", "",
		"Add elements to a HyperLogLog", NULL),
	COMMAND("pfcount", cmd_pfcount, -2, CMD_READ, 1, -1, 1,
		KEY_RW | KEY_ACCESS, GROUP_HYPERLOGLOG, "2.8.9", "",
		"Estimate the number of distinct elements",
		"does not cache the count in the value"),
	COMMAND("pfmerge", cmd_pfmerge, -2, CMD_WRITE | CMD_GROWS, 1, -1, 1,
		KEY_SPECS(RW_INSERT | KEY_ACCESS, RO_ACCESS), GROUP_HYPERLOGLOG,
		"2.8.9", "", "Merge HyperLogLogs into the first", NULL),
	COMMANDS_END,
};
