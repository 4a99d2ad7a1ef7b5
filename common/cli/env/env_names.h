/*
 * env_names.h - the names of environment variables that stored keys become.
 */
#ifndef CLI_ENV_NAMES_H
#define CLI_ENV_NAMES_H

#include "base/buf.h"

/* Appends the name for a key without its prefix: letters, by default in upper
 * case, digits, and '_' for any other ASCII character. Returns NULL; or, having
 * appended nothing, why there is no such name. */
const char *env_name_append(struct buf *out, struct slice key, bool keeps_case);

/* Whether env_name_append() can produce this name, apart from * and ?. */
bool env_pattern_is_valid(const char *name);

/* Whether the variable controls a shell, the dynamic linker, the C library, an
 * interpreter, a common tool or kv. kv-security(7) lists them. */
bool env_name_is_protected(const char *name);

#endif
