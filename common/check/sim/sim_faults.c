/*
 * sim_faults.c - what breaks in a simulated run, and when.
 *
 * Anything may break at once, save whole disks: only a minority loses its own,
 * and is repaired before another node does; more a majority could not survive.
 * Members may come and go meanwhile.
 */
#include "check/sim/sim_run_impl.h"

#include "base/bytes.h"
#include "base/err.h"
#include "check/sim/sim_documents.h"
#include "coord/primary/primary_impl.h"
#include "coord/quorum/quorum_impl.h"
#include "store/store.h"
#include "store/write/write.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#define STRIKE_US 250000u
#define DOWN_US 700000u
#define STOP_US 1500000u
#define PAUSE_US 900000u
#define HUNG_US 4000000u
#define CROWDED_US 2000000u
#define CROWDED_MAX (64u << 10) /* bytes that others leave at most */
#define SKEW_MS 4000u
/* A handshake is four messages, of up to 20 ms each, between busy nodes. */
#define NOTICE_US 200000u

/* ---- the weather ---- */

static const struct sim_weather weathers[] = {
	{/* calm */
	 .delay_min = 100,
	 .delay_max = 400,
	 .flush_min = 200,
	 .flush_max = 2000},
	{/* drizzle */
	 .delay_min = 100,
	 .delay_max = 3000,
	 .flush_min = 200,
	 .flush_max = 6000,
	 .drop = 100,
	 .duplicate = 100,
	 .split = true,
	 .reorder = true},
	{/* a bad line: much is lost, doubled and overtaken */
	 .delay_min = 100,
	 .delay_max = 20000,
	 .flush_min = 200,
	 .flush_max = 3000,
	 .drop = 2000,
	 .duplicate = 1500,
	 .reorder = true},
	{/* bad disks */
	 .delay_min = 50,
	 .delay_max = 1000,
	 .flush_min = 1000,
	 .flush_max = 60000,
	 .drop = 50,
	 .split = true,
	 .reorder = true},
};

#define NWEATHERS countof(weathers)

/* ---- nodes ---- */

/* It cannot save its Raft state, and asks to be restarted. */
static bool is_dead(const struct sim_run *run, unsigned node)
{
	const struct primary *p = sim_primary(run->net, node);

	return p != NULL && p->phase == PRIMARY_DEAD;
}

static void crash(struct sim_run *run, unsigned node)
{
	struct sim_faults *f = &run->faults;
	bool power = sim_run_draw(run, 2) != 0;

	if (!sim_is_up(run->net, node))
		return;
	sim_log(run->net, "n%u %s", node,
		power ? "loses its power" : "is killed");
	sim_crash(run->net, node, power ? SIM_POWER : SIM_KILL);
	simfs_clear_faults(sim_disk(run->net, node));
	f->resume_us[node] = 0;
	f->restart_us[node] =
		sim_now_us(run->net) + 1 + sim_run_draw(run, DOWN_US);
	run->report->crashes++;
}

static void lose_second_disk(struct sim_run *run, unsigned node)
{
	struct sim_faults *f = &run->faults;

	if (run->members < 5 || node > run->members ||
	    f->emptied != 1u << f->wiped)
		return;
	crash(run, node);
	sim_log(run->net, "n%u loses its disk too", node);
	sim_wipe(run->net, node);
	f->emptied |= 1u << node;
	run->report->wipes++;
}

/* Somebody may put back what it had at some time, perhaps before it was
 * repaired. */
static void lose_disk(struct sim_run *run, unsigned node)
{
	struct sim_faults *f = &run->faults;

	lose_second_disk(run, node);
	if (f->wiped != 0 || (f->hurt != 0 && f->hurt != node))
		return;
	f->hurt = 0;
	crash(run, node);
	f->wiped = node;
	if (sim_has_backup(run->net, node) && sim_run_draw(run, 2) != 0) {
		sim_log(run->net, "n%u is restored from a backup", node);
		sim_restore(run->net, node, SIM_FILES);
		f->touched |= 1u << node;
		run->report->restores++;
	} else {
		sim_log(run->net, "n%u loses its disk", node);
		sim_wipe(run->net, node);
		run->report->wipes++;
		if (node <= run->members && sim_run_draw(run, 4) != 0)
			f->emptied = 1u << node;
		if (sim_run_draw(run, 3) != 0)
			lose_second_disk(run, sim_any_node(run));
	}
}

