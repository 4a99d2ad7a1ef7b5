/*
 * sim_load.c - the clients of a simulated run, and what they saw.
 *
 * Each asks one thing at a time, of any node. No two writes write the same
 * value, so that a value tells which write it is of. Keys:
 *
 *	k0..k2	read, written, deleted, on conditions too
 *	b0, b1	written together only
 *	t0, t1	written with a lifetime
 *	c0	counted up
 *	s0	only read, and that may be stale
 */
#include "check/sim/sim_run_impl.h"

#include "base/err.h"
#include "check/sim/sim_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/*
 * Increments as a history that can be judged.
 *
 * One that was answered with n is a compare-and-set from n - 1 to n. Which
 * value one made whose outcome is unknown, nobody knows; but each value below
 * the highest that somebody saw was made by somebody. So each value that no
 * answer accounts for is put down to an unknown increment, one that may have
 * happened at any time since the first of those was asked for: there must be
 * enough of them.
 */

static void sim_count_add(struct sim_run *run, const struct sim_op *op,
			  uint64_t invoke, enum history_result result)
{
	struct sim_load *l = &run->load;

	if (result == HISTORY_FAIL)
		return;
	l->counts = sim_grow(l->counts, &l->counts_cap, l->ncounts + 1,
			     sizeof(*l->counts));
	l->counts[l->ncounts++] = (struct sim_count){
		.value = result == HISTORY_OK ? op->count : 0,
		.invoke = invoke,
		.ret = result == HISTORY_OK ? op->ended_us * 1000 + 999
					    : HISTORY_NEVER,
	};
}

static int add_count(struct sim_run *run, const char *key, uint64_t value,
		     uint64_t invoke, uint64_t ret)
{
	char before[SIM_NAME_MAX], after[SIM_NAME_MAX];
	struct history_op op = {
		.kind = HISTORY_CAS,
		.result = ret == HISTORY_NEVER ? HISTORY_UNKNOWN : HISTORY_OK,
		.key = slice_str(key),
		.invoke = invoke,
		.ret = ret,
	};

	snprintf(before, sizeof(before), "%llu", (unsigned long long)value - 1);
	snprintf(after, sizeof(after), "%llu", (unsigned long long)value);
	op.expect = value == 1 ? history_missing() : slice_str(before);
	op.value = slice_str(after);
	return history_add(run->load.history, &op);
}

static bool is_answered(const struct sim_load *l, uint64_t value)
{
	for (size_t i = 0; i < l->ncounts; i++)
		if (l->counts[i].value == value)
			return true;
	return false;
}

/* Adds the increments of the key to the history. */
static int sim_count_judge(struct sim_run *run, const char *key)
{
	struct sim_load *l = &run->load;
	uint64_t since = HISTORY_NEVER, unknown = 0;
	int r = 0;

	for (size_t i = 0; i < l->ncounts; i++) {
		const struct sim_count *c = &l->counts[i];

		unknown += c->value == 0;
		if (c->value == 0 && c->invoke < since)
			since = c->invoke;
		if (c->value != 0 && r == 0)
			r = add_count(run, key, c->value, c->invoke, c->ret);
	}
	/* From the first value that is missing on, as many as there can be. */
	for (uint64_t v = 1; unknown != 0 && r == 0; v++) {
		if (is_answered(l, v))
			continue;
		r = add_count(run, key, v, since, HISTORY_NEVER);
		unknown--;
	}
	return r;
}

/* ---- the clients ---- */

#define COUNTER "c0"
/* How often a once-only write is asked for, at most. */
#define TRIES 6u
#define PAUSE_US 30000u
#define TTL_MAX_MS 1500u
#define WALL_START_MS 1750000000000u

/* Of sixteen questions. */
static const enum sim_ask mix[16] = {
	SIM_GET,
	SIM_GET,
	SIM_GET,
	SIM_GET,
	SIM_GET_STALE,
	SIM_MGET,
	SIM_SET,
	SIM_SET,
	SIM_SET,
	SIM_DELETE,
	SIM_SET_IF_ABSENT,
	SIM_SET_IF_VERSION,
	SIM_SET_IF_VERSION,
	SIM_BULK,
	SIM_SET_TTL,
	SIM_COUNT,
};

