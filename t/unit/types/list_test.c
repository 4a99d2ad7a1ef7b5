/*
 * list_test.c - lists against an array, with insertions that use up the gaps
 * between labels. Each operation is a transaction of a store.
 */
#include "check/simfs/simfs.h"
#include "store_ask.h"
#include "test.h"
#include "types/list.h"

#include <sys/param.h>

#define MODEL_MAX 4096u
#define INSERTIONS 1200u

static struct simfs *sim;
static uint32_t model[MODEL_MAX], serial; /* all elements differ */
static size_t length;
static uint64_t state, writes;

static uint64_t below(uint64_t n)
{
	state = state * 6364136223846793005u + 1442695040888963407u;
	return (state >> 33) % n;
}

static struct slice bytes_of(const uint32_t *element)
{
	return slice_of((const char *)element, sizeof(*element));
}

static void model_insert(size_t at, uint32_t element)
{
	CHECK(length < MODEL_MAX);
	memmove(model + at + 1, model + at, (length++ - at) * sizeof(*model));
	model[at] = element;
}

static void model_remove(size_t at, size_t n)
{
	length -= n;
	memmove(model + at, model + at + n, (length - at) * sizeof(*model));
}

typedef void step_fn(struct collection *c, size_t n);

struct step {
	struct txn_call call;
	step_fn *fn;
	size_t n;
};

static int run_step(struct txn_call *call, struct txn *t, struct buf *out)
{
	struct step *step = (struct step *)call;
	struct collection c;

	(void)out;
	CHECK(collection_open(&c, t, slice_str("list"), TYPE_LIST));
	step->fn(&c, step->n);
	CHECK(collection_save(&c));
	CHECK_INT(c.count, length);
	writes += t->writes.n;
	return 0;
}

static void run(step_fn *fn, size_t n)
{
	struct step step = {{.run = run_step}, fn, n};
	struct buf out = {0};
	struct request req = {
		.op = OP_COMMAND, .call = &step.call, .out = &out};

	CHECK_INT(execute(&req).code, 0);
}

static void push(struct collection *c, size_t n)
{
	enum list_end end = below(2) != 0 ? LIST_LEFT : LIST_RIGHT;

	while (n-- != 0) {
		model_insert(end == LIST_LEFT ? 0 : length, ++serial);
		list_push(c, end, bytes_of(&serial));
	}
}

/* The new element gets that index; the list is not empty. */
static void insert(struct collection *c, size_t at)
{
	bool before = at == 0 || (at < length && below(2) != 0);
	uint32_t pivot = model[before ? at : at - 1];

	model_insert(at, ++serial);
	CHECK(list_insert(c, bytes_of(&pivot), before ? LIST_LEFT : LIST_RIGHT,
			  bytes_of(&serial)));
}

static void pop(struct collection *c, size_t n)
{
	enum list_end end = below(2) != 0 ? LIST_LEFT : LIST_RIGHT;
	const struct pair *popped = n > 1 ? list_pop_many(c, end, n) : NULL;

	for (size_t i = 0; i < n; i++) {
		size_t at = end == LIST_LEFT ? 0 : length - 1;
		struct slice element;

		if (popped != NULL)
			element = popped[i].value;
		else
			CHECK(list_pop(c, end, &element));
		CHECK(slice_eq(element, bytes_of(&model[at])));
		model_remove(at, 1);
	}
}

static void remove_at(struct collection *c, size_t at)
{
	CHECK_INT(list_remove(c, LIST_RIGHT, bytes_of(&model[at]), 1), 1);
	model_remove(at, 1);
}

static void replace(struct collection *c, size_t at)
{
	model[at] = ++serial;
	list_set(c, at, bytes_of(&serial));
}

static void keep(struct collection *c, size_t n)
{
	size_t at = below(length - n + 1);

	list_trim(c, at, n);
	model_remove(0, at);
	length = n;
}

