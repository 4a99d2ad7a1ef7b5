/*
 * letters.c - see letters.h.
 *
 * libutf8proc has no script property, so scripts are recognised by their
 * blocks.
 */
#include "search/text/letters.h"

#include "search/text/json_scan.h"

#include <stdcountof.h>
#include <utf8proc.h>

/* Tables of ranges are sorted. */
struct range {
	int32_t first, last;
};

#define IN(ranges, c) in_ranges(ranges, countof(ranges), c)

static bool in_ranges(const struct range *ranges, size_t n, int32_t c)
{
	for (size_t i = 0; i < n && c >= ranges[i].first; i++)
		if (c <= ranges[i].last)
			return true;
	return false;
}

/* Scripts without spaces between words; and Hangul, whose words take their
 * particles without a space. */
static const struct range unspaced[] = {
	{0x0e00, 0x0eff},   /* Thai, Lao */
	{0x1000, 0x109f},   /* Myanmar */
	{0x1100, 0x115f},   /* initial consonants of Hangul */
	{0x1780, 0x17ff},   /* Khmer */
	{0x1950, 0x1aaf},   /* Tai Le, New Tai Lue, Buginese, Tai Tham */
	{0x1b00, 0x1b7f},   /* Balinese */
	{0x3005, 0x312f},   /* ideographic signs, kana, Bopomofo */
	{0x31a0, 0xa4cf},   /* more of those, Han, Yi */
	{0xa960, 0xa9ff},   /* more Hangul, Javanese, more Myanmar */
	{0xaa60, 0xaadf},   /* more Myanmar, Tai Viet */
	{0xf900, 0xfaff},   /* Han */
	{0x11700, 0x1174f}, /* Ahom */
	{0x17000, 0x1b2ff}, /* Tangut, Khitan, historic kana, Nushu */
	{0x20000, 0x3ffff}, /* Han */
};

static const struct range jamo[] = {{0x1160, 0x11ff}, {0xd7b0, 0xd7ff}};

/* Marks that writers often omit. All others spell the word. */
static const struct range accents[] = {
	{0x0300, 0x036f}, /* Latin, Greek, Cyrillic */
	{0x0483, 0x0489}, /* Cyrillic */
	{0x0591, 0x074a}, /* vowel points of Hebrew, Arabic and Syriac */
	{0x07eb, 0x08ff}, /* N'Ko tones; Samaritan, Mandaic, more Arabic */
	{0x0951, 0x0954}, /* Vedic */
	{0x1ab0, 0x1aff}, /* more Latin */
	{0x1cd0, 0x1cff}, /* Vedic */
	{0x1dc0, 0x1dff}, /* more Latin */
	{0x20d0, 0x20ff}, /* for symbols */
	{0x302a, 0x302f}, /* tones of Han and Hangul */
	{0xa8e0, 0xa8f1}, /* Vedic */
	{0xfb1e, 0xfe2f}, /* Hebrew varika, half marks */
};

/* The White_Space property, and the zero-width space. */
static const struct range spaces[] = {
	{'\t', '\r'},	  {' ', ' '},	    {0x0085, 0x0085}, {0x00a0, 0x00a0},
	{0x1680, 0x1680}, {0x2000, 0x200b}, {0x2028, 0x2029}, {0x202f, 0x202f},
	{0x205f, 0x205f}, {0x3000, 0x3000},
};

static const struct range commas[] = {
	{',', ','},	  {';', ';'},	    {0x037e, 0x037e}, {0x055d, 0x055d},
	{0x060c, 0x060c}, {0x061b, 0x061b}, {0x07f8, 0x07f8}, {0x104a, 0x104a},
	{0x1363, 0x1364}, {0x1802, 0x1802}, {0x3001, 0x3001}, {0xfe10, 0xfe11},
	{0xfe14, 0xfe14}, {0xfe50, 0xfe51}, {0xfe54, 0xfe54}, {0xff0c, 0xff0c},
	{0xff1b, 0xff1b}, {0xff64, 0xff64},
};

