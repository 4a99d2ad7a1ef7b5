/*
 * kv-cluster_status.c - finding and asking the nodes, and kv-cluster status.
 */
#include "kv-cluster_parts.h"

#include "base/err.h"
#include "cli/screen.h"
#include "client/identity.h"
#include "cluster/status.h"
#include "store/store.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#define WATCH_MS 1000

int cluster_find_node(struct cluster_job *job, const char *local_command)
{
	int r;

	if (job->address != NULL)
		return 0;
	if (access(job->dir, X_OK) != 0 && errno == EACCES &&
	    local_command == NULL)
		return err_set(KV_ENOTFOUND,
			       "cannot open '%s': Permission denied", job->dir);
	if (!status_is_node_dir(job->dir))
		return 0;
	if (local_command != NULL)
		return err_set(
			KV_ENOTFOUND,
			"'%s' is one node's directory, but '%s' "
			"requires that of a local cluster; start and "
			"stop a deployed node with systemctl or kv-serve",
			job->dir, local_command);
	r = store_find_server(job->dir, &job->socket);
	if (r == 0 && job->socket == NULL)
		return err_set(KV_ENOTFOUND,
			       "the node in '%s' is not running: start it, or "
			       "name another node with -a",
			       job->dir);
	job->address = job->socket;
	return r;
}

void cluster_gather(const struct cluster_job *job,
		    const struct members *members,
		    struct cluster_status *status)
{
	status_gather_via(status, members, cluster_local(job), job->address,
			  CLUSTER_ASK_MS);
}

/* The node that was named may not know the newest members. */
static void gather_all(const struct cluster_job *job,
		       struct cluster_status *status)
{
	struct members all = job->members;

	cluster_gather(job, &all, status);
	for (unsigned i = 0; job->address != NULL && i < status->members.n;
	     i++) {
		struct member m = status->members.list[i];

		if (members_find_name(&all, m.name) == NULL &&
		    all.n < MEMBERS_MAX && cluster_encrypt(job, &m) == 0)
			all.list[all.n++] = m;
	}
	if (all.n != job->members.n)
		cluster_gather(job, &all, status);
}

/* ---- --watch ---- */

/* Nodes come and go meanwhile. */
static int refresh(struct cluster_job *job)
{
	int r;

	if (job->address != NULL)
		return 0;
	r = local_open(&job->local, job->dir);
	if (r == 0)
		job->members = job->local.nodes;
	return r;
}

static int show(const struct cluster_job *job, struct screen *screen)
{
	struct cluster_status status;
	struct buf text = {0};
	int r;

	gather_all(job, &status);
	status_table(&status, &text);
	r = screen_show(screen, &text);
	buf_release(&text);
	return r;
}

/* The table again and again, until q or a signal. */
static int cluster_watch(struct cluster_job *job, struct out *out)
{
	struct screen screen;
	int r = screen_begin(&screen, out);

	while (r == 0) {
		r = show(job, &screen);
		if (r == 0 && !screen_wait(&screen, WATCH_MS))
			break;
		if (r == 0)
			r = refresh(job);
	}
	screen_end(&screen);
	return r;
}

/* ---- once ---- */

int cluster_print_table(const struct cluster_job *job, struct out *out)
{
	struct cluster_status status;

	gather_all(job, &status);
	status_table(&status, &out->buf);
	return out_flush(out);
}

int cluster_show(struct cluster_job *job, struct out *out)
{
	struct cluster_status status;
	char why[ERR_TEXT_MAX];

	if (job->watch)
		return cluster_watch(job, out);
	gather_all(job, &status);
	snprintf(why, sizeof(why), "%s", err_text()); /* of the last */
	if (job->json)
		status_json(&status, &out->buf);
	else
		status_table(&status, &out->buf);
	if (status.up == 0 && status.unknown != 0)
		return err_set(KV_EUNREACHABLE, "cannot ask any node: %s",
			       status.refusal);
	if (status.up == 0)
		return err_set(KV_EUNREACHABLE,
			       "no node of the cluster responds: %s", why);
	if (status.split[0] != NULL)
		return identity_error(status.split[0]->address,
				      status.split[1]->address);
	if (status.newer != NULL)
		return status_newer_error(status.newer->address);
	if (!status.quorum && status.unknown != 0)
		return err_set(KV_EUNAVAILABLE,
			       "the nodes that answered have no quorum, and %u "
			       "refused this client",
			       status.unknown);
	if (!status.quorum)
		return err_set(KV_EUNAVAILABLE,
			       "no quorum: the cluster cannot accept writes");
	if (status.expired != NULL)
		return err_set(KV_EUNAVAILABLE,
			       "TLS clients cannot connect to %s: a "
			       "certificate has expired",
			       status.expired->address);
	return job->address != NULL
		       ? status_check_addresses(&status, job->address,
						CLUSTER_ASK_MS)
		       : 0;
}
