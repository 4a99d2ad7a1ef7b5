/*
 * cmd_zset.c - sorted sets: the commands on single members, and the rows of the
 * whole family.
 */
#include "proto/resp/types/cmd_zset.h"

#include "base/number.h"
#include "proto/resp/families.h"
#include "proto/resp/types/cmd_set_operands.h"
#include "txn/pace.h"

#include <math.h>

static bool open_zset(struct call *c, struct collection *z)
{
	return call_open(c, z, c->argv[1], TYPE_ZSET);
}

struct add_options {
	bool nx, xx, gt, lt, ch, incr;
};

static bool parse_add_option(struct slice word, struct add_options *o)
{
	if (word_is(word, "nx"))
		o->nx = true;
	else if (word_is(word, "xx"))
		o->xx = true;
	else if (word_is(word, "gt"))
		o->gt = true;
	else if (word_is(word, "lt"))
		o->lt = true;
	else if (word_is(word, "ch"))
		o->ch = true;
	else if (word_is(word, "incr"))
		o->incr = true;
	else
		return false;
	return true;
}

/* `words` follow the options. NULL: they are valid. */
static const char *add_options_error(const struct add_options *o, size_t words)
{
	if (words == 0 || words % 2 != 0)
		return "syntax error";
	if (o->nx && o->xx)
		return "XX and NX options at the same time are not compatible";
	if (o->nx + o->gt + o->lt > 1)
		return "GT, LT, and/or NX options at the same time are not "
		       "compatible";
	if (o->incr && words > 2)
		return "INCR option supports a single increment-element pair";
	return NULL;
}

/* Returns *n members in the transaction's memory, or NULL after an error. */
static struct scored *parse_add(struct call *c, struct add_options *o,
				size_t *n)
{
	struct scored *list;
	const char *error;
	size_t at = 2;

	while (at < c->argc && parse_add_option(c->argv[at], o))
		at++;
	error = add_options_error(o, c->argc - at);
	if (error != NULL) {
		resp_error(c->out, "ERR %s", error);
		return NULL;
	}
	*n = (c->argc - at) / 2;
	list = call_alloc(c, *n * sizeof(*list));
	for (size_t i = 0; list != NULL && i < *n; i++, at += 2) {
		if (txn_pace(c->txn, 1))
			return NULL;
		list[i].member = c->argv[at + 1];
		if (!double_from_text(c->argv[at], &list[i].score)) {
			resp_error(c->out, "ERR value is not a valid float");
			return NULL;
		}
	}
	return list;
}

enum added { ADD_SKIPPED, ADD_NAN, ADD_SAME, ADD_CHANGED, ADD_NEW };

/* With INCR, e.score becomes the sum. */
static enum added add_member(struct collection *z, const struct add_options *o,
			     struct scored *e)
{
	double old;

	if (!zset_score(z, e->member, &old)) {
		if (o->xx)
			return ADD_SKIPPED;
		zset_update(z, *e, NULL);
		return ADD_NEW;
	}
	if (o->nx)
		return ADD_SKIPPED;
	if (o->incr)
		e->score += old;
	if (isnan(e->score))
		return ADD_NAN;
	if ((o->gt && e->score <= old) || (o->lt && e->score >= old))
		return ADD_SKIPPED;
	zset_update(z, *e, &old);
	return e->score != old ? ADD_CHANGED : ADD_SAME;
}

static void add(struct call *c, struct add_options o)
{
	enum added last = ADD_SKIPPED;
	struct collection z;
	int64_t counted = 0;
	size_t n;
	struct scored *list = parse_add(c, &o, &n);

	if (o.incr) /* the reply has the score */
		c->txn->tells_nothing = false;
	if (list == NULL || !open_zset(c, &z))
		return;
	for (size_t i = 0; i < n; i++) {
		last = add_member(&z, &o, &list[i]);
		counted += last == ADD_NEW || (o.ch && last == ADD_CHANGED);
	}
	if (!call_save(c, &z, o.incr ? "zincr" : "zadd"))
		return;
	if (!o.incr)
		resp_integer(c->out, counted);
	else if (last == ADD_NAN)
		resp_error(c->out, "ERR resulting score is not a number (NaN)");
	else if (last == ADD_SKIPPED)
		call_null(c);
	else
		resp_double(c->out, list->score, c->resp3);
}

static void cmd_zadd(struct call *c)
{
	add(c, (struct add_options){0});
}

static void cmd_zincrby(struct call *c)
{
	add(c, (struct add_options){.incr = true});
}

