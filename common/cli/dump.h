/*
 * dump.h - the lines that make a dump: a first one that says what it is,
 * records as JSON, and a last one by which a dump that was cut or changed is
 * told from a whole one.
 *
 *	{"kv_dump":1}
 *	{"key":"a","value":"1"}
 *	{"key":"b","value":"2","expires_ms":1797508800000}
 *	{"kv_dump_end":2,"xxh3":"9d1c6a4d0d2f1e33"}
 *
 * The checksum is XXH3 (64 bits) of all bytes before the last line. The same
 * records and token floor (ops/floor.h) make the same bytes.
 *
 * Version 1 implies FLOOR_DEFAULT. Version 2 is written only for a higher
 * floor, and differs only in its first line:
 *
 *	{"kv_dump":2,"floor":"1002000000000"}
 *
 * Version 3 is written only for part of a store, and adds its range:
 *
 *	{"kv_dump":3,"floor":"1000000000000","prefix":"web:"}
 *
 * Version 4 is written only if jobs are delayed. Their records have "due_ms".
 *
 * kv-set accepts empty input, but refuses a truncated dump. So a program writes
 * DUMP_BEGIN before any work during which it could be killed, and a first line
 * even after a usage error.
 */
#ifndef CLIENT_DUMP_H
#define CLIENT_DUMP_H

#include "proto/json/json_range.h"

#include <stdint.h>

#define DUMP_BEGIN "{\"kv_dump\":"
#define DUMP_FIRST_LINE DUMP_BEGIN "1}\n"

struct dump_header {
	uint64_t floor;
	struct key_range range;
	bool has_delays; /* only for writing */
};

/* Reads the first line, with its newline. The range lives as long as the line
 * and the arena's memory. 0, or KV_E... with err_text(). */
int dump_read_header(struct arena *a, struct slice line, struct dump_header *h);

struct dump_sum;

struct dump_sum *dump_sum_new(void);	  /* NULL: out of memory */
void dump_sum_free(struct dump_sum *sum); /* NULL is allowed */
void dump_sum_reset(struct dump_sum *sum);

/* Adds whole lines, with their newlines: the first line, then records. */
void dump_sum_add(struct dump_sum *sum, struct slice lines);

/* Appends the first line, and adds it. */
void dump_write_header(struct buf *out, struct dump_sum *sum,
		       const struct dump_header *h);

/* Makes the string record that `out` ends with a delayed job, unless `due_ms`
 * is 0. */
void dump_write_due(struct buf *out, uint64_t due_ms);

/* Appends the last line, for what was added. */
void dump_write_end(struct buf *out, struct dump_sum *sum);

bool dump_is_end(struct slice line);

#endif
