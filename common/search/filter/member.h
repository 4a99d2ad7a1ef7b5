/*
 * member.h - the values at one path, as keys (text/scalar.h): read from a
 * document, or from the terms of a part.
 */
#ifndef SEARCH_MEMBER_H
#define SEARCH_MEMBER_H

#include "search/index/values.h"
#include "search/query/scope.h"
#include "search/text/json_values.h"
#include "search/text/scalar.h"
#include "txn/where.h"

static inline uint64_t member_path(struct where_word path)
{
	uint64_t hash = PATH_ROOT;

	if (!path.has_quoted_names)
		return path_extend(hash, path.text, path.quote == '"');
	while (path.text.data != NULL) {
		struct where_word name = where_take_name(&path.text);

		hash = path_extend(hash, name.text, name.quote == '"');
	}
	return hash;
}

/* What the name of each such member ends with, for json_glimpse(); or empty. */
static inline struct slice member_last_name(struct where_word path)
{
	const char *dot;

	if (path.has_quoted_names || path.text.len == 0 ||
	    memchr(path.text.data, '\\', path.text.len) != NULL)
		return slice_str("");
	dot = memrchr(path.text.data, '.', path.text.len);
	return dot != NULL ? slice_from(path.text,
					(size_t)(dot + 1 - path.text.data))
			   : path.text;
}

/* As member_path(), but the quotes around names are part of those names if a
 * value that the query may see has such a member. Errors as scan_documents().
 */
[[nodiscard]] int member_resolve(const struct scope *s, struct where_word path,
				 uint64_t *hash);
/* The same for search_query.field, whose unquoted form goes to an empty `room`.
 */
[[nodiscard]] int member_resolve_field(const struct scope *s,
				       struct slice *field, struct buf *room);

/* How to get rid of a value that cannot be compared or added. */
#define MEMBER_REMEDY                                                        \
	"import it with --type and --replace, leave that value out with != " \
	"or a "                                                              \
	"prefix"

/* The keys from one up to, and without, another. */
struct key_span {
	struct slice from, to;
};

/* Whether it is a single key: the next is that key and a NUL. */
static inline bool key_span_is_point(struct key_span span)
{
	return span.to.len == span.from.len + 1 &&
	       span.to.data[span.from.len] == '\0' &&
	       slice_has_prefix(span.to, span.from);
}

/* These return 1 if a value that the query may see has that, 0 or an error. */
[[nodiscard]] int member_is_seen(const struct scope *s, uint64_t path);
[[nodiscard]] int member_has_types(const struct scope *s, uint64_t path,
				   int first, int last);

/* The key is valid during the call. A result other than 0 ends the visit, and
 * is returned. */
typedef int member_key_fn(void *arg, struct slice key);

/* Where an index has the traits of a member's values (text/traits.h). */
static inline struct key_span member_traits_span(void)
{
	static const char ends[] = {SCALAR_END, SCALAR_END + 1};

	return (struct key_span){slice_of(ends, 1), slice_of(ends + 1, 1)};
}

/* These need an index. The first passes to `take` each key of the span for
 * which `is_wanted` returns 1, if a value that the query may see has it. A long
 * key is cut. Without the functions, it returns 1 for the first such key. */
[[nodiscard]] int member_find_keys(const struct scope *s, uint64_t path,
				   struct key_span span,
				   member_key_fn *is_wanted,
				   member_key_fn *take, void *arg);
[[nodiscard]] int member_sees_field(const struct scope *s, struct slice field);

/* Visits the documents of an index that the query may see, selected or not,
 * until a result is not 0. */
[[nodiscard]] int member_visit_all(const struct scope *s,
				   int (*fn)(void *arg, uint64_t hit),
				   void *arg);

/* What reading so many documents of a part costs, in the terms of
 * value_range.bytes. */
uint64_t member_read_cost(const struct part *p, uint64_t docs);

/* Visits the scalars of a live document. `room` is reused between calls.
 * KV_EDAMAGED, KV_ENOMEM, or the error of scope_check(). */
[[nodiscard]] int member_read(const struct scope *s, uint64_t hit,
			      uint64_t path, struct buf *room,
			      member_key_fn *fn, void *arg);

/* The two steps of member_read(). The first opens the document in s->json. One
 * that is not JSON has no members. */
[[nodiscard]] int member_json(const struct scope *s, uint64_t hit);
[[nodiscard]] int member_visit(struct json_values *v, uint64_t path,
			       struct buf *room, member_key_fn *fn, void *arg);

/* The key is that of the term, so a long one is cut. */
typedef int member_term_fn(void *arg, struct slice key, struct term term);

/* Visits the terms of a range from values_open_all(), in either direction. */
[[nodiscard]] int member_walk(const struct scope *s, struct value_range *all,
			      uint64_t path, bool descending,
			      member_term_fn *fn, void *arg);

#endif
