/*
 * values.h - the terms for the members of JSON values, which filters read. A
 * part has them only if the store has been filtered.
 *
 * A term is VALUE_MARK, the path (text/json_values.h) and a key
 * (text/scalar.h). So the values of a path are adjacent and in order. A long
 * key is cut to its head, and followed by its hash; only the head then sorts
 * it.
 *
 * The term with the empty key occurs in each document that has more than the
 * empty string at the path: twice if it has several values there, or an array.
 * After the values of a path come their traits (text/traits.h).
 */
#ifndef SEARCH_VALUES_H
#define SEARCH_VALUES_H

#include "search/index/terms.h"

/* Each document that is an object has this key at PATH_ROOT. */
#define OBJECT_KEY "{"

#define VALUE_PREFIX 9u
#define VALUE_HEAD (WORD_MAX - VALUE_PREFIX - sizeof(uint64_t))

static inline bool value_is_long(struct slice key)
{
	return key.len > VALUE_HEAD;
}

static inline struct slice value_head(struct slice key)
{
	return value_is_long(key) ? slice_of(key.data, VALUE_HEAD) : key;
}

struct slice value_term(uint64_t path, struct slice key, char room[WORD_MAX]);
struct term value_find(struct part *p, uint64_t path, struct slice key);

/* If true, no document of the part has more than one value at the path. */
bool values_are_single(struct part *p, uint64_t path);

/* The terms of a path from one head up to, and without, another. */
struct value_range {
	struct term_cursor cursor;
	const char *end; /* cursor.at of the first term after them; or NULL */
	uint32_t first_block, last_block;
	uint64_t bytes; /* about what they take with their postings */
};

void values_open(struct value_range *r, struct part *p, uint64_t path,
		 struct slice from, struct slice to);
/* All values of the path. */
void values_open_all(struct value_range *r, struct part *p, uint64_t path);

/* Whether the cursor is at one of them. terms_next() advances it. */
static inline bool values_remain(const struct value_range *r)
{
	return r->cursor.valid && r->cursor.at != r->end;
}

/* Of the cursor's term; empty if it is no value's. */
static inline struct slice values_key(const struct term_cursor *c)
{
	return slice_from(c->text, c->text.len < VALUE_PREFIX ? c->text.len
							      : VALUE_PREFIX);
}

#endif
