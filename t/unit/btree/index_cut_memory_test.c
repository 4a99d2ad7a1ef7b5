/*
 * index_cut_memory_test.c - ranks, and cutting, pasting and draining ranges,
 * against the model and with allocation failures.
 */
#include "index_model.h"
#include "memory.h"

#include <stdcountof.h>
#include <unistd.h>

static key_fn *const kinds[] = {
	one_byte,	 prefixes_of_each_other, nul_and_ff,
	prefix_breakers, mixed_lengths,		 around_the_inline_limit,
	decimal,	 ascending_rows,	 zeros_of_any_length};

#define KINDS countof(kinds)
#define NO_BOUND slice_of(NULL, 0)

/* The model's pairs low <= i < high, and bounds that select them. */
struct span {
	size_t low, high;
	struct slice from, to;
};

static struct span any_span(struct world *w)
{
	size_t low = below(&w->state, 8) == 0 ? 0 : below(&w->state, w->n + 1);
	size_t len = below(&w->state, 1 + (w->n >> below(&w->state, 10)));
	struct span s = {low, low + len < w->n ? low + len : w->n, NO_BOUND,
			 NO_BOUND};

	if (low == w->n)
		return (struct span){0, w->n, NO_BOUND, NO_BOUND};
	if (low > 0)
		s.from = w->pairs[low].key;
	if (s.high < w->n)
		s.to = w->pairs[s.high].key;
	return s;
}

/* Moves the span's pairs to the model of the piece. */
static void model_cut(struct world *w, struct span s, struct world *piece)
{
	piece->n = s.high - s.low;
	piece->pairs = calloc(piece->n + 1, sizeof(*piece->pairs));
	CHECK(piece->pairs != NULL);
	memcpy(piece->pairs, w->pairs + s.low, piece->n * sizeof(*w->pairs));
	memmove(w->pairs + s.low, w->pairs + s.high,
		(w->n - s.high) * sizeof(*w->pairs));
	w->n -= piece->n;
}

static void model_paste(struct world *w, struct world *piece)
{
	bool found;
	size_t at = piece->n ? model_search(w, piece->pairs[0].key, &found) : 0;

	CHECK(w->n + piece->n <= w->cap);
	memmove(w->pairs + at + piece->n, w->pairs + at,
		(w->n - at) * sizeof(*w->pairs));
	memcpy(w->pairs + at, piece->pairs, piece->n * sizeof(*w->pairs));
	w->n += piece->n;
	free(piece->pairs);
}

static void cut_both(struct world *w, struct span s, struct world *piece)
{
	CHECK_INT(index_cut(w->ix, s.from, s.to, &piece->ix), 0);
	CHECK((piece->ix == NULL) == (s.low == s.high));
	model_cut(w, s, piece);
}

static void paste_both(struct world *w, struct world *piece)
{
	CHECK_INT(index_paste(w->ix, piece->ix), 0);
	model_paste(w, piece);
}

static void counts_and_ranks_agree_with_the_model(void)
{
	static char from_space[KV_KEY_MAX];
	static struct world w;
	struct index_cursor cur;
	struct buf key;
	bool found;

	buf_init(&key);
	for (size_t k = 0; k < KINDS; k++) {
		world_open(&w, kinds[k], k);
		CHECK_INT(index_count_range(w.ix, slice_str("a"), NO_BOUND), 0);
		index_seek_rank(w.ix, 7, &cur);
		CHECK(!cur.valid);
		churn(&w, 4000, 80);
		for (int i = 0; i < 300; i++) {
			struct slice from = slice_of(
				from_space,
				w.make(&w.state, w.step / 2, from_space));
			struct slice to = world_key(&w);
			size_t low = model_search(&w, from, &found);
			size_t high = model_search(&w, to, &found);

			CHECK_INT(index_count_range(w.ix, from, to),
				  high > low ? high - low : 0);
			CHECK_INT(index_count_range(w.ix, from, NO_BOUND),
				  w.n - low);
			CHECK_INT(index_count_range(w.ix, NO_BOUND, to), high);
		}
		for (size_t i = 0; i <= w.n; i++) {
			uint64_t ahead = 0;

			index_seek_rank(w.ix, i, &cur);
			check_cursor(&w, &cur, i, &key);
			CHECK_INT(index_cursor_peek(&cur, 1, &ahead),
				  i + 1 < w.n);
			index_seek_rank(w.ix, i + 1, &cur);
			CHECK(!cur.valid ||
			      ahead == index_cursor_location(&cur));
		}
		world_close(&w);
	}
	buf_release(&key);
}

