/*
 * phrase.c - see phrase.h.
 *
 * In each chunk, the occurrences of the rarest word say where the phrase could
 * begin. The other words, the breaks between JSON values, and the member that
 * it must be in, only filter that list. A value in which that word comes too
 * late to have a position is read instead.
 */
#include "search/query/phrase.h"

#include "search/query/expand.h"
#include "search/text/phrase_text.h"
#include "search/text/typo.h"

#include <stdlib.h>

/* From this many postings on, counting the terms of one word in an array is
 * faster than sorting their occurrences. */
#define COUNTED_MIN 4096u

struct finder {
	const struct scope *scope;
	struct part *part;
	const struct expr *expr;
	const struct expr_node *node;
	struct buf late;   /* documents to read */
	struct buf *words; /* for each, its array of struct term */
	uint32_t nwords;
	struct term member; /* docs is 0: any */
	struct term breaks;
	struct buf *out;
	struct buf starts, other; /* occurrences */
	uint32_t *room;		  /* SPARSE_MAX postings */
};

static size_t term_count(const struct buf *word)
{
	return word->len / sizeof(struct term);
}

static struct term term_at(const struct buf *word, size_t i)
{
	return ((const struct term *)(const void *)word->data)[i];
}

static bool open_at(struct postings *p, const struct finder *f,
		    struct term term, uint32_t chunk)
{
	if (term.size == 0 && term.doc >> 16 != chunk)
		return false;
	postings_open(p, f->part, term);
	return postings_seek(p, chunk);
}

static void end_chunk(struct finder *f, uint32_t chunk, uint32_t added)
{
	uint32_t *ends = (void *)f->out->data;

	buf_advance(f->out, added * sizeof(*ends));
	ends[chunk] = (uint32_t)(f->out->len / sizeof(*ends));
}

/* ---- one word with many postings ---- */

static int count_term(struct finder *f, struct term term, uint16_t *counts)
{
	struct postings p;

	for (postings_open(&p, f->part, term); p.chunk != POSTINGS_END;
	     postings_next(&p)) {
		uint16_t *to = counts + f->part->chunks[p.chunk].before;
		uint32_t *list = scope_reserve(f->scope, &f->other,
					       p.docs * sizeof(*list));
		uint32_t n = list != NULL ? postings_list(&p, list) : 0;

		if (list == NULL)
			return KV_ENOMEM;
		for (uint32_t i = 0; i < n; i++) {
			uint32_t sum = to[list[i] >> 16] + (list[i] & 0xffff);

			to[list[i] >> 16] =
				(uint16_t)(sum < FREQUENCY_MAX ? sum
							       : FREQUENCY_MAX);
		}
	}
	return scope_check(f->scope);
}

static int find_by_counting(struct finder *f)
{
	uint16_t *counts = calloc(f->part->docs + 1, sizeof(*counts));
	int r = 0;

	if (counts == NULL)
		return no_memory();
	for (size_t i = 0; i < term_count(f->words) && r == 0; i++)
		r = count_term(f, term_at(f->words, i), counts);
	for (uint32_t chunk = 0; chunk < f->part->nchunks && r == 0; chunk++) {
		const struct chunk *c = &f->part->chunks[chunk];
		uint32_t *to =
			scope_reserve(f->scope, f->out, c->docs * sizeof(*to));
		uint32_t n = 0;

		if (to == NULL) {
			r = KV_ENOMEM;
			break;
		}
		for (uint32_t doc = 0; doc < c->docs; doc++) {
			to[n] = doc << 16 | counts[c->before + doc];
			n += counts[c->before + doc] != 0;
		}
		end_chunk(f, chunk, n);
	}
	free(counts);
	return r;
}

static bool is_better_counted(const struct finder *f)
{
	uint64_t postings = 0;

	if (f->nwords != 1 || f->member.docs != 0)
		return false;
	for (size_t i = 0; i < term_count(f->words) && postings < COUNTED_MIN;
	     i++)
		postings += term_at(f->words, i).docs;
	return postings >= COUNTED_MIN;
}

/* ---- occurrences ---- */

/* An even number of passes, so the result is in `list`. */
static void sort(uint32_t *list, uint32_t *other, size_t n)
{
	for (unsigned shift = 0; shift < 32; shift += 8) {
		uint32_t starts[256] = {0}, at = 0;
		uint32_t *from = list;

		for (size_t i = 0; i < n; i++)
			starts[from[i] >> shift & 255]++;
		for (unsigned i = 0; i < 256; i++) {
			at += starts[i];
			starts[i] = at - starts[i];
		}
		for (size_t i = 0; i < n; i++)
			other[starts[from[i] >> shift & 255]++] = from[i];
		list = other;
		other = from;
	}
}

