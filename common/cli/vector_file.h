/*
 * vector_file.h - a vector that is named on the command line.
 */
#ifndef CLI_VECTOR_FILE_H
#define CLI_VECTOR_FILE_H

#include "base/buf.h"

/* Reads a JSON array of numbers into the empty buffer, as little-endian
 * float32. "-" is standard input. 0, or KV_E... with err_text(). */
int vector_file_read(const char *path, struct buf *vector);

#endif
