/*
 * words.c - see words.h.
 *
 * Most text is ASCII, for which two tables suffice. A word that has other
 * characters, or may have aliases, is read again through letters.h, which is
 * some ten times slower.
 */
#include "search/text/words.h"

#include "base/algo/byte_scan.h"
#include "base/bytes.h"
#include "search/text/limits.h"

#include <utf8proc.h>

/* Raise it with every change to the words of any text: indexes are rebuilt. */
#define WORDS_VERSION 3

/* What an ASCII character becomes in a word; 0: it is in none. */
static const unsigned char folded[256] = {
	['0'] = '0', ['1'] = '1', ['2'] = '2', ['3'] = '3', ['4'] = '4',
	['5'] = '5', ['6'] = '6', ['7'] = '7', ['8'] = '8', ['9'] = '9',
	['A'] = 'a', ['B'] = 'b', ['C'] = 'c', ['D'] = 'd', ['E'] = 'e',
	['F'] = 'f', ['G'] = 'g', ['H'] = 'h', ['I'] = 'i', ['J'] = 'j',
	['K'] = 'k', ['L'] = 'l', ['M'] = 'm', ['N'] = 'n', ['O'] = 'o',
	['P'] = 'p', ['Q'] = 'q', ['R'] = 'r', ['S'] = 's', ['T'] = 't',
	['U'] = 'u', ['V'] = 'v', ['W'] = 'w', ['X'] = 'x', ['Y'] = 'y',
	['Z'] = 'z', ['a'] = 'a', ['b'] = 'b', ['c'] = 'c', ['d'] = 'd',
	['e'] = 'e', ['f'] = 'f', ['g'] = 'g', ['h'] = 'h', ['i'] = 'i',
	['j'] = 'j', ['k'] = 'k', ['l'] = 'l', ['m'] = 'm', ['n'] = 'n',
	['o'] = 'o', ['p'] = 'p', ['q'] = 'q', ['r'] = 'r', ['s'] = 's',
	['t'] = 't', ['u'] = 'u', ['v'] = 'v', ['w'] = 'w', ['x'] = 'x',
	['y'] = 'y', ['z'] = 'z',
};

enum byte_class {
	TEXT = 1,      /* may begin a word */
	ESCAPE = 2,    /* the backslash */
	QUOTE = 4,     /* of JSON */
	STRUCTURE = 8, /* of JSON, outside strings */
	JOINS = 16,    /* may continue a word that began in ASCII */
};

__extension__ static const uint8_t classes[256] = {
	['0' ... '9'] = TEXT,	 ['A' ... 'Z'] = TEXT,
	['a' ... 'z'] = TEXT,	 [0x80 ... 0xff] = TEXT | JOINS,
	['\\'] = ESCAPE | JOINS, ['"'] = QUOTE,
	['{'] = STRUCTURE,	 ['}'] = STRUCTURE,
	['['] = STRUCTURE,	 [']'] = STRUCTURE,
	[':'] = STRUCTURE,	 [','] = STRUCTURE,
	['\''] = JOINS,		 ['+'] = JOINS,
	['#'] = JOINS,		 ['.'] = JOINS,
};

void words_begin_excerpt(struct words *w, struct slice text, bool escaped,
			 struct stemmer *stemmer)
{
	w->from = w->at = w->next = text.data;
	w->end = text.data + text.len;
	w->word = slice_of(w->room, 0);
	w->member_words = w->aliases = w->index = w->count = 0;
	w->alias = w->is_member = false;
	w->stops = escaped ? TEXT | ESCAPE : TEXT;
	w->escaped = escaped;
	w->stemmer = stemmer;
}

void words_begin(struct words *w, struct slice text, struct stemmer *stemmer)
{
	words_begin_excerpt(w, text, false, stemmer);
}

void words_begin_value(struct words *w, struct slice value,
		       struct stemmer *stemmer)
{
	words_begin_excerpt(w, value, json_scan_valid(value), stemmer);
	if (!w->escaped)
		return;
	w->stops |= QUOTE | STRUCTURE;
	w->depth = w->path.n = 0;
}

uint32_t word_hash(struct slice word)
{
	uint64_t h = word.len * 0x9e3779b97f4a7c15u;

	for (size_t i = 0; i < word.len; i += 8) {
		uint64_t bytes = get_le64(word.data + i);

		if (word.len - i < 8)
			bytes &= (1ull << (word.len - i) * 8) - 1;
		h = (h ^ bytes) * 0xff51afd7ed558ccdu;
		h ^= h >> 32;
	}
	return (uint32_t)h;
}

/* ---- stems ---- */

static void remove_accents(struct words *w, struct slice text)
{
	int32_t letters[LETTERS_MAX];
	struct letter_reader r;
	uint32_t n = 0;

	for (letters_begin(&r, text, false, 0); r.c >= 0; letters_next(&r))
		letters_append(letters, &n, r.c);
	w->word.len = letters_encode(letters, n, true, w->room, WORD_MAX);
}

