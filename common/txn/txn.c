/*
 * txn.c - see txn.h.
 */
#include "txn/txn.h"

#include "base/algo/coroutine.h"
#include "base/err.h"
#include "txn/database.h"
#include "txn/typed.h"
#include "txn/vector.h"

#include <utf8proc.h>

int txn_check(struct slice key, struct slice value)
{
	if (key.len == 0)
		return err_set(KV_EUSAGE, "a key must not be empty");
	if (key.len > KV_KEY_MAX)
		return err_set(KV_ETOOBIG,
			       "key too long: %zu bytes, the limit is %u",
			       key.len, KV_KEY_MAX);
	if (value.len > KV_VALUE_MAX)
		return err_set(KV_ETOOBIG,
			       "value too large: %zu bytes, the limit is %u",
			       value.len, KV_VALUE_MAX);
	return key_is_system(key) ? key_refuse_system() : 0;
}

bool txn_may_get(struct txn *t, struct slice key)
{
	bool reads = rights_allow(t->rights, RIGHT_READ, key), writes;

	if (reads && !t->writes_all)
		return true;
	writes = rights_allow(t->rights, RIGHT_WRITE, key);
	if (t->writes_all && !writes)
		t->failed = rights_refuse(t->rights, RIGHT_WRITE, key);
	else if (!reads && !(t->tells_nothing && writes))
		t->failed = rights_refuse(t->rights, RIGHT_READ, key);
	else
		return true;
	return false;
}

bool txn_item_of(struct txn *t, const struct change *c, struct item *item)
{
	if (c->kind != CHANGE_SET ||
	    (c->expires_ms != 0 &&
	     c->expires_ms <= (t->ops->expired_to != NULL
				       ? t->ops->expired_to(t)
				       : txn_now(t))))
		return false;
	*item = (struct item){
		.key = c->key,
		.value = c->value,
		.vector = c->vector,
		.version = t->version,
		.expires_ms = c->expires_ms,
		.found = true,
		.typed = c->typed,
	};
	return true;
}

bool txn_get_slow(struct txn *t, struct slice key, struct item *item)
{
	struct change *own;

	if (t->rights != NULL && !txn_may_get(t, key))
		return false;
	if (write_set_find(&t->writes, key, &own) != 0) {
		t->failed = KV_ENOMEM;
		return false;
	}
	return own != NULL
		       ? txn_item_of(t, own, item)
		       : !txn_has_cleared(t, key) && t->ops->get(t, key, item);
}

__attribute__((noinline)) static int check_vector_set(struct txn *t,
						      const struct change *c)
{
	int r = txn_check(c->key, c->value);

	t->has_vectors = true;
	return r != 0 ? r : vector_check(c->vector);
}

bool txn_refuse_type(struct txn *t, struct slice key)
{
	char text[KEY_TEXT_MAX];

	t->wrong_type = true;
	t->failed = err_cause_set(CAUSE_WRONG_TYPE, KV_EDATA,
				  "'%s' holds the wrong type of value for this "
				  "operation",
				  key_text(key, text));
	return false;
}

__attribute__((noinline)) static int check_types(struct txn *t,
						 const struct change *c)
{
	struct slice name;
	int r = c->typed ? capability_check(t->ops->capabilities, CAN_TYPES)
			 : 0;

	t->uses_types = true;
	if (r != 0 || !key_has_database(c->key))
		return r;
	return key_database(c->key, &name) == 0 ? key_refuse_system() : 0;
}

int txn_check_change(struct txn *t, const struct change *c)
{
	int r;

	if (t->rights != NULL && !rights_allow(t->rights, RIGHT_WRITE, c->key))
		return rights_refuse(t->rights, RIGHT_WRITE, c->key);
	if (t->own)
		return 0;
	if (c->kind == CHANGE_SET && (c->typed || key_has_database(c->key)) &&
	    (r = check_types(t, c)) != 0)
		return r;
	if (c->kind == CHANGE_SET)
		return c->vector.len == 0 ? txn_check(c->key, c->value)
					  : check_vector_set(t, c);
	return key_is_system(c->key) ? key_refuse_system() : 0;
}