/* Replaces the contents of `to` by the sorted occurrences of a word's terms. */
static int gather(struct finder *f, const struct buf *word, uint32_t chunk,
		  struct buf *to)
{
	unsigned lists = 0;
	uint32_t *room;

	to->len = 0;
	for (size_t i = 0; i < term_count(word); i++) {
		struct postings p;

		if (!open_at(&p, f, term_at(word, i), chunk))
			continue;
		room = scope_reserve(f->scope, to,
				     p.occurrences * sizeof(*room));
		if (room == NULL)
			return KV_ENOMEM;
		buf_advance(to, postings_occurrences(&p, room) * sizeof(*room));
		lists++;
	}
	if (lists < 2)
		return 0;
	room = scope_reserve(f->scope, to, to->len);
	if (room == NULL)
		return KV_ENOMEM;
	sort((void *)to->data, room, to->len / sizeof(*room));
	return 0;
}

static uint64_t occurrences_of(const struct finder *f, const struct buf *word,
			       uint32_t chunk)
{
	uint64_t n = 0;
	struct postings p;

	for (size_t i = 0; i < term_count(word); i++)
		if (open_at(&p, f, term_at(word, i), chunk))
			n += p.occurrences;
	return n;
}

/* UINT32_MAX: some word is not in the chunk. */
static uint32_t rarest_word(const struct finder *f, uint32_t chunk)
{
	uint64_t least = UINT64_MAX;
	uint32_t rarest = 0;

	for (uint32_t i = 0; i < f->nwords && f->nwords > 1; i++) {
		uint64_t n = occurrences_of(f, &f->words[i], chunk);

		if (n == 0)
			return UINT32_MAX;
		if (n < least) {
			least = n;
			rarest = i;
		}
	}
	return rarest;
}

/* ---- filters: each returns how many starts are left ---- */

/* From occurrences of word i to where the phrase would begin. */
static uint32_t move_to_start(struct finder *f, uint32_t *list, uint32_t n,
			      uint32_t i)
{
	uint32_t kept = 0, last_late = UINT32_MAX;

	if (f->nwords == 1 && f->member.docs == 0)
		return n;
	for (uint32_t j = 0; j < n; j++) {
		uint32_t position = list[j] & 0xffff;
		uint32_t doc = list[j] >> 16;

		if (position < POSITION_LAST &&
		    position + f->nwords <= POSITION_LAST + i) {
			if (position > i)
				list[kept++] = list[j] - i;
		} else if (doc != last_late) {
			last_late = doc;
			buf_append(&f->late, &doc, sizeof(doc));
		}
	}
	return kept;
}

static uint32_t keep_in_list(uint32_t *starts, uint32_t n, uint32_t shift,
			     const struct buf *other)
{
	const uint32_t *list = (const void *)other->data;
	uint32_t size = (uint32_t)(other->len / sizeof(*list)), at = 0,
		 kept = 0;

	for (uint32_t i = 0; i < n && at < size; i++) {
		at = list_skip(list, size, at, starts[i] + shift);
		if (at < size && list[at] == starts[i] + shift)
			starts[kept++] = starts[i];
	}
	return kept;
}

/* Whether the positions, from *at on, have what that start needs. */
typedef bool position_test(const struct positions *w, uint32_t *at,
			   uint32_t start, uint32_t shift);

static bool has_word(const struct positions *w, uint32_t *at, uint32_t start,
		     uint32_t shift)
{
	while (*at < w->n && positions_get(w, *at) < start + shift)
		++*at;
	return *at < w->n && positions_get(w, *at) == start + shift;
}

/* A member's positions are pairs: the first and the last word of its value. */
static bool has_span(const struct positions *w, uint32_t *at, uint32_t start,
		     uint32_t shift)
{
	while (*at + 1 < w->n && positions_get(w, *at + 1) < start + shift)
		*at += 2;
	return *at + 1 < w->n && positions_get(w, *at) <= start;
}

static bool has_break(const struct positions *w, uint32_t *at, uint32_t start,
		      uint32_t shift)
{
	while (*at < w->n && positions_get(w, *at) <= start)
		++*at;
	return *at < w->n && positions_get(w, *at) <= start + shift;
}

/* Keeps those for which the test's result is `wanted`. */
static inline uint32_t keep_by_term(struct finder *f, struct term term,
				    uint32_t chunk, uint32_t n, uint32_t shift,
				    position_test *test, bool wanted)
{
	uint32_t *starts = (void *)f->starts.data;
	uint32_t kept = 0, doc = UINT32_MAX, at = 0;
	struct positions w;
	struct postings p;
	bool has = false;

	if (!open_at(&p, f, term, chunk))
		return wanted ? 0 : n;
	positions_open(&w, &p, f->room);
	for (uint32_t i = 0; i < n; i++) {
		if (starts[i] >> 16 != doc) {
			doc = starts[i] >> 16;
			has = positions_seek(&w, doc);
			at = 0;
		}
		if ((has && test(&w, &at, starts[i] & 0xffff, shift)) == wanted)
			starts[kept++] = starts[i];
	}
	return kept;
}

