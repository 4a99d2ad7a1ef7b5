/*
 * follow_test.c - somebody follows a store while it is written to, compacted,
 * closed and opened again. Whatever happens, at each position that he could go
 * on from he has what the store had there.
 */
#include "store/follow.h"

#include "check/simfs/simfs.h"
#include "store/log/store_log.h"
#include "store_ask.h"
#include "test.h"

#include <errno.h>
#include <stdlib.h>

#define KEYS 48
#define VERSIONS 6000
#define STEPS 4000

/* What each key has; 0: nothing. */
typedef uint16_t state[KEYS];

static struct simfs *sim;
static uint64_t now, random_state, version;
static state truth[VERSIONS + 1];
static uint64_t ends[KEYS]; /* of the keys; 0: never */
static uint64_t log_keep;
static bool replicated; /* a node's store, of which this is all the cluster */
static uint64_t term;

static struct follow follower;
static const char *prefix;
static bool following;
static state seen, saved; /* now, and where he can go on */
static char cursor[FOLLOW_CURSOR_MAX];
static unsigned resets, events; /* behind a position */

static uint64_t draw(uint64_t n)
{
	random_state =
		random_state * 6364136223846793005u + 1442695040888963407u;
	return (random_state >> 33) % n;
}

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now;
}

static void open_store(void)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.now_ms = read_now,
		.segment_min = 16384,
		.segment_max = 65536,
		.log_keep = log_keep,
		.replicated = replicated,
		.create = true,
	};

	CHECK_INT(store_open(&s, "/db", &o), 0);
	if (replicated)
		CHECK_INT(store_log_lead(s, ++term), 0);
}

/* Half of them begin with "a", half with "b". */
static const char *key_name(unsigned i, char name[8])
{
	snprintf(name, 8, "%c%02u", i % 2 == 0 ? 'a' : 'b', i);
	return name;
}

/* All that was written can be told. */
static void settle(void)
{
	CHECK_INT(store_sync(s), 0);
	if (replicated)
		CHECK_INT(store_log_commit(s, store_durable(s)), 0);
}

static uint64_t settled(void)
{
	return replicated ? store_log_committed(s) : store_durable(s);
}

/* ---- the follower ---- */

static unsigned index_of(struct slice key)
{
	CHECK_INT(key.len, 3);
	CHECK(slice_has_prefix(key, slice_str(prefix)));
	return (unsigned)(key.data[1] - '0') * 10 +
	       (unsigned)(key.data[2] - '0');
}

/* Only those that he follows. */
static bool is_state_at(uint64_t at)
{
	char name[8];

	for (unsigned i = 0; i < KEYS; i++) {
		bool followed = slice_has_prefix(slice_str(key_name(i, name)),
						 slice_str(prefix));

		if (seen[i] != (followed ? truth[at][i] : 0))
			return false;
	}
	return true;
}

static size_t on_change(void *arg, const struct reply *reply)
{
	const struct item *item = reply->items;
	size_t size = 64 + (item != NULL ? item->key.len + item->value.len : 0);

	(void)arg;
	events++;
	CHECK(reply->version <= version);
	switch (reply->change) {
	case KV_CHANGE_DAMAGED: /* it was not asked for */
		CHECK(false);
		break;
	case KV_CHANGE_NONE:
		break;
	case KV_CHANGE_RESET:
		memset(seen, 0, sizeof(seen));
		resets += cursor[0] != '\0';
		break;
	case KV_CHANGE_SET:
		seen[index_of(item->key)] =
			(uint16_t)strtoul(item->value.data, NULL, 10);
		break;
	case KV_CHANGE_DELETE:
	case KV_CHANGE_EXPIRE:
		seen[index_of(item->key)] = 0;
		break;
	}
	if (reply->cursor.len == 0)
		return size;
	if (!is_state_at(reply->version))
		test_fail(__FILE__, __LINE__, "not what it was at %llu",
			  (unsigned long long)reply->version);
	memcpy(saved, seen, sizeof(saved));
	snprintf(cursor, sizeof(cursor), "%.*s", (int)reply->cursor.len,
		 reply->cursor.data);
	return size;
}

static bool step(size_t max)
{
	struct follow_step step = {
		.max = max, .fn = on_change, .mark = draw(20) == 0};

	step.value_max = draw(3) != 0 ? SIZE_MAX : draw(900);

	CHECK_INT(follow_step(s, &follower, &step), 0);
	/* He is told when that is so. */
	if (step.after > settled())
		settle();
	return step.more || step.waits;
}

