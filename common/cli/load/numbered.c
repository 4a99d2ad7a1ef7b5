/*
 * numbered.c - see numbered.h.
 */
#include "cli/load/numbered.h"

#include "base/err.h"
#include "cli/load/unchanged.h"
#include "client/client.h"
#include "txn/name.h"

#include <sys/param.h>

#define KEYS_AT_ONCE 512u

static int refuse(struct slice key, const char *why)
{
	return err_set(KV_EDATA,
		       "'%s' exists, and %s: give each file its own "
		       "--prefix, or delete the old rows with --replace",
		       key_text(key, (char[KEY_TEXT_MAX]){0}), why);
}

/* The input may be the beginning of a file that was loaded earlier. */
static int check_next(kv *db, struct slice last)
{
	struct buf next = {0};
	struct request get = {.op = OP_MGET, .keys = &last, .nkeys = 1};
	struct reply reply;
	size_t at = last.len;
	int r;

	if (name_trailing_digits(last) < ROW_KEY_DIGITS)
		return 0;
	buf_append_slice(&next, last);
	if (next.data == NULL)
		return err_no_memory("a key");
	while (--at > last.len - ROW_KEY_DIGITS && next.data[at] == '9')
		next.data[at] = '0';
	next.data[at]++;
	last = buf_slice(&next);
	r = client_ask_any_type(db, &get, &reply);
	if (r == 0 && reply.items->found)
		r = refuse(last, "is not in the input");
	buf_release(&next);
	return r;
}

/* Another import may pass the same check before either writes, and then has the
 * same first new row. A masterless cluster has neither queues nor conditions.
 */
static int require_absent(kv *db, struct change *row)
{
	bool has_conditions = false;
	int r = row != NULL && !client_is_embedded(db)
			? client_has_queues(db, &has_conditions)
			: 0;

	if (r == 0 && has_conditions)
		row->condition = KV_IF_ABSENT;
	return r;
}

int numbered_refuse_race(struct slice key)
{
	return refuse(key, "was stored during this import");
}

int numbered_check(kv *db, struct request *req, bool end)
{
	struct change *rows = req->changes;
	size_t kept = 0, step = KEYS_AT_ONCE;
	int r = req->nchanges > step
			? unchanged_span_is_vacant(db, rows, req->nchanges)
			: 0;
	struct slice last = req->nchanges != 0 ? rows[req->nchanges - 1].key
					       : slice_str("");
	struct change *first_new = r == 1 ? rows : NULL;
	bool has_last = false;

	for (size_t at = 0; r == 0 && at < req->nchanges;) {
		struct slice keys[KEYS_AT_ONCE];
		struct request get = {.op = OP_MGET,
				      .keys = keys,
				      .nkeys = MIN(req->nchanges - at, step)};
		struct reply reply;

		for (size_t i = 0; i < get.nkeys; i++)
			keys[i] = rows[at + i].key;
		r = client_ask_any_type(db, &get, &reply);
		if (r == KV_ETOOBIG && step > 1) {
			step /= 2;
			r = 0;
			continue;
		}
		if (r == KV_EPERM)
			return err_set(
				r,
				"cannot check whether the rows overwrite "
				"others: %s; --force skips the check",
				err_text());
		for (size_t i = 0; r == 0 && i < get.nkeys; i++, at++) {
			const struct item *old = &reply.items[i];

			if (old->found && !old->damaged &&
			    (old->part ||
			     !slice_eq(old->value, rows[at].value)))
				return refuse(keys[i], "has another value");
			has_last = old->found;
			if (!old->found && !old->damaged && first_new == NULL)
				first_new = &rows[kept];
			if (!old->found || old->damaged ||
			    rows[at].expires_ms != 0 || old->expires_ms != 0)
				rows[kept++] = rows[at];
		}
	}
	if (r == 0 && end && has_last)
		r = check_next(db, last);
	if (r == 0)
		req->nchanges = kept;
	return r < 0 ? r : require_absent(db, first_new);
}
