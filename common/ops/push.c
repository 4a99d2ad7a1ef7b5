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

static int name_key(struct txn *t, struct slice prefix, struct slice *key)
{
	struct range later = {.prefix = prefix, .reverse = true};
	char *room = txn_alloc(t, prefix.len + SERIAL_DIGITS),
	     digits[SERIAL_DIGITS + 8];
	struct last last = {.t = t};
	struct slice base;
	uint64_t serial;
	int r = room != NULL ? floor_issue(t, &serial) : txn_no_memory();

	if (r != 0 || room == NULL)
		return r;
	snprintf(digits, sizeof(digits), "%0*" PRIu64, (int)SERIAL_DIGITS,
		 serial);
	(void)try_base(prefix, digits, last.key, room, key);
	/* Ceph reads all of a range to find its end. */
	later.from = *key;
	r = txn_scan(t, &later, slice_of(NULL, 0), keep, &last);
	if (r != 0 || t->failed != 0 || last.key.len == 0)
		return r != 0 ? r : t->failed;
	room = txn_alloc(t, last.key.len + SERIAL_DIGITS);
	if (room == NULL)
		return txn_no_memory();
	/* The last one may have been made like this. */
	base = last.key;
	base.len = base.len >= prefix.len + SERIAL_DIGITS
			   ? base.len - SERIAL_DIGITS
			   : prefix.len;
	if (!try_base(base, digits, last.key, room, key))
		(void)try_base(last.key, digits, last.key, room, key);
	return 0;
}

int op_push(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;
	const struct range range = {.prefix = c->key};
	const struct item item = {.value = c->value, .vector = c->vector};
	int r;

	if (req->rights != NULL &&
	    !rights_cover(req->rights, RIGHT_WRITE, &range))
		return rights_refuse_range(req->rights, RIGHT_WRITE, &range);
	t->rights = NULL;
	r = name_key(t, c->key, &reply->made);
	reply->count = 1;
	if (r == 0)
		r = txn_set_item(t, reply->made, &item, c->expires_ms);
	if (r == 0 && req->delay_ms != 0)
		r = op_delay_job(t, reply->made, req->delay_ms, reply);
	return r;
}
