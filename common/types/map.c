/*
 * map.c - see map.h.
 */
#include "types/map.h"

#include "base/algo/prefetch.h"
#include "base/algo/radix_sort.h"
#include "base/bytes.h"
#include "base/err.h"
#include "txn/pace.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define POSITION_END 5u /* after the tag and the position */
#define NAME_HEAD (POSITION_END + 1u)
#define NAME_BYTES (NAME_HEAD + MAP_MEMBER_INLINE)
#define LENGTH_BYTES 4u
#define FILL_AHEAD ((size_t)8) /* members that are prefetched */
#define SORT_UNIT 64u /* elements of a pass that make one unit of work */

static bool is_long(struct slice member)
{
	return member.len > MAP_MEMBER_INLINE;
}

static struct slice position_name(char *room, uint32_t position)
{
	position = htobe32(position);
	room[0] = MAP_TAG[0];
	memcpy(room + 1, &position, sizeof(position));
	return slice_of(room, POSITION_END);
}

static uint32_t position_of(struct slice name)
{
	uint32_t position = 0;

	if (name.len >= POSITION_END)
		memcpy(&position, name.data + 1, sizeof(position));
	return be32toh(position);
}

static struct slice name_of(struct slice member, char room[NAME_BYTES])
{
	XXH128_hash_t hash;

	room[POSITION_END] = (char)is_long(member);
	if (!is_long(member)) {
		position_name(room,
			      (uint32_t)XXH3_64bits(member.data, member.len));
		if (member.len != 0)
			memcpy(room + NAME_HEAD, member.data, member.len);
		return slice_of(room, NAME_HEAD + member.len);
	}
	hash = XXH3_128bits(member.data, member.len);
	position_name(room, (uint32_t)hash.low64);
	put_le64(room + NAME_HEAD, hash.low64);
	put_le64(room + NAME_HEAD + 8, hash.high64);
	return slice_of(room, NAME_HEAD + 16);
}

uint32_t map_position(struct slice member)
{
	return (uint32_t)(is_long(member)
				  ? XXH3_128bits(member.data, member.len).low64
				  : XXH3_64bits(member.data, member.len));
}

static bool has_member_inline(struct slice name)
{
	return name.len >= NAME_HEAD && name.data[POSITION_END] == 0;
}

struct pair map_decode(struct slice name, struct slice stored)
{
	size_t len;

	if (has_member_inline(name))
		return (struct pair){
			slice_of(name.data + NAME_HEAD, name.len - NAME_HEAD),
			stored};
	if (stored.len < LENGTH_BYTES ||
	    (len = get_le32(stored.data)) > stored.len - LENGTH_BYTES)
		return (struct pair){0};
	return (struct pair){slice_of(stored.data + LENGTH_BYTES, len),
			     slice_of(stored.data + LENGTH_BYTES + len,
				      stored.len - LENGTH_BYTES - len)};
}

/* *collides: the entry is that of another long member with the same hash. */
static bool look_up(struct collection *c, struct slice name,
		    struct slice member, struct slice *value, bool *collides)
{
	struct slice stored;
	struct pair found;

	*collides = false;
	if (value == NULL && !is_long(member))
		return collection_has(c, name);
	if (!collection_get(c, name, &stored))
		return false;
	found = map_decode(name, stored);
	*collides = is_long(member) && !slice_eq(found.name, member);
	if (value != NULL && !*collides)
		*value = found.value;
	return !*collides;
}

bool map_get(struct collection *c, struct slice member, struct slice *value)
{
	char room[NAME_BYTES];
	bool collides;

	return look_up(c, name_of(member, room), member, value, &collides);
}

bool map_has(struct collection *c, struct slice member)
{
	return map_get(c, member, NULL);
}

/* The value of the member's entry, which may lie in `room`. */
static struct slice encode(struct txn *t, struct pair e, struct buf *room)
{
	char len[LENGTH_BYTES];

	if (!is_long(e.name))
		return e.value;
	put_le32(len, (uint32_t)e.name.len);
	buf_clear(room);
	buf_append(room, len, sizeof(len));
	buf_append_slice(room, e.name);
	buf_append_slice(room, e.value);
	if (buf_failed(room) && t->failed == 0)
		t->failed = txn_no_memory();
	return buf_slice(room);
}

static void put_long(struct collection *c, struct slice name,
		     struct slice member, struct slice value)
{
	struct buf stored = {0};

	collection_put(c, name,
		       encode(c->txn, (struct pair){member, value}, &stored));
	buf_release(&stored);
}

