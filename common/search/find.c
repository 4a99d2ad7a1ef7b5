/*
 * find.c - see find.h.
 */
#include "search/find.h"

#include "search/filter/group.h"
#include "search/filter/order.h"
#include "search/filter/select.h"
#include "search/query/hit_bits.h"
#include "search/query/hybrid.h"
#include "search/query/rank.h"
#include "search/query/similar.h"
#include "search/vector/near.h"

#include <stdckdint.h>
#include <stdlib.h>
#include <sys/param.h>

/* Reciprocal rank fusion: how many hits of each list add up, and its constant.
 * The other hits follow by their better rank, whatever the page. */
#define FUSED 100u
#define FUSED_RANK 60

struct finding {
	const struct scope *scope;
	const struct embedder *embedder;
	struct like like;
	struct expr expr; /* the query, or the words that snippets mark */
	uint64_t total;
};

static int parse(struct finding *f)
{
	const struct search_query *q = f->scope->query;
	int r = expr_parse(&f->expr, q->text, q->any || q->kind == SEARCH_BOTH,
			   q->fuzzy, f->scope->stemmer);

	return r == 0 && q->fuzzy && q->kind == SEARCH_WORDS
		       ? expr_add_exact(&f->expr)
		       : r;
}

/* By the vector if there is one, else by the text. */
static int rank_similar(const struct finding *f, struct slice text,
			struct slice vector, uint64_t except, struct top *top)
{
	if (vector.len != 0)
		return near_search(f->scope, vector, except, top);
	return f->embedder->dims != 0
		       ? embeddings_search(f->scope, f->embedder, text, except,
					   top)
		       : similar_search(f->scope, text, except, top);
}

static int find_similar(struct finding *f, struct top *top)
{
	const struct scope *s = f->scope;
	struct slice text = s->query->text, vector = s->query->near;
	uint64_t except = HIT_NONE;
	struct stored_item item;
	int r = 0;

	if (s->query->like.len != 0) {
		const struct view_segment *vs =
			&s->view->segments[f->like.slot];

		r = view_item(vs, f->like.offset, &item) ? view_value(vs, &item)
							 : KV_EDAMAGED;
		if (r == KV_EDAMAGED)
			return err_set(r, "a value is damaged; run "
					  "'kv-serve --check' to locate it");
		if (r != 0)
			return r;
		text = item.value;
		r = view_keep_value(vs, &text);
		vector = item.vector;
		except = hit_at(s, f->like.slot, f->like.offset);
	}
	if (r == 0 && s->query->snippets)
		r = expr_words(&f->expr, text, s->stemmer);
	return r != 0 ? r : rank_similar(f, text, vector, except, top);
}

static double rank_score(size_t i)
{
	return 1.0 / (double)(FUSED_RANK + 1 + i);
}

static int compare_hits(const void *x, const void *y)
{
	const struct ranked *a = x, *b = y;

	return (a->hit > b->hit) - (a->hit < b->hit);
}

static void add_ranks(struct top *into, struct top *from)
{
	top_sort(from);
	for (size_t i = 0; i < from->n; i++)
		top_add(into, rank_score(i), from->list[i].hit);
}

/* A hit is in `ranks` once or twice. */
static void fuse(struct top *top, struct top *ranks)
{
	const struct ranked *list = ranks->list;

	if (ranks->n > 1)
		qsort(ranks->list, ranks->n, sizeof(*list), compare_hits);
	for (size_t i = 0; i < ranks->n; i++) {
		bool twice = i + 1 < ranks->n && list[i + 1].hit == list[i].hit;
		double first = list[i].score;
		double second = twice ? list[++i].score : 0;
		double score = MIN(first, second) > rank_score(FUSED)
				       ? first + second
				       : MAX(first, second);

		if (top_wants(top, score))
			top_add(top, score, list[i].hit);
	}
}

static int find_both(struct finding *f, struct top *top)
{
	const struct scope *s = f->scope;
	struct top words = {.scope = s, .max = MAX(FUSED, top->max)};
	struct top similar = words, both = {.scope = s, .max = SIZE_MAX};
	int r = parse(f);

	if (r == 0 && f->embedder->dims == 0 && s->query->near.len == 0)
		return hybrid_search(s, &f->expr, top, &f->total);
	if (r == 0)
		r = rank_words(s, &f->expr, &words, NULL, &f->total);
	if (r == 0)
		r = rank_similar(f, s->query->text, s->query->near, HIT_NONE,
				 &similar);
	if (r == 0) {
		add_ranks(&both, &words);
		add_ranks(&both, &similar);
		fuse(top, &both);
		r = similar.result != 0 ? similar.result : both.result;
	}
	top_release(&words);
	top_release(&similar);
	top_release(&both);
	return r;
}

