/*
 * parse.h - numbers from the command line, strictly: no blanks, no signs where
 * there is none to have, nothing behind the last digit, no locale.
 *
 * 0, or KV_EUSAGE with err_text() naming `what` ("--limit") and the reason.
 */
#ifndef BASE_PARSE_H
#define BASE_PARSE_H

#include <stdint.h>

/* A whole number from min to max. */
int parse_number(const char *what, const char *text, int64_t min, int64_t max,
		 uint64_t *out);

/* Bytes, at least `min`: "1048576", or with a binary suffix K, M, G or T. */
int parse_size(const char *what, const char *text, uint64_t min, uint64_t *out);

/* "90s", "1.5h", "1h30m", "7 days": at least min_ms and at most 1000 years. A
 * plain number is so many times plain_ms, or an error if that is 0. Fractions
 * of a millisecond are rounded up. */
int parse_duration(const char *what, const char *text, uint64_t plain_ms,
		   uint64_t min_ms, uint64_t *ms);

/* Consumes numbers with units. *ambiguous is set to the number of a capital M,
 * which many programs read as months, unless hours or seconds adjoin it. */
bool duration_take(const char **at, uint64_t *ms, const char **ambiguous);
int duration_refuse_capital_m(const char *what, const char *text,
			      const char *number);

#endif
