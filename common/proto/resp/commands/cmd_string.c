/*
 * cmd_string.c - commands that read and write values: whole, in parts, and as
 * numbers.
 */
#include "base/algo/coroutine.h"
#include "base/number.h"
#include "ops/ops.h"
#include "proto/resp/commands/cmd_lookup.h"
#include "proto/resp/events.h"

#include <math.h>

void cmd_get(struct call *c)
{
	struct item item;

	if (call_get(c, c->argv[1], &item))
		resp_bulk(c->out, item.value);
	else
		call_null(c);
}

void cmd_mget(struct call *c)
{
	call_look_up(c, true);
}

/* What stands behind the value of SET, or the key of GETEX. */
struct options {
	bool nx, xx, get, keep_ttl, persist;
	enum time_unit unit; /* TIME_NONE: no expiry */
	size_t expected;     /* the word after IFEQ; or 0 */
	size_t when;	     /* the word that says it */
};

/* EX, PX, EXAT or PXAT. */
static enum time_unit expiry_unit(struct slice word)
{
	if (word_is(word, "ex"))
		return TIME_SECONDS;
	if (word_is(word, "px"))
		return TIME_MS;
	if (word_is(word, "exat"))
		return TIME_SECONDS_AT;
	if (word_is(word, "pxat"))
		return TIME_MS_AT;
	return TIME_NONE;
}

static bool read_option(struct call *c, size_t *i, bool is_set,
			struct options *o)
{
	struct slice word = c->argv[*i];
	enum time_unit unit = expiry_unit(word);

	if (unit != TIME_NONE) {
		if (o->keep_ttl || o->persist || *i + 1 == c->argc ||
		    (o->unit != TIME_NONE && o->unit != unit))
			return false;
		o->unit = unit;
		o->when = ++*i;
		return true;
	}
	if (is_set && word_is(word, "nx") && !o->xx && o->expected == 0)
		o->nx = true;
	else if (is_set && word_is(word, "xx") && !o->nx && o->expected == 0)
		o->xx = true;
	else if (is_set && word_is(word, "ifeq") && !o->nx && !o->xx &&
		 o->expected == 0 && *i + 1 < c->argc)
		o->expected = ++*i;
	else if (is_set && word_is(word, "get"))
		o->get = true;
	else if (is_set && word_is(word, "keepttl") && !o->persist &&
		 o->unit == TIME_NONE)
		o->keep_ttl = true;
	else if (!is_set && word_is(word, "persist") && !o->keep_ttl &&
		 o->unit == TIME_NONE)
		o->persist = true;
	else
		return false;
	return true;
}

static bool read_options(struct call *c, size_t from, bool is_set,
			 struct options *o)
{
	*o = (struct options){.unit = TIME_NONE};
	for (size_t i = from; i < c->argc; i++) {
		if (!read_option(c, &i, is_set, o)) {
			call_syntax_error(c);
			return false;
		}
	}
	return true;
}

/* Stores a value whose end has perhaps come already. */
static bool set_until(struct call *c, struct slice key, struct slice value,
		      uint64_t expires_ms, bool sets_ttl)
{
	if (expires_ms != 0 && expires_ms <= txn_now(c->txn)) {
		bool existed = call_key_existed(c, key);

		if (!call_delete(c, key))
			return false;
		if (existed)
			call_deleted(c, key);
		return true;
	}
	if (!call_set_string(c, key, value, expires_ms))
		return false;
	if (sets_ttl)
		call_event(c, EVENT_GENERIC, "expire", key);
	return true;
}

