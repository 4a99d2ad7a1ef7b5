/*
 * searching.c - the life of one search.
 *
 * It takes a view and the catalog's parts at the same instant. What those leave
 * uncovered it indexes itself, and offers to the catalog when it ends.
 * Background jobs keep that small; without them, as in a process that has no
 * server, a search for words builds the whole index. A filter may read the log
 * instead: see filter_path.c.
 */
#include "search/column/build.h"
#include "search/engine.h"
#include "search/filter/names.h"
#include "search/find.h"

#include <stdlib.h>
#include <sys/param.h>

/* Further parts in memory are not kept until some have been merged. */
#define MEMORY_PARTS_MAX 64u

/* Searches in a row that may find the index damaged, and rebuild it. */
#define REPEATS_MAX 3u

struct secondary_search {
	struct job job; /* only its result */
	struct engine *engine;
	struct catalog *catalog; /* the one that it uses */
	struct log_view *view;
	struct scope scope;
	struct log_scan scan;
	struct column_set columns;
	enum filter_path path; /* of its filters */
	bool is_narrow;	       /* see store_is_narrowed() */
	struct like like;
	struct answer answer;
	uint64_t lost_pages;

	unsigned cap;	      /* of scope.parts and scope.alive */
	unsigned shared;      /* the parts before these are the catalog's */
	unsigned unspilled;   /* the parts from here on are in memory */
	struct part *to_copy; /* one of the catalog's; or NULL */
	struct indexer indexer;
	uint64_t backlog;
	bool catches_up;    /* counted in engine.catching_up */
	bool out_of_memory; /* in catch_up() */
	bool spill_failed;
	bool learns_alive;
	bool ended;
};

/* Until then, the index is spared the size and the time of the values. */
void searching_expect_filter(struct secondary *x)
{
	struct catalog *c = &engine_of(x)->catalogs[CATALOG_WORDS];

	c->values_failed = false;
	engine_want(engine_of(x), c, INDEX_WORDS | INDEX_MEMBERS);
}

/* The first search waits for as many bytes as there were when it came, however
 * much is written meanwhile. It indexes the rest itself. */
bool searching_lags(struct secondary *x)
{
	struct engine *e = engine_of(x);
	struct backlog backlog;

	engine_want_words(e);
	if (!e->loaded || e->catching_up != 0)
		return true;
	backlog = catalog_backlog(&e->catalogs[CATALOG_WORDS]);
	if (e->stalled || engine_is_full(e) ||
	    backlog.bytes <= BACKLOG_LAG * e->backlog ||
	    backlog.durable < e->batch)
		return false;
	if (e->awaited == 0)
		e->awaited = atomic_load(&e->read) + backlog.bytes;
	return atomic_load(&e->read) < e->awaited;
}

/* ---- beginning ---- */

static int reserve_parts(struct secondary_search *s, unsigned n)
{
	struct part **parts;
	struct alive **alive;

	if (n <= s->cap)
		return 0;
	n += n / 2;
	parts = reallocarray(s->scope.parts, n, sizeof(struct part *));
	if (parts != NULL)
		s->scope.parts = parts;
	alive = reallocarray(s->scope.alive, n, sizeof(struct alive *));
	if (alive != NULL)
		s->scope.alive = alive;
	if (parts == NULL || alive == NULL)
		return no_memory();
	s->cap = n;
	return 0;
}

static void add_part(struct secondary_search *s, struct part *p,
		     struct alive *alive)
{
	p->refs++;
	if (alive != NULL)
		alive->refs++;
	s->scope.parts[s->scope.nparts] = p;
	s->scope.alive[s->scope.nparts++] = alive;
}

/* Caching liveness costs as much as testing every document once, so it is done
 * when searches have tested that many since the last write. */
