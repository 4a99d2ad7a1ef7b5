/*
 * backup_model.h - a store with a random history, a model of every state that
 * it has had, and an archive of it. Both are on simulated disks.
 */
#ifndef UNIT_BACKUP_MODEL_H
#define UNIT_BACKUP_MODEL_H

#include "backup/recorder.h"
#include "backup/timeline.h"
#include "base/err.h"
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "store_ask.h"
#include "test.h"

#define KEYS 96u
#define STATES_MAX 2048u
#define VALUE_MAX 300000u
#define START_MS UINT64_C(1800000000000)

struct state {
	uint64_t version, time;
	uint64_t value[KEYS]; /* its seed; 0: absent */
	uint64_t expires_ms[KEYS];
};

static struct state states[STATES_MAX];
static size_t nstates, warnings;
static uint64_t seed, now_ms, history_bytes;
/* How far the store's clock, now_ms, is ahead of the backup host's. */
static int64_t skew_ms;
static struct simfs *store_disk, *archive_disk;
static struct archive archive;

static inline uint64_t below(uint64_t n)
{
	return random_below(&seed, n);
}

/* Many are prefixes of others, and some are long. */
static inline struct slice key_of(size_t i)
{
	static char keys[KEYS][160];
	size_t len = i % 3 == 0 ? 140 : 0;

	memset(keys[i], 'k', len);
	for (size_t n = i + 1; n != 0; n = (n - 1) / 3)
		keys[i][len++] = "\0ab"[(n - 1) % 3];
	return slice_of(keys[i], len);
}

static inline struct slice value_of(uint64_t value, char *room)
{
	size_t len = value % 97 == 0   ? VALUE_MAX
		     : value % 31 == 0 ? 40000
				       : value % 200;

	for (size_t i = 0; i < len; i++)
		room[i] = (char)(value >> (i % 7 * 8));
	return slice_of(room, len);
}

static inline uint64_t model_clock(void *arg)
{
	(void)arg;
	return now_ms;
}

static inline uint64_t host_clock(void)
{
	return now_ms - (uint64_t)skew_ms;
}

static inline void open_store(void)
{
	struct store_options o = {
		.fs = simfs_fs(store_disk),
		.now_ms = model_clock,
		.segment_min = 16384,
		.segment_max = 65536,
		.log_keep = history_bytes,
		.create = true,
	};

	CHECK_INT(store_open(&s, "store", &o), 0);
}

static inline void count_warning(void)
{
	warnings++;
}

static inline void use_archive(struct simfs *disk)
{
	archive_release(&archive);
	archive = (struct archive){
		.fs = simfs_fs(disk),
		.dir = "archive",
		.spool_dir = ".",
		.sort_bytes = 12000,
		.fan_in = 5,
		.now_ms = host_clock,
		.warn = count_warning,
	};
}

static inline void model_begin(uint64_t first_seed, uint64_t history)
{
	seed = first_seed;
	history_bytes = history;
	now_ms = START_MS;
	skew_ms = 0;
	states[0] = (struct state){0};
	nstates = 1;
	warnings = 0;
	store_disk = simfs_new(16u << 20);
	archive_disk = simfs_new(16u << 20);
	open_store();
	use_archive(archive_disk);
}

static inline void model_end(void)
{
	CHECK_INT(store_close(s), 0);
	archive_release(&archive);
	simfs_free(store_disk);
	simfs_free(archive_disk);
}

static inline void draw_change(struct state *next, struct change *c, size_t i,
			       char *room)
{
	*c = (struct change){.key = key_of(i), .kind = CHANGE_DELETE};
	next->value[i] = below(5) == 0 ? 0 : random_next(&seed) | 256;
	next->expires_ms[i] = 0;
	if (next->value[i] == 0)
		return;
	if (below(6) == 0)
		next->expires_ms[i] = now_ms + 1000 * (1 + below(20));
	c->kind = CHANGE_SET;
	c->value = value_of(next->value[i], room);
	c->expires_ms = next->expires_ms[i];
}

/* One commit: a prefix delete, or a bulk that may name a key twice. */
static inline void write_something(void)
{
	static char rooms[8][VALUE_MAX];
	struct state *next = &states[nstates];
	struct change changes[8];
	struct request req = {.op = OP_BULK_SET, .changes = changes};
	struct reply reply;

	CHECK(nstates < STATES_MAX);
	*next = states[nstates - 1];
	if (below(25) == 0) {
		req = (struct request){.op = OP_DELETE, .has_range = true};
		req.range.prefix = key_of(below(20));
		CHECK(req.range.prefix.data != NULL);
		req.range.prefix.len -= below(2);
		for (size_t i = 0; i < KEYS; i++)
			if (slice_has_prefix(key_of(i), req.range.prefix))
				next->value[i] = 0;
	} else {
		req.nchanges = 1 + below(8);
		for (size_t i = 0; i < req.nchanges; i++)
			draw_change(next, &changes[i], below(KEYS), rooms[i]);
	}
	reply = execute(&req);
	CHECK_INT(reply.code, 0);
	CHECK_INT(store_sync(s), 0);
	next->version = reply.version;
	next->time = now_ms / 1000;
	nstates += reply.version != 0;
}

