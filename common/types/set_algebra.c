/*
 * set_algebra.c - see set_algebra.h.
 *
 * Floating-point addition is not associative, so scores are aggregated in the
 * order that Redis uses: from the smallest operand to the largest.
 */
#include "types/set_algebra.h"

#include "txn/pace.h"
#include "types/map.h"

#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

/* Members that an intersection looks up in the other operands at a time. */
#define INTERSECTION_BATCH 256u

static_assert(INTERSECTION_BATCH > PACKED_ENTRIES, "see walk_on()");

static void *allocate(struct txn *t, uint64_t n, size_t size)
{
	void *list = t->failed == 0
			     ? txn_alloc(t, MIN(n, TXN_MEMORY_MAX) * size)
			     : NULL;

	if (list == NULL && t->failed == 0)
		t->failed = txn_no_memory();
	return list;
}

/* ---- operands ---- */

/* The member lasts until the function returns. False ends the scan. */
typedef bool member_fn(void *arg, struct scored e);

struct walk {
	const struct operand *operand;
	member_fn *fn;
	void *arg;
	struct txn *txn;
	uint64_t visited; /* at most operand.count */
	size_t from_len;
	char from[ENTRY_NAME_MAX + 1]; /* where the next scan continues */
};

static bool visit(void *arg, struct slice name, struct slice value)
{
	struct walk *w = arg;
	struct scored e =
		w->operand->type == TYPE_ZSET
			? zset_decode(name, value)
			: (struct scored){map_decode(name, value).name, 1};

	w->visited++;
	(void)txn_pace(w->txn, 1);
	if (w->fn(w->arg, e))
		return w->visited < w->operand->count;
	w->from_len = MIN(name.len, ENTRY_NAME_MAX) + 1;
	*(char *)mempcpy(w->from, name.data, w->from_len - 1) = '\0';
	return false;
}

/* False: it has visited nothing. A packed set cannot be continued. */
static bool walk_on(struct txn *t, struct walk *w)
{
	const struct operand *o = w->operand;
	struct entries rest =
		o->type == TYPE_ZSET ? zset_entries() : map_entries(false);
	uint64_t before = w->visited;
	struct collection c;

	w->txn = t;
	rest.from = slice_of(w->from, w->from_len);
	if (before < o->count && collection_open(&c, t, o->key, o->type))
		collection_scan(&c, &rest, visit, w);
	return w->visited != before;
}

static void walk(struct txn *t, const struct operand *o, member_fn *fn,
		 void *arg)
{
	(void)walk_on(t, &(struct walk){.operand = o, .fn = fn, .arg = arg});
}

static int compare_sizes(const void *left, const void *right)
{
	const struct operand *a = left, *b = right;

	if (a->count != b->count)
		return a->count < b->count ? -1 : 1;
	return (a->place > b->place) - (a->place < b->place);
}

static double zero_if_nan(double score)
{
	return isnan(score) ? 0 : score;
}

static double aggregate(enum aggregate how, double total, double score)
{
	if (how == AGGREGATE_SUM)
		return zero_if_nan(total + score);
	return (how == AGGREGATE_MIN ? score < total : score > total) ? score
								      : total;
}

/* ---- a result with a hash table ---- */

#define LINEAR_PROBES 16u
#define UNIT_SLOTS (PACE_UNIT_BYTES / sizeof(uint32_t))

struct table {
	struct txn *txn;
	struct scores members;
	uint32_t *slots; /* place in the list + 1; 0: free */
	size_t nslots;
	enum aggregate aggregate;
	double weight;
	size_t removed; /* their scores are NaN */
};

static bool table_init(struct table *table, struct txn *t, uint64_t capacity)
{
	*table = (struct table){.txn = t, .nslots = 2 * capacity, .weight = 1};
	if (capacity == 0)
		return false;
	table->members.list = allocate(t, capacity, sizeof(struct scored));
	table->slots = allocate(t, table->nslots, sizeof(*table->slots));
	if (table->members.list == NULL || table->slots == NULL)
		return false;
	for (size_t i = 0; i < table->nslots && !txn_pace(t, 1);
	     i += UNIT_SLOTS)
		memset(table->slots + i, 0,
		       MIN(table->nslots - i, UNIT_SLOTS) * sizeof(uint32_t));
	return t->failed == 0;
}

/* Slots are in the order in which a set is scanned, which saves most cache
 * misses. A client can choose positions, so later probes use a secret seed. */
static uint32_t *table_slot(const struct table *table, struct slice member)
{
	uint64_t seed = table->txn->writes.map.seed;
	size_t at = (uint64_t)map_position(member) * table->nslots >> 32;

	for (unsigned probes = 1;; probes++) {
		uint32_t *slot = &table->slots[at];

		if (*slot == 0 ||
		    slice_eq(table->members.list[*slot - 1].member, member))
			return slot;
		if (probes % LINEAR_PROBES == 0 || ++at == table->nslots)
			at = XXH3_64bits_withSeed(member.data, member.len,
						  seed + probes) %
			     table->nslots;
	}
}

static bool table_add(void *arg, struct scored e)
{
	struct table *table = arg;
	struct scored *list = table->members.list;
	uint32_t *slot = table_slot(table, e.member);
	double score = zero_if_nan(e.score * table->weight);

	if (*slot != 0) {
		list[*slot - 1].score = aggregate(table->aggregate,
						  list[*slot - 1].score, score);
		return true;
	}
	list[table->members.n++] =
		(struct scored){txn_copy(table->txn, e.member), score};
	*slot = (uint32_t)table->members.n;
	return true;
}

