/*
 * census.c - see census.h.
 *
 * The keys of a tag are not adjacent, so the largest tag is found by a weighted
 * majority vote (Boyer and Moore, 1981), in constant memory.
 */
#include "coord/ceph/census.h"

#include <bsd/stdlib.h>
#include <sys/param.h>

/* A bucket splits at these fractions of the thresholds. The other half of the
 * entries is for client records and the marks of a split. Bytes get more
 * headroom because no front end knows what the others have added. */
#define ENTRIES_SHARE 2u
#define BYTES_SHARE 4u

/* Growth between two censuses, as a fraction of the threshold. */
#define STEPS 16u

/* A large tag is not copied again to remove less than this fraction. */
#define SPLIT_GAIN_MIN 64u

static void tally_add(struct tally *t, struct slice tag, uint64_t hash,
		      uint64_t weight)
{
	t->total += weight;
	if (t->largest != 0 && hash == t->hash) {
		t->votes += weight;
		t->largest += weight;
	} else if (t->votes >= weight) {
		t->votes -= weight;
	} else {
		t->votes = weight - t->votes;
		t->largest = weight;
		t->hash = hash;
		t->tag_len = MIN(tag.len, sizeof(t->tag));
		memcpy(t->tag, tag.data, t->tag_len);
	}
}

void census_add(struct census *c, const struct layout *l, struct pair p)
{
	struct slice tag;
	uint64_t hash;

	if (!name_is_counted(p.name))
		return;
	tag = name_tag(p.name);
	hash = layout_hash(l, tag);
	tally_add(&c->entries, tag, hash, 1);
	tally_add(&c->bytes, tag, hash, p.value.len);
}

/* If the tag alone is over the threshold, isolating it gains nothing. */
static bool tally_wants_split(const struct tally *t, uint64_t limit,
			      unsigned share)
{
	uint64_t left = t->largest < limit ? limit - t->largest : limit;

	return t->total - t->largest >
	       MAX(left / share, limit / SPLIT_GAIN_MIN);
}

bool census_wants_split(const struct census *c, struct omap_size limit)
{
	return tally_wants_split(&c->entries, limit.entries, ENTRIES_SHARE) ||
	       tally_wants_split(&c->bytes, limit.bytes, BYTES_SHARE);
}

static enum census_level tally_level(const struct tally *t, uint64_t limit)
{
	if (t->largest > limit)
		return CENSUS_OVER;
	return t->largest > limit / 4 * 3 ? CENSUS_NEAR : CENSUS_SAFE;
}

enum census_level census_level(const struct census *c, struct omap_size limit,
			       struct slice *tag)
{
	enum census_level entries = tally_level(&c->entries, limit.entries);
	enum census_level bytes = tally_level(&c->bytes, limit.bytes);
	const struct tally *t = entries >= bytes ? &c->entries : &c->bytes;

	*tag = slice_of(t->tag, t->tag_len);
	return MAX(entries, bytes);
}

bool census_is_needed(uint64_t count, struct omap_size limit)
{
	return count > limit.entries / ENTRIES_SHARE ||
	       count > limit.bytes / BYTES_SHARE /
			       (LAYOUT_INLINE_MAX + ENTRY_OVERHEAD);
}

/* The first step has a random length. So censuses keep pace with the writes of
 * all front ends together, however many there are and however briefly each one
 * runs. */
static bool add_bytes(struct growth *g, int64_t bytes, uint64_t limit)
{
	int64_t step = (int64_t)MIN(limit / STEPS, UINT32_MAX);

	if (g->bytes_left == 0)
		g->bytes_left = 1 + (int64_t)arc4random_uniform((uint32_t)step);
	g->bytes_left = MIN(g->bytes_left - bytes, step);
	if (g->bytes_left > 0)
		return false;
	g->bytes_left = step;
	return true;
}

/* Steps shorten near the threshold, so that none passes over it. */
static uint64_t next_count(uint64_t count, uint64_t limit)
{
	uint64_t step = limit / STEPS;

	if (count < limit)
		step = MIN(step, MAX((limit - count) / 2, step / STEPS));
	return count + step;
}

bool growth_add(struct growth *g, uint64_t count, int64_t bytes,
		struct omap_size limit)
{
	uint64_t next = next_count(count, limit.entries);
	bool is_due = add_bytes(g, bytes, limit.bytes) &&
		      census_is_needed(count, limit);

	if (count <= limit.entries / ENTRIES_SHARE) {
		g->next_count = 0;
		return is_due;
	}
	is_due |= count >= g->next_count;
	g->next_count = is_due ? next : MIN(g->next_count, next);
	return is_due;
}