/* Overwrites the keys of a piece in its parent, and deletes them again. */
static void change_and_change_back(struct world *w, const struct world *piece)
{
	for (size_t i = 0; i < piece->n && i < 100; i++)
		put_both(w, piece->pairs[i].key);
	for (size_t i = 0; i < piece->n && i < 100; i++)
		delete_both(w, piece->pairs[i].key);
}

static void nested_cuts_are_undone_by_pastes(void)
{
	static struct world w, pieces[3];

	for (size_t k = 0; k < KINDS; k++) {
		world_open(&w, kinds[k], 20 + k);
		churn(&w, 3000, 95);
		for (int round = 0; round < 25; round++) {
			for (int i = 0; i < 3; i++) {
				cut_both(&w, any_span(&w), &pieces[i]);
				compare_all(&w);
			}
			for (int i = 3; i-- > 0;) {
				change_and_change_back(&w, &pieces[i]);
				if (pieces[i].ix != NULL)
					compare_all(&pieces[i]);
				paste_both(&w, &pieces[i]);
				compare_all(&w);
			}
		}
		world_close(&w);
	}
}

static void a_piece_is_drained_in_steps_while_its_parent_changes(void)
{
	static struct world w, piece;

	for (size_t k = 0; k < KINDS; k++) {
		world_open(&w, kinds[k], 40 + k);
		for (int round = 0; round < 12; round++) {
			churn(&w, 500, 95);
			cut_both(&w, any_span(&w), &piece);
			/* Every other piece is freed when partly drained. */
			for (bool done = piece.ix == NULL; !done;) {
				size_t used = w.ix->pool.used;

				done = index_drain(piece.ix, 3) || round % 2;
				CHECK(w.ix->pool.used < used);
				CHECK(used - w.ix->pool.used <= 3 + 4);
				put_both(&w, world_key(&w));
				CHECK(index_verify(w.ix) == NULL);
			}
			world_close(&piece);
			compare_all(&w);
		}
		while (!index_drain(w.ix, 2))
			continue;
		CHECK_INT(w.ix->pool.used, 0);
		CHECK_INT(w.ix->pool.long_bytes, 0);
		world_close(&w);
	}
}

/* Fails each allocation of a cut and of its paste in turn. */
static unsigned long cut_and_paste_with_failures(struct world *w)
{
	static struct world piece;
	struct span s = any_span(w);
	unsigned long cuts = 0, pastes = 0;
	int r;

	do {
		memory_fail(++cuts, false);
		r = index_cut(w->ix, s.from, s.to, &piece.ix);
		CHECK_INT(r, memory_restore() ? KV_ENOMEM : 0);
		if (r == 0)
			model_cut(w, s, &piece);
		compare_all(w);
	} while (r != 0);
	do {
		if (piece.ix != NULL)
			compare_all(&piece);
		memory_fail(++pastes, false);
		r = index_paste(w->ix, piece.ix);
		CHECK_INT(r, memory_restore() ? KV_ENOMEM : 0);
		if (r == 0)
			model_paste(w, &piece);
		compare_all(w);
	} while (r != 0);
	return cuts + pastes - 2;
}

