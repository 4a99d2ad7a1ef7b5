/*
 * values.c - see values.h.
 */
#include "search/index/values.h"

#include "search/index/postings.h"
#include "search/text/scalar.h"

#include <sys/param.h>
#include <xxhash.h>

struct slice value_term(uint64_t path, struct slice key, char room[WORD_MAX])
{
	struct slice head = value_head(key);

	room[0] = VALUE_MARK;
	put_le64(room + 1, path);
	if (head.len != 0)
		memcpy(room + VALUE_PREFIX, head.data, head.len);
	if (!value_is_long(key))
		return slice_of(room, VALUE_PREFIX + key.len);
	put_le64(room + VALUE_PREFIX + VALUE_HEAD,
		 XXH3_64bits(key.data, key.len));
	return slice_of(room, WORD_MAX);
}

struct term value_find(struct part *p, uint64_t path, struct slice key)
{
	char room[WORD_MAX];

	return terms_find(p, value_term(path, key, room));
}

bool values_are_single(struct part *p, uint64_t path)
{
	struct postings c;

	for (postings_open(&c, p, value_find(p, path, slice_str("")));
	     c.chunk != POSTINGS_END; postings_next(&c))
		if (c.occurrences != c.docs)
			return false;
	return true;
}

void values_open(struct value_range *r, struct part *p, uint64_t path,
		 struct slice from, struct slice to)
{
	struct term_cursor *c = &r->cursor;
	char room[WORD_MAX];
	const char *end;

	terms_seek(c, p, value_term(path, value_head(to), room));
	r->end = c->valid ? c->at : NULL;
	r->last_block = c->block - 1;
	end = c->at;
	if (slice_cmp(value_head(from), value_head(to)) < 0)
		terms_seek(c, p, value_term(path, value_head(from), room));
	r->first_block = c->block - 1;
	r->bytes = (uint64_t)MAX(end - c->at, 0);
}

void values_open_all(struct value_range *r, struct part *p, uint64_t path)
{
	static const char first = SCALAR_NULL, end = SCALAR_END;

	values_open(r, p, path, slice_of(&first, 1), slice_of(&end, 1));
}