/* The same for a masterless cluster, which cannot decide by what a key holds.
 */
static const enum sim_ask plain_mix[16] = {
	SIM_GET,    SIM_GET,	   SIM_GET,  SIM_GET,	  SIM_GET, SIM_MGET,
	SIM_MGET,   SIM_GET_STALE, SIM_SCAN, SIM_SET,	  SIM_SET, SIM_SET,
	SIM_DELETE, SIM_BULK,	   SIM_BULK, SIM_SET_TTL,
};

static const char *const names[] = {
	[SIM_GET] = "get",
	[SIM_GET_STALE] = "get, stale",
	[SIM_MGET] = "mget",
	[SIM_SCAN] = "scan",
	[SIM_SET] = "set",
	[SIM_SET_TTL] = "set for a while",
	[SIM_DELETE] = "delete",
	[SIM_SET_IF_ABSENT] = "set if absent",
	[SIM_SET_IF_VERSION] = "set if the same",
	[SIM_BULK] = "bulk",
	[SIM_COUNT] = "count",
};

/* ---- asking ---- */

static void choose_key(struct sim_run *run, struct sim_client *c)
{
	static const char *const read[] = {"k0", "k1", "k2",   "k0",
					   "t0", "t1", COUNTER};
	const char *key;

	switch (c->what) {
	case SIM_GET:
	case SIM_GET_STALE:
		key = read[sim_run_draw(run, 7)];
		break;
	case SIM_MGET:
	case SIM_BULK:
		key = "b0";
		break;
	case SIM_SET_TTL:
		key = read[4 + sim_run_draw(run, 2)];
		break;
	case SIM_COUNT:
		key = COUNTER;
		break;
	default:
		key = read[sim_run_draw(run, 3)];
		break;
	}
	if (c->what == SIM_GET_STALE && sim_run_draw(run, 2) == 0)
		key = SIM_CONSTANT_KEY;
	if (c->what == SIM_SET_IF_VERSION)
		key = c->seen_key;
	snprintf(c->key, sizeof(c->key), "%s", key);
	snprintf(c->key_2, sizeof(c->key_2), "b1");
	/* Bulks that overlap */
	if (run->masterless && c->key[0] == 'b') {
		c->key[1] = (char)('0' + sim_run_draw(run, 3));
		c->key_2[1] = (char)('0' + (c->key[1] - '0' + 1) % 3);
	}
}

static bool has_steps(const struct sim_run *run)
{
	return run->net->options.step != 0 && !run->masterless;
}

static void choose(struct sim_run *run, struct sim_client *c)
{
	c->what = (run->masterless ? plain_mix : mix)[sim_run_draw(run, 16)];
	if (c->what == SIM_SET_IF_VERSION && c->seen_version == 0)
		c->what = SIM_GET;
	if (c->what == SIM_GET && has_steps(run) && sim_run_draw(run, 2) == 0)
		c->what = sim_run_draw(run, 2) == 0 ? SIM_BULK : SIM_MGET;
	choose_key(run, c);
	snprintf(c->value, sizeof(c->value), "v%llu",
		 (unsigned long long)++run->load.serial);
	c->record = (struct history_op){
		.client = (uint64_t)(c - run->load.clients),
		.key = slice_str(c->key),
		.value = slice_str(c->value),
		.invoke = sim_now_us(run->net) * 1000,
	};
	c->tries = 0;
	c->doubtful = false;
	c->number = 0;
	if (c->what >= SIM_SET && !run->masterless && sim_run_draw(run, 2) == 0)
		c->number = ++c->numbers;
}

