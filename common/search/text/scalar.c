/*
 * scalar.c - see scalar.h.
 *
 * A number is 0.DIGITS times 10 to the EXPONENT, without leading or trailing
 * zeros. A small exponent takes one byte; others take a byte below or above all
 * of those, and eight more. Each further byte is 1 + two digits. A negative
 * number ends with a 0, and has all these bytes inverted.
 *
 * A number whose exponent reaches EXPONENT_MAX has EXPONENT_HUGE in its place,
 * and its text instead of the digits. Such numbers sort by that text.
 */
#include "search/text/scalar.h"

#include "base/bytes.h"
#include "search/text/json_scan.h"

#include <inttypes.h>
#include <sys/param.h>

#define SMALL_EXPONENT 126
#define SMALL_BIAS 128
#define LARGE_BIAS (INT64_C(1) << 62)
#define EXPONENT_MAX (INT64_C(1) << 56)
#define EXPONENT_HUGE (2 * EXPONENT_MAX)

/* No key without a spelling ends with this byte. */
#define SPELLING_END '\200'
#define TIME_BIAS (INT64_C(1) << 36) /* the year 1 is above it */

/* Zeros that are written instead of an exponent. */
#define ZEROS_MAX 20

static const char *const names[] = {[SCALAR_NULL] = "null",
				    [SCALAR_FALSE] = "false",
				    [SCALAR_TRUE] = "true"};

static bool scalar_of_name(struct buf *key, struct slice text)
{
	for (int type = SCALAR_NULL; type <= SCALAR_TRUE; type++) {
		if (slice_eq(text, slice_str(names[type]))) {
			buf_append_char(key, (char)type);
			return true;
		}
	}
	return false;
}

void scalar_of_text(struct buf *key, struct slice text, bool escaped)
{
	const char *at = text.data, *end = text.data + text.len, *escape;
	char room[4];

	buf_append_char(key, SCALAR_STRING);
	while (escaped && (escape = memchr(at, '\\', (size_t)(end - at)))) {
		buf_append(key, at, (size_t)(escape - at));
		at = escape;
		buf_append_slice(key, json_scan_unescape(&at, end, room));
	}
	buf_append(key, at, (size_t)(end - at));
}

/* ---- numbers ---- */

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static bool take_sign(const char **at, const char *end)
{
	return *at < end && (**at == '-' || **at == '+') && *(*at)++ == '-';
}

static bool add_exponent(struct decimal *d, const char *at, const char *end)
{
	bool negative = take_sign(&at, end), has_digit = at < end;
	int64_t n = 0;

	for (; at < end && is_digit(*at); at++)
		n = MIN(10 * n + (*at - '0'), EXPONENT_MAX);
	if (n == EXPONENT_MAX)
		d->exponent = negative ? -EXPONENT_HUGE : EXPONENT_HUGE;
	else
		d->exponent += negative ? -n : n;
	return has_digit && at == end;
}

bool scalar_parse_decimal(struct slice text, struct decimal *d)
{
	const char *at = text.data, *end = at + text.len, *point = NULL;
	bool has_digit = false;

	*d = (struct decimal){.negative = take_sign(&at, end)};
	for (; at < end && (is_digit(*at) || (*at == '.' && point == NULL));
	     at++) {
		has_digit |= *at != '.';
		if (*at == '.')
			point = at;
		else if (*at != '0')
			d->last = at;
		if (d->first == NULL)
			d->first = d->last;
	}
	if (point == NULL)
		point = at;
	if (d->first != NULL)
		d->exponent = point - d->first + (d->first > point);
	return has_digit && (at == end || ((*at | 0x20) == 'e' &&
					   add_exponent(d, at + 1, end)));
}

static void append_exponent(struct buf *key, int64_t exponent)
{
	uint64_t large = htobe64((uint64_t)(exponent + LARGE_BIAS));

	if (imaxabs(exponent) <= SMALL_EXPONENT) {
		buf_append_char(key, (char)(exponent + SMALL_BIAS));
		return;
	}
	buf_append_char(key, exponent < 0 ? '\0' : '\377');
	buf_append(key, &large, sizeof(large));
}

/* 0 after the last. */
static int take_digit(struct decimal *d)
{
	if (d->first > d->last)
		return 0;
	d->first += *d->first == '.';
	return *d->first++ - '0';
}

/* The commonest numbers, in one pass: above 0, with no exponent and no leading
 * zero. False: nothing was appended. */
