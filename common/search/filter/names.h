/*
 * names.h - refusals of members that no value has.
 *
 * The index knows paths only by their hashes, so other names are taken from the
 * first values that the query may see.
 */
#ifndef SEARCH_NAMES_H
#define SEARCH_NAMES_H

#include "search/filter/member.h"

/* For a member that no value has, in a condition with that operator: KV_EDATA
 * if it looks like a typo of another, a formula over others, or a phrase like
 * "a is null". A quoted name is never refused. */
[[nodiscard]] int names_check(const struct scope *s, struct where_word name,
			      enum where_op op);
/* KV_EDATA unless it is quoted, with a similar name if there is one. */
[[nodiscard]] int names_refuse(const struct scope *s, struct where_word name);

/* For a member at which no match has a scalar: KV_EDATA if no value has. */
[[nodiscard]] int names_require(const struct scope *s, struct where_word name,
				uint64_t path);

#endif
