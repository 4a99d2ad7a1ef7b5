/*
 * snippet.c - a passage of a text that shows why it was found.
 *
 * The text, or the query's field in it, is split into words again. The passage
 * begins a little in front of the WINDOW words that have the most different
 * phrases of the query among them; of equals, the first.
 */
#include "search/text/snippet.h"

#include "search/text/json_values.h"
#include "search/text/typo.h"

#include <sys/param.h>
#include <utf8proc.h>

#define WINDOW 20u
#define IN_FRONT 4u
#define SNIPPET_BYTES 400u
/* Less punctuation than this at either end of the text is shown. */
#define EDGE_BYTES 16

/* After the first match, so many bytes are searched for a better passage. */
#define SEARCHED_MAX (64 << 10)

/* Words that are remembered: more than a phrase and what is in front of it. */
#define RECENT 128u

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

/* Finds phrases by the shift-and method. Its sets are those of matching(). */
struct matcher {
	struct words words;
	const struct expr *expr;
	bool fuzzy;
	uint64_t firsts, lasts; /* the words that begin and end a phrase */
	uint64_t reached; /* the text ends with their phrases up to them */
};

static void matcher_init(struct matcher *m, const struct expr *e, bool fuzzy)
{
	m->expr = e;
	m->fuzzy = fuzzy;
	m->firsts = m->lasts = 0;
	for (uint32_t i = 0; i < e->nnodes; i++) {
		const struct expr_node *n = &e->nodes[i];

		if (n->kind != EXPR_PHRASE || n->excluded || n->word >= 64)
			continue;
		m->firsts |= 1ull << n->word;
		m->lasts |= 1ull << MIN(n->word + n->nwords - 1, 63);
	}
}

static void matcher_begin(struct matcher *m, struct slice text, bool escaped)
{
	words_begin_excerpt(&m->words, text, escaped, m->expr->stemmer);
	m->reached = 0;
}

static bool matcher_next(struct matcher *m)
{
	uint64_t partial = m->reached & ~m->lasts, set;
	const char *before = m->words.at;

	if (!next_match(&m->words, m->expr, m->fuzzy, &set))
		return false;
	if (partial != 0 && m->words.escaped &&
	    json_scan_separates(before, m->words.from))
		partial = 0;
	m->reached = (partial << 1 | m->firsts) & set;
	return true;
}

/* In words, of the phrase that ends with the lowest word of the set. */
static unsigned phrase_length(const struct matcher *m, uint64_t set)
{
	return 1 + (unsigned)__builtin_clzll(m->firsts
					     << (63 - __builtin_ctzll(set)));
}

/* ---- choosing the passage ---- */

struct passage {
	struct slice text; /* that it is in */
	const char *from;
	const char *first_match; /* in the whole value; or NULL */
	int phrases;
};

/* Of the phrases in `seen`, those that last began within WINDOW words up to the
 * nth, or end there; and where the first of them began. */
static int count_near(const struct matcher *m, const uint32_t *began,
		      uint64_t seen, uint32_t n, uint32_t *first)
{
	int count = 0;

	for (*first = n; seen != 0; seen &= seen - 1) {
		uint32_t at = began[__builtin_ctzll(seen)];

		if (at + WINDOW <= n && !(m->reached & seen & -seen))
			continue;
		*first = MIN(*first, at);
		count++;
	}
	return count;
}

static bool is_final(const struct passage *best, const struct matcher *m,
		     const char *at)
{
	return best->phrases == __builtin_popcountll(m->lasts) ||
	       (best->first_match != NULL &&
		at - best->first_match > SEARCHED_MAX);
}

static void improve(struct passage *best, struct matcher *m, struct slice text,
		    bool escaped)
{
	const struct words *w = &m->words;
	const char *from[RECENT];
	uint32_t began[64], first;
	uint64_t seen = 0;

	matcher_begin(m, text, escaped);
	for (uint32_t n = 0; !is_final(best, m, w->at) && matcher_next(m);
	     n++) {
		uint64_t ended = m->reached & m->lasts;
		int count;

		from[n % RECENT] = n == 0 && w->from - text.data < EDGE_BYTES
					   ? text.data
					   : w->from;
		if (ended == 0)
			continue;
		for (seen |= ended; ended != 0; ended &= ended - 1)
			began[__builtin_ctzll(ended)] =
				n + 1 - phrase_length(m, ended);
		if (best->first_match == NULL)
			best->first_match = w->from;
		count = count_near(m, began, seen, n, &first);
		if (count <= best->phrases)
			continue;
		best->text = text;
		best->from = from[(first - MIN(first, IN_FRONT)) % RECENT];
		best->phrases = count;
	}
}

