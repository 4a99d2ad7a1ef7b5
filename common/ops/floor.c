/*
 * floor.c - see floor.h. The state is one system key of 64-bit little-endian
 * numbers:
 *
 *	version of this write, loaded floor, (first version, base)...
 *
 * A loaded floor is pending until the next serial number is issued, which
 * starts an epoch with that base. While it is pending, dumps repeat it, so a
 * restored store dumps the bytes it was loaded from. Earlier epochs are kept
 * while a lock from them is held, because its token must not change.
 *
 * Nothing else tells how high the serial numbers were, so a store without
 * replicas writes the state twice. Release 0.3.0 updates only the first copy;
 * floors never fall, so the higher one counts.
 */
#include "ops/floor.h"

#include "base/bytes.h"
#include "base/err.h"

#include <inttypes.h>
#include <sys/param.h>

/* Users without the admin right cannot exhaust the serial numbers. */
#define FLOOR_MAX_USER UINT64_C(1000000000000000)

/* 2025-01-01. Microseconds since then stay below FLOOR_MAX_USER until 2056. */
#define CLOCK_ORIGIN_MS UINT64_C(1735689600000)

#define HEADER_BYTES ((size_t)16)
#define EPOCH_BYTES ((size_t)16)

struct state {
	uint64_t floor;
	const char *epochs; /* oldest first */
	size_t count;
	bool copies_differ; /* or one is missing or damaged */
};

/* *item is zeroed if there is none. 0, or why it cannot be read. */
static int copy_read(struct txn *t, const char *key, struct item *item)
{
	struct txn_access before = txn_unrestrict(t, true);
	bool found = t->failed == 0 && txn_get(t, slice_str(key), item);
	int r = t->failed;

	txn_restrict(t, before);
	if (found && item->value.len >= HEADER_BYTES)
		return 0;
	*item = (struct item){0};
	return found ? KV_EDAMAGED : r;
}

static struct state state_of(const struct item *item)
{
	struct state s = {.epochs = ""};

	if (item->value.len == 0)
		return s;
	s.floor = get_le64(item->value.data + 8);
	if (get_le64(item->value.data) == item->version) {
		s.epochs = item->value.data + HEADER_BYTES;
		s.count = (item->value.len - HEADER_BYTES) / EPOCH_BYTES;
	} else {
		/* Salvage has renumbered the versions; skip the old ones. */
		s.floor += FLOOR_DEFAULT;
	}
	return s;
}

static int state_read(struct txn *t, struct state *s)
{
	static const char *const keys[] = {FLOOR_KEY, FLOOR_SPARE_KEY};
	struct item copies[2];
	bool damaged = false;

	*s = (struct state){.epochs = ""};
	if (t->failed != 0)
		return t->failed;
	for (size_t i = 0; i < 2; i++) {
		int r = copy_read(t, keys[i], &copies[i]);
		struct state copy = state_of(&copies[i]);

		if (r != 0 && r != KV_EDAMAGED)
			return r;
		t->failed = 0;
		damaged = damaged || r != 0;
		if (copy.floor > s->floor)
			*s = copy;
	}
	s->copies_differ = !slice_eq(copies[0].value, copies[1].value);
	if (damaged && !s->copies_differ)
		return err_set(KV_EDAMAGED,
			       "the token floor is damaged: load a dump or "
			       "send raise_floor; see kv-troubleshooting(7)");
	return 0;
}

static int state_write(struct txn *t, const struct state *s,
		       const struct txn_stats *stats)
{
	size_t len = HEADER_BYTES + s->count * EPOCH_BYTES;
	char *value = txn_alloc(t, len);
	struct txn_access before;
	int r;

	if (value == NULL)
		return txn_no_memory();
	put_le64(value, stats->version + 1);
	put_le64(value + 8, s->floor);
	memcpy(value + HEADER_BYTES, s->epochs, len - HEADER_BYTES);
	before = txn_unrestrict(t, true);
	r = txn_set(t, slice_str(FLOOR_KEY), slice_of(value, len), 0);
	if (r == 0 && !stats->replicated)
		r = txn_set(t, slice_str(FLOOR_SPARE_KEY), slice_of(value, len),
			    0);
	txn_restrict(t, before);
	return r;
}

/* The epoch of a version, counted from 1; 0 if it precedes them all. */
static size_t epoch_of(const struct state *s, uint64_t version)
{
	size_t n = s->count;

	while (n > 0 && get_le64(s->epochs + (n - 1) * EPOCH_BYTES) > version)
		n--;
	return n;
}

static uint64_t base_of(const struct state *s, size_t epoch)
{
	return epoch != 0 ? get_le64(s->epochs + epoch * EPOCH_BYTES - 8) : 0;
}

static bool is_pending(const struct state *s)
{
	return s->floor > base_of(s, s->count);
}

struct usage {
	struct txn *t;
	const struct state *s;
	bool *held;   /* by epoch: a lock from it is still held */
	bool unknown; /* the version of a damaged lock */
};

static bool note_lock(void *arg, struct slice key)
{
	struct usage *u = arg;
	struct item item;

	(void)key;
	txn_here(u->t, &item);
	u->unknown = item.damaged;
	u->held[epoch_of(u->s, item.version)] = true;
	return !u->unknown;
}

