/*
 * number.c - see number.h.
 */
#include "base/number.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>

bool int_from_text(struct slice text, int64_t *value)
{
	bool negative = text.len > 1 && text.data[0] == '-';
	uint64_t limit = (uint64_t)INT64_MAX + negative, v = 0;
	size_t i = negative;

	if (text.len == 0 || text.len >= INT_TEXT_MAX)
		return false;
	if (text.data[i] == '0') {
		*value = 0;
		return text.len == 1;
	}
	for (; i < text.len; i++) {
		unsigned digit = (unsigned)(text.data[i] - '0');

		if (digit > 9 || v > (limit - digit) / 10)
			return false;
		v = v * 10 + digit;
	}
	*value = (int64_t)(negative ? 0 - v : v);
	return true;
}

bool float_from_text(struct slice text, long double *value)
{
	char copy[FLOAT_TEXT_MAX], *end;

	if (text.len == 0 || text.len >= sizeof(copy) ||
	    isspace((unsigned char)text.data[0]))
		return false;
	memcpy(copy, text.data, text.len);
	copy[text.len] = '\0';
	errno = 0;
	*value = strtold(copy, &end);
	if (end != copy + text.len || isnan(*value))
		return false;
	return errno != ERANGE || (!isinf(*value) && *value != 0);
}

size_t float_to_text(char *text, long double value)
{
	int printed = snprintf(text, FLOAT_TEXT_MAX, "%.17Lf", value);
	size_t len = printed > 0 && (unsigned)printed < FLOAT_TEXT_MAX
			     ? (size_t)printed
			     : 0;

	if (memchr(text, '.', len) != NULL) {
		while (text[len - 1] == '0')
			len--;
		if (text[len - 1] == '.')
			len--;
	}
	if (len == 2 && text[0] == '-' && text[1] == '0') {
		text[0] = '0';
		len = 1;
	}
	return len;
}

/* Sets errno as strtod() does. */
bool double_from_lax_text(struct slice text, double *value)
{
	char copy[FLOAT_TEXT_MAX], *end;

	if (text.len >= sizeof(copy))
		return false;
	if (text.len != 0)
		memcpy(copy, text.data, text.len);
	copy[text.len] = '\0';
	*value = strtod(copy, &end);
	return end == copy + text.len && !isnan(*value);
}

bool double_from_text(struct slice text, double *value)
{
	int64_t whole;

	if (int_from_text(text, &whole)) {
		*value = (double)whole;
		return true;
	}
	errno = 0;
	return text.len != 0 && !isspace((unsigned char)text.data[0]) &&
	       double_from_lax_text(text, value) &&
	       (errno != ERANGE || (!isinf(*value) && *value != 0));
}

size_t double_to_text(char text[DOUBLE_TEXT_MAX], double value)
{
	/* Most scores are whole numbers, which print several times faster. */
	if (value != 0 && fabs(value) < 1e17 && value == (double)(int64_t)value)
		return int_to_text(text, (int64_t)value);
	return (size_t)snprintf(text, DOUBLE_TEXT_MAX, "%.17g", value);
}

size_t int_to_text(char *text, int64_t value)
{
	return (size_t)snprintf(text, INT_TEXT_MAX, "%lld", (long long)value);
}