static bool compare_entry(void *arg, struct slice name, struct slice value)
{
	size_t *at = arg;

	CHECK(name.len <= LIST_NAME_MAX && *at < length);
	CHECK(slice_eq(value, bytes_of(&model[(*at)++])));
	return true;
}

/* Reads the element at that index, and all from it on. */
static void compare(struct collection *c, size_t at)
{
	char room[LIST_NAME_MAX];
	struct entries rest = {0};
	struct slice element;

	if (at != 0) {
		CHECK(list_get(c, at, &element));
		CHECK(slice_eq(element, bytes_of(&model[at])));
		rest = list_from(c, at, room);
	}
	collection_scan(c, &rest, compare_entry, &at);
	CHECK_INT(at, length);
}

static void begin(size_t elements)
{
	struct store_options o = {
		.segment_min = 1 << 20, .segment_max = 1 << 20, .create = true};

	sim = simfs_new(256 << 20);
	CHECK(sim != NULL);
	o.fs = simfs_fs(sim);
	CHECK_INT(store_open(&s, "/db", &o), 0);
	length = state = 0;
	run(push, elements);
	writes = 0;
}

static void end(void)
{
	run(compare, 0);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void insertions_into_one_gap_rewrite_few_elements(void)
{
	/* The place stays, or moves right with every second or every new one.
	 */
	for (size_t halves = 0; halves <= 2; halves++) {
		begin(2);
		for (size_t i = 0; i < INSERTIONS; i++)
			run(insert, 1 + i * halves / 2);
		printf("# %zu writes\n", (size_t)writes);
		CHECK(writes > 3 * INSERTIONS && writes < 60 * INSERTIONS);
		run(compare, length / 2);
		while (length != 0)
			run(pop, 1);
		end();
	}
}

static void a_packed_list_is_relabelled_too(void)
{
	begin(3);
	for (size_t i = 0; i < 300; i++) {
		run(insert, 1);
		run(remove_at, 2);
		run(compare, 0);
	}
	end();
}

static void random_step(struct collection *c, size_t crowded)
{
	uint64_t choice = below(100);

	if (length < 2 || choice < 15)
		push(c, 1 + below(4));
	else if (choice < 55)
		insert(c, choice < 50 ? MIN(crowded, length) : below(length));
	else if (choice < 75)
		pop(c, choice < 70 ? 1 : 1 + below(MIN(length, 4)));
	else if (choice < 85)
		remove_at(c, choice < 78 ? (length - 1) * below(2)
					 : below(length));
	else if (choice < 90)
		replace(c, below(length));
	else if (choice < 92)
		keep(c, length - below(3));
	else
		compare(c, below(length));
}

static void crowd(struct collection *c, size_t at)
{
	for (size_t i = 0; i < 80; i++)
		insert(c, at);
}

static void random_steps(struct collection *c, size_t crowded)
{
	for (uint64_t n = 1 + below(5); n != 0; n--)
		random_step(c, crowded);
}

static void any_mix_of_operations_matches_an_array(void)
{
	begin(10);
	for (size_t round = 0; round < 40; round++) {
		size_t crowded = below(length + 1);

		if (round % 2 != 0)
			run(crowd, 1 + below(length - 1));
		for (size_t i = 0; i < 100; i++)
			run(random_steps, crowded);
		run(keep, below(length / (1 + below(4)) + 1));
		run(compare, 0);
		run(push, 2);
	}
	end();
}

static void a_trim_that_keeps_few_writes_only_those(void)
{
	begin(3000);
	run(keep, 100);
	CHECK(writes < 110);
	run(pop, 1);
	run(push, 1);
	run(compare, 50);
	end();
}

TEST_MAIN(T(insertions_into_one_gap_rewrite_few_elements),
	  T(a_packed_list_is_relabelled_too),
	  T(any_mix_of_operations_matches_an_array),
	  T(a_trim_that_keeps_few_writes_only_those))
