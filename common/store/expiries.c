/*
 * expiries.c - see expiries.h. An entry's value has the rest of the location,
 * whether the key is a system key, and the number of the segment.
 */
#include "store/expiries.h"

#include "store/store_internal.h"

#define REST_BITS 17u
#define REST_MASK ((1u << REST_BITS) - 1)
#define OF_SYSTEM (1u << REST_BITS)
#define NUMBER_SHIFT (REST_BITS + 1)

static struct slice entry_key(uint64_t room[2], location at, uint64_t ms)
{
	room[0] = htobe64(ms);
	room[1] = htobe64(at & ~(location)REST_MASK);
	return slice_of(room, EXPIRY_KEY_BYTES);
}

int expiry_put(struct store *s, struct slice key, location at, uint64_t ms)
{
	struct keydir *k = &s->keys;
	uint64_t value = store_segment(s, at)->header.number << NUMBER_SHIFT |
			 (key_is_system(key) ? OF_SYSTEM : 0) |
			 (at & REST_MASK);
	uint64_t room[2], old;
	bool existed;

	if (index_put(k->expiries, entry_key(room, at, ms), value, &existed,
		      &old) != 0)
		return err_set(KV_ENOMEM, "out of memory for an expiry time");
	k->system_expiries += (value & OF_SYSTEM) != 0;
	k->system_expiries -= existed && (old & OF_SYSTEM);
	if (ms < k->next_expiry_ms)
		k->next_expiry_ms = ms;
	return 0;
}

void expiry_delete(struct store *s, location at, uint64_t ms)
{
	uint64_t room[2], old;

	if (index_delete(s->keys.expiries, entry_key(room, at, ms), &old) &&
	    (old & OF_SYSTEM))
		s->keys.system_expiries--;
}

bool expiry_read(const struct store *s, const struct index_cursor *cur,
		 struct buf *key, struct expiry_entry *e)
{
	uint64_t value = index_cursor_location(cur), words[2] = {0};

	index_cursor_key(cur, key);
	if (buf_failed(key))
		return false;
	memcpy(words, key->data, EXPIRY_KEY_BYTES);
	e->ms = be64toh(words[0]);
	e->of_system = (value & OF_SYSTEM) != 0;
	e->at = be64toh(words[1]) | (value & REST_MASK);
	e->seg = location_slot(e->at) < s->segs.nslots ? store_segment(s, e->at)
						       : NULL;
	if (e->seg != NULL &&
	    (e->seg->header.number << NUMBER_SHIFT ^ value) >> NUMBER_SHIFT !=
		    0)
		e->seg = NULL;
	return true;
}
