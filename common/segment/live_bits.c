/*
 * live_bits.c - see live_bits.h.
 */
#include "segment/live_bits.h"

#include <stdlib.h>
#include <sys/param.h>

struct live_bits *live_bits_new(uint64_t nwords)
{
	struct live_bits *b =
		calloc(1, sizeof(*b) + nwords * sizeof(b->words[0]));

	if (b != NULL)
		b->nwords = nwords;
	return b;
}

void live_bits_release(struct live_bits *b)
{
	if (b != NULL && atomic_fetch_sub(&b->shares, 1) == 0)
		free(b);
}

static bool make_private(struct live_bits **b, uint64_t needed)
{
	uint64_t had = *b != NULL ? (*b)->nwords : 0;
	struct live_bits *copy =
		live_bits_new(needed <= had ? had : MAX(needed, 2 * had));

	if (copy == NULL)
		return false;
	if (had != 0)
		memcpy(copy->words, (*b)->words, had * sizeof(copy->words[0]));
	live_bits_release(*b);
	*b = copy;
	return true;
}

bool live_bits_set(struct live_bits **b, uint64_t bit, bool live)
{
	if (live_bits_test(*b, bit) == live)
		return true;
	if ((*b == NULL || bit / 64 >= (*b)->nwords ||
	     atomic_load(&(*b)->shares) != 0) &&
	    !make_private(b, bit / 64 + 1))
		return false;
	(*b)->words[bit / 64] ^= 1ull << bit % 64;
	return true;
}
