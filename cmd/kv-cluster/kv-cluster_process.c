/*
 * kv-cluster_process.c - starts and stops the processes of a local cluster.
 */
#include "kv-cluster_parts.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/process.h"
#include "cli/program.h"
#include "cluster/order.h"
#include "cluster/placeholder.h"
#include "cluster/twin.h"
#include "store/store.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PROCESS_AGAIN_MS 20

#define DEFAULT_PORT 65431

/* For the cleanup after a failed start, which may have had a short timeout. */
#define UNDO_MS 30000u

/* Nodes of store format 1 speak a node protocol that this release does not, and
 * a store that has been upgraded cannot go back. */
static int check_peers(const struct local *l, const struct member *node)
{
	for (unsigned i = 0; i < l->nodes.n; i++) {
		const struct member *peer = &l->nodes.list[i];
		char *dir = local_path(l, peer->name);
		bool old = dir != NULL && store_needs_upgrade(dir);

		free(dir);
		if (old && peer != node && local_pid(l, peer) != 0)
			return err_set(
				KV_EUSAGE,
				"cannot start '%s' with this release while "
				"'%s' runs with store format 1: stop all nodes "
				"at once with 'kv-cluster stop', then upgrade "
				"them with 'kv-cluster start'",
				node->name, peer->name);
	}
	return 0;
}

static unsigned node_bit(const struct cluster_job *job,
			 const struct member *node)
{
	return 1u << (node - job->local.nodes.list);
}

static int start_nodes(struct cluster_job *job, unsigned which)
{
	const struct local *l = &job->local;
	char *server;
	int r = twin_check(l, CLUSTER_ASK_MS);

	for (unsigned i = 0; i < l->nodes.n && r == 0; i++)
		if ((which >> i & 1) && local_pid(l, &l->nodes.list[i]) == 0)
			r = check_peers(l, &l->nodes.list[i]);
	if (r == 0)
		r = process_find_server(&server);
	if (r != 0)
		return r;
	r = local_start(&job->local, server, which);
	free(server);
	return r;
}

/* A cluster keeps the mode, nodes and ports that it was made with: whoever
 * names others means another cluster. */
static int check_plan(const struct cluster_job *job)
{
	const struct members *first = &job->local.first;
	const char *colon = strrchr(first->list[0].address, ':');

	if (job->has_mode && job->mode != job->local.mode)
		return err_set(KV_EUSAGE,
			       "the cluster in '%s' was created with --mode "
			       "%s, which cannot be changed: omit --mode, or "
			       "specify another directory with -d",
			       job->dir, local_mode_name(job->local.mode));
	if ((job->nodes == 0 || job->nodes == first->n) &&
	    (job->port == 0 || strtoull(colon + 1, NULL, 10) == job->port))
		return 0;
	return err_set(KV_EUSAGE,
		       "the cluster in '%s' was created with %u nodes starting "
		       "at %s, which cannot be changed: omit --nodes and "
		       "--port, or specify another directory with -d; to "
		       "change addresses, see 'Moving a node' in kv-admin(7)",
		       job->dir, first->n, first->list[0].address);
}

/* Starts the nodes that are not running: all of them, or none. */
static int start_all(struct cluster_job *job)
{
	const struct local *l = &job->local;
	char why[ERR_TEXT_MAX];
	unsigned which = 0;
	int lock, r;

	job->members = l->nodes;
	job->addresses = members_addresses(&job->members);
	if (job->addresses == NULL)
		return KV_ENOMEM;
	lock = local_lock(l, job->timeout_ms);
	for (unsigned i = 0; i < l->nodes.n; i++)
		if (local_pid(l, &l->nodes.list[i]) == 0)
			which |= 1u << i;
	r = start_nodes(job, which);
	if (r != 0) {
		snprintf(why, sizeof(why), "%s", err_text());
		(void)local_stop(l, which, SIGTERM, UNDO_MS, NULL);
		err_set(r, "%s", why);
	}
	if (lock >= 0)
		close(lock);
	return r;
}

/* Prints the table after a failed wait too, because it shows the cause. */
static int report_start(const struct cluster_job *job, int r, struct out *out)
{
	char why[ERR_TEXT_MAX];
	int shown;

	snprintf(why, sizeof(why), "%s", err_text());
	shown = cluster_print_table(job, out);
	if (r != 0)
		return err_set(r, "%s", why);
	buf_printf(&out->buf, "export KV_ADDR=%s\n", job->addresses);
	return shown;
}

/* Undoes cluster_create(), and returns its result. */
static int undo_create(const struct cluster_job *job, bool made_dir, int r)
{
	char why[ERR_TEXT_MAX];

	snprintf(why, sizeof(why), "%s", err_text());
	if (job->local.nodes.n != 0 &&
	    local_stop(&job->local, LOCAL_ALL, SIGKILL, UNDO_MS, NULL) == 0)
		(void)local_destroy(&job->local);
	if (made_dir)
		(void)rmdir(job->dir); /* unless another start has filled it */
	return err_set(r, "%s", why);
}

