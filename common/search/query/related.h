/*
 * related.h - indexed words that are probably other forms of a word.
 *
 * Two words are related if their common prefix has at least 3 characters and
 * at least 60% of the longer word: "programs" and "programming". That share is
 * their closeness. Words with an ASCII digit are identifiers and have no
 * relatives. The rule knows no language.
 */
#ifndef SEARCH_RELATED_H
#define SEARCH_RELATED_H

#include "search/query/bag.h"

#define RELATED_MAX 8u

/* The closest first; equally close ones in byte order. */
struct related {
	uint32_t n;
	struct relative {
		struct spelling spelling;
		float closeness;
	} list[RELATED_MAX];
};

/*
 * Reads at most 256 dictionary entries of each part, the closest prefixes
 * first. For a user with limited rights the result depends only on readable
 * values, and the work is that of a prefix query.
 *
 * Returns 0, or the error of scope_check().
 */
[[nodiscard]] int related_find(struct related *out, const struct scope *s,
			       struct slice word);

#endif
