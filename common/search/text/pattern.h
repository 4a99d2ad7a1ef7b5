/*
 * pattern.h - shell patterns over UTF-8 text.
 */
#ifndef SEARCH_PATTERN_H
#define SEARCH_PATTERN_H

#include "base/slice.h"

constexpr size_t PATTERN_MAX = 1024; /* bytes */

struct pattern;

/* The pattern is read as by fnmatch(3) without flags, in a UTF-8 locale. A byte
 * that is not UTF-8 is a character of its own. Release the result with free().
 * NULL: out of memory. */
[[nodiscard]] struct pattern *pattern_compile(struct slice source);

/* Takes time in proportion to the text. Any thread. */
bool pattern_matches(const struct pattern *p, struct slice text);

#endif
