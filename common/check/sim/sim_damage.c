/*
 * sim_damage.c - disks of a simulated run that damage what is on them: bits
 * flip, sectors are lost, files are cut short or vanish, mostly under a node
 * that runs.
 *
 * One node at a time has such a disk, and it must be whole again before the
 * next is struck, for what a majority loses is lost. A part of the file that no
 * later record vouches for is left alone: damage there looks like a torn write,
 * and only others can tell (segment/walk.c).
 *
 * Looking whether the node is whole scrubs its store: that is how it learns of
 * the damage.
 */
#include "check/sim/sim_run_impl.h"

#include "base/err.h"
#include "check/sim/sim_impl.h"
#include "coord/primary/primary_impl.h"
#include "coord/quorum/quorum_impl.h"
#include "segment/format.h"
#include "store/log/store_log.h"
#include "store/register.h"
#include "store/repair/scrub.h"
#include "store/secondary.h"
#include "store/store_internal.h"

#include <stdio.h>
#include <stdlib.h>

#define PATH_LEN 64u
#define LOOK_US 50000u
#define PAGE_BYTES 4096u
#define FLIPS_MAX 20u
#define PIECES_MAX 200u

/* ---- a file ---- */

struct victim {
	struct sim_run *run;
	char path[PATH_LEN]; /* one of them, each as likely */
	unsigned seen;
	unsigned kinds; /* enum sim_files */
};

static void choose(void *arg, const char *name)
{
	struct victim *v = arg;
	enum segment_file kind;
	uint64_t number;

	if (slice_has_prefix(slice_str(name), slice_str(STORE_SEARCH_PREFIX)) ||
	    strcmp(name, STORE_LIVE_FILE) == 0)
		kind = SEGMENT_INDEX;
	else if (!segment_name_parse(name, &number, &kind))
		return;
	if (!(v->kinds & (kind == SEGMENT_LOG ? SIM_LOG_FILE : SIM_INDEX_FILE)))
		return;
	if (sim_run_draw(v->run, ++v->seen) == 0)
		snprintf(v->path, sizeof(v->path), SIM_DIR "/%s", name);
}

static bool choose_file(struct simfs *disk, struct victim *v)
{
	return fs_list(simfs_fs(disk), SIM_DIR, choose, v) == 0 && v->seen != 0;
}

/* Up to where its bytes are known to have been on disk. */
static uint64_t vouched(const char *bytes, uint64_t size)
{
	uint64_t at = SEGMENT_RECORDS_AT, seed, end = 0;
	struct segment_header h;
	struct segment_seal seal;
	struct record rec;
	uint32_t version;

	if (size < SEGMENT_RECORDS_AT ||
	    !segment_header_decode(bytes, &h, &version))
		return size; /* an index, or damaged already */
	seed = segment_seed(h.store_id, h.number);
	if (segment_seal_decode(bytes + SEGMENT_SEAL_AT, &seal, seed) &&
	    !seal.open)
		return size;
	while (record_decode(bytes + at, size - at, seed, true, &rec)) {
		if (rec.synced > end)
			end = rec.synced;
		at += RECORD_HEADER + rec.length;
	}
	return end;
}

/* The caller frees the result. If the disk fails, *size is 0. */
static char *read_file(struct simfs *disk, const char *path, uint64_t *size)
{
	struct file *f = NULL;
	char *bytes;

	if (fs_open(simfs_fs(disk), path, FS_READ, &f) != 0 ||
	    file_size(f, size) != 0)
		*size = 0;
	bytes = sim_new(*size + 1);
	if (*size != 0 && file_pread(f, bytes, *size, 0) != (ssize_t)*size)
		*size = 0;
	file_close(f);
	return bytes;
}

/* Of the records in a log that overlap the bytes from `from` to `to`. */
static void list_keys(struct slice log, uint64_t from, uint64_t to,
		      sim_key_fn *fn, void *arg)
{
	uint64_t at = SEGMENT_RECORDS_AT;
	struct segment_header h;
	struct stored_item item;
	struct record rec;
	uint32_t version;

	if (log.len < at || !segment_header_decode(log.data, &h, &version))
		return;
	while (at < to &&
	       record_decode(log.data + at, log.len - at,
			     segment_seed(h.store_id, h.number), true, &rec)) {
		uint64_t end = at + RECORD_HEADER + rec.length;

		for (at += RECORD_HEADER;
		     end > from && item_decode(log.data + at, end - at, &item);
		     at += item.size)
			fn(arg, item.key);
		at = end;
	}
}

void sim_damage_once(struct sim_run *run, struct simfs *disk,
		     enum sim_files kind, sim_key_fn *fn, void *arg)
{
	enum { BIT, PAGES, WHOLE };
	uint64_t extent = sim_run_draw(run, 3);
	struct victim v = {.run = run, .kinds = kind};
	uint64_t size, end, from, to;
	char *bytes;
	int r = 0;

