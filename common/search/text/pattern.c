/*
 * pattern.c - see pattern.h. fnmatch(3) would need a locale that a server may
 * lack, and ends at a NUL.
 *
 * After a mismatch only the last star takes another character, so the work is
 * at most the product of the two lengths.
 */
#include "search/text/pattern.h"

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

/* An ASCII character of the same classes. */
static wint_t representative(int32_t c)
{
	utf8proc_category_t category = utf8proc_category(c);

	if (c < 0x80)
		return (wint_t)c;
	if (category == UTF8PROC_CATEGORY_CN ||
	    category >= UTF8PROC_CATEGORY_CC)
		return 1;
	if (category >= UTF8PROC_CATEGORY_ZS)
		return ' ';
	if (category >= UTF8PROC_CATEGORY_PC)
		return '.';
	return category == UTF8PROC_CATEGORY_LU ? 'Z' : 'z';
}

/* As in [:alpha:]. False: the set does not go on with a class. */
static bool take_class(struct slice *set, int32_t c, bool *has)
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
	*has |= iswctype(representative(c), wctype(name)) != 0;
	*set = slice_from(*set, len + 4);
	return true;
}

/* After a bracket. One that is never closed is an ordinary character. */
static bool take_set(struct slice *pattern, int32_t c)
{
	struct slice set = *pattern;
	bool negated = skip(&set, '!') || skip(&set, '^'), has = false;

	while (set.len != 0) {
		if (!take_class(&set, c, &has)) {
			int32_t first = take_escaped(&set), last = first;

			if (set.len > 1 && set.data[1] != ']' &&
			    skip(&set, '-'))
				last = take_escaped(&set);
			has |= c >= first && c <= last;
		}
		if (skip(&set, ']')) {
			*pattern = set;
			return has != negated;
		}
	}
	return c == '[';
}

static bool take_match(struct slice *pattern, int32_t c)
{
	if (skip(pattern, '?'))
		return true;
	if (skip(pattern, '['))
		return take_set(pattern, c);
	return pattern->len != 0 && take_escaped(pattern) == c;
}

bool pattern_matches(struct slice pattern, struct slice text)
{
	struct slice after_star = {0}, resume = {0};

	for (;;) {
		if (skip(&pattern, '*')) {
			if (pattern.len == 0)
				return true;
			after_star = pattern;
			resume = text;
		} else if (text.len == 0) {
			return pattern.len == 0;
		} else if (!take_match(&pattern, take(&text))) {
			if (after_star.len == 0)
				return false;
			(void)take(&resume);
			pattern = after_star;
			text = resume;
		}
	}
}
