/*
 * search.c - see search.h.
 *
 * A search reads what was written since the last one (reader.c), finds the
 * documents that match, part by part (match.c), and ranks them (rank.c). Then
 * the items of those that are asked for are read from the store.
 */
#include "search/engine.h"
#include "search/expr.h"
#include "search/vector.h"
#include "search/word_vectors.h"

#include "base/err.h"

#include <stdlib.h>

#define DIMS 64u
#define BACKLOG (1u << 20)

/* ---- searches ---- */

/* How many have to be ranked for that page. */
static size_t wanted(const struct search_query *query)
{
	size_t n;

	if (query->limit == 0)
		return 0;
	return __builtin_add_overflow(query->offset, query->limit, &n)
		       ? SIZE_MAX
		       : n;
}

/* Nothing lies at offset 0. */
#define NOWHERE ((struct place){0})

static int find_words(struct engine *e, const struct search_query *query,
		      const struct expr *expr, struct top *top,
		      struct search_result *result)
{
	return expr->root == EXPR_NONE
		       ? 0
		       : rank_words(e, expr, query, top, &result->total);
}

/* `shown`: gets the words for snippets, if there are to be any; or NULL. */
static int find_similar(struct engine *e, const struct search_query *query,
			struct expr *shown, struct top *top)
{
	struct slice text = query->text;
	struct place place = NOWHERE;

	if (query->like.len != 0) {
		struct stored_item item;
		uint64_t offset;
		unsigned slot;
		int r = store_read_key(e->store, query->like, &item, &slot,
				       &offset);

		if (r != 0)
			return r;
		text = item.value;
		place = (struct place){slot, (uint32_t)(offset / 8)};
	}
	if (query->snippets && shown != NULL) {
		int r = expr_words(shown, text, e->stemmer);

		if (r != 0)
			return r;
	}
	return vector_search(e, text, place, query, top);
}

/* Of each list so many hits count, in the order of their ranks. */
#define FUSED 100u
#define FUSED_RANK 60

static void fuse(struct top *into, const struct top *from)
{
	for (size_t i = 0; i < from->n; i++) {
		double score = 1.0 / (double)(FUSED_RANK + 1 + i);
		struct place place = from->list[i].place;
		size_t j = 0;

		while (j < into->n && (into->list[j].place.slot != place.slot ||
				       into->list[j].place.at != place.at))
			j++;
		if (j < into->n)
			into->list[j].score += score;
		else
			top_add(into, score, place);
	}
}

static int find_both(struct engine *e, const struct search_query *query,
		     const struct expr *expr, struct top *top,
		     struct search_result *result)
{
	struct top words = {.max = FUSED}, similar = {.max = FUSED};
	struct top both = {.max = SIZE_MAX};
	int r = find_words(e, query, expr, &words, result);

	if (r == 0)
		r = find_similar(e, query, NULL, &similar);
	if (r == 0) {
		top_sort(&words);
		top_sort(&similar);
		fuse(&both, &words);
		fuse(&both, &similar);
		for (size_t i = 0; i < both.n; i++)
			if (top_wants(top, both.list[i].score))
				top_add(top, both.list[i].score,
					both.list[i].place);
		if (both.failed || top->failed)
			r = no_memory();
	}
	free(words.list);
	free(similar.list);
	free(both.list);
	return r;
}

/* Whether all hits are wanted, and nothing but their keys. */
static bool wants_every(const struct engine *e,
			const struct search_query *query)
{
	uint64_t docs = 0;

	for (unsigned i = 0; i < e->nparts; i++)
		docs += e->parts[i]->ndocs;
	return query->kind == SEARCH_WORDS && query->offset == 0 &&
	       query->limit >= docs && !query->values && !query->snippets;
}

static int find_every(struct engine *e, const struct search_query *query,
		      struct search_result *result)
{
	struct expr expr;
	int r = expr_parse(&expr, query->text, query->any, query->fuzzy,
			   e->stemmer);

	if (r == 0)
		r = every_begin(&e->every, e->nparts);
	if (r == 0)
		r = find_words(e, query, &expr, NULL, result);
	if (r == 0)
		r = answer_every(e, result);
	expr_release(&expr);
	return r;
}

static int find(struct engine *e, const struct search_query *query,
		struct search_result *result)
{
	struct top top = {.max = wanted(query)};
	struct expr expr = {.root = EXPR_NONE};
	int r = 0;