/* A disk in a bad mood while the node starts. */
static bool start_fails(struct sim_run *run, unsigned node)
{
	struct simfs_fault fault = {
		.kind = SIMFS_FAIL,
		.nth = 1 + sim_run_draw(run, 60),
		.error = sim_run_draw(run, 2) != 0 ? EIO : ENOSPC,
	};
	int r;

	/* A failed read is damage: a masterless server quarantines its member
	 * list for it. */
	if (run->masterless &&
	    (sim_run_draw(run, 4) != 0 || !sim_hurt(run, node)))
		fault.only = ~SIMFS_ONLY(SIMFS_PREAD);
	run->faults.sound[node] = false;
	simfs_inject(sim_disk(run->net, node), &fault);
	r = sim_start(run->net, node);
	if (r != 0)
		sim_log(run->net, "n%u does not start: %s", node, err_text());
	simfs_clear_faults(sim_disk(run->net, node));
	if (r != 0 || is_dead(run, node))
		run->faults.restart_us[node] =
			sim_now_us(run->net) + 1 + sim_run_draw(run, DOWN_US);
	run->report->disk_faults++;
	return r != 0;
}

static void start(struct sim_run *run, unsigned node, bool well)
{
	int r;

	run->faults.restart_us[node] = 0;
	run->faults.sound[node] = true;
	if (!well && sim_run_draw(run, 8) == 0) {
		(void)start_fails(run, node);
		return;
	}
	sim_log(run->net, "n%u is started", node);
	r = sim_start(run->net, node);
	if (r == KV_EDAMAGED)
		r = sim_start_hurt(run, node);
	/* A full disk keeps a store going, but has no room for a new one. */
	if (r == KV_EFULL && run->faults.room_us[node] != 0)
		run->faults.restart_us[node] = run->faults.room_us[node] + 1;
	else if (r != 0)
		sim_break(run->net, "n%u failed to start: %s", node,
			  err_text());
}

static uint64_t id_of(const struct sim_run *run, unsigned node)
{
	uint64_t dir_id;

	return primary_id(sim_primary(run->net, node), &dir_id);
}

/* `kept`: of what it had promised of terms, votes and entries nothing is gone.
 */
static bool is_remembered(struct sim_run *run, unsigned node, bool kept)
{
	for (unsigned i = 1; i <= run->nodes; i++)
		if (run->faults.restart_us[i] == 0 &&
		    (sim_knows_better(run->net, i, node) ||
		     (kept && sim_counted_more(run->net, i, node))))
			return true;
	return false;
}

/* A Raft node notices only at a handshake, and no longer once a leader who does
 * not remember has brought it into a later term or up to date. */
static void cut_off_the_unaware(struct sim_run *run, unsigned node)
{
	for (unsigned i = 1; i <= run->nodes; i++)
		if (!sim_knows_better(run->net, i, node))
			sim_cut(run->net, i, node);
}

/* The files are those that they were, or most of them, so perhaps only the
 * others can tell. If one of them can, it is given the time to: after a second
 * failure there might be nobody who knows. If none can, the disk is lost
 * altogether. */
