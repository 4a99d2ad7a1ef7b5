/*
 * kv-cluster_wait.c - waiting for a leader, for nodes to catch up, and for an
 * admin command to end, with a progress line on a terminal.
 */
#include "kv-cluster_parts.h"

#include "base/cause.h"
#include "base/clock.h"
#include "base/thread.h"
#include "client/address.h"
#include "cluster/order.h"
#include "cluster/status.h"
#include "kv.h"

#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define AWAIT_MS 50
#define LAG_MS 1000u

/* While clients write, a node never has all that is committed. It has caught up
 * if it has what the leader had committed at most LAG_MS ago. */
struct lag_goal {
	uint64_t index, term, at_ms;
};

static void renew_goal(struct lag_goal *goal,
		       const struct cluster_status *status)
{
	const struct node_status *leader = status->leader;
	uint64_t now = clock_monotonic_ms();

	if (leader != NULL && (goal->index == 0 || goal->term != leader->term ||
			       now > goal->at_ms + LAG_MS))
		*goal = (struct lag_goal){leader->committed, leader->term, now};
}

int cluster_await_leader(const struct cluster_job *job)
{
	struct kv_options o = {.address = job->addresses,
			       .timeout_ms = job->timeout_ms};
	void *value = NULL;
	size_t len;
	kv *db;
	int r = kv_open(&db, &o);

	if (r != 0)
		return r;
	r = kv_get(db, "ready?", 6, &value, &len, NULL);
	kv_free(value);
	kv_close(db);
	return r == KV_ENOTFOUND ? 0 : r;
}

/* A node that follows or leads, and has applied `goal` entries; a masterless
 * one takes part before it has all. */
static bool has_caught_up(const struct cluster_status *status,
			  const struct node_status *node, uint64_t goal)
{
	if (status->masterless || status->solo)
		return node != NULL && node->state == NODE_UP && node->quorum &&
		       strcmp(node->condition, "ok") == 0;
	return status->leader != NULL && node != NULL &&
	       node->state == NODE_UP && node->term == status->leader->term &&
	       strcmp(node->role, "learner") != 0 && goal != 0 &&
	       node->applied >= goal;
}

/* Other nodes accept this client's credentials, so this one should too. */
static bool is_misconfigured(const struct cluster_status *status,
			     const struct node_status *node)
{
	for (unsigned i = 0; node != NULL && node->refuses && i < status->n;
	     i++)
		if (strncmp(status->nodes[i].via, ADDRESS_TLS,
			    strlen(ADDRESS_TLS)) == 0)
			return true;
	return false;
}

/* False: there was nothing to show. */
static bool show_lag(const struct cluster_status *status,
		     const struct node_status *node)
{
	if (status->leader == NULL || node == NULL || !status_has_figures(node))
		return false;
	fprintf(stderr,
		"\r%s: %" PRIu64 " of %" PRIu64 " entries remaining\033[K",
		node->name, status_lag(status, node),
		status->leader->committed);
	return true;
}

static void hide_lag(bool shown)
{
	if (shown)
		fputs("\r\033[K", stderr);
}

int cluster_await_node(const struct cluster_job *job, const char *name)
{
	uint64_t deadline = clock_monotonic_ms() + job->timeout_ms;
	bool terminal = isatty(STDERR_FILENO), shown = false;
	struct cluster_status status;
	const struct node_status *node;
	struct lag_goal goal = {0};
	int r = 0;

	for (;;) {
		cluster_gather(job, &job->members, &status);
		node = status_find(&status, name);
		renew_goal(&goal, &status);
		if (has_caught_up(&status, node, goal.index)) {
			if (!is_misconfigured(&status, node))
				break;
			if (clock_monotonic_ms() > deadline) {
				r = err_set(KV_ETIMEOUT,
					    "node '%s' has caught up, but "
					    "refuses this client: %s",
					    name, status.refusal);
				break;
			}
		} else if (clock_monotonic_ms() > deadline) {
			r = err_set(KV_ETIMEOUT,
				    "node '%s' has not caught up after %u "
				    "seconds; it continues in the background: "
				    "see 'kv-cluster status', and the node's "
				    "log for a wrong secret or address",
				    name, job->timeout_ms / 1000);
			break;
		}
		if (terminal && show_lag(&status, node))
			shown = true;
		poll(NULL, 0, AWAIT_MS);
	}
	hide_lag(shown);
	return r;
}

/* An order on its way: it is answered when all is done. */
struct sending {
	const char *addresses;
	unsigned timeout_ms;
	const struct cluster_order *order;
	int result;
	struct err_saved why;
};

static void *send_it(void *arg)
{
	struct sending *s = arg;

	s->result = order_send(s->addresses, s->timeout_ms, s->order);
	err_save(&s->why);
	return NULL;
}

int cluster_send_order(const struct cluster_job *job, const char *addresses,
		       const struct cluster_order *order,
		       const struct member *filled)
{
	struct sending s = {addresses, job->timeout_ms, order, 0, {0}};
	struct members members = job->members;
	struct cluster_status status;
	bool shown = false;
	pthread_t thread;

	if (filled == NULL || !isatty(STDERR_FILENO) ||
	    thread_start(&thread, send_it, &s) != 0)
		return order_send(addresses, job->timeout_ms, order);
	if (members_find_name(&members, filled->name) == NULL &&
	    members.n < MEMBERS_MAX)
		members.list[members.n++] = *filled;
	while (pthread_tryjoin_np(thread, NULL) != 0) {
		cluster_gather(job, &members, &status);
		if (show_lag(&status, status_find(&status, filled->name)))
			shown = true;
		poll(NULL, 0, AWAIT_MS);
	}
	hide_lag(shown);
	return s.result == 0 ? 0 : err_restore(s.result, &s.why);
}

static bool is_complete(const struct cluster_job *job, struct lag_goal *goal)
{
	struct cluster_status status;
	bool complete;

	status_gather(&status, &job->members, &job->local, job->timeout_ms);
	renew_goal(goal, &status);
	complete = status.quorum;
	for (unsigned i = 0; complete && i < status.n; i++)
		complete =
			has_caught_up(&status, &status.nodes[i], goal->index);
	return complete;
}

int cluster_await_all(const struct cluster_job *job)
{
	uint64_t began = clock_monotonic_ms();
	struct lag_goal goal = {0};

	while (!is_complete(job, &goal)) {
		uint64_t waited = clock_monotonic_ms() - began;

		if (waited >= job->timeout_ms)
			return err_set(KV_EUNAVAILABLE,
				       "the cluster is not ready after %g "
				       "seconds: try a longer --timeout",
				       job->timeout_ms / 1000.0);
		poll(NULL, 0, (int)MIN(2 + waited / 8, AWAIT_MS));
	}
	return cluster_await_leader(job);
}