static void follow(const char *after)
{
	if (following)
		follow_end(&follower);
	memcpy(seen, saved, sizeof(seen));
	CHECK_INT(follow_begin(s, &follower, 0, slice_str(prefix),
			       slice_str(after)),
		  0);
	following = true;
}

static void catch_up(void)
{
	settle();
	while (step(100 + draw(5000)))
		continue;
	step(100);
	CHECK(is_state_at(version));
}

/* ---- the store ---- */

static state *next_state(void)
{
	memcpy(truth[version + 1], truth[version], sizeof(state));
	return &truth[++version];
}

/* Keys with the same expiry time would go in the order of their locations. */
static uint64_t unused_end(uint64_t ms)
{
	for (unsigned i = 0; i < KEYS;)
		if (ends[i++] == ms) {
			ms++;
			i = 0;
		}
	return ms;
}

/* One record of up to n changes. */
static void write_some(unsigned n)
{
	static char names[KEYS][8], values[KEYS][1000];
	struct change changes[KEYS];
	struct request req = {.op = OP_BULK_SET, .changes = changes};
	unsigned first = (unsigned)draw(KEYS);
	state *after = next_state();
	struct reply reply;

	for (unsigned i = 0; i < n; i++) {
		unsigned k = (first + i) % KEYS;
		struct change *c = &changes[req.nchanges++];
		unsigned value = 1 + (unsigned)draw(60000);

		*c = (struct change){.key = slice_str(key_name(k, names[i]))};
		snprintf(values[i], sizeof(values[i]), "%-*u",
			 (int)(6 + draw(900)), value);
		c->value = slice_str(values[i]);
		/* In a log that is cut, nobody here would know them any more.
		 */
		ends[k] = !replicated && draw(8) == 0
				  ? unused_end(now + 1 + draw(100))
				  : 0;
		c->expires_ms = ends[k];
		(*after)[k] = (uint16_t)value;
		if (truth[version - 1][k] != 0 && draw(3) == 0) {
			c->kind = CHANGE_DELETE;
			c->value = slice_of(NULL, 0);
			c->expires_ms = ends[k] = 0;
			(*after)[k] = 0;
		}
	}
	reply = execute(&req);
	CHECK_INT(reply.code, 0);
	CHECK_INT(reply.version, version);
}

/* In the order in which the store removes them: that of their ends. */
static void expire(void)
{
	now += draw(30);
	for (;;) {
		unsigned next = KEYS;

		for (unsigned i = 0; i < KEYS; i++) {
			if (ends[i] == 0 || ends[i] > now)
				continue;
			if (next == KEYS || ends[i] < ends[next])
				next = i;
		}
		CHECK(next == KEYS || ends[next] == now ||
		      follow_lacks_expiry(s, 0));
		CHECK_INT(store_expire(s, 1), next != KEYS);
		if (next == KEYS)
			return;
		(*next_state())[next] = 0;
		ends[next] = 0;
	}
}

static void reopen(void)
{
	uint64_t committed = replicated ? store_log_committed(s) : 0;

	CHECK_INT(store_close(s), 0);
	open_store();
	follow(cursor);
	if (!replicated)
		return;
	/* What was cut may be there again, if nothing was written since. */
	version = store_appended(s);
	/* He may know more than the node, and waits until that does, too. */
	step(1000);
	CHECK_INT(store_log_commit(s, committed), 0);
}

/* Another one leads for a moment, who has not got what was not committed. */
static void lose_leadership(void)
{
	CHECK_INT(store_sync(s), 0);
	store_log_follow(s);
	CHECK_INT(store_log_truncate(s, store_log_committed(s) + 1), 0);
	version = store_appended(s);
	CHECK_INT(store_log_lead(s, ++term), 0);
}

static void do_something(void)
{
	expire(); /* first: what has expired is not listed */
	switch (draw(16)) {
	case 0:
		CHECK_INT(store_maintain(s), 0);
		break;
	case 1:
		if (draw(4) == 0)
			reopen();
		break;
	case 2:
		follow(cursor); /* he was gone for a moment */
		break;
	case 3:
		if (replicated)
			lose_leadership();
		break;
	case 4:
	case 5:
		settle();
		break;
	case 6:
		catch_up();
		break;
	case 7:
	case 8:
	case 9:
		step(1 + draw(2000));
		break;
	default:
		write_some(draw(4) == 0 ? 1 + (unsigned)draw(KEYS) : 1);
	}
}

