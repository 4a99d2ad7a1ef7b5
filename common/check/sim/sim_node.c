/*
 * sim_node.c - one node of a simulated cluster: what a server's loop is around
 * a coordinator, without a server.
 */
#include "check/sim/sim_impl.h"

#include "base/err.h"
#include "check/sim/sim_pause.h"
#include "coord/primary/primary_impl.h"
#include "coord/quorum/quorum.h"

#include <stdio.h>
#include <stdlib.h>

#define DIR_NAME "/d"
#define SEGMENT_SIZE 65536u
#define TASK_US 100000u
#define EXPIRE_MAX 1000u
#define STEP_MAX_US 8000u

/* ---- what the coordinator tells ---- */

static bool on_send(void *arg, const struct member *to, struct slice head,
		    struct slice body)
{
	struct sim_node *n = arg, *other = sim_find(n->net, to->name);

	return other != NULL && sim_send(n, other, head, body);
}

static void on_progress(void *arg)
{
	sim_progress(arg);
}

static void on_lost(void *arg)
{
	sim_lost(arg);
}

static void on_members(void *arg, const struct members *members)
{
	struct sim_node *n = arg;

	n->members = *members;
}

static void on_log(void *arg, const char *line)
{
	const struct sim_node *n = arg;

	sim_log(n->net, "%s: %s", n->name, line);
}

static int open_store(struct sim_node *n)
{
	const struct sim_options *o = &n->net->options;
	uint64_t size = o->segment_size != 0 ? o->segment_size : SEGMENT_SIZE;
	struct store_options options = {
		.fs = simfs_fs(n->disk),
		.now_ms = sim_wall_ms,
		.now_arg = n,
		.segment_min = size,
		.segment_max = size,
		.create = true,
		.replicated = !o->masterless,
		.registers = o->masterless,
		.log_keep = o->log_keep != 0 ? o->log_keep : size,
		.scrub_rate = UINT64_MAX,
		.step = o->step,
	};

	return store_open(&n->store, DIR_NAME, &options);
}

static void do_swap(struct sim_node *n)
{
	int (*swap)(void *) = n->swap;

	n->swap = NULL;
	(void)!store_close(n->store);
	n->store = NULL;
	if (swap(n->swap_arg) != 0 || open_store(n) != 0) {
		on_log(n, err_text());
		n->store = NULL;
	}
	replica_set_store(n->replica, n->store);
	n->dirty = true;
}

static void on_replace_store(void *arg, int (*swap)(void *), void *swap_arg)
{
	struct sim_node *n = arg;

	n->swap = swap;
	n->swap_arg = swap_arg;
	if (n->flush == NULL)
		do_swap(n);
}

static void take_time(struct sim_node *n)
{
	n->turn_us = n->net->now_us + 1 + sim_draw(n->net, STEP_MAX_US);
}

static void on_start_job(void *arg, void (*run)(void *), void (*done)(void *),
			 void *job)
{
	struct sim_node *n = arg;

	n->job_run = run;
	n->job_done = done;
	n->job = job;
	take_time(n);
}

static void end_job(struct sim_node *n)
{
	void *job = n->job;

	if (job == NULL)
		return;
	n->job = NULL;
	n->job_run(job);
	n->job_done(job);
}

/* ---- a turn ---- */

static void begin_flush(struct sim_node *n)
{
	struct sim_net *net = n->net;
	const struct sim_weather *w = &net->weather;

	if (n->flush != NULL || n->store == NULL || n->swap != NULL)
		return;
	n->flush = store_flush_begin(n->store);
	if (n->flush == NULL)
		return;
	n->flush_end_us = net->now_us +
			  sim_between(net, w->flush_min, w->flush_max) +
			  n->slow_us;
	/* A crash before the end finds it done, or not begun. */
	n->flush_has_run = sim_draw(net, 2) == 0;
	if (n->flush_has_run)
		store_flush_run(n->flush);
}

