/*
 * expr.c - reads what people type.
 *
 *	any	= all { ( "OR" | "|" ) all }
 *	all	= item { item }
 *	item	= [ "NOT" | "-" ] ( "(" any ")" | phrase { "," phrase } )
 *
 * Each character is looked at a few times at most, whatever the text.
 *
 * Nothing is an error: what does not fit is passed by. If no word is left then,
 * the operators themselves were meant: "OR" is also the state of Oregon.
 */
#include "search/text/expr.h"

#include "base/err.h"
#include "search/text/reading.h"

#include <stdlib.h>

struct parser {
	struct expr *e;
	const char *at, *end;
	bool any, fuzzy;
	bool plain;    /* there are no operators */
	uint32_t open; /* words that stand for others */
	int result;
};

void expr_release(struct expr *e)
{
	free(e->nodes);
	free(e->words);
	buf_release(&e->text);
	*e = (struct expr){.root = EXPR_NONE};
}

static uint32_t fail(struct parser *p)
{
	p->result = err_set(KV_ENOMEM, "out of memory for a query");
	return EXPR_NONE;
}

static uint32_t add_node(struct parser *p, const struct expr_node *node)
{
	struct expr *e = p->e;

	if (e->nnodes == EXPR_NODES_MAX) {
		p->result = err_set(KV_ETOOBIG,
				    "too many phrases and groups in the query: "
				    "the limit is %u",
				    EXPR_NODES_MAX);
		return EXPR_NONE;
	}
	if (e->nnodes == e->nodes_cap) {
		uint32_t cap = e->nodes_cap ? 2 * e->nodes_cap : 16;
		struct expr_node *more =
			reallocarray(e->nodes, cap, sizeof(*more));

		if (more == NULL)
			return fail(p);
		e->nodes = more;
		e->nodes_cap = cap;
	}
	e->nodes[e->nnodes] = *node;
	return e->nnodes++;
}

static bool add_word(struct parser *p, const struct words *w)
{
	struct expr *e = p->e;

	if (e->nwords == EXPR_WORDS_MAX) {
		p->result =
			err_set(KV_ETOOBIG,
				"too many words in the query: the limit is %u",
				EXPR_WORDS_MAX);
		return false;
	}
	if (e->nwords == e->words_cap) {
		uint32_t cap = e->words_cap ? 2 * e->words_cap : 16;
		struct expr_word *more =
			reallocarray(e->words, cap, sizeof(*more));

		if (more == NULL) {
			fail(p);
			return false;
		}
		e->words = more;
		e->words_cap = cap;
	}
	e->words[e->nwords++] = (struct expr_word){
		.text = (uint32_t)e->text.len,
		.len = (uint32_t)w->word.len,
		.hash = w->hash,
	};
	buf_append_slice(&e->text, w->word);
	if (buf_failed(&e->text))
		fail(p);
	return p->result == 0;
}

/* EXPR_NONE: there is no word in the text. */
static uint32_t add_phrase(struct parser *p, struct slice text, bool prefix)
{
	struct expr_node node = {
		.kind = EXPR_PHRASE,
		.child = EXPR_NONE,
		.next = EXPR_NONE,
		.word = p->e->nwords,
		.prefix = prefix,
	};
	struct words w;

	for (words_begin(&w, text, p->e->stemmer); words_next(&w);)
		if (!w.alias && !add_word(p, &w))
			return EXPR_NONE;
	node.nwords = p->e->nwords - node.word;
	p->open += p->fuzzy ? node.nwords : prefix;
	if (p->open > EXPR_OPEN_MAX) {
		p->result = err_set(KV_ETOOBIG,
				    "too many prefix (*) or fuzzy words in the "
				    "query: the limit is %u",
				    EXPR_OPEN_MAX);
		return EXPR_NONE;
	}
	return node.nwords != 0 ? add_node(p, &node) : EXPR_NONE;
}

/* ---- characters ---- */

/* The end of the space at `at`; or NULL. */
static const char *after_blank(const struct parser *p, const char *at)
{
	int32_t c;

	if (at == p->end)
		return NULL;
	at = letter_decode(at, p->end, false, &c);
	return letter_is_space(c) ? at : NULL;
}

static void skip_blanks(struct parser *p)
{
	for (const char *at; (at = after_blank(p, p->at)) != NULL;)
		p->at = at;
}

