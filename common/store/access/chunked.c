/*
 * chunked.c - the value that a chunked string (txn/chunks.h) had with an
 * earlier head, for subscribers.
 */
#include "store/access/access.h"
#include "txn/chunks.h"

/* The head that the generation has now, under whichever key. */
static int find_head(struct store *s, uint64_t generation,
		     struct stored_item *head)
{
	char room[OWNER_KEY_BYTES];
	struct stored_item owner;
	uint64_t seq;
	location l;
	int r = store_find_system(s, owner_key(room, generation), &l, &owner,
				  &seq);

	if (r == 0)
		r = demand_key(s, owner.value);
	if (r == 0)
		r = store_look_up(s, owner.value, &l, head, &seq);
	return r != 0 || (stored_is_chunked(head) &&
			  head_generation(head->value) == generation)
		       ? r
		       : KV_ENOTFOUND;
}

int store_chunked_value(struct store *s, struct slice head, struct buf *out)
{
	uint64_t generation = head_generation(head), seq;
	size_t len = chunked_length(head);
	struct stored_item now, chunk;
	char room[CHUNK_KEY_BYTES];
	location l;
	int r = store_is_partial(s) ? demand_generation(s, generation) : 0;

	if (r == 0)
		r = find_head(s, generation, &now);
	if (r != 0 || !chunked_roll_back(NULL, now.value, head))
		return r != 0 ? r : KV_ENOTFOUND;
	buf_clear(out);
	if (buf_reserve(out, len) == NULL)
		return err_set(KV_ENOMEM, "out of memory for a value");
	for (size_t i = 0; i < chunk_count(len); i++) {
		r = store_find_system(s, chunk_key(room, generation, i), &l,
				      &chunk, &seq);
		if (r != 0)
			return r == KV_ENOTFOUND
				       ? err_set(KV_EDAMAGED,
						 "a value lacks a chunk")
				       : r;
		segment_read_ahead(store_segment(s, l), location_offset(l),
				   chunk.size);
		r = store_decompress(s, &chunk, NULL);
		if (r != 0)
			return r;
		chunk_copy(out->data, 0, len, i, chunk.value);
	}
	(void)chunked_roll_back(out->data, now.value, head);
	buf_advance(out, len);
	return 0;
}