static int share_parts(struct secondary_search *s)
{
	struct engine *e = s->engine;
	const struct catalog *c = s->catalog;
	uint64_t docs = 0;
	int r = reserve_parts(s, c->n + 1);

	s->to_copy = verify_choose_copy(c, verify_update_copies(e));
	if (s->to_copy != NULL)
		s->to_copy->copied = true;
	if (e->changes != s->view->changes)
		e->quiet_searches = e->quiet_hits = 0;
	e->changes = s->view->changes;
	for (unsigned i = 0; i < c->n && r == 0; i++) {
		struct part *p = c->parts[i];

		if (p->alive != NULL &&
		    (p->alive->changes != e->changes ||
		     p->alive->extents != catalog_holding(c, p))) {
			alive_release(p->alive);
			p->alive = NULL;
		}
		add_part(s, p, p->alive);
		docs += p->docs;
	}
	s->shared = s->unspilled = s->scope.nparts;
	s->learns_alive = e->quiet_hits >= docs;
	return r;
}

static int prepare(struct engine *e)
{
	struct job *job;

	if (!e->loaded) {
		int r;

		job = load_begin(e);
		if (job == NULL)
			return KV_ENOMEM;
		job->run(job);
		r = job->end(e, job);
		if (r != 0)
			return r;
	} else if (e->standalone && !e->working) {
		jobs_merge_in_place(e);
	}
	engine_distrust(e);
	return 0;
}

static int begin_pass(struct secondary_search *s)
{
	s->scan.prefixes = buf_slice(&s->engine->prefixes);
	s->columns.prefix = s->scope.query->prefix;
	/* A cache that has failed to deliver a page may do so again. */
	if (s->engine->repeats != 0)
		s->columns.paths.n = 0;
	return filter_path_list_ranges(s->engine->store, &s->scan.ranges);
}

/* Chooses the path of the filters, and says what the index has to have. */
static void choose_path(struct secondary_search *s)
{
	struct engine *e = s->engine;
	const struct search_query *q = s->scope.query;

	if (search_only_filters(q)) {
		if (!engine_words_have_members(e))
			s->catalog = &e->catalogs[CATALOG_MEMBERS];
		s->path =
			filter_path_choose(e, s->catalog, q, &s->columns.paths);
		return;
	}
	e->awaited = 0;
	if (!s->is_narrow)
		engine_want_words(e);
	if (!search_filters(q))
		return;
	if (!s->is_narrow &&
	    (filter_path_wants_index(e) || engine_words_have_members(e)))
		searching_expect_filter(&e->secondary);
	else
		s->path =
			filter_path_choose(e, s->catalog, q, &s->columns.paths);
}

static int begin_on_index(struct secondary_search *s)
{
	struct engine *e = s->engine;
	int r;

	if (s->is_narrow) {
		s->backlog = UINT64_MAX;
		s->spill_failed = true; /* nothing is saved */
		return indexer_init_narrow(&s->indexer, e, s->view);
	}
	r = share_parts(s);
	s->backlog = catalog_backlog(s->catalog).bytes;
	if (r == 0 && s->backlog > e->backlog)
		r = build_flag_take(e, s->scope.query);
	if (r != 0)
		return r;
	s->catches_up = s->backlog > BACKLOG_LAG * e->backlog;
	e->catching_up += s->catches_up;
	return s->backlog != 0
		       ? indexer_init(&s->indexer, e, s->catalog, s->view)
		       : 0;
}

static int take_store(struct secondary_search *s)
{
	struct engine *e = s->engine;
	struct slice like = s->scope.query->like;
	int r = log_view_open(&s->view, e->store, VIEW_NOW);

	if (r == 0 && like.len != 0)
		r = store_locate(e->store, like, &s->like.slot,
				 &s->like.offset);
	if (r != 0)
		return r;
	s->scope.view = s->view;
	s->is_narrow = store_is_narrowed(e->store);
	choose_path(s);
	if (s->path == FILTER_INDEX)
		return begin_on_index(s);
	r = begin_pass(s);
	if (r != 0 || !search_only_filters(s->scope.query))
		return r != 0 ? r : begin_on_index(s);
	s->scope.scan = &s->scan;
	s->scope.docs = SIZE_MAX / 4; /* unknown */
	return 0;
}

static int check_prefix(const struct engine *e, struct slice prefix)
{
	char shown[KEY_TEXT_MAX];

	if (prefix.len == 0 || e->prefixes.len == 0 ||
	    index_wants_key(buf_slice(&e->prefixes), prefix))
		return 0;
	return err_set(
		KV_EUSAGE,
		"the server does not index all keys under '%s': add that "
		"prefix to its --search",
		key_text(prefix, shown));
}