int cluster_create(struct cluster_job *job, struct ports *ports,
		   struct out *out)
{
	bool made_dir = access(job->dir, F_OK) != 0;
	int r = placeholder_discard(job->dir);

	if (r < 0)
		return r;
	if (r == 1)
		program_log("", "kv-cluster", PLACEHOLDER_WARNING);
	ports_lock(ports, job->timeout_ms);
	r = local_create(job->dir, job->mode, ports);
	made_dir = made_dir && r != KV_EUSAGE; /* else another start has it */
	if (r == 0)
		r = local_open(&job->local, job->dir);
	if (r == 0)
		r = local_save_options(&job->local, &job->server_options);
	if (r == 0)
		r = start_all(job);
	ports_release(ports);
	if (r != 0)
		return undo_create(job, made_dir, r);
	r = cluster_await_all(job);
	if (out != NULL)
		r = report_start(job, r, out);
	return r == 0 ? 0 : undo_create(job, made_dir, r);
}

int cluster_start(struct cluster_job *job, struct out *out)
{
	struct ports ports = {0};
	int r = local_open(&job->local, job->dir);

	if (r == KV_ENOTFOUND) {
		r = ports_choose(&ports, cluster_size(job),
				 job->has_port ? (unsigned)job->port
					       : DEFAULT_PORT);
		if (r == 0)
			r = cluster_create(job, &ports, out);
		ports_release(&ports);
		return r;
	}
	if (r == 0)
		r = check_plan(job);
	if (r == 0)
		r = local_save_options(&job->local, &job->server_options);
	if (r != 0)
		return r;
	ports_lock_members(&ports, &job->local.nodes, job->timeout_ms);
	r = start_all(job);
	ports_release(&ports);
	/* Without a quorum the nodes keep running, so that they can be
	 * repaired. */
	return r != 0 ? r : report_start(job, cluster_await_leader(job), out);
}

/* Ends a node in good order, also one that is paused. */
static int stop_node(struct cluster_job *job, const struct member *node)
{
	return local_stop(&job->local, node_bit(job, node), SIGTERM,
			  job->timeout_ms, NULL);
}

/* For a node that was not signalled. It may be running although its directory
 * was deleted, or another server may have its port. */
static int check_not_running(const struct cluster_job *job,
			     const struct member *node, bool print,
			     struct out *out)
{
	struct members one = {.n = 1, .list[0] = *node};
	struct cluster_status status;
	const struct node_status *found = &status.nodes[0];

	cluster_gather(job, &one, &status);
	if (found->state == NODE_OTHER &&
	    twin_runs_here(&job->local, found->pid))
		return err_set(
			KV_ECONDITION,
			"node '%s' is still running, but its directory "
			"was emptied, deleted or moved: stop it with 'kill "
			"%" PRIu64 "'",
			node->name, found->pid);
	if (!print)
		return 0;
	buf_printf(&out->buf, "%s was not running\n", node->name);
	status_others(&status, &out->buf);
	return 0;
}

int cluster_stop(struct cluster_job *job, struct out *out)
{
	const struct members *m = &job->local.nodes;
	char why[ERR_TEXT_MAX];
	unsigned stopped;
	int failed = local_stop(&job->local, LOCAL_ALL, SIGTERM,
				job->timeout_ms, &stopped);
	int r = failed;

	snprintf(why, sizeof(why), "%s", err_text());
	for (unsigned i = 0; i < m->n; i++) {
		int one = 0;

		if (stopped >> i & 1)
			buf_printf(&out->buf, "%s stopped\n", m->list[i].name);
		else
			one = check_not_running(job, &m->list[i], failed == 0,
						out);
		if (one != 0) {
			r = one;
			snprintf(why, sizeof(why), "%s", err_text());
		}
	}
	return r == 0 ? 0 : err_set(r, "%s", why);
}

static int restart_node(struct cluster_job *job, const struct member *node,
			struct out *out)
{
	int r = check_peers(&job->local, node);

	if (r == 0)
		r = stop_node(job, node);
	if (r == 0)
		r = start_nodes(job, node_bit(job, node));
	if (r == 0)
		r = cluster_await_node(job, node->name);
	if (r != 0)
		return r;
	buf_printf(&out->buf, "%s restarted\n", node->name);
	return out_flush(out);
}