static inline bool append_plain_number(struct buf *key, struct slice text)
{
	char *to = text.len != 0 && text.len < SMALL_EXPONENT &&
				   *text.data != '0' && *text.data != '.'
			   ? buf_reserve(key, text.len + 2)
			   : NULL;
	size_t digits = 0, kept = 0, whole = text.len;

	for (size_t i = 0; to != NULL && i < text.len; i++) {
		unsigned digit = (unsigned char)text.data[i] - (unsigned)'0';
		char *pair = &to[2 + (digits / 2)];

		if (digit > 9 && (text.data[i] != '.' || whole != text.len))
			return false;
		if (digit > 9) {
			whole = i;
			continue;
		}
		*pair = (char)(digits % 2 == 0 ? 1 + (10 * digit)
					       : (unsigned)*pair + digit);
		digits++;
		kept = digit != 0 ? digits : kept;
	}
	if (to == NULL)
		return false;
	to[0] = SCALAR_POSITIVE;
	to[1] = (char)(whole + SMALL_BIAS);
	buf_advance(key, 2 + ((kept + 1) / 2));
	return true;
}

bool scalar_of_number(struct buf *key, struct slice text)
{
	size_t begin = key->len;
	struct decimal d;

	if (append_plain_number(key, text))
		return true;
	if (!scalar_parse_decimal(text, &d))
		return false;
	if (d.first == NULL) {
		buf_append_char(key, SCALAR_ZERO);
		return true;
	}
	buf_append_char(key, d.negative ? SCALAR_NEGATIVE : SCALAR_POSITIVE);
	append_exponent(key, d.exponent);
	if (imaxabs(d.exponent) == EXPONENT_HUGE) {
		buf_append_slice(
			key, slice_from(text, d.negative || *text.data == '+'));
		d.first = d.last + 1;
	}
	while (d.first <= d.last) {
		int tens = take_digit(&d);

		buf_append_char(key, (char)(1 + 10 * tens + take_digit(&d)));
	}
	if (d.negative)
		buf_append_char(key, '\0');
	for (size_t i = begin + 1; d.negative && i < key->len; i++)
		key->data[i] = (char)~key->data[i];
	return true;
}

/* ---- strings ---- */

void scalar_of_time(struct buf *key, int64_t seconds, uint32_t nanoseconds)
{
	uint64_t biased = (uint64_t)(seconds + TIME_BIAS);
	uint64_t low = htobe64(biased << 32 | nanoseconds);

	buf_append_char(key, SCALAR_TIME);
	buf_append_char(key, (char)(biased >> 32));
	buf_append(key, &low, sizeof(low));
}

static void append_spelling(struct buf *key, enum scalar_spelling kind,
			    struct slice text)
{
	buf_append(key, (char[]){'\0', (char)kind}, 2);
	buf_append_slice(key, text);
	buf_append_char(key, SPELLING_END);
}

void scalar_of_spelling(struct buf *key, struct slice number, struct slice text)
{
	(void)scalar_of_number(key, number);
	append_spelling(key, SPELLING_EQUAL, text);
}

static void append_numeral(struct buf *key, struct slice text)
{
	bool has_point = memchr(text.data, '.', text.len) != NULL;

	(void)scalar_of_number(key, text);
	if (!has_point && text.len > 1 && *text.data == '0')
		append_spelling(key, SPELLING_CODE, text);
	else if (has_point && text.data[text.len - 1] == '0')
		append_spelling(key, SPELLING_EQUAL, text);
}

void scalar_of_string(struct buf *key, struct slice text, bool escaped)
{
	size_t begin = key->len;
	struct time_span time;
	char copy[64];

	scalar_of_text(key, text, escaped);
	if (buf_failed(key) || key->len - begin > sizeof(copy))
		return;
	text = slice_from(buf_slice(key), begin + 1);
	if (text.len == 0 || notation_is_placeholder(text)) {
		key->data[begin] = SCALAR_BLANK;
	} else if (notation_time(text, &time)) {
		text.data = memcpy(copy, text.data, text.len);
		key->len = begin;
		scalar_of_time(key, time.seconds, time.nanoseconds);
		append_spelling(key, SPELLING_EQUAL, text);
	} else if (notation_is_numeral(text)) {
		text.data = memcpy(copy, text.data, text.len);
		key->len = begin;
		append_numeral(key, text);
	} else if (notation_is_figure(text)) {
		key->data[begin] = SCALAR_FIGURE;
	}
}

struct slice scalar_value(struct slice key)
{
	const char *nul;

	if (key.len < 2 || key.data[key.len - 1] != SPELLING_END ||
	    *key.data > SCALAR_TIME)
		return key;
	nul = memrchr(key.data, '\0', key.len - 2);
	return nul != NULL ? slice_of(key.data, (size_t)(nul - key.data)) : key;
}