void sim_turn(struct sim_node *n)
{
	n->dirty = false;
	if (n->net->now_us < n->turn_us)
		return;
	n->turn_us = 0;
	replica_tick(n->replica, sim_node_ms(n));
	end_job(n);
	if (n->replica->coord.due) {
		n->replica->coord.due = false;
		coord_resume(&n->replica->coord);
	}
	sim_pause_turn(n);
	coord_turn(&n->replica->coord);
	if (n->replica->coord.due ||
	    (n->net->options.step != 0 && primary_has_steps(n->primary)))
		take_time(n);
	begin_flush(n);
}

void sim_end_flush(struct sim_node *n)
{
	const char *why;
	int r, failed;

	if (!n->flush_has_run)
		store_flush_run(n->flush);
	r = store_flush_end(n->store, n->flush);
	n->flush = NULL;
	failed = store_failed(n->store, &why);
	if (r != 0 && failed == 0)
		sim_take_back(n);
	coord_flushed(&n->replica->coord, failed);
	n->dirty = true;
	if (n->swap != NULL)
		do_swap(n);
}

/* A failing disk fails here too; what became of it shows elsewhere. */
void sim_do_task(struct sim_node *n)
{
	struct store_task *task;

	n->task_us = n->net->now_us + TASK_US;
	n->dirty = true;
	if (n->store == NULL || n->swap != NULL)
		return;
	replica_tick(n->replica, sim_node_ms(n));
	if (n->net->options.collections)
		(void)store_expire_step(n->store, EXPIRE_MAX);
	else
		(void)store_expire(n->store, EXPIRE_MAX);
	task = store_task_begin(n->store);
	/* A server tries again as soon as the long entry is applied. */
	if (store_is_in_steps(n->store))
		n->task_us = n->net->now_us + STEP_MAX_US / 4;
	if (task == NULL)
		return;
	/* Each prefix delete takes several tasks. */
	if (n->net->options.step != 0)
		n->task_us = n->net->now_us + TASK_US / 20;
	store_task_run(task);
	(void)!store_task_end(n->store, task);
}

/* ---- life ---- */

static int open_replica(struct sim_node *n)
{
	struct sim_net *net = n->net;
	const struct replica_events events = {
		.send = on_send,
		.progress = on_progress,
		.lost = on_lost,
		.members = on_members,
		.replace_store = on_replace_store,
		.start_job = net->options.step != 0 || net->options.jobs
				     ? on_start_job
				     : NULL,
		.wall_ms = sim_wall_ms,
		.log = on_log,
		.arg = n,
	};
	struct primary_options options = {
		.fs = simfs_fs(n->disk),
		.dir = DIR_NAME,
		.node = n->name,
		.address = n->address,
		.members =
			n->number <= net->options.members ? &net->first : NULL,
		.seed = sim_draw(net, UINT64_MAX),
		.patience_ms = net->options.patience_ms,
		.uncommitted_max = net->options.uncommitted_max,
		.piece_bytes = net->options.piece_bytes,
		.group_log_bytes = net->options.group_log_bytes,
		.locks_max = net->options.locks_max,
	};

	int r;

	if (net->options.masterless) {
		r = quorum_new(&n->quorum, n->store, &options, &events,
			       sim_node_ms(n));
		if (r != 0)
			return r;
		n->replica = quorum_replica(n->quorum);
		n->primary = quorum_members(n->quorum);
		return 0;
	}
	r = primary_new(&n->primary, n->store, &options, &events,
			sim_node_ms(n));
	if (r == 0)
		n->replica = primary_replica(n->primary);
	return r;
}

int sim_start(struct sim_net *net, unsigned node)
{
	struct sim_node *n = &net->nodes[node];
	int r = open_store(n);

	if (r != 0)
		return r;
	n->starts++;
	r = open_replica(n);
	if (r != 0) {
		(void)!store_close(n->store);
		n->store = NULL;
		return r;
	}
	n->up = true;
	n->paused = false;
	n->dirty = true;
	n->log_id = 0;
	n->task_us = net->now_us + sim_draw(net, TASK_US);
	sim_check_promises(n);
	if (n->quorum != NULL)
		sim_check_told(n);
	return 0;
}

static unsigned last_version(void *arg, const struct simfs_piece *piece)
{
	(void)arg;
	return piece->versions - 1;
}