static void a_cut_or_paste_without_memory_changes_nothing(void)
{
	static struct world w;
	unsigned long most = 0;

	world_open(&w, long_shared_prefix, 1);
	churn(&w, 400, 100);
	for (int round = 0; round < 12; round++) {
		unsigned long failures = cut_and_paste_with_failures(&w);

		most = failures > most ? failures : most;
	}
	/* The handle, two reservations and three long separators. */
	CHECK_INT(most, 6);
	world_close(&w);
}

static void cuts_and_pastes_keep_the_tree_low_and_dense(void)
{
	static key_fn *const some[] = {decimal, mixed_lengths,
				       around_the_inline_limit};
	static struct world w, piece;

	for (size_t k = 0; k < countof(some); k++) {
		size_t nodes;
		unsigned height;

		world_open(&w, some[k], 60 + k);
		churn(&w, 8000, 100);
		nodes = w.ix->pool.used;
		height = w.ix->height;
		for (int round = 0; round < 5000; round++) {
			cut_both(&w, any_span(&w), &piece);
			paste_both(&w, &piece);
			CHECK(w.ix->height <= height + 1);
		}
		compare_all(&w);
		CHECK(w.ix->pool.used <= nodes * 5 / 2);
		/* Cuts that leave one key in 200. */
		for (size_t i = 1; i + 200 < w.n; i++) {
			cut_both(&w,
				 (struct span){i, i + 199, w.pairs[i].key,
					       w.pairs[i + 199].key},
				 &piece);
			world_close(&piece);
		}
		compare_all(&w);
		CHECK(w.ix->height <= 3);
		CHECK(w.ix->pool.used <= 4 + nodes * 4 * w.n / 8000 + w.n / 4);
		world_close(&w);
	}
}

static void a_cut_and_a_paste_invalidate_places(void)
{
	const struct slice key = slice_str("b");
	static struct world w;
	struct index_place place;
	struct index *piece;
	uint64_t loc, changes;

	world_open(&w, decimal, 1);
	put_both(&w, slice_str("a"));
	put_both(&w, key);
	index_get_many(w.ix, &key, 1, &place);
	changes = index_changes(w.ix);
	CHECK_INT(index_cut(w.ix, NO_BOUND, key, &piece), 0);
	CHECK(!index_at(w.ix, &place, &loc) && index_changes(w.ix) != changes);
	index_get_many(w.ix, &key, 1, &place);
	changes = index_changes(w.ix);
	CHECK_INT(index_paste(w.ix, piece), 0);
	CHECK(!index_at(w.ix, &place, &loc) && index_changes(w.ix) != changes);
	world_close(&w);
}

static bool is_mapped(const void *p)
{
	uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
	unsigned char resident;

	/* NOLINTNEXTLINE(performance-no-int-to-ptr): rounds down to a page */
	return mincore((void *)((uintptr_t)p / page * page), 1, &resident) == 0;
}

static struct slice row_key(char row, unsigned i, char *space)
{
	uint64_t state = i;

	return slice_of(
		space,
		(size_t)snprintf(space, 128, "%c:%08u%080llu", row, i,
				 (unsigned long long)next_random(&state)));
}

static void a_drained_prefix_is_unmapped(void)
{
	struct index *ix = index_new(), *piece;
	const struct node *leaf;
	size_t peak, used;
	char space[128];

	CHECK(ix != NULL);
	for (unsigned i = 0; i < 200000; i++)
		CHECK_INT(index_load(ix, row_key(i < 100 ? 'a' : 'b', i, space),
				     i),
			  0);
	CHECK_INT(index_load_end(ix), 0);
	leaf = index_leaf(ix, row_key('b', 100000, space));
	peak = index_memory(ix);
	used = ix->pool.used;
	CHECK_INT(index_cut(ix, slice_str("b"), slice_str("c"), &piece), 0);
	CHECK(ix->pool.used <= used + 2 * piece->height);
	CHECK(index_memory(ix) >= peak && is_mapped(leaf));
	CHECK(index_footprint(piece) > used * NODE_SIZE * 9 / 10);
	CHECK(index_footprint(piece) < used * NODE_SIZE * 11 / 10);
	while (!index_drain(piece, 256))
		continue;
	index_free(piece);
	CHECK(peak > (size_t)16 << 20 && index_memory(ix) < (size_t)7 << 20);
	CHECK(!is_mapped(leaf));
	CHECK(index_memory_used(ix) > 0 && index_memory_used(ix) < 32768);
	CHECK(index_verify(ix) == NULL);
	ix->root->keys++;
	CHECK(index_verify(ix) != NULL);
	index_free(ix);
}

