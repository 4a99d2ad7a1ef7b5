/*
 * cmd_zset_range.c - ranges of a sorted set by rank, score or member: reading,
 * storing, counting and deleting them.
 */
#include "base/number.h"
#include "proto/resp/types/cmd_set_operands.h"
#include "proto/resp/types/cmd_zset.h"

/* ---- replies ---- */

enum scored_form scored_form_of(const struct call *c, bool with_scores)
{
	if (!with_scores)
		return SCORED_MEMBERS;
	return c->resp3 ? SCORED_PAIRS : SCORED_FLAT;
}

static void write_header(struct buf *out, uint64_t n, enum scored_form form)
{
	resp_array(out, form == SCORED_FLAT ? 2 * n : n);
}

static void write_scored(struct buf *out, struct scored e,
			 enum scored_form form, bool resp3)
{
	if (form == SCORED_PAIRS)
		resp_array(out, 2);
	resp_bulk(out, e.member);
	if (form != SCORED_MEMBERS)
		resp_double(out, e.score, resp3);
}

bool scored_reply(struct call *c, struct scores m, enum scored_form form)
{
	write_header(c->out, m.n, form);
	for (size_t i = 0; i < m.n && elements_have_room(c); i++)
		write_scored(c->out, m.list[i], form, c->resp3);
	return c->txn->failed == 0;
}

static void write_member(struct buf *out, struct slice name, struct slice value,
			 bool resp3)
{
	write_scored(out, zset_decode(name, value), SCORED_MEMBERS, resp3);
}

static void write_with_score(struct buf *out, struct slice name,
			     struct slice value, bool resp3)
{
	write_scored(out, zset_decode(name, value),
		     resp3 ? SCORED_PAIRS : SCORED_FLAT, resp3);
}

/* ---- arguments ---- */

enum range_kind { BY_RANK, BY_SCORE, BY_MEMBER };

struct selection {
	enum range_kind kind;
	bool reverse, with_scores;
	int64_t offset, count; /* of LIMIT; a negative count: all */
	/* The lower and the upper bound. */
	int64_t ranks[2];
	struct score_bound scores[2];
	struct member_bound members[2];
};

static bool parse_score(struct slice word, struct score_bound *bound)
{
	bound->exclusive = word.len != 0 && word.data[0] == '(';
	if (bound->exclusive)
		word = slice_of(word.data + 1, word.len - 1);
	return double_from_lax_text(word, &bound->score);
}

static bool parse_member(struct slice word, struct member_bound *bound)
{
	if (word.len == 0)
		return false;
	*bound = (struct member_bound){BOUND_MEMBER,
				       slice_of(word.data + 1, word.len - 1),
				       word.data[0] == '('};
	if (word.data[0] == '(' || word.data[0] == '[')
		return true;
	bound->kind = word.data[0] == '-' ? BOUND_LOWEST : BOUND_HIGHEST;
	return word_is(word, "-") || word_is(word, "+");
}

/* Words i and i + 1. */
static bool parse_bounds(struct call *c, size_t i, struct selection *s)
{
	struct slice min = c->argv[i + s->reverse];
	struct slice max = c->argv[i + !s->reverse];

	if (s->kind == BY_RANK)
		return call_int(c, i, &s->ranks[0]) &&
		       call_int(c, i + 1, &s->ranks[1]);
	if (s->kind == BY_SCORE) {
		if (parse_score(min, &s->scores[0]) &&
		    parse_score(max, &s->scores[1]))
			return true;
		resp_error(c->out, "ERR min or max is not a float");
		return false;
	}
	if (parse_member(min, &s->members[0]) &&
	    parse_member(max, &s->members[1]))
		return true;
	resp_error(c->out, "ERR min or max not valid string range item");
	return false;
}

enum accepted_options {
	TAKES_WITHSCORES = 1 << 0,
	TAKES_KIND = 1 << 1, /* BYSCORE, BYLEX and REV */
};

static bool parse_flag(struct slice word, unsigned takes, struct selection *s)
{
	bool takes_kind = takes & TAKES_KIND && s->kind == BY_RANK;

	if (takes & TAKES_WITHSCORES && word_is(word, "withscores"))
		s->with_scores = true;
	else if (takes & TAKES_KIND && !s->reverse && word_is(word, "rev"))
		s->reverse = true;
	else if (takes_kind && word_is(word, "byscore"))
		s->kind = BY_SCORE;
	else if (takes_kind && word_is(word, "bylex"))
		s->kind = BY_MEMBER;
	else
		return false;
	return true;
}