int searching_begin(struct secondary *x, const struct search_query *query,
		    struct secondary_search **out)
{
	struct engine *e = engine_of(x);
	struct secondary_search *s;
	int r;

	if (query->text.len > SEARCH_TEXT_MAX)
		return err_set(KV_ETOOBIG,
			       "query too long: the limit is %u bytes",
			       SEARCH_TEXT_MAX);
	r = check_prefix(e, query->prefix);
	if (r == 0)
		r = prepare(e);
	if (r != 0)
		return r;
	s = calloc(1, sizeof(*s));
	if (s == NULL)
		return no_memory();
	s->engine = e;
	s->catalog = &e->catalogs[CATALOG_WORDS];
	s->scope.query = query;
	s->scope.budget = e->setup.budget;
	s->lost_pages = e->lost_pages;
	if (search_filters(query) || query->field.len != 0) {
		s->scope.json = malloc(sizeof(*s->scope.json));
		if (s->scope.json != NULL)
			json_values_init(s->scope.json);
		else
			r = no_memory();
	}
	if (r == 0)
		r = take_store(s);
	if (r != 0)
		searching_free(s);
	else
		*out = s;
	return r;
}

/* ---- running ---- */

static bool is_durable(const struct log_view *v, const struct part *p)
{
	for (uint32_t i = 0; i < p->nextents; i++)
		if (p->extents[i].to > v->segments[p->extents[i].slot].durable)
			return false;
	return true;
}

static int merge_to_file(struct secondary_search *s, unsigned n,
			 struct part **out)
{
	struct part_merge *m = NULL;
	int r = part_merge_new(&m, &s->engine->setup,
			       s->scope.parts + s->unspilled, n, s->view);

	*out = NULL;
	if (r == 0)
		r = part_merge_to_file(m);
	while (r == 0 && *out == NULL) {
		build_flag_renew(s->engine);
		r = scope_check(&s->scope);
		if (r == 0)
			r = part_merge_step(m, out);
	}
	part_merge_free(m);
	return r;
}

/* Replaces the parts that this search has in memory by a file, if that is due.
 * Nobody else knows them, so they can be freed here. */
static void spill(struct secondary_search *s)
{
	struct scope *scope = &s->scope;
	unsigned n = scope->nparts - s->unspilled;
	uint64_t bytes = 0;
	struct part *merged;

	if (!is_durable(s->view, scope->parts[scope->nparts - 1])) {
		s->unspilled = scope->nparts;
		return;
	}
	for (unsigned i = s->unspilled; i < scope->nparts; i++)
		bytes += scope->parts[i]->size;
	if (s->spill_failed ||
	    (n < MERGE_INPUTS && bytes < SPILL_BATCHES * s->engine->batch))
		return;
	s->spill_failed = merge_to_file(s, n, &merged) != 0;
	if (s->spill_failed)
		return;
	while (scope->nparts > s->unspilled)
		part_free(scope->parts[--scope->nparts]);
	add_part(s, merged, NULL);
	s->unspilled++;
}

static int check_room(const struct secondary_search *s)
{
	const struct engine *e = s->engine;

	if (!engine_is_full(e) ||
	    (!s->spill_failed && engine_may_write(e, SPILL_BATCHES * e->batch)))
		return scope_check(&s->scope);
	return err_set(
		KV_ENOMEM,
		"cannot search: the index does not fit in memory, and writing "
		"it needs more than %zu MiB free in '%s'; free disk space, or "
		"index fewer keys with --search PREFIX",
		memory_mib(secondary_reserve(&e->setup.home) +
			   SPILL_BATCHES * e->batch),
		e->setup.home.dir);
}

static int catch_up(struct secondary_search *s)
{
	const struct engine *e = s->engine;

	while (s->indexer.read < s->backlog) {
		struct part *p = NULL;
		int r = check_room(s);

		if (r == 0)
			r = reserve_parts(s, s->scope.nparts + 1);
		if (r == 0)
			r = indexer_next(&s->indexer, &p);
		if (r != 0 || p == NULL)
			return r;
		add_part(s, p, NULL);
		spill(s);
		if (!s->spill_failed) /* or nobody gains by waiting */
			build_flag_renew(e);
		if (e->progress != NULL && s->catches_up)
			e->progress(e->progress_arg, s->indexer.read,
				    s->backlog);
	}
	return 0;
}

