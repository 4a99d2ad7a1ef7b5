/*
 * expand.c - see expand.h.
 */
#include "search/query/expand.h"

#include "search/text/typo.h"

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

static int expand_typos(const struct scope *s, struct part *p,
			struct slice word, struct buf *terms)
{
	static const char after_members[] = {MEMBER_MARK + 1};
	struct term_cursor c;
	int r = 0;

	for (terms_seek(&c, p, slice_of(after_members, 1)); r == 0 && c.valid;
	     terms_next(&c))
		r = typo_is_near(word, c.text) ? add_term(s, terms, c.term)
					       : scope_check(s);
	return r;
}

int expand_word(const struct scope *s, struct part *p, struct slice word,
		enum expansion how, struct buf *terms)
{
	struct term term;

	if (how == EXPAND_PREFIX)
		return expand_prefix(s, p, word, terms);
	if (how == EXPAND_TYPOS)
		return expand_typos(s, p, word, terms);
	term = terms_find(p, word);
	return term.docs != 0 ? add_term(s, terms, term) : 0;
}