/* The bounds at word `at`, and the options after them. */
static bool parse_selection(struct call *c, size_t at, unsigned takes,
			    struct selection *s)
{
	s->count = -1;
	for (size_t i = at + 2; i < c->argc; i++) {
		if (i + 2 < c->argc && word_is(c->argv[i], "limit")) {
			if (!call_int(c, i + 1, &s->offset) ||
			    !call_int(c, i + 2, &s->count))
				return false;
			i += 2;
		} else if (!parse_flag(c->argv[i], takes, s)) {
			call_syntax_error(c);
			return false;
		}
	}
	if (s->count != -1 && s->kind == BY_RANK)
		resp_error(c->out, "ERR syntax error, LIMIT is only supported "
				   "in combination with either BYSCORE or "
				   "BYLEX");
	else if (s->with_scores && s->kind == BY_MEMBER)
		resp_error(c->out, "ERR syntax error, WITHSCORES not supported "
				   "in combination with BYLEX");
	else
		return parse_bounds(c, at, s);
	return false;
}

static void select_ranks(struct collection *z, const struct selection *s,
			 struct zset_range *range)
{
	int64_t n = (int64_t)z->count;
	int64_t first = s->ranks[0] < 0 ? s->ranks[0] + n : s->ranks[0];
	int64_t last = s->ranks[1] < 0 ? s->ranks[1] + n : s->ranks[1];

	if (first < 0)
		first = 0;
	zset_range_all(z, range);
	range->reverse = s->reverse;
	zset_range_limit(z, range, (uint64_t)first,
			 first <= last ? (uint64_t)(last - first) + 1 : 0);
}

static bool open_range(struct call *c, struct slice key,
		       const struct selection *s, struct collection *z,
		       struct zset_range *range)
{
	if (!call_open(c, z, key, TYPE_ZSET))
		return false;
	if (s->kind == BY_RANK) {
		select_ranks(z, s, range);
		return c->txn->failed == 0;
	}
	if (s->kind == BY_SCORE)
		zset_range_by_score(z, s->scores[0], s->scores[1], range);
	else
		zset_range_by_member(z, s->members[0], s->members[1], range);
	range->reverse = s->reverse;
	/* As unsigned numbers, a negative offset skips all members and a
	 * negative count keeps all. */
	zset_range_limit(z, range, (uint64_t)s->offset, (uint64_t)s->count);
	return c->txn->failed == 0;
}

/* ---- commands ---- */

static void list_range(struct call *c, enum range_kind kind, bool reverse,
		       unsigned takes)
{
	struct selection s = {.kind = kind, .reverse = reverse};
	struct zset_range range;
	struct entries which;
	struct collection z;

	if (!parse_selection(c, 2, takes | TAKES_WITHSCORES, &s) ||
	    !open_range(c, c->argv[1], &s, &z, &range))
		return;
	which = zset_range_entries(&range);
	write_header(c->out, range.count, scored_form_of(c, s.with_scores));
	elements_reply(c, &z, &which, range.count,
		       s.with_scores ? write_with_score : write_member);
}

void cmd_zrange(struct call *c)
{
	list_range(c, BY_RANK, false, TAKES_KIND);
}

void cmd_zrevrange(struct call *c)
{
	list_range(c, BY_RANK, true, 0);
}

void cmd_zrangebyscore(struct call *c)
{
	list_range(c, BY_SCORE, false, 0);
}

void cmd_zrevrangebyscore(struct call *c)
{
	list_range(c, BY_SCORE, true, 0);
}

void cmd_zrangebylex(struct call *c)
{
	list_range(c, BY_MEMBER, false, 0);
}

void cmd_zrevrangebylex(struct call *c)
{
	list_range(c, BY_MEMBER, true, 0);
}

void cmd_zrangestore(struct call *c)
{
	struct selection s = {.kind = BY_RANK};
	struct zset_range range;
	struct collection z;

	call_reads_sources(c);
	if (parse_selection(c, 3, TAKES_KIND, &s) &&
	    open_range(c, c->argv[2], &s, &z, &range))
		call_store_members(c, TYPE_ZSET, zset_range_read(&z, &range));
}

static void count_range(struct call *c, enum range_kind kind)
{
	struct selection s = {.kind = kind};
	struct zset_range range;
	struct collection z;

	if (parse_selection(c, 2, 0, &s) &&
	    open_range(c, c->argv[1], &s, &z, &range))
		resp_integer(c->out, (int64_t)range.count);
}

void cmd_zcount(struct call *c)
{
	count_range(c, BY_SCORE);
}

void cmd_zlexcount(struct call *c)
{
	count_range(c, BY_MEMBER);
}

static void delete_range(struct call *c, enum range_kind kind)
{
	struct selection s = {.kind = kind};
	struct zset_range range;
	struct collection z;

	if (!parse_selection(c, 2, 0, &s) ||
	    !open_range(c, c->argv[1], &s, &z, &range))
		return;
	zset_range_delete(&z, &range);
	if (call_save(c, &z, c->command->name))
		resp_integer(c->out, (int64_t)range.count);
}

void cmd_zremrangebyrank(struct call *c)
{
	delete_range(c, BY_RANK);
}

void cmd_zremrangebyscore(struct call *c)
{
	delete_range(c, BY_SCORE);
}

void cmd_zremrangebylex(struct call *c)
{
	delete_range(c, BY_MEMBER);
}