static unsigned any_version(void *arg, const struct simfs_piece *piece)
{
	return (unsigned)sim_draw(arg, piece->versions);
}

void sim_crash(struct sim_net *net, unsigned node, enum sim_crash kind)
{
	struct sim_node *n = &net->nodes[node];
	struct simfs *after = NULL;

	if (!n->up)
		return;
	if (kind != SIM_STOP) {
		after = simfs_power_cycle(
			n->disk, kind == SIM_POWER ? any_version : last_version,
			net);
		if (after == NULL)
			abort();
	}
	n->up = false;
	for (unsigned other = 1; other <= net->options.nodes; other++)
		sim_lose_link(net, node, other);
	sim_drop_held(n);
	/* What is left of the process is taken apart on the old disk, where it
	 * can do no harm. */
	end_job(n);
	n->turn_us = 0;
	coord_free(&n->replica->coord);
	n->replica = NULL;
	n->primary = NULL;
	n->quorum = NULL;
	n->swap = NULL;
	if (n->flush != NULL) {
		if (!n->flush_has_run)
			store_flush_run(n->flush);
		(void)!store_flush_end(n->store, n->flush);
		n->flush = NULL;
	}
	if (n->store != NULL)
		(void)!store_close(n->store);
	n->store = NULL;
	if (after == NULL)
		return;
	simfs_free(n->disk);
	n->disk = after;
}

static void replace_disk(struct sim_node *n, struct simfs *disk)
{
	if (disk == NULL)
		abort();
	simfs_free(n->disk);
	n->disk = disk;
	simfs_limit(disk, 0); /* a backup may be of a full one */
	n->touched = true;
	n->told_id = n->told_term = n->told_vote = 0;
}

void sim_wipe(struct sim_net *net, unsigned node)
{
	replace_disk(&net->nodes[node], simfs_new(net->options.file_max));
}

void sim_back_up(struct sim_net *net, unsigned node)
{
	struct sim_node *n = &net->nodes[node];

	simfs_free(n->backup);
	n->backup = simfs_power_cycle(n->disk, last_version, NULL);
	if (n->backup == NULL)
		abort();
}

bool sim_has_backup(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].backup != NULL;
}

void sim_restore(struct sim_net *net, unsigned node, enum sim_restore kind)
{
	struct sim_node *n = &net->nodes[node];

	replace_disk(n,
		     kind == SIM_DISK
			     ? simfs_clone(n->backup)
			     : simfs_copy(n->backup,
					  kind == SIM_FILES ? NULL : n->disk));
}

void sim_trust(struct sim_net *net, unsigned node, bool trust)
{
	net->nodes[node].touched = !trust;
}

void sim_resign(struct sim_net *net, unsigned node)
{
	struct sim_node *n = &net->nodes[node];

	replica_tick(n->replica, sim_node_ms(n));
	replica_resign(n->replica);
	n->dirty = true;
}

void sim_pause(struct sim_net *net, unsigned node)
{
	net->nodes[node].paused = true;
}

void sim_resume(struct sim_net *net, unsigned node)
{
	net->nodes[node].paused = false;
	net->nodes[node].dirty = true;
}

void sim_slow_down(struct sim_net *net, unsigned node, uint64_t us)
{
	net->nodes[node].slow_us = us;
}

void sim_skew(struct sim_net *net, unsigned node, int64_t ms)
{
	struct sim_node *n = &net->nodes[node];

	if (sim_wall_ms(n) > n->wall_ms)
		n->wall_ms = sim_wall_ms(n);
	n->skew_ms = ms;
}

bool sim_is_up(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].up;
}

struct primary *sim_primary(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].primary;
}

struct quorum *sim_quorum(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].quorum;
}

struct replica *sim_replica(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].replica;
}

struct store *sim_store(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].store;
}

struct store *sim_log_of(const struct sim_node *n)
{
	return n->primary != NULL ? n->primary->store : NULL;
}

struct store *sim_log_store(const struct sim_net *net, unsigned node)
{
	return sim_log_of(&net->nodes[node]);
}

struct simfs *sim_disk(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].disk;
}
