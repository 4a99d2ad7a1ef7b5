/*
 * fill.c - see fill.h.
 */
#include "ops/fill.h"

#include "base/err.h"
#include "ops/job.h"
#include "txn/lock_name.h"
#include "txn/range.h"

#include <sys/param.h>

static_assert(FILL_KEY_MAX == KV_KEY_MAX / 2);

/* In Ceph, a key and its lock change together only within a hash tag. */
static bool is_watched(const struct txn *t, struct slice name)
{
	return capability_has(t->ops->capabilities, CAN_FENCE) &&
	       (!t->ops->has_tags || key_has_braces(name));
}

static bool is_fill(const struct txn *t, struct slice lock)
{
	return name_ends_with(lock, FILL_SUFFIX) && is_watched(t, lock);
}

int fill_begin(struct txn *t, struct slice lock)
{
	return is_fill(t, lock)
		       ? job_state_write(t, lock,
					 &(struct job_state){.running = true})
		       : 0;
}

int fill_check(struct txn *t, struct slice lock)
{
	struct job_state state;

	if (!is_fill(t, lock) || job_state_read(t, lock, &state))
		return 0;
	return t->failed != 0 ? t->failed
			      : err_set(KV_ECONDITION,
					"the key was deleted while its cache "
					"was being filled");
}

static struct slice concat(struct txn *t, struct slice a, struct slice b)
{
	char *bytes = txn_alloc(t, a.len + b.len);

	if (bytes == nullptr) {
		t->failed = txn_no_memory();
		return slice_str("");
	}
	memcpy(bytes, a.len != 0 ? a.data : "", a.len);
	memcpy(bytes + a.len, b.len != 0 ? b.data : "", b.len);
	return slice_of(bytes, a.len + b.len);
}

/* Every deletion comes here, so a usual key is looked up without allocating. */
int fill_invalidate(struct txn *t, struct slice key)
{
	constexpr size_t PREFIX_LEN = sizeof(JOB_KEY_PREFIX) - 1;
	constexpr size_t SUFFIX_LEN = sizeof(FILL_SUFFIX) - 1;
	char room[256], *bytes = room;
	struct txn_access before;
	struct item unused;
	size_t len;
	bool is_running;

	key.len = MIN(key.len, FILL_KEY_MAX);
	if (key.len == 0 || !is_watched(t, key) ||
	    (t->rights != nullptr &&
	     !rights_allow(t->rights, RIGHT_WRITE, key)))
		return 0;
	len = PREFIX_LEN + key.len + SUFFIX_LEN;
	if ((len > sizeof(room) || t->ops->has_tags) &&
	    (bytes = txn_alloc(t, len)) == nullptr)
		return txn_no_memory();
	memcpy(mempcpy(mempcpy(bytes, JOB_KEY_PREFIX, PREFIX_LEN), key.data,
		       key.len),
	       FILL_SUFFIX, SUFFIX_LEN);
	before = txn_unrestrict(t, true);
	is_running = t->ops->get(t, slice_of(bytes, len), &unused) ||
		     t->failed == KV_EDAMAGED;
	txn_restrict(t, before);
	if (!is_running)
		return t->failed;
	t->failed = 0;
	return job_state_delete(t,
				slice_of(bytes + PREFIX_LEN, len - PREFIX_LEN));
}

struct fill_search {
	struct txn *t;
	const struct range *range;
	struct slice *locks;
	size_t n, space;
};

static bool note_fill(void *arg, struct slice state)
{
	struct fill_search *s = arg;
	const struct slice lock = slice_from(state, strlen(JOB_KEY_PREFIX));

	if (!name_ends_with(lock, FILL_SUFFIX) ||
	    !range_contains(s->range, slice_of(lock.data,
					       lock.len - strlen(FILL_SUFFIX))))
		return true;
	if (s->n == s->space) {
		struct slice *locks = txn_alloc(s->t, (s->space += s->n + 8) *
							      sizeof(*locks));

		if (locks == nullptr) {
			s->t->failed = txn_no_memory();
			return false;
		}
		for (size_t i = 0; i < s->n; i++)
			locks[i] = s->locks[i];
		s->locks = locks;
	}
	s->locks[s->n++] = txn_copy(s->t, lock);
	return s->t->failed == 0;
}

/* A back end without lookups streams the range, and has checked for fills. */
int fill_invalidate_range(struct txn *t, const struct range *range)
{
	struct fill_search s = {.t = t, .range = range};
	struct txn_access before;
	struct range states = {};
	int r;

	if (t->ops->get == nullptr || !is_watched(t, range->prefix))
		return 0;
	states.prefix = concat(t, slice_str(JOB_KEY_PREFIX), range->prefix);
	before = txn_unrestrict(t, true);
	r = t->failed == 0
		    ? txn_scan(t, &states, slice_of(nullptr, 0), note_fill, &s)
		    : 0;
	txn_restrict(t, before);
	for (size_t i = 0; r == 0 && i < s.n; i++)
		r = job_state_delete(t, s.locks[i]);
	return r != 0 ? r : t->failed;
}