	if (!choose_file(disk, &v))
		return;
	bytes = read_file(disk, v.path, &size);
	end = vouched(bytes, size);
	from = sim_run_draw(run, end);
	if (extent == WHOLE && v.seen > 1) {
		from = 0;
		to = size;
		sim_log(run->net, "'%s' is lost", v.path);
		r = fs_unlink(simfs_fs(disk), v.path);
	} else {
		from -= extent == BIT ? 0 : from % PAGE_BYTES;
		to = MIN(end, from + (extent == BIT ? 1 : 2 * PAGE_BYTES));
		sim_log(run->net, "'%s' is damaged from byte %llu to %llu",
			v.path, (unsigned long long)from,
			(unsigned long long)to);
		for (uint64_t at = from; at < to && r == 0; at++) {
			unsigned bits = extent == BIT
						? 1u << sim_run_draw(run, 8)
						: (unsigned char)bytes[at];

			r = bits != 0 ? simfs_damage(disk, v.path, at,
						     (unsigned char)bits)
				      : 0;
		}
	}
	if (r != 0)
		sim_break(run->net, "cannot damage '%s'", v.path);
	if (fn != NULL)
		list_keys(slice_of(bytes, size), from, to, fn, arg);
	free(bytes);
}

static void flip(struct sim_run *run, unsigned node, const char *path)
{
	struct simfs *disk = sim_disk(run->net, node);
	unsigned n = 1 + (unsigned)sim_run_draw(run, FLIPS_MAX);
	uint64_t size, at;
	char *bytes = read_file(disk, path, &size);

	size = vouched(bytes, size);
	free(bytes);
	if (size == 0)
		return;
	at = sim_run_draw(run, size);
	for (; n != 0; n--) {
		(void)simfs_damage(disk, path, at,
				   (unsigned char)(1 + sim_run_draw(run, 255)));
		/* Side by side, or anywhere. */
		at = sim_run_draw(run, 2) != 0 && at + 1 < size
			     ? at + 1
			     : sim_run_draw(run, size);
	}
}

static void cut_short(struct sim_run *run, unsigned node, const char *path)
{
	struct simfs *disk = sim_disk(run->net, node);
	uint64_t size = 0;
	struct file *f;

	if (fs_open(simfs_fs(disk), path, FS_READ, &f) != 0)
		return;
	if (file_size(f, &size) != 0)
		size = 0;
	file_close(f);
	if (size != 0)
		(void)simfs_cut_short(disk, path, sim_run_draw(run, size));
}

/* ---- a node ---- */

static bool may_hurt(const struct sim_faults *f, unsigned node)
{
	return f->wiped == 0 && (f->hurt == 0 || f->hurt == node);
}

bool sim_hurt(struct sim_run *run, unsigned node)
{
	struct sim_faults *f = &run->faults;

	if (!may_hurt(f, node))
		return false;
	f->hurt = node;
	f->has_damaged_data = true;
	f->touched |= 1u << node;
	sim_trust(run->net, node, false);
	f->look_us = sim_now_us(run->net) + LOOK_US;
	return true;
}

void sim_damage(struct sim_run *run, unsigned node)
{
	struct victim v = {.run = run, .kinds = SIM_LOG_FILE};

	if (!may_hurt(&run->faults, node))
		return;
	if (sim_run_draw(run, 5) != 0)
		v.kinds |= SIM_INDEX_FILE;
	if (!choose_file(sim_disk(run->net, node), &v) || !sim_hurt(run, node))
		return;
	run->report->damages++;
	if (run->documents != NULL && sim_run_draw(run, 2) == 0) {
		sim_log(run->net, "n%u's disk is damaged", node);
		sim_damage_once(run, sim_disk(run->net, node), SIM_LOG_FILE,
				NULL, NULL);
		return;
	}
	if (v.kinds != SIM_LOG_FILE) {
		sim_log(run->net, "n%u's disk damages '%s'", node, v.path);
		flip(run, node, v.path);
		return;
	}
	if (sim_run_draw(run, 2) != 0) {
		sim_log(run->net, "n%u's disk cuts '%s' short", node, v.path);
		cut_short(run, node, v.path);
		return;
	}
	sim_log(run->net, "n%u's disk loses '%s'", node, v.path);
	(void)fs_unlink(simfs_fs(sim_disk(run->net, node)), v.path);
}