static inline void live_on(void)
{
	if (below(3) == 0)
		now_ms += 1000 * (1 + below(3));
	write_something();
	if (below(8) == 0) {
		(void)store_expire(s, 100);
		CHECK_INT(store_sync(s), 0);
		CHECK_INT(store_maintain(s), 0);
	}
}

/* What capture() does, while `writes` commits and compaction go on. After
 * `steps` chunks the connection breaks. */
static inline int back_up(unsigned writes, unsigned steps)
{
	char cursor[FEED_CURSOR_MAX] = "";
	struct store_feed *feed = NULL;
	struct recorder rec = {0};
	struct feed_header h = {0};
	struct buf chunk = {0};
	bool more = true, overtaken = false;
	int r = archive_create(&archive);

	if (r == 0)
		r = archive_clean(&archive);
	if (r == 0)
		r = recorder_init(&rec, &archive);
	if (rec.continues)
		feed_cursor(&rec.last.to, cursor);
	CHECK_INT(feed_open(&feed, s, 0, slice_str(cursor)), 0);
	for (; r == 0 && more && steps != 0; steps--) {
		buf_clear(&chunk);
		r = feed_step(feed, s, &chunk, &more);
		/* A short history may lose a record that is half sent. */
		overtaken = r == KV_EUNAVAILABLE && !rec.in_base &&
			    !(h.flags & FEED_POSITION) &&
			    history_bytes < FEED_BYTES;
		if (overtaken)
			break;
		CHECK_INT(r, 0);
		feed_header_decode(chunk.data, &h);
		rec.store_ms = h.now_ms;
		r = recorder_take(
			&rec,
			&(struct recorder_step){
				.header = h,
				.bytes = slice_of(chunk.data + FEED_HEADER,
						  chunk.len - FEED_HEADER)});
		if (r == 0 && recorder_is_full(&rec))
			r = recorder_seal(&rec, 0, 0);
		if (writes != 0 && more) {
			writes--;
			live_on();
		}
	}
	if (r == 0 || overtaken)
		r = recorder_seal(&rec, more || overtaken ? 0 : h.now_ms, 0);
	recorder_drop(&rec);
	feed_close(feed, s);
	buf_release(&chunk);
	return r == 0 && overtaken ? back_up(writes, steps) : r;
}

struct comparison {
	const struct state *state;
	uint64_t time_ms;
	struct buf last_key;
	size_t found;
};

static inline bool is_alive(const struct state *st, size_t i, uint64_t time_ms)
{
	return st->value[i] != 0 &&
	       (st->expires_ms[i] == 0 || st->expires_ms[i] > time_ms);
}

static inline int compare_entry(void *arg, const struct entry *e)
{
	static char room[VALUE_MAX];
	struct comparison *c = arg;
	size_t i = 0;

	CHECK(slice_cmp(buf_slice(&c->last_key), e->key) < 0);
	buf_clear(&c->last_key);
	buf_append_slice(&c->last_key, e->key);
	if (e->expires_ms != 0 && e->expires_ms <= c->time_ms)
		return 0;
	while (i < KEYS && !slice_eq(key_of(i), e->key))
		i++;
	CHECK(i < KEYS && is_alive(c->state, i, c->time_ms));
	CHECK(slice_eq(e->value, value_of(c->state->value[i], room)));
	CHECK_INT(e->expires_ms, c->state->expires_ms[i]);
	c->found++;
	return 0;
}

/* The archive gives the model's state at that moment, or an error. */
static inline int check_restore(struct moment at, struct slice prefix)
{
	struct merger m = archive_merger(&archive, ".");
	struct comparison c = {.state = &states[nstates - 1]};
	struct timeline t = {0};
	struct point p = {0};
	size_t expected = 0;
	int r = archive_list_some(&archive);

	m.prefix = prefix;
	if (r == 0)
		r = timeline_read(&t, &archive);
	if (r == 0)
		r = timeline_find(&t, &archive, at, &p);
	if (r == 0)
		r = timeline_merge(&archive, &p, &m);
	/* The end of a period may lie within a second. */
	while (r == 0 && (c.state->version > m.limit ||
			  (at.kind == MOMENT_TIME && c.state->time > at.value)))
		c.state--;
	if (r == 0 && at.kind == MOMENT_TIME) {
		CHECK_INT(p.time_ms / 1000, at.value);
		CHECK(c.state == &states[nstates - 1] ||
		      c.state[1].time > at.value || p.time_ms % 1000 == 0);
	}
	if (r == 0 && at.kind == MOMENT_POSITION)
		CHECK_INT(m.limit, at.value);
	c.time_ms = p.time_ms;
	if (r == 0)
		r = merger_run(&m, compare_entry, &c);
	for (size_t i = 0; i < KEYS; i++)
		expected += is_alive(c.state, i, c.time_ms) &&
			    slice_has_prefix(key_of(i), prefix);
	CHECK(r != 0 || c.found == expected);
	buf_release(&c.last_key);
	merger_release(&m);
	timeline_release(&t);
	return r;
}

static inline int check_position(uint64_t version)
{
	return check_restore(
		(struct moment){.kind = MOMENT_POSITION, .value = version},
		slice_str(""));
}

#endif
