/*
 * filter_path.c - whether a filter reads the log or the index, and when it
 * caches its members.
 *
 * Caching or indexing a member takes several times as long as a pass over the
 * log (query/log_scan.h), and many are asked for only once. So the first filter
 * on a member reads the log, and the second writes its column caches
 * (column/rows.h). Without a server, an attribute of the directory holds the
 * members that were asked for.
 *
 * A cache still costs a few nanoseconds for each row. So a server, or a program
 * that keeps filtering, indexes the members of conditions instead. A server
 * does that in the background, and reads the log until little is left.
 */
#include "fs/attribute.h"
#include "search/engine.h"
#include "search/filter/member.h"

#include <assert.h>
#include <fcntl.h>
#include <unistd.h>

#define ASKED_ATTRIBUTE "user.kv.members"

/* A program has spent the time that an index takes after this many filters. */
constexpr unsigned PROGRAM_FILTERS = 32;

/* The members that a query names. */
struct named_members {
	struct column_paths *paths;
	uint64_t bits; /* see index_member() */
	bool has_key;  /* a condition tests the key */
	bool narrows;  /* an index would spare it from reading every value */
	bool has_quoted_names;
};

/* Either meaning of quoted names may apply: see member_resolve(). */
static void name_member(struct named_members *m, struct where_word name)
{
	const uint64_t path = member_path(name);
	size_t i = 0;

	while (i < m->paths->n && m->paths->list[i] != path)
		i++;
	assert(i < COLUMNS_MAX);
	m->paths->list[i] = path;
	m->paths->n += i == m->paths->n;
	m->bits |= index_member(path);
	m->has_quoted_names |= name.has_quoted_names;
	if (name.has_quoted_names)
		m->bits |=
			index_member(path_extend(PATH_ROOT, name.text, false));
}

static struct named_members members_of(const struct search_query *q,
				       struct column_paths *paths)
{
	static_assert(SEARCH_WHERE_MAX + (3 * WHERE_ORDER_MAX) <= COLUMNS_MAX);
	struct named_members m = {.paths = paths};
	struct where_order order = {0};
	struct where_list by, summaries;
	struct where w;

	if (search_parse_groups(q, &by, &summaries) != 0)
		return m;
	for (size_t i = 0; i < by.n; i++)
		name_member(&m, by.items[i].path);
	for (size_t i = 0; i < summaries.n; i++)
		name_member(&m, summaries.items[i].path);
	m.narrows = q->nwhere == 0 && summaries.n == 0 && !search_has_rows(q);
	for (size_t i = 0; i < q->nwhere; i++)
		if (where_parse(q->where[i], &w) == 0) {
			name_member(&m, w.path);
			m.has_key |= where_is_key(w.path);
			m.narrows |= !where_is_pattern(w.op);
		}
	if (q->sort.data != NULL &&
	    !slice_eq(q->sort, slice_str(WHERE_KEY_ORDER)) &&
	    where_parse_order(q->sort, &order) == 0)
		for (size_t i = 0; i < order.n; i++)
			name_member(&m, order.keys[i].path);
	return m;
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

static bool reads_every_row(const struct search_query *q)
{
	return q->nwhere == 0 && q->limit > UINT32_MAX && !search_groups(q) &&
	       search_only_filters(q);
}

bool filter_path_wants_index(const struct engine *e)
{
	return !e->standalone || e->filters > PROGRAM_FILTERS;
}

/* A program also uses the index that a server has left. */
static bool has_index(const struct engine *e, const struct catalog *c,
		      uint64_t bits)
{
	return (bits & ~c->wants) == 0 &&
	       catalog_backlog(c).bytes <= 2 * e->batch && !engine_is_full(e);
}

enum filter_path filter_path_choose(struct engine *e, struct catalog *c,
				    const struct search_query *q,
				    struct column_paths *paths)
{
	const struct named_members m = members_of(q, paths);
	const bool may_index = m.narrows && !m.has_key && !c->values_failed &&
			       search_only_filters(q);

	if (m.has_key || m.has_quoted_names || store_is_narrowed(c->store) ||
	    reads_every_row(q))
		paths->n = 0;
	if (m.bits == 0 || m.has_key || store_is_narrowed(c->store))
		return FILTER_PASS;
	e->filters += e->filters <= PROGRAM_FILTERS;
	if (!is_repeated(e, c, m.bits))
		return FILTER_PASS;
	if (may_index && filter_path_wants_index(e)) {
		engine_want(e, c,
			    (m.bits & ~c->wants) != 0 ? e->asked : m.bits);
		return has_index(e, c, m.bits) ||
				       (e->standalone && !engine_is_full(e))
			       ? FILTER_INDEX
			       : FILTER_PASS;
	}
	if (may_index && has_index(e, c, m.bits))
		return FILTER_INDEX;
	return !e->standalone || !fs_is_shared(e->setup.home.fs) ||
			       may_save(&e->setup.home)
		       ? FILTER_CACHE_AND_PASS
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
		range.is_item = true;
		buf_append(ranges, &range, sizeof(range));
	}
	buf_release(&gaps);
	return buf_failed(ranges) ? no_memory() : r;
}
