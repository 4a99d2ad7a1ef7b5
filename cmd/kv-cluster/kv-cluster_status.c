/*
 * kv-cluster_status.c - kv-cluster status, with and without --watch.
 */
#include "kv-cluster_parts.h"

#include "base/err.h"
#include "cli/screen.h"
#include "client/identity.h"
#include "cluster/status.h"

#include <stdio.h>

#define WATCH_MS 1000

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

	status_gather(&status, &job->members, cluster_local(job),
		      CLUSTER_ASK_MS);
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

	status_gather(&status, &job->members, cluster_local(job),
		      CLUSTER_ASK_MS);
	status_table(&status, &out->buf);
	return out_flush(out);
}

int cluster_show(struct cluster_job *job, struct out *out)
{
	struct cluster_status status;
	char why[ERR_TEXT_MAX];

	if (job->watch)
		return cluster_watch(job, out);
	status_gather(&status, &job->members, cluster_local(job),
		      CLUSTER_ASK_MS);
	snprintf(why, sizeof(why), "%s", err_text()); /* of the last */
	if (job->json)
		status_json(&status, &out->buf);
	else
		status_table(&status, &out->buf);
	if (status.up == 0)
		return err_set(KV_EUNREACHABLE,
			       "no node of the cluster responds: %s", why);
	if (status.split[0] != NULL)
		return identity_error(status.split[0]->address,
				      status.split[1]->address);
	if (!status.quorum)
		return err_set(KV_EUNAVAILABLE,
			       "no quorum: the cluster cannot accept writes");
	return job->address != NULL
		       ? status_check_addresses(job->address, CLUSTER_ASK_MS)
		       : 0;
}
