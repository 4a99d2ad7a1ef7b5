/*
 * expand.c - see expand.h.
 */
#include "search/query/expand.h"

#include "search/text/typo.h"

/* A seek costs about as much as this many steps. */
#define STEPS_BEFORE_SEEK 16u

static int add_term(const struct scope *s, struct buf *terms, struct term term)
{
	if (scope_reserve(s, terms, sizeof(term)) == NULL)
		return KV_ENOMEM;
	buf_append(terms, &term, sizeof(term));
	return 0;
}

static int expand_prefix(const struct scope *s, struct part *p,
			 struct slice prefix, struct buf *terms)
{
	struct term_cursor c;
	int r = 0;

	for (terms_seek(&c, p, prefix);
	     r == 0 && c.valid && slice_has_prefix(c.text, prefix);
	     terms_next(&c))
		r = add_term(s, terms, c.term);
	return r;
}

/* Moves on by at least one term, to the first that is not below `next`. */
static void skip_to(struct term_cursor *c, struct slice next)
{
	for (unsigned i = 0; i < STEPS_BEFORE_SEEK; i++) {
		terms_next(c);
		if (!c->valid || slice_cmp(c->text, next) >= 0)
			return;
	}
	terms_seek(c, c->part, next);
}

static int expand_typos(const struct scope *s, struct part *p,
			const struct typos *typos, struct buf *terms)
{
	static const char first_word[] = {VALUE_MARK + 1};
	char room[WORD_MAX + 4];
	struct term_cursor c;
	struct slice next;
	int r = 0;

	for (terms_seek(&c, p, slice_of(first_word, 1)); r == 0 && c.valid;
	     skip_to(&c, next))
		r = typos_match(typos, c.text, room, &next)
			    ? add_term(s, terms, c.term)
			    : scope_check(s);
	return r;
}

int expand_word(const struct scope *s, struct part *p, struct slice word,
		enum expansion how, struct buf *terms)
{
	struct typos typos;
	struct term term;

	if (how == EXPAND_PREFIX)
		return expand_prefix(s, p, word, terms);
	if (how == EXPAND_TYPOS) {
		typos_init(&typos, word);
		if (typos.max != 0)
			return expand_typos(s, p, &typos, terms);
	}
	term = terms_find(p, word);
	return term.docs != 0 ? add_term(s, terms, term) : 0;
}
