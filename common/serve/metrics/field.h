/*
 * field.h - the text of HTTP header fields.
 */
#ifndef SERVE_FIELD_H
#define SERVE_FIELD_H

#include "base/slice.h"

#include <strings.h>

static inline struct slice field_trim(struct slice s)
{
	while (s.len != 0 && (*s.data == ' ' || *s.data == '\t')) {
		s.data++;
		s.len--;
	}
	while (s.len != 0 && strchr(" \t", s.data[s.len - 1]) != NULL)
		s.len--;
	return s;
}

/* Compares without regard to case. */
static inline bool field_is(struct slice s, const char *word)
{
	return s.len == strlen(word) && strncasecmp(s.data, word, s.len) == 0;
}

#endif