static void roll_back(struct sim_run *run, unsigned node)
{
	struct sim_faults *f = &run->faults;
	uint64_t promised = 0;

	if (f->wiped != 0 || (f->hurt != 0 && f->hurt != node) ||
	    !sim_has_backup(run->net, node))
		return;
	f->hurt = 0;
	f->touched |= 1u << node; /* so may the older state have been */
	if (sim_is_up(run->net, node))
		promised = sim_promised(run->net, node);
	crash(run, node);
	sim_log(run->net, "n%u's disk goes back to an older state", node);
	sim_restore(run->net, node,
		    sim_run_draw(run, 2) != 0 ? SIM_DISK : SIM_FILES_OVER);
	f->wiped = node;
	start(run, node, true);
	if (primary_is_lost(sim_primary(run->net, node)) ||
	    is_remembered(run, node,
			  sim_promised(run->net, node) == promised)) {
		f->notice_us = sim_now_us(run->net) + NOTICE_US;
		f->notice_id = id_of(run, node);
		sim_heal(run->net);
		/* Of what is lost on the way it is not told in time. */
		if (run->masterless)
			sim_weather(run->net, &weathers[0]);
		else
			cut_off_the_unaware(run, node);
		run->report->restores++;
		return;
	}
	crash(run, node);
	sim_wipe(run->net, node);
	run->report->wipes++;
}

/* A masterless node takes its time, and does not count until then. */
static bool is_late(const struct sim_run *run)
{
	return run->masterless
		       ? quorum_counts(sim_quorum(run->net, run->faults.wiped))
		       : run->faults.notice_us <= sim_now_us(run->net);
}

/* True: not yet, or it was not. */
static bool awaits_notice(struct sim_run *run)
{
	struct sim_faults *f = &run->faults;

	if (f->notice_us == 0)
		return false;
	/* Or a repair that was under way has emptied it first. */
	if (primary_is_lost(sim_primary(run->net, f->wiped)) ||
	    id_of(run, f->wiped) != f->notice_id) {
		f->notice_us = 0;
		sim_heal(run->net);
	} else if (is_late(run)) {
		sim_break(run->net,
			  "n%u's disk was restored to an older state, and this "
			  "was not detected",
			  f->wiped);
	}
	return true;
}

static void restart_what_is_due(struct sim_run *run, bool all)
{
	struct sim_faults *f = &run->faults;

	for (unsigned i = 1; i <= run->nodes; i++) {
		bool up = sim_is_up(run->net, i);
		bool dead = !run->masterless && is_dead(run, i);

		if (f->restart_us[i] == 0 && ((up && !dead) || !all))
			continue;
		if (!all && f->restart_us[i] > sim_now_us(run->net))
			continue;
		if (up) { /* its disk was broken, or it was to stop */
			simfs_clear_faults(sim_disk(run->net, i));
			crash(run, i);
		}
		start(run, i, all);
	}
}

/* How far the hand-over gets before the end is left to chance. */
static void stop(struct sim_run *run, unsigned node)
{
	struct sim_faults *f = &run->faults;

	if (!sim_is_up(run->net, node) || f->restart_us[node] != 0 ||
	    f->resume_us[node] != 0)
		return;
	sim_log(run->net, "n%u is told to stop", node);
	if (run->solo)
		sim_crash(run->net, node, SIM_STOP);
	else
		sim_resign(run->net, node);
	f->restart_us[node] =
		sim_now_us(run->net) + 1 + sim_run_draw(run, STOP_US);
	run->report->stops++;
}

static void pause_one(struct sim_run *run, unsigned node)
{
	struct sim_faults *f = &run->faults;

	if (!sim_is_up(run->net, node) || f->resume_us[node] != 0)
		return;
	sim_log(run->net, "n%u stands still", node);
	sim_pause(run->net, node);
	f->resume_us[node] =
		sim_now_us(run->net) + 1 + sim_run_draw(run, PAUSE_US);
	run->report->pauses++;
}

static void resume_what_is_due(struct sim_run *run, bool all)
{
	struct sim_faults *f = &run->faults;

	for (unsigned i = 1; i <= run->nodes; i++) {
		if (f->resume_us[i] == 0 ||
		    (!all && f->resume_us[i] > sim_now_us(run->net)))
			continue;
		sim_log(run->net, "n%u goes on", i);
		sim_resume(run->net, i);
		f->resume_us[i] = 0;
	}
}

/* ---- disks and clocks ---- */

