/*
 * kv-cluster_wait.c - waiting for a leader, for nodes to catch up, and for an
 * admin command to end, with a progress line on a terminal.
 */
#include "kv-cluster_parts.h"

#include "base/clock.h"
#include "base/err.h"
#include "client/address.h"
#include "cluster/order.h"
#include "cluster/status.h"
#include "kv.h"

#include <poll.h>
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
		       node->health == HEALTH_OK;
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

static int explain_timeout(const struct copy_wait *w,
			   const struct cluster_status *status)
{
	const struct node_status *node = status_find(status, w->name);
	const char *why = node == NULL || node->state != NODE_UP
				  ? "it does not respond"
			  : !status->quorum ? "the cluster has no quorum"
			  : node->reported  ? "its progress is unknown"
					    : node->condition;

	return err_set(
		KV_ETIMEOUT,
		"node '%s' has not %s %u seconds (%s); the cluster keeps "
		"trying in the background: see 'kv-cluster status', and "
		"the node's log",
		w->name,
		w->job->has_timeout ? "caught up after" : "advanced for",
		w->job->timeout_ms / 1000, why);
}

/* A copy that starts over for ever must time out, so only a new low of the
 * bytes left counts, or a new high of a snapshot's. The count restarts at
 * each leader, identity, log entry and write of anti-entropy. */
static bool has_advanced(struct copy_wait *w,
			 const struct cluster_status *status,
			 const struct node_status *node)
{
	uint64_t done, total;

	if (!status_copy(status, node, &done, &total) ||
	    ((int64_t)(total - done) >= w->left &&
	     (status->masterless || done <= w->done) &&
	     node->term == w->last.term && node->applied == w->last.applied &&
	     node->swept == w->last.swept && strcmp(node->id, w->last.id) == 0))
		return false;
	w->done = done;
	w->left = (int64_t)(total - done);
	w->last = *node;
	return true;
}

int copy_wait_step(struct copy_wait *w, const struct cluster_status *status)
{
	const struct node_status *node = status_find(status, w->name);
	uint64_t now = clock_monotonic_ms();
	struct buf line = {0};

	if ((node != NULL && status->quorum && has_advanced(w, status, node) &&
	     !w->job->has_timeout) ||
	    w->deadline_ms == 0)
		w->deadline_ms = now + w->job->timeout_ms;
	if (node != NULL && isatty(STDERR_FILENO) &&
	    status_print_copy(status, node, &line) && !buf_failed(&line)) {
		fprintf(stderr, "\r%.*s\033[K", (int)line.len, line.data);
		w->is_shown = true;
	}
	buf_release(&line);
	return now > w->deadline_ms ? explain_timeout(w, status) : 0;
}

int copy_wait_end(struct copy_wait *w, int code)
{
	if (w->is_shown)
		fputs("\r\033[K", stderr);
	return code;
}

int cluster_await_node(const struct cluster_job *job, const char *name)
{
	struct copy_wait w = {.job = job, .name = name};
	struct cluster_status status;
	struct lag_goal goal = {0};

	for (;; poll(NULL, 0, AWAIT_MS)) {
		const struct node_status *node;
		bool is_there;
		int r;

		cluster_gather(job, &job->members, &status);
		node = status_find(&status, name);
		renew_goal(&goal, &status);
		is_there = has_caught_up(&status, node, goal.index);
		if (is_there && !is_misconfigured(&status, node))
			return copy_wait_end(&w, 0);
		r = copy_wait_step(&w, &status);
		if (r != 0 && is_there)
			err_set(r,
				"node '%s' has caught up, but refuses this "
				"client: %s",
				name, status.refusal);
		if (r != 0)
			return copy_wait_end(&w, r);
	}
}

struct sending {
	struct copy_wait wait;
	struct members members;
};

static int check_copy(void *arg)
{
	struct sending *s = arg;
	struct cluster_status status;
	const struct member *m;
	int r;

	cluster_gather(s->wait.job, &s->members, &status);
	r = copy_wait_step(&s->wait, &status);
	m = members_find_name(&status.members, s->wait.last.name);
	/* The copy that was seen has ended, so under another leader. */
	return r != 0 && m != NULL && m->voter
		       ? err_set(KV_EUNKNOWN, "the leader has not replied")
		       : r;
}

int cluster_send_order(const struct cluster_job *job, const char *addresses,
		       const struct cluster_order *order,
		       const struct member *filled)
{
	struct sending s = {{.job = job}, job->members};

	if (filled == NULL)
		return order_send(addresses, job->timeout_ms, order);
	s.wait.name = filled->name;
	if (members_find_name(&s.members, filled->name) == NULL &&
	    s.members.n < MEMBERS_MAX)
		s.members.list[s.members.n++] = *filled;
	return copy_wait_end(&s.wait, order_await(addresses, job->timeout_ms,
						  order, check_copy, &s));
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
