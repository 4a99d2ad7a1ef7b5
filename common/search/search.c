/*
 * search.c - see search.h.
 */
#include "search/engine.h"
#include "search/text/word_vectors.h"
#include "search/vector/codes.h"
#include "store/memory.h"

#include <stdlib.h>
#include <sys/param.h>

#define BACKLOG (1u << 20)
#define BATCH_BACKLOGS 4u

/* Fractions of the memory limit: for a batch, and for all parts in memory. */
#define BATCH_SHARE 256u
#define PARTS_SHARE 8u
#define PARTS_BYTES_MAX ((size_t)128 << 20)

void engine_prune(struct engine *e)
{
	struct catalog *members = &e->catalogs[CATALOG_MEMBERS];

	if (engine_words_have_members(e) || members->values_failed)
		catalog_clear(members);
	CATALOGS_FOREACH (c, e)
		catalog_prune(c);
}

void engine_want(struct engine *e, struct catalog *c, uint64_t more)
{
	e->wanted = true;
	c->wants |= more;
	for (unsigned i = 0; i < c->n; i++)
		if ((c->parts[i]->flags & catalog_wants(c)) != 0)
			engine_prune(e);
}

/* One index of both is cheaper to keep current than two. So a process that has
 * filtered includes the members, unless that would rebuild the words. */
void engine_want_words(struct engine *e)
{
	bool has_members = e->asked != 0 && !engine_wants_words(e);

	engine_want(e, &e->catalogs[CATALOG_WORDS],
		    INDEX_WORDS | (has_members ? INDEX_MEMBERS : 0));
}

/* ---- limits ---- */

bool engine_is_full(const struct engine *e)
{
	const struct memory_budget *m = e->setup.budget;

	return m != NULL &&
	       memory_get(m, MEMORY_SEARCH) >
		       MIN(m->limit / PARTS_SHARE, PARTS_BYTES_MAX);
}

bool engine_may_write(const struct engine *e, uint64_t size)
{
	const struct secondary_home *home = &e->setup.home;

	return home->writable &&
	       fs_room(home->fs, home->dir) >= size + secondary_reserve(home);
}

void engine_distrust(struct engine *e)
{
	uint64_t lost = fs_lost_pages();

	CATALOGS_FOREACH (c, e)
		for (unsigned i = 0; lost != e->lost_pages && i < c->n; i++)
			part_distrust(c->parts[i]);
	e->lost_pages = lost;
}

/* ---- the store's calls ---- */

static int make_attachment(const struct part_setup *setup, enum attachment kind,
			   const struct attached_doc *docs, uint32_t n,
			   struct buf *out)
{
	return kind == ATTACH_VECTORS ? codes_write(docs, n, out)
				      : embeddings_attach(setup, docs, n, out);
}

static void attach(struct secondary *x, struct store *s)
{
	struct engine *e = engine_of(x);
	struct memory_budget *budget = store_memory_budget(s);

	e->store = s;
	CATALOGS_FOREACH (c, e)
		c->store = s;
	e->setup = (struct part_setup){
		.home = store_secondary_home(s),
		.ids = &e->ids,
		.budget = budget,
		.attached_with = buf_slice(&e->attached_with),
		.attach = make_attachment,
		.attach_arg = &e->embedder,
	};
	e->batch = BATCH_BACKLOGS * e->backlog;
	if (budget != NULL)
		e->batch = MIN(e->batch, budget->limit / BATCH_SHARE);
	e->lost_pages = fs_lost_pages();
}

/* It stays wanted: a node that replaces its store goes on indexing. */
static void detach(struct secondary *x)
{
	struct engine *e = engine_of(x);

	jobs_wind_up(e);
	CATALOGS_FOREACH (c, e) {
		uint64_t wants = c->wants;

		catalog_release(c);
		c->wants = wants;
	}
	e->store = NULL;
	e->loaded = e->stalled = false;
	e->awaited = e->quiet_searches = e->quiet_hits = 0;
	atomic_store(&e->read, 0);
}

static void *job_begin(struct secondary *x, bool busy)
{
	struct engine *e = engine_of(x);
	struct job *job = jobs_next(e, busy);

	e->working = job != NULL;
	return job;
}

static void *scrub_begin(struct secondary *x, uint64_t *bytes)
{
	struct engine *e = engine_of(x);
	struct job *job = verify_next(e, bytes);

	e->working = e->working || job != NULL;
	return job;
}

static void job_run(struct secondary *x, void *arg)
{
	struct job *job = arg;

	(void)x;
	job->run(job);
}

static int job_end(struct secondary *x, void *arg)
{
	struct job *job = arg;

	engine_of(x)->working = false;
	return job->end(engine_of(x), job);
}

/* ---- options ---- */

static int set_embedder(struct engine *e, const struct search_options *o,
			struct stemmer *stemmer)
{
	struct embedder *x = &e->embedder;

