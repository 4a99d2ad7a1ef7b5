/*
 * entry.c - see entry.h.
 */
#include "backup/file/entry.h"

#include "base/algo/varint.h"
#include "txn/request.h"

#include "kv.h"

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

size_t keys_shared(struct slice a, struct slice b)
{
	size_t n = 0;

	while (n < a.len && n < b.len && a.data[n] == b.data[n])
		n++;
	return n;
}

void entry_append(struct buf *out, const struct entry *e, size_t shared)
{
	varint_append(out, e->flags);
	varint_append(out, shared);
	varint_append(out, e->key.len - shared);
	varint_append(out, e->value.len);
	varint_append(out, e->version);
	if (e->flags & ENTRY_TTL)
		varint_append(out, e->expires_ms);
	if (e->flags & ENTRY_VECTOR)
		varint_append(out, e->vector.len);
	if (e->flags & ENTRY_LARGE) {
		varint_append(out, e->large.offset);
		varint_append(out, e->large.size);
		varint_append(out, e->large.sum);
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
	if (!varint_take(in, &flags) || !varint_take(in, &same) ||
	    !varint_take(in, &rest) || !varint_take(in, &value) ||
	    !varint_take(in, &e->version) ||
	    ((flags & ENTRY_TTL) && !varint_take(in, &e->expires_ms)) ||
	    ((flags & ENTRY_VECTOR) && !varint_take(in, &vector)))
		return false;
	if ((flags & ENTRY_LARGE) && (!varint_take(in, &e->large.offset) ||
				      !varint_take(in, &e->large.size) ||
				      !varint_take(in, &e->large.sum)))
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
