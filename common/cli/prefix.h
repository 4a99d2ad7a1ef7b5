/*
 * prefix.h - which keys a command may replace or rename as a prefix.
 *
 * A bare name (txn/name.h) covers itself and its numbered keys. Any other key
 * that begins with it is a neighbour, and the command is refused:
 *
 *	name	covers			neighbours
 *	user	user, user42		users:count, user:42
 *	user:42	user:42SERIAL		user:420, user:42:name
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef CLI_PREFIX_H
#define CLI_PREFIX_H

#include "base/slice.h"
#include "kv.h"

#define ANY_SUFFIX_HELP "let a prefix without a separator cover any key"

struct prefix_choice {
	struct slice name;
	bool any_suffix;    /* it is a plain prefix, and has no neighbours */
	const char *single; /* how to take only the key `name`; or nullptr */
};

/* KV_EDATA if the key lacks the prefix; KV_EUSAGE if it is a neighbour. */
[[nodiscard]] int prefix_check_key(struct prefix_choice p, struct slice key);

/* KV_EUSAGE if the store has a neighbour, or other databases in the prefix. */
[[nodiscard]] int prefix_check_store(struct prefix_choice p, kv *db);

#endif
