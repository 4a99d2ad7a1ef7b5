/*
 * split.c - see split.h.
 */
#include "coord/ceph/split.h"

#include "base/err.h"

#include <assert.h>

/* Writers are stopped when a pass has copied so few, or after so many. */
#define FEW CEPH_PAGE_MAX
#define PASSES_MAX 5u

static struct ceph_call half_call(const struct split *s, unsigned side,
				  enum ceph_verb verb)
{
	struct bucket half = bucket_half(s->bucket, s->head.head.family, side);

	return bucket_call(&half, verb);
}

static int set_state(struct split *s, enum bucket_state state, uint64_t family)
{
	struct ceph_call call = bucket_call(s->bucket, CEPH_UPDATE);
	struct entry was = s->head;

	/* Writers are stopped only after a copy, and before the switch. */
	assert(state != BUCKET_FROZEN || was.head.state == BUCKET_COPYING);
	assert(state != BUCKET_SPLIT || was.head.state == BUCKET_FROZEN);
	assert(state == BUCKET_OPEN || family != 0);
	s->head.head.state = state;
	s->head.head.family = family;
	bucket_guard(&call, &was, &s->head);
	call.clear = state == BUCKET_SPLIT;
	return ceph_write(s->layout->ceph, &call);
}

int split_cancel(struct split *s)
{
	int r = set_state(s, BUCKET_OPEN, s->head.head.family);

	if (s->head.head.family == 0)
		return r;
	for (unsigned side = 0; side < 2 && r == 0; side++) {
		struct ceph_call call = half_call(s, side, CEPH_REMOVE);

		r = ceph_write(s->layout->ceph, &call);
		if (r == KV_ENOTFOUND)
			r = 0;
	}
	return r != 0 ? r : set_state(s, BUCKET_OPEN, 0);
}

/* A client's last write may have been to either half. */
static bool belongs(const struct split *s, struct slice name, unsigned side)
{
	if (!name_is_counted(name) &&
	    !(name_is_system(name) && name_tag(name).len != 0))
		return name.data[0] == NAME_CLIENT;
	return bucket_side(s->bucket, layout_hash(s->layout, name_tag(name))) ==
	       side;
}

/* Gives a half those of `names` that belong there, as `now` has them. `old` is
 * what the half has of them. */
static int copy(struct split *s, unsigned side, const struct pairs *names,
		const struct pairs *now, const struct pairs *old)
{
	size_t i = 0, n = pairs_count(names);
	int r = 0;

	while (i < n && r == 0) {
		struct ceph_call call = half_call(s, side, CEPH_UPDATE);

		call.counter.name = COUNT_NAME;
		for (size_t bytes = 0; i < n && bytes < CEPH_WRITE_BYTES; i++) {
			struct slice name = pairs_at(names, i).name, value;

			if (!belongs(s, name, side))
				continue;
			value = pairs_find(now, name);
			pairs_add(value.data != NULL ? &call.set : &call.unset,
				  name, value);
			if (name_is_counted(name))
				call.counter.by +=
					(value.data != NULL) -
					(pairs_find(old, name).data != NULL);
			bytes += name.len + value.len;
		}
		r = ceph_write(s->layout->ceph, &call);
	}
	return r;
}

static int copy_page(void *arg, const struct pairs *page)
{
	struct split *s = arg;
	int r = s->goes_on(s->arg);

	for (unsigned side = 0; side < 2 && r == 0; side++)
		r = copy(s, side, page, page, &(struct pairs){0});
	return r;
}

/* A frozen head changes with each page: so writers see that work goes on. */
static int remove_marks(struct split *s, const struct pairs *marks)
{
	struct ceph_call call = bucket_call(s->bucket, CEPH_UPDATE);
	struct entry was = s->head;

	bucket_guard(&call, &was,
		     was.head.state == BUCKET_FROZEN ? &s->head : NULL);
	for (size_t i = 0; i < pairs_count(marks); i++)
		pairs_add_name(&call.unset, pairs_at(marks, i).name);
	return ceph_write(s->layout->ceph, &call);
}

static int read_marked(struct split *s, struct ceph_call *call,
		       const struct pairs *marks)
{
	for (size_t i = 0; i < pairs_count(marks); i++)
		if (pairs_at(marks, i).name.len > 1)
			pairs_add_name(&call->get,
				       name_rest(pairs_at(marks, i).name));
	return ceph_run(s->layout->ceph, call);
}

/* The marks go first: what is written after that is marked again. */
static int copy_dirty(void *arg, const struct pairs *marks)
{
	struct split *s = arg;
	struct ceph_call now = bucket_call(s->bucket, CEPH_READ);
	int r = s->goes_on(s->arg);

	if (r == 0)
		r = remove_marks(s, marks);
	if (r == 0)
		r = read_marked(s, &now, marks);
	for (unsigned side = 0; side < 2 && r == 0; side++) {
		struct ceph_call old = half_call(s, side, CEPH_READ);

		r = read_marked(s, &old, marks);
		if (r == 0)
			r = copy(s, side, &now.get, &now.found, &old.found);
		ceph_call_release(&old);
	}
	ceph_call_release(&now);
	s->copied += pairs_count(marks);
	return r;
}

static int catch_up(struct split *s)
{
	static const char dirty = NAME_DIRTY;

	s->copied = 0;
	return bucket_each_page(s->layout->ceph, s->bucket, slice_of(&dirty, 1),
				copy_dirty, s);
}

int split_run(struct split *s)
{
	struct ceph *ceph = s->layout->ceph;
	uint64_t family = layout_new_id();
	int r = set_state(s, BUCKET_COPYING, family);

	for (unsigned side = 0; side < 2 && r == 0; side++) {
		struct bucket half = bucket_half(s->bucket, family, side);

		r = bucket_create(ceph, &half, &s->head);
	}
	if (r == 0)
		r = bucket_each_page(ceph, s->bucket, slice_of(NULL, 0),
				     copy_page, s);
	s->copied = SIZE_MAX;
	for (unsigned i = 0; i < PASSES_MAX && s->copied > FEW && r == 0; i++)
		r = catch_up(s);
	if (r == 0)
		r = set_state(s, BUCKET_FROZEN, family);
	if (r == 0)
		r = catch_up(s);
	if (r == 0 && head_logs(&s->head))
		r = s->publish(s->arg);
	return r != 0 ? r : set_state(s, BUCKET_SPLIT, family);
}
