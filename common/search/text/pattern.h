/*
 * pattern.h - shell patterns over UTF-8 text.
 */
#ifndef SEARCH_PATTERN_H
#define SEARCH_PATTERN_H

#include "base/slice.h"

/* As fnmatch(3) without flags, in a UTF-8 locale. A byte that is not UTF-8 is a
 * character of its own. */
bool pattern_matches(struct slice pattern, struct slice text);

#endif