/* Four rows whose nodes alternate in the slabs. */
static struct index *interleaved_rows(unsigned keys)
{
	struct index *ix = index_new();
	char space[128];
	uint64_t old;
	bool existed;

	CHECK(ix != NULL);
	for (unsigned i = 0; i < keys; i++)
		CHECK_INT(index_put(ix, row_key((char)('a' + i % 4), i, space),
				    i, &existed, &old),
			  0);
	return ix;
}

static void compaction_returns_slabs_that_other_keys_pin(void)
{
	const unsigned keys = 300000;
	struct index *ix = interleaved_rows(keys), *piece;
	size_t peak = index_memory(ix);
	unsigned steps = 0;
	char space[128];
	uint64_t loc;
	bool existed;

	CHECK(!index_is_fragmented(ix));
	CHECK_INT(index_cut(ix, slice_str("b"), NO_BOUND, &piece), 0);
	index_free(piece);
	CHECK(index_memory(ix) > peak * 9 / 10);
	for (; index_is_fragmented(ix); steps++) {
		index_compact(ix, 100);
		CHECK_INT(index_put(ix, row_key('e', steps, space), 0, &existed,
				    &loc),
			  0);
	}
	CHECK(steps >= 10);
	CHECK(index_memory(ix) <= peak / 4 + ((size_t)4 << 20));
	CHECK(index_verify(ix) == NULL);
	for (unsigned i = 0; i < keys; i += 4)
		CHECK(index_get(ix, row_key('a', i, space), &loc) && loc == i);
	index_free(ix);
}

static void compaction_ends_although_a_piece_pins_the_slabs(void)
{
	struct index *ix = interleaved_rows(300000), *gone, *kept;

	CHECK_INT(index_cut(ix, slice_str("c"), NO_BOUND, &gone), 0);
	CHECK_INT(index_cut(ix, slice_str("b"), NO_BOUND, &kept), 0);
	index_free(gone);
	CHECK(index_is_fragmented(ix));
	index_compact(ix, SIZE_MAX);
	CHECK(!index_is_fragmented(ix));
	CHECK(index_verify(ix) == NULL && index_verify(kept) == NULL);
	CHECK_INT(index_paste(ix, kept), 0);
	CHECK_INT(index_count(ix), 150000);
	index_compact(ix, SIZE_MAX);
	CHECK(index_memory(ix) <= index_memory_used(ix) + ((size_t)6 << 20));
	CHECK(index_verify(ix) == NULL);
	index_free(ix);
}

TEST_MAIN(T_FULL(compaction_returns_slabs_that_other_keys_pin),
	  T_FULL(compaction_ends_although_a_piece_pins_the_slabs),
	  T_FULL(counts_and_ranks_agree_with_the_model),
	  T_FULL(nested_cuts_are_undone_by_pastes),
	  T_FULL(a_piece_is_drained_in_steps_while_its_parent_changes),
	  T_FULL(a_cut_or_paste_without_memory_changes_nothing),
	  T_FULL(cuts_and_pastes_keep_the_tree_low_and_dense),
	  T_FULL(a_cut_and_a_paste_invalidate_places),
	  T_FULL(a_drained_prefix_is_unmapped))
