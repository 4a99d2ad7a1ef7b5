/*
 * power_workload.c - see power_workload.h.
 */
#include "check/power/power_workload.h"

#include "base/random.h"
#include "check/power/power_model.h"
#include "store/write/compression.h"

#include <assert.h>

static uint64_t slow_clock(void *sim)
{
	return 1700000000000 + 1000 * simfs_steps(sim);
}

struct store_options workload_options(const struct workload_kind *kind,
				      struct simfs *sim)
{
	return (struct store_options){
		.fs = simfs_fs(sim),
		.now_ms = slow_clock,
		.now_arg = sim,
		.segment_min = WORKLOAD_SEGMENT,
		.segment_max = WORKLOAD_SEGMENT,
		.step = 2,
		/* A script then meets both kinds of segment. */
		.group_large = 512,
		.create = true,
		.replicated = kind->replicated,
		/* Segments before the last are let go. */
		.log_keep = kind->replicated ? 1 : 0,
	};
}

int workload_open(const struct workload_kind *kind, struct simfs *sim,
		  struct store **out)
{
	struct store_options options = workload_options(kind, sim);

	*out = NULL;
	return store_open(out, WORKLOAD_DIR, &options);
}

int workload_begin(struct workload *w, const struct workload_kind *kind,
		   struct simfs *sim, uint64_t seed)
{
	*w = (struct workload){.kind = kind, .sim = sim, .random = seed};
	return kind->begin(w);
}

void workload_end(struct workload *w)
{
	if (w->store != NULL)
		(void)store_close(w->store);
	w->store = NULL;
	w->kind->end(w);
	request_free(w->stepped_req);
	w->stepped_req = NULL;
	buf_release(&w->value);
	buf_release(&w->failure);
}

unsigned workload_lot(struct workload *w, unsigned n)
{
	return (unsigned)(random_next(&w->random) % n);
}

bool workload_fail(struct workload *w, const char *what)
{
	buf_printf(&w->failure, "%s: %s\n", what, err_text());
	return false;
}

bool workload_forgives(const struct workload *w, int r)
{
	return w->faulty || (w->crowded && r == KV_EFULL);
}

struct request workload_delete_prefix(struct workload *w, uint64_t *values)
{
	static const char *const prefixes[] = {"a-", "b-", "c-"};
	unsigned group = workload_lot(w, 3);

	for (unsigned key = group; key < MODEL_KEYS; key += 3)
		values[key] = 0;
	return (struct request){.op = OP_DELETE,
				.range.prefix = slice_str(prefixes[group]),
				.has_range = true};
}

struct slice workload_value(struct buf *value, uint64_t write, unsigned key,
			    size_t len)
{
	buf_clear(value);
	buf_printf(value, "write %llu of key %u ", (unsigned long long)write,
		   key);
	while (value->len < len && !buf_failed(value))
		buf_append_char(value, (char)('a' + (write + value->len) % 26));
	return buf_slice(value);
}

/* ---- steps ---- */

/* Where operations fail, one failure to open is forgiven: the next opening may
 * be past it. */
bool workload_start(struct workload *w, const char *failing, const char *when)
{
	int r = workload_open(w->kind, w->sim, &w->store);

	if (r != 0 && w->faulty)
		r = workload_open(w->kind, w->sim, &w->store);
	if (r != 0)
		return w->faulty ? false : workload_fail(w, failing);
	return w->kind->settle(w, when);
}

bool workload_reopen(struct workload *w)
{
	int r = store_close(w->store);

	w->store = NULL;
	if (r == 0 && !w->unknown)
		w->kind->ack(w, UINT64_MAX);
	else if (r != 0 && !workload_forgives(w, r))
		return workload_fail(w, "closing failed");
	w->unknown = false;
	return workload_start(w, "opening failed", "after reopening");
}

bool workload_survive(struct workload *w, int r, const char *what)
{
	const char *why;

	if (!workload_forgives(w, r))
		return workload_fail(w, what);
	if (store_failed(w->store, &why) == 0 && r != KV_EUNKNOWN)
		return true;
	if (!w->faulty)
		return workload_fail(
			w, "a full disk was treated as a disk failure");
	return w->kind->shows_allowed(w, "read-only after a failure") &&
	       workload_reopen(w);
}

bool workload_writes(struct workload *w, unsigned max)
{
	bool ok = true;

	for (unsigned n = workload_lot(w, max + 1); ok && n > 0; n--)
		ok = w->kind->write(w);
	return ok;
}

/* After an operation with that result. */
static void ack(struct workload *w, int r)
{
	w->unknown = r == KV_EUNKNOWN;
	w->kind->ack(w, store_durable(w->store));
}

