/*
 * cmd_set.c - sets: maps without values.
 */
#include "base/number.h"
#include "proto/resp/families.h"
#include "proto/resp/types/cmd_set_operands.h"
#include "types/map.h"

#include <sys/param.h>

/* Redis keeps a set of up to this many integers sorted. It does not promise to,
 * but programs have come to rely on it. */
#define SORTED_INTEGERS_MAX 512u

static bool open_set(struct call *c, struct collection *set)
{
	return call_open(c, set, c->argv[1], TYPE_SET);
}

static bool add_member(struct collection *set, struct slice member)
{
	return !map_has(set, member) && map_put(set, member, slice_of(NULL, 0));
}

static void cmd_sadd(struct call *c)
{
	struct collection set;
	int64_t added = 0;

	if (!open_set(c, &set))
		return;
	for (size_t i = 2; i < c->argc; i++)
		added += add_member(&set, c->argv[i]);
	if (call_save(c, &set, "sadd"))
		resp_integer(c->out, added);
}

static void cmd_srem(struct call *c)
{
	struct collection set;
	int64_t deleted = 0;

	if (!open_set(c, &set))
		return;
	for (size_t i = 2; i < c->argc; i++)
		deleted += map_delete(&set, c->argv[i]);
	if (call_save(c, &set, "srem"))
		resp_integer(c->out, deleted);
}

static void cmd_scard(struct call *c)
{
	struct collection set;

	if (open_set(c, &set))
		resp_integer(c->out, (int64_t)set.count);
}

static void cmd_sismember(struct call *c)
{
	struct collection set;

	if (open_set(c, &set))
		resp_integer(c->out, map_has(&set, c->argv[2]));
}

static void cmd_smismember(struct call *c)
{
	struct collection set;

	if (!open_set(c, &set))
		return;
	resp_array(c->out, c->argc - 2);
	for (size_t i = 2; i < c->argc && elements_have_room(c); i++)
		resp_integer(c->out, map_has(&set, c->argv[i]));
}

static void cmd_smove(struct call *c)
{
	struct collection from, to;
	struct slice member = c->argv[3];
	bool found;

	c->txn->writes_all = true;
	if (!open_set(c, &from))
		return;
	found = map_has(&from, member);
	/* The reply reveals nothing about the destination's members. */
	c->txn->tells_nothing = true;
	if (from.exists && !call_open(c, &to, c->argv[2], TYPE_SET))
		return;
	if (from.exists && found && !slice_eq(from.key, to.key)) {
		/* The destination comes first: its key may be refused. */
		(void)add_member(&to, member);
		(void)map_delete(&from, member);
		if (!call_save(c, &from, "srem") || !call_save(c, &to, "sadd"))
			return;
	}
	resp_integer(c->out, found);
}

/* ---- whole sets ---- */

struct integers {
	size_t n;
	int64_t list[SORTED_INTEGERS_MAX];
};

static bool integers_add(struct integers *found, struct slice member)
{
	if (found->n == SORTED_INTEGERS_MAX ||
	    !int_from_text(member, &found->list[found->n]))
		return false;
	found->n++;
	return true;
}

static bool integers_add_entry(void *arg, struct slice name, struct slice value)
{
	return integers_add(arg, map_decode(name, value).name);
}

static int compare_integers(const void *left, const void *right)
{
	const int64_t *a = left, *b = right;

	return (*a > *b) - (*a < *b);
}

static void integers_write(struct buf *out, struct integers *found)
{
	char text[INT_TEXT_MAX];

	qsort(found->list, found->n, sizeof(*found->list), compare_integers);
	for (size_t i = 0; i < found->n; i++)
		resp_bulk(out,
			  slice_of(text, int_to_text(text, found->list[i])));
}

static void write_member(struct buf *out, struct slice name, struct slice value,
			 bool resp3)
{
	(void)resp3;
	resp_bulk(out, map_decode(name, value).name);
}