int sim_start_hurt(struct sim_run *run, unsigned node)
{
	struct fs *fs = simfs_fs(sim_disk(run->net, node));
	char path[PATH_LEN];
	int r;

	sim_log(run->net, "n%u: %s", node, err_text());
	if (!(run->faults.touched & 1u << node))
		return KV_EDAMAGED;
	r = run->masterless
		    ? quorum_quarantine(SIM_DIR, fs, path, sizeof(path))
		    : primary_quarantine(SIM_DIR, fs, path, sizeof(path));
	return r == 0 ? sim_start(run->net, node) : r;
}

/* ---- whole again? ---- */

/* Reads all files again, ahead of the server's schedule; false: not now. */
static bool scrub(struct store *s)
{
	struct store_scrub *job;
	unsigned pieces = 0;

	if (s->scrub.running)
		return false;
	s->scrub.next_ms = s->scrub.number = s->scrub.at = 0;
	while (pieces++ < PIECES_MAX && (job = store_scrub_begin(s)) != NULL) {
		store_scrub_run(job);
		store_scrub_end(s, job);
		s->scrub.next_ms = 0;
	}
	return pieces < PIECES_MAX;
}

static bool is_readable(void *arg, const struct register_item *item)
{
	/* The store's own have no tag, and never an empty value. */
	*(int *)arg |= item->tag == 0 && item->value.len == 0;
	return true;
}

static int read_registers(struct store *s, const char *prefix)
{
	const struct range range = {.prefix = slice_str(prefix)};
	int damaged = 0;
	int r = store_register_walk(s, &range, range.to, is_readable, &damaged);

	return damaged ? err_set(KV_EDAMAGED, "a value is damaged") : r;
}

static int read_items(struct store *s)
{
	struct store_snapshot *snap;
	uint64_t index, term;
	struct buf items;
	bool done = false;
	int r = store_snapshot_begin(s, &snap, &index, &term);

	if (r != 0)
		return r;
	buf_init(&items);
	while (r == 0 && !done)
		r = store_snapshot_next(s, snap, SIZE_MAX, &items, &done);
	store_snapshot_end(s, snap);
	buf_release(&items);
	return r;
}

static int read_log(struct store *s)
{
	uint64_t from = store_log_first(s), to = store_appended(s), last;
	struct buf entries;
	int r;

	if (from <= store_log_skipped(s))
		from = store_log_skipped(s) + 1;
	if (from > to)
		return 0;
	buf_init(&entries);
	r = store_log_read(s, from, to, SIZE_MAX / 2, &entries, &last);
	buf_release(&entries);
	return r;
}

static int ignore(void *arg, uint64_t index, struct slice value)
{
	(void)arg;
	(void)index;
	(void)value;
	return 0;
}

/* What the next owner would find. */
static int read_disk(struct sim_run *run, unsigned node)
{
	struct simfs *copy = simfs_clone(sim_disk(run->net, node));
	struct store_options o = {
		.replicated = !run->masterless,
		.registers = run->masterless,
		.role = STORE_INSPECTOR,
	};
	struct slice value;
	struct store *s;
	int r;

	if (copy == NULL)
		abort();
	simfs_clear_faults(copy);
	o.fs = simfs_fs(copy);
	r = store_open(&s, SIM_DIR, &o);
	if (r == 0 && run->masterless) {
		/* It cannot start without its state, and does not notice the
		 * damage while a newer one is in its memory. */
		r = read_registers(s, QUORUM_STATE_KEY);
		if (store_close(s) != 0)
			r = KV_EDAMAGED;
	} else if (r == 0) {
		/* The one value that a node cannot start without, and all that
		 * it may have been: how much is committed, a node may forget.
		 */
		if (store_system_get(s, slice_str(PRIMARY_MEMBERS_KEY),
				     &value) == KV_EDAMAGED ||
		    store_log_search(s, store_log_first(s),
				     slice_str(PRIMARY_MEMBERS_KEY), ignore,
				     NULL) == KV_EDAMAGED)
			r = KV_EDAMAGED;
		(void)store_close(s);
	}
	simfs_free(copy);
	return r;
}

/* Whether it counts, or does not take part: a learner is still to be filled. */
static bool has_its_place(struct sim_run *run, unsigned node, bool *member)
{
	unsigned leader = sim_leader(run->net);
	const struct primary *p = sim_primary(run->net, leader);
	const struct member *m;

	if (leader == 0 ||
	    raft_membership(primary_core(p))->index >
		    store_log_committed(sim_log_store(run->net, leader)))
		return false;
	m = sim_member(run->net, leader, node);
	*member = m != NULL;
	return m == NULL || m->voter;
}

/* A segment whose file is gone lives in memory, until another one replaces it.
 */
static bool is_replacing(const struct store *s)
{
	for (unsigned i = 0; i < s->segs.nslots; i++)
		if (s->segs.slots[i] != NULL && s->segs.slots[i]->spoiled)
			return true;
	return false;
}