static void cmd_zrem(struct call *c)
{
	struct collection z;
	int64_t deleted = 0;

	if (!open_zset(c, &z))
		return;
	for (size_t i = 2; i < c->argc; i++)
		deleted += zset_delete(&z, c->argv[i]);
	if (call_save(c, &z, "zrem"))
		resp_integer(c->out, deleted);
}

static void cmd_zcard(struct call *c)
{
	struct collection z;

	if (open_zset(c, &z))
		resp_integer(c->out, (int64_t)z.count);
}

static void write_score_of(struct call *c, struct collection *z,
			   struct slice member)
{
	double score;

	if (zset_score(z, member, &score))
		resp_double(c->out, score, c->resp3);
	else
		call_null(c);
}

static void cmd_zscore(struct call *c)
{
	struct collection z;

	if (open_zset(c, &z))
		write_score_of(c, &z, c->argv[2]);
}

static void cmd_zmscore(struct call *c)
{
	struct collection z;

	if (!open_zset(c, &z))
		return;
	resp_array(c->out, c->argc - 2);
	for (size_t i = 2; i < c->argc && elements_have_room(c); i++)
		write_score_of(c, &z, c->argv[i]);
}

static void write_rank(struct call *c, bool reverse)
{
	bool with_score = c->argc == 4;
	struct collection z;
	uint64_t rank;

	if (c->argc > 4) {
		call_arity_error(c);
	} else if (with_score && !word_is(c->argv[3], "withscore")) {
		call_syntax_error(c);
	} else if (!open_zset(c, &z)) {
		return;
	} else if (!zset_rank(&z, c->argv[2], &rank)) {
		(with_score ? resp_null_array : resp_null)(c->out, c->resp3);
	} else {
		if (with_score)
			resp_array(c->out, 2);
		resp_integer(c->out,
			     (int64_t)(reverse ? z.count - 1 - rank : rank));
		if (with_score)
			write_score_of(c, &z, c->argv[2]);
	}
}

static void cmd_zrank(struct call *c)
{
	write_rank(c, false);
}

static void cmd_zrevrank(struct call *c)
{
	write_rank(c, true);
}

static void write_stored_score(struct buf *out, struct slice value, bool resp3)
{
	resp_double(out, zset_decode_score(value), resp3);
}

static void cmd_zscan(struct call *c)
{
	elements_scan(c, TYPE_ZSET, &(struct map_reply){write_stored_score});
}

static void cmd_zrandmember(struct call *c)
{
	bool with_scores = c->argc == 4 && word_is(c->argv[3], "withscores");
	struct map_reply how = {with_scores ? write_stored_score : NULL};
	struct collection z;
	int64_t count;

	if (c->argc == 2)
		elements_random_one(c, TYPE_ZSET);
	else if (!elements_random_count(c, 2, with_scores, &count))
		return;
	else if (c->argc != 3 && !with_scores)
		call_syntax_error(c);
	else if (open_zset(c, &z))
		elements_random(c, &z, count, &how);
}

#define READS (CMD_READ | CMD_FAST)
#define ADDS (CMD_WRITE | CMD_GROWS | CMD_FAST)
#define REMOVES (CMD_WRITE | CMD_FAST)
#define STORES (CMD_WRITE | CMD_GROWS)
#define WAITS (REMOVES | CMD_BLOCKING)

#define ZSET(name, arity, flags, key_flags, since, tips, summary)    \
	COMMAND(#name, cmd_##name, arity, flags, 1, 1, 1, key_flags, \
		GROUP_SORTED_SET, since, tips, summary, NULL)

/* Keys from word 1 to word `last`. */
#define KEYS(name, arity, flags, last, key_flags, since, summary)       \
	COMMAND(#name, cmd_##name, arity, flags, 1, last, 1, key_flags, \
		GROUP_SORTED_SET, since, "", summary, NULL)

/* Word `at` is the number of keys that follow. */
#define COUNTED(name, arity, flags, at, key_flags, since, summary)   \
	COMMAND(#name, cmd_##name, arity, flags, 0, 0, 0, key_flags, \
		GROUP_SORTED_SET, since, "", summary, NULL,          \
		.keys_counted_at = (at))

#define STORE(name, since, summary)                                           \
	COMMAND(#name, cmd_##name, -4, STORES, 1, 1, 1,                       \
		KEY_SPECS(OW_UPDATE, RO_ACCESS), GROUP_SORTED_SET, since, "", \
		summary, NULL, .keys_counted_at = 2)

