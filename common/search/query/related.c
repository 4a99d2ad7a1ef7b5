/*
 * related.c - see related.h.
 */
#include "search/query/related.h"

#include "search/index/postings.h"

#include <sys/param.h>

#define PREFIX_MIN 3u
#define SHARE_MIN 60u /* percent */
#define ENTRIES_MAX 256u

struct walk {
	struct related *out;
	const struct scope *scope;
	struct slice word;
	uint32_t characters; /* of the word */
	unsigned part;
	uint64_t entries; /* that may still be read in this part */
};

static bool begins_character(char byte)
{
	return ((unsigned char)byte & 0xc0) != 0x80;
}

/* 0: it has a digit. */
static uint32_t count_characters(struct slice word)
{
	uint32_t n = 0;

	for (size_t i = 0; i < word.len; i++) {
		if (word.data[i] >= '0' && word.data[i] <= '9')
			return 0;
		n += begins_character(word.data[i]);
	}
	return n;
}

static bool is_enough(uint32_t shared, uint32_t characters)
{
	return shared >= PREFIX_MIN && 100 * shared >= SHARE_MIN * characters;
}

static bool passes_filter(struct filter *f, struct hits h)
{
	for (uint32_t i = 0; h.list != NULL && i < h.n; i++)
		if (filter_has(f, h.list[i] >> 16))
			return true;
	for (uint32_t i = 0; h.list == NULL && i < h.dense.nwords; i++)
		if (filter_word(f, i, dense_word(h.dense.docs, i)) != 0)
			return true;
	return false;
}

static bool may_be_known(const struct walk *w, struct term term)
{
	uint32_t room[SPARSE_MAX];
	struct postings p;
	struct filter f;

	if (w->scope->query->rights == NULL)
		return true;
	for (postings_open(&p, w->scope->parts[w->part], term);
	     p.chunk != POSTINGS_END; postings_next(&p))
		if (filter_open(&f, w->scope, w->part, p.chunk) &&
		    passes_filter(&f, postings_hits(&p, room)))
			return true;
	return false;
}

static void offer(struct walk *w, const struct term_cursor *c, float closeness)
{
	struct related *r = w->out;
	uint32_t at = 0;

	for (; at < r->n && r->list[at].closeness >= closeness; at++) {
		int order = r->list[at].closeness > closeness
				    ? -1
				    : slice_cmp(spelling_text(
							&r->list[at].spelling),
						c->text);

		if (order == 0)
			return;
		if (order > 0)
			break;
	}
	if (at == RELATED_MAX || !may_be_known(w, c->term))
		return;
	r->n += r->n < RELATED_MAX;
	memmove(&r->list[at + 1], &r->list[at],
		(r->n - 1 - at) * sizeof(r->list[0]));
	r->list[at] = (struct relative){spelling_of(c->text), closeness};
}

/* Offers the terms that begin with `prefix` of the word, which has `shared`
 * characters, but not with the next `longer` one. */
static int walk_prefix(struct walk *w, struct slice prefix, struct slice longer,
		       uint32_t shared)
{
	struct term_cursor c;
	int r = 0;

	for (terms_seek(&c, w->scope->parts[w->part], prefix);
	     r == 0 && w->entries != 0 && c.valid &&
	     slice_has_prefix(c.text, prefix);
	     terms_next(&c), w->entries--) {
		bool seen = longer.len > prefix.len
				    ? slice_has_prefix(c.text, longer)
				    : c.text.len == prefix.len;
		uint32_t n = seen ? 0 : count_characters(c.text);

		if (n != 0 && is_enough(shared, n))
			offer(w, &c,
			      (float)shared / (float)MAX(n, w->characters));
		r = scope_check(w->scope);
	}
	return r;
}

static int walk_part(struct walk *w)
{
	struct slice prefix = w->word, longer = w->word;
	int r = 0;

	/* A limit would reveal how many unreadable words there are. */
	w->entries = w->scope->query->rights == NULL ? ENTRIES_MAX : UINT64_MAX;
	for (uint32_t shared = w->characters;
	     r == 0 && w->entries != 0 && is_enough(shared, w->characters);
	     shared--) {
		r = walk_prefix(w, prefix, longer, shared);
		longer = prefix;
		do
			prefix.len--;
		while (!begins_character(prefix.data[prefix.len]));
	}
	return r;
}

int related_find(struct related *out, const struct scope *s, struct slice word)
{
	struct walk w = {.out = out,
			 .scope = s,
			 .word = word,
			 .characters = count_characters(word)};
	int r = 0;

	out->n = 0;
	for (; w.part < s->nparts && r == 0; w.part++)
		r = walk_part(&w);
	return r;
}