static struct slice without_quotes(struct slice text)
{
	return *text.data == '"' ? slice_of(text.data + 1, text.len - 2) : text;
}

static void choose_in_field(struct passage *best, struct matcher *m,
			    struct slice value, struct slice field)
{
	uint64_t path = path_extend(PATH_ROOT, field, false);
	struct json_values v;
	bool is_first = true;

	json_values_init(&v);
	json_values_open(&v, value);
	while (json_values_find(&v, path) &&
	       (is_first || !is_final(best, m, v.text.data))) {
		struct slice text = without_quotes(json_values_take(&v));

		if (is_first)
			*best = (struct passage){text, text.data, NULL, 0};
		is_first = false;
		improve(best, m, text, true);
	}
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

/* The matcher, reading ahead of the line for as long as a phrase may continue.
 */
struct marker {
	struct matcher *matcher;
	unsigned ahead;
	uint64_t marks; /* of those words */
};

/* Whether the next word is part of a whole phrase. */
static bool marker_next(struct marker *k)
{
	struct matcher *m = k->matcher;
	bool marked;

	while ((k->ahead == 0 || (k->ahead < 64 && m->reached & ~m->lasts)) &&
	       matcher_next(m)) {
		k->ahead++;
		for (uint64_t set = m->reached & m->lasts; set != 0;
		     set &= set - 1) {
			unsigned n = MIN(phrase_length(m, set), k->ahead);

			k->marks |= UINT64_MAX >> (64 - n) << (k->ahead - n);
		}
	}
	marked = k->marks & 1;
	k->marks >>= 1;
	k->ahead -= k->ahead != 0;
	return marked;
}

/* Words without anything between them, as in Thai, count as one and share their
 * marks. Returns whether words are left. */
static bool append_words(struct line *l, struct matcher *m, const char *end,
			 const struct search_query *query)
{
	/* Escapes have about three times the bytes of their characters. */
	ptrdiff_t limit = l->escaped ? 3 * SNIPPET_BYTES : SNIPPET_BYTES;
	struct slice text = slice_of(l->at, (size_t)(end - l->at));
	struct marker marker = {.matcher = m};
	size_t before = l->out->len;
	struct words w;
	uint32_t n = 0;

	matcher_begin(m, text, l->escaped);
	for (words_begin_excerpt(&w, text, l->escaped, NULL); words_next(&w);) {
		bool marked;

		if (w.alias)
			continue;
		if (w.at - text.data >= limit ||
		    (l->escaped && l->out->len - before >= SNIPPET_BYTES))
			return true;
		if (n == 0 || w.from > l->at) {
			if (n++ == WINDOW + IN_FRONT)
				return true;
			set_marked(l, query, false);
			append_until(l, w.from);
		}
		marked = marker_next(&marker);
		if (w.at > l->at)
			set_marked(l, query, marked);
		append_until(l, w.at);
	}
	return false;
}

void snippet(struct buf *out, struct slice text, const struct expr *expr,
	     const struct search_query *query)
{
	struct line l = {.out = out,
			 .begun = out->len,
			 .escaped = json_scan_valid(text)};
	struct passage best;
	struct matcher m;
	const char *end;
	bool more;

	while (text.len != 0 && (unsigned char)*text.data <= ' ')
		text = slice_from(text, 1);
	best = (struct passage){.text = text, .from = text.data};
	matcher_init(&m, expr, query->fuzzy);
	if (query->field.len != 0 && l.escaped)
		choose_in_field(&best, &m, text, query->field);
	else
		improve(&best, &m, text, l.escaped);
	l.at = best.from;
	end = best.text.data + best.text.len;
	if (l.at != best.text.data)
		buf_append_str(out, "... ");
	more = append_words(&l, &m, end, query);
	set_marked(&l, query, false);
	if (more)
		buf_append_str(out, " ...");
	else if (end - l.at < EDGE_BYTES)
		append_until(&l, end);
	if (out->len > l.begun && ends_blank(&l))
		out->len--;
}
