/*
 * cause.h - why a call failed, for a caller that needs more than the KV_E...
 * code. The cause is kept beside err_text(), and each err_set() clears it.
 */
#ifndef BASE_CAUSE_H
#define BASE_CAUSE_H

#include "base/err.h"

enum cause {
	CAUSE_NONE,
	CAUSE_READ_ONLY_FS,
	CAUSE_NO_SERVER, /* nothing listens at the address */
	CAUSE_CERT_EXPIRED,
	CAUSE_NEEDS_TLS,
	/* Only of replies: client/refusal.c has their messages. */
	CAUSE_WRONG_TYPE,
	CAUSE_NOT_INTEGER,
	CAUSE_LOCK_LOST,
	CAUSE_REPLY_LIMIT,
	CAUSE_NODES_DOWN,
	CAUSE_BAD_CURSOR,
	/* An older server does not accept that field of the request. */
	CAUSE_LACKS_AGAIN,
	CAUSE_LACKS_PROGRESS,
	CAUSE_LIMITS_PROGRESS, /* not in this operation */
	CAUSE_LACKS_SIZES,
	CAUSE_LACKS_WHOLE,
};

/* Returns `code`: return err_because(CAUSE_..., err_set(KV_E..., ...)); */
int err_because(enum cause cause, int code);
enum cause err_cause(void);

/* An error that has to outlast other calls, or go to another thread. */
struct err_saved {
	enum cause cause;
	char text[ERR_TEXT_MAX];
};

void err_save(struct err_saved *e);
int err_restore(int code, const struct err_saved *e); /* returns `code` */

#endif