static bool ends_chunk(const struct parser *p, const char *at)
{
	return at == p->end || *at == '"' || *at == '(' || *at == ')' ||
	       *at == '|' || after_blank(p, at) != NULL;
}

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

/* Reads up to the end of the chunk, or past a comma that is not in a number. */
static struct slice read_piece(struct parser *p)
{
	const char *from = p->at;

	while (!ends_chunk(p, p->at)) {
		const char *at = p->at;
		int32_t c;

		p->at = letter_decode(at, p->end, false, &c);
		if (letter_is_comma(c) &&
		    !(c == ',' && at > from && is_digit(at[-1]) &&
		      p->at < p->end && is_digit(*p->at)))
			return slice_of(from, (size_t)(at - from));
	}
	return slice_of(from, (size_t)(p->at - from));
}

/* Looks no further than the operator is long: what is here may be followed by a
 * million characters, and be asked about at each of them. */
static bool is_operator(const struct parser *p, struct slice operator)
{
	const char *end = p->at + operator.len;

	return !p->plain &&
	       slice_has_prefix(slice_of(p->at, (size_t)(p->end - p->at)),
				operator) &&
	       ends_chunk(p, end);
}

static bool accept(struct parser *p, const char *operator)
{
	struct slice name = slice_str(operator);

	if (!is_operator(p, name))
		return false;
	p->at += name.len;
	skip_blanks(p);
	return true;
}

static bool accept_bar(struct parser *p)
{
	const bool is_bar = p->at < p->end && *p->at == '|';

	p->at += is_bar;
	return is_bar;
}

/* Passes dashes by. One right before a word excludes it; more are punctuation,
 * as in --amend. */
static bool accept_dashes(struct parser *p)
{
	const char *from = p->at;

	while (p->at < p->end && *p->at == '-')
		p->at++;
	return p->at - from == 1 && p->at < p->end &&
	       after_blank(p, p->at) == NULL;
}

static uint32_t parse_quoted(struct parser *p)
{
	const char *from = ++p->at;
	const char *to = memchr(from, '"', (size_t)(p->end - from));
	bool prefix;

	p->at = to != NULL ? to + 1 : p->end;
	if (to == NULL)
		to = p->end;
	prefix = (to > from && to[-1] == '*') ||
		 (p->at < p->end && *p->at == '*');
	return add_phrase(p, slice_of(from, (size_t)(to - from)), prefix);
}

/* ---- the tree ---- */

struct list {
	uint32_t first, last;
	unsigned n;
};

static void append(struct parser *p, struct list *list, uint32_t node)
{
	if (node == EXPR_NONE)
		return;
	if (list->n++ == 0)
		list->first = node;
	else
		p->e->nodes[list->last].next = node;
	list->last = node;
}

/* One node for all of the list. */
static uint32_t join(struct parser *p, const struct list *list,
		     enum expr_kind kind)
{
	struct expr_node node = {
		.kind = kind,
		.child = list->first,
		.next = EXPR_NONE,
	};

	if (list->n == 0)
		return EXPR_NONE;
	if (list->n == 1 && !p->e->nodes[list->first].excluded)
		return list->first;
	return add_node(p, &node);
}

static bool has_same_words(struct slice a, struct slice b)
{
	struct words x, y;

	words_begin(&x, a, NULL);
	words_begin(&y, b, NULL);
	for (;;) {
		const bool has_x = words_next(&x), has_y = words_next(&y);

		if (!has_x || !has_y || !slice_eq(x.word, y.word))
			return !has_x && !has_y;
	}
}

/* An import stores 49,99 as 49.99, and 12/31/2026 as 2026-12-31. */
static uint32_t add_with_readings(struct parser *p, struct slice text)
{
	const struct readings r = readings_of(text);
	struct list list = {0};

	append(p, &list, add_phrase(p, text, false));
	for (size_t i = 0; i < r.n && !r.is_guess && p->result == 0; i++)
		/* 100% would find every 1. */
		if (!has_same_words(text, slice_str(r.texts[i])) &&
		    (i == 0 || r.doubt != ASKS_PERCENT ||
		     strchr(r.texts[i], '.') != NULL))
			append(p, &list,
			       add_phrase(p, slice_str(r.texts[i]), false));
	return join(p, &list, EXPR_ANY);
}

