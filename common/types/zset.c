/*
 * zset.c - see zset.h.
 */
#include "types/zset.h"

#include "base/bytes.h"
#include "txn/pace.h"
#include "types/map.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SCORE_BYTES 8u
#define MEMBER_AT (1u + SCORE_BYTES)
#define SIGN_BIT ((uint64_t)1 << 63)

static_assert(ZSET_NAME_MAX <= ENTRY_NAME_MAX, "a name must fit an entry");

/* ---- names ---- */

/* Unsigned numbers in the order of the scores. */
static uint64_t ordinal_of(double score)
{
	uint64_t bits = 0;

	if (score != 0)
		memcpy(&bits, &score, sizeof(bits));
	return bits & SIGN_BIT ? ~bits : bits | SIGN_BIT;
}

double zset_decode_score(struct slice value)
{
	uint64_t bits;
	double score;

	if (value.len != SCORE_BYTES)
		return 0;
	memcpy(&bits, value.data, sizeof(bits));
	bits = be64toh(bits);
	bits = bits & SIGN_BIT ? bits & ~SIGN_BIT : ~bits;
	memcpy(&score, &bits, sizeof(score));
	return score;
}

static struct slice name_slice(const struct zset_name *name)
{
	return slice_of(name->bytes, name->len);
}

static void name_copy(struct zset_name *name, struct slice from)
{
	name->len = MIN(from.len, ZSET_NAME_MAX);
	memcpy(name->bytes, from.data, name->len);
}

/* The lowest name that is greater. */
static void name_advance(struct zset_name *name)
{
	name->bytes[name->len++] = '\0';
}

static void name_begin(struct zset_name *name, uint64_t ordinal)
{
	ordinal = htobe64(ordinal);
	name->bytes[0] = ZSET_TAG[0];
	memcpy(name->bytes + 1, &ordinal, SCORE_BYTES);
	name->len = MEMBER_AT;
}

static struct slice name_of(struct scored e, struct zset_name *name)
{
	size_t ordered = MIN(e.member.len, ZSET_MEMBER_ORDERED);

	name_begin(name, ordinal_of(e.score));
	if (ordered != 0)
		memcpy(name->bytes + MEMBER_AT, e.member.data, ordered);
	name->len += ordered;
	if (ordered < e.member.len) {
		XXH128_hash_t hash = XXH3_128bits(e.member.data, e.member.len);

		put_le64(name->bytes + name->len, hash.low64);
		put_le64(name->bytes + name->len + 8, hash.high64);
		name->len += 16;
	}
	return name_slice(name);
}

static struct slice score_part(struct slice name)
{
	return slice_of(name.data + 1, name.len >= MEMBER_AT ? SCORE_BYTES : 0);
}

static struct slice member_part(struct slice name)
{
	size_t at = MIN(name.len, MEMBER_AT);

	return slice_of(name.data + at, name.len - at);
}

static bool has_member_inline(struct slice name)
{
	return name.len <= MEMBER_AT + ZSET_MEMBER_ORDERED;
}

struct scored zset_decode(struct slice name, struct slice value)
{
	return (struct scored){has_member_inline(name) ? member_part(name)
						       : value,
			       zset_decode_score(score_part(name))};
}

struct entries zset_entries(void)
{
	return (struct entries){.prefix = slice_str(ZSET_TAG),
				.skips_value = has_member_inline};
}

/* ---- single members ---- */

bool zset_score(struct collection *z, struct slice member, double *score)
{
	struct slice value;

	if (!map_get(z, member, &value))
		return false;
	*score = zset_decode_score(value);
	return true;
}

static struct slice order_value(struct slice name, struct slice member)
{
	return has_member_inline(name) ? slice_of(NULL, 0) : member;
}

static void put_order(struct collection *z, struct slice name,
		      struct slice member)
{
	collection_put(z, name, order_value(name, member));
}

