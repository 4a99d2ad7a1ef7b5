/*
 * rank_tree.c - ranks one chunk for any query: a set of documents for each
 * node of its tree, then the scores, phrase by phrase.
 */
#include "search/query/rank.h"

#include <assert.h>
#include <stdlib.h>

struct tree {
	double scores[CHUNK_DOCS]; /* of the documents that match */
	uint32_t room[SPARSE_MAX];
	uint32_t words;	  /* in use, of each set */
	uint32_t *places; /* of the nodes' sets; phrases share the first */
	uint64_t sets[];
};

static struct tree *tree_new(const struct expr *e)
{
	size_t nsets = 1;
	struct tree *t;

	for (uint32_t i = 0; i < e->nnodes; i++)
		nsets += e->nodes[i].kind != EXPR_PHRASE;
	t = malloc(sizeof(*t) + nsets * CHUNK_SET * sizeof(t->sets[0]) +
		   e->nnodes * sizeof(*t->places));
	if (t == NULL)
		return NULL;
	t->places = (void *)(t->sets + nsets * CHUNK_SET);
	for (uint32_t i = 0, next = 1; i < e->nnodes; i++)
		t->places[i] = e->nodes[i].kind != EXPR_PHRASE ? next++ : 0;
	return t;
}

static uint64_t *set_of(struct tree *t, uint32_t node)
{
	return t->sets + (size_t)t->places[node] * CHUNK_SET;
}

/* ---- documents ---- */

static void add_hits(const struct tree *t, struct hits h, uint64_t *set)
{
	for (uint32_t i = 0; h.list == NULL && i < t->words; i++)
		set[i] |= dense_word(h.dense.docs, i);
	for (uint32_t i = 0; h.list != NULL && i < h.n; i++)
		set[h.list[i] >> 22] |= 1ull << (h.list[i] >> 16 & 63);
}

static void add_phrase(struct ranking *r, uint32_t node, uint64_t *set)
{
	struct tree *t = r->state;

	add_hits(t, phrase_hits(&r->cursors[node], r->chunk, t->room), set);
}

/* With a field, only the documents that have it. */
static void set_all(const struct ranking *r, uint64_t *set)
{
	const struct columns *c = &r->filter.live.columns;
	struct slice field = r->scope->query->field;
	struct tree *t = r->state;
	char room[WORD_MAX];
	struct postings p;

	memset(set, field.len == 0 ? 0xff : 0, t->words * sizeof(*set));
	if (field.len == 0) {
		set[t->words - 1] >>= -c->docs % 64;
		return;
	}
	postings_open(&p, c->part,
		      terms_find(c->part, member_term(field, room)));
	if (postings_seek(&p, r->chunk))
		add_hits(t, postings_hits(&p, t->room), set);
}

static void combine(uint64_t *set, const uint64_t *child, uint32_t words,
		    enum expr_kind kind)
{
	for (uint32_t i = 0; i < words; i++)
		set[i] = kind == EXPR_ALL ? set[i] & child[i]
					  : set[i] | child[i];
}

/* NOLINTNEXTLINE(misc-no-recursion): at most EXPR_DEPTH_MAX brackets deep */
static uint64_t *evaluate(struct ranking *r, uint32_t at)
{
	const struct expr_node *nodes = r->expr->nodes;
	struct tree *t = r->state;
	uint64_t *set = set_of(t, at);
	bool begun = false;

	if (nodes[at].kind == EXPR_PHRASE) {
		memset(set, 0, t->words * sizeof(*set));
		add_phrase(r, at, set);
		return set;
	}
	for (uint32_t i = nodes[at].child; i != EXPR_NONE; i = nodes[i].next) {
		if (nodes[i].excluded)
			continue;
		if (begun && nodes[at].kind == EXPR_ANY &&
		    nodes[i].kind == EXPR_PHRASE)
			add_phrase(r, i, set);
		else if (begun)
			combine(set, evaluate(r, i), t->words, nodes[at].kind);
		else
			memcpy(set, evaluate(r, i), t->words * sizeof(*set));
		begun = true;
	}
	if (!begun) /* "-word": all others */
		set_all(r, set);
	for (uint32_t i = nodes[at].child; i != EXPR_NONE; i = nodes[i].next) {
		const uint64_t *child =
			nodes[i].excluded ? evaluate(r, i) : NULL;

		for (uint32_t j = 0; child != NULL && j < t->words; j++)
			set[j] &= ~child[j];
	}
	return set;
}