int cluster_restart(struct cluster_job *job, struct out *out)
{
	const struct members *m = &job->local.nodes;
	const struct member *node;
	struct cluster_status status;
	int r;

	if (job->operand != NULL) {
		r = local_find(&job->local, job->operand, &node);
		return r == 0 ? restart_node(job, node, out) : r;
	}
	cluster_gather(job, m, &status);
	if (m->n > 1 && status.up < m->n)
		return err_set(KV_EUNAVAILABLE,
			       "only %u of %u nodes are up: restarting another "
			       "could lose the quorum; start the others first",
			       status.up, m->n);
	r = 0;
	for (unsigned i = 0; i < m->n && r == 0; i++)
		r = restart_node(job, &m->list[i], out);
	return r;
}

static int kill_node(const struct cluster_job *job, const struct member *node)
{
	unsigned killed;
	int r = local_stop(&job->local, node_bit(job, node), SIGKILL,
			   job->timeout_ms, &killed);

	if (r == 0 && killed == 0)
		return err_set(KV_ECONDITION, "node '%s' is not running",
			       node->name);
	return r;
}

int cluster_down(struct cluster_job *job, struct out *out)
{
	const struct member *node;
	int r = local_find(&job->local, job->operand, &node);

	if (r != 0)
		return r;
	if (job->isolate && local_pid(&job->local, node) == 0) {
		r = err_set(KV_ECONDITION, "node '%s' is not running",
			    node->name);
	} else if (job->isolate) {
		r = order_isolate(&job->local.nodes, node, true,
				  job->timeout_ms);
	} else if (job->pause) {
		r = local_pause(&job->local, node, job->timeout_ms);
	} else {
		r = kill_node(job, node);
	}
	if (r == 0)
		buf_printf(&out->buf, "%s %s\n", node->name,
			   job->isolate ? "isolated"
			   : job->pause ? "paused"
					: "killed");
	return r;
}

static int resume(const struct cluster_job *job, const struct member *node)
{
	int r = local_signal(&job->local, node, SIGCONT);

	return r != 0 || job->local.mode == LOCAL_SOLO
		       ? r
		       : order_isolate(&job->local.nodes, node, false,
				       job->timeout_ms);
}

/* Starts the node's process, or lets it go on if it is paused or isolated.
 * *ran: it was neither ended nor paused. */
static int cluster_start_node(struct cluster_job *job, const char *name,
			      bool *ran)
{
	uint64_t deadline = clock_monotonic_ms() + job->timeout_ms;
	const struct member *node;
	int r = local_find(&job->local, name, &node);

	if (r != 0)
		return r;
	/* One that was killed a moment ago is there, but answers no more. */
	while (local_pid(&job->local, node) != 0) {
		*ran = !local_is_paused(&job->local, node);
		r = resume(job, node);
		if ((r != KV_EUNREACHABLE && r != KV_ECONDITION) ||
		    clock_monotonic_ms() > deadline)
			return r;
		poll(NULL, 0, PROCESS_AGAIN_MS);
	}
	*ran = false;
	return start_nodes(job, node_bit(job, node));
}

int cluster_up(struct cluster_job *job, struct out *out)
{
	bool ran = false;
	int r = cluster_start_node(job, job->operand, &ran);

	/* Whether it was isolated it does not say. */
	if (r == 0)
		buf_printf(&out->buf, "%s %s\n", job->operand,
			   ran ? "was already running; none of its links is cut"
			       : "up");
	return r;
}

int cluster_add_local(struct cluster_job *job, const struct member *node)
{
	bool is_new = members_find_name(&job->local.nodes, node->name) == NULL;
	char why[ERR_TEXT_MAX];
	bool ran;
	int r = local_add(&job->local, node->name, node->address);

	if (r != 0)
		return r;
	r = cluster_start_node(job, node->name, &ran);
	if (r == 0 || !is_new)
		return r;
	/* The next try may be with another port. */
	snprintf(why, sizeof(why), "%s", err_text());
	(void)local_remove(&job->local, node->name);
	return err_set(r, "%s", why);
}

int cluster_move_local(struct cluster_job *job, const struct member *to)
{
	const struct member *node;
	char why[ERR_TEXT_MAX];
	struct member from;
	int r = local_find(&job->local, to->name, &node);

	if (r != 0)
		return r;
	from = *node;
	r = local_move(&job->local, to);
	if (r != 0)
		return r;
	job->members = job->local.nodes;
	r = stop_node(job, node);
	if (r == 0)
		r = start_nodes(job, node_bit(job, node));
	if (r == 0)
		return 0;
	snprintf(why, sizeof(why), "%s", err_text());
	if (local_move(&job->local, &from) == 0)
		(void)start_nodes(job, node_bit(job, node));
	return err_set(r, "%s", why);
}

int cluster_remove_local(struct cluster_job *job, const char *name)
{
	const struct member *node;
	int r = local_find(&job->local, name, &node);

	if (r == 0)
		r = stop_node(job, node);
	return r == 0 ? local_remove(&job->local, name) : r;
}