void zset_update(struct collection *z, struct scored e, const double *old)
{
	struct zset_name room;
	struct slice name;

	assert(!isnan(e.score));
	if (old != NULL && *old == e.score)
		return;
	if (old != NULL)
		collection_delete(
			z, name_of((struct scored){e.member, *old}, &room));
	name = name_of(e, &room);
	(void)map_put(z, e.member, score_part(name));
	put_order(z, name, e.member);
}

bool zset_put(struct collection *z, struct slice member, double score)
{
	double old;
	bool exists = zset_score(z, member, &old);

	zset_update(z, (struct scored){member, score}, exists ? &old : NULL);
	return !exists;
}

static void delete_scored(struct collection *z, struct scored e)
{
	struct zset_name name;

	collection_delete(z, name_of(e, &name));
	(void)map_delete(z, e.member);
}

bool zset_delete(struct collection *z, struct slice member)
{
	struct scored e = {member, 0};

	if (!zset_score(z, member, &e.score))
		return false;
	delete_scored(z, e);
	return true;
}

void zset_delete_members(struct collection *z, struct scores m)
{
	if (m.n != 0 && m.n == z->count) {
		collection_clear(z);
		return;
	}
	collection_expect(z, m.n);
	for (size_t i = 0; i < m.n && z->txn->failed == 0; i++)
		delete_scored(z, m.list[i]);
}

bool zset_rank(struct collection *z, struct slice member, uint64_t *rank)
{
	struct entries before = zset_entries();
	struct scored e = {member, 0};
	struct zset_name name;

	if (!zset_score(z, member, &e.score))
		return false;
	before.to = name_of(e, &name);
	*rank = collection_count(z, &before);
	return true;
}

/* ---- many members ---- */

static int compare_scored(const void *left, const void *right, void *txn)
{
	const struct scored *a = left, *b = right;

	if (txn_pace(txn, 1))
		return 0;
	if (a->score != b->score)
		return a->score < b->score ? -1 : 1;
	return slice_cmp(a->member, b->member);
}

void members_sort(struct txn *t, struct scores m)
{
	if (m.n != 0)
		qsort_r(m.list, m.n, sizeof(*m.list), compare_scored, t);
}

static void add_new(struct collection *z, struct scores m)
{
	for (size_t i = 0; i < m.n && z->txn->failed == 0; i++)
		zset_update(z, m.list[i], NULL);
}

static uint64_t encode_score(double score)
{
	return htobe64(ordinal_of(score));
}

void zset_fill(struct collection *z, struct scores m)
{
	if (m.n <= PACKED_ENTRIES) {
		add_new(z, m);
		return;
	}
	map_fill(z, m.list, m.n, encode_score);
	members_sort(z->txn, m);
	for (size_t i = 0; i < m.n && z->txn->failed == 0; i++) {
		struct zset_name room;
		struct slice name = name_of(m.list[i], &room);

		/* A source that needs zset_mend() may repeat a member. */
		if (z->count == m.n)
			collection_fill(z, name,
					order_value(name, m.list[i].member));
		else
			put_order(z, name, m.list[i].member);
	}
}

struct order_copy {
	struct collection *to;
	struct scores members;
	size_t capacity;
};

static bool copy_order_entry(void *arg, struct slice name, struct slice value)
{
	struct order_copy *c = arg;
	struct pair e = collection_fill(c->to, name, value);

	if (c->members.n++ < c->capacity && e.name.len != 0)
		c->members.list[c->members.n - 1] =
			zset_decode(e.name, e.value);
	return true;
}

/* The map follows from the names of the order, which saves reading an item for
 * each score. That does not hold for a source that needs zset_mend(). */
void zset_copy(struct collection *to, struct collection *from)
{
	struct entries order = zset_entries();
	struct order_copy c = {to, {0}, MIN(from->count, TXN_MEMORY_MAX)};

	c.members.list = txn_alloc(to->txn, c.capacity * sizeof(struct scored));
	if (c.members.list == NULL && to->txn->failed == 0)
		to->txn->failed = txn_no_memory();
	order.forgets = true;
	collection_scan(from, &order, copy_order_entry, &c);
	if (to->txn->failed == 0 && c.members.n == from->count &&
	    from->count != 0)
		map_fill(to, c.members.list, c.members.n, encode_score);
	else
		collection_fill_from(to, from, map_entries(true));
}