static void fail_disk(struct sim_run *run, unsigned node)
{
	struct simfs_fault fault = {
		.kind = SIMFS_FAIL,
		.nth = 1 + sim_run_draw(run, 20),
		.sticky = sim_run_draw(run, 3) != 0,
		.error = EIO,
		.only = SIMFS_ONLY(SIMFS_PWRITE) | SIMFS_ONLY(SIMFS_CREATE) |
			SIMFS_ONLY(SIMFS_SYNC) | SIMFS_ONLY(SIMFS_SYNC_DIR) |
			SIMFS_ONLY(SIMFS_RENAME) | SIMFS_ONLY(SIMFS_ALLOCATE),
	};

	if (!sim_is_up(run->net, node) || run->faults.restart_us[node] != 0)
		return;
	sim_log(run->net, "n%u's disk will fail soon", node);
	simfs_inject(sim_disk(run->net, node), &fault);
	run->faults.sound[node] = false;
	run->faults.restart_us[node] =
		sim_now_us(run->net) + 1 + sim_run_draw(run, DOWN_US);
	run->report->disk_faults++;
}

static void hang_disk(struct sim_run *run, unsigned node)
{
	uint64_t us = sim_run_draw(run, HUNG_US);

	sim_log(run->net, "n%u's disk hangs for %llu ms", node,
		(unsigned long long)us / 1000);
	sim_hang_disk(run->net, node, sim_now_us(run->net) + us);
	run->report->disk_faults++;
}

void sim_fill_disk(struct sim_run *run, unsigned node, enum simfs_cow cow,
		   uint64_t left)
{
	struct simfs *disk = sim_disk(run->net, node);

	sim_log(run->net, "n%u's disk has %llu bytes left", node,
		(unsigned long long)left);
	simfs_copy_on_write(disk, cow);
	simfs_limit(disk, UINT64_MAX);
	simfs_limit(disk, UINT64_MAX - fs_room(simfs_fs(disk), "/") + left);
}

/* Others fill the disk. That passes, and harms nobody but who wants more. */
static void crowd(struct sim_run *run, unsigned node)
{
	uint64_t left = sim_run_draw(run, CROWDED_MAX);

	if (run->faults.room_us[node] != 0)
		return;
	sim_fill_disk(run, node, (enum simfs_cow)sim_run_draw(run, 3),
		      left % 4 == 0 ? 0 : left);
	run->faults.room_us[node] =
		sim_now_us(run->net) + 1 + sim_run_draw(run, CROWDED_US);
	run->report->disk_faults++;
}

/* Somebody writes so much that logs go on in new segments; nobody waits for the
 * answers. */
static void write_much(struct sim_run *run, unsigned node)
{
	for (uint64_t n = 1 + sim_run_draw(run, 10); n != 0; n--) {
		char key[16], value[3000];
		struct change c = {.key = slice_of(key, 2),
				   .value = slice_of(value, sizeof(value))};
		struct request req = {
			.op = OP_SET, .changes = &c, .nchanges = 1};

		snprintf(key, sizeof(key), "m%c",
			 (char)('0' + sim_run_draw(run, 8)));
		memset(value, '.', sizeof(value));
		put_le64(value, run->load.serial++);
		(void)sim_submit(run->net, node, &req);
	}
}

static void make_room_where_due(struct sim_run *run, bool all)
{
	struct sim_faults *f = &run->faults;

	for (unsigned i = 1; i <= run->nodes; i++) {
		struct store *store = sim_store(run->net, i);
		const char *why;

		if (f->room_us[i] == 0 ||
		    (!all && f->room_us[i] > sim_now_us(run->net)))
			continue;
		sim_log(run->net, "n%u's disk has room again", i);
		simfs_limit(sim_disk(run->net, i), 0);
		f->room_us[i] = 0;
		if (store == NULL || !f->sound[i] ||
		    store_failed(store, &why) == 0)
			continue;
		/* What was cut short wants room that it had before. */
		if (f->hurt == i)
			f->restart_us[i] = sim_now_us(run->net) + 1;
		else
			sim_break(
				run->net,
				"n%u treated a full disk as a disk failure: %s",
				i, why);
	}
}

