/*
 * cause.h - why a call failed, for a caller that needs more than the KV_E...
 * code. The cause is kept beside err_text(), and each err_set() clears it.
 */
#ifndef BASE_CAUSE_H
#define BASE_CAUSE_H

#include "base/err.h"

enum cause {
	CAUSE_NONE,
	/* Replies carry these: as a name to clients, as a number to nodes. */
	CAUSE_NEEDS_TLS,
	CAUSE_WRONG_TYPE,
	CAUSE_NOT_INTEGER,
	CAUSE_LOCK_LOST,
	CAUSE_REPLY_LIMIT,
	CAUSE_NODES_DOWN,
	CAUSE_BAD_CURSOR,
	CAUSE_MAKING_ROOM, /* a refused deletion may fit soon */
	CAUSE_NEEDS_SCAN, /* the reply limit, for a filter that a scan can serve
			   */
	CAUSE_NOT_ADMITTED, /* the server refuses the whole connection */
	/* The others stay in the process. */
	CAUSE_READ_ONLY_FS,
	CAUSE_NO_SERVER, /* nothing listens at the address */
	CAUSE_CERT_EXPIRED,
	CAUSE_NOT_JSON,
	CAUSE_BAD_ELEMENT,  /* of a vector or collection in JSON */
	CAUSE_OTHER_STORE,  /* an archive is not that of this store */
	CAUSE_NOT_ARCHIVED, /* a state is later than the archive's last */
	CAUSE_NOT_RECORD,   /* a JSON object has other members than a record */
};

/* Returns `code`: return err_because(CAUSE_..., err_set(KV_E..., ...)); */
int err_because(enum cause cause, int code);
/* The same in one call. */
#define err_cause_set(cause, ...) err_because(cause, err_set(__VA_ARGS__))
enum cause err_cause(void);

/* NULL: replies do not carry it. */
const char *cause_name(enum cause cause);
enum cause cause_from_name(const char *name);

/* An error that has to outlast other calls, or go to another thread. */
struct err_saved {
	enum cause cause;
	char text[ERR_TEXT_MAX];
};

void err_save(struct err_saved *e);
int err_restore(int code, const struct err_saved *e); /* returns `code` */

#endif
