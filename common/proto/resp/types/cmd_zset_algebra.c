/*
 * cmd_zset_algebra.c - ZUNION, ZINTER and ZDIFF, and their STORE and CARD
 * forms.
 */
#include "base/number.h"
#include "proto/resp/types/cmd_set_operands.h"
#include "proto/resp/types/cmd_zset.h"

enum outcome { OUTCOME_REPLY, OUTCOME_STORE, OUTCOME_COUNT };

static bool parse_weights(struct call *c, size_t first, struct combination *how)
{
	for (size_t i = 0; i < how->n; i++) {
		if (!double_from_text(c->argv[first + i],
				      &how->operands[i].weight)) {
			resp_error(c->out, "ERR weight value is not a float");
			return false;
		}
	}
	return true;
}

static bool parse_aggregate(struct slice word, enum aggregate *aggregate)
{
	if (word_is(word, "sum"))
		*aggregate = AGGREGATE_SUM;
	else if (word_is(word, "min"))
		*aggregate = AGGREGATE_MIN;
	else if (word_is(word, "max"))
		*aggregate = AGGREGATE_MAX;
	else
		return false;
	return true;
}

static bool parse_options(struct call *c, size_t i, enum outcome outcome,
			  struct combination *how, bool *with_scores)
{
	bool weighs =
		how->operation != SET_DIFFERENCE && outcome != OUTCOME_COUNT;

	for (; i < c->argc; i++) {
		struct slice word = c->argv[i];
		size_t left = c->argc - i - 1;

		if (weighs && left >= how->n && word_is(word, "weights")) {
			if (!parse_weights(c, i + 1, how))
				return false;
			i += how->n;
		} else if (weighs && left != 0 && word_is(word, "aggregate") &&
			   parse_aggregate(c->argv[i + 1], &how->aggregate)) {
			i++;
		} else if (outcome == OUTCOME_REPLY &&
			   word_is(word, "withscores")) {
			*with_scores = true;
		} else if (outcome == OUTCOME_COUNT && left != 0 &&
			   word_is(word, "limit")) {
			if (!call_card_limit(c, ++i, &how->limit))
				return false;
		} else {
			call_syntax_error(c);
			return false;
		}
	}
	return true;
}

static bool parse_numkeys(struct call *c, size_t i, size_t *n)
{
	int64_t numkeys;

	if (!call_int(c, i, &numkeys))
		return false;
	if (numkeys < 1) {
		resp_error(
			c->out,
			"ERR at least 1 input key is needed for '%s' command",
			c->command->name);
		return false;
	}
	if ((uint64_t)numkeys >= c->argc - i) {
		call_syntax_error(c);
		return false;
	}
	*n = (size_t)numkeys;
	return true;
}

static void combine(struct call *c, enum set_operation operation,
		    enum outcome outcome)
{
	struct combination how = {.operation = operation,
				  .scores = outcome != OUTCOME_COUNT};
	size_t first = outcome == OUTCOME_STORE ? 3 : 2;
	bool with_scores = false;
	struct scores result;

	if (!parse_numkeys(c, first - 1, &how.n) ||
	    !call_operands(c, first, TYPE_ZSET, &how) ||
	    !parse_options(c, first + how.n, outcome, &how, &with_scores))
		return;
	result = set_combine(c->txn, &how);
	if (c->txn->failed != 0)
		return;
	if (outcome == OUTCOME_COUNT) {
		resp_integer(c->out, (int64_t)result.n);
	} else if (outcome == OUTCOME_STORE) {
		call_store_members(c, TYPE_ZSET, result);
	} else {
		members_sort(c->txn, result);
		(void)scored_reply(c, result, scored_form_of(c, with_scores));
	}
}

void cmd_zunion(struct call *c)
{
	combine(c, SET_UNION, OUTCOME_REPLY);
}

void cmd_zinter(struct call *c)
{
	combine(c, SET_INTERSECTION, OUTCOME_REPLY);
}

void cmd_zdiff(struct call *c)
{
	combine(c, SET_DIFFERENCE, OUTCOME_REPLY);
}

void cmd_zunionstore(struct call *c)
{
	combine(c, SET_UNION, OUTCOME_STORE);
}

void cmd_zinterstore(struct call *c)
{
	combine(c, SET_INTERSECTION, OUTCOME_STORE);
}

void cmd_zdiffstore(struct call *c)
{
	combine(c, SET_DIFFERENCE, OUTCOME_STORE);
}

void cmd_zintercard(struct call *c)
{
	combine(c, SET_INTERSECTION, OUTCOME_COUNT);
}
