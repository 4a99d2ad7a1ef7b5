/*
 * push.c - stores a value under a prefix and the serial number of the write
 * (floor.h), so that later keys sort higher.
 *
 * Where the last key would sort after the new one, its name decides:
 *
 *	last key		new key
 *	q:sub:SERIAL		by the key before it, since q:sub: is a queue
 *	q:name			q:~SERIAL
 *	q:HIGHER		q:HIGHERSERIAL	(it came from another store)
 *
 * No other key is extended: the new one could join a queue with a longer
 * prefix.
 *
 * Several jobs of one push share that key, followed by their positions, which
 * are written like serial numbers.
 */
#include "base/algo/coroutine.h"
#include "base/err.h"
#include "ops/floor.h"
#include "ops/ops.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define AFTER_DIGITS ":"
/* Each nested queue costs a seek. Beyond so many, a job counts as a name. */
#define NESTED_MAX 64u
/* Jobs in one push. A delayed one also has a lock and a state. */
#define JOBS_MAX ((size_t)1000000)
#define DELAYED_JOBS_MAX ((size_t)100000)
#define KEY_BYTES_MAX ((size_t)128 << 20)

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

/* Empty, with txn.failed, if there is no memory. */
static struct slice concat(struct txn *t, struct slice base, const char *suffix)
{
	struct slice end = slice_str(suffix);
	char *key = txn_alloc(t, base.len + end.len);

	if (key == NULL) {
		t->failed = txn_no_memory();
		return slice_str("");
	}
	memcpy(mempcpy(key, base.data, base.len), end.data, end.len);
	return slice_of(key, base.len + end.len);
}

/* Whether it consists of serial numbers, or is empty. */
static bool is_serials(struct slice s)
{
	return name_trailing_digits(s) == s.len && s.len % SERIAL_DIGITS == 0;
}

/* What follows the prefix in the last key with from <= that, below the key `to`
 * unless that is empty. Empty if there is none, or with txn.failed. Ceph reads
 * the whole range. */
static struct slice last_name(struct txn *t, struct slice prefix,
			      const char *from, struct slice to)
{
	const struct range range = {
		.prefix = prefix,
		.from = concat(t, prefix, from),
		.to = to,
		.reverse = true,
	};
	struct last last = {.t = t};
	int r = t->failed == 0
			? txn_scan(t, &range, slice_of(NULL, 0), keep, &last)
			: 0;

	if (r != 0)
		t->failed = r;
	return t->failed == 0 && last.key.len != 0
		       ? slice_from(last.key, prefix.len)
		       : slice_str("");
}

static bool ends_with_separator(struct slice s)
{
	return s.len != 0 && ispunct((unsigned char)s.data[s.len - 1]);
}

/* Whether the name is that of a job in a nested queue: it ends with a serial
 * number that this store has issued. If the prefix ends with a separator, so
 * must that queue's, because older releases put q:nameSERIAL after q:name. */
static bool is_nested(struct slice prefix, struct slice name,
		      const char *serial)
{
	struct slice queue = slice_of(name.data, name.len - SERIAL_DIGITS);

	if (is_serials(name) || name_trailing_digits(name) < SERIAL_DIGITS ||
	    name.data[0] == '~' ||
	    slice_has_prefix(name, slice_str(LAST_CHARACTER)))
		return false;
	return memcmp(name.data + queue.len, serial, SERIAL_DIGITS) <= 0 &&
	       slice_cmp(queue, slice_str(serial)) > 0 &&
	       name_has_word(queue) &&
	       (ends_with_separator(queue) || !ends_with_separator(prefix));
}

