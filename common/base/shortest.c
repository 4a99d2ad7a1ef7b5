/*
 * shortest.c - Grisu2, from Loitsch, "Printing Floating-Point Numbers Quickly
 * and Accurately with Integers" (PLDI 2010). It scales the interval that rounds
 * to the value by a power of ten, and takes digits until they lie inside it. An
 * exact algorithm would sometimes print other digits than Redis.
 */
#include "base/shortest.h"

#include "base/buf.h"

#include <math.h>
#include <pthread.h>

#define POWER_MAX 348
#define POWER_STEP 8
#define FRACTION_BITS_MAX 60 /* leaves four bits for a digit */

__extension__ typedef unsigned __int128 uint128;

/* 10^(i * POWER_STEP - POWER_MAX) is about mantissa * 2^exponent. */
static struct power_of_ten {
	uint64_t mantissa;
	int exponent;
} powers[2 * POWER_MAX / POWER_STEP + 1];

static uint64_t rounded_top(uint128 n)
{
	return (uint64_t)(((n >> 63) + 1) >> 1);
}

static void compute_powers(void)
{
	for (int step = -1; step <= 1; step += 2) {
		uint128 n = (uint128)1 << 127;
		int exponent = -63;

		for (int i = POWER_MAX; i >= 0 && i <= 2 * POWER_MAX;
		     i += step) {
			if (i % POWER_STEP == 0)
				powers[i / POWER_STEP] = (struct power_of_ten){
					rounded_top(n), exponent};
			n = step < 0 ? (n >> 4) / 10 : (n >> 4) * 10;
			for (exponent += 4; n >> 127 == 0; exponent--)
				n <<= 1;
		}
	}
}

/* In fixed point; the unit is 10^exponent. */
struct rounding_interval {
	uint64_t low, value, high;
	int fraction_bits, exponent;
};

static struct rounding_interval interval_of(double positive)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	const uint64_t implicit = (uint64_t)1 << 52;
	int exponent, shift, i;
	uint128 factor;
	uint64_t n;

	pthread_once(&once, compute_powers);
	memcpy(&n, &positive, sizeof(n));
	exponent = n < implicit ? 1 : (int)(n >> 52);
	/* Count in quarters of the last place, where the bounds are whole. */
	n = 4 * (n < implicit ? n : n % implicit + implicit);
	shift = __builtin_clzll(n);
	exponent += 64 - 1075 - 2 - shift;
	i = (-FRACTION_BITS_MAX - exponent - powers[0].exponent) /
	    27; /* 10^8 < 2^27 */
	while (exponent + powers[i].exponent < -FRACTION_BITS_MAX)
		i++;
	factor = (uint128)powers[i].mantissa << shift;
	return (struct rounding_interval){
		.low = rounded_top(factor * (n - (n == 4 * implicit ? 1 : 2))) +
		       1,
		.value = rounded_top(factor * n),
		.high = rounded_top(factor * (n + 2)) - 1,
		.fraction_bits = -exponent - powers[i].exponent,
		.exponent = POWER_MAX - i * POWER_STEP,
	};
}

/* Returns n, where the value is n * 10^exponent. */
static uint64_t significand_of(double positive, int *exponent)
{
	struct rounding_interval r = interval_of(positive);
	uint64_t unit = (uint64_t)1 << r.fraction_bits;
	uint64_t n = r.high >> r.fraction_bits, rest = r.high & (unit - 1);
	uint64_t width = r.high - r.low, excess = r.high - r.value;

	for (*exponent = r.exponent; rest > width; --*exponent) {
		n = n * 10 + (rest * 10 >> r.fraction_bits);
		rest = rest * 10 & (unit - 1);
		width *= 10;
		excess *= 10;
	}
	for (; rest + n % 10 * unit <= width; ++*exponent) {
		rest += n % 10 * unit;
		unit *= 10;
		n /= 10;
	}
	/* Of the numbers of this length, take the nearest to the value. */
	for (; rest + unit / 2 < excess && unit <= width - rest; rest += unit)
		n--;
	return n;
}

size_t shortest_text(char text[DOUBLE_TEXT_MAX], double value)
{
	char buffer[DIGITS_MAX], *p = text;
	int last, first, point; /* as powers of ten */
	struct slice digits;
	bool plain;

	if (value == 0 || !isfinite(value))
		return double_to_text(text, isnan(value) ? NAN : value);
	if (fabs(value) <= 0x1p62 && value == (double)(int64_t)value)
		return int_to_text(text, (int64_t)value);
	digits = u64_digits(significand_of(fabs(value), &last), buffer);
	first = last + (int)digits.len - 1;
	plain = (last > -7 && last < 8) || abs(first) < 4;
	point = plain ? 0 : first;
	if (value < 0)
		*p++ = '-';
	for (int i = first > point ? first : point; i >= last || i >= point;
	     i--) {
		if (i == point - 1)
			*p++ = '.';
		*p++ = (char)(i > first || i < last ? '0'
						    : digits.data[first - i]);
	}
	if (!plain)
		p += snprintf(p, sizeof("e-324"), "e%+d", first % 1000);
	return (size_t)(p - text);
}