	x->dims = o->dims;
	if (o->vectors != NULL) {
		int r = o->dims == 0
				? word_vectors_read(&x->meanings, o->vectors,
						    stemmer)
				: err_set(KV_EUSAGE,
					  "cannot set the number of "
					  "dimensions: "
					  "the word vector file determines it");

		if (r != 0)
			return r;
		x->dims = word_vectors_dims(x->meanings);
	}
	if (x->dims > SEARCH_DIMS_MAX || x->dims % SEARCH_DIMS_MIN != 0)
		return err_set(KV_EUSAGE,
			       "vector dimensions must be a multiple of 16 "
			       "from %u to %u, not %u",
			       SEARCH_DIMS_MIN, SEARCH_DIMS_MAX, x->dims);
	embedder_describe(x, &e->attached_with);
	return buf_failed(&e->attached_with) ? no_memory() : 0;
}

static int set_prefixes(struct engine *e, const struct search_options *o)
{
	for (size_t i = 0; i < o->nprefixes; i++) {
		uint64_t len = htole64(strlen(o->prefixes[i]));

		if (len == 0)
			return err_set(KV_EUSAGE, "a key prefix to index for "
						  "search must not be empty");
		buf_append(&e->prefixes, &len, sizeof(len));
		buf_append_str(&e->prefixes, o->prefixes[i]);
	}
	return buf_failed(&e->prefixes) ? no_memory() : 0;
}

static int set_options(struct engine *e, const struct search_options *o)
{
	struct stemmer *stemmer = NULL;
	int r = stemmer_new(&stemmer, o->stem);

	if (r == 0)
		r = set_embedder(e, o, stemmer);
	stemmer_free(stemmer);
	if (r == 0 && o->stem != NULL &&
	    (e->language = strdup(o->stem)) == NULL)
		r = no_memory();
	e->keeps_stem = o->keeps_stem;
	e->lazy = o->lazy;
	e->wait_until_ms = o->wait_until_ms;
	e->standalone = o->standalone;
	e->backlog = o->backlog != 0 ? o->backlog : BACKLOG;
	e->progress = o->progress;
	e->progress_arg = o->progress_arg;
	if (o->eager || o->nprefixes != 0 || o->stem != NULL ||
	    e->embedder.dims != 0)
		engine_want_words(e);
	return r != 0 ? r : set_prefixes(e, o);
}

int search_new(struct secondary **out, const struct search_options *options)
{
	static const struct secondary_ops ops = {
		.attach = attach,
		.detach = detach,
		.job_begin = job_begin,
		.job_run = job_run,
		.job_end = job_end,
		.scrub_begin = scrub_begin,
		.expect_filter = searching_expect_filter,
		.lags = searching_lags,
		.search_begin = searching_begin,
		.search_run = searching_run,
		.search_end = searching_end,
		.search_free = searching_free,
		.search_cancel = searching_cancel,
	};
	struct engine *e = calloc(1, sizeof(*e));
	int r;

	if (e == NULL)
		return no_memory();
	e->secondary.ops = &ops;
	r = set_options(e, options);
	if (r != 0) {
		search_free(&e->secondary);
		return r;
	}
	*out = &e->secondary;
	return 0;
}

void search_free(struct secondary *engine)
{
	struct engine *e = engine_of(engine);

	if (e == NULL)
		return;
	buf_release(&e->prefixes);
	buf_release(&e->signature);
	buf_release(&e->attached_with);
	word_vectors_free(e->embedder.meanings);
	free(e->language);
	free(e);
}

/* Both indexes have the same values, so only one of them counts those. */
static void add_stats(const struct catalog *c, bool counts_values,
		      struct search_stats *stats)
{
	if (c->wants != 0)
		stats->waiting = MAX(stats->waiting, catalog_backlog(c).bytes);
	for (unsigned i = 0; i < c->n; i++) {
		const struct part *p = c->parts[i];

		stats->parts++;
		stats->words += p->terms;
		*(p->id != 0 ? &stats->disk : &stats->memory) += p->size;
		stats->memory += p->copied ? p->size : 0;
		if (!counts_values)
			continue;
		stats->values += p->docs;
		for (uint32_t j = 0; j < p->nextents; j++)
			if (catalog_segment(c, &p->extents[j]) != NULL)
				stats->left_out += p->extents[j].left_out;
	}
}

void search_stats(struct secondary *engine, struct search_stats *stats)
{
	const struct engine *e = engine_of(engine);

	*stats = (struct search_stats){.read = atomic_load(&e->read)};
	if (e->store == NULL || !e->wanted)
		return;
	stats->suspended = e->stalled || (engine_is_full(e) &&
					  !engine_may_write(e, e->batch));
	add_stats(&e->catalogs[CATALOG_WORDS], true, stats);
	add_stats(&e->catalogs[CATALOG_MEMBERS], !engine_wants_words(e), stats);
}