static int find(struct secondary_search *s, struct answer *a)
{
	const struct secondary_home *home = &s->engine->setup.home;
	struct log_scan *pass = s->path != FILTER_INDEX ? &s->scan : NULL;
	const struct embedder *embedder = &s->engine->embedder;
	int r = find_filtered(&s->scope, pass, embedder, s->like, a);

	if (r == 0 || s->columns.files == NULL ||
	    (r == KV_ETOOBIG && err_cause() == CAUSE_REPLY_LIMIT))
		return r;
	/* See column/rows.h. */
	column_set_close(&s->columns, home, s->view, &s->scan);
	answer_release(a);
	*a = (struct answer){0};
	return find_filtered(&s->scope, pass, embedder, s->like, a);
}

/* After a search in one member has found nothing. If no value has that member,
 * it is a mistake if it looks like a typo, or the words are found elsewhere. */
static int check_field(struct secondary_search *s, struct search_query *query)
{
	const struct where_word name = {.text = query->field};
	struct answer anywhere = {0};
	int r = member_sees_field(&s->scope, query->field);

	if (r != 0)
		return r < 0 ? r : 0;
	query->field.len = 0;
	query->limit = 0;
	r = find(s, &anywhere);
	if (r == 0)
		r = anywhere.result.total != 0
			    ? names_refuse(&s->scope, name)
			    : names_check(&s->scope, name, false);
	answer_release(&anywhere);
	return r;
}

static void open_columns(struct secondary_search *s)
{
	const struct engine *e = s->engine;
	const struct column_paths *paths = &s->columns.paths;

	if (s->path == FILTER_INDEX || paths->n == 0)
		return;
	if (s->path == FILTER_CACHE_AND_PASS)
		column_build(&(struct column_order){
			&s->scope, &e->setup.home, paths->list, paths->n,
			s->columns.prefix, MIN(e->backlog, COLUMN_BYTES_MIN),
			UINT64_MAX});
	column_set_open(&s->columns, &e->setup.home, s->view, &s->scan);
}

static int run_query(struct secondary_search *s)
{
	struct scope *scope = &s->scope;
	const struct search_query *asked = scope->query;
	struct search_query query = *asked;
	struct buf field = {0};
	int r = member_resolve_field(scope, &query.field, &field);

	scope->query = &query;
	open_columns(s);
	if (r == 0)
		r = find(s, &s->answer);
	if (r == 0 && query.field.len != 0 && s->answer.result.total == 0 &&
	    !where_quotes_a_name(asked->field))
		r = check_field(s, &query);
	column_set_close(&s->columns, &s->engine->setup.home, s->view,
			 &s->scan);
	scope->query = asked;
	buf_release(&field);
	return r;
}

static void run_on_index(struct secondary_search *s)
{
	struct scope *scope = &s->scope;
	int r = catch_up(s);

	s->out_of_memory = r == KV_ENOMEM;
	/* The text may name a key. */
	if (s->out_of_memory && scope->query->rights != NULL)
		r = err_set(r, "cannot search: the index needs more memory");
	if (s->to_copy != NULL)
		verify_copy(s->to_copy);
	for (unsigned i = 0; i < scope->nparts; i++)
		part_distrust(scope->parts[i]);
	for (unsigned i = 0; i < scope->nparts && r == 0; i++) {
		r = indexer_check_holes(s->engine, scope, scope->parts[i]);
		scope->docs += scope->parts[i]->docs;
		scope->words += scope->parts[i]->words;
		if (s->learns_alive && scope->alive[i] == NULL)
			scope->alive[i] = alive_new(scope->parts[i], s->view);
	}
	if (r == 0)
		r = stemmer_new(&scope->stemmer, s->engine->setup.language);
	if (r == 0)
		r = run_query(s);
	stemmer_free(scope->stemmer);
	job_note(&s->job, r);
}