static int begin_epoch(struct txn *t, const struct state *s,
		       const struct txn_stats *stats)
{
	const struct range locks = {.prefix = slice_str(LOCK_KEY_PREFIX)};
	size_t most = s->count + 1;
	char *epochs = txn_alloc(t, most * EPOCH_BYTES);
	struct state next = {.floor = s->floor, .epochs = epochs};
	struct usage u = {t, s, txn_alloc(t, most * sizeof(bool)), false};
	struct txn_access before;
	int r;

	if (epochs == NULL || u.held == NULL)
		return txn_no_memory();
	memset(u.held, 0, most * sizeof(bool));
	before = txn_unrestrict(t, true);
	r = txn_scan(t, &locks, slice_of(NULL, 0), note_lock, &u);
	txn_restrict(t, before);
	if (r != 0)
		return r;
	for (size_t i = 0; i < s->count; i++)
		if (u.unknown || u.held[i + 1])
			memcpy(epochs + next.count++ * EPOCH_BYTES,
			       s->epochs + i * EPOCH_BYTES, EPOCH_BYTES);
	put_le64(epochs + next.count * EPOCH_BYTES, stats->version + 1);
	put_le64(epochs + next.count * EPOCH_BYTES + 8, s->floor);
	next.count++;
	return state_write(t, &next, stats);
}

uint64_t floor_clock_base(uint64_t wall_ms)
{
	uint64_t ms = wall_ms - CLOCK_ORIGIN_MS;

	return ms < FLOOR_MAX_USER / 1000 ? ms * 1000 : 0;
}

uint64_t floor_after_loss(uint64_t wall_ms)
{
	return floor_clock_base(wall_ms) + FLOOR_DEFAULT;
}

int floor_issue(struct txn *t, uint64_t *serial)
{
	struct txn_stats stats;
	struct state s;
	int r;

	txn_stats(t, &stats);
	*serial = stats.version + 1;
	if (stats.in_ceph) /* versions are above the floor */
		return 0;
	r = state_read(t, &s);
	if (r == 0 && is_pending(&s)) {
		s.floor = MAX(s.floor, floor_clock_base(txn_now(t)));
		r = begin_epoch(t, &s, &stats);
	} else if (r == 0 && s.copies_differ && !stats.replicated) {
		r = state_write(t, &s, &stats);
	}
	*serial += s.floor;
	return r;
}

uint64_t floor_token(struct txn *t, uint64_t version)
{
	struct state s;
	int r = state_read(t, &s);

	if (r != 0)
		t->failed = r;
	return version + base_of(&s, epoch_of(&s, version));
}

int op_floor(struct txn *t, const struct request *req, struct reply *reply)
{
	struct txn_stats stats;
	struct state s;
	int r = state_read(t, &s);
	uint64_t floor = s.floor;

	(void)req;
	txn_stats(t, &stats);
	if (!is_pending(&s))
		floor = ((floor + stats.version) / FLOOR_STEP + 2) * FLOOR_STEP;
	reply->count = MAX(floor, FLOOR_DEFAULT);
	return r;
}

uint64_t floor_issued(struct txn *t)
{
	struct reply reply = {.count = ISSUED_UNKNOWN};
	struct txn_stats stats;
	int r;

	txn_stats(t, &stats);
	r = stats.in_ceph ? 0 : op_floor(t, NULL, &reply);
	if (r != 0)
		t->failed = r;
	return reply.count;
}

int floor_check_raise(const struct request *req)
{
	const struct rights *rights = req->rights;

	if (req->floor > FLOOR_MAX)
		return err_set(KV_ETOOBIG,
			       "cannot raise the token floor to %" PRIu64
			       ": the limit is %" PRIu64,
			       req->floor, FLOOR_MAX);
	if (rights == NULL || rights->admin)
		return 0;
	if (rights->keys[RIGHT_WRITE].n == 0)
		return err_set(KV_EPERM,
			       "permission denied: '%s' may not write any key",
			       rights->name);
	if (req->floor > FLOOR_MAX_USER)
		return err_set(KV_EPERM,
			       "cannot raise the token floor above %" PRIu64
			       ": '%s' needs the admin right",
			       FLOOR_MAX_USER, rights->name);
	return 0;
}

/* One epoch covers all versions, so the tokens of held locks rise too. */
static int replace_lost(struct txn *t, uint64_t floor,
			const struct txn_stats *stats)
{
	char epoch[EPOCH_BYTES] = {0};
	const struct state s = {
		.floor = MAX(floor, floor_after_loss(txn_now(t))),
		.epochs = epoch,
		.count = 1,
	};

	put_le64(epoch + 8, s.floor);
	return state_write(t, &s, stats);
}

int op_raise_floor(struct txn *t, const struct request *req,
		   struct reply *reply)
{
	struct txn_stats stats;
	struct state s;
	int r = floor_check_raise(req);

	(void)reply;
	if (r != 0)
		return r;
	r = state_read(t, &s);
	txn_stats(t, &stats);
	if (r == KV_EDAMAGED && !stats.replicated)
		return replace_lost(t, req->floor, &stats);
	if (r != 0 || req->floor <= s.floor)
		return r;
	/* Dumps repeat a pending floor, so it must cover this store too. */
	s.floor = is_pending(&s) ? req->floor
				 : MAX(req->floor, s.floor + stats.version);
	return state_write(t, &s, &stats);
}