bool map_put(struct collection *c, struct slice member, struct slice value)
{
	char room[NAME_BYTES];
	struct slice name = name_of(member, room);
	bool collides, is_new = !look_up(c, name, member, NULL, &collides);

	if (collides)
		c->txn->failed = err_set(
			KV_EDATA, "another member has the same 128-bit hash");
	if (is_long(member))
		put_long(c, name, member, value);
	else
		collection_put(c, name, value);
	c->count += is_new;
	return is_new;
}

/* An element of map_fill(). */
struct positioned {
	uint32_t position, i;
};

/* It also paces the sort. */
static uint64_t sort_key(const void *item)
{
	const struct positioned *p = item;

	if (p->i % SORT_UNIT == SORT_UNIT - 1)
		coroutine_spend(1);
	return p->position;
}

__attribute__((always_inline)) static inline void prefetch(struct slice member)
{
	cache_prefetch(member.data);
	for (size_t at = 0; at < MIN(member.len, 256); at += 64)
		cache_prefetch(member.data + member.len - 1 - at);
}

void map_fill(struct collection *c, const struct scored *list, size_t n,
	      uint64_t (*value_of)(double score))
{
	struct positioned *order = reallocarray(NULL, 2 * n, sizeof(*order));
	struct txn *t = c->txn;
	char room[2][NAME_BYTES];
	struct slice last = {0};
	struct buf stored = {0};

	assert(c->count == 0 && n != 0 && n < UINT32_MAX);
	if (order == NULL) {
		t->failed = txn_no_memory();
		return;
	}
	for (uint32_t i = 0; i < n && t->failed == 0; i++) {
		struct slice member = list[i].member;

		order[i] = (struct positioned){map_position(member), i};
		(void)txn_pace(t, 1 + member.len / PACE_UNIT_BYTES);
	}
	if (t->failed == 0)
		radix_sort(order, order + n, n, sizeof(*order), sort_key);
	for (size_t i = 0; i < n && t->failed == 0; i++) {
		const struct scored *next = &list[order[i].i];
		uint64_t value = value_of != NULL ? value_of(next->score) : 0;
		struct pair e = {
			next->member,
			slice_of(&value, value_of != NULL ? sizeof(value) : 0)};
		struct slice name = name_of(e.name, room[i % 2]);
		bool may_repeat =
			slice_eq(name, last) ||
			(i >= 2 && order[i].position == order[i - 2].position);

		if (i + 2 * FILL_AHEAD < n) {
			cache_prefetch(&list[order[i + 2 * FILL_AHEAD].i]);
			prefetch(list[order[i + FILL_AHEAD].i].member);
		}
		if (may_repeat) {
			(void)map_put(c, e.name, e.value);
		} else {
			collection_fill(c, name, encode(t, e, &stored));
			c->count++;
		}
		last = name;
	}
	buf_release(&stored);
	free(order);
}

bool map_delete(struct collection *c, struct slice member)
{
	char room[NAME_BYTES];
	struct slice name = name_of(member, room);
	bool collides;

	if (!look_up(c, name, member, NULL, &collides))
		return false;
	collection_delete(c, name);
	c->count--;
	return true;
}

struct entries map_entries(bool values)
{
	return (struct entries){
		.prefix = slice_str(MAP_TAG),
		.skips_value = values ? NULL : has_member_inline,
	};
}

bool map_nth(struct collection *c, uint64_t n, bool values, struct pair *pair)
{
	struct entries all = map_entries(values);
	struct slice name, stored = {0};

	if (!collection_nth(c, &all, n, &name) ||
	    ((values || !has_member_inline(name)) &&
	     !collection_get(c, name, &stored)))
		return collection_lacks(c);
	*pair = map_decode(name, stored);
	return true;
}

struct page {
	entry_fn *fn;
	void *arg;
	uint64_t left;
	bool whole; /* a packed hash or set is not in the order of positions */
	uint32_t last, next;
};

/* A page ends only between two positions. */
static bool add_to_page(void *arg, struct slice name, struct slice stored)
{
	struct page *p = arg;
	struct pair pair = map_decode(name, stored);

	if (p->left == 0 && !p->whole && position_of(name) != p->last) {
		p->next = position_of(name);
		return false;
	}
	p->last = position_of(name);
	p->left = p->fn(p->arg, pair.name, pair.value) && p->left != 0
			  ? p->left - 1
			  : 0;
	return true;
}

uint64_t map_scan(struct collection *c, uint64_t cursor, uint64_t count,
		  bool values, entry_fn *fn, void *arg)
{
	struct page p = {fn, arg, count != 0 ? count : 1,
			 .whole = c->generation == 0};
	struct entries rest = map_entries(values);
	char room[POSITION_END];

	if (!p.whole && cursor > UINT32_MAX)
		return 0;
	if (!p.whole)
		rest.from = position_name(room, (uint32_t)cursor);
	collection_scan(c, &rest, add_to_page, &p);
	return p.next;
}
