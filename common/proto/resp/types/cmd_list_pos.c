/*
 * cmd_list_pos.c - LPOS. A long search proceeds in steps over a snapshot, as
 * elements_reply() does.
 */
#include "proto/resp/types/cmd_list.h"
#include "txn/typed.h"

struct search {
	struct call *call; /* of this run */
	uint64_t generation, length;
	bool reverse, has_count;
	uint64_t skip;		/* matches still to be passed over */
	uint64_t count, maxlen; /* 0: no limit */
	uint64_t seen, found;
	struct buf indexes;
	size_t last_len; /* of the last name seen; a zero byte follows it */
	char last[LIST_NAME_MAX + 1];
};

static bool parse_rank(struct call *c, size_t i, struct search *s)
{
	int64_t rank;

	if (!call_int(c, i, &rank))
		return false;
	if (rank == 0) {
		resp_error(c->out,
			   "ERR RANK can't be zero: use 1 to start from the "
			   "first match, 2 from the second ... or use negative "
			   "to start from the end of the list");
		return false;
	}
	s->reverse = rank < 0;
	s->skip = (uint64_t)(rank < 0 ? -(rank + 1) : rank - 1);
	return true;
}

static bool parse_option(struct call *c, size_t i, struct search *s)
{
	bool has_value = i + 1 < c->argc;

	if (has_value && word_is(c->argv[i], "rank"))
		return parse_rank(c, i + 1, s);
	if (has_value && word_is(c->argv[i], "maxlen"))
		return list_argument(c, i + 1, 0, "MAXLEN can't be negative",
				     &s->maxlen);
	if (has_value && word_is(c->argv[i], "count")) {
		s->has_count = true;
		return list_argument(c, i + 1, 0, "COUNT can't be negative",
				     &s->count);
	}
	call_syntax_error(c);
	return false;
}

static bool compare(void *arg, struct slice name, struct slice value)
{
	struct search *s = arg;
	uint64_t index = s->reverse ? s->length - 1 - s->seen : s->seen;
	bool matches = slice_eq(value, s->call->argv[2]);

	if (matches && s->skip != 0) {
		s->skip--;
	} else if (matches) {
		resp_integer(&s->indexes, (int64_t)index);
		if (++s->found == s->count)
			return false;
	}
	s->last_len = name.len < LIST_NAME_MAX ? name.len : LIST_NAME_MAX;
	*(char *)mempcpy(s->last, name.data, s->last_len) = '\0';
	return ++s->seen != s->maxlen && !txn_lookups_pause(s->call->txn);
}

static void release(void *state)
{
	buf_release(&((struct search *)state)->indexes);
}

static void search_step(struct call *c, struct collection *l, struct search *s)
{
	char bound[sizeof(s->last)], room[SUBKEY_HEAD];
	const struct range all = {.prefix = subkey_prefix(room, s->generation)};
	struct entries rest = {.reverse = s->reverse};
	uint64_t seen = s->seen;

	memcpy(bound, s->last, sizeof(bound));
	if (s->reverse)
		rest.to = slice_of(bound, s->last_len);
	else
		rest.from = slice_of(bound, s->last_len + 1);
	s->call = c;
	collection_scan(l, &rest, compare, s);
	if (c->txn->paused && s->generation != 0 && txn_may_freeze(c->txn) &&
	    txn_suspend(c->txn, &(struct suspension){s, sizeof(*s), release,
						     s->indexes.len, &all,
						     s->seen - seen}))
		return;
	if (s->has_count)
		resp_array(c->out, s->found);
	else if (s->found == 0)
		call_null(c);
	call_append_part(c, &s->indexes);
}

void cmd_lpos(struct call *c)
{
	struct collection l;
	struct search s;

	if (txn_resume(c->txn, &s, sizeof(s))) {
		l = (struct collection){.txn = c->txn,
					.key = c->argv[1],
					.generation = s.generation};
		search_step(c, &l, &s);
		return;
	}
	s = (struct search){.count = 1};
	for (size_t i = 3; i < c->argc; i += 2)
		if (!parse_option(c, i, &s))
			return;
	if (!call_open(c, &l, c->argv[1], TYPE_LIST))
		return;
	s.generation = l.generation;
	s.length = l.count;
	search_step(c, &l, &s);
}
