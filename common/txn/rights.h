/*
 * rights.h - what a user may do: read or write the keys that begin with a
 * prefix, and give admin commands.
 *
 * As text, which is also how nodes tell each other: the user's name, and behind
 * it words parted by blanks. r:PREFIX, w:PREFIX and rw:PREFIX are about keys;
 * "admin" is about admin commands, and lets its user read all keys. In a
 * prefix, a backslash and three octal digits stand for a byte: a blank is \040,
 * a backslash \134. An empty one is all keys.
 *
 * "script" allows Lua scripts. Only the node that the client is connected to
 * checks it, and older nodes do not know the word, so rights.text lacks it.
 *
 * A request has the rights of whoever asked for it, and its transaction checks
 * them: see txn.h.
 */
#ifndef BASE_RIGHTS_H
#define BASE_RIGHTS_H

#include "txn/request.h"

enum right {
	RIGHT_READ,
	RIGHT_WRITE,
};

/* Sorted, and none of them begins with another. */
struct rights_keys {
	struct slice *prefixes;
	size_t n;
};

struct rights {
	struct slice text; /* name, admin and keys; empty: nobody's */
	const char *name;
	bool admin, scripts;
	struct rights_keys keys[2]; /* by enum right */
};

#define RIGHTS_NAME_MAX 63u
#define RIGHTS_TEXT_MAX 65535u

/* Those of whoever has not said who it is: none. */
extern const struct rights rights_of_nobody;

/* From text that need not end in a NUL. KV_EDATA, KV_ENOMEM. */
int rights_new(struct rights **out, struct slice text);
void rights_free(struct rights *rights); /* NULL is allowed */

/* Whether the user may do that with the key. */
bool rights_allow(const struct rights *rights, enum right right,
		  struct slice key);

/* ... with each key that the range can have. */
bool rights_cover(const struct rights *rights, enum right right,
		  const struct range *range);

/* Part `i` of a range, in its order, of which all may be read; false: there are
 * no more. All that may be read is in one of them. */
bool rights_part(const struct rights *rights, const struct range *range,
		 size_t i, struct range *part);

/* KV_EPERM, with a text that names the user and the key, or how the keys begin.
 */
int rights_refuse(const struct rights *rights, enum right right,
		  struct slice key);
int rights_refuse_range(const struct rights *rights, enum right right,
			const struct range *range);
/* An admin command, if the user may not give any; else 0. NULL: all rights. */
int rights_check_admin(const struct rights *rights);

#endif
