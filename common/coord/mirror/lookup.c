/*
 * lookup.c - see lookup.h.
 */
#include "coord/mirror/lookup.h"

/* It goes on after a pause, so that all missing values are fetched together. */
static int run(struct txn_call *call, struct txn *t, struct buf *out)
{
	struct lookup *l = (struct lookup *)call;

	(void)out;
	t->only_tells = !l->wants_values;
	for (size_t i = 0; i < l->nkeys; i++) {
		struct item item;
		bool found = txn_get(t, l->keys[i], &item);

		if (t->failed == KV_EDAMAGED)
			t->failed = 0;
		if (t->failed == 0)
			l->seen(l->arg, i, found ? &item : NULL);
	}
	return t->failed;
}

static enum reach reach(const struct txn_call *call, reach_fn *fn, void *arg)
{
	const struct lookup *l = (const struct lookup *)call;

	for (size_t i = 0; i < l->nkeys; i++)
		fn(arg, l->keys[i]);
	return REACH_KEYS;
}

/* The lookup outlives its request, so it serves as its own clone. */
static struct txn_call *share(struct txn_call *call, size_t *size)
{
	*size += sizeof(struct lookup);
	return call;
}

static void keep(struct txn_call *call)
{
	(void)call;
}

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	struct lookup *l = arg;

	(void)req;
	l->done(l->arg, reply);
}

void lookup_start(struct lookup *l, struct coord *upstream)
{
	struct buf out = {0}; /* stays empty */
	struct request req = {.op = OP_COMMAND, .call = &l->call, .out = &out};

	l->call = (struct txn_call){
		.run = run,
		.clone = share,
		.free = keep,
		.reach = reach,
		.traits = {.reads_only = true, .looks_up = true},
		.again = true,
	};
	coord_submit(upstream, &req, on_reply, l);
}