void searching_run(struct secondary_search *s)
{
	if (s->scope.scan != NULL)
		job_note(&s->job, run_query(s));
	else
		run_on_index(s);
}

void searching_cancel(struct secondary_search *s)
{
	atomic_store(&s->scope.cancelled, true);
}

/* ---- ending ---- */

static unsigned count_in_memory(const struct catalog *c)
{
	unsigned n = 0;

	for (unsigned i = 0; i < c->n; i++)
		n += c->parts[i]->id == 0;
	return n;
}

/* Hands over what the search has made, also if it was cancelled. */
static void hand_over(struct secondary_search *s)
{
	struct engine *e = s->engine;
	bool trusted = s->lost_pages == fs_lost_pages() && !s->is_narrow;

	s->ended = true;
	e->catching_up -= s->catches_up;
	for (unsigned i = 0; i < s->scope.nparts && trusted; i++) {
		struct part *p = s->scope.parts[i];

		if (i >= s->shared &&
		    (p->id != 0 || s->catches_up ||
		     count_in_memory(s->catalog) < MEMORY_PARTS_MAX))
			(void)catalog_add(s->catalog, p);
		if (p->alive == NULL && s->scope.alive[i] != NULL) {
			p->alive = s->scope.alive[i];
			p->alive->refs++;
		}
	}
}

static bool met_damage(const struct secondary_search *s)
{
	for (unsigned i = 0; i < s->scope.nparts; i++)
		if (part_is_damaged(s->scope.parts[i]))
			return true;
	return s->lost_pages != fs_lost_pages();
}

/* A client's scan would not know which prefixes are searched. */
static int refuse(const struct secondary_search *s)
{
	const struct search_query *q = s->scope.query;
	int r = job_result(&s->job);

	return err_cause() == CAUSE_REPLY_LIMIT && search_is_in_key_order(q) &&
			       index_wants_key(buf_slice(&s->engine->prefixes),
					       q->prefix)
		       ? err_because(CAUSE_NEEDS_SCAN, r)
		       : r;
}

int searching_end(struct secondary_search *s, struct search_result *result)
{
	struct engine *e = s->engine;
	bool incomplete = s->job.result == KV_EDAMAGED;
	int r;

	hand_over(s);
	build_flag_end(e);
	if (met_damage(s)) {
		engine_prune(e);
		if (++e->repeats <= REPEATS_MAX)
			return SECONDARY_AGAIN;
		e->repeats = 0;
		return err_set(
			KV_EDAMAGED,
			"cannot search: the index in '%s' is damaged again "
			"after each rebuild; check the disk",
			e->setup.home.dir);
	}
	e->repeats = 0;
	/* The damaged key may turn out to be one that the query excludes. */
	r = log_view_report(s->view, incomplete);
	if (r < 0)
		return r;
	if (r != 0 && incomplete)
		return SECONDARY_AGAIN;
	if (s->out_of_memory && !s->indexer.skips_dead) {
		e->skips_dead = true;
		return SECONDARY_AGAIN;
	}
	if (s->out_of_memory && (s->indexer.wants & INDEX_MEMBERS) != 0) {
		s->catalog->values_failed = true;
		if (!search_filters(s->scope.query) ||
		    search_only_filters(s->scope.query))
			return SECONDARY_AGAIN;
	}
	if (s->job.result != 0)
		return refuse(s);
	e->stalled &= s->scope.scan != NULL;
	e->quiet_searches++;
	e->quiet_hits += s->answer.result.total;
	*result = s->answer.result;
	return 0;
}

void searching_free(struct secondary_search *s)
{
	if (!s->ended)
		hand_over(s);
	for (unsigned i = 0; i < s->scope.nparts; i++) {
		alive_release(s->scope.alive[i]);
		catalog_put(s->catalog, s->scope.parts[i]);
	}
	answer_release(&s->answer);
	indexer_release(&s->indexer);
	log_view_close(s->view);
	buf_release(&s->scan.ranges);
	buf_release(&s->scan.sample);
	free(s->scope.json);
	free(s->scope.parts);
	free(s->scope.alive);
	free(s);
}
