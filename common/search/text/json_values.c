/*
 * json_values.c - see json_values.h. The hash is FNV-1a.
 *
 * One pass validates a value and lists its tokens. Its layout is all its bytes
 * but those of the scalars: names, brackets and white space. The rows of a
 * sheet share one, so the next value is first compared with that. If only its
 * scalars differ, it is valid and has the same paths, and nothing is hashed.
 */
#include "search/text/json_values.h"

#include "base/bytes.h"
#include "base/text.h"

#include <assert.h>

uint64_t path_extend(uint64_t parent, struct slice name, bool escaped)
{
	const char *at = name.data, *end = name.data + name.len;
	uint64_t hash = parent == PATH_ROOT ? FNV_BASIS : fnv_add(parent, '.');

	while (at < end) {
		char room[4];
		struct slice bytes = slice_of(at, 1);

		if (escaped && *at == '\\')
			bytes = json_scan_unescape(&at, end, room);
		else
			at++;
		for (size_t i = 0; i < bytes.len; i++)
			hash = fnv_add(hash, bytes.data[i]);
	}
	return hash;
}

/* ---- any value ---- */

static bool opens_container(const char *at, const char *end)
{
	return at != end && json_is_container(slice_of(at, 1));
}

/* `at` is the opening quote of a name that has been validated. */
static uint64_t path_of_name(uint64_t parent, const char *at, const char *end)
{
	uint64_t hash = parent == PATH_ROOT ? FNV_BASIS : fnv_add(parent, '.');
	const char *p = at + 1;

	for (; *p != '"' && *p != '\\'; p++)
		hash = fnv_add(hash, *p);
	if (*p == '"')
		return hash;
	p = json_skip_string(at, end, NULL);
	return path_extend(parent, slice_of(at + 1, (size_t)(p - at) - 2),
			   true);
}

/* Reads from v->at until the window is full. False: the value is invalid. */
static bool read_window(struct json_values *v)
{
	struct json_nesting *n = &v->nesting;
	uint64_t path = v->next_path;
	const char *at = v->at, *end = v->end;
	size_t count = 0;

	do {
		const char *from = at;
		bool is_container = opens_container(at, end);
		unsigned depth = n->depth;

		if ((depth == 0 && !is_container) ||
		    (at = json_step(n, at, end)) == NULL)
			return false;
		if (is_container)
			v->outer[depth] = path;
		if (path != PATH_ROOT)
			v->tokens[count++] = (struct json_token){
				.path = path,
				.text = slice_of(from,
						 (size_t)(n->token_end - from)),
				.is_container = is_container};
		path = n->depth != 0 ? v->outer[n->depth - 1] : PATH_ROOT;
		if (n->name != NULL)
			path = path_of_name(path, n->name, end);
		if (n->depth == 0 && (at = json_skip_space(at, end)) == end)
			at = NULL;
	} while (at != NULL && count < JSON_TOKENS_MAX);
	v->n = count;
	v->next = 0;
	v->at = at;
	v->next_path = path;
	return true;
}

static bool read_first_window(struct json_values *v)
{
	static const char mark[] = "\xef\xbb\xbf";
	struct slice value = slice_of(v->start, (size_t)(v->end - v->start));

	v->at = json_skip_space(
		v->start + (slice_has_prefix(value, slice_str(mark))
				    ? strlen(mark)
				    : 0),
		v->end);
	v->next_path = PATH_ROOT;
	v->nesting.depth = 0;
	v->is_whole = true;
	return read_window(v);
}

bool json_values_slide(struct json_values *v)
{
	v->is_whole = false;
	return read_window(v) && v->n != 0;
}

void json_values_restart(struct json_values *v)
{
	bool is_valid = read_first_window(v);

	assert(is_valid);
}

/* ---- layouts ---- */

/* Where layouts keep changing, only one in this many is kept. */
#define MISSES_MAX 8u

static bool add_gap(struct json_values *v, const char *from, const char *to,
		    uint32_t *gap)
{
	size_t len = (size_t)(to - from);

	if (len > JSON_LAYOUT_MAX - v->layout_len)
		return false;
	memcpy(v->layout + v->layout_len, from, len);
	v->layout_len += len;
	*gap = (uint32_t)len;
	return true;
}

static void keep_layout(struct json_values *v)
{
	const char *at = v->start;
	bool fits = true;

	for (struct json_token *t = v->tokens; t < v->tokens + v->n && fits;
	     t++) {
		fits = add_gap(v, at, t->text.data + t->is_container, &t->gap);
		at = t->text.data + t->text.len;
	}
	if (fits && add_gap(v, at, v->end, &v->last_gap))
		memset(v->layout + v->layout_len, 0, sizeof(bytes16));
	else
		v->layout_len = 0;
}

/* In the following, `last` is 16 bytes before the end of the value. */

static inline bool has_gap(const char *at, const char *last, const char *gap,
			   size_t len)
{
	if (len <= sizeof(bytes16) && at <= last)
		return bytes16_first(bytes16_load(at) != bytes16_load(gap)) >=
		       len;
	return len <= (size_t)(last + sizeof(bytes16) - at) &&
	       bytes_equal(at, gap, len);
}

