/*
 * subkeys_ask.h - for tests of typed items: a simulated store, and functions
 * that run as transactions in it.
 */
#ifndef UNIT_SUBKEYS_ASK_H
#define UNIT_SUBKEYS_ASK_H

#include "check/simfs/simfs.h"
#include "store/read/read.h"
#include "store_ask.h"
#include "test.h"
#include "txn/range.h"
#include "txn/subkeys.h"
#include "types/map.h"

#define NOW 1800000000000u

static struct simfs *sim;
static struct store_options options;
static uint64_t now, term;

static inline uint64_t read_now(void *arg)
{
	(void)arg;
	return now;
}

static inline void open_store(void)
{
	CHECK_INT(store_open(&s, "/db", &options), 0);
	if (!options.replicated)
		return;
	CHECK_INT(store_log_lead(s, ++term), 0);
}

static inline void begin(struct store_options o)
{
	sim = simfs_new(64 << 20);
	options = o;
	options.fs = simfs_fs(sim);
	options.now_ms = read_now;
	options.create = true;
	now = NOW;
	open_store();
}

static inline void reopen(void)
{
	CHECK_INT(store_close(s), 0);
	open_store();
}

static inline void end(void)
{
	struct store_check_report report;

	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_check("/db", simfs_fs(sim), &report), 0);
	simfs_free(sim);
}

static inline void commit(void)
{
	CHECK_INT(store_sync(s), 0);
	if (options.replicated)
		CHECK_INT(store_log_commit(s, store_appended(s)), 0);
}

struct work {
	struct txn_call call; /* first */
	void (*fn)(struct txn *t);
};

static inline int run_work(struct txn_call *call, struct txn *t,
			   struct buf *out)
{
	(void)out;
	((struct work *)call)->fn(t);
	return t->failed;
}

/* The key that the functions below use. */
static const char *subject = "h";

static inline enum reach reach_subject(const struct txn_call *call,
				       reach_fn *fn, void *arg)
{
	(void)call;
	fn(arg, slice_str(subject));
	return REACH_KEYS;
}

static inline struct reply run_as(void (*fn)(struct txn *t), bool reads_only,
				  struct progress *progress)
{
	struct work w = {{.run = run_work,
			  .reach = reach_subject,
			  .traits.reads_only = reads_only,
			  .again = true},
			 fn};
	struct buf out = {0};

	return execute(&(struct request){.op = OP_COMMAND,
					 .call = &w.call,
					 .out = &out,
					 .progress = progress});
}

static inline int run(void (*fn)(struct txn *t))
{
	return run_as(fn, false, NULL).code;
}

static unsigned members_from, members_to;

static inline void put_members(struct txn *t)
{
	struct collection c;
	char member[32];

	(void)collection_open(&c, t, slice_str(subject), TYPE_HASH);
	for (unsigned i = members_from; i < members_to; i++) {
		snprintf(member, sizeof(member), "member-%05u", i);
		(void)map_put(&c, slice_str(member), slice_str(member + 1));
	}
	(void)collection_save(&c);
}

/* Adds the members from..to to a hash. */
static inline int fill(const char *key, unsigned from, unsigned to)
{
	subject = key;
	members_from = from;
	members_to = to;
	return run(put_members);
}

static uint64_t members_seen;

static inline bool see_member(void *arg, struct slice name, struct slice stored)
{
	struct pair p = map_decode(name, stored);

	(void)arg;
	CHECK(slice_eq(p.value, slice_of(p.name.data + 1, p.name.len - 1)));
	members_seen++;
	return true;
}

static inline void see_members(struct txn *t)
{
	const struct entries all = map_entries(true);
	struct collection c;

	members_seen = 0;
	(void)collection_open(&c, t, slice_str(subject), TYPE_HASH);
	collection_scan(&c, &all, see_member, NULL);
	if (t->failed != 0)
		return;
	CHECK_INT(members_seen, c.count);
	CHECK_INT(collection_count(&c, &all), c.count);
}

/* Reads the hash, checks it against its count, and returns that. */
static inline uint64_t members(const char *key)
{
	subject = key;
	CHECK_INT(run_as(see_members, true, NULL).code, 0);
	return members_seen;
}

#endif