/* How many hits have to be ranked for the requested page. */
static size_t wanted(const struct search_query *q)
{
	size_t n;

	if (q->limit == 0)
		return 0;
	return ckd_add(&n, q->offset, q->limit) ? SIZE_MAX : n;
}

static bool is_unranked(const struct search_query *q)
{
	return q->kind == SEARCH_WORDS &&
	       (search_only_filters(q) || q->sort.data != NULL ||
		search_groups(q));
}

/* Leaves only the results in the selection. */
static int find_unranked(struct finding *f)
{
	const struct scope *s = f->scope;
	int r;

	if (search_only_filters(s->query)) {
		select_results(s);
		f->total = select_count(s);
		return 0;
	}
	r = parse(f);
	return r != 0 || s->scan != NULL /* see filter_matches() */
		       ? r
		       : rank_words(s, &f->expr, NULL, NULL, &f->total);
}

static int find_groups(struct finding *f, struct answer *a)
{
	int r = find_unranked(f);

	return r != 0 ? r : group_selected(f->scope, a);
}

static int find_ordered(struct finding *f, struct top *top)
{
	int r = find_unranked(f);

	return r != 0 ? r : order_selected(top);
}

static int find_best(struct finding *f, struct answer *a)
{
	const struct scope *s = f->scope;
	struct top top = {.scope = s, .max = wanted(s->query)};
	int r;

	if (s->query->kind == SEARCH_SIMILAR)
		r = find_similar(f, &top);
	else if (s->query->kind == SEARCH_BOTH)
		r = find_both(f, &top);
	else if (is_unranked(s->query))
		r = find_ordered(f, &top);
	else if ((r = parse(f)) == 0)
		r = rank_words(s, &f->expr, &top, NULL, &f->total);
	if (r == 0)
		r = answer_best(a, &top, &f->expr);
	top_release(&top);
	return r;
}

static int find_every(struct finding *f, struct answer *a)
{
	struct every every;
	int r = every_init(&every, f->scope);

	if (r == 0)
		r = parse(f);
	if (r == 0)
		r = rank_words(f->scope, &f->expr, NULL, &every, &f->total);
	if (r == 0)
		r = answer_every(a, &every);
	every_release(&every);
	return r;
}

static int find_answer(const struct scope *s, const struct embedder *embedder,
		       struct like like, struct answer *a)
{
	const struct search_query *q = s->query;
	struct finding f = {.scope = s,
			    .embedder = embedder,
			    .like = like,
			    .expr.root = EXPR_NONE};
	bool wants_every = q->kind == SEARCH_WORDS && !is_unranked(q) &&
			   q->offset == 0 && q->limit >= s->docs &&
			   !q->values && !q->snippets;
	int r = search_groups(q) ? find_groups(&f, a)
		: wants_every	 ? find_every(&f, a)
				 : find_best(&f, a);

	if (r == 0 && s->scan != NULL && !s->scan->is_counted)
		r = select_scan(s, NULL, NULL);
	a->result.total = s->scan != NULL ? s->scan->count : f.total;
	expr_release(&f.expr);
	return r;
}

/* Sorts or groups by a pass, in which only the matches of the words count. */
static int filter_matches(struct scope *s, struct log_scan *pass,
			  struct answer *a)
{
	struct finding f = {.scope = s, .expr.root = EXPR_NONE};
	const unsigned nparts = s->nparts;
	struct hit_bits matches;
	int r = hit_bits_init(&matches, s->view);

	if (r == 0)
		r = select_all(s);
	if (r == 0)
		r = find_unranked(&f);
	if (r == 0)
		hit_bits_add_selected(&matches, s);
	expr_release(&f.expr);
	select_release(s);
	pass->matches = &matches;
	s->scan = pass;
	s->nparts = 0;
	if (r == 0)
		r = find_answer(s, NULL, (struct like){0}, a);
	s->nparts = nparts;
	s->scan = NULL;
	pass->matches = NULL;
	hit_bits_release(&matches);
	return r;
}

int find_filtered(struct scope *s, struct log_scan *pass,
		  const struct embedder *embedder, struct like like,
		  struct answer *a)
{
	int r = 0;

	if (pass != NULL)
		pass->is_counted = false;
	if (search_filters(s->query) && s->scan == NULL) {
		if (pass != NULL && is_unranked(s->query))
			return filter_matches(s, pass, a);
		r = pass != NULL ? select_by_pass(s, pass)
				 : select_documents(s);
	}
	if (r == 0)
		r = find_answer(s, embedder, like, a);
	select_release(s);
	return r;
}