static bool table_remove(void *arg, struct scored e)
{
	struct table *table = arg;
	uint32_t slot = *table_slot(table, e.member);

	if (slot != 0 && !isnan(table->members.list[slot - 1].score)) {
		table->members.list[slot - 1].score = NAN;
		table->removed++;
	}
	return table->removed < table->members.n;
}

/* ---- union and difference ---- */

static struct scores unite(struct txn *t, const struct combination *how)
{
	struct table table;
	uint64_t total = 0;

	for (size_t i = 0; i < how->n; i++)
		total += how->operands[i].count;
	if (!table_init(&table, t, total))
		return (struct scores){0};
	table.aggregate = how->aggregate;
	for (size_t i = 0; i < how->n; i++) {
		table.weight = how->operands[i].weight;
		walk(t, &how->operands[i], table_add, &table);
	}
	return table.members;
}

/* Visits whichever side is smaller. */
static void remove_operand(struct table *table, const struct operand *o)
{
	struct collection c;

	if (o->count <= table->members.n) {
		walk(table->txn, o, table_remove, table);
		return;
	}
	if (!collection_open(&c, table->txn, o->key, o->type))
		return;
	for (size_t i = 0; i < table->members.n; i++) {
		struct scored *e = &table->members.list[i];

		if (!isnan(e->score) && map_has(&c, e->member)) {
			e->score = NAN;
			table->removed++;
		}
	}
}

static struct scores subtract(struct txn *t, const struct combination *how)
{
	struct table table;
	size_t kept = 0;

	if (!table_init(&table, t, how->operands[0].count))
		return (struct scores){0};
	walk(t, &how->operands[0], table_add, &table);
	for (size_t i = 1; i < how->n && table.removed < table.members.n; i++)
		remove_operand(&table, &how->operands[i]);
	for (size_t i = 0; i < table.members.n; i++)
		if (!isnan(table.members.list[i].score))
			table.members.list[kept++] = table.members.list[i];
	return (struct scores){table.members.list, kept};
}

/* ---- intersection ---- */

struct intersection {
	struct txn *txn;
	const struct combination *how;
	struct scores members;
	size_t confirmed; /* the members before this place are in all operands
			   */
};

static void keep_common(struct intersection *x, const struct operand *o)
{
	bool reads_scores = x->how->scores && o->type == TYPE_ZSET;
	size_t kept = x->confirmed;
	struct collection c;

	(void)collection_open(&c, x->txn, o->key, o->type);
	for (size_t i = x->confirmed; i < x->members.n; i++) {
		struct scored e = x->members.list[i];
		double score = 1;

		if (reads_scores ? !zset_score(&c, e.member, &score)
				 : !map_has(&c, e.member))
			continue;
		e.score = aggregate(x->how->aggregate, e.score,
				    score * o->weight);
		x->members.list[kept++] = e;
	}
	x->members.n = kept;
}

static void confirm(struct intersection *x)
{
	for (size_t i = 1; i < x->how->n && x->confirmed < x->members.n; i++)
		keep_common(x, &x->how->operands[i]);
	x->confirmed = x->members.n;
}

static bool add_candidate(void *arg, struct scored e)
{
	struct intersection *x = arg;

	x->members.list[x->members.n++] = (struct scored){
		txn_copy(x->txn, e.member),
		zero_if_nan(e.score * x->how->operands[0].weight)};
	return x->members.n - x->confirmed < INTERSECTION_BATCH;
}

static struct scores intersect(struct txn *t, const struct combination *how)
{
	struct intersection x = {.txn = t, .how = how};
	struct walk w = {
		.operand = how->operands, .fn = add_candidate, .arg = &x};
	uint64_t all = how->operands[0].count;
	uint64_t limit = how->limit != 0 ? MIN(how->limit, all) : all;
	uint64_t capacity = MIN(all, limit + INTERSECTION_BATCH);

	if (capacity != 0)
		x.members.list = allocate(t, capacity, sizeof(struct scored));
	if (x.members.list == NULL)
		return x.members;
	while (x.confirmed < limit && walk_on(t, &w))
		confirm(&x);
	x.members.n = MIN(x.members.n, limit);
	return x.members;
}

struct scores set_combine(struct txn *t, const struct combination *how)
{
	if (how->operation == SET_DIFFERENCE)
		return subtract(t, how);
	qsort(how->operands, how->n, sizeof(*how->operands), compare_sizes);
	return how->operation == SET_UNION ? unite(t, how) : intersect(t, how);
}

/* ---- results ---- */

bool members_store(struct txn *t, struct slice key, enum value_type type,
		   struct scores m)
{
	struct collection c;

	collection_replace(&c, t, key, type);
	collection_expect(&c, m.n);
	if (type == TYPE_ZSET)
		zset_fill(&c, m);
	else if (m.n > PACKED_ENTRIES)
		map_fill(&c, m.list, m.n, NULL);
	else
		for (size_t i = 0; i < m.n; i++)
			(void)map_put(&c, m.list[i].member, slice_of(NULL, 0));
	return collection_save(&c);
}
