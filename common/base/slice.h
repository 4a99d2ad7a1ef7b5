/*
 * slice.h - a run of bytes that somebody else owns.
 *
 * Keys and values are bytes, not strings: they may hold NUL, and nothing here
 * looks for one. A slice is two words, passed by value; it is valid as long as
 * the thing that handed it out says it is.
 */
#ifndef BASE_SLICE_H
#define BASE_SLICE_H

#include <stddef.h>
#include <string.h>

struct slice {
	const char *data;
	size_t len;
};

static inline struct slice slice_of(const void *data, size_t len)
{
	return (struct slice){.data = data, .len = len};
}

static inline struct slice slice_str(const char *s)
{
	return slice_of(s, strlen(s));
}

/* Without its first n bytes, which it has. */
static inline struct slice slice_from(struct slice s, size_t n)
{
	return n != 0 ? slice_of(s.data + n, s.len - n) : s;
}

/* Moves the first `len` bytes of *in to *out; false: it has fewer. */
static inline bool bytes_take(struct slice *in, size_t len, struct slice *out)
{
	if (len > in->len)
		return false;
	*out = slice_of(in->data, len);
	*in = slice_from(*in, len);
	return true;
}

static inline bool slice_eq(struct slice a, struct slice b)
{
	return a.len == b.len &&
	       (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

/* Order of unsigned bytes; a prefix sorts before what it begins. */
static inline int slice_cmp(struct slice a, struct slice b)
{
	size_t n = a.len < b.len ? a.len : b.len;
	int c = n ? (unsigned char)*a.data - (unsigned char)*b.data : 0;

	if (c == 0 && n > 1)
		c = memcmp(a.data, b.data, n);
	if (c != 0)
		return c;
	return (a.len > b.len) - (a.len < b.len);
}

static inline bool slice_has_prefix(struct slice s, struct slice prefix)
{
	return s.len >= prefix.len &&
	       (prefix.len == 0 ||
		memcmp(s.data, prefix.data, prefix.len) == 0);
}

#define WHITE_SPACE " \t\r\n"

static inline bool byte_is_among(char c, const char *set)
{
	while (*set != '\0' && *set != c)
		set++;
	return *set != '\0';
}

/* Without the bytes of `set` at its end, or at both ends. */
static inline struct slice slice_strip_end(struct slice s, const char *set)
{
	while (s.len != 0 && byte_is_among(s.data[s.len - 1], set))
		s.len--;
	return s;
}

static inline struct slice slice_strip(struct slice s, const char *set)
{
	while (s.len != 0 && byte_is_among(s.data[0], set))
		s = slice_from(s, 1);
	return slice_strip_end(s, set);
}

static inline struct slice slice_trim(struct slice s)
{
	return slice_strip(s, " \t");
}

#endif
