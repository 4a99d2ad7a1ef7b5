/*
 * word_file.c - see word_file.h.
 *
 * Both formats of word2vec begin with the line "WORDS DIMENSIONS". A binary
 * entry is a word, a space, little-endian floats and, from some writers, a
 * newline. Nothing names the format: a file is binary if its first entry is no
 * valid line and has bytes that numbers in text cannot have.
 */
#include "search/text/word_file.h"

#include "base/bytes.h"
#include "base/text.h"
#include "search/text/limits.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <stdlib.h>
#include <unistd.h>

#define BLANKS " \t\r\n"
/* Of a line, or of a word in a binary file. */
#define ENTRY_MAX (1u << 20)

struct reader {
	const char *path;
	word_entry_fn *fn;
	void *arg;

	struct text_input in;
	int error;

	struct buf line;	   /* with a NUL */
	unsigned long long number; /* of that line */
	unsigned dims;
	float numbers[SEARCH_DIMS_MAX];
};

/* ---- input ---- */

/* What is unread: at least n bytes, unless the file ends or r->error is set. */
static struct slice unread(struct reader *r, size_t n)
{
	if (r->error == 0)
		r->error = text_need(&r->in, n);
	return text_unread(&r->in);
}

/* What is unread, up to and with the byte; else the rest, or more than
 * ENTRY_MAX bytes. */
static struct slice unread_until(struct reader *r, char byte)
{
	size_t len = 0;
	int found = r->error != 0 ? r->error
				  : text_find(&r->in, byte, 0, ENTRY_MAX, &len);

	r->error = found < 0 ? found : 0;
	return slice_of(text_unread(&r->in).data,
			found < 0 ? 0 : len + (size_t)found);
}

/* Copies the next line that is not blank to r->line, without taking it. */
static bool peek_line(struct reader *r)
{
	for (;;) {
		struct slice s = unread_until(r, '\n');

		buf_clear(&r->line);
		buf_append_slice(&r->line, s);
		buf_append_char(&r->line, '\0');
		if (buf_failed(&r->line))
			r->error = no_memory();
		if (s.len == 0 || r->error != 0)
			return false;
		if (strspn(r->line.data, BLANKS) != s.len)
			return true;
		text_skip(&r->in, s.len);
		r->number++;
	}
}

static void take_line(struct reader *r)
{
	text_skip(&r->in, r->line.len - 1);
	r->number++;
}

/* ---- text ---- */

static unsigned count_fields(const char *line)
{
	for (unsigned n = 0;; n++) {
		line += strspn(line, BLANKS);
		if (*line == '\0')
			return n;
		line += strcspn(line, BLANKS);
	}
}

/* Whether r->line is a word and n numbers. */
static bool parse_line(struct reader *r, unsigned n)
{
	const char *at = r->line.data + strcspn(r->line.data, BLANKS);

	if (n == 0 || n > SEARCH_DIMS_MAX || r->line.len > ENTRY_MAX)
		return false;
	for (unsigned i = 0; i < n; i++) {
		char *end;

		r->numbers[i] = strtof(at, &end);
		if (end == at || !isfinite(r->numbers[i]))
			return false;
		at = end;
	}
	return at + strspn(at, BLANKS) == r->line.data + r->line.len - 1;
}

static unsigned numbers_in_line(const struct reader *r)
{
	unsigned fields = count_fields(r->line.data);

	return fields != 0 ? fields - 1 : 0;
}

static int too_wide(const struct reader *r, unsigned long long dims)
{
	return err_set(KV_EDATA,
		       "'%s' has vectors of %llu dimensions; the limit is %u",
		       r->path, dims, SEARCH_DIMS_MAX);
}

/* The first line says how many numbers they all have. */
static int read_text(struct reader *r)
{
	int result = 0;

	while (result == 0 && peek_line(r)) {
		if (r->dims == 0)
			r->dims = numbers_in_line(r);
		if (r->dims > SEARCH_DIMS_MAX)
			return too_wide(r, r->dims);
		take_line(r);
		if (!parse_line(r, r->dims))
			return err_set(KV_EDATA,
				       "invalid word vector on line %llu of "
				       "'%s': expected a word and %u numbers",
				       r->number, r->path, r->dims);
		result = r->fn(
			r->arg,
			slice_of(r->line.data, strcspn(r->line.data, BLANKS)),
			r->numbers, r->dims);
	}
	return result;
}

