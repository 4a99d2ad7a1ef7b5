/*
 * shortest.h - a double in the notation of Redis 7.2: 19.99, 1e-7, 1e+30.
 */
#ifndef BASE_SHORTEST_H
#define BASE_SHORTEST_H

#include "base/number.h"

/* The text reads back as the same value, and nearly always has the fewest
 * digits that do. Returns its length. Any thread may call this. */
size_t shortest_text(char text[DOUBLE_TEXT_MAX], double value);

#endif
