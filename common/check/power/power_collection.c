/*
 * power_collection.c - see power_collection.h.
 */
#include "check/power/power_collection.h"

#include "check/power/power_model.h"
#include "exec/exec.h"
#include "txn/subkeys.h"
#include "types/map.h"

#define FIELDS 6u
#define CHANGES_MAX 4u
#define KEYS_USED 6u /* few, so that collections grow */

static uint64_t element_hash(struct slice field, struct slice value)
{
	return model_hash(field) * (model_hash(value) | 1);
}

static void change_field(struct workload *w, struct collection *c,
			 uint64_t *sum)
{
	const char name[] = {(char)('A' + workload_lot(w, FIELDS))};
	struct slice field = slice_of(name, 1), value;

	if (map_get(c, field, &value))
		*sum -= element_hash(field, value);
	if (workload_lot(w, 4) == 0) {
		(void)map_delete(c, field);
		return;
	}
	value = workload_value(&w->value, w->writes++, (unsigned)name[0],
			       workload_lot(w, WORKLOAD_VALUE_MAX));
	*sum += element_hash(field, value);
	(void)map_put(c, field, value);
}

static struct slice key_name(struct txn *t, unsigned key)
{
	char name[MODEL_KEY_MAX];

	model_key(key, name);
	return txn_copy(t, slice_str(name));
}

static void rename_key(struct collection_write *write, struct txn *t,
		       const struct item *head, unsigned key)
{
	unsigned to = (key + 1) % KEYS_USED;

	item_move(t, head, key_name(t, to));
	if (t->failed == 0)
		t->failed = txn_delete(t, key_name(t, key));
	write->values[to] = write->values[key];
	write->values[key] = 0;
}

static int run_write(struct txn_call *call, struct txn *t, struct buf *out)
{
	struct collection_write *write = (struct collection_write *)call;
	struct workload *w = write->work;
	unsigned key = workload_lot(w, KEYS_USED);
	struct slice name = key_name(t, key);
	struct collection c;
	struct item head;
	bool typed = txn_get_any(t, name, &head) && head.typed;

	(void)out;
	if (typed && workload_lot(w, 8) == 0) {
		rename_key(write, t, &head, key);
		return t->failed;
	}
	if (typed) {
		(void)collection_open(&c, t, name, TYPE_HASH);
	} else {
		collection_replace(&c, t, name, TYPE_HASH);
		write->values[key] = 0;
	}
	for (unsigned n = 1 + workload_lot(w, CHANGES_MAX); n != 0; n--)
		change_field(w, &c, &write->values[key]);
	(void)collection_save(&c);
	return t->failed;
}

/* So that a store opened on demand loads these keys, and not all. */
static enum reach reach_write(const struct txn_call *call, reach_fn *fn,
			      void *arg)
{
	char name[MODEL_KEY_MAX];

	(void)call;
	for (unsigned key = 0; key < KEYS_USED; key++) {
		model_key(key, name);
		fn(arg, slice_str(name));
	}
	return REACH_KEYS;
}

void collection_write_init(struct collection_write *write, struct workload *w,
			   uint64_t *values)
{
	*write = (struct collection_write){
		.call = {.run = run_write, .reach = reach_write},
		.req = {.op = OP_COMMAND,
			.call = &write->call,
			.out = &write->out},
		.work = w,
	};
	write->values = values;
	w->hash_writes++;
}

/* ---- reading ---- */

struct sum {
	uint64_t hash, elements;
};

static bool add_element(void *arg, struct slice name, struct slice stored)
{
	struct pair p = map_decode(name, stored);
	struct sum *sum = arg;

	sum->hash += element_hash(p.name, p.value);
	sum->elements++;
	return true;
}

uint64_t collection_hash(struct txn *t, const struct item *head)
{
	const struct entries all = map_entries(true);
	struct sum sum = {0};
	struct collection c;

	if (collection_of(&c, t, head))
		collection_scan(&c, &all, add_element, &sum);
	if (t->failed == 0 && sum.elements != c.count)
		t->failed =
			err_set(KV_EDAMAGED, "'%.*s' has %llu of %llu elements",
				(int)head->key.len, head->key.data,
				(unsigned long long)sum.elements,
				(unsigned long long)c.count);
	return sum.hash;
}

static int count_garbage(struct txn_call *call, struct txn *t, struct buf *out)
{
	const struct range all = {.prefix = slice_str(SUBKEY_PREFIX)};
	uint64_t n = txn_subkey_count(t, &all);

	(void)call;
	(void)out;
	for (unsigned key = 0; key < KEYS_USED; key++) {
		struct collection c;
		struct item head;

		if (txn_get_any(t, key_name(t, key), &head) && head.typed &&
		    collection_of(&c, t, &head) && c.generation != 0)
			n -= c.count;
	}
	if (t->failed != 0 || n == 0)
		return t->failed;
	return err_set(KV_EDAMAGED, "%llu subkeys have no head",
		       (unsigned long long)n);
}

bool collection_check_collected(struct workload *w)
{
	struct txn_call call = {.run = count_garbage,
				.traits.reads_only = true};
	struct buf out = {0};
	struct reply reply;

	store_execute(
		w->store,
		&(struct request){.op = OP_COMMAND, .call = &call, .out = &out},
		&reply);
	return reply.code == 0 || workload_fail(w, "after maintenance");
}
