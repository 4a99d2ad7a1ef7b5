/*
 * words.c - see words.h.
 *
 * Nearly all text is ASCII, nearly everywhere: a table tells what each byte
 * becomes. libutf8proc, which is some ten times slower, is asked only about
 * words with other characters in them.
 */
#include "search/text/words.h"

#include "base/bytes.h"
#include "search/text/limits.h"

#include <utf8proc.h>

/* What an ASCII character becomes in a word; 0: it is in none. */
static const unsigned char folded[128] = {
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

/* One character may become so many (U+FDFA has 18). */
#define FOLDED_MAX 32

enum role { OUTSIDE, LETTER, MARK, ALONE };

void words_begin(struct words *w, struct slice text, struct stemmer *stemmer)
{
	w->at = text.data;
	w->end = text.data + text.len;
	w->from = w->at;
	w->word = slice_of(w->room, 0);
	w->member_words = 0;
	w->stemmer = stemmer;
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

/* Chinese and Japanese: what is written without spaces. */
static bool stands_alone(utf8proc_int32_t c)
{
	return (c >= 0x3400 && c <= 0x9fff) || (c >= 0x3040 && c <= 0x30ff) ||
	       (c >= 0x31f0 && c <= 0x31ff) || (c >= 0x3005 && c <= 0x3007) ||
	       (c >= 0xf900 && c <= 0xfaff) || (c >= 0xff66 && c <= 0xff9f) ||
	       (c >= 0x20000 && c <= 0x3ffff);
}

/* The character at `at`, how many bytes it has (at least one), and whether it
 * belongs into a word. */
static enum role classify(const char *at, const char *end, utf8proc_int32_t *c,
			  utf8proc_ssize_t *bytes)
{
	if (!((unsigned char)*at & 0x80)) {
		*c = *at;
		*bytes = 1;
		return folded[(unsigned char)*at] != 0 ? LETTER : OUTSIDE;
	}
	*bytes = utf8proc_iterate((const utf8proc_uint8_t *)at, end - at, c);
	if (*bytes <= 0) {
		*bytes = 1;
		return OUTSIDE;
	}
	switch (utf8proc_category(*c)) {
	case UTF8PROC_CATEGORY_LU:
	case UTF8PROC_CATEGORY_LL:
	case UTF8PROC_CATEGORY_LT:
	case UTF8PROC_CATEGORY_LM:
	case UTF8PROC_CATEGORY_LO:
	case UTF8PROC_CATEGORY_ND:
	case UTF8PROC_CATEGORY_NL:
	case UTF8PROC_CATEGORY_NO:
		return stands_alone(*c) ? ALONE : LETTER;
	case UTF8PROC_CATEGORY_MN:
	case UTF8PROC_CATEGORY_MC:
	case UTF8PROC_CATEGORY_ME:
		return MARK;
	default:
		return OUTSIDE;
	}
}

/* Latin letters that Unicode does not take for others with marks, but people
 * without them on their keyboard do; as in ICU's Latin-ASCII. Its sharp s is ss
 * in Unicode, too. */
static struct slice plain_letter(utf8proc_int32_t c, utf8proc_uint8_t bytes[4])
{
	static const struct {
		utf8proc_int32_t letter;
		const char *plain;
	} letters[] = {
		{0x00e6, "ae"}, /* ae */
		{0x00f0, "d"},	/* eth */
		{0x00f8, "o"},	/* o with a stroke */
		{0x00fe, "th"}, /* thorn */
		{0x0111, "d"},	/* d with a stroke */
		{0x0127, "h"},	/* h with a stroke */
		{0x0131, "i"},	/* i without a dot */
		{0x0138, "q"},	/* kra */
		{0x0142, "l"},	/* l with a stroke */
		{0x014b, "n"},	/* eng */
		{0x0153, "oe"}, /* oe */
		{0x0167, "t"},	/* t with a stroke */
	};

	for (size_t i = 0; i < sizeof(letters) / sizeof(*letters); i++)
		if (letters[i].letter == c)
			return slice_str(letters[i].plain);
	return slice_of(bytes, (size_t)utf8proc_encode_char(c, bytes));
}

/* Appends what the character becomes; false: the word is full. */
static bool fold(struct words *w, utf8proc_int32_t c, bool strip)
{
	utf8proc_int32_t to[FOLDED_MAX];
	int boundary = 0, options;
	utf8proc_ssize_t n = 1;

	to[0] = c < 128 ? folded[c] : c;
	options = UTF8PROC_COMPAT | UTF8PROC_DECOMPOSE | UTF8PROC_CASEFOLD |
		  UTF8PROC_IGNORE | (strip ? UTF8PROC_STRIPMARK : 0);
	if (c >= 128)
		n = utf8proc_decompose_char(c, to, FOLDED_MAX,
					    (utf8proc_option_t)options,
					    &boundary);
	if (n > 1 &&
	    n <= FOLDED_MAX) /* Korean syllables, and marks that stay */
		n = utf8proc_normalize_utf32(to, n, UTF8PROC_COMPOSE);
	for (utf8proc_ssize_t i = 0; i < n && n <= FOLDED_MAX; i++) {
		utf8proc_uint8_t bytes[4];
		struct slice letter = plain_letter(to[i], bytes);

		if (w->word.len + letter.len > WORD_MAX)
			return false;
		memcpy(w->room + w->word.len, letter.data, letter.len);
		w->word.len += letter.len;
	}
	return true;
}

/* A word that is not all ASCII, or what seemed to be one; w->at is at its first
 * character. */
static void read_any(struct words *w)
{
	bool room = true;

	w->from = w->at;
	w->word.len = 0;
	while (w->at < w->end) {
		utf8proc_ssize_t bytes;
		utf8proc_int32_t c;
		enum role role = classify(w->at, w->end, &c, &bytes);

		if (role == OUTSIDE || (role == ALONE && w->at != w->from))
			break;
		w->at += bytes;
		if (role != MARK && room)
			room = fold(w, c, role != ALONE && w->stemmer == NULL);
		if (role == ALONE)
			break;
	}
}

/* Stems hang on accents, which go only now. */
static void take_stem(struct words *w)
{
	struct slice stem = stemmer_stem(w->stemmer, w->word);
	struct words plain;

	words_begin(&plain, stem, NULL);
	if (!words_next(&plain))
		return;
	memcpy(w->room, plain.room, plain.word.len);
	w->word.len = plain.word.len;
}

static bool found(struct words *w)
{
	if (w->word.len == 0)
		return false;
	if (w->stemmer != NULL)
		take_stem(w);
	w->hash = word_hash(w->word);
	return true;
}

bool words_next(struct words *w)
{
	const char *at = w->at, *end = w->end;
	size_t n;

	for (;;) {
		while (at < end && !((unsigned char)*at & 0x80) &&
		       !folded[(unsigned char)*at])
			at++;
		if (at == end)
			break;
		w->from = at;
		for (n = 0; at < end && !((unsigned char)*at & 0x80) &&
			    folded[(unsigned char)*at];
		     at++)
			if (n < WORD_MAX)
				w->room[n++] = (char)folded[(unsigned char)*at];
		w->word.len = n;
		w->at = at;
		if (at < end && (unsigned char)*at & 0x80) {
			w->at = w->from;
			read_any(w);
			/* A sign, or a mark without a letter. */
			if (w->at == w->from) {
				utf8proc_ssize_t bytes;
				utf8proc_int32_t c;

				(void)classify(w->at, end, &c, &bytes);
				w->at += bytes;
			}
		}
		if (found(w))
			return true;
		at = w->at;
	}
	w->at = end;
	return false;
}

struct slice member_term(struct slice path, char room[WORD_MAX])
{
	size_t len = path.len < WORD_MAX ? path.len : WORD_MAX - 1;

	room[0] = MEMBER_MARK;
	memcpy(room + 1, path.data, len);
	return slice_of(room, 1 + len);
}

int words_describe(const char *language, struct buf *out)
{
	buf_printf(out, "words 1, unicode %s, stems %s",
		   utf8proc_unicode_version(),
		   language != NULL ? language : "none");
	return buf_failed(out) ? no_memory() : 0;
}

/* How many bytes in front are ASCII. */
static size_t ascii_front(const char *at, size_t len)
{
	size_t n = 0;

	while (len - n >= 32 &&
	       ((get_le64(at + n) | get_le64(at + n + 8) |
		 get_le64(at + n + 16) | get_le64(at + n + 24)) &
		0x8080808080808080u) == 0)
		n += 32;
	while (n < len && !((unsigned char)at[n] & 0x80))
		n++;
	return n;
}

bool text_is_utf8(struct slice text)
{
	const char *at = text.data, *end = text.data + text.len;

	for (;;) {
		utf8proc_int32_t c;
		utf8proc_ssize_t bytes;

		at += ascii_front(at, (size_t)(end - at));
		if (at == end)
			return true;
		bytes = utf8proc_iterate((const utf8proc_uint8_t *)at, end - at,
					 &c);
		if (bytes <= 0)
			return false;
		at += bytes;
	}
}
