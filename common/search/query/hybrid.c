/*
 * hybrid.c - see hybrid.h.
 */
#include "search/query/hybrid.h"

#include "search/query/rank.h"
#include "search/query/sum.h"

#define FEEDBACK_DOCS 10u
#define FEEDBACK_BYTES (16u << 10) /* that are read of each */
#define FEEDBACK_CANDIDATES 128u   /* words that are looked up */
#define FEEDBACK_TERMS 20u
/* A new word that more than one in this many documents have is a stop word. */
#define COMMON 10u

/* ---- the query ---- */

/* Whether an exclusion is anywhere below the node. */
/* NOLINTNEXTLINE(misc-no-recursion): at most EXPR_DEPTH_MAX brackets deep */
static bool has_exclusion(const struct expr *e, uint32_t node)
{
	for (uint32_t i = e->nodes[node].child; i != EXPR_NONE;
	     i = e->nodes[i].next)
		if (e->nodes[i].excluded || has_exclusion(e, i))
			return true;
	return false;
}

/* Whether it means "any of these phrases, and none of those". */
static bool is_flat(const struct expr *e)
{
	const struct expr_node *root = &e->nodes[e->root];
	bool wants_some = root->kind == EXPR_PHRASE;

	for (uint32_t i = root->child; i != EXPR_NONE; i = e->nodes[i].next) {
		if (has_exclusion(e, i))
			return false;
		wants_some = wants_some || !e->nodes[i].excluded;
	}
	return wants_some;
}

static int add_phrase(struct weighted *q, const struct expr *e,
		      const struct expr_node *node, struct weighted_term **t)
{
	const struct search_query *query = q->scope->query;
	struct spelling word;

	if (node->nwords != 1 || node->prefix || query->fuzzy ||
	    query->field.len != 0)
		return weighted_add_phrase(q, e, node, t);
	word = spelling_of(expr_text(e, &e->words[node->word]));
	*t = weighted_find(q, &word);
	return *t == NULL ? weighted_add_word(q, &word, t) : 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): as above */
static int add_node(struct weighted *q, const struct expr *e, uint32_t at,
		    bool excluded)
{
	const struct expr_node *node = &e->nodes[at];
	struct weighted_term *t;
	int r = 0;

	excluded = excluded || node->excluded;
	for (uint32_t i = node->child; i != EXPR_NONE && r == 0;
	     i = e->nodes[i].next)
		r = add_node(q, e, i, excluded);
	if (node->kind != EXPR_PHRASE)
		return r;
	r = add_phrase(q, e, node, &t);
	if (r != 0)
		return r;
	t->excluded = t->excluded || excluded;
	t->weight = t->excluded ? 0 : log_frequency(++t->count) * t->idf;
	return 0;
}

/* Of the terms that occur in some document. */
static float weight_found(const struct weighted *q)
{
	float sum = 0;

	for (uint32_t i = 0; i < q->n; i++)
		if (q->terms[i].docs != 0)
			sum += q->terms[i].weight;
	return sum;
}

/* ---- feedback ---- */

/* In the model, a word's count is the number of documents that have it, and its
 * weight the sum of its shares of them, each divided by the rank. */
static int learn_from(struct bag *model, uint64_t hit, size_t rank)
{
	struct bag doc = {.scope = model->scope};
	struct stored_item item;
	int r = hit_item(model->scope, hit, &item);

	if (r == KV_EDAMAGED)
		return scope_cannot_read(model->scope,
					 hit_key(model->scope, hit));
	if (r == 0)
		r = bag_read(&doc, item.value, FEEDBACK_BYTES);
	for (uint32_t i = 0; i < doc.n && r == 0; i++) {
		struct bag_word *w;

		r = bag_add(model, &doc.words[i].spelling, &w);
		if (w != NULL)
			w->weight += (float)doc.words[i].count /
				     (float)(doc.length * rank);
	}
	bag_release(&doc);
	return r;
}

static int learn(struct bag *model, struct weighted *q)
{
	struct top first = {.scope = q->scope, .max = FEEDBACK_DOCS};
	int r = sum_bm25(q, &first);

	top_sort(&first);
	for (size_t i = 0; i < first.n && r == 0; i++)
		r = learn_from(model, first.list[i].hit, i + 1);
	top_release(&first);
	return r;
}

/* Multiplies the weights of the likeliest words by their idf, and clears the
 * others. A word of a single document would only favour that document. */
static int weigh_model(struct bag *model, struct weighted *q)
{
	const struct bag_word *best[FEEDBACK_CANDIDATES];
	float weights[FEEDBACK_CANDIDATES];
	uint32_t n;

	for (uint32_t i = 0; i < model->n; i++)
		if (model->words[i].count < 2)
			model->words[i].weight = 0;
	n = bag_heaviest(model, best, FEEDBACK_CANDIDATES);
	for (uint32_t i = 0; i < n; i++) {
		struct weighted_term *t = weighted_find(q, &best[i]->spelling);
		int r = t == NULL ? weighted_add_word(q, &best[i]->spelling, &t)
				  : 0;

		if (r != 0)
			return r;
		weights[i] =
			t->weight != 0 || t->docs <= q->scope->docs / COMMON
				? best[i]->weight * t->idf
				: 0;
	}
	for (uint32_t i = 0; i < model->n; i++)
		model->words[i].weight = 0;
	for (uint32_t i = 0; i < n; i++)
		/* NOLINTNEXTLINE(clang-analyzer-core.NullPointerArithm) */
		model->words[best[i] - model->words].weight = weights[i];
	return 0;
}

/* The best words of the model share `weight`. */
static void add_model(struct weighted *q, const struct bag *model, float weight)
{
	const struct bag_word *best[FEEDBACK_TERMS];
	uint32_t n = bag_heaviest(model, best, FEEDBACK_TERMS);
	float sum = 0;

	for (uint32_t i = 0; i < n; i++)
		sum += best[i]->weight;
	for (uint32_t i = 0; i < n; i++)
		weighted_find(q, &best[i]->spelling)->weight +=
			weight * best[i]->weight / sum;
}

/* The feedback weighs as much as the query. */
static int add_feedback(struct weighted *q)
{
	struct bag model = {.scope = q->scope};
	int r = learn(&model, q);

	if (r == 0)
		r = weigh_model(&model, q);
	if (r == 0)
		add_model(q, &model, weight_found(q));
	bag_release(&model);
	return r;
}

static int rank_expanded(const struct scope *s, const struct expr *e,
			 struct top *top)
{
	struct weighted q = {.scope = s};
	int r = add_node(&q, e, e->root, false);

	if (r == 0) {
		weighted_trim(&q);
		r = weighted_add_related(&q);
	}
	if (r == 0 && s->query->rights == NULL)
		r = add_feedback(&q);
	if (r == 0)
		r = sum_bm25(&q, top);
	weighted_release(&q);
	return r;
}

int hybrid_search(const struct scope *s, const struct expr *e, struct top *top,
		  uint64_t *total)
{
	struct top none = {.scope = s};
	int r;

	if (e->root == EXPR_NONE || top->max == 0 || !is_flat(e))
		return rank_words(s, e, top, NULL, total);
	r = rank_words(s, e, &none, NULL, total);
	return r != 0 ? r : rank_expanded(s, e, top);
}