/* As byte_scan(), but NULL at the end. */
__attribute__((always_inline)) static inline const char *scan(
	const char *at, const char *last, bytes16 (*stops)(bytes16 v))
{
	for (;; at += sizeof(bytes16)) {
		const char *from = at < last ? at : last;
		unsigned mask =
			bytes16_mask(stops(bytes16_load(from))) >> (at - from);

		if (mask != 0)
			return at + __builtin_ctz(mask);
		if (from == last)
			return NULL;
	}
}

static inline bytes16 is_no_digit(bytes16 v)
{
	return (v < '0') | (v > '9');
}

/* The grammar's answer, which is known early for the commonest scalars. */
static inline const char *skip_scalar(const char *at, const char *last)
{
	const char *end = last + sizeof(bytes16), *p;

	if (at == end)
		return NULL;
	if (*at == '"') {
		p = scan(at + 1, last, json_is_quote_or_backslash);
		return p == NULL   ? NULL
		       : *p == '"' ? p + 1
				   : json_skip_rest(p, end, NULL);
	}
	p = scan(at, last, is_no_digit);
	return p != NULL && p != at && *p != '.' && (*p | 0x20) != 'e'
		       ? p
		       : json_skip_literal(at, end, NULL);
}

static bool has_same_layout(struct json_values *v)
{
	const char *at = v->start, *last = v->end - sizeof(bytes16);
	const char *gap = v->layout;

	for (struct json_token *t = v->tokens, *end = t + v->n; t < end; t++) {
		const char *from;

		if (!has_gap(at, last, gap, t->gap))
			return false;
		gap += t->gap;
		at += t->gap;
		from = at - t->is_container;
		if (!t->is_container && (at = skip_scalar(at, last)) == NULL)
			return false;
		t->text = slice_of(from, (size_t)(at - from));
	}
	return (size_t)(v->end - at) == v->last_gap &&
	       bytes_equal(at, gap, v->last_gap);
}

bool json_values_are_object(const struct json_values *v)
{
	const struct slice text = text_without_bom(
		slice_of(v->start, (size_t)(v->end - v->start)));
	const char *at = json_skip_space(text.data, v->end);

	return at != v->end && *at == '{';
}

void json_values_open(struct json_values *v, struct slice value)
{
	v->start = value.len != 0 ? value.data : "";
	v->end = v->start + value.len;
	v->next = 0;
	if (v->layout_len != 0 && value.len >= sizeof(bytes16) &&
	    has_same_layout(v)) {
		v->misses = 0;
		return;
	}
	v->layout_len = 0;
	if (!read_first_window(v) ||
	    (v->at != NULL && !json_scan_valid(value))) {
		v->end = v->start;
		v->at = NULL;
		v->n = 0;
	} else if (v->at == NULL &&
		   (++v->misses < MISSES_MAX || v->misses % MISSES_MAX == 0)) {
		keep_layout(v);
	}
}

struct slice json_values_take(struct json_values *v)
{
	struct slice all = v->text;

	if (!json_is_container(all))
		return all;
	all.len = (size_t)(json_skip_value(all.data, v->end, NULL) - all.data);
	while (json_values_next(v))
		if (v->text.data >= all.data + all.len) {
			v->next--;
			break;
		}
	return all;
}

/* ---- glimpses ---- */

/* `at` follows what may be a name. */
static inline bool dismisses(const char *at, const char *last,
			     json_dismiss_fn *fn, void *arg)
{
	const char *end = last + sizeof(bytes16), *after;

	at = json_skip_space(at, end);
	if (at == end || *at != ':')
		return true;
	at = json_skip_space(at + 1, end);
	after = skip_scalar(at, last);
	return after != NULL && fn(arg, slice_of(at, (size_t)(after - at)));
}

/* Where the name may be, by its first byte and the quote after it. */
static inline unsigned name_mask(const char *at, bytes16 first, size_t len)
{
	return bytes16_mask((bytes16_load(at) == first) &
			    (bytes16_load(at + len) == '"'));
}

bool json_glimpse(struct slice value, struct slice name, json_dismiss_fn *fn,
		  void *arg)
{
	const char *last, *last_name;
	bytes16 first;

	if (name.len == 0 || value.len < name.len + sizeof(bytes16) ||
	    memchr(value.data, '\\', value.len) != NULL)
		return false;
	first = (bytes16){0} + (signed char)*name.data;
	last = value.data + value.len - sizeof(bytes16);
	last_name = last - name.len;
	for (const char *at = value.data; at < last_name + sizeof(bytes16);
	     at += sizeof(bytes16)) {
		unsigned mask = 0;

		while (at < last_name &&
		       (mask = name_mask(at, first, name.len)) == 0)
			at += sizeof(bytes16);
		if (at >= last_name)
			mask = name_mask(last_name, first, name.len) >>
			       (at - last_name);
		for (; mask != 0; mask &= mask - 1) {
			const char *p = at + __builtin_ctz(mask);

			if (bytes_equal(p, name.data, name.len) &&
			    !dismisses(p + name.len + 1, last, fn, arg))
				return false;
		}
	}
	return true;
}
