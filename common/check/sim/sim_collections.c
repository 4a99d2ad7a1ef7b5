/*
 * sim_collections.c - a client of a Raft cluster that grows, shrinks, replaces
 * and deletes a hash, in one seed of seven.
 *
 * Each command first checks the hash against its length, wherever it runs. The
 * audit compares the subkeys of all nodes with the log. At the end the hash is
 * deleted, and no subkey may remain.
 */
#include "check/sim/sim_run_impl.h"

#include "check/sim/sim_impl.h"
#include "txn/typed.h"
#include "types/map.h"

#define KEY SIM_HASH_PREFIX "0"
#define FIELDS 8u
#define VALUE_BYTES 700u /* two fit in a packed collection */

/* The command's last byte. */
enum { GROW = '+', SHRINK = '-', REPLACE = '=', DELETE = 'x' };

static bool count_element(void *arg, struct slice name, struct slice value)
{
	(void)name;
	*(uint64_t *)arg += value.len == VALUE_BYTES;
	return true;
}

static void check_length(struct collection *c)
{
	const struct entries all = map_entries(true);
	uint64_t n = 0;

	collection_scan(c, &all, count_element, &n);
	if (c->txn->failed == 0 && n != c->count)
		c->txn->failed = err_set(
			KV_EDATA, "the hash has %llu of %llu elements",
			(unsigned long long)n, (unsigned long long)c->count);
}

int sim_hash_command(struct txn *t, struct slice command)
{
	char what = command.data[command.len - 1], value[VALUE_BYTES] = {0};
	struct collection c;

	if (collection_open(&c, t, slice_str(KEY), TYPE_HASH))
		check_length(&c);
	if (what == REPLACE || what == DELETE)
		collection_clear(&c);
	/* No two writes may store the same head. */
	put_le64(c.state, t->version);
	put_le64(value, t->version);
	for (unsigned i = 0; i < 3 && what != DELETE; i++) {
		char field = (char)('a' + (t->version + i) % FIELDS);

		if (what == SHRINK)
			(void)map_delete(&c, slice_of(&field, 1));
		else
			(void)map_put(&c, slice_of(&field, 1),
				      slice_of(value, sizeof(value)));
	}
	(void)collection_save(&c);
	return t->failed;
}

static void ask(struct sim_run *run, char what)
{
	char text[] = KEY "?";
	struct slice command = slice_str(text);
	unsigned node = sim_any_node(run);

	text[command.len - 1] = what;
	sim_log(run->net, "hash client asks n%u: %s", node, text);
	run->hash_op = sim_submit(run->net, node,
				  &(struct request){.op = OP_COMMAND,
						    .keys = &command,
						    .nkeys = 1});
}

static bool is_idle(struct sim_run *run)
{
	const struct sim_op *op = run->hash_op;

	if (op != NULL && op->done && op->code == KV_EDATA)
		sim_break(run->net, "asking n%u: %s", op->node, op->message);
	return op == NULL || op->done;
}

void sim_collections_step(struct sim_run *run)
{
	static const char choices[] = {GROW, GROW, SHRINK, REPLACE, DELETE};

	if (run->net->options.collections && is_idle(run) &&
	    sim_run_draw(run, 20) == 0)
		ask(run, choices[sim_run_draw(run, sizeof(choices))]);
}

bool sim_collections_finish(struct sim_run *run)
{
	const struct sim_model *m = &run->net->model;
	bool has_head = false, has_subkeys = false;

	if (!run->net->options.collections || m->unknown)
		return true;
	if (!is_idle(run))
		return false;
	for (size_t i = 0; i < m->nlive; i++) {
		struct slice key = buf_slice(&m->live[i].key);

		if (m->live[i].hash == 0)
			continue;
		has_head = has_head || slice_eq(key, slice_str(KEY));
		has_subkeys = has_subkeys || key_generation(key) != 0;
	}
	if (has_head && sim_run_draw(run, 20) == 0)
		ask(run, DELETE);
	return !has_head && !has_subkeys;
}