/* ---- ranges ---- */

struct entries zset_range_entries(const struct zset_range *r)
{
	struct entries which = zset_entries();

	which.from = name_slice(&r->from);
	which.to = name_slice(&r->to);
	which.reverse = r->reverse;
	return which;
}

void zset_range_all(const struct collection *z, struct zset_range *r)
{
	r->count = z->count;
	r->reverse = false;
	r->from.len = r->to.len = 0;
}

static void count_range(struct collection *z, struct zset_range *r)
{
	struct entries which = zset_range_entries(r);

	r->count = which.to.len == 0 || slice_cmp(which.from, which.to) < 0
			   ? collection_count(z, &which)
			   : 0;
}

void zset_range_by_score(struct collection *z, struct score_bound min,
			 struct score_bound max, struct zset_range *r)
{
	r->reverse = false;
	name_begin(&r->from, ordinal_of(min.score) + min.exclusive);
	name_begin(&r->to, ordinal_of(max.score) + !max.exclusive);
	count_range(z, r);
}

/* The entry must exist; otherwise the transaction fails. */
static struct slice nth_name(struct collection *z, struct entries which,
			     uint64_t n)
{
	struct slice name;

	if (collection_nth(z, &which, n, &name))
		return name;
	(void)collection_lacks(z);
	return slice_str(ZSET_TAG);
}

