/*
 * pattern.c - see pattern.h. fnmatch(3) would need a locale that a server may
 * lack, and ends at a NUL.
 *
 * A pattern is a row of elements that take one character each, with stars
 * between them. The matcher follows all positions in that row at once, as the
 * bits of a set (the shift-and algorithm), and so never goes back in the text.
 */
#include "search/text/pattern.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utf8proc.h>
#include <wctype.h>

#define NO_CHARACTER 0x110000 /* plus a byte */

static int32_t take(struct slice *s)
{
	int32_t c = (unsigned char)*s->data;
	utf8proc_ssize_t n = 1;

	if (c >= 0x80 &&
	    (n = utf8proc_iterate((const uint8_t *)s->data,
				  (utf8proc_ssize_t)s->len, &c)) <= 0) {
		c = NO_CHARACTER + (unsigned char)*s->data;
		n = 1;
	}
	*s = slice_from(*s, (size_t)n);
	return c;
}

static bool skip(struct slice *s, char c)
{
	if (s->len == 0 || *s->data != c)
		return false;
	*s = slice_from(*s, 1);
	return true;
}

static int32_t take_escaped(struct slice *s)
{
	if (s->len > 1)
		(void)skip(s, '\\');
	return take(s);
}

/* An ASCII character of the same classes as one that is not ASCII. */
static wint_t representative(int32_t c)
{
	utf8proc_category_t category = utf8proc_category(c);

	if (category == UTF8PROC_CATEGORY_CN ||
	    category >= UTF8PROC_CATEGORY_CC)
		return 1;
	if (category >= UTF8PROC_CATEGORY_ZS)
		return ' ';
	if (category >= UTF8PROC_CATEGORY_PC)
		return '.';
	return category == UTF8PROC_CATEGORY_LU ? 'Z' : 'z';
}

constexpr size_t ASCII = 128;
constexpr size_t WORD_BITS = 64;
constexpr size_t WORDS_MAX = PATTERN_MAX / WORD_BITS + 1;

/* The rows of bits. Bit i of a row stands for element i. */
constexpr size_t ROW_STARS = 0;	  /* a star precedes the element */
constexpr size_t ROW_NEGATED = 1; /* it takes what it does not list */
/* One for each representative: the element lists one of its classes. */
constexpr size_t ROW_CLASSES = 2;
/* One for each interval: the element lists it. */
constexpr size_t ROW_RANGES = ROW_CLASSES + ASCII;

struct pattern {
	size_t elements, words;
	/* The ends of the listed ranges cut all characters into intervals.
	 * These are their first characters, in order. */
	size_t intervals;
	int32_t starts[2 * PATTERN_MAX + 1];
	uint16_t ascii_intervals[ASCII];
	uint64_t rows[];
};

/* ---- reading ---- */

/* A pattern is read twice: for its intervals, and then for its rows. */
struct reader {
	struct pattern *pattern;
	bool has_rows;
};

static size_t find_interval(const struct pattern *p, int32_t c)
{
	size_t low = 0, high = p->intervals;

	while (high - low > 1) {
		const size_t middle = (low + high) / 2;

		*(p->starts[middle] <= c ? &low : &high) = middle;
	}
	return low;
}

/* Each of these three describes the current element. `r` may be NULL. */
static void mark(const struct reader *r, size_t row)
{
	if (r != nullptr && r->has_rows) {
		struct pattern *p = r->pattern;

		p->rows[row * p->words + p->elements / WORD_BITS] |=
			(uint64_t)1 << p->elements % WORD_BITS;
	}
}

static void list_range(const struct reader *r, int32_t first, int32_t last)
{
	struct pattern *p;

	if (r == nullptr)
		return;
	p = r->pattern;
	if (!r->has_rows) {
		p->starts[p->intervals++] = first;
		p->starts[p->intervals++] = last + 1;
		return;
	}
	for (size_t i = find_interval(p, first);
	     i < p->intervals && p->starts[i] <= last; i++)
		mark(r, ROW_RANGES + i);
}

static void list_class(const struct reader *r, const char *name)
{
	const wctype_t type = wctype(name);

	for (wint_t c = 0; r != nullptr && c < ASCII; c++)
		if (iswctype(c, type) != 0)
			mark(r, ROW_CLASSES + c);
}