struct slice scalar_spelling(struct slice key)
{
	size_t at = scalar_value(key).len;

	return at == key.len ? slice_str("")
			     : slice_of(key.data + at + 2, key.len - at - 3);
}

bool scalar_is_code(struct slice key)
{
	const struct slice spelling = scalar_spelling(key);

	return spelling.len != 0 && spelling.data[-1] == SPELLING_CODE;
}

int scalar_magnitude(struct slice key)
{
	const unsigned flip = *key.data == SCALAR_NEGATIVE ? 0xff : 0;

	return *key.data == SCALAR_ZERO
		       ? 0
		       : (int)((unsigned char)key.data[1] ^ flip) - SMALL_BIAS;
}

bool scalar_is_string(struct slice key)
{
	return *key.data >= SCALAR_TIME || scalar_spelling(key).len != 0;
}

void scalar_of_json(struct buf *key, struct slice text)
{
	if (*text.data == '"')
		scalar_of_string(key, slice_of(text.data + 1, text.len - 2),
				 true);
	else if (!scalar_of_number(key, text) && !scalar_of_name(key, text))
		buf_append_char(key, SCALAR_NULL);
}

/* ---- back to text ---- */

/* What follows the type of a number. */
struct encoded {
	struct slice bytes;
	unsigned flip;
};

static unsigned byte_at(struct encoded e, size_t i)
{
	return (unsigned char)e.bytes.data[i] ^ e.flip;
}

/* 0 outside the digits. */
static char digit_at(struct encoded e, int64_t i)
{
	unsigned pair = i >= 0 && (size_t)i < 2 * e.bytes.len
				? byte_at(e, (size_t)i / 2) - 1
				: 0;

	return (char)('0' + (i % 2 == 0 ? pair / 10 : pair) % 10);
}

static bool take_exponent(struct encoded *e, int64_t *exponent)
{
	uint64_t large = 0;

	if (e->bytes.len < 2)
		return false;
	*exponent = (int64_t)byte_at(*e, 0) - SMALL_BIAS;
	e->bytes = slice_from(e->bytes, 1);
	if (imaxabs(*exponent) <= SMALL_EXPONENT)
		return true;
	if (e->bytes.len <= sizeof(large))
		return false;
	for (size_t i = 0; i < sizeof(large); i++)
		large = large << 8 | byte_at(*e, i);
	*exponent = (int64_t)(large & INT64_MAX) - LARGE_BIAS;
	e->bytes = slice_from(e->bytes, sizeof(large));
	return true;
}

static bool write_number(struct buf *out, struct encoded e)
{
	int64_t exponent, n, point;

	if (!take_exponent(&e, &exponent))
		return false;
	if (imaxabs(exponent) == EXPONENT_HUGE) {
		for (size_t i = 0; i < e.bytes.len; i++)
			buf_append_char(out, (char)byte_at(e, i));
		return true;
	}
	n = 2 * (int64_t)e.bytes.len;
	n -= digit_at(e, n - 1) == '0';
	point = exponent < -ZEROS_MAX || exponent > n + ZEROS_MAX ? 1
								  : exponent;
	for (int64_t i = MIN(point - 1, 0); i < MAX(n, point); i++) {
		if (i == point)
			buf_append_char(out, '.');
		buf_append_char(out, digit_at(e, i));
	}
	if (point != exponent)
		buf_printf(out, "e%" PRId64, exponent - 1);
	return true;
}

bool scalar_write(struct buf *out, struct slice key)
{
	int type = key.len != 0 ? *key.data : 0;

	if (scalar_spelling(key).len != 0) {
		buf_append_slice(out, scalar_spelling(key));
		return true;
	}
	switch (type) {
	case SCALAR_NULL:
	case SCALAR_FALSE:
	case SCALAR_TRUE:
		buf_append_str(out, names[type]);
		return true;
	case SCALAR_NEGATIVE:
		buf_append_char(out, '-');
		return key.len > 2 &&
		       write_number(out, (struct encoded){slice_of(key.data + 1,
								   key.len - 2),
							  0xff});
	case SCALAR_ZERO:
		buf_append_char(out, '0');
		return true;
	case SCALAR_POSITIVE:
		return write_number(out,
				    (struct encoded){slice_from(key, 1), 0});
	case SCALAR_FIGURE:
	case SCALAR_STRING:
	case SCALAR_BLANK:
		buf_append_slice(out, slice_from(key, 1));
		return true;
	default:
		return false;
	}
}
