/*
 * number.h - numbers as Redis reads and writes them: strictly, so that a
 * value is a number only if it is how that number would be written.
 */
#ifndef BASE_NUMBER_H
#define BASE_NUMBER_H

#include "base/slice.h"

#include <stdint.h>

/* "0", "42", "-7": no blanks, no plus, no zeros in front, 64 bits. */
bool int_from_text(struct slice text, int64_t *value);

/* What strtold() takes as a whole, without blanks in front and not "nan". */
bool float_from_text(struct slice text, long double *value);

/* Up to 17 digits behind the point, without zeros at the end; returns the
 * length. The buffer must be FLOAT_TEXT_MAX long. */
#define FLOAT_TEXT_MAX 5120u
size_t float_to_text(char *text, long double value);

/* The same as float_from_text() for a double. */
bool double_from_text(struct slice text, double *value);

/* A bound of a range of scores. It may also have leading blanks, overflow or
 * underflow, or be empty, which is 0. */
bool double_from_lax_text(struct slice text, double *value);

/* As "%.17g"; returns the length. */
#define DOUBLE_TEXT_MAX 32u
size_t double_to_text(char text[DOUBLE_TEXT_MAX], double value);

/* Room for the digits of any number, its sign, and a NUL. */
#define INT_TEXT_MAX 21u
size_t int_to_text(char *text, int64_t value);

#endif
