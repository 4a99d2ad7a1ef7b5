/*
 * name.c - see name.h. ops/push.c generates the keys of jobs, and ops/job.c
 * appends ".SERIAL" to a dead letter whose key is taken.
 */
#include "txn/name.h"

#include <assert.h>
#include <ctype.h>
#include <utf8proc.h>

/* A million consecutive serial numbers differ only in these. */
#define LOW_DIGITS 6u

static char last_byte(struct slice s)
{
	assert(s.len != 0);
	return s.data[s.len - 1];
}

static struct slice without_end(struct slice s, size_t n)
{
	assert(n <= s.len);
	return slice_of(s.data, s.len - n);
}

size_t name_trailing_digits(struct slice s)
{
	size_t n = 0;

	while (n < s.len && isdigit((unsigned char)s.data[s.len - 1 - n]))
		n++;
	return n;
}

/* Whether the text begins with a letter, a mark or a number, of *len bytes. */
static bool is_word_character(struct slice text, size_t *len)
{
	utf8proc_int32_t c;
	const utf8proc_ssize_t n = utf8proc_iterate(
		(const uint8_t *)text.data, (utf8proc_ssize_t)text.len, &c);

	*len = n > 0 ? (size_t)n : 1;
	return n > 0 && utf8proc_category(c) >= UTF8PROC_CATEGORY_LU &&
	       utf8proc_category(c) <= UTF8PROC_CATEGORY_NO;
}

bool name_is_bare(struct slice name)
{
	const uint8_t *bytes = (const uint8_t *)name.data;
	size_t at, len;

	if (name.len == 0)
		return false;
	at = name.len - 1;
	if (bytes[at] < 0x80)
		return isalnum(bytes[at]) != 0;
	while (at > 0 && (bytes[at] & 0xc0) == 0x80)
		at--;
	return is_word_character(slice_from(name, at), &len) &&
	       len == name.len - at;
}

bool name_has_word(struct slice name)
{
	for (size_t len; name.len != 0; name = slice_from(name, len))
		if (is_word_character(name, &len))
			return true;
	return false;
}

static struct slice without_dead_serials(struct slice s)
{
	while (s.len > SERIAL_DIGITS &&
	       name_trailing_digits(s) == SERIAL_DIGITS &&
	       s.data[s.len - SERIAL_DIGITS - 1] == '.')
		s.len -= SERIAL_DIGITS + 1;
	return s;
}

/* What stands before the serial numbers at its end; all of it if it has none.
 */
static struct slice without_serials(struct slice s)
{
	const struct slice last = slice_str(LAST_CHARACTER);
	size_t digits = name_trailing_digits(s);

	if (digits == 0 || digits % SERIAL_DIGITS != 0)
		return s;
	s.len -= digits;
	if (s.len != 0 && last_byte(s) == '~')
		return without_end(s, 1);
	if (s.len >= last.len &&
	    slice_eq(slice_from(s, s.len - last.len), last))
		return without_end(s, last.len);
	return s;
}

static bool is_issued(const char digits[SERIAL_DIGITS], uint64_t issued)
{
	uint64_t n = 0;

	for (size_t i = 0; i < SERIAL_DIGITS; i++)
		n = (10 * n) + (uint64_t)(digits[i] - '0');
	return n <= issued;
}

/* `rest` is what follows the name in a key. */
static bool covers(struct slice name, struct slice rest, uint64_t issued)
{
	if (!name_is_bare(name))
		return true;
	rest = without_dead_serials(rest);
	return without_serials(rest).len == 0 ||
	       (name_trailing_digits(rest) == rest.len &&
		(rest.len < SERIAL_DIGITS ||
		 !is_issued(rest.data + rest.len - SERIAL_DIGITS, issued)));
}

bool name_covers(struct slice name, struct slice key, uint64_t issued)
{
	assert(slice_has_prefix(key, name));
	return covers(name, slice_from(key, name.len), issued);
}

bool name_owns(struct slice name, struct slice key)
{
	struct slice rest = slice_from(key, name.len);

	if (!name_covers(name, key, ISSUED_UNKNOWN))
		return false;
	return name_trailing_digits(name) == 0 ||
	       without_serials(without_dead_serials(rest)).len == 0 ||
	       (rest.len == ROW_KEY_DIGITS && rest.data[0] == '0');
}

/* A serial number starts with 0 until the store is restored from a dump. Then
 * it resembles a time in microseconds, so the separator has to match as well.
 */
static bool is_nested(struct slice queue, struct slice rest, uint64_t issued)
{
	struct slice job = without_dead_serials(rest), stem;
	const char *serial;

	if (last_byte(queue) == '.' && name_trailing_digits(job) == 0)
		job = rest; /* the dot was a separator */
	stem = without_serials(job);
	serial = job.data + job.len - name_trailing_digits(job);
	return stem.len != job.len && name_has_word(stem) &&
	       !name_is_bare(stem) &&
	       (last_byte(stem) == last_byte(queue) || *serial == '0') &&
	       is_issued(serial, issued);
}

static bool has_job(struct slice queue, struct slice rest, uint64_t issued)
{
	return name_is_bare(queue) || queue.len == 0
		       ? covers(queue, rest, issued)
		       : !is_nested(queue, rest, issued);
}

bool name_has_job(struct slice queue, struct slice key, uint64_t issued)
{
	assert(slice_has_prefix(key, queue));
	return has_job(queue, slice_from(key, queue.len), issued);
}

enum letter name_letter(const struct queue_names *q, struct slice key)
{
	const struct slice rest = slice_from(key, q->dead.len);
	const bool is_own = has_job(q->prefix, rest, q->issued);

	assert(slice_has_prefix(key, q->dead));
	if (covers(q->dead, rest, q->issued))
		return is_own || q->nested ? LETTER_YES : LETTER_NO;
	return is_own ? LETTER_IF_MARKED : LETTER_NO;
}

struct slice name_foreign_range(struct slice queue, struct slice key)
{
	size_t at = queue.len;

	if (name_trailing_digits(slice_from(key, at)) >= SERIAL_DIGITS)
		return without_end(key, LOW_DIGITS);
	while (at < key.len && isdigit((unsigned char)key.data[at]))
		at++;
	if (!name_is_bare(queue) || at == key.len ||
	    strchr(".~" LAST_CHARACTER, key.data[at]) != NULL)
		return slice_of(NULL, 0);
	return slice_of(key.data, at + 1);
}
