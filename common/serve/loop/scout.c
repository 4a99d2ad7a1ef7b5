/*
 * scout.c - see scout.h.
 */
#include "serve/loop/scout.h"

/* Of one step, in patterns and subscribers visited. */
#define WORK_MAX 16384u

struct search {
	struct notifier *notifier;
	const struct channels *channels;
	inbox_fn *fn;
	void *arg;
	size_t work;
	bool lost;
};

static void set_anchor(struct scout *s)
{
	follow_move(&s->anchor, &s->follow);
	s->anchor_notifier = s->notifier;
}

bool scout_admits(struct scout *s, const struct follow *f,
		  const struct notifier *n, bool only)
{
	if (!follow_is_between_records(f))
		return false;
	if (only) {
		follow_move(&s->follow, f);
		s->notifier = *n;
		set_anchor(s);
	}
	return f->version >=
	       s->follow.version + !follow_is_between_records(&s->follow);
}

void scout_resume(const struct scout *s, struct follow *f, struct notifier *n)
{
	if (s->anchor.version <= f->version)
		return;
	follow_move(f, &s->anchor);
	*n = s->anchor_notifier;
}

static void on_notification(void *arg, struct slice channel,
			    struct slice message)
{
	struct search *x = arg;

	(void)message;
	x->work += channels_each_receiver(x->channels, channel, x->fn, x->arg);
}

static size_t on_change(void *arg, const struct reply *change)
{
	struct search *x = arg;

	x->work = 1;
	x->lost = x->lost ||
		  !resp_notify(x->notifier, change, NULL, on_notification, x);
	return x->lost ? WORK_MAX : x->work;
}

bool scout_step(struct scout *s, struct store *store, const struct channels *ch,
		inbox_fn *fn, void *arg, bool *more)
{
	struct search x = {&s->notifier, ch, fn, arg, 0, false};
	struct follow_step step = {.max = WORK_MAX,
				   .value_max = SIZE_MAX,
				   .fn = on_change,
				   .arg = &x};

	if (follow_step(store, &s->follow, &step) != 0 || x.lost ||
	    s->follow.phase != FOLLOW_TAILS)
		return false;
	if (follow_is_between_records(&s->follow))
		set_anchor(s);
	*more |= step.more;
	return true;
}