/* Stemmers need the accents, so those are removed from the stem. */
static void take_stem(struct words *w)
{
	struct slice stem = stemmer_stem(w->stemmer, w->word);

	if (stem.len == 0)
		stem = w->word;
	if (stem.len > WORD_MAX || ascii_length(stem) != stem.len) {
		remove_accents(w, stem);
		return;
	}
	memmove(w->room, stem.data, stem.len);
	w->word.len = stem.len;
}

static inline void finish(struct words *w)
{
	if (w->stemmer != NULL)
		take_stem(w);
	w->hash = word_hash(w->word);
}

/* ---- words of any script ---- */

static void spell(struct words *w, struct word_span span)
{
	w->word.len =
		letters_encode(w->letters + span.from, span.to - span.from,
			       w->stemmer == NULL, w->room, WORD_MAX);
	finish(w);
}

static void add_alias(struct words *w, uint32_t from, uint32_t to)
{
	if (from != to && w->aliases != WORD_ALIASES_MAX)
		w->spans[w->aliases++] = (struct word_span){from, to};
}

/* A stem can make an alias equal to its word, which must not count twice. */
static void spell_with_aliases(struct words *w, struct word_span word)
{
	uint32_t hash, kept = 0;

	spell(w, word);
	if (w->aliases == 0 || w->stemmer == NULL)
		return;
	hash = w->hash;
	for (uint32_t i = 0; i < w->aliases; i++) {
		spell(w, w->spans[i]);
		if (w->hash != hash)
			w->spans[kept++] = w->spans[i];
	}
	w->aliases = kept;
	spell(w, word);
}

static void next_alias(struct words *w)
{
	spell(w, w->spans[0]);
	w->alias = true;
	memmove(w->spans, w->spans + 1, --w->aliases * sizeof(*w->spans));
}

static void take(struct words *w, struct letter_reader *r)
{
	if (r->role != LETTER_IGNORED)
		letters_append(w->letters, &w->nletters, r->c);
	w->at = r->to;
	letters_next(r);
}

static struct letter_reader peek(const struct letter_reader *r)
{
	struct letter_reader ahead = *r;

	letters_next(&ahead);
	return ahead;
}

static void read_alone(struct words *w, struct letter_reader *r)
{
	bool flag = r->role == LETTER_FLAG;

	take(w, r);
	if (flag && r->role == LETTER_FLAG)
		take(w, r);
	while (r->role == LETTER_MARK || r->role == LETTER_IGNORED ||
	       (r->role == LETTER_JAMO &&
		w->letters[w->nletters - 1] >> 8 == 0x11))
		take(w, r);
}

/* Letters up to the first that belongs to another word. */
static void read_run(struct words *w, struct letter_reader *r)
{
	bool symbol = r->symbol;

	do
		take(w, r);
	while (r->role == LETTER_MARK || r->role == LETTER_IGNORED ||
	       (r->role == LETTER_PLAIN &&
		(r->index != 0 || !(symbol || r->symbol))));
}

/* The end of C++ or C#. */
static bool read_suffix(struct words *w, struct letter_reader *r)
{
	if (r->c == '+' && peek(r).c == '+')
		take(w, r);
	else if (r->c != '#' || peek(r).role == LETTER_PLAIN)
		return false;
	take(w, r);
	return true;
}

static bool is_digit(int32_t c)
{
	return c >= '0' && c <= '9';
}

/* The v2 of v2.1. */
static bool is_version(const struct words *w, const struct letter_reader *r)
{
	if (r->c != '.' || w->letters[0] != 'v' || w->nletters < 2)
		return false;
	for (uint32_t i = 1; i < w->nletters; i++)
		if (!is_digit(w->letters[i]))
			return false;
	return is_digit(peek(r).c);
}

/* Returns where in w->letters the word begins. */
static uint32_t read_plain(struct words *w, struct letter_reader *r)
{
	uint32_t part = 0, end;

	read_run(w, r);
	if (is_version(w, r)) {
		add_alias(w, 0, w->nletters);
		return 1;
	}
	while (r->role == LETTER_APOSTROPHE && peek(r).role == LETTER_PLAIN &&
	       w->aliases < WORD_ALIASES_MAX - 1) {
		add_alias(w, part, w->nletters);
		part = w->nletters;
		letters_next(r);
		read_run(w, r);
	}
	end = w->nletters;
	if (read_suffix(w, r) || part != 0)
		add_alias(w, part, end);
	return 0;
}

/* Reads the word at w->next; or skips one code point, and returns false. */
static __attribute__((noinline)) bool read_any(struct words *w)
{
	struct letter_reader r;
	uint32_t first = 0;

	letters_begin(&r, slice_of(w->next, (size_t)(w->end - w->next)),
		      w->escaped, w->index);
	w->nletters = 0;
	if (r.role == LETTER_PLAIN) {
		w->from = r.from;
		first = read_plain(w, &r);
	} else if (r.role == LETTER_ALONE || r.role == LETTER_FLAG ||
		   r.role == LETTER_JAMO) {
		w->from = r.from;
		read_alone(w, &r);
	} else {
		letters_next(&r);
	}
	w->next = r.from;
	w->index = r.index;
	if (w->nletters == 0)
		return false;
	spell_with_aliases(w, (struct word_span){first, w->nletters});
	w->count++;
	return true;
}