const struct command zset_commands[] = {
	COUNTED(bzmpop, -5, CMD_WRITE | CMD_BLOCKING, 2, RW_ACCESS_DELETE,
		"7.0.0", "Pop from the first non-empty sorted set, or wait"),
	KEYS(bzpopmax, -3, WAITS, -2, RW_ACCESS_DELETE, "5.0.0",
	     "Pop the highest member, or wait"),
	KEYS(bzpopmin, -3, WAITS, -2, RW_ACCESS_DELETE, "5.0.0",
	     "Pop the lowest member, or wait"),
	ZSET(zadd, -4, ADDS, RW_UPDATE, "1.2.0", "",
	     "Add members or update their scores"),
	ZSET(zcard, 2, LOOKUP, KEY_RO, "1.2.0", "", "Count the members"),
	ZSET(zcount, 4, READS, RO_ACCESS, "2.0.0", "",
	     "Count the members in a range of scores"),
	COUNTED(zdiff, -3, CMD_READ, 1, RO_ACCESS, "6.2.0",
		"Return the difference of sorted sets"),
	STORE(zdiffstore, "6.2.0", "Store the difference of sorted sets"),
	ZSET(zincrby, 4, ADDS, RW_ACCESS_UPDATE, "1.2.0", "",
	     "Increment a member's score"),
	COUNTED(zinter, -3, CMD_READ, 1, RO_ACCESS, "6.2.0",
		"Return the intersection of sorted sets"),
	COUNTED(zintercard, -3, CMD_READ, 1, RO_ACCESS, "7.0.0",
		"Count the intersection of sorted sets"),
	STORE(zinterstore, "2.0.0", "Store the intersection of sorted sets"),
	ZSET(zlexcount, 4, READS, RO_ACCESS, "2.8.9", "",
	     "Count the members in a lexicographic range"),
	COUNTED(zmpop, -4, CMD_WRITE, 1, RW_ACCESS_DELETE, "7.0.0",
		"Pop from the first non-empty sorted set"),
	ZSET(zmscore, -3, LOOKUP, RO_ACCESS, "6.2.0", "",
	     "Return the scores of several members"),
	ZSET(zpopmax, -2, REMOVES, RW_ACCESS_DELETE, "5.0.0", "",
	     "Pop the highest members"),
	ZSET(zpopmin, -2, REMOVES, RW_ACCESS_DELETE, "5.0.0", "",
	     "Pop the lowest members"),
	ZSET(zrandmember, -2, CMD_READ, RO_ACCESS, "6.2.0",
	     "nondeterministic_output", "Return random members"),
	ZSET(zrange, -4, CMD_READ, RO_ACCESS, "1.2.0", "",
	     "Return a range of members"),
	ZSET(zrangebylex, -4, CMD_READ, RO_ACCESS, "2.8.9", "",
	     "Return a lexicographic range"),
	ZSET(zrangebyscore, -4, CMD_READ, RO_ACCESS, "1.0.5", "",
	     "Return a range by score"),
	KEYS(zrangestore, -5, STORES, 2, KEY_SPECS(OW_UPDATE, RO_ACCESS),
	     "6.2.0", "Store a range of members"),
	ZSET(zrank, -3, READS, RO_ACCESS, "2.0.0", "",
	     "Return a member's rank"),
	ZSET(zrem, -3, REMOVES, RW_DELETE, "1.2.0", "", "Delete members"),
	ZSET(zremrangebylex, 4, CMD_WRITE, RW_DELETE, "2.8.9", "",
	     "Delete a lexicographic range"),
	ZSET(zremrangebyrank, 4, CMD_WRITE, RW_DELETE, "2.0.0", "",
	     "Delete a range by rank"),
	ZSET(zremrangebyscore, 4, CMD_WRITE, RW_DELETE, "1.2.0", "",
	     "Delete a range by score"),
	ZSET(zrevrange, -4, CMD_READ, RO_ACCESS, "1.2.0", "",
	     "Return a range by rank, highest first"),
	ZSET(zrevrangebylex, -4, CMD_READ, RO_ACCESS, "2.8.9", "",
	     "Return a lexicographic range, highest first"),
	ZSET(zrevrangebyscore, -4, CMD_READ, RO_ACCESS, "2.2.0", "",
	     "Return a range by score, highest first"),
	ZSET(zrevrank, -3, READS, RO_ACCESS, "2.0.0", "",
	     "Return a member's rank from the highest"),
	ZSET(zscan, -3, CMD_READ, RO_ACCESS, "2.8.0", "nondeterministic_output",
	     "Iterate over members and scores"),
	ZSET(zscore, 3, LOOKUP, RO_ACCESS, "1.2.0", "",
	     "Return a member's score"),
	COUNTED(zunion, -3, CMD_READ, 1, RO_ACCESS, "6.2.0",
		"Return the union of sorted sets"),
	STORE(zunionstore, "2.0.0", "Store the union of sorted sets"),
	COMMANDS_END,
};