static void set_with_options(struct call *c)
{
	struct slice key = c->argv[1];
	struct item old = {0};
	struct options o;
	uint64_t expires = 0;
	bool found, reads;

	if (!read_options(c, 3, true, &o))
		return;
	if (o.unit != TIME_NONE && !call_expiry(c, o.when, o.unit, &expires))
		return;
	reads = o.get || o.expected != 0;
	c->txn->tells_nothing = !reads;
	if (o.keep_ttl && !reads && !o.nx && !o.xx)
		call_renews(c);
	found = (reads || o.nx || o.xx || o.keep_ttl) &&
		(reads ? txn_get(c->txn, key, &old)
		       : txn_get_any(c->txn, key, &old));
	if (o.get && found)
		resp_bulk(c->out, old.value);
	else if (o.get)
		call_null(c);
	if ((o.nx && found) || (o.xx && !found) ||
	    (o.expected != 0 &&
	     !(found && slice_eq(old.value, c->argv[o.expected])))) {
		if (!o.get)
			call_null(c);
		return;
	}
	if (o.keep_ttl && found)
		expires = old.expires_ms;
	if (set_until(c, key, c->argv[2], expires, o.unit != TIME_NONE) &&
	    !o.get)
		call_ok(c);
}

void cmd_set(struct call *c)
{
	if (c->argc > 3)
		set_with_options(c);
	else if (call_set_string(c, c->argv[1], c->argv[2], 0))
		call_ok(c);
}

void cmd_setnx(struct call *c)
{
	struct item item;

	if (txn_get_any(c->txn, c->argv[1], &item))
		resp_integer(c->out, 0);
	else if (call_set_string(c, c->argv[1], c->argv[2], 0))
		resp_integer(c->out, 1);
}

static void set_for(struct call *c, enum time_unit unit)
{
	uint64_t expires;

	if (call_expiry(c, 2, unit, &expires) &&
	    set_until(c, c->argv[1], c->argv[3], expires, true))
		call_ok(c);
}

void cmd_setex(struct call *c)
{
	set_for(c, TIME_SECONDS);
}

void cmd_psetex(struct call *c)
{
	set_for(c, TIME_MS);
}

/* A command changes all or nothing, also between MULTI and EXEC: what cannot
 * be set is found out first. */
static bool set_pairs(struct call *c)
{
	for (size_t i = 1; i < c->argc; i += 2)
		if (!call_check(c, c->argv[i], c->argv[i + 1]))
			return false;
	write_set_expect(&c->txn->writes, c->argc / 2);
	for (size_t i = 1; i < c->argc; i += 2) {
		if (!call_set_string(c, c->argv[i], c->argv[i + 1], 0))
			return false;
		(void)coroutine_spend(1);
	}
	return true;
}

void cmd_mset(struct call *c)
{
	if (c->argc % 2 == 0)
		call_arity_error(c);
	else if (set_pairs(c))
		call_ok(c);
}

void cmd_msetnx(struct call *c)
{
	struct item item;

	if (c->argc % 2 == 0) {
		call_arity_error(c);
		return;
	}
	for (size_t i = 1; i < c->argc; i += 2) {
		if (txn_get_any(c->txn, c->argv[i], &item)) {
			resp_integer(c->out, 0);
			return;
		}
	}
	if (set_pairs(c))
		resp_integer(c->out, 1);
}

void cmd_getset(struct call *c)
{
	cmd_get(c);
	call_set_string(c, c->argv[1], c->argv[2], 0);
}

void cmd_getdel(struct call *c)
{
	uint64_t deleted = 0;

	cmd_get(c);
	if (call_done(c, op_delete(c->txn, c->argv[1], &deleted)) &&
	    deleted != 0)
		call_deleted(c, c->argv[1]);
}

void cmd_getex(struct call *c)
{
	struct slice key = c->argv[1];
	struct options o;
	struct item item;
	uint64_t expires = 0;

	if (!read_options(c, 2, false, &o))
		return;
	call_renews(c);
	if (!call_get_string(c, key, &item)) {
		call_null(c);
		return;
	}
	if (o.unit != TIME_NONE && !call_expiry(c, o.when, o.unit, &expires))
		return;
	resp_bulk(c->out, txn_read_at(c->txn, &item, 0, KV_VALUE_MAX));
	if (o.unit != TIME_NONE)
		(void)call_expire_item(c, key, &item, (int64_t)expires);
	else if (o.persist && item.expires_ms != 0)
		(void)call_persist_item(c, key, &item);
}