static void change_pace(struct sim_run *run, unsigned node)
{
	sim_slow_down(run->net, node,
		      sim_run_draw(run, 2) ? sim_run_draw(run, 50000) : 0);
	sim_skew(run->net, node,
		 (int64_t)sim_run_draw(run, SKEW_MS) - (int64_t)SKEW_MS / 2);
}

/* ---- links ---- */

static void cut(struct sim_run *run, unsigned node, unsigned other)
{
	unsigned set = (unsigned)sim_run_draw(run, 1u << run->nodes);

	if (sim_run_draw(run, 2) != 0) {
		sim_log(run->net, "cut: nodes %#x from the others", set);
		sim_partition(run->net, set);
	} else {
		sim_log(run->net, "cut: n%u to n%u", node, other);
		sim_cut(run->net, node, other);
	}
	run->report->cuts++;
}

/* ---- orders ---- */

/* One that was removed for repair, when leadership changed, is to be added. */
static struct sim_op *order_repair(struct sim_run *run, unsigned leader,
				   unsigned node)
{
	return sim_order(run->net, leader,
			 sim_member(run->net, leader, node) != NULL
				 ? CLUSTER_REPAIR
				 : CLUSTER_ADD,
			 node);
}

static bool emptied_have_recovered(struct sim_run *run)
{
	struct sim_faults *f = &run->faults;

	for (unsigned i = 1; i <= run->members; i++)
		if (f->emptied >> i & 1 &&
		    (!sim_is_up(run->net, i) ||
		     primary_check_copy(sim_primary(run->net, i)) != 0))
			return false;
	for (unsigned i = 1; i <= run->members; i++)
		if (f->emptied >> i & 1)
			sim_trust(run->net, i, true);
	f->emptied = f->wiped = 0;
	return true;
}

bool sim_faults_repair(struct sim_run *run)
{
	struct sim_faults *f = &run->faults;
	unsigned leader = sim_leader(run->net);

	if (f->wiped == 0)
		return true;
	if (f->emptied != 0)
		return emptied_have_recovered(run);
	if (f->repair != NULL && !f->repair->done)
		return false;
	/* Nobody leads who was not repaired. */
	if ((leader == f->wiped && !run->masterless) ||
	    (f->repair != NULL && f->repair->code == 0)) {
		sim_trust(run->net, f->wiped, true);
		f->repair = NULL;
		f->wiped = 0;
		return true;
	}
	f->repair = NULL;
	if (leader != 0 && sim_is_up(run->net, f->wiped))
		f->repair = order_repair(run, leader, f->wiped);
	return false;
}

static void order(struct sim_run *run, unsigned node, unsigned other)
{
	run->report->orders++;
	if (run->nodes > run->members && sim_run_draw(run, 2) != 0)
		(void)sim_order(run->net, node,
				sim_run_draw(run, 2) ? CLUSTER_ADD
						     : CLUSTER_REMOVE,
				run->nodes);
	else if (sim_run_draw(run, 3) == 0)
		(void)sim_order(run->net, node, CLUSTER_UPDATE, other);
	else
		(void)sim_order(run->net, node, CLUSTER_TRANSFER, other);
}

/* ---- in all ---- */