/* As in [:alpha:]. False: the set does not go on with a class. */
static bool take_class(const struct reader *r, struct slice *set)
{
	char name[sizeof("xdigit")] = "";
	const char *end =
		slice_has_prefix(*set, slice_str("[:"))
			? memmem(set->data + 2,
				 MIN(set->len - 2, sizeof(name) + 1), ":]", 2)
			: NULL;
	size_t len = end != NULL ? (size_t)(end - set->data) - 2 : sizeof(name);

	if (len >= sizeof(name))
		return false;
	memcpy(name, set->data + 2, len);
	list_class(r, name);
	*set = slice_from(*set, len + 4);
	return true;
}

/* False: no set begins here, or it is never closed. */
static bool take_set(const struct reader *r, struct slice *set)
{
	if (!skip(set, '['))
		return false;
	if (skip(set, '!') || skip(set, '^'))
		mark(r, ROW_NEGATED);
	while (set->len != 0) {
		if (!take_class(r, set)) {
			int32_t first = take_escaped(set), last = first;

			if (set->len > 1 && set->data[1] != ']' &&
			    skip(set, '-'))
				last = take_escaped(set);
			list_range(r, first, last);
		}
		if (skip(set, ']'))
			return true;
	}
	return false;
}

static void read_elements(const struct reader *r, struct slice source)
{
	r->pattern->elements = 0;
	while (source.len != 0) {
		struct slice ahead = source;

		if (skip(&source, '*')) {
			mark(r, ROW_STARS);
			continue;
		}
		if (skip(&source, '?')) {
			mark(r, ROW_NEGATED);
		} else if (take_set(nullptr, &ahead)) {
			(void)take_set(r, &source);
		} else {
			const int32_t c = take_escaped(&source);

			list_range(r, c, c);
		}
		r->pattern->elements++;
	}
}

static int compare_starts(const void *a, const void *b)
{
	return *(const int32_t *)a - *(const int32_t *)b;
}

struct pattern *pattern_compile(struct slice source)
{
	struct pattern head = {.intervals = 1}, *p;
	size_t distinct = 1;

	assert(source.len <= PATTERN_MAX);
	read_elements(&(struct reader){&head, false}, source);
	qsort(head.starts, head.intervals, sizeof(*head.starts),
	      compare_starts);
	for (size_t i = 1; i < head.intervals; i++)
		if (head.starts[i] != head.starts[distinct - 1])
			head.starts[distinct++] = head.starts[i];
	head.intervals = distinct;
	head.words = head.elements / WORD_BITS + 1;
	for (size_t c = 0; c < ASCII; c++)
		head.ascii_intervals[c] =
			(uint16_t)find_interval(&head, (int32_t)c);
	p = calloc(1, sizeof(*p) + (ROW_RANGES + head.intervals) * head.words *
					   sizeof(*p->rows));
	if (p == nullptr)
		return nullptr;
	*p = head;
	read_elements(&(struct reader){p, true}, source);
	return p;
}

/* ---- matching ---- */

/* Bit i of `reached` says that the first i elements can match the text so far.
 * Inlining makes a loop of its own for the usual single word. */
[[gnu::always_inline]] static inline bool run(const struct pattern *p,
					      struct slice text, size_t words,
					      uint64_t *reached)
{
	const uint64_t *stars = &p->rows[ROW_STARS * words];
	const uint64_t *negated = &p->rows[ROW_NEGATED * words];
	const uint64_t end = (uint64_t)1 << p->elements % WORD_BITS;
	const uint64_t last_star = stars[words - 1] & end;
	uint64_t any = 1;

	while (text.len != 0 && any != 0 && !(reached[words - 1] & last_star)) {
		const int32_t c = take(&text);
		const bool is_ascii = (size_t)c < ASCII;
		const size_t interval =
			is_ascii ? p->ascii_intervals[c] : find_interval(p, c);
		const size_t class = is_ascii ? (size_t)c : representative(c);
		const uint64_t *ranges =
			&p->rows[(ROW_RANGES + interval) * words];
		const uint64_t *classes =
			&p->rows[(ROW_CLASSES + class) * words];
		uint64_t carry = 0;

		any = 0;
		for (size_t i = 0; i < words; i++) {
			const uint64_t taken =
				reached[i] &
				((ranges[i] | classes[i]) ^ negated[i]);

			reached[i] =
				(reached[i] & stars[i]) | taken << 1 | carry;
			carry = taken >> (WORD_BITS - 1);
			any |= reached[i];
		}
	}
	return (reached[words - 1] & end) != 0;
}

bool pattern_matches(const struct pattern *p, struct slice text)
{
	if (p->words == 1)
		return run(p, text, 1, &(uint64_t){1});
	return run(p, text, p->words, (uint64_t[WORDS_MAX]){1});
}