/* ---- ASCII words ---- */

/* Whether the byte after an ASCII word, of class JOINS, needs read_any(). */
static bool may_continue(const struct words *w, const char *at)
{
	if (*at == '.')
		return w->room[0] == 'v' && is_digit(at[-1]);
	if (*at == '+')
		return w->end - at > 1 && classes[(unsigned char)at[1]] & JOINS;
	if (*at == '\\')
		return w->escaped && w->end - at > 1 && at[1] == 'u';
	return true;
}

static inline bool read_ascii(struct words *w, const char *at)
{
	const char *from = at, *end = w->end;
	const char *full = end - at > (ptrdiff_t)WORD_MAX ? at + WORD_MAX : end;
	char *to = w->room;
	unsigned char c;

	for (; at < full && (c = folded[(unsigned char)*at]) != 0; at++)
		*to++ = (char)c;
	if (at == full)
		while (at < end && folded[(unsigned char)*at] != 0)
			at++;
	if (at < end && classes[(unsigned char)*at] & JOINS &&
	    may_continue(w, at))
		return false;
	w->from = from;
	w->at = w->next = at;
	w->word.len = (size_t)(to - w->room);
	finish(w);
	w->count++;
	return true;
}

/* ---- the structure of JSON ---- */

static void open_member(struct words *w)
{
	struct path_member *m = json_path_push(&w->path, w->string);

	if (m == NULL)
		return;
	m->depth = w->depth;
	m->start = w->count;
}

/* Whether a member ends here. */
static bool close_member(struct words *w)
{
	const struct path_member *m;

	if (w->path.n == 0)
		return false;
	m = &w->path.members[w->path.n - 1];
	if (m->depth != w->depth)
		return false;
	w->member_words = w->count - m->start;
	w->word = json_path_term(&w->path, w->room);
	w->hash = word_hash(w->word);
	w->is_member = true;
	w->path.n--;
	return true;
}

/* Returns whether the byte yields a member's term. */
static inline bool read_structure(struct words *w, const char *at)
{
	bool closed = false;

	if (*at == '"') {
		if (w->stops & STRUCTURE)
			w->string.data = at + 1;
		else
			w->string.len = (size_t)(at - w->string.data);
		w->stops ^= STRUCTURE;
	} else if (*at == ':') {
		open_member(w);
	} else if (*at == '{' || *at == '[') {
		w->depth++;
	} else {
		closed = close_member(w);
		w->depth -= *at != ',';
	}
	return closed;
}

bool words_next(struct words *w)
{
	const char *at = w->next, *end = w->end;

	if (w->aliases != 0) {
		next_alias(w);
		return true;
	}
	w->alias = w->is_member = false;
	for (; at < end; at++) {
		unsigned kind = classes[(unsigned char)*at] & w->stops;

		if (kind == 0)
			continue;
		if (kind & (QUOTE | STRUCTURE)) {
			if (!read_structure(w, at))
				continue;
			w->next = at + 1;
			return true;
		}
		if (folded[(unsigned char)*at] != 0 && read_ascii(w, at))
			return true;
		w->next = at;
		if (read_any(w))
			return true;
		at = w->next - 1;
	}
	w->next = end;
	return false;
}

int words_describe(const char *language, struct buf *out)
{
	uint64_t stems = 0;
	int r = language != NULL ? stemmer_fingerprint(language, &stems) : 0;

	if (r != 0)
		return r;
	buf_printf(out, "words %d, utf8proc %s, unicode %s, stems %s %016llx",
		   WORDS_VERSION, utf8proc_version(),
		   utf8proc_unicode_version(),
		   language != NULL ? language : "none",
		   (unsigned long long)stems);
	return buf_failed(out) ? no_memory() : 0;
}

static bool is_utf8(struct slice text)
{
	const char *at = text.data, *end = text.data + text.len;

	for (;;) {
		utf8proc_int32_t c;
		utf8proc_ssize_t bytes;

		at = byte_scan(at, end, is_not_ascii);
		if (at == end)
			return true;
		bytes = utf8proc_iterate((const utf8proc_uint8_t *)at, end - at,
					 &c);
		if (bytes <= 0)
			return false;
		at += bytes;
	}
}

static bytes16 is_binary(bytes16 v)
{
	return (v >= 0) & (v < ' ') & ((v < '\b') | (v > '\r')) & (v != '\033');
}

/* One comparison passes most text. */
static bytes16 is_control(bytes16 v)
{
	return (v & (signed char)~0x1f) == 0;
}

bool text_is_searchable(struct slice text)
{
	const char *end = text.data + text.len;
	const char *at = byte_scan(text.data, end, is_control);

	return at == end || byte_scan(at, end, is_binary) == end ||
	       is_utf8(text);
}
