/*
 * json_values.h - the members of a JSON value, for filters and snippets.
 *
 * A path is known by a 64-bit hash of its names, joined by dots. The elements
 * of an array have the path of the array.
 */
#ifndef SEARCH_JSON_VALUES_H
#define SEARCH_JSON_VALUES_H

#include "search/text/json_scan.h"

#define PATH_ROOT 0

/* The path of a member. `escaped`: the name has JSON escapes. It may have dots.
 */
uint64_t path_extend(uint64_t parent, struct slice name, bool escaped);

struct json_values {
	uint64_t path;
	/* A scalar as it is written, or the bracket that opens a container. */
	struct slice text;

	const char *at, *end;
	uint32_t depth;
	uint64_t outer[JSON_NESTING_MAX]; /* paths of the open containers */
	const char *start;
	size_t nflat, next;
	struct json_flat_member flat[JSON_FLAT_MAX];
};

/* The value must pass json_scan_valid(). */
void json_values_begin(struct json_values *v, struct slice value);
/* The same for any text. False: it is not JSON, and has no members. */
bool json_values_open(struct json_values *v, struct slice value);
void json_values_rewind(struct json_values *v);

bool json_values_read(struct json_values *v);

/* To the next member or element, at any depth, that has a path. */
static inline bool json_values_next(struct json_values *v)
{
	const struct json_flat_member *m = &v->flat[v->next];

	if (v->next == v->nflat)
		return v->nflat == 0 && json_values_read(v);
	v->at = m->text.data + m->text.len + (++v->next != v->nflat);
	v->path = m->path;
	v->text = m->text;
	return true;
}

/* The same, to the next one with that path. */
static inline bool json_values_find(struct json_values *v, uint64_t path)
{
	while (v->next < v->nflat && v->flat[v->next].path != path)
		v->next++;
	while (json_values_next(v))
		if (v->path == path)
			return true;
	return false;
}

/* All of the current one. What it contains is then skipped. */
struct slice json_values_take(struct json_values *v);

static inline bool json_is_container(struct slice text)
{
	return *text.data == '{' || *text.data == '[';
}

#endif