static void fill_read(struct sim_run *run, struct sim_client *c,
		      struct request *req, struct slice keys[2])
{
	req->op = c->what == SIM_MGET	? OP_MGET
		  : c->what == SIM_SCAN ? OP_SCAN
					: OP_GET;
	req->keys = keys;
	req->nkeys = c->what == SIM_MGET ? 2 : c->what == SIM_SCAN ? 0 : 1;
	req->stale_ok = c->what == SIM_GET_STALE ||
			(c->what == SIM_MGET && has_steps(run) &&
			 sim_run_draw(run, 2) == 0);
	c->stale = req->stale_ok;
	req->spreads =
		!req->stale_ok && !run->masterless && sim_run_draw(run, 2) == 0;
	c->record.kind = HISTORY_GET;
}

static void fill_write(struct sim_run *run, struct sim_client *c,
		       struct request *req)
{
	struct change *change = req->changes;

	req->op = OP_SET;
	c->record.kind = HISTORY_SET;
	switch (c->what) {
	case SIM_DELETE:
		req->op = OP_DELETE;
		change->kind = CHANGE_DELETE;
		c->record.kind = HISTORY_DELETE;
		break;
	case SIM_SET_TTL:
		change->expires_ms = WALL_START_MS +
				     sim_now_us(run->net) / 1000 +
				     sim_run_draw(run, TTL_MAX_MS);
		break;
	case SIM_SET_IF_ABSENT:
		change->condition = KV_IF_ABSENT;
		c->record.kind = HISTORY_CAS;
		c->record.expect = history_missing();
		break;
	case SIM_SET_IF_VERSION:
		change->condition = KV_IF_VERSION;
		change->if_version = c->seen_version;
		c->record.kind = HISTORY_CAS;
		c->record.expect = slice_str(c->seen_value);
		break;
	case SIM_COUNT:
		req->op = OP_ADD;
		req->by = 1;
		change->value = slice_of(NULL, 0);
		break;
	case SIM_BULK:
		req->op = OP_BULK_SET;
		req->nchanges = 2;
		/* Between two steps, the second key is not in the index. */
		if (has_steps(run)) {
			change[1].kind = CHANGE_DELETE;
			change[1].value = slice_of(NULL, 0);
			req->nchanges = 3;
			/* With a prefix tombstone, from the second time on. */
			req->range.prefix = slice_str("b");
			req->has_range = sim_run_draw(run, 3) == 0;
		}
		c->record.in_bulk = true;
		break;
	default:
		break;
	}
	if (c->number != 0) {
		req->once.client = slice_of(c->name, sizeof(c->name));
		req->once.number = c->number;
		req->once.again = c->doubtful;
	}
}

static void ask(struct sim_run *run, struct sim_client *c)
{
	struct slice keys[] = {slice_str(c->key), slice_str(c->key_2)};
	struct change changes[] = {
		{.key = keys[0], .value = slice_str(c->value)},
		{.key = keys[1], .value = slice_str(c->value)},
		{.key = keys[1], .value = slice_str(c->value)},
	};
	struct request req = {.changes = changes, .nchanges = 1};
	unsigned node = sim_any_node(run);

	req.source.stream = (uint64_t)(c - run->load.clients + 1)
			    << STREAM_BITS;
	c->tries++;
	sim_log(run->net, "client %u asks n%u: %s %s %s (write %llu)",
		(unsigned)(c - run->load.clients), node, names[c->what], c->key,
		c->what >= SIM_SET ? c->value : "",
		(unsigned long long)c->number);
	if (c->what == SIM_COUNT && c->number == 0) {
		c->op = sim_increment(run->net, node, c->key);
		return;
	}
	if (c->what < SIM_SET)
		fill_read(run, c, &req, keys);
	else
		fill_write(run, c, &req);
	c->op = sim_submit(run->net, node, &req);
}

/* ---- what came back ---- */

static enum history_result result_of(const struct sim_op *op)
{
	switch (op->code) {
	case 0:
		return HISTORY_OK;
	case KV_EUNKNOWN:
	case KV_EUNREACHABLE:
		return HISTORY_UNKNOWN;
	default:
		return HISTORY_FAIL;
	}
}

static void add(struct sim_run *run, const struct history_op *op)
{
	if (history_add(run->load.history, op) != 0)
		sim_break(run->net, "invalid history: %s", err_text());
}

