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

#include <utf8proc.h>

#define WINDOW 20u
#define IN_FRONT 4u
#define SNIPPET_BYTES 400u
/* Less punctuation than this at either end of the text is shown. */
#define EDGE_BYTES 16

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

/* Reads a word with its aliases, and finds what any of them matches. */
static bool next_match(struct words *w, const struct expr *e, bool fuzzy,
		       uint64_t *set)
{
	*set = 0;
	while (words_next(w)) {
		*set |= matching(e, w, fuzzy);
		if (w->aliases == 0)
			return true;
	}
	return false;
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

static const char *choose(struct slice text, bool escaped, const struct expr *e,
			  bool fuzzy)
{
	struct window win = {0};
	const char *best = text.data, *from = NULL;
	struct words w;
	uint32_t n = 0;
	int most = 0;

	words_begin_excerpt(&w, text, escaped, e->stemmer);
	for (uint64_t set; next_match(&w, e, fuzzy, &set); n++) {
		int found;

		win.from[n % (WINDOW + IN_FRONT)] =
			n == 0 && w.from - text.data < EDGE_BYTES ? text.data
								  : w.from;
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

/* ---- writing the passage ---- */

struct line {
	struct buf *out;
	size_t begun;	/* where in `out` */
	const char *at; /* the text is written up to here */
	bool escaped;
	bool marked;
};

static bool is_blank(int32_t c)
{
	return c <= ' ' || (c >= 0x7f && c <= 0x9f) ||
	       (letter_is_space(c) && c != 0x200b);
}

/* Embeddings, overrides and isolates would reorder what follows the passage. */
static bool changes_direction(int32_t c)
{
	return (c >= 0x202a && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
}

static bool ends_blank(const struct line *l)
{
	return l->out->len <= l->begun || l->out->data[l->out->len - 1] == ' ';
}

/* A run of spaces and control characters, line ends among them, becomes one
 * space. */
static void append_until(struct line *l, const char *to)
{
	while (l->at < to) {
		utf8proc_uint8_t bytes[4];
		int32_t c;

		l->at = letter_decode(l->at, to, l->escaped, &c);
		if (is_blank(c)) {
			if (!ends_blank(l))
				buf_append_char(l->out, ' ');
		} else if (!changes_direction(c)) {
			buf_append(l->out, bytes,
				   (size_t)utf8proc_encode_char(c, bytes));
		}
	}
}

static void set_marked(struct line *l, const struct search_query *query,
		       bool marked)
{
	if (l->marked != marked)
		buf_append_slice(l->out, marked ? query->mark : query->unmark);
	l->marked = marked;
}

/* Words without anything between them, as in Thai, count as one and share their
 * marks. Returns whether words are left. */
static bool append_words(struct line *l, struct words *w,
			 const struct expr *expr,
			 const struct search_query *query)
{
	/* Escapes have about three times the bytes of their characters. */
	ptrdiff_t limit = l->escaped ? 3 * SNIPPET_BYTES : SNIPPET_BYTES;
	const char *from = l->at;
	size_t before = l->out->len;
	uint32_t n = 0;

	for (uint64_t set; next_match(w, expr, query->fuzzy, &set);) {
		if (w->at - from >= limit ||
		    (l->escaped && l->out->len - before >= SNIPPET_BYTES))
			return true;
		if (n == 0 || w->from > l->at) {
			if (n++ == WINDOW + IN_FRONT)
				return true;
			set_marked(l, query, false);
			append_until(l, w->from);
		}
		if (w->at > l->at)
			set_marked(l, query, set != 0);
		append_until(l, w->at);
	}
	return false;
}

void snippet(struct buf *out, struct slice text, const struct expr *expr,
	     const struct search_query *query)
{
	struct line l = {.out = out,
			 .begun = out->len,
			 .escaped = json_scan_valid(text)};
	const char *end;
	struct words w;
	bool more;

	if (text.len > TEXT_MAX)
		text.len = TEXT_MAX;
	end = text.data + text.len;
	while (text.len != 0 && (unsigned char)*text.data <= ' ')
		text = slice_of(text.data + 1, text.len - 1);
	l.at = choose(text, l.escaped, expr, query->fuzzy);
	if (l.at != text.data)
		buf_append_str(out, "... ");
	words_begin_excerpt(&w, slice_of(l.at, (size_t)(end - l.at)), l.escaped,
			    expr->stemmer);
	more = append_words(&l, &w, expr, query);
	set_marked(&l, query, false);
	if (more)
		buf_append_str(out, " ...");
	else if (end - l.at < EDGE_BYTES)
		append_until(&l, end);
	if (out->len > l.begun && ends_blank(&l))
		out->len--;
}
