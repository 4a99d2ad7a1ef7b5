/*
 * key_changes.c - see key_changes.h.
 */
#include "serve/node/key_changes.h"

#include "base/clock.h"
#include "proto/resp/notify.h"
#include "serve/node/node.h"

#define BEHIND_MS 1000u
#define EXPIRY_MS 300u /* after which a missing tombstone is late */

static void on_news(void *arg)
{
	((struct key_changes *)arg)->is_due = true;
}

static int open_stream(struct key_changes *k)
{
	const struct request req = {.op = OP_FOLLOW,
				    .cursor = slice_str("now"),
				    .past_damage = true};
	const struct subscriber who = {on_news, k, .is_confirmed = true};
	const struct hub *hub = k->hub;
	int r;

	if (hub->coord->ops->subscribe != NULL) {
		k->state = CHANGES_CURRENT;
		return hub->coord->ops->subscribe(hub->coord, &req, &who,
						  &k->source);
	}
	k->state = CHANGES_SEEKING;
	r = follow_begin(hub->store, &k->follow,
			 hub->node != NULL ? node_cluster_id(hub->node) : 0,
			 slice_str(""), req.cursor);
	k->follow.past_damage = true;
	k->follow.system_prefix = slice_str(NOTIFY_PREFIX); /* for no values */
	return r;
}

void key_changes_close(struct key_changes *k)
{
	if (k->source != NULL)
		k->source->close(k->source);
	follow_end(&k->follow);
	*k = (struct key_changes){k->hub, k->fn, .arg = k->arg};
}

static size_t on_change(void *arg, const struct reply *change)
{
	struct key_changes *k = arg;

	k->state = CHANGES_CURRENT;
	k->has_gap |= change->change == KV_CHANGE_RESET;
	if (k->has_gap || change->nitems == 0 ||
	    (key_is_system(change->items->key) &&
	     !slice_eq(change->items->key, slice_str(FLUSH_KEY))))
		return 0;
	return k->fn(k->arg, change);
}

/* A store that has failed no longer logs expiry. */
static bool has_live_log(const struct hub *hub, uint64_t *committed)
{
	const char *why;

	return hub->store != NULL && store_failed(hub->store, &why) == 0 &&
	       (hub->node == NULL || node_knows_commit(hub->node, committed));
}

static bool keeps_up(struct key_changes *k, uint64_t committed)
{
	if (!k->is_due && k->follow.version >= k->goal &&
	    (k->source != NULL ||
	     !follow_lacks_expiry(k->hub->store, EXPIRY_MS))) {
		k->goal = committed;
		k->behind_ms = 0;
		return true;
	}
	if (k->behind_ms == 0)
		k->behind_ms = clock_monotonic_ms();
	return clock_monotonic_ms() < k->behind_ms + BEHIND_MS;
}

int key_changes_step(struct key_changes *k, size_t work)
{
	const struct coord_ops *ops = k->hub->coord->ops;
	struct follow_step step = {
		.max = work, .value_max = SIZE_MAX, .fn = on_change, .arg = k};
	int r = capability_check(ops->capabilities, CAN_FOLLOW);
	uint64_t committed = 0;

	if (r == 0 && ops->subscribe == NULL &&
	    !has_live_log(k->hub, &committed))
		r = KV_EUNAVAILABLE;
	if (r == 0 && k->state == CHANGES_CLOSED)
		r = open_stream(k);
	if (r == 0)
		r = k->source != NULL
			    ? k->source->step(k->source, &step)
			    : follow_step(k->hub->store, &k->follow, &step);
	k->is_due = step.more;
	if (r == 0 && (k->has_gap || k->follow.phase != FOLLOW_TAILS ||
		       !keeps_up(k, committed)))
		r = KV_EUNAVAILABLE;
	if (r != 0)
		key_changes_close(k);
	return r;
}