static void log_answer(const struct sim_run *run, const struct sim_client *c)
{
	const struct sim_op *op = c->op;

	sim_log(run->net, "client %u: %s %.*s %s",
		(unsigned)(c - run->load.clients), err_name(op->code),
		(int)op->value.len, op->value.len != 0 ? op->value.data : "",
		op->message);
}

static void check_value(struct sim_run *run, const struct sim_client *c)
{
	const struct sim_op *op = c->op;

	if (op->found && !sim_was_written(run->net, slice_str(c->key),
					  buf_slice(&op->value), op->version))
		sim_break(run->net,
			  "n%u returned %s=%.*s, which was never committed",
			  op->node, c->key, (int)op->value.len, op->value.data);
}

/* After a restart, a node may not know that the first write is committed. */
static bool has_yet_to_apply(const struct sim_run *run, unsigned node)
{
	const struct store *s = sim_store(run->net, node);

	return !run->masterless && !run->solo && s != NULL &&
	       store_appended(s) >= run->first_write;
}

static void record_read(struct sim_run *run, struct sim_client *c)
{
	const struct sim_op *op = c->op;

	if (c->what == SIM_SCAN)
		return;
	check_value(run, c);
	if (c->what == SIM_MGET && !run->masterless &&
	    (op->found != op->found_2 ||
	     !slice_eq(buf_slice(&op->value), buf_slice(&op->value_2))))
		sim_break(run->net, "n%u returned part of an atomic bulk write",
			  op->node);
	if (!op->found && strcmp(c->key, SIM_CONSTANT_KEY) == 0 &&
	    !has_yet_to_apply(run, op->node))
		sim_break(run->net,
			  "n%u served a stale read from an empty store",
			  op->node);
	if (c->stale)
		return;
	c->record.value = op->found ? buf_slice(&op->value) : history_missing();
	add(run, &c->record);
	if (c->key[0] == 'k' && op->found) {
		snprintf(c->seen_key, sizeof(c->seen_key), "%s", c->key);
		snprintf(c->seen_value, sizeof(c->seen_value), "%.*s",
			 (int)op->value.len, op->value.data);
		c->seen_version = op->version;
	}
	if (c->what != SIM_MGET)
		return;
	c->record.key = slice_str(c->key_2);
	c->record.value =
		op->found_2 ? buf_slice(&op->value_2) : history_missing();
	add(run, &c->record);
}

/* Some time after it was written, perhaps, the value is there no more. Clocks
 * differ, so nobody knows when. */
static void record_end_of_life(struct sim_run *run, const struct sim_client *c)
{
	struct history_op end = {
		.client = c->record.client,
		.kind = HISTORY_CAS,
		.result = HISTORY_UNKNOWN,
		.key = c->record.key,
		.expect = c->record.value,
		.value = history_missing(),
		.invoke = c->record.invoke,
		.ret = HISTORY_NEVER,
	};

	add(run, &end);
}

static void record_write(struct sim_run *run, struct sim_client *c)
{
	struct history_op *r = &c->record;
	const struct sim_op *op = c->op;

	if (r->kind == HISTORY_CAS && op->code == KV_ECONDITION)
		r->result = HISTORY_NO;
	if (c->doubtful &&
	    (r->result == HISTORY_FAIL ||
	     (r->result == HISTORY_NO && c->what == SIM_SET_IF_ABSENT)))
		r->result = HISTORY_UNKNOWN;
	if (r->result == HISTORY_UNKNOWN)
		r->ret = HISTORY_NEVER;
	if (r->kind == HISTORY_DELETE && r->result == HISTORY_OK &&
	    !run->masterless)
		r->found = op->count != 0 ? HISTORY_FOUND : HISTORY_ABSENT;
	add(run, r);
	if (c->what == SIM_SET_TTL && r->result != HISTORY_FAIL)
		record_end_of_life(run, c);
	if (c->what == SIM_BULK) {
		r->key = slice_str(c->key_2);
		add(run, r);
	}
}

static void count_outcome(struct sim_run *run, enum history_result result)
{
	struct sim_run_report *report = run->report;

	report->operations++;
	report->acked += result == HISTORY_OK || result == HISTORY_NO;
	report->unknown += result == HISTORY_UNKNOWN;
	report->refused += result == HISTORY_FAIL;
}

