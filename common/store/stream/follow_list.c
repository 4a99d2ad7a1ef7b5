/*
 * follow_list.c - lists all keys for a subscriber, in pieces; see follow.h.
 *
 * Each item is held until the next is found, which shows whether it is the
 * last.
 */
#include "store/stream/follow_impl.h"

struct listing {
	struct store *store;
	struct follow *follow;
	struct follow_step *step;
	struct stored_item item; /* found, and not told yet */
	bool found;
	bool damaged;	/* its value is: the item has only a key, */
	struct buf key; /* which is here */
	struct buf value, next_value; /* if the log lacks them as they are */
};

/* Tells what was found last. */
static void tell_found(struct listing *l, bool more)
{
	struct follow *f = l->follow;
	bool resets = f->phase == FOLLOW_RESETS;
	struct follow_event e = {
		.kind = resets	     ? KV_CHANGE_RESET
			: l->damaged ? KV_CHANGE_DAMAGED
				     : KV_CHANGE_SET,
		.at = f->version,
		.term = f->term,
		.item = resets ? NULL : &l->item,
		.more = more,
	};

	if (!resets && !l->found)
		return;
	follow_tell(f, l->step, &e);
	f->phase = FOLLOW_LISTS;
	l->found = false;
}

/* Whether there is something there to be told. KV_EDAMAGED. */
static int look(struct listing *l, struct slice key, location at,
		struct stored_item *item)
{
	uint64_t seq;
	int r = 0;

	if (location_is_deleted(at) || !follow_sees(l->follow, l->step, key))
		return 0;
	if (store_item_of(l->store, key, at, item, &seq) != 0)
		return damage_note(l->store, key, at);
	if (item->expires_ms != 0 &&
	    item->expires_ms <= store_expired_to(l->store))
		return 0;
	buf_release(&l->next_value);
	if (needs_value(l->follow, item) &&
	    reported_bytes(l->follow, item) <= l->step->value_max)
		r = follow_read_value(l->store, item, &l->next_value);
	if (r == KV_ENOTFOUND)
		return err_set(KV_EDAMAGED, "a value lacks its owner record");
	use_value(item, &l->next_value);
	return r != 0 ? r : 1;
}

/* Tells what was found before, and keeps this in its place. NULL: only the key
 * is known. */
static void hold_found(struct listing *l, struct slice key,
		       const struct stored_item *item)
{
	tell_found(l, true);
	l->damaged = item == NULL;
	if (l->damaged) {
		buf_clear(&l->key);
		buf_append_slice(&l->key, key);
		l->item = (struct stored_item){.key = buf_slice(&l->key)};
	} else {
		l->item = *item;
		buf_release(&l->value);
		l->value = l->next_value;
		buf_init(&l->next_value);
	}
	l->found = !buf_failed(&l->key);
}

/* There is no more. It is the state at this position if all that the index has
 * can be told; else when that is so, and was read in the log. */
static void end_listing(struct listing *l)
{
	struct store *s = l->store;
	struct follow *f = l->follow;
	bool settles = s->commit.applied > readable_to(s);

	f->whole = s->commit.applied;
	tell_found(l, settles);
	f->phase = settles ? FOLLOW_SETTLES : FOLLOW_TAILS;
	buf_release(&f->listed);
}

/* The walk ends for now behind this key; none: where it began. */
static void pause_listing(struct listing *l, struct slice key)
{
	tell_found(l, true);
	l->step->more = !l->step->waits;
	if (key.len == 0)
		return;
	buf_clear(&l->follow->listed);
	buf_append_slice(&l->follow->listed, key);
}

/* Only the keys before `end` are loaded, unless that is empty. */
static int list_piece(struct store *s, struct follow *f,
		      struct follow_step *step, struct slice end)
{
	const struct range range = {.prefix = f->prefix, .to = end};
	struct listing l = {.store = s, .follow = f, .step = step};
	struct range_walk w;
	uint64_t work = 0;
	int r = log_settle(s);

	if (r != 0)
		return r;
	step->after = s->commit.applied;
	/* A piece without keys is not held back, but it too depends on these
	 * writes. */
	if (s->commit.applied > s->commit.revealed) {
		f->superseded = s->commit.applied;
		f->rollbacks = s->rollbacks;
	}
	range_first(s->keys.index, &w, &range, buf_slice(&f->listed));
	for (; w.inside && r >= 0 && !step->more; range_next(&w)) {
		struct stored_item item = {0};

		r = look(&l, buf_slice(&w.key),
			 index_cursor_location(&w.cursor), &item);
		if (r == KV_EDAMAGED && awaits_repair(step)) {
			pause_listing(&l, l.item.key);
			r = 0;
			break;
		}
		if (r == KV_EDAMAGED && f->past_damage) {
			hold_found(&l, buf_slice(&w.key), NULL);
			/* Its checksum was computed all the same. */
			work += location_size(index_cursor_location(&w.cursor));
			r = buf_failed(&l.key) ? KV_ENOMEM : 0;
		}
		if (r == 1 && reported_bytes(f, &item) > step->value_max) {
			step->waits = true;
			pause_listing(&l, l.item.key);
			break;
		}
		if (r == 1)
			hold_found(&l, item.key, &item);
		work += FOLLOW_ITEM_WORK + item.key.len + item_payload(&item);
		if (step->told >= step->max || work >= FOLLOW_WORK)
			pause_listing(&l, buf_slice(&w.key));
	}
	if (r >= 0 && !step->more && !step->waits && end.len != 0)
		pause_listing(&l, l.item.key);
	if (r >= 0 && !step->more && !step->waits && !w.failed)
		end_listing(&l);
	if (w.failed || buf_failed(&f->listed) || buf_failed(&l.key))
		r = err_set(KV_ENOMEM, "cannot list the keys: out of memory");
	range_end(&w);
	buf_release(&l.key);
	buf_release(&l.value);
	buf_release(&l.next_value);
	return r < 0 ? r : 0;
}

int follow_list(struct store *s, struct follow *f, struct follow_step *step)
{
	struct buf end = {0};
	int r = demand_range_until(s, &(struct range){.prefix = f->prefix},
				   &end);

	if (r >= 0)
		r = list_piece(s, f, step,
			       slice_of(end.data, r == 1 ? end.len : 0));
	buf_release(&end);
	return r;
}
