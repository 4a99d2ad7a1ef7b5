/*
 * guess.c - see guess.h.
 */
#include "cli/load/guess.h"

#include "cli/load/env.h"

#define SAMPLE_MAX 4096u
/* Enough to pass the title of a spreadsheet. */
#define LINES_MAX 8u

static bool contains(struct slice s, const char *text)
{
	return memmem(s.data, s.len, text, strlen(text)) != NULL;
}

static struct slice skip_space(struct slice s)
{
	while (s.len != 0 &&
	       (*s.data == ' ' || *s.data == '\t' || *s.data == '\n'))
		s = slice_from(s, 1);
	return s;
}

static enum input_format guess_json(struct slice s)
{
	if (*s.data == '[')
		return (contains(s, "\"flags\"") && contains(s, "\"key\"")) ||
				       (contains(s, "\"Flags\"") &&
					contains(s, "\"Key\""))
			       ? INPUT_CONSUL
			       : INPUT_JSON;
	if (contains(s, "\"header\"") && contains(s, "\"revision\""))
		return INPUT_ETCD;
	return contains(s, "\"key\"") || contains(s, "\"key64\"") ||
			       contains(s, "}\n{")
		       ? INPUT_JSON
		       : INPUT_OBJECT;
}

static bool is_json(struct slice s)
{
	struct slice inner;

	if (s.len == 0 || (*s.data != '{' && *s.data != '['))
		return false;
	inner = skip_space(slice_from(s, 1));
	return inner.len != 0 && *inner.data == (*s.data == '[' ? '{' : '"');
}

static enum input_format guess_lines(struct slice s)
{
	for (unsigned n = 0; n < LINES_MAX && s.len != 0;) {
		const char *end = memchr(s.data, '\n', s.len);
		struct slice line = slice_of(
			s.data, end != NULL ? (size_t)(end - s.data) : s.len);
		struct slice name, rest;

		s = skip_space(slice_from(s, line.len));
		if (*line.data == '#' ||
		    slice_has_prefix(line, slice_str("//")))
			continue;
		if (*line.data == '{' || *line.data == '[')
			break;
		if (env_split(line, &name, &rest))
			return slice_is_word(name, "sep") && rest.len == 1
				       ? INPUT_CSV
				       : INPUT_ENV;
		if (contains(line, "\t"))
			return slice_is_word(line, "key\tvalue") ? INPUT_CSV
								 : INPUT_TSV;
		if (contains(line, ",") || contains(line, ";") ||
		    contains(line, "|"))
			return INPUT_CSV;
		n++;
	}
	return INPUT_FORMATS;
}

static bool is_binary(struct slice s)
{
	for (size_t i = 0; i < s.len; i++)
		if ((unsigned char)s.data[i] < ' ' && s.data[i] != '\0' &&
		    s.data[i] != '\t' && s.data[i] != '\n' && s.data[i] != '\r')
			return true;
	return false;
}

enum input_format guess_format(struct slice start)
{
	const char *nul;

	if (start.len > SAMPLE_MAX)
		start.len = SAMPLE_MAX;
	start = skip_space(start);
	nul = memchr(start.data, '\0', start.len);
	if (nul != NULL &&
	    memchr(start.data, '\t', (size_t)(nul - start.data)) == NULL)
		return is_binary(start) ? INPUT_FORMATS : INPUT_NUL;
	return is_json(start) ? guess_json(start) : guess_lines(start);
}