void cmd_strlen(struct call *c)
{
	struct item item = {0};

	call_get_string(c, c->argv[1], &item);
	resp_integer(c->out, (int64_t)item_length(&item));
}

void cmd_append(struct call *c)
{
	bool creates = call_creates(c, c->argv[1]);
	uint64_t len = 0;
	int r = op_append(c->txn, c->argv[1], c->argv[2], 0, &len);

	if (!call_check_length(c, len) || !call_done(c, r))
		return;
	call_string_edited(c, creates, "append");
	resp_integer(c->out, (int64_t)len);
}

void cmd_setrange(struct call *c)
{
	struct slice bytes = c->argv[3];
	struct item old = {0};
	int64_t offset;
	size_t len;

	if (!call_int(c, 2, &offset))
		return;
	if (offset < 0) {
		resp_error(c->out, "ERR offset is out of range");
		return;
	}
	txn_get_string(c->txn, c->argv[1], &old);
	if (bytes.len == 0) {
		resp_integer(c->out, (int64_t)item_length(&old));
		return;
	}
	if (!call_check_length(c, (uint64_t)offset + bytes.len))
		return;
	len = (size_t)offset + bytes.len;
	if (len < item_length(&old))
		len = item_length(&old);
	if (!call_done(c, txn_write_at(c->txn, c->argv[1], &old, (size_t)offset,
				       bytes)))
		return;
	call_string_edited(c, !old.found, "setrange");
	resp_integer(c->out, (int64_t)len);
}

void cmd_getrange(struct call *c)
{
	struct item item = {0};
	int64_t start, end, len;

	if (!call_int(c, 2, &start) || !call_int(c, 3, &end))
		return;
	call_get_string(c, c->argv[1], &item);
	len = (int64_t)item_length(&item);
	if (start < 0 && end < 0 && start > end)
		len = 0;
	if (start < 0)
		start = start < -len ? 0 : start + len;
	if (end < 0)
		end = end < -len ? 0 : end + len;
	if (end >= len)
		end = len - 1;
	if (len == 0 || start > end)
		resp_bulk(c->out, slice_of(NULL, 0));
	else
		resp_bulk(c->out, txn_read_at(c->txn, &item, (size_t)start,
					      (size_t)(end - start + 1)));
}

static void add(struct call *c, int64_t by)
{
	bool creates = call_creates(c, c->argv[1]);
	int64_t sum;

	if (!call_done(c, op_add(c->txn, c->argv[1], by, 0, &sum)))
		return;
	call_string_edited(c, creates, "incrby");
	resp_integer(c->out, sum);
}

void cmd_incr(struct call *c)
{
	add(c, 1);
}

void cmd_decr(struct call *c)
{
	add(c, -1);
}

void cmd_incrby(struct call *c)
{
	int64_t by;

	if (call_int(c, 2, &by))
		add(c, by);
}

void cmd_decrby(struct call *c)
{
	int64_t by;

	if (!call_int(c, 2, &by))
		return;
	if (by == INT64_MIN)
		resp_error(c->out, "ERR decrement would overflow");
	else
		add(c, -by);
}

void cmd_incrbyfloat(struct call *c)
{
	struct item item = {0};
	long double value = 0, by;
	char text[FLOAT_TEXT_MAX];
	struct slice sum;

	if ((txn_get(c->txn, c->argv[1], &item) &&
	     !float_from_text(item.value, &value)) ||
	    !float_from_text(c->argv[2], &by)) {
		resp_error(c->out, "ERR value is not a valid float");
		return;
	}
	value += by;
	if (isnan(value) || isinf(value)) {
		resp_error(c->out,
			   "ERR increment would produce NaN or Infinity");
		return;
	}
	sum = txn_copy(c->txn, slice_of(text, float_to_text(text, value)));
	if (sum.len == 0 || !call_set(c, c->argv[1], sum, item.expires_ms))
		return;
	call_string_edited(c, !item.found, "incrbyfloat");
	resp_bulk(c->out, sum);
}
