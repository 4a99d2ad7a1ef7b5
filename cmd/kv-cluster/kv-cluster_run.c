/*
 * kv-cluster_run.c - kv-cluster run: a temporary cluster for one command.
 *
 * The reaper's child starts the nodes and then becomes the command. So every
 * node is a descendant of the reaper, also one that the command restarts, and
 * the reaper ends them and removes the directory even if this process is
 * killed. The ports stay reserved throughout, for nodes that are down.
 */
#include "cli/program.h"
#include "kv-cluster_parts.h"

#include "cli/reaper.h"
#include "cluster/workdir.h"

struct run {
	struct cluster_job *job;
	struct ports ports;
};

/* KV_DIR would conflict with KV_ADDR. */
static int set_environment(const struct cluster_job *job)
{
	if (setenv("KV_ADDR", job->addresses, 1) != 0 ||
	    setenv("KV_CLUSTER", job->dir, 1) != 0 || unsetenv("KV_DIR") != 0)
		return err_sys(errno, "cannot set the environment");
	return 0;
}

static int start_and_become(const struct workdir *w)
{
	struct run *run = w->arg;
	int r;

	unsetenv("KV_TOKEN_FILE"); /* it is meant for another server */
	run->job->dir = w->path;
	r = cluster_create(run->job, &run->ports, NULL);
	if (r == 0)
		r = set_environment(run->job);
	if (r != 0)
		return program_fail(r);
	return program_become(run->job->command, -1, NULL);
}

int cluster_run(struct cluster_job *job)
{
	struct run run = {.job = job};
	struct workdir w = {
		.fallback = "/tmp", .run = start_and_become, .arg = &run};
	int r = ports_choose(&run.ports, cluster_size(job),
			     (unsigned)job->port);
	int status = r == 0 ? workdir_run(&w) : 0;

	ports_release(&run.ports);
	return r != 0 ? program_fail(r) : reaper_exit_status(status);
}
