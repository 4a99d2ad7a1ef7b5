/*
 * push.c - a key behind all others that begin with a prefix.
 *
 * It ends in the serial number of the write (floor.h), so no two are ever
 * equal, and later ones are higher. Only if there is a key that sorts behind
 * that, for it has another kind of name or comes from another store, the new
 * one begins like it.
 */
#include "base/err.h"
#include "ops/floor.h"
#include "ops/ops.h"

#include <inttypes.h>
#include <stdio.h>

struct last {
	struct txn *t;
	struct slice key; /* empty: there is none */
};

static bool keep(void *arg, struct slice key)
{
	struct last *last = arg;

	last->key = txn_copy(last->t, key);
	return false;
}

/* Whether the base with the digits behind it comes last; then it is *key. */
static bool try_base(struct slice base, const char *digits, struct slice last,
		     char *room, struct slice *key)
{
	memcpy(room, base.data, base.len);
	memcpy(room + base.len, digits, SERIAL_DIGITS);
	*key = slice_of(room, base.len + SERIAL_DIGITS);
	return last.len == 0 || slice_cmp(*key, last) > 0;
}

static int name_key(struct txn *t, struct slice prefix, struct slice last,
		    struct slice *key)
{
	size_t longest = last.len > prefix.len ? last.len : prefix.len;
	char *room = txn_alloc(t, longest + SERIAL_DIGITS),
	     digits[SERIAL_DIGITS + 8];
	struct slice base = last;
	uint64_t serial;
	int r;

	if (room == NULL)
		return txn_no_memory();
	r = floor_issue(t, &serial);
	if (r != 0)
		return r;
	snprintf(digits, sizeof(digits), "%0*" PRIu64, (int)SERIAL_DIGITS,
		 serial);
	if (try_base(prefix, digits, last, room, key))
		return 0;
	/* The last one may have been made like this. */
	base.len = last.len >= prefix.len + SERIAL_DIGITS
			   ? last.len - SERIAL_DIGITS
			   : prefix.len;
	if (!try_base(base, digits, last, room, key))
		(void)try_base(last, digits, last, room, key);
	return 0;
}

int op_push(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;
	const struct range range = {.prefix = c->key, .reverse = true};
	const struct item item = {.value = c->value, .vector = c->vector};
	struct last last = {.t = t};
	int r;

	if (req->rights != NULL &&
	    !rights_cover(req->rights, RIGHT_WRITE, &range))
		return rights_refuse_range(req->rights, RIGHT_WRITE, &range);
	t->rights = NULL;
	r = txn_scan(t, &range, slice_of(NULL, 0), keep, &last);
	if (r == 0)
		r = t->failed;
	if (r == 0)
		r = name_key(t, c->key, last.key, &reply->made);
	reply->count = 1;
	if (r == 0)
		r = txn_set_item(t, reply->made, &item, c->expires_ms);
	if (r == 0 && req->delay_ms != 0)
		r = op_delay_job(t, reply->made, req->delay_ms, reply);
	return r;
}