/* ---- values with more words than positions ---- */

static enum expansion expansion_of(const struct scope *s,
				   const struct expr_node *node, uint32_t i)
{
	if (node->prefix && i == node->nwords - 1)
		return EXPAND_PREFIX;
	return s->query->fuzzy && !node->exact ? EXPAND_TYPOS : EXPAND_EXACT;
}

static bool word_fits(const void *finder, uint32_t i, struct slice word)
{
	const struct finder *f = finder;
	struct slice wanted =
		expr_text(f->expr, &f->expr->words[f->node->word + i]);
	enum expansion how = expansion_of(f->scope, f->node, i);

	if (how == EXPAND_PREFIX)
		return slice_has_prefix(word, wanted);
	return slice_eq(word, wanted) ||
	       (how == EXPAND_TYPOS && typo_is_near(wanted, word));
}

/* 1 if the document may be a result and has the phrase, 0, or an error. */
static int read_late(const struct finder *f, uint32_t chunk, uint32_t doc)
{
	const struct scope *s = f->scope;
	struct phrase_pattern pattern = {f->nwords, word_fits, f, {0}};
	char room[MEMBER_TERM_MAX];
	struct stored_item item;
	struct filter filter;
	unsigned part = 0;
	int r = scope_check(s);

	while (s->parts[part] != f->part)
		part++;
	if (r != 0 || !filter_open(&filter, s, part, chunk) ||
	    !filter_has(&filter, doc))
		return r;
	r = hit_item(s, hit_of(part, chunk, doc), &item);
	if (r == KV_EDAMAGED)
		return scope_cannot_read(s,
					 hit_key(s, hit_of(part, chunk, doc)));
	if (s->query->field.len != 0)
		pattern.member = member_term(s->query->field, room);
	return r != 0 ? r : phrase_is_in(&pattern, item.value, s->stemmer);
}

/* Adds one start for each of f->late that has the phrase. */
static int add_late(struct finder *f, uint32_t chunk, uint32_t *n)
{
	const uint32_t *docs = (const void *)f->late.data;
	size_t count = f->late.len / sizeof(*docs);
	uint32_t *starts;

	if (count == 0)
		return buf_failed(&f->late) ? no_memory() : 0;
	f->late.len = 0;
	f->starts.len = *n * sizeof(*starts);
	if (scope_reserve(f->scope, &f->starts,
			  (*n + (2 * count)) * sizeof(*starts)) == NULL)
		return KV_ENOMEM;
	starts = (void *)f->starts.data;
	for (size_t i = 0; i < count; i++) {
		int r = read_late(f, chunk, docs[i]);

		if (r < 0)
			return r;
		if (r != 0)
			starts[(*n)++] = docs[i] << 16 | POSITION_LAST;
	}
	sort(starts, starts + *n, *n);
	return 0;
}

/* Leaves *n starts of the phrase in f->starts. */
static int find_starts(struct finder *f, uint32_t chunk, uint32_t *n)
{
	uint32_t rarest = rarest_word(f, chunk);
	uint32_t *starts;
	int r;

	*n = 0;
	if (rarest == UINT32_MAX)
		return 0;
	r = gather(f, &f->words[rarest], chunk, &f->starts);
	starts = (void *)f->starts.data;
	*n = move_to_start(f, starts,
			   (uint32_t)(f->starts.len / sizeof(*starts)), rarest);
	for (uint32_t i = 0; i < f->nwords && *n != 0 && r == 0; i++) {
		const struct buf *word = &f->words[i];

		if (i == rarest)
			continue;
		if (term_count(word) == 1)
			*n = keep_by_term(f, term_at(word, 0), chunk, *n, i,
					  has_word, true);
		else if ((r = gather(f, word, chunk, &f->other)) == 0)
			*n = keep_in_list(starts, *n, i, &f->other);
	}
	if (f->member.docs != 0 && *n != 0)
		*n = keep_by_term(f, f->member, chunk, *n, f->nwords - 1,
				  has_span, true);
	if (f->breaks.docs != 0 && *n != 0)
		*n = keep_by_term(f, f->breaks, chunk, *n, f->nwords - 1,
				  has_break, false);
	if (r == 0)
		r = add_late(f, chunk, n);
	return r != 0 ? r : scope_check(f->scope);
}