static int name_key(struct txn *t, struct slice prefix, struct slice *key)
{
	char digits[SERIAL_DIGITS + 8];
	struct slice name;
	struct item taken;
	uint64_t serial;
	int r = floor_issue(t, &serial);

	if (r != 0)
		return r;
	snprintf(digits, sizeof(digits), "%0*" PRIu64, (int)SERIAL_DIGITS,
		 serial);
	*key = concat(t, prefix, digits);
	name = last_name(t, prefix, digits, slice_str(""));
	for (unsigned i = 0; i < NESTED_MAX && is_nested(prefix, name, digits);
	     i++)
		name = last_name(
			t, prefix, digits,
			slice_of(name.data - prefix.len,
				 prefix.len + name.len - SERIAL_DIGITS));
	if (!is_serials(name)) {
		bool is_high = slice_cmp(name, slice_str("~")) > 0 &&
			       (name.data[0] != '~' ||
				!is_serials(slice_from(name, 1)));

		prefix = concat(t, prefix, is_high ? LAST_CHARACTER : "~");
		*key = concat(t, prefix, digits);
		name = last_name(t, prefix, digits,
				 concat(t, prefix, AFTER_DIGITS));
	}
	if (name.len == 0)
		return t->failed;
	if (is_serials(name)) {
		struct slice last =
			slice_of(name.data - prefix.len, prefix.len + name.len);

		/* The shortest that sorts last, or keys would keep growing. */
		for (size_t len = prefix.len + SERIAL_DIGITS;
		     len <= last.len && slice_cmp(*key, last) <= 0;
		     len += SERIAL_DIGITS)
			*key = concat(t, slice_of(last.data, len), digits);
	} else {
		while (t->failed == 0 && txn_get_any(t, *key, &taken))
			*key = concat(t, *key, digits);
	}
	return t->failed;
}

int push_check_count(struct slice prefix, size_t n, bool delayed)
{
	size_t max = MIN(delayed ? DELAYED_JOBS_MAX : JOBS_MAX,
			 KEY_BYTES_MAX / (prefix.len + SERIAL_DIGITS));

	if (n <= max)
		return 0;
	return err_set(
		KV_ETOOBIG,
		"too many %sjobs for one write: add at most %zu at a time",
		delayed ? "delayed " : "", max);
}

struct slice push_key(struct slice made, size_t i, size_t n, char *key)
{
	size_t len = made.len + (n > 1 ? SERIAL_DIGITS : 0);

	memcpy(key, made.data, made.len);
	for (size_t at = len, rest = i + 1; at > made.len; rest /= 10)
		key[--at] = (char)('0' + rest % 10);
	return slice_of(key, len);
}

static int restore_jobs(struct txn *t, const struct request *req,
			struct reply *reply)
{
	int r = txn_change(t, req->changes, req->nchanges);

	reply->made = txn_copy(t, req->changes[0].key);
	reply->count = req->nchanges;
	return r != 0 ? r
		      : op_delay_jobs(t, req->changes, req->nchanges,
				      DELAY_UNTIL_DUE, reply);
}

/* The caller has listed these keys, so they are deleted without a lookup. */
static int delete_replaced(struct txn *t, const struct request *req)
{
	int r = 0;

	txn_restrict(t, (struct txn_access){.rights = req->rights});
	for (size_t i = 0; r == 0 && i < req->nkeys; i++) {
		r = slice_has_prefix(req->keys[i], req->changes->key)
			    ? err_set(KV_EDATA, "a push cannot delete keys "
						"with its own prefix")
			    : txn_delete(t, req->keys[i]);
		(void)coroutine_spend(1);
	}
	return r;
}

int op_push(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;
	const struct range range = {.prefix = c->key};
	size_t n = req->nchanges, key_size;
	struct change *jobs;
	char *keys;
	int r;

	if (request_restores_jobs(req))
		return restore_jobs(t, req, reply);
	if (req->rights != NULL &&
	    !rights_cover(req->rights, RIGHT_WRITE, &range))
		return rights_refuse_range(req->rights, RIGHT_WRITE, &range);
	t->rights = NULL;
	r = name_key(t, c->key, &reply->made);
	/* No key may begin as these will, or it could be overwritten. */
	while (r == 0 && n > 1 &&
	       last_name(t, reply->made, "", slice_str("")).len != 0)
		reply->made = concat(t, reply->made, "9999999999999999");
	if (r == 0)
		r = t->failed;
	if (r == 0 && n > 1)
		r = push_check_count(reply->made, n, req->delay_ms != 0);
	if (r != 0)
		return r;
	key_size = reply->made.len + SERIAL_DIGITS;
	keys = txn_alloc(t, n * key_size);
	jobs = txn_alloc(t, n * sizeof(*jobs));
	if (keys == NULL || jobs == NULL)
		return txn_no_memory();
	for (size_t i = 0; i < n; i++) {
		jobs[i] = (struct change){
			.key = push_key(reply->made, i, n, keys + i * key_size),
			.value = c[i].value,
			.vector = c[i].vector,
			.expires_ms = c[i].expires_ms,
		};
		(void)coroutine_spend(1);
	}
	reply->count = n;
	r = txn_change(t, jobs, n);
	if (r == 0 && req->delay_ms != 0)
		r = op_delay_jobs(t, jobs, n, req->delay_ms, reply);
	return r != 0 ? r : delete_replaced(t, req);
}
