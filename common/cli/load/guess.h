/*
 * guess.h - which format input looks like. It serves error messages, and
 * chooses among the formats of a file named .json.
 */
#ifndef LOAD_GUESS_H
#define LOAD_GUESS_H

#include "cli/load/reader.h"

/* By the start of the input; INPUT_FORMATS: none. */
enum input_format guess_format(struct slice start);

#endif