/* ---- scores ---- */

static void add_score(struct ranking *r, uint32_t node, uint32_t doc, double n)
{
	struct tree *t = r->state;

	if (r->expr->nodes[node].exact)
		t->scores[doc] += r->idf[node];
	else
		t->scores[doc] += r->idf[node] * (n * (BM25_K1 + 1)) /
				  (n + ranking_norm(r, doc));
}

static void score_phrase(struct ranking *r, uint32_t node, const uint64_t *docs)
{
	struct tree *t = r->state;
	struct hits h = phrase_hits(&r->cursors[node], r->chunk, t->room);

	for (uint32_t i = 0; h.list != NULL && i < h.n; i++) {
		uint32_t doc = h.list[i] >> 16;

		if (docs[doc / 64] >> doc % 64 & 1)
			add_score(r, node, doc, h.list[i] & 0xffff);
	}
	for (uint32_t i = 0; h.list == NULL && i < t->words; i++) {
		for (uint64_t left = docs[i] & dense_word(h.dense.docs, i);
		     left != 0; left &= left - 1) {
			uint32_t doc = 64 * i + (uint32_t)__builtin_ctzll(left);

			add_score(r, node, doc, dense_frequency(&h.dense, doc));
		}
	}
}

/* As in FTS5, a phrase counts only where the node above it matches. */
/* NOLINTNEXTLINE(misc-no-recursion): as above */
static void score(struct ranking *r, uint32_t at, const uint64_t *docs)
{
	const struct expr_node *nodes = r->expr->nodes;
	struct tree *t = r->state;
	uint64_t *set = set_of(t, at);

	if (nodes[at].kind == EXPR_PHRASE) {
		score_phrase(r, at, docs);
		return;
	}
	combine(set, docs, t->words, EXPR_ALL);
	for (uint32_t i = nodes[at].child; i != EXPR_NONE; i = nodes[i].next)
		if (!nodes[i].excluded)
			score(r, i, set);
}

/* Removes what the filter does not have; returns how many are left. */
static uint32_t apply_filter(struct ranking *r, uint64_t *docs)
{
	struct tree *t = r->state;
	uint32_t n = 0;

	for (uint32_t i = 0; i < t->words; i++) {
		docs[i] = filter_word(&r->filter, i, docs[i]);
		for (uint64_t left = docs[i]; left != 0; left &= left - 1, n++)
			t->scores[64 * i + (uint32_t)__builtin_ctzll(left)] = 0;
	}
	return n;
}

static void collect(struct ranking *r, const uint64_t *docs)
{
	const struct tree *t = r->state;

	for (uint32_t i = 0; i < t->words; i++) {
		for (uint64_t left = docs[i]; left != 0; left &= left - 1) {
			uint32_t doc = 64 * i + (uint32_t)__builtin_ctzll(left);

			if (r->top == NULL)
				every_add(
					r->every, doc,
					every_group(r->every, t->scores[doc]));
			else if (top_wants(r->top, t->scores[doc]))
				top_add(r->top, t->scores[doc],
					hit_of(r->part, r->chunk, doc));
		}
	}
}

int rank_tree(struct ranking *r)
{
	struct tree *t = r->state != NULL ? r->state : tree_new(r->expr);
	uint64_t *docs;
	uint32_t n;

	if (t == NULL)
		return no_memory();
	r->state = t;
	if (!filter_open(&r->filter, r->scope, r->part, r->chunk))
		return 0;
	t->words = columns_padded(r->filter.live.columns.docs) / 64;
	docs = evaluate(r, r->expr->root);
	n = apply_filter(r, docs);
	r->total += n;
	if (r->top == NULL && r->every == NULL) {
		uint64_t *selected =
			doc_set_chunk(&r->scope->selected[r->part], r->chunk)
				.bits;

		assert(selected != NULL);
		memcpy(selected, docs, t->words * sizeof(*docs));
		return 0;
	}
	if (n == 0 || (r->top != NULL && r->top->max == 0))
		return 0;
	if (r->top == NULL && every_begin_chunk(r->every, n) != 0)
		return KV_ENOMEM;
	score(r, r->expr->root, docs);
	collect(r, docs);
	return r->top == NULL ? every_end_chunk(r->every, r->part, r->chunk,
						&r->filter.live.columns)
			      : 0;
}
