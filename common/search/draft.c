/*
 * draft.c - a temporary index, for filters in a process without a server.
 *
 * Indexing a large sheet takes several times as long as reading it, and many
 * get only a question or two. So the first filters index just the members that
 * they name, in parts that are never saved. An attribute of the directory
 * counts such drafts, and the third filter builds the real index.
 *
 * A filter under a prefix with few keys always gets a draft of only those.
 */
#include "fs/attribute.h"
#include "search/engine.h"
#include "search/filter/member.h"

#include <fcntl.h>
#include <unistd.h>

#define DRAFTS_ATTRIBUTE "user.kv.drafts"
#define DRAFTS_MAX 2u

/* A draft takes about a quarter of the log's size in memory, and of the real
 * index's time. */
#define DRAFT_SHARE 4u
#define LOG_MAX ((uint64_t)1 << 30)

static void add_path(struct path_set *set, struct where_word path)
{
	set->paths[set->n++] = member_path(path);
	if (path.has_quoted_names) /* see member_resolve() */
		set->paths[set->n++] = path_extend(PATH_ROOT, path.text, false);
}

/* The search itself refuses what is invalid. */
static void list_paths(struct path_set *set, const struct search_query *q)
{
	struct where_order order;
	struct where w;

	set->n = 0;
	for (size_t i = 0; i < q->nwhere; i++)
		if (where_parse(q->where[i], &w) == 0)
			add_path(set, w.path);
	if (q->sort.data != NULL && where_parse_order(q->sort, &order) == 0)
		for (size_t i = 0; i < order.n; i++)
			add_path(set, order.keys[i].path);
	if (q->count_by.data != NULL &&
	    where_parse_path(q->count_by, &w.path) == 0)
		add_path(set, w.path);
	if (q->sum.data != NULL && where_parse_path(q->sum, &w.path) == 0)
		add_path(set, w.path);
}

static bool is_current(const struct draft *d, const struct path_set *wanted)
{
	for (size_t i = 0; i < wanted->n; i++)
		if (!path_set_has(&d->paths, wanted->paths[i]))
			return false;
	return d->catalog.n != 0 &&
	       d->changes == store_live_changes(d->catalog.store);
}

static bool is_cheaper(const struct engine *e)
{
	const struct catalog *c = &e->catalog;
	const struct memory_budget *m = e->setup.budget;
	uint64_t all =
		catalog_backlog(&(struct catalog){.store = c->store}).bytes;
	uint64_t lacking = catalog_backlog(c).bytes;

	for (unsigned i = 0; i < c->n; i++)
		if (c->parts[i]->flags & PART_LACKS_VALUES)
			lacking = all;
	return lacking >= SECONDARY_LARGE && lacking > all / DRAFT_SHARE &&
	       all <= LOG_MAX && (m == NULL || all <= m->limit / 2);
}

/* False: enough were made, or they cannot be counted. Where no index can be
 * saved, there is no need to. */
static bool count_draft(const struct secondary_home *home)
{
	int dir = open(home->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	uint64_t before = 0, now = 0;
	bool may_draft;

	if (dir < 0)
		return false;
	may_draft =
		!home->writable || faccessat(dir, ".", W_OK, AT_EACCESS) != 0;
	if (!may_draft) {
		(void)attribute_get(dir, DRAFTS_ATTRIBUTE, &before);
		attribute_set(dir, DRAFTS_ATTRIBUTE,
			      before < DRAFTS_MAX ? before + 1 : 0);
		may_draft = attribute_get(dir, DRAFTS_ATTRIBUTE, &now) &&
			    now > before;
	}
	close(dir);
	return may_draft;
}

bool draft_serves(struct engine *e, const struct search_query *q)
{
	struct store *store = e->catalog.store;
	struct draft *d = &e->draft;
	struct path_set wanted;

	if (!search_only_filters(q) ||
	    !(e->standalone || store_is_narrowed(store)))
		return false;
	list_paths(&wanted, q);
	if (!d->is_too_large && is_current(d, &wanted))
		return true;
	draft_release(d);
	if (!store_is_narrowed(store) &&
	    (d->is_too_large || !is_cheaper(e) || d->count++ >= DRAFTS_MAX ||
	     !count_draft(&e->setup.home)))
		return false;
	d->catalog.store = store;
	d->paths = wanted;
	d->changes = store_live_changes(store);
	return true;
}

int draft_indexer(struct indexer *x, struct engine *e,
		  const struct log_view *view)
{
	struct catalog *c = &e->draft.catalog;
	struct gap gap = {0};

	*x = (struct indexer){e, view, .order = c->next_order++,
			      .only = &e->draft.paths};
	if (!store_is_narrowed(c->store))
		return catalog_gaps(c, &x->gaps);
	for (size_t i = 0;
	     store_narrowed_item(c->store, i, &gap.slot, &gap.from); i++) {
		gap.to = gap.from + 1;
		buf_append(&x->gaps, &gap, sizeof(gap));
	}
	return buf_failed(&x->gaps) ? no_memory() : 0;
}

void draft_release(struct draft *d)
{
	catalog_release(&d->catalog);
}
