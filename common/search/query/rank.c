/*
 * rank.c - see rank.h.
 *
 * The weight of a phrase depends on how many documents of all parts have it, so
 * all phrases are found before any document is ranked.
 */
#include "search/query/rank.h"

#include <math.h>
#include <stdlib.h>

/* Computed postings that are kept for ranking; the rest is computed twice. */
#define KEPT_BYTES (16u << 20)

/* The length of a text, for users who may not learn the average. */
#define WORDS_USUAL 100

/* NOLINTNEXTLINE(misc-no-recursion): at most EXPR_DEPTH_MAX brackets deep */
static void mark_scored(const struct expr *e, uint32_t node, double *idf)
{
	const struct expr_node *n = &e->nodes[node];

	if (n->excluded)
		return;
	if (n->kind == EXPR_PHRASE)
		idf[node] = 1;
	for (uint32_t i = n->child; i != EXPR_NONE; i = e->nodes[i].next)
		mark_scored(e, i, idf);
}

static struct phrase *phrases_of(const struct ranking *r, struct phrase *all,
				 unsigned part)
{
	return all + (size_t)part * r->expr->nnodes;
}

static int weigh_phrase(struct ranking *r, struct phrase *all, uint32_t node,
			size_t *kept)
{
	const struct scope *s = r->scope;
	uint64_t having = 0;

	for (unsigned i = 0; i < s->nparts; i++) {
		struct phrase *ph = &phrases_of(r, all, i)[node];
		int result = phrase_find(ph, s, s->parts[i], r->expr,
					 &r->expr->nodes[node]);

		if (result != 0)
			return result;
		having += ph->docs;
		if (*kept + ph->computed.cap > KEPT_BYTES)
			phrase_release(ph);
		*kept += ph->computed.cap;
	}
	r->idf[node] = rank_idf(s, having);
	return 0;
}

double rank_idf(const struct scope *s, uint64_t having)
{
	return log(((double)s->docs + 1) / ((double)having + 0.5));
}

/* A phrase without typos gains the most that it could score with them; if all
 * phrases are required, the most that all of them could. */
static void weigh_exact(struct ranking *r)
{
	const struct expr *e = r->expr;
	double all = 0;

	for (uint32_t i = 1; i < e->nnodes; i++)
		all += e->nodes[i].exact ? r->idf[i - 1] : 0;
	for (uint32_t i = 1; i < e->nnodes; i++)
		if (e->nodes[i].exact && r->idf[i] != 0)
			r->idf[i] = (e->needs_all ? all : r->idf[i - 1]) *
				    (BM25_K1 + 1);
}

double rank_per_word(const struct scope *s)
{
	if (s->query->rights != NULL)
		return BM25_K1 * BM25_B / WORDS_USUAL;
	return s->words != 0
		       ? BM25_K1 * BM25_B * (double)s->docs / (double)s->words
		       : 0;
}

/* How rare a word is would reveal the contents of keys that a user may not
 * read, so all words weigh the same for a user with limited rights. */
static int weigh(struct ranking *r, struct phrase *all)
{
	const struct scope *s = r->scope;
	size_t kept = 0;
	int result = 0;

	mark_scored(r->expr, r->expr->root, r->idf);
	r->per_word = rank_per_word(s);
	for (uint32_t i = 0; i < r->expr->nnodes && result == 0; i++)
		if (r->idf[i] != 0 && !r->expr->nodes[i].exact &&
		    s->query->rights == NULL)
			result = weigh_phrase(r, all, i, &kept);
	weigh_exact(r);
	return result;
}

static int open_phrases(struct ranking *r, struct phrase *phrases)
{
	struct part *p = r->scope->parts[r->part];

	for (uint32_t i = 0; i < r->expr->nnodes; i++) {
		const struct expr_node *node = &r->expr->nodes[i];
		int result = 0;

		if (node->kind != EXPR_PHRASE)
			continue;
		if (!phrases[i].known)
			result = phrase_find(&phrases[i], r->scope, p, r->expr,
					     node);
		if (result != 0)
			return result;
		phrase_open(&r->cursors[i], &phrases[i], p);
	}
	return 0;
}

static int rank_part(struct ranking *r, struct phrase *phrases, bool is_all)
{
	uint32_t nchunks = r->scope->parts[r->part]->nchunks;
	int result = open_phrases(r, phrases);

	for (r->chunk = 0; r->chunk < nchunks && result == 0; r->chunk++) {
		result = is_all ? rank_all(r) : rank_tree(r);
		if (result == 0 && r->top != NULL)
			result = r->top->result;
		if (result == 0)
			result = scope_check(r->scope);
	}
	for (uint32_t i = 0; i < r->expr->nnodes; i++)
		phrase_release(&phrases[i]);
	return result;
}

int rank_words(const struct scope *s, const struct expr *e, struct top *top,
	       struct every *every, uint64_t *total)
{
	struct ranking r = {.scope = s, .expr = e, .top = top, .every = every};
	size_t n = (size_t)s->nparts * e->nnodes;
	struct phrase *all;
	bool selects = top == NULL && every == NULL;
	int result;

	*total = 0;
	for (unsigned i = 0; selects && e->root == EXPR_NONE && i < s->nparts;
	     i++)
		doc_set_release(&s->selected[i]);
	if (e->root == EXPR_NONE || n == 0)
		return 0;
	all = calloc(n, sizeof(*all));
	r.idf = calloc(e->nnodes, sizeof(*r.idf));
	r.cursors = reallocarray(NULL, e->nnodes, sizeof(*r.cursors));
	result = all != NULL && r.idf != NULL && r.cursors != NULL ? 0
								   : KV_ENOMEM;
	result = result == 0 ? weigh(&r, all) : no_memory();
	for (; all != NULL && r.part < s->nparts && result == 0; r.part++)
		result = rank_part(&r, phrases_of(&r, all, r.part),
				   !selects && rank_is_all(e));
	for (size_t i = 0; all != NULL && result != 0 && i < n; i++)
		phrase_release(&all[i]);
	*total = r.total;
	free(all);
	free(r.idf);
	free(r.cursors);
	free(r.state);
	return result;
}
