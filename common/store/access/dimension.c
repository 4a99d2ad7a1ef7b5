/*
 * dimension.c - see dimension.h.
 */
#include "store/access/dimension.h"

#include "store/access/access.h"
#include "store/log/log.h"
#include "txn/vector.h"

#define DIMS_BYTES 4u
/* The prefix only shrinks, so this also bounds how often it is rewritten. */
#define PREFIX_MAX (DIMENSION_VALUE_MAX - DIMS_BYTES)
/* Keys that one write may examine; they are read without pausing. */
#define EXAMINED_MAX 1000u

static int read_state(struct store *s, struct vector_use *state, uint64_t *seq)
{
	struct stored_item item;
	location l;
	int r = store_find_system(s, slice_str(DIMENSION_KEY), &l, &item, seq);

	*state = (struct vector_use){0};
	if (r == 0 && item.value.len >= DIMS_BYTES)
		*state = (struct vector_use){
			.dims = get_le32(item.value.data),
			.prefix = slice_of(item.value.data + DIMS_BYTES,
					   item.value.len - DIMS_BYTES),
		};
	return r == KV_ENOTFOUND ? 0 : r;
}

size_t store_vector_dims(struct store *s)
{
	struct vector_use state;
	uint64_t seq;

	return read_state(s, &state, &seq) == 0 ? state.dims : 0;
}

static struct slice common_prefix(struct slice a, struct slice b)
{
	size_t n = 0;

	while (n < a.len && n < b.len && n < PREFIX_MAX &&
	       a.data[n] == b.data[n])
		n++;
	return slice_of(a.data, n);
}

int vector_use_add(struct vector_use *use, const struct change *changes,
		   size_t n)
{
	for (const struct change *c = changes; c != changes + n; c++) {
		size_t dims = vector_dims(c->vector);
		char text[KEY_TEXT_MAX];

		if (dims == 0)
			continue;
		if (use->dims != 0 && use->dims != dims)
			return err_set(
				KV_EDATA,
				"wrong vector dimension: %zu for '%s', "
				"but earlier vectors of the write have %zu",
				dims, key_text(c->key, text), use->dims);
		use->prefix = common_prefix(c->key, use->dims != 0 ? use->prefix
								   : c->key);
		use->dims = dims;
	}
	return 0;
}

/* False only if it is certain that no live key with the prefix has a vector. */
static bool may_have_vectors(struct store *s, struct slice prefix)
{
	const struct range range = {.prefix = prefix};
	struct range_walk w;
	bool may = false;

	range_first(s->keys.index, &w, &range, slice_of(NULL, 0));
	for (unsigned n = 0; w.inside && !may; n++, range_next(&w)) {
		struct stored_item item;
		uint64_t seq;

		may = n == EXAMINED_MAX ||
		      store_item_of(s, buf_slice(&w.key),
				    index_cursor_location(&w.cursor), &item,
				    &seq) != 0 ||
		      (item.vector.len != 0 &&
		       (item.expires_ms == 0 ||
			item.expires_ms > store_expired_to(s)));
	}
	may = may || w.failed;
	range_end(&w);
	return may;
}

/* Without a server no background work follows, and nobody else is waiting. */
static int recover_state(struct store *s, struct vector_use *state)
{
	size_t max = s->duties.is_program ? SIZE_MAX : EXAMINED_MAX;

	state->prefix = slice_str("");
	if (derived_find_dims(s, max, &state->dims))
		return 0;
	return err_set(KV_EDAMAGED, "the record of the vector dimension is "
				    "damaged and is being rebuilt; try again");
}

int dimension_check(struct store *s, const struct range *replaced,
		    struct vector_use use)
{
	struct vector_use state;
	uint64_t seq;
	int r = read_state(s, &state, &seq);

	if (r == KV_EDAMAGED && commit_is_local(s))
		r = recover_state(s, &state);
	if (r != 0 || state.dims == 0 || state.dims == use.dims)
		return r;
	if (replaced != NULL &&
	    slice_has_prefix(state.prefix, replaced->prefix))
		return 0;
	return may_have_vectors(s, state.prefix)
		       ? vector_refuse_dims(use.dims, state.dims)
		       : 0;
}

bool dimension_update(struct store *s, struct vector_use use,
		      char value[DIMENSION_VALUE_MAX], struct change *change)
{
	struct vector_use state;
	uint64_t seq;

	if (read_state(s, &state, &seq) != 0) {
		use.prefix.len = 0;
	} else if (state.dims == use.dims) {
		use.prefix = common_prefix(use.prefix, state.prefix);
		if (use.prefix.len == state.prefix.len)
			return false;
	}
	put_le32(value, (uint32_t)use.dims);
	memcpy(value + DIMS_BYTES, use.prefix.data, use.prefix.len);
	*change = (struct change){
		.key = slice_str(DIMENSION_KEY),
		.value = slice_of(value, DIMS_BYTES + use.prefix.len),
	};
	return true;
}

bool dimension_differs(struct store *s, const struct change *changes, size_t n)
{
	struct vector_use state;
	uint64_t seq;

	if (read_state(s, &state, &seq) != 0)
		return true;
	for (size_t i = 0; i < n && state.dims != 0; i++)
		if (changes[i].vector.len != 0)
			return vector_dims(changes[i].vector) != state.dims;
	return false;
}