static void record(struct sim_run *run, struct sim_client *c, bool is_over)
{
	struct history_op *r = &c->record;

	r->result = is_over ? HISTORY_UNKNOWN : result_of(c->op);
	r->ret = r->result == HISTORY_UNKNOWN ? HISTORY_NEVER
					      : c->op->ended_us * 1000 + 999;
	count_outcome(run, r->result);
	if (c->what == SIM_COUNT)
		sim_count_add(run, c->op, r->invoke,
			      c->doubtful && r->result == HISTORY_FAIL
				      ? HISTORY_UNKNOWN
				      : r->result);
	else if (c->what >= SIM_SET)
		record_write(run, c);
	else if (r->result == HISTORY_OK)
		record_read(run, c);
}

/* ---- a client's life ---- */

static bool is_asked_again(struct sim_run *run, struct sim_client *c)
{
	enum history_result result = result_of(c->op);

	if (c->number == 0 || c->tries >= TRIES || result == HISTORY_OK ||
	    c->op->code == KV_ECONDITION)
		return false;
	c->doubtful = c->doubtful || result == HISTORY_UNKNOWN;
	c->op = NULL;
	c->next_us = sim_now_us(run->net) + sim_run_draw(run, 300000);
	return true;
}

static void serve(struct sim_run *run, struct sim_client *c)
{
	if (c->op != NULL && c->op->done)
		log_answer(run, c);
	if (c->op != NULL && c->op->done && !is_asked_again(run, c)) {
		record(run, c, false);
		c->op = NULL;
		c->tries = 0;
		c->next_us = sim_now_us(run->net) + sim_run_draw(run, PAUSE_US);
	}
	if (c->op != NULL || c->next_us > sim_now_us(run->net))
		return;
	if (c->tries == 0)
		choose(run, c);
	ask(run, c);
}

void sim_load_step(struct sim_run *run)
{
	for (unsigned i = 0; i < SIM_CLIENTS; i++)
		serve(run, &run->load.clients[i]);
	sim_locks_step(run);
}

int sim_load_begin(struct sim_run *run)
{
	run->load.history = history_new();
	if (run->load.history == NULL)
		return err_set(KV_ENOMEM, "out of memory for a history");
	for (unsigned i = 0; i < SIM_CLIENTS; i++) {
		struct sim_client *c = &run->load.clients[i];

		memset(c->name, 'A' + (int)i, sizeof(c->name));
		c->next_us = sim_now_us(run->net) + sim_run_draw(run, PAUSE_US);
	}
	return sim_locks_begin(run);
}

/* One that is to be asked again, but was not yet, may have happened. */
static void give_up(struct sim_run *run, struct sim_client *c)
{
	static struct sim_op nothing = {.code = KV_EUNKNOWN};
	bool waits = c->op != NULL && !c->op->done;

	if (c->op == NULL && c->tries == 0)
		return;
	if (c->op == NULL)
		c->op = &nothing;
	record(run, c, waits);
	c->op = NULL;
	c->tries = 0;
}

int sim_load_judge(struct sim_run *run)
{
	struct history_report report;
	int r;

	for (unsigned i = 0; i < SIM_CLIENTS; i++)
		give_up(run, &run->load.clients[i]);
	sim_locks_judge(run);
	r = sim_count_judge(run, COUNTER);
	if (r == 0)
		r = history_check(run->load.history, 0, &report);
	if (r != 0)
		return r;
	if (report.verdict == HISTORY_VIOLATION) {
		sim_break(run->net, "the clients' history is not linearizable");
		buf_append_slice(&run->report->details,
				 buf_slice(&report.text));
	} else if (report.verdict == HISTORY_UNDECIDED) {
		sim_break(run->net,
			  "the linearizability check was inconclusive");
	}
	history_report_release(&report);
	return 0;
}

void sim_load_end(struct sim_run *run)
{
	history_free(run->load.history);
	free(run->load.counts);
	sim_locks_end(run);
}
