/*
 * json_values.c - see json_values.h. The hash is FNV-1a.
 */
#include "search/text/json_values.h"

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

void json_values_rewind(struct json_values *v)
{
	v->path = PATH_ROOT;
	v->at = v->start;
	v->next = v->depth = 0;
}

void json_values_begin(struct json_values *v, struct slice value)
{
	v->start = value.data;
	v->end = value.data + value.len;
	v->nflat = json_scan_flat(value, v->flat);
	json_values_rewind(v);
}

bool json_values_open(struct json_values *v, struct slice value)
{
	json_values_begin(v, value.len != 0 ? value : slice_str(""));
	if (v->nflat != 0 || (value.len != 0 && json_scan_valid(value)))
		return true;
	v->end = v->start;
	return false;
}

/* Also true for the bytes of a byte order mark. */
static bool is_filler(char c)
{
	return (signed char)c <= ' ' || c == ',';
}

static void read_token(struct json_values *v)
{
	const char *from = v->at;

	v->at = json_is_container(slice_of(from, 1))
			? from + 1
			: json_skip_value(from, v->end, NULL);
	assert(v->at != NULL);
	v->text = slice_of(from, (size_t)(v->at - from));
	while (v->at < v->end && is_filler(*v->at))
		v->at++;
}

bool json_values_read(struct json_values *v)
{
	while (v->at < v->end) {
		if (*v->at == '}' || *v->at == ']')
			v->path = v->outer[--v->depth];
		if (*v->at == '}' || *v->at == ']' || is_filler(*v->at)) {
			v->at++;
			continue;
		}
		read_token(v);
		if (v->at < v->end && *v->at == ':') {
			v->path = path_extend(
				v->outer[v->depth - 1],
				slice_of(v->text.data + 1, v->text.len - 2),
				true);
			v->at++;
			continue;
		}
		if (json_is_container(v->text))
			v->outer[v->depth++] = v->path;
		if (v->path != PATH_ROOT)
			return true;
	}
	return false;
}

struct slice json_values_take(struct json_values *v)
{
	if (!json_is_container(v->text))
		return v->text;
	v->at = json_skip_value(v->text.data, v->end, NULL);
	v->depth--;
	return slice_of(v->text.data, (size_t)(v->at - v->text.data));
}