static uint32_t parse_chunk(struct parser *p)
{
	struct list list = {0};

	do {
		struct slice text = read_piece(p);
		bool prefix = text.len != 0 && text.data[text.len - 1] == '*';

		append(p, &list,
		       prefix ? add_phrase(p, text, true)
			      : add_with_readings(p, text));
	} while (p->result == 0 && !ends_chunk(p, p->at));
	return join(p, &list, p->any ? EXPR_ANY : EXPR_ALL);
}

static uint32_t parse_any(struct parser *p, unsigned depth);

static uint32_t parse_item(struct parser *p, unsigned depth)
{
	if (*p->at == '"')
		return parse_quoted(p);
	if (*p->at != '(')
		return parse_chunk(p);
	p->at++;
	return depth < EXPR_DEPTH_MAX ? parse_any(p, depth + 1) : EXPR_NONE;
}

static uint32_t parse_all(struct parser *p, unsigned depth)
{
	struct list list = {0};
	bool excluded = false, dash = false;

	for (;;) {
		uint32_t node;

		skip_blanks(p);
		if (p->at == p->end || p->result != 0)
			break;
		if (*p->at == ')') {
			if (depth != 0)
				break;
			p->at++; /* of a bracket that was never opened */
			excluded = dash = false;
			continue;
		}
		if (accept(p, "NOT")) {
			excluded = true;
			continue;
		}
		if (accept(p, "AND"))
			continue;
		if (*p->at == '-' && !p->plain) {
			dash = accept_dashes(p);
			continue;
		}
		if (*p->at == '|' || is_operator(p, slice_str("OR")))
			break;
		node = parse_item(p, depth);
		if (node != EXPR_NONE) {
			p->e->nodes[node].excluded = excluded || dash;
			excluded = false;
			append(p, &list, node);
		}
		dash = false; /* a -> b */
	}
	return join(p, &list, p->any ? EXPR_ANY : EXPR_ALL);
}

static uint32_t parse_any(struct parser *p, unsigned depth)
{
	struct list list = {0};

	do
		append(p, &list, parse_all(p, depth));
	while (p->result == 0 && (accept(p, "OR") || accept_bar(p)));
	if (p->at < p->end && *p->at == ')')
		p->at++;
	return join(p, &list, EXPR_ANY);
}

int expr_parse(struct expr *e, struct slice query, bool any, bool fuzzy,
	       struct stemmer *stemmer)
{
	struct parser p = {.e = e, .any = any, .fuzzy = fuzzy};

	*e = (struct expr){.root = EXPR_NONE, .stemmer = stemmer};
	for (int i = 0; i < 2 && e->root == EXPR_NONE && p.result == 0; i++) {
		p.at = query.data;
		p.end = query.data + query.len;
		p.plain = i == 1;
		e->root = parse_any(&p, 0);
	}
	return p.result;
}

int expr_add_exact(struct expr *e)
{
	struct parser p = {.e = e};
	uint32_t n = e->nnodes;

	e->needs_all = true;
	for (uint32_t i = 0; i < n && p.result == 0; i++) {
		struct expr_node node = e->nodes[i];

		e->needs_all &= node.kind != EXPR_ANY;
		if (node.kind != EXPR_PHRASE || node.excluded)
			continue;
		e->nodes[i].kind = EXPR_ANY;
		e->nodes[i].child = e->nnodes;
		node.next = e->nnodes + 1;
		(void)add_node(&p, &node);
		node.next = EXPR_NONE;
		node.exact = true;
		(void)add_node(&p, &node);
	}
	return p.result;
}

#define SHOWN_MAX 64u

static bool has_word(const struct expr *e, const struct words *w)
{
	for (uint32_t i = 0; i < e->nwords; i++)
		if (e->words[i].hash == w->hash)
			return true;
	return false;
}

static void add_shown(struct parser *p, const struct words *w)
{
	struct expr_node node = {
		.kind = EXPR_PHRASE,
		.child = EXPR_NONE,
		.next = EXPR_NONE,
		.word = p->e->nwords,
		.nwords = 1,
	};

	if (add_word(p, w))
		(void)add_node(p, &node);
}

int expr_words(struct expr *e, struct slice text, struct stemmer *stemmer)
{
	struct parser p = {.e = e};
	struct words w;

	*e = (struct expr){.root = EXPR_NONE, .stemmer = stemmer};
	for (words_begin_excerpt(&w, text, json_scan_valid(text), stemmer);
	     e->nwords < SHOWN_MAX && p.result == 0 && words_next(&w);)
		if (!has_word(e, &w))
			add_shown(&p, &w);
	return p.result;
}