static void cmd_smembers(struct call *c)
{
	struct entries all = map_entries(false);
	struct collection set;
	struct integers found;

	if (!open_set(c, &set))
		return;
	found.n = 0;
	if (set.count <= SORTED_INTEGERS_MAX)
		collection_scan(&set, &all, integers_add_entry, &found);
	resp_set(c->out, set.count, c->resp3);
	if (found.n == set.count)
		integers_write(c->out, &found);
	else
		elements_reply(c, &set, &all, set.count, write_member);
}

static void cmd_sscan(struct call *c)
{
	elements_scan(c, TYPE_SET, &(struct map_reply){NULL});
}

/* False: the call has failed. */
static bool write_members(struct call *c, struct scores m)
{
	struct integers found;

	found.n = 0;
	while (found.n < m.n && integers_add(&found, m.list[found.n].member))
		;
	resp_set(c->out, m.n, c->resp3);
	if (found.n == m.n)
		integers_write(c->out, &found);
	else
		for (size_t i = 0; i < m.n && elements_have_room(c); i++)
			resp_bulk(c->out, m.list[i].member);
	return c->txn->failed == 0;
}

/* ---- random members ---- */

static void cmd_srandmember(struct call *c)
{
	struct collection set;
	int64_t count;

	if (c->argc == 2)
		elements_random_one(c, TYPE_SET);
	else if (c->argc > 3)
		call_syntax_error(c);
	else if (elements_random_count(c, 2, false, &count) &&
		 open_set(c, &set))
		elements_random(c, &set, count, &(struct map_reply){NULL});
}

static void pop_one(struct call *c, struct collection *set)
{
	struct pair pair;

	if (set->count == 0 ||
	    !map_nth(set, elements_pick(set->count), false, &pair)) {
		call_null(c);
		return;
	}
	resp_bulk(c->out, pair.name);
	if (elements_have_room(c))
		(void)map_delete(set, pair.name);
}

struct picks {
	struct txn *txn;
	struct scores members;
};

static bool keep_pick(void *arg, struct slice member, struct slice value)
{
	struct picks *p = arg;

	(void)value;
	p->members.list[p->members.n++].member = txn_copy(p->txn, member);
	return p->txn->failed == 0;
}

/* The reply is written first, so one that exceeds the limit loses nothing. */
static void pop_many(struct call *c, struct collection *set, uint64_t count)
{
	struct picks p = {.txn = c->txn};

	if (count != 0) {
		p.members.list = call_alloc(c, count * sizeof(struct scored));
		if (p.members.list == NULL)
			return;
		elements_sample(c, set, count, false, keep_pick, &p);
	}
	if (c->failed != 0 || !write_members(c, p.members))
		return;
	if (count != 0 && count == set->count)
		collection_clear(set);
	else
		for (size_t i = 0; i < p.members.n; i++)
			(void)map_delete(set, p.members.list[i].member);
}

static void cmd_spop(struct call *c)
{
	struct collection set;
	uint64_t count = 1;

	if (c->argc > 3) {
		call_syntax_error(c);
		return;
	}
	if ((c->argc == 3 && !call_pop_count(c, 2, &count)) ||
	    !open_set(c, &set))
		return;
	if (c->argc == 2)
		pop_one(c, &set);
	else
		pop_many(c, &set, MIN(count, set.count));
	(void)call_save(c, &set, "spop");
}

/* ---- several sets ---- */

static void combine(struct call *c, enum set_operation operation, bool stores)
{
	size_t first = stores ? 2 : 1;
	struct combination how = {.operation = operation, .n = c->argc - first};
	struct scores result;

	if (!call_operands(c, first, TYPE_SET, &how))
		return;
	result = set_combine(c->txn, &how);
	if (stores)
		call_store_members(c, TYPE_SET, result);
	else if (c->txn->failed == 0)
		(void)write_members(c, result);
}

static void cmd_sunion(struct call *c)
{
	combine(c, SET_UNION, false);
}

static void cmd_sinter(struct call *c)
{
	combine(c, SET_INTERSECTION, false);
}

static void cmd_sdiff(struct call *c)
{
	combine(c, SET_DIFFERENCE, false);
}

static void cmd_sunionstore(struct call *c)
{
	combine(c, SET_UNION, true);
}

static void cmd_sinterstore(struct call *c)
{
	combine(c, SET_INTERSECTION, true);
}