/* ---- binary ---- */

static bool is_binary(struct reader *r, size_t dims)
{
	size_t word, end;
	struct slice s;

	/* The first floats may happen to spell one short number, but hardly
	 * two. */
	if (!peek_line(r) || ((dims == 1 || numbers_in_line(r) > 1) &&
			      parse_line(r, numbers_in_line(r))))
		return false;
	word = unread_until(r, ' ').len;
	end = word + 4 * (dims < SEARCH_DIMS_MAX ? dims : SEARCH_DIMS_MAX);
	s = unread(r, end);
	for (size_t i = word; i < end && i < s.len; i++) {
		unsigned char c = (unsigned char)s.data[i];

		if (c > '~' || (c < ' ' && c != '\t' && c != '\r' && c != '\n'))
			return true;
	}
	return false;
}

static void skip_newlines(struct reader *r)
{
	for (struct slice s; (s = unread(r, 1)).len != 0 && *s.data == '\n';)
		text_skip(&r->in, 1);
}

static bool take_entry(struct reader *r, struct slice *word)
{
	size_t len = unread_until(r, ' ').len, size = len + 4 * (size_t)r->dims;
	struct slice s = unread(r, size);

	if (s.len < size || len == 0 || s.data[len - 1] != ' ')
		return false;
	for (size_t i = 0; i < r->dims; i++) {
		uint32_t bits = get_le32(s.data + len + 4 * i);

		memcpy(&r->numbers[i], &bits, sizeof(bits));
		if (!isfinite(r->numbers[i]))
			return false;
	}
	*word = slice_of(s.data, len - 1);
	text_skip(&r->in, size);
	return true;
}

static int read_binary(struct reader *r, unsigned long long words)
{
	for (unsigned long long i = 0; i < words; i++) {
		struct slice word;
		int result;

		if (!take_entry(r, &word))
			return r->error != 0
				       ? r->error
				       : err_set(KV_EDATA,
						 "invalid or truncated word "
						 "vector %llu of %llu in "
						 "binary "
						 "file '%s': expected a word "
						 "and %u finite floats",
						 i + 1, words, r->path,
						 r->dims);
		result = r->fn(r->arg, word, r->numbers, r->dims);
		if (result != 0)
			return result;
		skip_newlines(r);
	}
	if (unread(r, 1).len != 0)
		return err_set(KV_EDATA,
			       "unexpected data after %llu word vectors in "
			       "binary file '%s'",
			       words, r->path);
	return 0;
}

/* ---- the file ---- */

static bool take_header(struct reader *r)
{
	if (!peek_line(r) || count_fields(r->line.data) != 2)
		return false;
	take_line(r);
	return true;
}

/* Exact bytes are read until it is clear that the file is not binary. */
static int read_entries(struct reader *r)
{
	unsigned long long words = 0, dims = 0;
	struct slice start = unread(r, 1);
	bool has_header = start.len != 0 &&
			  isdigit((unsigned char)*start.data) && take_header(r);
	char *end;

	if (has_header) {
		words = strtoull(r->line.data, &end, 10);
		dims = strtoull(end, NULL, 10);
	}
	if (dims == 0 || !is_binary(r, dims)) {
		text_decode(&r->in);
		if (!has_header)
			(void)take_header(r);
		return read_text(r);
	}
	if (dims > SEARCH_DIMS_MAX)
		return too_wide(r, dims);
	r->dims = (unsigned)dims;
	return read_binary(r, words);
}

int word_file_read(const char *path, word_entry_fn *fn, void *arg)
{
	struct reader r = {.path = path, .fn = fn, .arg = arg};
	int fd = open(path, O_RDONLY | O_CLOEXEC), result;

	if (fd < 0)
		return err_sys(errno, "cannot open '%s'", path);
	text_init(&r.in, fd, path);
	result = read_entries(&r);
	close(fd);
	text_release(&r.in);
	buf_release(&r.line);
	if (result == 0)
		result = r.error;
	if (result == 0 && r.dims == 0)
		return err_set(KV_EDATA, "'%s' has no word vectors", path);
	return result;
}
