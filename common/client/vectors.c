/*
 * vectors.c - the functions of kv.h that store and read a key's vector.
 */
#include "base/err.h"
#include "client/client.h"
#include "txn/vector.h"

#include <stdlib.h>

int kv_set_vector(kv *db, const void *key, size_t key_len, const void *value,
		  size_t value_len, const float *vector, size_t dims,
		  const struct kv_write *write, uint64_t *version)
{
	struct kv_write w = write != NULL ? *write : (struct kv_write){0};
	struct change change = {
		.key = slice_of(key, key_len),
		.value = slice_of(value, value_len),
		.expires_ms = client_expiry(w.ttl_ms),
		.condition = w.condition,
		.if_version = w.version,
	};
	struct request req = {
		.op = OP_SET,
		.changes = &change,
		.nchanges = 1,
		.debug_unreliable = w.debug_unreliable,
	};
	char room[VECTOR_BYTES_MAX];
	struct reply reply;
	int r = client_check_key(change.key);

	if (r == 0)
		r = client_check_value(change.value);
	if (r == 0)
		r = vector_from_floats(vector, dims, room, &change.vector);
	if (r == 0)
		r = client_ask(db, &req, &reply);
	if (r == 0 && version != NULL)
		*version = reply.version;
	return r;
}

int kv_get_vector(kv *db, const void *key, size_t key_len, float **vector,
		  size_t *dims, uint64_t *version)
{
	struct slice k = slice_of(key, key_len), stored;
	struct request req = {.op = OP_GET, .keys = &k, .nkeys = 1};
	struct reply reply;
	float *numbers = NULL;
	int r = client_check_key(k);

	if (r == 0)
		r = client_ask(db, &req, &reply);
	if (r != 0)
		return r;
	if (reply.nitems != 1 || !reply.items[0].found)
		return err_set(KV_ENOTFOUND, "key not found");
	stored = reply.items[0].vector;
	if (stored.len != 0) {
		numbers = calloc(vector_dims(stored), sizeof(*numbers));
		if (numbers == NULL)
			return err_set(KV_ENOMEM, "out of memory for a vector");
		vector_to_floats(stored, numbers);
	}
	*vector = numbers;
	*dims = vector_dims(stored);
	if (version != NULL)
		*version = reply.items[0].version;
	return 0;
}
