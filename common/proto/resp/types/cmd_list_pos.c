/*
 * cmd_list_pos.c - LPOS.
 */
#include "proto/resp/types/cmd_list.h"

struct search {
	struct call *call;
	uint64_t length;
	bool reverse, has_count;
	uint64_t skip;		/* matches still to be passed over */
	uint64_t count, maxlen; /* 0: no limit */
	uint64_t seen, found;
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

	(void)name;
	if (matches && s->skip != 0) {
		s->skip--;
	} else if (matches) {
		resp_integer(s->call->out, (int64_t)index);
		if (++s->found == s->count)
			return false;
	}
	return ++s->seen != s->maxlen;
}

void cmd_lpos(struct call *c)
{
	struct search s = {.call = c, .count = 1};
	struct buf head = {0};
	struct collection l;

	for (size_t i = 3; i < c->argc; i += 2)
		if (!parse_option(c, i, &s))
			return;
	if (!call_open(c, &l, c->argv[1], TYPE_LIST))
		return;
	s.length = l.count;
	collection_scan(
		&l, &(struct entries){.reverse = s.reverse, .forgets = true},
		compare, &s);
	if (s.has_count) {
		resp_array(&head, s.found);
		call_prepend(c, &head);
	} else if (s.found == 0) {
		call_null(c);
	}
}
