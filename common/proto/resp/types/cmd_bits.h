/*
 * cmd_bits.h - strings as bitmaps. Bit 0 is the highest bit of the first byte.
 */
#ifndef PROTO_RESP_CMD_BITS_H
#define PROTO_RESP_CMD_BITS_H

#include "proto/resp/command.h"

/* A bit offset; with a `width`, also #N for N times that. False: the error has
 * been written. */
bool call_bit_offset(struct call *c, struct slice word, unsigned width,
		     uint64_t *offset);

/* cmd_bitfield.c */
command_fn cmd_bitfield;

#endif
