/*
 * snippet.c - a passage of a text that shows why it was found.
 *
 * The text is split into words again. The passage begins a little in front of
 * the WINDOW words that have the most different words of the query among them;
 * of equals, the first. A phrase is marked word by word, wherever its words
 * are.
 */
#include "search/text/snippet.h"

#include "search/text/typo.h"

#define WINDOW 20u
#define IN_FRONT 4u
#define SNIPPET_BYTES 400u

/* No more of a long text is looked through. */
#define TEXT_MAX (64u << 10)

/* Of a word that is another one than the text's. */
static bool stands_for(struct slice word, struct slice text, bool prefix,
		       bool fuzzy)
{
	return prefix ? slice_has_prefix(text, word)
		      : fuzzy && typo_is_near(word, text);
}

/* Of the first 64 words of the query those that the text's word stands for, as
 * a set. That is enough to choose a window, and more would make a hit with a
 * long text take 10 ms. */
static uint64_t matching(const struct expr *e, const struct words *w,
			 bool fuzzy)
{
	uint64_t set = 0;

	for (uint32_t i = 0; i < e->nnodes; i++) {
		const struct expr_node *n = &e->nodes[i];
		uint32_t last = n->word + n->nwords - 1;

		if (n->kind != EXPR_PHRASE || n->excluded)
			continue;
		if (n->word >= 64) /* they are in the order of their words */
			break;
		for (uint32_t j = n->word; j <= last && j < 64; j++)
			if (e->words[j].hash == w->hash ||
			    stands_for(expr_text(e, &e->words[j]), w->word,
				       n->prefix && j == last, fuzzy))
				set |= 1ull << j;
	}
	return set;
}

/* The last words that were read. */
struct window {
	const char *from[WINDOW + IN_FRONT];
	uint64_t sets[WINDOW + IN_FRONT];
};

/* How many words of the query are among the last WINDOW words up to the nth;
 * and where the passage would begin. */
static int look(const struct window *win, uint32_t n, const char **from)
{
	uint32_t first = n < WINDOW ? 0 : n - WINDOW + 1;
	uint64_t all = 0;

	for (uint32_t i = n + 1; i-- > first;) {
		uint64_t set = win->sets[i % (WINDOW + IN_FRONT)];
		uint32_t begin = i < IN_FRONT ? 0 : i - IN_FRONT;

		all |= set;
		if (set != 0)
			*from = win->from[begin % (WINDOW + IN_FRONT)];
	}
	return __builtin_popcountll(all);
}

static const char *choose(struct slice text, const struct expr *e, bool fuzzy)
{
	struct window win = {0};
	const char *best = text.data, *from = NULL;
	struct words w;
	uint32_t n = 0;
	int most = 0;

	for (words_begin(&w, text, e->stemmer); words_next(&w); n++) {
		uint64_t set = matching(e, &w, fuzzy);
		int found;

		win.from[n % (WINDOW + IN_FRONT)] = w.from;
		win.sets[n % (WINDOW + IN_FRONT)] = set;
		if (set == 0)
			continue;
		found = look(&win, n, &from);
		if (found > most) {
			most = found;
			best = from;
		}
	}
	return best;
}

static bool is_blank(char c)
{
	return (unsigned char)c <= ' ' || c == 0x7f;
}

static bool ends_blank(const struct buf *out, size_t begun)
{
	return out->len <= begun || out->data[out->len - 1] == ' ';
}

/* Control characters, line ends among them, become blanks; several blanks one.
 */
static void append_line(struct buf *out, size_t begun, const char *from,
			const char *to)
{
	for (; from < to; from++) {
		if (!is_blank(*from))
			buf_append_char(out, *from);
		else if (!ends_blank(out, begun))
			buf_append_char(out, ' ');
	}
}

void snippet(struct buf *out, struct slice text, const struct expr *expr,
	     const struct search_query *query)
{
	const char *from, *at;
	size_t begun = out->len;
	struct words w;

	if (text.len > TEXT_MAX)
		text.len = TEXT_MAX;
	while (text.len != 0 && is_blank(*text.data))
		text = slice_of(text.data + 1, text.len - 1);
	from = at = choose(text, expr, query->fuzzy);
	if (from != text.data)
		buf_append_str(out, "... ");
	words_begin(&w, slice_of(from, text.len - (size_t)(from - text.data)),
		    expr->stemmer);
	for (uint32_t n = 0; n < WINDOW + IN_FRONT && words_next(&w) &&
			     w.at - from < (ptrdiff_t)SNIPPET_BYTES;
	     n++) {
		bool marked = matching(expr, &w, query->fuzzy) != 0;

		append_line(out, begun, at, w.from);
		if (marked)
			buf_append_slice(out, query->mark);
		append_line(out, begun, w.from, w.at);
		if (marked)
			buf_append_slice(out, query->unmark);
		at = w.at;
	}
	if (words_next(&w))
		buf_append_str(out, " ...");
	else if (w.end - at < 16)
		append_line(out, begun, at, w.end);
	if (out->len > begun && ends_blank(out, begun))
		out->len--;
}