/* Also the okina, and the Hebrew geresh and gershayim. */
static const struct range apostrophes[] = {
	{0x02bb, 0x02bc},
	{0x05f3, 0x05f4},
	{0x2018, 0x2019},
};

const char *letter_decode(const char *at, const char *end, bool escaped,
			  int32_t *c)
{
	utf8proc_ssize_t bytes;

	*c = (unsigned char)*at;
	if (*c < 0x80)
		return escaped && *c == '\\' ? json_scan_escape(at, end, c)
					     : at + 1;
	bytes = utf8proc_iterate((const utf8proc_uint8_t *)at, end - at, c);
	if (bytes > 0)
		return at + bytes;
	*c = 0xfffd;
	return at + 1;
}

bool letter_is_space(int32_t c)
{
	return IN(spaces, c);
}

bool letter_is_comma(int32_t c)
{
	return IN(commas, c);
}

/* ---- reading ---- */

static bool is_common_han(int32_t c)
{
	return c >= 0x4e00 && c <= 0x9fff;
}

static enum letter_role ascii_role(int32_t c)
{
	if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'))
		return LETTER_PLAIN;
	return c == '\'' ? LETTER_APOSTROPHE : LETTER_OUTSIDE;
}

static enum letter_role symbol_role(int32_t c, const utf8proc_property_t *p)
{
	if (c >= 0x1f3fb && c <= 0x1f3ff) /* skin tones */
		return LETTER_IGNORED;
	if (p->boundclass == UTF8PROC_BOUNDCLASS_REGIONAL_INDICATOR)
		return LETTER_FLAG;
	/* Below U+2190 are the copyright and trade mark signs. */
	if (p->boundclass == UTF8PROC_BOUNDCLASS_EXTENDED_PICTOGRAPHIC &&
	    c >= 0x2190)
		return LETTER_ALONE;
	return LETTER_OUTSIDE;
}

static enum letter_role role_of(int32_t c)
{
	const utf8proc_property_t *p;

	if (c < 0x80)
		return ascii_role(c);
	if (is_common_han(c))
		return LETTER_ALONE;
	if (IN(apostrophes, c))
		return LETTER_APOSTROPHE;
	p = utf8proc_get_property(c);
	/* The Arabic tatweel only stretches a word. */
	if ((p->ignorable && !letter_is_space(c)) || c == 0x0640)
		return LETTER_IGNORED;
	switch (p->category) {
	case UTF8PROC_CATEGORY_LM:
	case UTF8PROC_CATEGORY_LO:
	case UTF8PROC_CATEGORY_NL:
		if (IN(jamo, c))
			return LETTER_JAMO;
		return IN(unspaced, c) ? LETTER_ALONE : LETTER_PLAIN;
	case UTF8PROC_CATEGORY_LU:
	case UTF8PROC_CATEGORY_LL:
	case UTF8PROC_CATEGORY_LT:
	case UTF8PROC_CATEGORY_ND:
	case UTF8PROC_CATEGORY_NO:
		return LETTER_PLAIN;
	case UTF8PROC_CATEGORY_MN:
	case UTF8PROC_CATEGORY_MC:
	case UTF8PROC_CATEGORY_ME:
		return LETTER_MARK;
	default:
		return symbol_role(c, p);
	}
}

static void decompose(struct letter_reader *r, int32_t c)
{
	utf8proc_category_t category;
	utf8proc_ssize_t n;
	int boundary = 0;

	r->points[0] = c >= 'A' && c <= 'Z' ? c | 0x20 : c;
	r->n = 1;
	r->symbol = false;
	/* The signs SM and TM would interrupt phrases as words. */
	if (c < 0x80 || is_common_han(c) || c == 0x2120 || c == 0x2122)
		return;
	n = utf8proc_decompose_char(c, r->points, LETTER_POINTS_MAX,
				    UTF8PROC_COMPAT | UTF8PROC_DECOMPOSE |
					    UTF8PROC_CASEFOLD,
				    &boundary);
	if (n < 1 || n > LETTER_POINTS_MAX)
		r->points[0] = c;
	else
		r->n = (uint32_t)n;
	if (r->points[0] == c)
		return;
	category = utf8proc_category(c);
	r->symbol = category == UTF8PROC_CATEGORY_SO ||
		    category == UTF8PROC_CATEGORY_SC ||
		    (category == UTF8PROC_CATEGORY_NO && r->n > 1);
}