static int find_in_chunk(struct finder *f, uint32_t chunk)
{
	const uint32_t *starts;
	uint32_t n, docs = 0, *to;
	int r = find_starts(f, chunk, &n);

	if (r != 0)
		return r;
	to = scope_reserve(f->scope, f->out,
			   (n < CHUNK_DOCS ? n + 1ull : CHUNK_DOCS) *
				   sizeof(*to));
	if (to == NULL)
		return KV_ENOMEM;
	starts = (const void *)f->starts.data;
	for (uint32_t i = 0; i < n; i++) {
		if (i == 0 || starts[i] >> 16 != starts[i - 1] >> 16)
			to[docs++] = starts[i] & 0xffff0000u;
		to[docs - 1] += (to[docs - 1] & 0xffff) != FREQUENCY_MAX;
	}
	end_chunk(f, chunk, docs);
	return 0;
}

/* ---- phrases ---- */

static int compute(struct finder *f, struct phrase *ph)
{
	size_t ends = f->part->nchunks * sizeof(uint32_t);
	uint32_t room[SPARSE_MAX];
	int r = 0;

	if (buf_reserve(f->out, ends) == NULL)
		return no_memory();
	buf_advance(f->out, ends);
	f->room = room;
	if (is_better_counted(f))
		r = find_by_counting(f);
	else
		for (uint32_t i = 0; i < f->part->nchunks && r == 0; i++)
			r = find_in_chunk(f, i);
	f->room = NULL;
	ph->docs = (uint32_t)((f->out->len - ends) / sizeof(uint32_t));
	return r;
}

static int find_words(struct finder *f, struct phrase *ph, const struct expr *e,
		      const struct expr_node *node)
{
	for (uint32_t i = 0; i < f->nwords; i++) {
		int r = expand_word(f->scope, f->part,
				    expr_text(e, &e->words[node->word + i]),
				    expansion_of(f->scope, node, i),
				    &f->words[i]);

		if (r != 0 || f->words[i].len == 0)
			return r;
	}
	if (f->nwords != 1)
		f->breaks =
			terms_find(f->part, slice_of(&(char){BREAK_MARK}, 1));
	if (f->nwords != 1 || term_count(f->words) != 1 || f->member.docs != 0)
		return compute(f, ph);
	ph->term = term_at(f->words, 0);
	ph->docs = ph->term.docs;
	return 0;
}

int phrase_find(struct phrase *ph, const struct scope *s, struct part *p,
		const struct expr *e, const struct expr_node *node)
{
	struct finder f = {.scope = s,
			   .part = p,
			   .expr = e,
			   .node = node,
			   .nwords = node->nwords,
			   .out = &ph->computed};
	char room[WORD_MAX];
	int r;

	*ph = (struct phrase){.known = true};
	if (s->query->field.len != 0) {
		f.member = terms_find(p, member_term(s->query->field, room));
		if (f.member.docs == 0)
			return 0;
	} else if (node->nwords == 1 &&
		   expansion_of(s, node, 0) == EXPAND_EXACT) {
		ph->term = terms_find(p, expr_text(e, &e->words[node->word]));
		ph->docs = ph->term.docs;
		return 0;
	}
	f.words = calloc(f.nwords, sizeof(*f.words));
	if (f.words == NULL)
		return no_memory();
	r = find_words(&f, ph, e, node);
	for (uint32_t i = 0; i < f.nwords; i++)
		buf_release(&f.words[i]);
	free(f.words);
	buf_release(&f.starts);
	buf_release(&f.other);
	buf_release(&f.late);
	return r;
}

void phrase_release(struct phrase *ph)
{
	buf_release(&ph->computed);
	ph->known = false;
}

void phrase_open(struct phrase_cursor *c, const struct phrase *ph,
		 struct part *p)
{
	c->phrase = ph;
	postings_open(&c->postings, p, ph->term);
}

static struct hits computed_hits(const struct phrase_cursor *c, uint32_t chunk)
{
	const uint32_t *all = (const void *)c->phrase->computed.data;
	uint32_t from = chunk != 0 ? all[chunk - 1] : c->postings.part->nchunks;

	return (struct hits){.n = all[chunk] - from, .list = all + from};
}

uint32_t phrase_seek(struct phrase_cursor *c, uint32_t chunk)
{
	if (c->phrase->computed.len != 0)
		return computed_hits(c, chunk).n;
	return postings_seek(&c->postings, chunk) ? c->postings.docs : 0;
}

struct hits phrase_hits(struct phrase_cursor *c, uint32_t chunk, uint32_t *room)
{
	if (c->phrase->computed.len != 0)
		return computed_hits(c, chunk);
	return postings_seek(&c->postings, chunk)
		       ? postings_hits(&c->postings, room)
		       : (struct hits){.list = room};
}