static void strike(struct sim_run *run)
{
	unsigned node = sim_any_node(run), other = sim_any_node(run);
	unsigned leader = sim_leader(run->net);

	switch (sim_run_draw(run, 30)) {
	case 0:
	case 1:
		crash(run, node);
		break;
	case 2:
		crash(run, leader != 0 ? leader : node);
		break;
	case 3:
	case 4:
		cut(run, node, other);
		break;
	case 5:
	case 6:
	case 7:
		sim_log(run->net, "links heal");
		sim_heal(run->net);
		break;
	case 8:
		pause_one(run, node);
		break;
	case 9:
		pause_one(run, leader != 0 ? leader : node);
		break;
	case 10:
		sim_break_link(run->net, node, other);
		break;
	case 11:
		fail_disk(run, node);
		break;
	case 12:
		change_pace(run, node);
		break;
	case 13:
		sim_weather(run->net, &weathers[sim_run_draw(run, NWEATHERS)]);
		break;
	case 14:
		lose_disk(run, node);
		break;
	case 15:
		(void)sim_faults_repair(run);
		break;
	case 19:
	case 20:
		sim_back_up(run->net, node);
		break;
	case 21:
		roll_back(run, node);
		break;
	case 16:
		stop(run, leader != 0 ? leader : node);
		break;
	case 17:
		sim_damage(run, node);
		break;
	case 18:
		sim_damage(run, leader != 0 ? leader : node);
		break;
	case 22:
		crowd(run, node);
		break;
	case 23:
		crowd(run, leader != 0 ? leader : node);
		break;
	case 24:
	case 25:
		write_much(run, leader != 0 ? leader : node);
		break;
	case 26:
		hang_disk(run, leader != 0 && node == other ? leader : node);
		break;
	default:
		order(run, leader != 0 ? leader : node, other);
		break;
	}
}

/* A solo server that cannot write reports keys as expired without a tombstone.
 * If its clock then stepped back, they would return. */
static bool has_logged_expiries(const struct store *s)
{
	return s != NULL && !store_has_expired(s) &&
	       store_durable(s) == store_appended(s);
}

/* Nothing here may lose data: only an index is damaged, or a copy. */
static void strike_solo(struct sim_run *run)
{
	switch (sim_run_draw(run, 24)) {
	case 0:
	case 1:
		crash(run, 1);
		break;
	case 2:
		pause_one(run, 1);
		break;
	case 3:
		stop(run, 1);
		break;
	case 4:
		fail_disk(run, 1);
		break;
	case 5:
		crowd(run, 1);
		break;
	case 6:
	case 7:
		if (has_logged_expiries(sim_store(run->net, 1)))
			change_pace(run, 1);
		break;
	case 8:
	case 9:
		sim_weather(run->net, &weathers[sim_run_draw(run, NWEATHERS)]);
		break;
	case 10:
	case 11:
	case 12:
		write_much(run, 1);
		break;
	case 13:
	case 14:
	case 15:
	case 16:
		run->report->damages++;
		sim_damage_once(run, sim_disk(run->net, 1), SIM_INDEX_FILE,
				NULL, NULL);
		break;
	case 17:
		sim_salvage(run, 1);
		break;
	default:
		break;
	}
}

void sim_faults_begin(struct sim_run *run)
{
	for (unsigned i = 1; i <= run->nodes; i++) {
		run->faults.sound[i] = true;
		change_pace(run, i);
		sim_back_up(run->net, i);
	}
	sim_weather(run->net, &weathers[sim_run_draw(run, NWEATHERS)]);
}

void sim_faults_step(struct sim_run *run)
{
	struct sim_faults *f = &run->faults;

	if (awaits_notice(run))
		return;
	if (f->strike_us <= sim_now_us(run->net)) {
		if (run->solo)
			strike_solo(run);
		else
			strike(run);
		f->strike_us =
			sim_now_us(run->net) + sim_run_draw(run, STRIKE_US);
	}
	(void)sim_damage_is_gone(run);
	make_room_where_due(run, false);
	resume_what_is_due(run, false);
	restart_what_is_due(run, false);
}

bool sim_faults_mend(struct sim_run *run)
{
	restart_what_is_due(run, false);
	return sim_damage_is_gone(run) && sim_faults_repair(run);
}

void sim_faults_end(struct sim_run *run)
{
	sim_log(run->net, "the storm is over");
	sim_weather(run->net, &weathers[0]);
	sim_heal(run->net);
	for (unsigned i = 1; i <= run->nodes; i++) {
		sim_slow_down(run->net, i, 0);
		sim_hang_disk(run->net, i, 0);
	}
	make_room_where_due(run, true);
	resume_what_is_due(run, true);
	restart_what_is_due(run, true);
}
