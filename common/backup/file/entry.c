/*
 * entry.c - see entry.h.
 */
#include "backup/file/entry.h"

#include "txn/request.h"

#include "kv.h"

#define NUMBER_MAX 10u
#define ALL_FLAGS 511u

/* A part may have one element of the largest size after others. */
#define VALUE_MAX (2 * (uint64_t)KV_VALUE_MAX + (1u << 20))

int entry_compare(const struct entry *a, const struct entry *b)
{
	int order = slice_cmp(a->key, b->key);

	if (order != 0)
		return order;
	if ((a->flags ^ b->flags) & ENTRY_PREFIX)
		return a->flags & ENTRY_PREFIX ? -1 : 1;
	return (a->version < b->version) - (a->version > b->version);
}

void number_put(struct buf *out, uint64_t n)
{
	char *start = buf_reserve(out, NUMBER_MAX), *to = start;

	if (to == NULL)
		return;
	for (; n > 127; n >>= 7)
		*to++ = (char)(n | 128);
	*to++ = (char)n;
	buf_advance(out, (size_t)(to - start));
}

bool number_take(struct slice *in, uint64_t *n)
{
	*n = 0;
	for (size_t i = 0; i < in->len && i < NUMBER_MAX; i++) {
		uint64_t byte = (unsigned char)in->data[i];

		*n |= (byte & 127) << 7 * i;
		if (byte < 128) {
			*in = slice_of(in->data + i + 1, in->len - i - 1);
			return true;
		}
	}
	return false;
}

bool bytes_take(struct slice *in, uint64_t len, struct slice *out)
{
	if (len > in->len)
		return false;
	*out = slice_of(in->data, len);
	*in = slice_of(in->data + len, in->len - len);
	return true;
}

size_t keys_shared(struct slice a, struct slice b)
{
	size_t n = 0;

	while (n < a.len && n < b.len && a.data[n] == b.data[n])
		n++;
	return n;
}

void entry_append(struct buf *out, const struct entry *e, size_t shared)
{
	number_put(out, e->flags);
	number_put(out, shared);
	number_put(out, e->key.len - shared);
	number_put(out, e->value.len);
	number_put(out, e->version);
	if (e->flags & ENTRY_TTL)
		number_put(out, e->expires_ms);
	if (e->flags & ENTRY_VECTOR)
		number_put(out, e->vector.len);
	if (e->flags & ENTRY_LARGE) {
		number_put(out, e->large.offset);
		number_put(out, e->large.size);
		number_put(out, e->large.sum);
	}
	if (e->key.len != shared)
		buf_append(out, e->key.data + shared, e->key.len - shared);
	if (!(e->flags & ENTRY_LARGE)) {
		buf_append_slice(out, e->value);
		buf_append_slice(out, e->vector);
	}
}

bool entry_take(struct slice *in, struct entry *e, size_t *shared)
{
	uint64_t flags, same, rest, value, vector = 0;

	*e = (struct entry){0};
	if (!number_take(in, &flags) || !number_take(in, &same) ||
	    !number_take(in, &rest) || !number_take(in, &value) ||
	    !number_take(in, &e->version) ||
	    ((flags & ENTRY_TTL) && !number_take(in, &e->expires_ms)) ||
	    ((flags & ENTRY_VECTOR) && !number_take(in, &vector)))
		return false;
	if ((flags & ENTRY_LARGE) && (!number_take(in, &e->large.offset) ||
				      !number_take(in, &e->large.size) ||
				      !number_take(in, &e->large.sum)))
		return false;
	if (flags > ALL_FLAGS || same > KV_KEY_MAX ||
	    rest > KV_KEY_MAX - same || value > VALUE_MAX ||
	    vector > KV_VECTOR_MAX * sizeof(float) ||
	    vector % sizeof(float) != 0 || !bytes_take(in, rest, &e->key))
		return false;
	e->flags = (unsigned)flags;
	e->value.len = value;
	e->vector.len = vector;
	*shared = same;
	return (flags & ENTRY_LARGE) || (bytes_take(in, value, &e->value) &&
					 bytes_take(in, vector, &e->vector));
}

struct entry entry_from_item(const struct item *item)
{
	return (struct entry){
		.key = item->key,
		.value = item->value,
		.vector = item->vector,
		.expires_ms = item->expires_ms,
		.flags = (item->expires_ms != 0 ? ENTRY_TTL : 0u) |
			 (item->vector.len != 0 ? ENTRY_VECTOR : 0u),
	};
}