static void load(struct letter_reader *r, uint32_t index)
{
	int32_t c;

	r->from = r->to;
	r->index = index;
	if (r->from == r->end) {
		r->c = -1;
		r->role = LETTER_OUTSIDE;
		r->n = 0;
		r->symbol = false;
		return;
	}
	r->to = letter_decode(r->from, r->end, r->escaped, &c);
	decompose(r, c);
	r->c = r->points[index];
	r->role = role_of(r->c);
}

void letters_begin(struct letter_reader *r, struct slice text, bool escaped,
		   uint32_t index)
{
	r->to = text.data;
	r->end = text.data + text.len;
	r->escaped = escaped;
	load(r, index);
}

void letters_next(struct letter_reader *r)
{
	if (++r->index >= r->n) {
		load(r, 0);
		return;
	}
	r->c = r->points[r->index];
	r->role = role_of(r->c);
}

/* ---- words ---- */

static int combining_class(int32_t c)
{
	return c < 0x0300 ? 0 : utf8proc_get_property(c)->combining_class;
}

void letters_append(int32_t *word, uint32_t *n, int32_t c)
{
	int order = combining_class(c);
	uint32_t at = *n;

	if (*n == LETTERS_MAX)
		return;
	/* As in Unicode's stream-safe format, a mark passes 30 at most. */
	for (; order != 0 && at != 0 && *n - at < 30 &&
	       combining_class(word[at - 1]) > order;
	     at--)
		word[at] = word[at - 1];
	word[at] = c;
	++*n;
}

/* In Cyrillic, marks make other letters, such as the short i. The exceptions
 * are stress marks and the dots of the Russian yo. */
static bool makes_cyrillic_letter(int32_t base, int32_t mark)
{
	if (base < 0x0400 || base > 0x052f)
		return false;
	if (mark == 0x0301)
		return base == 0x0433 || base == 0x043a; /* Macedonian */
	if (mark == 0x0308)
		return base != 0x0435;
	return mark == 0x0304 || mark == 0x0306 || mark == 0x030b;
}

static bool is_accent(int32_t base, int32_t c)
{
	return IN(accents, c) && role_of(c) == LETTER_MARK &&
	       !makes_cyrillic_letter(base, c);
}

/* Latin letters that do not decompose, as ICU's Latin-ASCII spells them; or
 * NULL. */
static const char *ascii_spelling(int32_t c)
{
	static const struct {
		int32_t letter;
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

	if (c < 0x00e6 || c > 0x0167)
		return NULL;
	for (size_t i = 0; i < countof(letters); i++)
		if (letters[i].letter == c)
			return letters[i].plain;
	return NULL;
}

size_t letters_encode(const int32_t *word, uint32_t n, bool plain, char *to,
		      size_t size)
{
	int32_t kept[LETTERS_MAX], all = 0;
	utf8proc_ssize_t count = 0;
	size_t len = 0;

	for (uint32_t i = 0; i < n; i++)
		if (!plain || count == 0 ||
		    !is_accent(kept[count - 1], word[i])) {
			kept[count++] = word[i];
			all |= word[i];
		}
	if (count > 1 && all >= 0x0300)
		count = utf8proc_normalize_utf32(
			kept, count, UTF8PROC_COMPOSE | UTF8PROC_STABLE);
	for (utf8proc_ssize_t i = 0; i < count; i++) {
		const char *ascii = plain ? ascii_spelling(kept[i]) : NULL;
		utf8proc_uint8_t bytes[4];
		struct slice letter =
			ascii != NULL
				? slice_str(ascii)
				: slice_of(bytes, (size_t)utf8proc_encode_char(
							  kept[i], bytes));

		if (len + letter.len > size)
			break;
		for (size_t j = 0; j < letter.len; j++)
			to[len++] = letter.data[j];
	}
	return len;
}
