/*
 * refusal.c - see refusal.h. The first match counts, and a key may contain any
 * words, so the row whose message quotes one comes first.
 */
#include "client/refusal.h"

/* clang-format off */
static const struct refusal table[] = {
{KV_EDATA, "' holds ", CAUSE_WRONG_TYPE, NULL},
{KV_EDATA, "not an integer", CAUSE_NOT_INTEGER, NULL},
{KV_EDATA, "invalid scan cursor", CAUSE_BAD_CURSOR, NULL},
{KV_ECONDITION, "under fencing token", CAUSE_LOCK_LOST, NULL},
{KV_ECONDITION, "bring the others back first", CAUSE_NODES_DOWN, NULL},
{KV_ETOOBIG, "reply limit", CAUSE_REPLY_LIMIT, NULL},
{KV_EPERM, "tls:HOST", CAUSE_NEEDS_TLS, NULL},
{KV_EDATA, "unknown field 'again'", CAUSE_LACKS_AGAIN, NULL},
{KV_EDATA, "unknown field 'progress'", CAUSE_LACKS_PROGRESS, NULL},
{KV_EDATA, "'progress' is not allowed", CAUSE_LIMITS_PROGRESS, NULL},
{KV_EDATA, "'sizes'", CAUSE_LACKS_SIZES, NULL},
{KV_EDATA, "unknown field 'whole'", CAUSE_LACKS_WHOLE, NULL},
{KV_EDATA, "unknown field 'field'", .too_old_to = "search by field"},
{KV_EDATA, "unknown field 'vector'", .too_old_to = "search by vector"},
{KV_EDATA, "unknown field 'where'", .too_old_to = "filter"},
{KV_EDATA, "unknown field 'sort'", .too_old_to = "sort"},
{KV_EDATA, "unknown field 'count_by'", .too_old_to = "count by a member"},
{KV_EDATA, "unknown field 'sum'", .too_old_to = "sum"},
{KV_EDATA, "unknown field 'quoted_names'",
	.too_old_to = "read quoted names in a path"},
{KV_EDATA, "a condition must be a string",
	.too_old_to = "filter with alternatives"},
{KV_EUSAGE, "invalid path", .too_old_to = "sort by several members"},
{KV_EDATA, "'offset' is not allowed in 'search_embedding'",
	.too_old_to = "skip similar results"},
{0},
};
/* clang-format on */

static const struct refusal *find(const struct reply *reply)
{
	const struct refusal *row = table;

	while (row->code != 0 &&
	       (row->code != reply->code || reply->message == NULL ||
		strstr(reply->message, row->words) == NULL))
		row++;
	return row;
}

struct refusal refusal_of(const struct reply *reply)
{
	if (cause_name(reply->cause) != NULL)
		return (struct refusal){.cause = reply->cause};
	return *find(reply);
}
