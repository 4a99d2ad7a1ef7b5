/*
 * filter_path.c - whether a filter reads the log or the index.
 *
 * Indexing a member takes several times as long as a pass over the log
 * (query/log_scan.h), and many are asked for only once. So the first filter on
 * a member reads the log, and the second starts its index. No filter waits for
 * that: they read the log until little is left to index. A server indexes in
 * the background. Without one, each filter adds a step after its pass, and an
 * attribute of the directory holds the members that were asked for.
 */
#include "fs/attribute.h"
#include "search/engine.h"
#include "search/filter/member.h"

#include <fcntl.h>
#include <sys/param.h>
#include <unistd.h>

#define ASKED_ATTRIBUTE "user.kv.members"

/* The steps of an index without words. One costs about as much as a pass. */
#define STEPS 12u

/* Either meaning of quoted names may apply: see member_resolve(). */
static uint64_t members_at(struct where_word path)
{
	return index_member(member_path(path)) |
	       (path.has_quoted_names
			? index_member(path_extend(PATH_ROOT, path.text, false))
			: 0);
}

static uint64_t members_in(const struct where_list *list)
{
	uint64_t bits = 0;

	for (size_t i = 0; i < list->n; i++)
		bits |= members_at(list->items[i].path);
	return bits;
}

/* What an index needs for the query; 0: it would read every value anyway. */
static uint64_t members_of(const struct search_query *q)
{
	struct where_order order = {0};
	struct where_list by, summaries;
	bool narrows = false;
	struct where w;
	uint64_t bits;

	if (search_parse_groups(q, &by, &summaries) != 0)
		return 0;
	bits = members_in(&by) | members_in(&summaries);
	for (size_t i = 0; i < q->nwhere; i++)
		if (where_parse(q->where[i], &w) == 0) {
			if (where_is_key(w.path))
				return 0;
			bits |= members_at(w.path);
			narrows |= !where_is_pattern(w.op);
		}
	if (!narrows &&
	    (q->nwhere != 0 || summaries.n != 0 || search_has_rows(q)))
		return 0;
	if (!search_is_in_key_order(q) && q->sort.data != NULL &&
	    where_parse_order(q->sort, &order) == 0)
		for (size_t i = 0; i < order.n; i++)
			bits |= members_at(order.keys[i].path);
	return bits;
}

static bool may_save(const struct secondary_home *home)
{
	return home->writable &&
	       faccessat(AT_FDCWD, home->dir, W_OK, AT_EACCESS) == 0;
}

/* Adds to the attribute, and returns what it had. Where there are no
 * attributes, each member counts as asked for. */
static uint64_t exchange_asked(const struct secondary_home *home, uint64_t bits)
{
	int dir = open(home->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	uint64_t before = 0, now;

	if (dir < 0)
		return 0;
	(void)attribute_get(dir, ASKED_ATTRIBUTE, &before);
	if ((bits & ~before) != 0) {
		attribute_set(dir, ASKED_ATTRIBUTE, before | bits);
		if (!attribute_get(dir, ASKED_ATTRIBUTE, &now))
			before = bits;
	}
	close(dir);
	return before & INDEX_MEMBERS;
}

static bool is_repeated(struct engine *e, const struct catalog *c,
			uint64_t bits)
{
	uint64_t before = e->asked | c->wants;

	if ((bits & ~before) != 0 && e->standalone && may_save(&e->setup.home))
		before |= exchange_asked(&e->setup.home, bits);
	e->asked |= (before & INDEX_MEMBERS) | bits;
	return (bits & ~before) == 0;
}

enum filter_path filter_path_choose(struct engine *e, struct catalog *c,
				    const struct search_query *q,
				    uint64_t *step)
{
	uint64_t bits = members_of(q);
	bool is_own =
		(bits & ~e->asked) == 0; /* this process has asked before */

	*step = e->batch;
	if (bits == 0 || store_is_narrowed(c->store) || c->values_failed ||
	    !is_repeated(e, c, bits))
		return FILTER_PASS;
	engine_want(e, c, (bits & ~c->wants) != 0 ? e->asked : bits);
	if (e->standalone && (c->wants & INDEX_WORDS) == 0)
		*step = MAX(*step, catalog_backlog(
					   &(struct catalog){.store = c->store})
						   .bytes /
					   STEPS);
	if (catalog_backlog(c).bytes <= 2 * *step && !engine_is_full(e))
		return FILTER_INDEX;
	return e->standalone && (is_own || may_save(&e->setup.home)) &&
			       !build_flag_is_up(e, false)
		       ? FILTER_PASS_AND_STEP
		       : FILTER_PASS;
}

int filter_path_list_ranges(struct store *store, struct buf *ranges)
{
	struct scan_range range = {0};
	struct buf gaps = {0};
	int r = store_is_narrowed(store)
			? 0
			: catalog_gaps(&(struct catalog){.store = store},
				       &gaps);
	const struct gap *all = (const void *)gaps.data;

	for (size_t i = 0; i < gaps.len / sizeof(*all); i++) {
		range = (struct scan_range){.slot = all[i].slot,
					    .from = all[i].from,
					    .to = all[i].to};
		buf_append(ranges, &range, sizeof(range));
	}
	for (size_t i = 0;
	     store_narrowed_item(store, i, &range.slot, &range.from); i++) {
		range.to = range.from + 1;
		buf_append(ranges, &range, sizeof(range));
	}
	buf_release(&gaps);
	return buf_failed(ranges) ? no_memory() : r;
}
