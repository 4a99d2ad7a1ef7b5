/*
 * seats.c - see seats.h.
 */
#include "ops/seats.h"

#include "ops/floor.h"

#include <sys/param.h>

struct seat_walk {
	struct txn *t;
	struct slice lock;
	struct occupancy occupancy;
	unsigned taken, tolerated;
	uint64_t token;
	bool has_token;
};

static int walk(struct seat_walk *w, txn_scan_fn *fn)
{
	struct txn *t = w->t;
	char *prefix;
	int r;

	if (!capability_has(t->ops->capabilities, CAN_SHARE))
		return 0;
	prefix = txn_alloc(t, w->lock.len + 1);
	if (prefix == nullptr)
		return txn_no_memory();
	*(char *)mempcpy(prefix, w->lock.data, w->lock.len) = '\0';
	r = txn_scan(
		t, &(struct range){.prefix = slice_of(prefix, w->lock.len + 1)},
		slice_of(nullptr, 0), fn, w);
	return r != 0 ? r : t->failed;
}

/* The one rule: every holder, and the newcomer, has to tolerate one more. */
static bool count_seat(void *arg, struct slice key)
{
	struct seat_walk *w = arg;
	struct occupancy *o = &w->occupancy;
	const struct seat seat = seat_read(key);

	if (seat.lock.len != w->lock.len)
		return true;
	if (!o->is_taken) {
		txn_here(w->t, &o->first);
		o->first.value = txn_copy(w->t, o->first.value);
	}
	o->is_taken = true;
	w->tolerated = MIN(w->tolerated, seat.slots);
	o->is_full = ++w->taken >= w->tolerated;
	return !o->is_full && w->tolerated != SLOTS_ANY;
}

int seats_count(struct txn *t, struct slice lock, unsigned slots,
		struct occupancy *out)
{
	struct seat_walk w = {t, lock, .tolerated = slots};
	const int r = walk(&w, count_seat);

	*out = w.occupancy;
	return r;
}

static bool compare_token(void *arg, struct slice key)
{
	struct seat_walk *w = arg;
	struct item seat;

	if (seat_read(key).lock.len != w->lock.len)
		return true;
	txn_here(w->t, &seat);
	w->has_token =
		!seat.damaged && floor_token(w->t, seat.version) == w->token;
	return !w->has_token && w->t->failed == 0;
}

int seats_have_token(struct txn *t, struct slice lock, uint64_t token,
		     bool *has)
{
	struct seat_walk w = {t, lock, .token = token};
	const int r = walk(&w, compare_token);

	*has = w.has_token;
	return r;
}
