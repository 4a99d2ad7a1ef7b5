/*
 * human.c - see human.h.
 */
#include "cli/human.h"

#include <bsd/stdlib.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

static char *scale(char *text, uint64_t n, int flags)
{
	(void)humanize_number(text, 6, (int64_t)MIN(n, INT64_MAX), "",
			      HN_AUTOSCALE, HN_DECIMAL | HN_NOSPACE | flags);
	return text;
}

char *human_bytes(char text[HUMAN_MAX], uint64_t bytes)
{
	return scale(text, bytes, HN_B);
}

char *human_count(char text[HUMAN_MAX], uint64_t n)
{
	return scale(text, n, HN_DIVISOR_1000);
}

char *human_seconds(char text[HUMAN_MAX], uint64_t seconds)
{
	uint64_t s = seconds;

	if (s < 60)
		snprintf(text, HUMAN_MAX, "%" PRIu64 "s", s);
	else if (s < 3600)
		snprintf(text, HUMAN_MAX, "%" PRIu64 "m%02" PRIu64 "s", s / 60,
			 s % 60);
	else if (s < 86400)
		snprintf(text, HUMAN_MAX, "%" PRIu64 "h%02" PRIu64 "m",
			 s / 3600, s / 60 % 60);
	else
		snprintf(text, HUMAN_MAX, "%" PRIu64 "d%02" PRIu64 "h",
			 s / 86400, s / 3600 % 24);
	return text;
}

char *human_us(char text[HUMAN_MAX], uint64_t us)
{
	if (us < 1000)
		snprintf(text, HUMAN_MAX, "%" PRIu64 "us", us);
	else if (us < 999500)
		snprintf(text, HUMAN_MAX, "%.3gms", (double)us / 1e3);
	else if (us < 60000000)
		snprintf(text, HUMAN_MAX, "%.3gs", (double)us / 1e6);
	else
		return human_seconds(text, us / 1000000);
	return text;
}