/* What the node itself can find out. */
static int read_node(struct sim_run *run, unsigned node)
{
	struct store *s = sim_store(run->net, node);
	int r;

	if (s == NULL || !scrub(s) || (run->masterless && is_replacing(s)) ||
	    primary_is_damaged(sim_primary(run->net, node)))
		return err_set(KV_EDAMAGED, "repair is still in progress");
	/* A power cut would undo it; see store_sync_healed(). */
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->unsyncable && !segment_sealed(seg))
			return err_set(KV_EDAMAGED, "a repair is not durable");
	if (run->masterless) {
		r = read_registers(s, "");
		return r == 0 ? read_registers(s, KEY_SYSTEM_PREFIX) : r;
	}
	r = read_items(s);
	return r == 0 ? read_log(s) : r;
}

/* What a node that is no member has is nobody's loss. But it keeps its files
 * when it joins a masterless cluster. If it could not start from them once it
 * votes, it would be lost together with the next node whose disk is struck. */
static int read_stranger(struct sim_run *run, unsigned node)
{
	struct store *s = sim_store(run->net, node);

	if (s == NULL || !scrub(s))
		return err_set(KV_EDAMAGED, "repair is still in progress");
	return read_registers(s, KEY_SYSTEM_PREFIX);
}

/* It lacks its newest segment, and has not been told yet. */
static bool is_behind(struct sim_run *run, unsigned node)
{
	for (unsigned i = 1; i <= run->nodes; i++)
		if (sim_store(run->net, node) != NULL &&
		    sim_log_store(run->net, node) != NULL &&
		    (sim_knows_better(run->net, i, node) ||
		     (run->masterless && sim_counted_more(run->net, i, node))))
			return true;
	return false;
}

static bool look(struct sim_run *run, unsigned node)
{
	bool member;
	int r;

	/* While its disk fails or is full, what it mends may not last. */
	if (run->faults.restart_us[node] != 0 ||
	    run->faults.room_us[node] != 0 ||
	    !has_its_place(run, node, &member))
		return false;
	if (!member && !run->masterless)
		return true; /* it joins with an empty store */
	if (!member)
		r = read_stranger(run, node);
	else if (is_behind(run, node))
		r = err_set(KV_EDAMAGED, "the node is behind the others");
	else
		r = read_node(run, node);
	/* A node that is whole can start again; nothing but itself may see to
	 * that. (Scrubbing leaves out what is just being written or replaced.)
	 */
	if (r == 0)
		r = read_disk(run, node);
	/* A masterless one finds out what it lacks when it starts again. */
	if (r != 0 && run->masterless && read_disk(run, node) != 0)
		run->faults.restart_us[node] = sim_now_us(run->net) + 1;
	if (r == 0 && member)
		run->faults.touched &= ~(1u << node);
	else if (r != 0)
		sim_log(run->net, "n%u is not whole: %s", node, err_text());
	return r == 0;
}

/* The newest segment is missed by what was written into the one before it, and
 * that may go with the power. Then it is an older state like any other, of
 * which only the others know, and which is for people to repair; and so is one
 * with no log at all. */
static bool went_back(struct sim_run *run, unsigned node)
{
	const struct primary *p = sim_primary(run->net, node);

	return p != NULL && (p->state.loss == PRIMARY_FORGOT ||
			     p->state.loss == PRIMARY_LOST);
}

/* Its request for a snapshot may have been in flight when it healed itself. */
static bool is_resynchronised(struct sim_run *run, unsigned node)
{
	unsigned leader = sim_leader(run->net);
	const struct member *m =
		leader != 0 ? sim_member(run->net, leader, node) : NULL;

	return m != NULL && !m->voter;
}

bool sim_damage_is_gone(struct sim_run *run)
{
	struct sim_faults *f = &run->faults;

	if (f->hurt == 0 && f->wiped == 0 && f->healed != 0 &&
	    is_resynchronised(run, f->healed))
		f->hurt = f->healed;
	if (f->hurt != 0 && f->wiped == 0 && went_back(run, f->hurt)) {
		f->wiped = f->hurt;
		f->hurt = 0;
	}
	if (f->hurt == 0)
		return true;
	if (f->look_us > sim_now_us(run->net) || !sim_is_up(run->net, f->hurt))
		return false;
	f->look_us = sim_now_us(run->net) + LOOK_US;
	if (!look(run, f->hurt))
		return false;
	sim_log(run->net, "n%u is whole", f->hurt);
	sim_trust(run->net, f->hurt, !(f->touched & 1u << f->hurt));
	f->healed = f->hurt <= run->members ? f->hurt : 0;
	f->hurt = 0;
	return true;
}