static void cmd_sdiffstore(struct call *c)
{
	combine(c, SET_DIFFERENCE, true);
}

static void cmd_sintercard(struct call *c)
{
	struct combination how = {.operation = SET_INTERSECTION};
	uint64_t numkeys;

	if (!call_numkeys(c, 1, &numkeys))
		return;
	if (numkeys > c->argc - 2) {
		resp_error(c->out, "ERR Number of keys can't be greater than "
				   "number of args");
		return;
	}
	how.n = numkeys;
	for (size_t i = 2 + how.n; i < c->argc; i += 2) {
		if (i + 1 == c->argc || !word_is(c->argv[i], "limit")) {
			call_syntax_error(c);
			return;
		}
		if (!call_card_limit(c, i + 1, &how.limit))
			return;
	}
	if (call_operands(c, 2, TYPE_SET, &how))
		resp_integer(c->out, (int64_t)set_combine(c->txn, &how).n);
}

#define REMOVES (CMD_WRITE | CMD_FAST)
#define STORES (CMD_WRITE | CMD_GROWS)
#define RANDOM "nondeterministic_output"
#define UNORDERED "nondeterministic_output_order"

/* Keys from word 1 to word `last`. */
#define SET(name, arity, flags, last, key_flags, since, tips, summary)  \
	COMMAND(#name, cmd_##name, arity, flags, 1, last, 1, key_flags, \
		GROUP_SET, since, tips, summary, NULL)

const struct command set_commands[] = {
	SET(sadd, -3, STORES | CMD_FAST, 1, RW_INSERT, "1.0.0", "",
	    "Add members"),
	SET(scard, 2, LOOKUP, 1, KEY_RO, "1.0.0", "", "Count the members"),
	SET(sdiff, -2, CMD_READ, -1, RO_ACCESS, "1.0.0", UNORDERED,
	    "Return the difference of sets"),
	SET(sdiffstore, -3, STORES, -1, KEY_SPECS(OW_UPDATE, RO_ACCESS),
	    "1.0.0", "", "Store the difference of sets"),
	SET(sinter, -2, CMD_READ, -1, RO_ACCESS, "1.0.0", UNORDERED,
	    "Return the intersection of sets"),
	COMMAND("sintercard", cmd_sintercard, -3, CMD_READ, 0, 0, 0, RO_ACCESS,
		GROUP_SET, "7.0.0", "", "Count the intersection of sets", NULL,
		.keys_counted_at = 1),
	SET(sinterstore, -3, STORES, -1, KEY_SPECS(RW_UPDATE, RO_ACCESS),
	    "1.0.0", "", "Store the intersection of sets"),
	SET(sismember, 3, LOOKUP, 1, KEY_RO, "1.0.0", "", "Test for a member"),
	SET(smembers, 2, CMD_READ, 1, RO_ACCESS, "1.0.0", UNORDERED,
	    "Return all members"),
	SET(smismember, -3, LOOKUP, 1, RO_ACCESS, "6.2.0", "",
	    "Test for several members"),
	SET(smove, 4, REMOVES, 2, KEY_SPECS(RW_ACCESS_DELETE, RW_INSERT),
	    "1.0.0", "", "Move a member to another set"),
	SET(spop, -2, REMOVES, 1, RW_ACCESS_DELETE, "1.0.0", RANDOM,
	    "Pop random members"),
	SET(srandmember, -2, CMD_READ, 1, RO_ACCESS, "1.0.0", RANDOM,
	    "Return random members"),
	SET(srem, -3, REMOVES, 1, RW_DELETE, "1.0.0", "", "Delete members"),
	SET(sscan, -3, CMD_READ, 1, RO_ACCESS, "2.8.0", RANDOM,
	    "Iterate over members"),
	SET(sunion, -2, CMD_READ, -1, RO_ACCESS, "1.0.0", UNORDERED,
	    "Return the union of sets"),
	SET(sunionstore, -3, STORES, -1, KEY_SPECS(OW_UPDATE, RO_ACCESS),
	    "1.0.0", "", "Store the union of sets"),
	COMMANDS_END,
};
