/*
 * dimension.c - see dimension.h.
 */
#include "store/exec/dimension.h"

#include "store/exec/txn_internal.h"
#include "store/log/log.h"
#include "txn/vector.h"

#define DIMS_BYTES 4u
/* The prefix only shrinks, so this also bounds how often it is rewritten. */
#define PREFIX_MAX 64u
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

static int write_state(struct txn *t, struct vector_use state)
{
	size_t len = DIMS_BYTES + state.prefix.len;
	char *value = txn_alloc(t, len);

	if (value == NULL)
		return txn_no_memory();
	put_le32(value, (uint32_t)state.dims);
	memcpy(value + DIMS_BYTES, state.prefix.data, state.prefix.len);
	return write_set_append(&t->writes,
				&(struct change){
					.key = slice_str(DIMENSION_KEY),
					.value = slice_of(value, len),
				});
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

int vector_use_add(struct vector_use *use, const struct change *c)
{
	size_t dims = vector_dims(c->vector);
	char text[KEY_TEXT_MAX];

	if (use->dims != 0 && use->dims != dims)
		return err_set(KV_EDATA,
			       "wrong vector dimension: %zu for '%s', but "
			       "earlier vectors of the write have %zu",
			       dims, key_text(c->key, text), use->dims);
	use->prefix =
		common_prefix(c->key, use->dims != 0 ? use->prefix : c->key);
	use->dims = dims;
	return 0;
}

/* False only if it is certain that no live key with the prefix has a vector. */
static bool may_have_vectors(struct store_txn *x, struct slice prefix)
{
	const struct range range = {.prefix = prefix};
	struct range_walk w;
	bool may = false;

	txn_depends(x, x->s->commit.applied);
	range_first(x->s->keys.index, &w, &range, slice_of(NULL, 0));
	for (unsigned n = 0; w.inside && !may; n++, range_next(&w)) {
		struct stored_item item;
		uint64_t seq;

		may = n == EXAMINED_MAX ||
		      store_item_of(x->s, buf_slice(&w.key),
				    index_cursor_location(&w.cursor), &item,
				    &seq) != 0 ||
		      (item.vector.len != 0 &&
		       !txn_has_expired(x, item.expires_ms));
	}
	may = may || w.failed;
	range_end(&w);
	return may;
}

int dimension_admit(struct store_txn *x, const struct request *req,
		    struct vector_use use)
{
	struct vector_use state;
	uint64_t seq;
	int r;

	if (!commit_is_local(x->s) && !x->s->log->prefixes)
		return err_set(KV_EPROTO,
			       "cannot store a vector: a member may run an "
			       "older release; upgrade and start every node");
	r = read_state(x->s, &state, &seq);
	if (r != 0)
		return r;
	txn_depends(x, seq);
	if (state.dims == use.dims) {
		use.prefix = common_prefix(use.prefix, state.prefix);
		if (use.prefix.len == state.prefix.len)
			return 0;
	} else if (state.dims != 0 &&
		   !(req->has_range &&
		     slice_has_prefix(state.prefix, req->range.prefix)) &&
		   may_have_vectors(x, state.prefix)) {
		return vector_refuse_dims(use.dims, state.dims);
	}
	return write_state(&x->txn, use);
}

int dimension_admit_writes(struct store_txn *x, const struct request *req)
{
	const struct write_set *w = &x->txn.writes;
	struct vector_use use = {0};
	int r = 0;

	for (size_t i = 0; i < w->n && r == 0; i++)
		if (w->list[i].vector.len != 0)
			r = vector_use_add(&use, &w->list[i]);
	return r != 0 || use.dims == 0 ? r : dimension_admit(x, req, use);
}

bool dimension_differs(struct store *s, const struct request *req)
{
	size_t dims = store_vector_dims(s);

	for (size_t i = 0; i < req->nchanges && dims != 0; i++)
		if (req->changes[i].vector.len != 0)
			return vector_dims(req->changes[i].vector) != dims;
	return false;
}
