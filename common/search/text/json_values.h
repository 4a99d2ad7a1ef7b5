/*
 * json_values.h - the members of a JSON value, for filters and snippets.
 *
 * A path is known by a 64-bit hash of its names, joined by dots. The elements
 * of an array have the path of the array.
 *
 * Reuse the struct for many values: one that has the layout of the last is read
 * several times faster.
 */
#ifndef SEARCH_JSON_VALUES_H
#define SEARCH_JSON_VALUES_H

#include "search/text/json_scan.h"

#define PATH_ROOT 0

/* A larger value is read in several windows, and its layout is not kept. */
#define JSON_TOKENS_MAX 2048u
#define JSON_LAYOUT_MAX 32768u

/* The path of a member. `escaped`: the name has JSON escapes. It may have dots.
 */
uint64_t path_extend(uint64_t parent, struct slice name, bool escaped);

struct json_token {
	uint64_t path;
	struct slice text;
	uint32_t gap; /* bytes of the layout before it, and its bracket */
	bool is_container;
};

struct json_values {
	uint64_t path;
	/* A scalar as it is written, or the bracket that opens a container. */
	struct slice text;
	const char *start, *end;

	size_t n, next; /* in `tokens` */
	const char *at; /* where the next window begins; NULL: none follows */
	uint64_t next_path;
	bool is_whole;	   /* the window is the first */
	size_t layout_len; /* 0: the tokens have no layout */
	uint32_t last_gap;
	unsigned misses; /* values in a row that had another layout */
	struct json_token tokens[JSON_TOKENS_MAX];
	char layout[JSON_LAYOUT_MAX + sizeof(bytes16)];
	struct json_nesting nesting;
	uint64_t outer[JSON_NESTING_MAX]; /* paths of the open containers */
};

static inline void json_values_init(struct json_values *v)
{
	v->layout_len = v->misses = 0;
}

/* Text that fails json_scan_valid() has no members. */
void json_values_open(struct json_values *v, struct slice value);

/* Instead, for members that are known already: begins a value without any. */
static inline void json_values_assemble(struct json_values *v, bool is_object)
{
	v->start = "{";
	v->end = v->start + is_object;
	v->at = NULL;
	v->n = v->next = v->layout_len = 0;
	v->is_whole = true;
}

/* Adds a token to such a value. False: it has too many. */
static inline bool json_values_put(struct json_values *v, uint64_t path,
				   struct slice text)
{
	if (v->n == JSON_TOKENS_MAX)
		return false;
	v->tokens[v->n++] = (struct json_token){.path = path, .text = text};
	return true;
}

/* For the functions below. False: there is no further token. */
bool json_values_slide(struct json_values *v);
void json_values_restart(struct json_values *v);

static inline void json_values_rewind(struct json_values *v)
{
	if (!v->is_whole)
		json_values_restart(v);
	v->next = 0;
}

/* To the next member or element, at any depth, that has a path. */
static inline bool json_values_next(struct json_values *v)
{
	if (v->next == v->n && (v->at == NULL || !json_values_slide(v)))
		return false;
	v->path = v->tokens[v->next].path;
	v->text = v->tokens[v->next++].text;
	return true;
}

/* The same, to the next one with that path. */
static inline bool json_values_find(struct json_values *v, uint64_t path)
{
	do {
		size_t i = v->next;

		while (i < v->n && v->tokens[i].path != path)
			i++;
		v->next = i;
		if (i < v->n)
			return json_values_next(v);
	} while (v->at != NULL && json_values_slide(v));
	return false;
}

/* Whether the whole value is an object. */
bool json_values_are_object(const struct json_values *v);

/* All of the current one. What it contains is then skipped. */
struct slice json_values_take(struct json_values *v);

/*
 * Looks at a value without parsing it. True: `fn` has returned true for all
 * scalars at paths that end in `name`, and no container is there. It may also
 * get other text that looks like a scalar. False proves nothing.
 */
typedef bool json_dismiss_fn(void *arg, struct slice json);
bool json_glimpse(struct slice value, struct slice name, json_dismiss_fn *fn,
		  void *arg);

static inline bool json_is_container(struct slice text)
{
	return *text.data == '{' || *text.data == '[';
}

#endif
