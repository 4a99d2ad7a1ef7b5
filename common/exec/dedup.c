/*
 * dedup.c - writes that are done once, however often they are asked for.
 *
 * A client that does not learn the outcome of a write asks again, with the same
 * number. What the last write of each client came to is kept under a key of the
 * store's own, set by the same record that did the write: so it is there if and
 * only if the write is, wherever the log goes. It expires, by a deadline in
 * that record.
 *
 * In a cluster, an earlier copy of a retried write may still be on its way
 * through another node. So a retry is remembered even if it changed nothing, or
 * that copy could take effect after the client's reply.
 */
#include "exec/txn_internal.h"

#include "ops/ops.h"

/* number, version, count; behind them the key that was made, if one was. A
 * refusal has its negative code for the version, and its message for the key.
 */
#define VALUE_LEN 24u

#define KEY_PREFIX KEY_SYSTEM_PREFIX "once:"
#define KEY_LEN (sizeof(KEY_PREFIX) - 1 + REQUEST_CLIENT)

static struct slice dedup_key(const struct request *req, char bytes[KEY_LEN])
{
	memcpy(bytes, KEY_PREFIX, sizeof(KEY_PREFIX) - 1);
	memcpy(bytes + sizeof(KEY_PREFIX) - 1, req->once.client.data,
	       REQUEST_CLIENT);
	return slice_of(bytes, KEY_LEN);
}

int dedup_answered(struct store_txn *x, const struct request *req,
		   bool *answered)
{
	struct stored_item item;
	char key[KEY_LEN];
	uint64_t number, seq = 0;
	location l;
	int r;

	if (req->once.client.len != REQUEST_CLIENT || req->once.number == 0)
		return err_set(KV_EUSAGE,
			       "invalid idempotent write: the client ID must "
			       "have 16 bytes and sequence numbers start at 1");
	r = store_find_system(x->s, dedup_key(req, key), &l, &item, &seq);
	if (r == KV_EDAMAGED)
		return err_set(r, "the record of this client's last write is "
				  "damaged: continue with a new client ID");
	if (r != 0 || item.value.len < VALUE_LEN)
		return r == KV_ENOTFOUND ? 0 : r;
	number = get_le64(item.value.data);
	if (req->once.number > number)
		return 0;
	if (req->once.number < number)
		return request_refuse_number(req, number);
	x->reply->version = get_le64(item.value.data + 8);
	x->reply->count = get_le64(item.value.data + 16);
	x->reply->made = slice_of(item.value.data + VALUE_LEN,
				  item.value.len - VALUE_LEN);
	txn_depends(x, seq);
	*answered = true;
	if (x->reply->version <= VERSION_MAX)
		return 0;
	r = request_repeat_refusal(
		&x->txn, req, (int)(int64_t)x->reply->version, x->reply->made);
	x->reply->version = 0;
	x->reply->made = slice_of(NULL, 0);
	return r;
}

static int make_change(struct store_txn *x, const struct request *req,
		       uint64_t version, struct slice made, struct change *c)
{
	char *key = txn_alloc(&x->txn, KEY_LEN + VALUE_LEN + made.len);
	char *value;

	if (key == NULL)
		return txn_no_memory();
	value = key + KEY_LEN;
	put_le64(value, req->once.number);
	put_le64(value + 8, version);
	put_le64(value + 16, x->reply->count);
	if (made.len != 0)
		memcpy(value + VALUE_LEN, made.data, made.len);
	*c = (struct change){
		.key = dedup_key(req, key),
		.value = slice_of(value, VALUE_LEN + made.len),
		.expires_ms = store_now(x->s) + REQUEST_CLIENT_MS,
	};
	return 0;
}

int dedup_remember(struct store_txn *x, const struct request *req)
{
	struct change c;
	int r = make_change(x, req, store_version(x->s) + 1, x->reply->made,
			    &c);

	return r != 0 ? r : write_set_append(&x->txn.writes, &c);
}

/* Not locks, which are requested again while they wait. */
static bool changes_keys(enum op op)
{
	return op == OP_SET || op == OP_DELETE || op == OP_BULK_SET ||
	       op == OP_ADD || op == OP_APPEND || op == OP_PUSH ||
	       op == OP_TOUCH || op == OP_RENAME;
}

static bool depends_on_keys(int code)
{
	return code == 0 || code == KV_ECONDITION || code == KV_ENOTFOUND ||
	       code == KV_EDATA || code == KV_ETOOBIG;
}

int dedup_remember_retry(struct store_txn *x, const struct request *req,
			 int code)
{
	struct store *s = x->s;
	struct err_saved why = {};
	struct change c;
	int r;

	if (commit_is_local(s) || req->once.client.len != REQUEST_CLIENT ||
	    !changes_keys(req->op) || !depends_on_keys(code))
		return code;
	if (code != 0)
		err_save(&why);
	r = make_change(x, req, (uint64_t)(int64_t)code, slice_str(why.text),
			&c);
	if (r == 0)
		r = store_append(s, &c, 1);
	if (r != 0)
		return r;
	txn_depends(x, store_appended(s));
	return code != 0 ? err_restore(code, &why) : 0;
}
