/*
 * find.c - see find.h.
 */
#include "search/find.h"

#include "search/query/hybrid.h"
#include "search/query/rank.h"
#include "search/query/similar.h"
#include "search/vector/near.h"

/* Reciprocal rank fusion: how many hits of each list count, and its constant.
 */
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

	return expr_parse(&f->expr, q->text, q->any || q->kind == SEARCH_BOTH,
			  q->fuzzy, f->scope->stemmer);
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
		if (!view_item(&s->view->segments[f->like.slot], f->like.offset,
			       &item))
			return err_set(KV_EDAMAGED,
				       "a value is damaged; run "
				       "'kv-serve --check' to locate it");
		text = item.value;
		vector = item.vector;
		except = hit_at(s, f->like.slot, f->like.offset);
	}
	if (s->query->snippets)
		r = expr_words(&f->expr, text, s->stemmer);
	return r != 0 ? r : rank_similar(f, text, vector, except, top);
}

static void fuse(struct top *into, struct top *from)
{
	top_sort(from);
	for (size_t i = 0; i < from->n; i++) {
		double score = 1.0 / (double)(FUSED_RANK + 1 + i);
		size_t j = 0;

		while (j < into->n && into->list[j].hit != from->list[i].hit)
			j++;
		if (j < into->n)
			into->list[j].score += score;
		else
			top_add(into, score, from->list[i].hit);
	}
}

static int find_both(struct finding *f, struct top *top)
{
	const struct scope *s = f->scope;
	struct top words = {.scope = s, .max = FUSED}, similar = words;
	struct top both = {.scope = s, .max = SIZE_MAX};
	int r = parse(f);

	if (r == 0 && f->embedder->dims == 0 && s->query->near.len == 0)
		return hybrid_search(s, &f->expr, top, &f->total);
	if (r == 0)
		r = rank_words(s, &f->expr, &words, NULL, &f->total);
	if (r == 0)
		r = rank_similar(f, s->query->text, s->query->near, HIT_NONE,
				 &similar);
	if (r == 0) {
		fuse(&both, &words);
		fuse(&both, &similar);
		top_sort(&both);
		for (size_t i = 0; i < both.n && i < top->max; i++)
			top_add(top, both.list[i].score, both.list[i].hit);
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
	return __builtin_add_overflow(q->offset, q->limit, &n) ? SIZE_MAX : n;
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

int find_answer(const struct scope *s, const struct embedder *embedder,
		struct like like, struct answer *a)
{
	const struct search_query *q = s->query;
	struct finding f = {.scope = s,
			    .embedder = embedder,
			    .like = like,
			    .expr.root = EXPR_NONE};
	bool wants_every = q->kind == SEARCH_WORDS && q->offset == 0 &&
			   q->limit >= s->docs && !q->values && !q->snippets;
	int r = wants_every ? find_every(&f, a) : find_best(&f, a);

	a->result.total = f.total;
	expr_release(&f.expr);
	return r;
}
