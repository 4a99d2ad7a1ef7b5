/*
 * kv-edit_format.h - recognises the format of a value.
 */
#ifndef CMD_KV_EDIT_FORMAT_H
#define CMD_KV_EDIT_FORMAT_H

#include "base/slice.h"

/* A file name extension with its dot, or "". */
const char *format_extension(struct slice key, struct slice value);

/* Whether a JSON object, array or string has become invalid. If so, err_text()
 * says where. */
bool format_breaks_json(struct slice before, struct slice after);

#endif
