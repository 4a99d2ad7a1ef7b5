/*
 * lookup.h - host name resolution that can be polled and abandoned.
 *
 *	l = lookup_begin(host, &result);
 *	if (l != NULL) {
 *		... poll lookup_fd(l) for POLLIN ...
 *		lookup_finish(l, &result);    or lookup_abandon(l)
 *	}
 *
 * Threads: a lookup belongs to one thread at a time. The child of a fork() must
 * not use its parent's lookups, but may begin its own.
 */
#ifndef BASE_LOOKUP_H
#define BASE_LOOKUP_H

#include "base/inet.h"

/* While this many abandoned lookups still wait for the resolver, new ones fail
 * with LOOKUP_FAILED. */
#define LOOKUP_ABANDONED_MAX 64

enum lookup_status {
	LOOKUP_FOUND,
	LOOKUP_UNKNOWN, /* the name does not exist, or has no address */
	LOOKUP_FAILED,	/* the resolver could not tell */
};

struct lookup_result {
	enum lookup_status status;
	const char *error; /* a static string, unless LOOKUP_FOUND */
	/* Distinct, with port 0. The resolver's first choice comes first, and
	 * then the families alternate (RFC 8305, section 4). */
	struct inet_list addresses;
};

struct lookup;

/* Blocks for as long as the resolver takes. */
void lookup_now(const char *host, struct lookup_result *result);

/* NULL: *result is complete already, because the host is a numeric address or
 * the lookup could not be started. */
struct lookup *lookup_begin(const char *host, struct lookup_result *result);

/* Becomes readable when the result is there. */
int lookup_fd(const struct lookup *l);

/* Each frees the lookup, and its descriptor must no longer be polled. The first
 * waits for the result; the second never waits. */
void lookup_finish(struct lookup *l, struct lookup_result *result);
void lookup_abandon(struct lookup *l);

#endif
