/*
 * refusal.c - see refusal.h. The first match counts, and a key may contain any
 * words, so the row whose message quotes one comes first.
 */
#include "client/refusal.h"

/* clang-format off */
static const struct refusal {
	int code;
	const char *words; /* part of the message */
	enum cause cause;
} table[] = {
{KV_EDATA, "' holds ", CAUSE_WRONG_TYPE},
{KV_EDATA, "not an integer", CAUSE_NOT_INTEGER},
{KV_EDATA, "invalid scan cursor", CAUSE_BAD_CURSOR},
{KV_ECONDITION, "under fencing token", CAUSE_LOCK_LOST},
{KV_ECONDITION, "bring the others back first", CAUSE_NODES_DOWN},
{KV_ETOOBIG, "reply limit", CAUSE_REPLY_LIMIT},
{KV_EPERM, "tls:HOST", CAUSE_NEEDS_TLS},
{0},
};
/* clang-format on */

enum cause refusal_cause(const struct reply *reply)
{
	const struct refusal *row = table;

	if (cause_name(reply->cause) != NULL)
		return reply->cause;
	while (row->code != 0 &&
	       (row->code != reply->code || reply->message == NULL ||
		strstr(reply->message, row->words) == NULL))
		row++;
	return row->cause;
}