int txn_change(struct txn *t, struct change *changes, size_t n)
{
	int r = 0;

	if (t->wrong_type)
		return KV_EDATA;
	if (n == 1) {
		r = txn_check_change(t, changes);
		/* A deletion of a key that cannot exist is dropped. */
		return r != 0 || changes->key.len - 1 >= KV_KEY_MAX
			       ? r
			       : write_set_put(&t->writes, changes);
	}
	for (size_t i = 0; i < n && r == 0; i++) {
		r = txn_check_change(t, &changes[i]);
		if (r == 0 && i % 8 == 0)
			r = coroutine_spend(1);
	}
	return r != 0 ? r : write_set_put_all(&t->writes, changes, n);
}

struct slice txn_copy(struct txn *t, struct slice bytes)
{
	char *copy = txn_alloc(t, bytes.len);

	if (copy == NULL)
		t->failed = txn_no_memory();
	else if (bytes.len != 0)
		memcpy(copy, bytes.data, bytes.len);
	return slice_of(copy, copy != NULL ? bytes.len : 0);
}

int txn_no_memory(void)
{
	return err_set(KV_ENOMEM, "out of memory for a transaction: split it, "
				  "or raise the server's --max-memory");
}

int key_refuse_system(void)
{
	return err_set(KV_EUSAGE,
		       "keys with prefix \\xff\\xffkv: are reserved");
}

bool request_has_conditions(const struct request *req)
{
	if (req->lock.len != 0)
		return true;
	for (size_t i = 0; i < req->nchanges; i++)
		if (req->changes[i].condition != KV_ALWAYS)
			return true;
	return false;
}

bool request_has_vectors(const struct request *req)
{
	for (size_t i = 0; i < req->nchanges; i++)
		if (req->changes[i].vector.len != 0)
			return true;
	return false;
}

int request_refuse_number(const struct request *req, uint64_t last)
{
	return err_set(KV_EUSAGE,
		       "the client has already used sequence number %llu and "
		       "cannot go back to %llu",
		       (unsigned long long)last,
		       (unsigned long long)req->once.number);
}

size_t reply_size(const struct reply *reply)
{
	size_t size = reply->encoded.len;

	for (size_t i = 0; i < reply->nitems; i++)
		size += item_bytes(&reply->items[i]);
	return size;
}

struct slice key_tag(struct slice key)
{
	const char *open = key.len != 0 ? memchr(key.data, '{', key.len) : NULL;
	const char *close;

	if (open == NULL)
		return key;
	close = memchr(open, '}', key.len - (size_t)(open - key.data));
	if (close == NULL || close == open + 1)
		return key;
	return slice_of(open + 1, (size_t)(close - open - 1));
}

/* The length of the printable non-ASCII character at the start of `s`, or 0. */
static size_t printable_utf8(const char *s, size_t len)
{
	utf8proc_int32_t c;
	utf8proc_ssize_t n = utf8proc_iterate((const utf8proc_uint8_t *)s,
					      (utf8proc_ssize_t)len, &c);

	return n > 0 && c >= 0xa0 ? (size_t)n : 0;
}

/* As kv-get escapes it; at most 4 bytes and a NUL. Returns the length. */
static int escape_byte(char *to, unsigned char c)
{
	static const char special[] = "\\\t\n\r", letters[] = "\\tnr";
	const char *at = c != 0 ? strchr(special, c) : NULL;

	if (at != NULL)
		return snprintf(to, 5, "\\%c", letters[at - special]);
	return snprintf(to, 5, c >= ' ' && c <= '~' ? "%c" : "\\%03o", c);
}

char *key_text(struct slice key, char text[KEY_TEXT_MAX])
{
	char *to = text;
	size_t at = 0;

	while (at < key.len && at < KEY_TEXT_SHOWN) {
		size_t n = printable_utf8(key.data + at, key.len - at);

		if (n != 0)
			to = mempcpy(to, key.data + at, n);
		else
			to += escape_byte(to, (unsigned char)key.data[at]);
		at += n != 0 ? n : 1;
	}
	snprintf(to, 4, "%s", at < key.len ? "..." : "");
	return text;
}