/* The rank of the first name whose member part is not below that of `bound`. */
static uint64_t bisect(struct collection *z, const struct zset_name *bound)
{
	struct slice wanted = member_part(name_slice(bound));
	uint64_t low = 0, high = z->count;

	while (low < high) {
		uint64_t middle = low + (high - low) / 2;
		struct slice name = nth_name(z, zset_entries(), middle);

		if (slice_cmp(member_part(name), wanted) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void name_of_bound(struct member_bound b, double score, bool after,
			  struct zset_name *name)
{
	if (b.kind != BOUND_MEMBER)
		return;
	(void)name_of((struct scored){b.member, score}, name);
	if (after)
		name_advance(name);
}

void zset_range_by_member(struct collection *z, struct member_bound min,
			  struct member_bound max, struct zset_range *r)
{
	struct slice lowest, highest;
	uint64_t first, end;

	zset_range_all(z, r);
	if (z->count == 0 || min.kind == BOUND_HIGHEST ||
	    max.kind == BOUND_LOWEST) {
		r->count = 0;
		return;
	}
	lowest = score_part(nth_name(z, zset_entries(), 0));
	highest = score_part(nth_name(z, zset_entries(), z->count - 1));
	name_of_bound(min, zset_decode_score(lowest), min.exclusive, &r->from);
	name_of_bound(max, zset_decode_score(lowest), !max.exclusive, &r->to);
	if (slice_eq(lowest, highest)) {
		count_range(z, r);
		return;
	}
	first = r->from.len != 0 ? bisect(z, &r->from) : 0;
	end = r->to.len != 0 ? bisect(z, &r->to) : z->count;
	zset_range_all(z, r);
	if (first < end && end < z->count)
		name_copy(&r->to, nth_name(z, zset_entries(), end));
	zset_range_limit(z, r, first, first < end ? end - first : 0);
}

void zset_range_limit(struct collection *z, struct zset_range *r,
		      uint64_t offset, uint64_t count)
{
	uint64_t all = r->count;

	r->count = offset < all ? MIN(count, all - offset) : 0;
	if (r->count != 0 && offset != 0)
		name_copy(r->reverse ? &r->to : &r->from,
			  nth_name(z, zset_range_entries(r),
				   r->reverse ? all - offset : offset));
}

struct reading {
	struct txn *txn;
	struct scored *next;
	uint64_t left;
};

static bool read_entry(void *arg, struct slice name, struct slice value)
{
	struct reading *r = arg;
	struct scored e = zset_decode(name, value);

	if (has_member_inline(name))
		e.member = txn_copy(r->txn, e.member);
	*r->next++ = e;
	return --r->left != 0;
}

struct scores zset_range_read(struct collection *z, const struct zset_range *r)
{
	struct entries which = zset_range_entries(r);
	struct reading reading = {z->txn, NULL, r->count};
	struct scores m = {0};

	if (r->count == 0 || z->txn->failed != 0)
		return m;
	m.list = txn_alloc(z->txn,
			   MIN(r->count, TXN_MEMORY_MAX) * sizeof(*m.list));
	if (m.list == NULL) {
		z->txn->failed = txn_no_memory();
		return m;
	}
	reading.next = m.list;
	collection_scan(z, &which, read_entry, &reading);
	if (reading.left != 0)
		(void)collection_lacks(z);
	m.n = z->txn->failed == 0 ? r->count : 0;
	return m;
}

static struct scores read_ranks(struct collection *z, uint64_t first,
				uint64_t count)
{
	struct zset_range r;

	zset_range_all(z, &r);
	zset_range_limit(z, &r, first, count);
	return zset_range_read(z, &r);
}

/* Starts over with the members outside the range. The store deletes the old
 * entries in the background. */
static void keep_others(struct collection *z, const struct zset_range *r)
{
	struct entries before = zset_entries();
	struct scores low, high;

	before.to = name_slice(&r->from);
	low = read_ranks(z, 0,
			 before.to.len != 0 ? collection_count(z, &before) : 0);
	high = read_ranks(z, low.n + r->count, z->count);
	collection_clear(z);
	collection_expect(z, low.n + high.n);
	add_new(z, low);
	add_new(z, high);
}

void zset_range_delete(struct collection *z, const struct zset_range *r)
{
	assert(!r->reverse);
	if (r->count > z->count / 2)
		keep_others(z, r);
	else
		zset_delete_members(z, zset_range_read(z, r));
}

/* ---- mending ---- */

/* Members that the order and the map disagree about. */
struct mismatches {
	struct collection *z;
	struct buf list; /* of struct scored */
};

static bool add_mismatch(struct mismatches *m, struct scored e)
{
	e.member = txn_copy(m->z->txn, e.member);
	buf_append(&m->list, &e, sizeof(e));
	if (buf_failed(&m->list))
		m->z->txn->failed = txn_no_memory();
	return m->z->txn->failed == 0;
}

static bool check_order_entry(void *arg, struct slice name, struct slice value)
{
	struct mismatches *m = arg;
	struct scored e = zset_decode(name, value);
	double score;

	return (zset_score(m->z, e.member, &score) && score == e.score) ||
	       add_mismatch(m, e);
}

static bool check_map_entry(void *arg, struct slice name, struct slice value)
{
	struct mismatches *m = arg;
	struct pair pair = map_decode(name, value);
	struct scored e = {pair.name, zset_decode_score(pair.value)};
	struct zset_name room;

	return collection_has(m->z, name_of(e, &room)) || add_mismatch(m, e);
}

void zset_mend(struct collection *z)
{
	const struct entries order = zset_entries(), map = map_entries(true);
	struct mismatches m = {.z = z};
	size_t surplus;

	collection_scan(z, &order, check_order_entry, &m);
	surplus = m.list.len;
	collection_scan(z, &map, check_map_entry, &m);
	for (size_t at = 0; at < m.list.len && z->txn->failed == 0;
	     at += sizeof(struct scored)) {
		struct zset_name room;
		struct scored e;

		memcpy(&e, m.list.data + at, sizeof(e));
		if (at < surplus)
			collection_delete(z, name_of(e, &room));
		else
			put_order(z, name_of(e, &room), e.member);
	}
	buf_release(&m.list);
}