bool workload_sync(struct workload *w)
{
	int r = store_sync(w->store);

	ack(w, r);
	if (r != 0)
		return workload_survive(w, r, "a sync failed");
	if (store_durable(w->store) != store_appended(w->store)) {
		buf_append_str(&w->failure,
			       "a write is still pending after a sync\n");
		return false;
	}
	return true;
}

/* Flushes that are under way, and have not run yet or have. */
struct overlap {
	struct workload *w;
	struct store_flush *begun[FLUSHES_MAX], *ran[FLUSHES_MAX];
	unsigned nbegun, nran;
};

static struct store_flush *draw(struct workload *w, struct store_flush **list,
				unsigned *n)
{
	unsigned i = *n > 1 ? workload_lot(w, *n) : 0;
	struct store_flush *job = list[i];

	list[i] = list[--*n];
	return job;
}

/* Runs any one. Another may run between its write and its sync. */
static void run_flush(void *arg)
{
	struct overlap *o = arg;
	struct store_flush *job = draw(o->w, o->begun, &o->nbegun);

	if (o->nbegun != 0 && workload_lot(o->w, 2) == 0)
		simfs_before_sync(o->w->sim, run_flush, o);
	store_flush_run(job);
	simfs_before_sync(o->w->sim, NULL, NULL);
	o->ran[o->nran++] = job;
}

/* Flushes begin, run and end in any order that threads could give them. */
bool workload_flush(struct workload *w)
{
	struct overlap o = {.w = w, .begun = {store_flush_begin(w->store)}};
	unsigned more = FLUSHES_MAX - 1;
	bool ok = workload_writes(w, 2);
	int r = 0;

	o.nbegun = o.begun[0] != NULL;
	while (o.nbegun + o.nran != 0) {
		if (ok && more != 0 && workload_lot(w, 3) != 0) {
			more--;
			o.begun[o.nbegun] = store_flush_overlap(w->store, 0);
			o.nbegun += o.begun[o.nbegun] != NULL;
			ok = workload_writes(w, 2);
		} else if (workload_lot(w, o.nbegun + o.nran) < o.nbegun) {
			run_flush(&o);
		} else {
			assert(r == 0); /* a failure comes with the last */
			r = store_flush_end(w->store, draw(w, o.ran, &o.nran));
			ack(w, r);
		}
	}
	return ok && (r == 0 || workload_survive(w, r, "a flush failed"));
}

bool workload_maintain(struct workload *w)
{
	int r;

	w->store->work.tidy.is_busy = w->writes % 2 != 0;
	r = store_maintain(w->store);
	ack(w, r);
	return r == 0 || workload_survive(w, r, "maintenance failed");
}

void workload_compress(struct workload *w)
{
	struct store *s = w->store;
	struct compression *c = &s->compression;

	s->options.compress = workload_lot(w, 4) != 0 ? STORE_COMPRESS_ON
						      : STORE_COMPRESS_OFF;
	/* Any bytes are a dictionary, and there are too few values to train. */
	if (!c->has_proposal && workload_lot(w, 2) == 0)
		c->has_proposal =
			dictionary_bit(dictionary_id(workload_value(
				&c->proposal, w->writes, 0, 200))) != 1;
	compression_step(s);
}

#define ROOM_MAX 10u

static bool writes_come_back(struct workload *w)
{
	const char *why;
	bool ok = true;

	for (unsigned i = 0; ok && i < 3 && store_is_full(w->store, &why);
	     i++) {
		(void)fs_sync_dir(simfs_fs(w->sim), "/"); /* time passes */
		ok = workload_maintain(w);
	}
	w->crowded = false;
	ok = ok && workload_writes(w, 3) && workload_sync(w);
	w->crowded = true;
	return ok;
}

bool workload_crowd(struct workload *w)
{
	struct fs *fs = simfs_fs(w->sim);
	uint64_t limit = 1 + workload_lot(w, ROOM_MAX * WORKLOAD_SEGMENT);

	if (workload_lot(w, 3) == 0) {
		simfs_limit(w->sim, 0);
		return writes_come_back(w);
	}
	/* What is there stays, of course. */
	simfs_limit(w->sim, UINT64_MAX);
	limit += UINT64_MAX - fs_room(fs, "/");
	simfs_limit(w->sim, limit);
	return true;
}

int workload_begin_steps(struct workload *w, const struct request *req)
{
	size_t size;
	int r;

	(void)workload_end_steps(w);
	store_log_reveal(w->store);
	request_free(w->stepped_req);
	w->stepped_req = request_clone(req, &size);
	if (w->stepped_req == NULL)
		return KV_ENOMEM;
	w->stepped = (struct stepped_write){.changes = w->stepped_req->changes,
					    .n = req->nchanges};
	r = steps_plan(w->store, &w->stepped);
	return r != 0 ? r : steps_begin(w->store, &w->stepped);
}

int workload_end_steps(struct workload *w)
{
	return w->store->commit.stepped != NULL ? steps_end(w->store) : 0;
}
