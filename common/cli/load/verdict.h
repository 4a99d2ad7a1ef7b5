/*
 * verdict.h - whether the store already has a record. Every load and restore
 * that leaves out unchanged keys decides it here.
 */
#ifndef LOAD_VERDICT_H
#define LOAD_VERDICT_H

#include "cli/out.h"
#include "txn/request.h"

enum verdict : uint8_t {
	VERDICT_SAME,
	VERDICT_ADD,
	VERDICT_CHANGE,
	VERDICT_UNFINISHED, /* the store has only a collection's first parts */
	VERDICT_DELETE,
	VERDICTS,
};

/* Whether they agree in type, value, vector and expiry time, and the item is
 * intact. For a collection, both are one part. */
bool record_is_stored(const struct change *record, const struct item *item);

/* Whether a write that left out unchanged keys was refused for that, so that
 * the whole one may work: another client has changed one of them, the
 * conditions are too many, the server does not know "keep", or the vectors get
 * another length.
 */
static inline bool needs_whole_write(int code)
{
	return code == KV_ECONDITION || code == KV_ETOOBIG ||
	       code == KV_EUSAGE || code == KV_EDATA;
}

/* Prints the line of --dry-run for a key that differs. 0 or KV_E... */
[[nodiscard]] int verdict_print(struct out *out, enum verdict verdict,
				struct slice key);

#endif
