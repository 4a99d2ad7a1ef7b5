/*
 * token_floor.c - see token_floor.h. The root has the floor under FLOOR_KEY. It
 * is written after the heads, so an interrupted raise is repeated.
 */
#include "coord/ceph/pool/token_floor.h"

#include "base/clock.h"
#include "base/err.h"
#include "ops/floor.h"

#include <sys/param.h>

static const struct bucket root = {.object = LAYOUT_ROOT};

static void want_floor(struct ceph_call *call)
{
	pairs_add_name(&call->get, FLOOR_NAME);
}

static struct entry floor_of(const struct ceph_call *call)
{
	return entry_decode(FLOOR_NAME, pairs_find(&call->found, FLOOR_NAME));
}

/* Raises the root's floor to *floor, or sets *floor to it. */
static int merge_root(struct ceph *ceph, uint64_t *floor)
{
	struct ceph_call read = bucket_call(&root, CEPH_READ);
	struct ceph_call write = bucket_call(&root, CEPH_UPDATE);
	int r;

	want_floor(&read);
	r = ceph_run(ceph, &read);
	if (r == 0 && floor_of(&read).version < *floor) {
		pairs_add(&write.expect, FLOOR_NAME,
			  pairs_find(&read.found, FLOOR_NAME));
		call_add_entry(&write, &write.set, FLOOR_NAME,
			       &(struct entry){.kind = ENTRY_SYSTEM,
					       .version = *floor});
		r = ceph_write(ceph, &write);
	}
	*floor = MAX(*floor, floor_of(&read).version);
	ceph_call_release(&read);
	return r;
}

int token_floor_read(struct layout *l, uint64_t *floor)
{
	struct bucket_queue all = {0};
	struct bucket_batch batch;
	uint64_t issued = 0, highest = 0;
	int r = 0;

	bucket_queue_add_all(&all, l);
	while (r == 0 && !bucket_queue_is_empty(&all)) {
		r = bucket_queue_read(&all, l, want_floor, &batch);
		for (size_t i = 0; i < batch.n; i++) {
			issued = MAX(issued,
				     floor_of(&batch.reads[i].call).version);
			highest = MAX(highest, batch.reads[i].head.version);
		}
		bucket_batch_release(&batch);
	}
	bucket_queue_release(&all);
	*floor = 0;
	if (r == 0)
		r = merge_root(l->ceph, floor);
	if (issued > *floor)
		*floor = (highest / FLOOR_STEP + 2) * FLOOR_STEP;
	*floor = MAX(*floor, FLOOR_DEFAULT);
	return r;
}

int token_floor_raise(struct layout *l, uint64_t floor)
{
	const struct entry like = {
		.version = MAX(floor, floor_clock_base(clock_wall_ms()))};
	struct bucket_queue all = {0};
	uint64_t stored = 0;
	int r = merge_root(l->ceph, &stored);

	if (r != 0 || stored >= floor)
		return r;
	bucket_queue_add_all(&all, l);
	r = bucket_queue_raise(&all, l, &like);
	bucket_queue_release(&all);
	if (r != 0)
		return r;
	do
		r = merge_root(l->ceph, &floor);
	while (r == KV_ECONDITION);
	return r;
}
