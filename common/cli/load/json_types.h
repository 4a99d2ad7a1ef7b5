/*
 * json_types.h - applies --type to the members of JSON records, as an import
 * does to the columns of a sheet. All other bytes of a record stay.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef LOAD_JSON_TYPES_H
#define LOAD_JSON_TYPES_H

#include "cli/load/reader.h"

struct json_types;

/* The arguments of --type must outlive the result. */
[[nodiscard]] int json_types_new(struct json_types **out,
				 const struct reader_words *arguments);
void json_types_free(struct json_types *t);

/* Replaces *value by one that lasts until the next call. KV_EDATA: a number may
 * have either decimal mark. */
[[nodiscard]] int json_types_apply(struct json_types *t, struct slice *value);

/* After the last record. KV_EDATA: a type has fitted nothing. */
[[nodiscard]] int json_types_check(const struct json_types *t);

#endif