	if (query->kind != SEARCH_SIMILAR)
		r = expr_parse(&expr, query->text, query->any, query->fuzzy,
			       e->stemmer);
	if (r == 0 && query->kind == SEARCH_WORDS)
		r = find_words(e, query, &expr, &top, result);
	else if (r == 0 && query->kind == SEARCH_SIMILAR)
		r = find_similar(e, query, &expr, &top);
	else if (r == 0)
		r = find_both(e, query, &expr, &top, result);
	if (r == 0) {
		top_sort(&top);
		r = answer_best(e, query, &expr, &top, result);
	}
	free(top.list);
	expr_release(&expr);
	return r;
}

static int search(struct secondary *x, const struct search_query *query,
		  struct search_result *result)
{
	struct engine *e = engine_of(x);
	int r;

	if (query->text.len > SEARCH_TEXT_MAX)
		return err_set(KV_ETOOBIG,
			       "query too long: the limit is %u bytes",
			       SEARCH_TEXT_MAX);
	e->asked = true;
	r = e->suspended ? KV_ENOMEM : store_know_live(e->store);
	if (r == 0)
		r = reader_catch_up(e);
	if (e->suspended)
		return limit_refuse(e);
	if (r != 0)
		return r;
	return wants_every(e, query) ? find_every(e, query, result)
				     : find(e, query, result);
}

/* ---- life ---- */

static void attach(struct secondary *x, struct store *s)
{
	engine_of(x)->store = s;
}

static void detach(struct secondary *x)
{
	struct engine *e = engine_of(x);

	if (limit_may_save(e))
		saved_store(e);
	reader_reset(e);
	limit_report(e);
	e->suspended = false;
	e->store = NULL;
}

/* So much of the usual backlog takes a search 0.1 s. */
#define LAG 8u

/* The first search waits for what there was when it came, however much others
 * write meanwhile. From then on jobs keep up, or a search slows writes down. */
static bool lags(struct secondary *x)
{
	struct engine *e = engine_of(x);
	uint64_t waiting = reader_waiting(e);

	e->asked = true;
	if (e->suspended || waiting <= LAG * e->backlog)
		return false;
	if (!e->loaded)
		return true;
	if (e->first == 0)
		e->first = e->unsaved + waiting;
	return e->unsaved < e->first && reader_is_due(e);
}

/* An index that nobody has used yet is made when there is not much else to do.
 */
static void *job_begin(struct secondary *x, bool busy)
{
	struct engine *e = engine_of(x);
	struct job *job;

	limit_enforce(e);
	if (e->suspended)
		return NULL;
	if (!e->loaded)
		return saved_begin(e);
	if (busy && !e->asked)
		return NULL;
	job = reader_begin(e);
	return job != NULL ? job : sweep_begin(e);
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

	return job->end(engine_of(x), job);
}

static int set_options(struct engine *e, const struct search_options *o)
{
	int r = engine_set_stem(e, o->stem);

	if (r != 0)
		return r;
	e->keeps_stem = o->keeps_stem;
	e->dims = o->dims != 0 ? o->dims : DIMS;
	e->backlog = o->backlog != 0 ? o->backlog : BACKLOG;
	if (o->vectors != NULL) {
		r = o->dims == 0
			    ? word_vectors_read(&e->meanings, o->vectors,
						e->stemmer)
			    : err_set(KV_EUSAGE,
				      "cannot set the number of dimensions: "
				      "the word vector file determines it");

		if (r != 0)
			return r;
		e->dims = word_vectors_dims(e->meanings);
	}
	if (e->dims < SEARCH_DIMS_MIN || e->dims > SEARCH_DIMS_MAX ||
	    e->dims % 16 != 0)
		return err_set(KV_EUSAGE,
			       "vector dimensions must be a multiple of 16 "
			       "from %u to %u, not %u",
			       SEARCH_DIMS_MIN, SEARCH_DIMS_MAX, e->dims);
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

int search_new(struct secondary **out, const struct search_options *options)
{
	static const struct secondary_ops ops = {
		.attach = attach,
		.detach = detach,
		.job_begin = job_begin,
		.job_run = job_run,
		.job_end = job_end,
		.lags = lags,
		.search = search,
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
	reader_reset(e);
	free(e->parts);
	free(e->hits);
	free(e->texts);
	every_release(&e->every);
	buf_release(&e->snippets);
	buf_release(&e->prefixes);
	word_vectors_free(e->meanings);
	free(e->language);
	stemmer_free(e->stemmer);
	free(e);
}

void search_stats(struct secondary *engine, struct search_stats *stats)
{
	const struct engine *e = engine_of(engine);

	*stats = (struct search_stats){
		.left_out = e->left_out,
		.read = e->unsaved,
		.memory = limit_used(e),
		.suspended = e->suspended,
		.waiting = e->store != NULL ? reader_waiting(e) : 0,
	};
	for (unsigned i = 0; i < e->nparts; i++) {
		stats->values += e->parts[i]->ndocs;
		stats->words += e->parts[i]->nterms;
	}
}