static void begin(uint64_t seed, uint64_t keep)
{
	random_state = seed;
	log_keep = keep;
	now = 1000000;
	version = 0;
	cursor[0] = '\0';
	prefix = seed % 3 == 0 ? "" : "a";
	memset(truth[0], 0, sizeof(state));
	memset(saved, 0, sizeof(saved));
	memset(ends, 0, sizeof(ends));
	sim = simfs_new(64 << 20);
	CHECK(sim != NULL);
	open_store();
}

static void end(void)
{
	follow_end(&follower);
	following = false;
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void run(uint64_t seed, uint64_t keep)
{
	begin(seed, keep);
	follow("");
	for (unsigned i = 0; i < STEPS && version + KEYS < VERSIONS; i++)
		do_something();
	catch_up();
	end();
}

static void nothing_is_missed_while_the_log_is_kept(void)
{
	resets = events = 0;
	for (uint64_t seed = 1; seed <= test_rounds(10); seed++)
		run(seed, 1 << 30);
	CHECK_INT(resets, 0);
	CHECK(events > 1000 * test_rounds(10));
}

static void what_is_no_longer_in_the_log_is_listed_anew(void)
{
	resets = events = 0;
	for (uint64_t seed = 1; seed <= 10; seed++)
		run(seed, seed % 2 == 0 ? 0 : 40000);
	CHECK(resets > 20);
	CHECK(events > 20 * resets);
}

static void what_a_node_shows_is_committed(void)
{
	replicated = true;
	resets = events = 0;
	for (uint64_t seed = 1; seed <= test_rounds(10); seed++)
		run(seed, 1 << 30);
	CHECK_INT(resets, 0);
	CHECK(events > 1000 * test_rounds(10));
	for (uint64_t seed = 1; seed <= 10; seed++)
		run(seed, 1);
	CHECK(resets > 20);
	replicated = false;
}

static void a_listing_restarts_if_a_deletion_that_it_saw_is_rolled_back(void)
{
	struct follow_step one = {
		.max = 1, .value_max = SIZE_MAX, .fn = on_change};
	struct change pair[] = {
		{.key = slice_str("a00"), .value = slice_str("1 ")},
		{.key = slice_str("b01"), .value = slice_str("1 ")}};

	begin(3, 1 << 30);
	version = execute(&(struct request){.op = OP_BULK_SET,
					    .changes = pair,
					    .nchanges = 2})
			  .version;
	memset(truth[version], 0, sizeof(state));
	truth[version][0] = truth[version][1] = 1;
	settle();
	follow("");
	while (seen[0] == 0)
		CHECK_INT(follow_step(s, &follower, &one), 0);
	CHECK_INT(del("b01"), 1);
	CHECK_INT(follow_step(s, &follower, &one), 0);
	CHECK_INT(seen[1], 0);
	simfs_inject(sim,
		     &(struct simfs_fault){.kind = SIMFS_FAIL,
					   .nth = 1,
					   .only = SIMFS_ONLY(SIMFS_PWRITE),
					   .error = ENOSPC});
	CHECK(store_sync(s) != 0);
	catch_up();
	CHECK_INT(saved[1], 1);
	end();
}

static void records_that_a_failed_sync_moved_can_be_resumed_from(void)
{
	static const char value[9000] = "1";
	char name[8], first[FOLLOW_CURSOR_MAX];

	begin(3, 1 << 30);
	follow("");
	catch_up();
	snprintf(first, sizeof(first), "%s", cursor);
	for (unsigned i = 0; i < KEYS; i++) {
		CHECK_INT(set_ttl(key_name(i, name),
				  slice_of(value, sizeof(value)), 0),
			  0);
		(*next_state())[i] = 1;
	}
	simfs_inject(sim, &(struct simfs_fault){.kind = SIMFS_FAIL,
						.nth = 1,
						.only = SIMFS_ONLY(SIMFS_SYNC),
						.error = EIO});
	settle();
	resets = 0;
	follow(first);
	catch_up();
	CHECK_INT(resets, 0);
	end();
}

TEST_MAIN(T(records_that_a_failed_sync_moved_can_be_resumed_from),
	  T(a_listing_restarts_if_a_deletion_that_it_saw_is_rolled_back),
	  T_FULL(nothing_is_missed_while_the_log_is_kept),
	  T(what_is_no_longer_in_the_log_is_listed_anew),
	  T_FULL(what_a_node_shows_is_committed))
